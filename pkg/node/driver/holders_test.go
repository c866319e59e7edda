package driver

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/testing/samples"
)

// scheduler is kube-scheduler's allocator, with the claims of an API server.
type scheduler struct {
	t      *testing.T
	client *fake.Clientset
}

var celCache = cel.NewCache(100, cel.Features{EnableConsumableCapacity: true})

// Get and List know one DeviceClass, which has all devices.
func (scheduler) Get(string) (*resourceapi.DeviceClass, error) {
	return &resourceapi.DeviceClass{}, nil
}
func (scheduler) List() ([]*resourceapi.DeviceClass, error) { return nil, nil }

// try returns the allocated claim for a whole GPU or, with a profile, a partition of it; nil if there
// is no room.
func (s scheduler) try(published []devicemodel.Slice, uid, gpu, profile string) *resourceapi.ResourceClaim {
	s.t.Helper()
	selector := fmt.Sprintf(`a.type == "gpu" && a.uuid == %q`, gpu)
	if profile != "" {
		selector = fmt.Sprintf(`a.type == "mig" && a.parentUUID == %q && a.profile == %q`, gpu, profile)
	}
	return s.trySelector(published, uid, selector)
}

// trySelector is try for a selector, in which "a" stands for the attributes.
func (s scheduler) trySelector(published []devicemodel.Slice, uid, selector string) *resourceapi.ResourceClaim {
	s.t.Helper()
	state := structured.AllocatedState{
		AllocatedDevices: sets.New[structured.DeviceID](), AllocatedSharedDeviceIDs: sets.New[structured.SharedDeviceID](),
		AggregatedCapacity: structured.NewConsumedCapacityCollection(),
	}
	claims, err := s.client.ResourceV1().ResourceClaims("team").List(s.t.Context(), metav1.ListOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	for i := range claims.Items {
		result := claims.Items[i].Status.Allocation.Devices.Results[0]
		id := structured.MakeDeviceID(result.Driver, result.Pool, result.Device)
		if result.ShareID == nil {
			state.AllocatedDevices.Insert(id)
			continue
		}
		state.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, result.ShareID))
		state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, result.ConsumedCapacity))
	}
	var objects []*resourceapi.ResourceSlice
	for i, slice := range published {
		objects = append(objects, &resourceapi.ResourceSlice{Name: fmt.Sprint(i), Spec: resourceapi.ResourceSliceSpec{
			Driver: "gpu.apportion.dev", NodeName: new("node-a"), Pool: resourceapi.ResourcePool{Name: "node-a", ResourceSliceCount: int64(len(published))},
			Devices: slice.Devices, SharedCounters: slice.SharedCounters,
		}})
	}
	features := structured.Features{ConsumableCapacity: true, DeviceTaints: true, PartitionableDevices: true}
	allocator, err := structured.NewAllocator(s.t.Context(), features, state, s, objects, celCache)
	if err != nil {
		s.t.Fatal(err)
	}
	claim := &resourceapi.ResourceClaim{Namespace: "team", Name: "claim-" + uid, UID: types.UID(uid)}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: "any", AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1,
		Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `cel.bind(a, device.attributes["gpu.apportion.dev"], ` + selector + `)`}}},
	}}}
	results, err := allocator.Allocate(s.t.Context(), &corev1.Node{Name: "node-a"}, []*resourceapi.ResourceClaim{claim})
	if err != nil {
		s.t.Fatal(err)
	}
	if len(results) == 0 {
		return nil
	}
	claim.Status.Allocation = &results[0]
	return claim
}

// allocate is try, and stores the claim.
func (s scheduler) allocate(published []devicemodel.Slice, uid, gpu, profile string) *resourceapi.ResourceClaim {
	s.t.Helper()
	claim := s.try(published, uid, gpu, profile)
	if claim != nil {
		if _, err := s.client.ResourceV1().ResourceClaims("team").Create(s.t.Context(), claim, metav1.CreateOptions{}); err != nil {
			s.t.Fatal(err)
		}
	}
	return claim
}

// race is a node with two H100s. The first is fought over, and the second is idle.
type race struct {
	*rig
	scheduler
	gpu, idle string
}

