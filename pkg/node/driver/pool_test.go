package driver

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// wantPool waits for the first publication, and for the node to have an empty pool or none.
func (r *rig) wantPool(want bool) {
	r.t.Helper()
	r.eventually("the stage Slices is healthy", func() bool {
		return r.driver.publisher.handedOver.Load() != nil && meta.IsStatusConditionTrue(r.active().reporter.status().Conditions, fleet.StageSlices)
	})
	r.eventually("the pool is empty or absent, as wanted", func() bool {
		return (len(*r.driver.publisher.handedOver.Load()) > 0) == want && (len(r.sliceObjects()) == 1) == want && len(r.devices()) == 0
	})
}

// cluster-autoscaler takes a node with any complete pool as ready.
func TestANewNodeHasNoPoolBeforeItsDriver(t *testing.T) {
	t.Parallel()
	r := newProbedRig(t, fakeroot.UVMLoaded, "t4")
	r.must(r.machine.SetDriverVersion("none"))
	r.start()
	r.wantPool(false)

	r.stop()
	r.start()
	r.wantPool(false)
	r.wantLine("Driver 0 DriverUnusable")

	r.must(r.machine.SetDriverVersion("580.95.05"))
	r.wantTaints(untainted)
}

func TestWhichNodesHaveAnEmptyPool(t *testing.T) {
	t.Parallel()
	leftBehind := func(devices ...resourceapi.Device) func(*rig) {
		return func(r *rig) {
			r.must(r.machine.SetDriverVersion("none"))
			slice := &resourceapi.ResourceSlice{Name: "00000-earlier", ResourceVersion: "1", Spec: resourceapi.ResourceSliceSpec{
				Driver: r.config.DriverName, NodeName: &r.config.NodeName, Devices: devices,
				Pool: resourceapi.ResourcePool{Name: r.config.NodeName, Generation: 1, ResourceSliceCount: 1},
			}}
			_, err := r.client.ResourceV1().ResourceSlices().Create(r.t.Context(), slice, metav1.CreateOptions{})
			r.must(err)
		}
	}

	for name, test := range map[string]struct {
		gpus  []string
		setUp func(*rig)
		want  bool
	}{
		"an earlier release left an empty pool": {[]string{"t4"}, leftBehind(), true},
		"an earlier process left devices":       {[]string{"t4"}, leftBehind(resourceapi.Device{Name: "gpu-0"}), true},
		"all GPUs have left the bus":            {nil, leftBehind(resourceapi.Device{Name: "gpu-0"}), true},
		"all GPUs are excluded":                 {[]string{"t4"}, func(r *rig) { r.config.Policy.Exclude = []string{"Tesla T4"} }, true},
		"the machine has no GPU":                {nil, func(r *rig) { r.must(r.machine.SetDriverVersion("none")) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newProbedRig(t, fakeroot.UVMLoaded, test.gpus...)
			test.setUp(r)
			r.start()
			r.wantPool(test.want)
		})
	}
}
