package driver

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// A GPU dies while the API server answers reads but refuses writes, as with a full etcd.
func TestSlicesAreWrittenSoonAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage = 12 * time.Minute
		config := Config{DriverName: "gpu.apportion.dev", NodeName: "a"}
		client := fake.NewClientset(&corev1.Node{Name: "a", UID: "a"}, &resourceapi.ResourceSlice{
			Name: "00000-gpu.apportion.dev-a-x", ResourceVersion: "1",
			Spec: resourceapi.ResourceSliceSpec{
				Driver: config.DriverName, NodeName: &config.NodeName, Devices: []resourceapi.Device{{Name: "gpu-0"}},
				Pool: resourceapi.ResourcePool{Name: "a", Generation: 1, ResourceSliceCount: 1},
			},
		})
		versionSlices(client)
		recovered := time.Now().Add(outage)
		var refused, rounds, written atomic.Int32
		var lastRefusal atomic.Int64
		client.PrependReactor("update", "resourceslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if time.Now().Before(recovered) {
				refused.Add(1)
				if now := time.Now().UnixNano(); lastRefusal.Swap(now) != now {
					rounds.Add(1)
				}
				return true, nil, errors.New("etcdserver: mvcc: database space exceeded")
			}
			written.Add(1)
			return false, nil, nil
		})

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		d := New(config, Providers{Client: client, Metrics: NewMetrics()})
		helper, err := kubeletplugin.Start(ctx, d, kubeletplugin.DriverName(config.DriverName), kubeletplugin.NodeName(config.NodeName),
			kubeletplugin.KubeClient(observedClient{client, d.publisher.writes}), kubeletplugin.RegistrationService(false), kubeletplugin.DRAService(false))
		if err != nil {
			t.Fatal(err)
		}
		defer helper.Stop()
		d.publisher.helper = helper

		dead := resourceapi.Device{Name: "gpu-0", Taints: []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/health", Effect: resourceapi.DeviceTaintEffectNoSchedule}}}
		if err := d.publisher.publish(ctx, []devicemodel.Slice{{Devices: []resourceapi.Device{dead}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Until(recovered) + time.Minute)
		if written.Load() != 1 {
			t.Fatalf("a minute after the API server has recovered, the slice was written %d times", written.Load())
		}
		// At most one retry in 20 seconds, and the helper's own 18 attempts.
		if rounds.Load() > 36+18 {
			t.Errorf("the node has tried at %d different times", rounds.Load())
		}
		// A retry can cause two requests at the same time, because the helper's Controller.Update queues
		// the pool once as an old one and once as a new one.
		if refused.Load() > 2*36+18 {
			t.Errorf("the node has made %d requests", refused.Load())
		}

		client.ClearActions()
		time.Sleep(time.Hour)
		if idle := client.Actions(); len(idle) > 0 {
			t.Errorf("with the right slices, the node has made the requests %v", idle)
		}
	})
}