func newRace(t *testing.T, change func(*Config)) race {
	t.Helper()
	r := newRigConfigured(t, nil, change, "h100-sxm5-80gb", "h100-sxm5-80gb")
	r.published(2 * devicesOfH100)
	gpus := r.driver.view.Load().Node.GPUs
	return race{r, scheduler{t, r.client}, gpus[0].UUID, gpus[1].UUID}
}

func (r *rig) sliceObjects() []resourceapi.ResourceSlice {
	list, err := r.client.ResourceV1().ResourceSlices().List(r.t.Context(), metav1.ListOptions{})
	r.must(err)
	return list.Items
}

func (r race) slices() (published []devicemodel.Slice) {
	for _, slice := range r.sliceObjects() {
		published = append(published, devicemodel.Slice{SharedCounters: slice.Spec.SharedCounters, Devices: slice.Spec.Devices})
	}
	return published
}

func (r race) get(published []devicemodel.Slice, uid, profile string) *drapb.Claim {
	r.rig.t.Helper()
	claim := r.allocate(published, uid, r.gpu, profile)
	if claim == nil {
		r.rig.t.Fatalf("claim %s was not allocated", uid)
	}
	return &drapb.Claim{Namespace: claim.Namespace, Name: claim.Name, Uid: uid}
}

func (r race) ask(claim *drapb.Claim, starts bool) {
	r.rig.t.Helper()
	if got := r.prepare(claim)[claim.Uid].Error; (got == "") != starts {
		r.rig.t.Fatalf("Prepare of %s gave the error %q", claim.Name, got)
	}
}

// stage has a's pod force-deleted around its Prepare. b gets a partition just before the partitions
// are withdrawn because of a.
func (r race) stage() (a, b *drapb.Claim) {
	all := r.slices()
	a = r.get(all, "a", "")
	r.ask(a, true)
	r.deleteClaim(a)
	b = r.get(all, "b", "3g.40gb")
	r.published(1 + devicesOfH100)
	return a, b
}

func (r race) wantIdleGPUOffered(when string) {
	r.rig.t.Helper()
	if r.try(r.slices(), "other", r.idle, "") == nil {
		r.rig.t.Fatalf("%s, the scheduler does not allocate the idle GPU", when)
	}
}

// waitForPartition waits until b's partition is published.
func (r race) waitForPartition() {
	r.eventually("the partition is published", func() bool {
		_, partitions := r.offers()
		return partitions > 0
	})
}

// offers says what is published of the GPU that is fought over.
func (r race) offers() (whole bool, partitions int) {
	for _, published := range r.devices() {
		switch device, _ := r.driver.view.Load().Model.Device(published.Name); {
		case device.GPUUUID != r.gpu:
		case device.Partition == nil:
			whole = true
		default:
			partitions++
		}
	}
	return whole, partitions
}

func TestAGPUThatWasAllocatedTwiceDoesNotBlockTheIdleOne(t *testing.T) {
	t.Parallel()
	r := newRace(t, func(*Config) {})
	a, b := r.stage()
	c := r.get(r.slices(), "c", "")
	r.ask(b, false)
	r.ask(c, false)
	r.unprepare(a)
	r.ask(b, true)
	// Between hearing of b and of c, the plugin may have published the devices of both.
	r.eventually("only b's partition is published", func() bool {
		whole, partitions := r.offers()
		return !whole && partitions == 1
	})
	r.wantIdleGPUOffered("while b runs and c waits")
	r.eventually("an Event", func() bool { return r.hasEvent("GPUAllocatedTwice", "node-a", r.gpu) })

	r.stop()
	for _, slice := range r.sliceObjects() {
		r.must(r.rig.client.ResourceV1().ResourceSlices().Delete(t.Context(), slice.Name, metav1.DeleteOptions{}))
	}
	r.start()
	r.eventually("the pool is complete", func() bool { return len(r.sliceObjects()) == 2 })
	r.wantIdleGPUOffered("after a restart")

	// A claim that is reserved for a group of pods stays allocated when its pod has ended.
	r.unprepare(b)
	r.published(devicesOfH100)
	r.wantIdleGPUOffered("while b is allocated and not prepared")
	r.deleteClaim(b)
	r.ask(c, true)
	r.published(1 + devicesOfH100)
	r.unprepare(c)
	r.published(2 * devicesOfH100)
	r.eventually("nothing is left on disk", func() bool {
		_, err := os.Stat(r.config.waitingFile().path)
		return os.IsNotExist(err)
	})
}

