package driver

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"
	fakediscovery "k8s.io/client-go/discovery/fake"
	clienttesting "k8s.io/client-go/testing"

	"sync/atomic"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
)

// An H100 has 25 partitions (7 1g.10gb, 7 1g.10gb+me, 4 1g.20gb, 3 2g.20gb, 2 3g.40gb, 1 4g.40gb, 1
// 7g.80gb) besides the whole GPU.
const devicesOfH100 = 26

func device(t *testing.T, devices []resourceapi.Device, suffix string) resourceapi.Device {
	t.Helper()
	i := slices.IndexFunc(devices, func(d resourceapi.Device) bool { return strings.HasSuffix(d.Name, suffix) })
	if i < 0 {
		t.Fatalf("no device %s", suffix)
	}
	return devices[i]
}

// partitions lists the MIG devices of the machine.
func (r *rig) partitions() []string {
	source := inventory.NewNVML(inventory.Options{Library: r.machine.NVML(), SysFS: r.machine.SysFS()})
	node, err := source.Snapshot(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	if err := source.Close(); err != nil {
		r.t.Fatal(err)
	}
	var out []string
	for _, gpu := range node.GPUs {
		for _, i := range gpu.MIG.Instances {
			out = append(out, i.UUID)
		}
	}
	return out
}

// sliceWrites counts the writes of slices, but not dry runs.
func (r *rig) sliceWrites() int {
	n := 0
	for _, action := range r.client.Actions() {
		if create, ok := action.(clienttesting.CreateActionImpl); ok && len(create.CreateOptions.DryRun) > 0 {
			continue
		}
		if action.GetResource().Resource == "resourceslices" && slices.Contains([]string{"create", "update", "delete", "patch"}, action.GetVerb()) {
			n++
		}
	}
	return n
}

func TestAPartitionFromSocketToHardwareAndBack(t *testing.T) {
	r := newRigConfigured(t, nil, func(c *Config) { c.PublishUnavailablePartitions = true }, "h100-sxm5-80gb")
	devices := r.published(devicesOfH100)
	writes := r.sliceWrites()
	partition := device(t, devices, "-mig-3g-40gb-4")
	claim := r.claimOf("c1", partition.Name, "40448Mi")
	got := r.prepare(claim)["c1"]
	if got == nil || got.Error != "" || len(got.Devices) != 1 {
		t.Fatalf("prepare gave %+v", got)
	}
	made := r.partitions()
	if len(made) != 1 || !strings.HasPrefix(made[0], "MIG-") {
		t.Fatalf("partitions are %q", made)
	}
	r.eventually("the status names the MIG device", func() bool {
		c, err := r.client.ResourceV1().ResourceClaims("team").Get(t.Context(), "claim-c1", metav1.GetOptions{})
		return err == nil && len(c.Status.Devices) == 1 && strings.Contains(string(c.Status.Devices[0].Data.Raw), made[0])
	})
	if e := r.unprepare(claim)["c1"].Error; e != "" {
		t.Fatal(e)
	}
	if left := r.partitions(); len(left) != 0 {
		t.Errorf("left partitions %q", left)
	}
	if now := r.sliceWrites(); now != writes {
		t.Errorf("slices were written %d times more while nothing that is offered changed", now-writes)
	}
	whole := r.claimOf("c2", devices[len(devices)-1].Name, "81559Mi")
	if got := r.prepare(whole)["c2"]; got == nil || got.Error != "" {
		t.Errorf("the whole GPU afterwards: %+v", got)
	}
}

func TestPartitionsOfAGPUAreHiddenWhileClaimsHaveSharesOfIt(t *testing.T) {
	r := newRig(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	devices := r.published(2 * devicesOfH100)
	whole, partition := devices[devicesOfH100-1].Name, device(t, devices, "-mig-3g-40gb-4").Name
	writes := r.sliceWrites()
	first, second := r.claimOf("c1", whole, "10Gi"), r.claimOf("c2", whole, "20Gi")
	if got := r.prepare(first)["c1"]; got == nil || got.Error != "" {
		t.Fatalf("prepare gave %+v", got)
	}
	r.published(1 + devicesOfH100)
	if got := r.prepare(second)["c2"]; got == nil || got.Error != "" {
		t.Fatalf("prepare gave %+v", got)
	}
	if e := r.unprepare(first)["c1"].Error; e != "" {
		t.Fatal(e)
	}
	if e := r.unprepare(second)["c2"].Error; e != "" {
		t.Fatal(e)
	}
	r.published(2 * devicesOfH100)
	if n := r.sliceWrites() - writes; n != 2 {
		t.Errorf("slices were written %d times, want once when the GPU was taken and once when it was free again", n)
	}
	// kube-scheduler may have chosen a partition just before it was hidden.
	if got := r.prepare(r.claimOf("c3", partition, "40448Mi"))["c3"]; got == nil || got.Error != "" {
		t.Errorf("a partition afterwards: %+v", got)
	}
}

func TestAnAdministratorsPartitionIsOfferedAndTheRestOfTheGPUBesideIt(t *testing.T) {
	r := newRig(t, "h100-sxm5-80gb")
	// The last device of a GPU is the whole GPU.
	whole := r.published(devicesOfH100)[devicesOfH100-1]
	uuid, err := r.machine.CreateMIG(*whole.Attributes["uuid"].StringValue, "4g.40gb", 0)
	if err != nil {
		t.Fatal(err)
	}
	r.eventually("the partition is published, and what overlaps it is not", func() bool {
		devices := r.devices()
		given := slices.IndexFunc(devices, func(d resourceapi.Device) bool {
			value := d.Attributes["uuid"].StringValue
			return value != nil && *value == uuid
		})
		overlaps := slices.ContainsFunc(devices, func(d resourceapi.Device) bool {
			return strings.HasSuffix(d.Name, "-mig-7g-80gb-0") || strings.HasSuffix(d.Name, "-mig-1g-10gb-0") || *d.Attributes["type"].StringValue == "gpu"
		})
		beside := slices.ContainsFunc(devices, func(d resourceapi.Device) bool { return strings.HasSuffix(d.Name, "-mig-3g-40gb-4") })
		return given >= 0 && !overlaps && beside
	})
	claim := r.claimOf("c1", device(t, r.devices(), "-mig-4g-40gb-0").Name, "40448Mi")
	if got := r.prepare(claim)["c1"]; got == nil || got.Error != "" {
		t.Fatalf("prepare gave %+v", got)
	}
	if e := r.unprepare(claim)["c1"].Error; e != "" {
		t.Fatal(e)
	}
	if left := r.partitions(); !slices.Equal(left, []string{uuid}) {
		t.Errorf("partitions are %q, want the administrator's", left)
	}
}

func TestAPartitionThatSomebodyDestroysIsTaintedUntilItsClaimIsPreparedAgain(t *testing.T) {
	r := newRig(t, "h100-sxm5-80gb")
	partition := device(t, r.published(devicesOfH100), "-mig-2g-20gb-2").Name
	claim := r.claimOf("c1", partition, "20096Mi")
	if got := r.prepare(claim)["c1"]; got == nil || got.Error != "" {
		t.Fatalf("prepare gave %+v", got)
	}
	tainted := func() []string {
		var names []string
		for _, d := range r.devices() {
			for _, taint := range d.Taints {
				names = append(names, d.Name+" "+taint.Key)
			}
		}
		return names
	}
	for _, converge := range []struct {
		name string
		do   func() string
	}{
		{"the next prepare makes it again", func() string { return r.prepare(claim)["c1"].Error }},
		{"the unprepare has nothing to do", func() string { return r.unprepare(claim)["c1"].Error }},
	} {
		if err := r.machine.DestroyMIG("", r.partitions()[0]); err != nil {
			t.Fatal(err)
		}
		r.eventually("the partition, and it alone, is tainted", func() bool {
			return slices.Equal(tainted(), []string{partition + " gpu.apportion.dev/missing"})
		})
		if e := converge.do(); e != "" {
			t.Fatalf("%s: %s", converge.name, e)
		}
		r.eventually("no taint is left after "+converge.name, func() bool { return len(tainted()) == 0 })
	}
}

// directedSource reads the hardware, and a test says what its Watch finds.
type directedSource struct {
	Source
	found  chan inventory.Node
	newest atomic.Pointer[inventory.Node]
	// Where slow is not nil, a Snapshot that has read says so to reading, and returns
	// when slow has a value.
	reading, slow chan struct{}
}

func (s *directedSource) Watch(ctx context.Context, changed func(inventory.Node)) {
	for {
		select {
		case <-ctx.Done():
			return
		case node := <-s.found:
			s.newest.Store(&node)
			changed(node)
		}
	}
}

func (s *directedSource) Newest() inventory.Node { return *s.newest.Load() }

func (s *directedSource) Snapshot(ctx context.Context) (inventory.Node, error) {
	node, err := s.Source.Snapshot(ctx)
	if s.slow != nil {
		s.reading <- struct{}{}
		<-s.slow
	}
	return node, err
}

// direct has the test say what the driver's source finds.
func (r *rig) direct() *directedSource {
	r.t.Helper()
	r.stop()
	source := &directedSource{found: make(chan inventory.Node)}
	r.wrap = func(real Source) Source {
		source.Source = real
		return source
	}
	r.start()
	return source
}

func (s *directedSource) read(t *testing.T) inventory.Node {
	t.Helper()
	node, err := s.Source.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// surprise has the driver read the hardware again: the source finds a partition that no claim made.
// The source takes its reading before meanwhile runs.
func (r *rig) surprise(source *directedSource, gpu string, meanwhile func()) {
	r.t.Helper()
	if _, err := r.machine.CreateMIG(gpu, "1g.10gb", 0); err != nil {
		r.t.Fatal(err)
	}
	node := source.read(r.t)
	meanwhile()
	source.found <- node
}

func TestADriverUpgradeThatIsSeenWhileLookingAgainReachesPreparedClaims(t *testing.T) {
	r := newRig(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	gpus := r.published(2 * devicesOfH100)
	whole := func(i int) resourceapi.Device { return gpus[(i+1)*devicesOfH100-1] }
	if got := r.prepare(r.claimOf("c1", whole(0).Name, "81559Mi"))["c1"]; got == nil || got.Error != "" {
		t.Fatalf("prepare gave %+v", got)
	}
	source := r.direct()
	source.found <- source.read(t)
	r.surprise(source, *whole(1).Attributes["uuid"].StringValue, func() {
		if err := r.machine.SetDriverVersion("590.44.01"); err != nil {
			t.Fatal(err)
		}
	})
	r.eventually("the spec has the new driver's files", func() bool {
		spec, err := os.ReadFile(filepath.Join(r.config.CDIRoot, "gpu.apportion.dev-claim_c1.json"))
		return err == nil && strings.Contains(string(spec), "libcuda.so.590.44.01")
	})
}

func TestAGPUThatIsLostWhileTheDriverLooksAgainStaysTainted(t *testing.T) {
	r := newRig(t, "h100-sxm5-80gb")
	uuid := *r.published(devicesOfH100)[devicesOfH100-1].Attributes["uuid"].StringValue
	source := r.direct()
	source.found <- source.read(t)
	r.surprise(source, uuid, func() { source.reading, source.slow = make(chan struct{}), make(chan struct{}) })
	<-source.reading // The GPU was healthy.
	if err := r.machine.LoseGPU(uuid); err != nil {
		t.Fatal(err)
	}
	source.found <- source.read(t) // The source hands it over at once, or when it may.
	source.slow <- struct{}{}
	r.eventually("the GPU is lost", func() bool {
		return strings.Contains(r.driver.view.Load().Node.GPUs[0].Problem, "lost")
	})
	r.active().toLoop <- follow.ClaimsChanged{} // The loop has handled all earlier events.
	if now := r.driver.view.Load(); !strings.Contains(now.Node.GPUs[0].Problem, "lost") {
		t.Errorf("the lost GPU has the problem %q", now.Node.GPUs[0].Problem)
	}
}

func TestWithoutCountersPartitionsAreNotOfferedAndAnEventSaysWhy(t *testing.T) {
	r := newRigWith(t, []string{"DRAPartitionableDevices"}, "h100-sxm5-80gb")
	devices := r.published(1)
	if len(devices[0].ConsumesCounters) != 0 || *devices[0].Attributes["type"].StringValue != "gpu" {
		t.Errorf("published is %+v", devices[0])
	}
	r.eventually("an Event about the gate", func() bool {
		return r.hasEvent("PartitionsNotOffered", "node-a", "DRAPartitionableDevices")
	})
}

func TestWithoutConsumableCapacityGPUsAreOfferedWhole(t *testing.T) {
	r := newRigWith(t, []string{"DRAConsumableCapacity"}, "h100-sxm5-80gb")
	for _, d := range r.published(devicesOfH100) {
		if d.AllowMultipleAllocations != nil || d.Capacity["memory"].RequestPolicy != nil {
			t.Errorf("device %s is offered in shares", d.Name)
		}
	}
	r.eventually("an Event about the gate", func() bool {
		return r.hasEvent("SharesNotOffered", "node-a", "DRAConsumableCapacity")
	})
}

func TestWhereNvidiaComGPUIsNotServedAnEventSaysWhyPodsStayPending(t *testing.T) {
	r := newRigConfigured(t, nil, func(c *Config) { c.ExtendedResource = "nvidia.com/gpu" }, "t4")
	r.published(1)
	// The class is made after the driver, and the API server has dropped the field.
	class := &resourceapi.DeviceClass{Name: "gpu.apportion.dev"}
	if _, err := r.client.ResourceV1().DeviceClasses().Create(t.Context(), class, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	r.eventually("an Event about the gate", func() bool {
		return r.hasEvent("ExtendedResourceNotOffered", "node-a", "nvidia.com/gpu") && r.hasEvent("ExtendedResourceNotOffered", "node-a", "DRAExtendedResource")
	})
}

// With its gates on, Kubernetes 1.34 refuses a device's counters without their set in the same
// slice, and gives out only the first GPU of a slice whose GPUs can be shared.
func TestOnKubernetes134WithItsGatesOnWholeGPUsAreOffered(t *testing.T) {
	r := newStoppedRig(t, nil, "h100-sxm5-80gb")
	r.client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{Major: "1", Minor: "34+", GitVersion: "v1.34.9-eks-4096722"}
	r.client.PrependReactor("create", "resourceslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
		slice := action.(clienttesting.CreateAction).GetObject().(*resourceapi.ResourceSlice)
		if len(slice.Spec.SharedCounters) > 0 || len(slice.Spec.Devices) == 0 || len(slice.Spec.Devices[0].ConsumesCounters) == 0 {
			return false, nil, nil
		}
		return true, nil, apierrors.NewInvalid(schema.GroupKind{Group: "resource.k8s.io", Kind: "ResourceSlice"}, slice.Name, nil)
	})
	r.start()
	if d := r.published(1)[0]; *d.Attributes["type"].StringValue != "gpu" || d.AllowMultipleAllocations != nil || d.Capacity["memory"].RequestPolicy != nil {
		t.Errorf("published is %+v, want a GPU for one claim", d)
	}
	for _, reason := range []string{"PartitionsNotOffered", "SharesNotOffered"} {
		r.eventually("an Event about the version", func() bool { return r.hasEvent(reason, "node-a", "need Kubernetes 1.3") })
	}
}

// The scheduler's bugs with counters are mended in 1.36.2, and in no patch of 1.35.
func TestAClaimForAllGPUsDoesNotCrashTheScheduler(t *testing.T) {
	for _, server := range []version.Info{
		{GitVersion: "v1.35.12"}, {GitVersion: "v1.36.0"}, {GitVersion: "v1.36.1-gke.100"}, {Major: "1", Minor: "36+", GitVersion: "custom"},
	} {
		t.Run(server.GitVersion, func(t *testing.T) {
			r := newStoppedRig(t, nil, "h100-sxm5-80gb")
			r.client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &server
			r.start()
			if d := r.published(1)[0]; len(d.ConsumesCounters) > 0 || d.AllowMultipleAllocations == nil {
				t.Errorf("published is %+v, want a GPU with shares and without counters", d)
			}
			r.eventually("an Event about the version", func() bool { return r.hasEvent("PartitionsNotOffered", "node-a", "upgrade Kubernetes") })
		})
	}
}
