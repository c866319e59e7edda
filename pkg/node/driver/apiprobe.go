package driver

import (
	"context"
	"fmt"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/util/kubebugs"
)

// apiProbe asks the API server which version it is, and which fields of a device it keeps. It has no
// state, so any goroutine may use it.
type apiProbe struct {
	client               kubernetes.Interface
	driverName, nodeName string
}

func newAPIProbe(c Config, client kubernetes.Interface) apiProbe {
	return apiProbe{client: client, driverName: c.DriverName, nodeName: c.NodeName}
}

// learnGates tells the loop which device fields the cluster keeps. It tries until the API server
// answers or ctx ends.
func (p apiProbe) learnGates(ctx context.Context, toLoop chan<- follow.Event) {
	logger := klog.FromContext(ctx)
	err := untilAnswered(ctx, func(ctx context.Context) (bool, error) {
		found, err := p.askGates(ctx)
		if err != nil {
			logger.Error(err, "Devices are not published yet: the API server did not say which fields it keeps")
			return false, nil
		}
		send[follow.Event](ctx, toLoop, follow.GatesLearned{Gates: found})
		return true, nil
	})
	if err != nil {
		logger.V(3).Info("The plugin stops before it published its devices", "reason", err)
	}
}

// untilAnswered asks the API server until it has answered or ctx ends.
func untilAnswered(ctx context.Context, ask wait.ConditionWithContextFunc) error {
	backoff := wait.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Jitter: 1, Steps: 7, Cap: 20 * time.Second}
	return backoff.DelayWithReset(clock.RealClock{}, time.Hour).Until(ctx, true, false, ask)
}

// kubernetesRelease is the API server's version.
func (p apiProbe) kubernetesRelease() (*version.Version, error) {
	info, err := p.client.Discovery().ServerVersion()
	if err != nil {
		return nil, err
	}
	release, err := version.ParseGeneric(info.GitVersion)
	if err != nil {
		// Without its patch number, a release counts as the first of its minor version.
		if release, err = version.ParseGeneric(info.Major + "." + info.Minor); err != nil {
			return nil, fmt.Errorf("read the API server's version %q: %w", info.GitVersion, err)
		}
	}
	return release, nil
}

// askGates sends the API server a slice as a dry run, and looks at which of its fields
// come back.
func (p apiProbe) askGates(ctx context.Context) (follow.Gates, error) {
	release, err := p.kubernetesRelease()
	if err != nil {
		return follow.Gates{}, err
	}

	probe := p.gateProbe()
	unsafeCounters := !kubebugs.CountersAreSafe(release)
	if unsafeCounters {
		probe.Spec.Devices[0].ConsumesCounters = nil
	}
	if release.Major() == 1 && release.Minor() == 34 {
		// Once the first shared GPU of a slice is full, its scheduler gives out none of the others
		// (github.com/kubernetes/kubernetes/issues/133705).
		probe.Spec.Devices[0].AllowMultipleAllocations = nil
		probe.Spec.Devices[0].Capacity = nil
	}

	slice, err := p.client.ResourceV1().ResourceSlices().Create(ctx, probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil {
		return follow.Gates{}, err
	}
	if len(slice.Spec.Devices) == 0 {
		return follow.Gates{}, nil
	}

	device := slice.Spec.Devices[0]
	return follow.Gates{
		Partitions:     len(device.ConsumesCounters) > 0,
		Taints:         len(device.Taints) > 0,
		Shares:         device.AllowMultipleAllocations != nil && device.Capacity["probe"].RequestPolicy != nil,
		UnsafeCounters: unsafeCounters,
	}, nil
}

func (p apiProbe) gateProbe() *resourceapi.ResourceSlice {
	one := *resource.NewQuantity(1, resource.DecimalSI)
	return &resourceapi.ResourceSlice{
		GenerateName: "apportion-probe-",
		Spec: resourceapi.ResourceSliceSpec{
			Driver: p.driverName, NodeName: &p.nodeName,
			Pool: resourceapi.ResourcePool{Name: p.nodeName, ResourceSliceCount: 1},
			Devices: []resourceapi.Device{{
				Name: "probe", AllowMultipleAllocations: new(true),
				Taints: []resourceapi.DeviceTaint{{Key: p.driverName + "/probe", Effect: resourceapi.DeviceTaintEffectNoSchedule}},
				Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"probe": {
					Value: one, RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: &one, ValidValues: []resource.Quantity{one}},
				}},
				ConsumesCounters: []resourceapi.DeviceCounterConsumption{{
					CounterSet: "probe",
					Counters:   map[string]resourceapi.Counter{"probe": {Value: one}},
				}},
			}},
		},
	}
}