func TestAPartitionThatTheKubeletAsksForInVainIsPublishedAgain(t *testing.T) {
	t.Parallel()
	r := newRace(t, func(*Config) {})
	_, b := r.stage()
	r.ask(b, false)
	r.waitForPartition()
	if r.try(r.slices(), "c", r.gpu, "") != nil {
		t.Error("the scheduler allocates the whole GPU although a partition of it is allocated")
	}
}

func TestAPodThatWaitsForAVolumeDoesNotBlockTheIdleGPU(t *testing.T) {
	t.Parallel()
	r := newRace(t, func(c *Config) { c.Ownership = true })
	r.eventually("pods are watched", r.podWatches.begun)
	a, b := r.stage()
	c := r.get(r.slices(), "c", "")
	_, err := r.rig.client.CoreV1().Pods("team").Create(t.Context(), newPod("c", c.Name), metav1.CreateOptions{})
	r.must(err)
	r.unprepare(a)
	r.ask(b, true)
	r.waitForPartition()
	r.eventually("the idle GPU is offered", func() bool { return r.try(r.slices(), "other", r.idle, "") != nil })
}

// modelClaim is a claim in [TestNoOrderOfEventsBlocksTheIdleGPU].
type modelClaim struct {
	object *resourceapi.ResourceClaim
	device devicemodel.Device
	// refused is true once Prepare has refused it, and noticed once the plugin has looked since.
	allocated, prepared, refused, noticed bool
}

// overlaps goes by the places on the GPU, not by counters.
func (c *modelClaim) overlaps(other *modelClaim) bool {
	a, b := c.device, other.device
	return a.Partition == nil || b.Partition == nil || a.Partition.Start < b.Partition.Start+b.Size && b.Partition.Start < a.Partition.Start+a.Size
}

// world is the scheduler, the kubelet and the plugin of a node, which act in any order.
type world struct {
	scheduler
	config  Config
	view    *current.View
	holders *holders
	claims  []*modelClaim
	// decided is what the plugin wants published, written what the API server has, and watched
	// what the scheduler has heard of.
	decided, written, watched []devicemodel.Slice
}

func (w *world) start(ctx context.Context) {
	w.holders = &holders{config: w.config, client: w.client.ResourceV1(), view: w.view, records: w.records, warn: func(string, string, ...any) {}, changed: make(chan struct{}, 1)}
	for _, c := range w.claims {
		c.refused = c.noticed
	}
	w.decide(w.holders.load(ctx))
}

func (w *world) decide(claims follow.ClaimsChanged) {
	w.decided = w.view.Load().Model.SlicesWithWaiting(claims.Prepared, claims.Waiting)
}

func (w *world) records() (records []*prepare.Record, _ error) {
	for _, c := range w.claims {
		if c.prepared {
			ref := prepare.ClaimRef{Namespace: "team", Name: c.object.Name, UID: c.object.UID}
			records = append(records, &prepare.Record{Claim: ref, Devices: []prepare.Device{{Device: c.device.API.Name}}})
		}
	}
	return records, nil
}

// act has something happen to a claim: below 6 Prepare, 6 deallocation, 7 Unprepare. A claim that is
// not allocated can only be unprepared.
func (w *world) act(c *modelClaim, what int) {
	switch {
	case what < 6 && c.allocated && !c.prepared:
		c.prepared = !slices.ContainsFunc(w.claims, func(other *modelClaim) bool { return other.prepared && other.overlaps(c) })
		if !c.prepared {
			c.refused = true
			w.holders.noteWaiting(c.object)
		}
	case what == 6 && c.allocated:
		c.allocated = false
		if err := w.client.ResourceV1().ResourceClaims("team").Delete(w.t.Context(), c.object.Name, metav1.DeleteOptions{}); err != nil {
			w.t.Fatal(err)
		}
	case what == 7, !c.allocated:
		c.prepared, c.refused, c.noticed = false, false, false
	}
	w.claims = slices.DeleteFunc(w.claims, func(c *modelClaim) bool { return !c.allocated && !c.prepared })
}

// Whenever the plugin has heard of each allocated claim, what it decides to publish lets
// kube-scheduler allocate the idle GPU.
func TestNoOrderOfEventsBlocksTheIdleGPU(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "h100-sxm5-80gb", "h100-sxm5-80gb")
	source := inventory.NewNVML(inventory.Options{Library: r.machine.NVML(), SysFS: r.machine.SysFS()})
	node, err := source.Snapshot(t.Context())
	r.must(err)
	r.must(source.Close())
	r.must(os.MkdirAll(r.config.Dir(), 0o700))
	profiles := []string{"", "2g.20gb", "3g.40gb", "4g.40gb"}
	model := devicemodel.Build(node, devicemodel.Policy{Profiles: profiles[1:]})
	gpu, idle := node.GPUs[0].UUID, node.GPUs[1].UUID
	judged, needed := 0, 0
	for seed := range uint64(400) {
		dice := rand.New(rand.NewPCG(seed, 0))
		r.must(os.RemoveAll(r.config.waitingFile().path))
		w := &world{scheduler: scheduler{t, fake.NewSimpleClientset()}, config: r.config, written: model.Slices(nil), watched: model.Slices(nil)}
		w.view = current.New(follow.View{Model: model})
		w.start(t.Context())
		allocate := func(uid string) {
			if claim := w.allocate(w.watched, uid, gpu, profiles[dice.IntN(len(profiles))]); claim != nil {
				device, _ := model.Device(claim.Status.Allocation.Devices.Results[0].Device)
				w.claims = append(w.claims, &modelClaim{object: claim, device: device, allocated: true})
			}
		}
		// Chance alone seldom opens the race: a pod is force-deleted just after its Prepare.
		allocate("first")
		w.act(w.claims[0], 0)
		w.act(w.claims[0], 6)
		allocate("second")
		w.decide(w.holders.look(t.Context()))
		w.written, w.watched = w.decided, w.decided
		for step := range 80 {
			switch roll := dice.IntN(20); {
			case roll < 3:
				allocate(fmt.Sprint(step))
				continue
			case roll < 13:
				if len(w.claims) > 0 {
					w.act(w.claims[dice.IntN(len(w.claims))], dice.IntN(8))
				}
				continue
			case roll < 15:
				w.written = w.decided
				continue
			case roll < 17:
				w.watched = w.written
				continue
			case roll < 19:
				w.decide(w.holders.look(t.Context()))
				for _, c := range w.claims {
					c.noticed = c.refused
				}
			default:
				w.start(t.Context())
			}
			if slices.ContainsFunc(w.claims, func(c *modelClaim) bool { return c.allocated && !c.prepared && !c.noticed }) {
				continue
			}
			judged++
			if w.try(w.decided, "other", idle, "") == nil {
				t.Fatalf("seed %d, step %d: the scheduler does not allocate the idle GPU", seed, step)
			}
			if len(w.claims) > 1 && w.try(model.Slices(w.holders.prepared().devices()), "other", idle, "") == nil {
				needed++
			}
		}
	}
	t.Logf("%d publications were judged; going by prepared claims alone, %d would block the idle GPU", judged, needed)
	if needed == 0 {
		t.Error("no order of events had a GPU allocated twice")
	}
}

func TestTheFileOfWaitingClaimsLoadsWholeOrNotAtAll(t *testing.T) {
	file := waitingFile{path: t.TempDir() + "/waiting.json"}
	load := func(data []byte) (allocations, error) {
		if err := os.WriteFile(file.path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return file.load()
	}
	for _, name := range []string{"first/waiting.json", "5202e85/waiting.json"} {
		sample := samples.Read(t, name)
		all, err := load(sample)
		if err != nil {
			t.Fatal(err)
		}
		loaded := waitingContent{Version: 1}
		for _, uid := range slices.Sorted(maps.Keys(all)) {
			loaded.Claims = append(loaded.Claims, all[uid])
		}
		samples.Whole(t, sample, loaded)
	}
	for _, bad := range []string{"", `{"version": 2, "claims": [{"uid": "c"}]}`} {
		if all, err := load([]byte(bad)); err == nil || all == nil || len(all) > 0 {
			t.Errorf("%q gave %v and the error %v", bad, all, err)
		}
	}
}
