package devicemodel

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/products"
)

func allDevices(published []Slice) (all []resourceapi.Device) {
	for _, slice := range published {
		all = append(all, slice.Devices...)
	}
	return all
}

// restored returns the devices that a reader of the slices ends up with.
func restored(r *Restorer, published []Slice, held map[string]bool) (all []resourceapi.Device, assumed bool) {
	full, assumed := r.Restore(published, testDriver, held)
	if full == nil {
		full = published
	}
	return allDevices(full), assumed
}

func wantDevices(t *testing.T, what string, want, got []resourceapi.Device) {
	t.Helper()
	for i := range min(len(want), len(got)) {
		if !reflect.DeepEqual(want[i], got[i]) && !cmp.Equal(want[i], got[i], sameQuantities, cmpopts.EquateEmpty()) {
			t.Fatalf("%s: device %d (-model +restored):\n%s", what, i, cmp.Diff(want[i], got[i], sameQuantities))
		}
	}
	if len(want) != len(got) {
		t.Fatalf("%s: %d devices were restored, the model has %d", what, len(got), len(want))
	}
}

// restorePolicies are for a node whose GPUs have this smallest profile.
func restorePolicies(smallest string) map[string]Policy {
	return map[string]Policy{
		"default":           {},
		"no partitions":     {NoPartitions: true},
		"some profiles":     {Profiles: []string{"1g.*", "3g.*"}},
		"no such profile":   {Profiles: []string{"9g.*"}},
		"whole GPUs first":  {WholeGPUsFirst: true},
		"no shares":         {NoShares: true},
		"limited shares":    {Sharing: SharingPolicy{MaxShares: 4, MinMemory: 3 << 30, ReservedMemory: 1 << 30}},
		"large shares":      {Sharing: SharingPolicy{MinMemory: 7 << 30}, MemoryEnforcement: MemoryEnforcementNVML},
		"by product":        {Products: []ProductPolicy{{Product: "*h100*", Disabled: true}}},
		"replicas":          {Sharing: SharingPolicy{Replicas: 4}},
		"MPS and profiles":  {Sharing: SharingPolicy{Replicas: 4, Strategy: StrategyMPS}, Profiles: []string{"2g.*"}},
		"single":            {MIGStrategy: MIGStrategySingle, Profiles: []string{smallest}},
		"single, renamed":   {MIGStrategy: MIGStrategySingle, Profiles: []string{smallest}, Sharing: SharingPolicy{Replicas: 3, Rename: true}},
		"shared partitions": {PartitionReplicas: []PartitionReplicas{{Profile: "1g.*", Replicas: 2, Rename: true}}},
		"NVIDIA's name":     Policy{}.ForDriver("gpu.nvidia.com"),
		"no taints":         {NoTaints: true},
	}
}

// vary puts GPUs into MIG mode, gives them partitions of an administrator's, and taints them.
func vary(random *rand.Rand, n inventory.Node, policy Policy) (inventory.Node, Policy) {
	n.GPUs = slices.Clone(n.GPUs)
	policy.Health, policy.NotReady = map[string]health.Record{}, map[string]string{}
	for i := range n.GPUs {
		gpu := &n.GPUs[i]
		if len(gpu.MIG.Profiles) > 0 && random.IntN(2) == 0 {
			gpu.MIG.Enabled = new(true)
			if p := gpu.MIG.Profiles[random.IntN(len(gpu.MIG.Profiles))]; random.IntN(2) == 0 {
				gpu.MIG.Instances = []inventory.MIGInstance{foreignInstance(*gpu, p.Name, p.Placements[random.IntN(len(p.Placements))].Start, 1)}
			}
		}
		switch random.IntN(8) {
		case 0:
			policy.Health[gpu.UUID] = needs(health.Reset)[uuidA]
		case 1:
			policy.Health[gpu.UUID] = needs(health.Degraded)[uuidA]
		case 2:
			policy.NotReady[gpu.UUID] = "CDISpecFailed"
		case 3:
			policy.Cordoned = append(policy.Cordoned, namePrefix+uuidDigits(gpu.UUID)[:shortUUID])
		}
	}
	return n, policy
}

// holdSome has claims take random devices that fit together, and returns the model as it is then.
func holdSome(random *rand.Rand, n inventory.Node, policy Policy) (*Model, map[string]bool) {
	m, held := Build(n, policy), map[string]bool{}
	policy.Held = map[inventory.Partition]int{}
	for i := range random.IntN(min(30, 4*len(m.Devices)) + 1) {
		d := m.Devices[random.IntN(len(m.Devices))]
		if whole, has := m.GPU(d.GPUUUID); has && i%4 == 0 {
			d = whole
		}
		if len(m.Overdrawn(held, map[string]bool{d.API.Name: true})) > 0 {
			continue
		}
		held[d.API.Name] = true
		if d.OnDemand {
			policy.Held[*d.Partition] = 10 + i
		}
	}
	return Build(n, policy), held
}

// withLeaving returns all devices of a model, with a taint on those that the idle node does not publish.
func withLeaving(m, idle *Model) (all []resourceapi.Device, some bool) {
	all = allDevices(m.Slices(nil))
	for i := range all {
		if d, offered := idle.Device(all[i].Name); !offered || d.Withheld {
			all[i].Taints, some = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/not-offered", Effect: resourceapi.DeviceTaintEffectNoSchedule}}, true
		}
	}
	return all, some
}

func TestRestoredSlicesAreTheWholeModel(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	var r Restorer // One for all, as what it remembers must not mix nodes up.
	added := 0
	for _, product := range products.All() {
		t.Run(product.Name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, uint64(product.PCI.DeviceID)))
			machine, smallest, rounds := readNode(t, product.Name, product.Name, "a30"), "1g.6gb", 1
			if product.MIG != nil {
				smallest, rounds = product.MIG.Profiles[0].Name, 5
			}
			policies := restorePolicies(smallest)
			for _, name := range slices.Sorted(maps.Keys(policies)) {
				for round := range rounds {
					n, policy := vary(random, machine, policies[name])
					if round == 1 {
						n.GPUs[0].ProductName, n.GPUs[1].ProductName = "NVIDIA Z900", "NVIDIA Z900"
					}
					m, held := holdSome(random, n, policy)
					what, published := fmt.Sprintf("%s with %v held", name, slices.Sorted(maps.Keys(held))), m.Annotated(m.Slices(held))
					got, assumed := restored(&r, published, held)
					want, leaving := withLeaving(m, Build(n, policy))
					wantDevices(t, what, want, got)
					if assumed {
						t.Fatalf("%s: it is only assumed", what)
					}
					if full, _ := r.Restore(m.Annotated(m.Slices(nil)), testDriver, held); full != nil && !leaving {
						t.Fatalf("%s: slices that have all partitions were changed", what)
					}
					added += len(got) - len(allDevices(published))
				}
			}
		})
	}
	if added < 10000 {
		t.Errorf("only %d devices had to be restored", added)
	}
}

func holdWhole(m *Model, gpus ...inventory.GPU) map[string]bool {
	held := map[string]bool{}
	for _, gpu := range gpus {
		d, _ := m.GPU(gpu.UUID)
		held[d.API.Name] = true
	}
	return held
}

func TestSixteenGPUsHaveTwoAnnotations(t *testing.T) {
	n := manyH100s(t, 16)
	for _, first := range []bool{false, true} {
		m := Build(n, Policy{WholeGPUsFirst: first})
		held := holdWhole(m, n.GPUs...)
		published := m.Annotated(m.Slices(held))
		got, _ := restored(&Restorer{}, published, held)
		wantDevices(t, "all held", allDevices(m.Slices(nil)), got)
		for i, slice := range published {
			if size := len(slice.Annotations[AnnotationPartitions]); (size > 0) != (i < 2) || size > 2000 {
				t.Errorf("slice %d has an annotation of %d bytes", i, size)
			}
		}
	}
}

func TestClaimsAndTaintsDoNotChangeTheAnnotation(t *testing.T) {
	n := manyH100s(t, 2)
	idle := Build(n, Policy{})
	for seed := range uint64(20) {
		m, held := holdSome(rand.New(rand.NewPCG(seed, 0)), n, Policy{NotReady: map[string]string{n.GPUs[seed%2].UUID: "NotProbed"}})
		if !reflect.DeepEqual(idle.Annotated(idle.Slices(nil))[0], m.Annotated(m.Slices(held))[0]) {
			t.Fatalf("the slice of counters changed with %v held", held)
		}
	}
}

func TestANodeWithoutMIGIsNotAnnotated(t *testing.T) {
	m := Build(readNode(t, "l4", "t4"), Policy{})
	if !reflect.DeepEqual(m.Annotated(m.Slices(nil)), m.Slices(nil)) {
		t.Error("its slices were changed")
	}
}

func TestWhatIsAssumedOfSlicesWithoutTheAnnotation(t *testing.T) {
	h100, a100 := manyH100s(t, 2), readNode(t, "a100-sxm4-40gb", "a100-sxm4-40gb")
	unknown := manyH100s(t, 2)
	unknown.GPUs[0].ProductName, unknown.GPUs[1].ProductName = "NVIDIA Z900", "NVIDIA Z900"
	few := Policy{Profiles: []string{"3g.*"}, PartitionReplicas: []PartitionReplicas{{Profile: "3g.*", Replicas: 2}}}
	for _, tc := range []struct {
		name   string
		node   inventory.Node
		policy Policy
		// held is how many GPUs are held whole. If nothing is assumed, nothing may be added.
		held    int
		assumed bool
	}{
		{"from the product's table", h100, Policy{}, 2, true},
		{"not shared", h100, Policy{NoShares: true}, 2, true},
		{"with a limit of shares", h100, Policy{Sharing: SharingPolicy{MaxShares: 4}}, 2, true},
		{"the profiles of a free GPU", h100, few, 1, true},
		{"whole GPUs first", h100, Policy{WholeGPUsFirst: true}, 1, true},
		{"an unknown product with a free GPU", unknown, Policy{}, 1, true},
		{"an unknown product", unknown, Policy{}, 2, false},
		{"nothing is held", h100, few, 0, false},
		{"a free GPU offers none", h100, Policy{Profiles: []string{"9g.*"}}, 1, false},
		{"replicas keep it whole", h100, Policy{Sharing: SharingPolicy{Replicas: 2}}, 2, false},
		{"the one profile of the strategy single is not known", h100, Policy{MIGStrategy: MIGStrategySingle, Profiles: []string{"1g.10gb"}}, 2, false},
		{"no counters", h100, Policy{NoPartitions: true}, 2, false},
		{"the mode needs a reset", a100, Policy{}, 2, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := Build(tc.node, tc.policy)
			held := holdWhole(m, tc.node.GPUs[:tc.held]...)
			want := m.Slices(held)
			got, assumed := restored(&Restorer{}, want, held)
			if assumed != tc.assumed {
				t.Errorf("assumed is %t", assumed)
			}
			if tc.assumed {
				want = m.Slices(nil)
			}
			wantDevices(t, "restored", allDevices(want), got)
		})
	}
}

func TestTheDefaultPolicyIsAssumedRightly(t *testing.T) {
	for _, product := range migProducts() {
		random, machine := rand.New(rand.NewPCG(2, 0)), readNode(t, product.Name, product.Name)
		for range 10 {
			n, policy := vary(random, machine, Policy{})
			m, held := holdSome(random, n, policy)
			got, assumed := restored(&Restorer{}, m.Slices(held), held)
			wantDevices(t, fmt.Sprint(product.Name, held), allDevices(m.Slices(nil)), got)
			if lacked := len(got) > len(allDevices(m.Slices(held))); assumed != lacked {
				t.Fatalf("%s: assumed is %t with %v held", product.Name, assumed, held)
			}
		}
	}
}

func TestAnAnnotationThatCannotBeReliedOnIsIgnored(t *testing.T) {
	n := manyH100s(t, 1)
	m := Build(n, Policy{Profiles: []string{"3g.*"}})
	held := holdWhole(m, n.GPUs...)
	stating := func(value string) func(*Slice) {
		return func(s *Slice) {
			s.Annotations[AnnotationPartitions] = value
			s.SharedCounters[0].Counters[CounterChecksum] = resourceapi.Counter{Value: *resource.NewQuantity(checksum(value), resource.DecimalSI)}
		}
	}
	for name, change := range map[string]func(*Slice){
		"an older plugin rewrote the slice": func(s *Slice) { delete(s.SharedCounters[0].Counters, CounterChecksum) },
		"it was edited":                     func(s *Slice) { s.Annotations[AnnotationPartitions] += " " },
		"it was removed":                    func(s *Slice) { s.Annotations = nil },
		"it is of a newer version":          stating(`{"version":2}`),
		"it has too many profiles":          stating(`{"offers":[{"profiles":[{}` + strings.Repeat(",{}", 64) + `]}]}`),
		"it is not JSON":                    stating(`{`),
	} {
		published := m.Annotated(m.Slices(held))
		change(&published[0])
		if _, assumed := restored(&Restorer{}, published, held); !assumed {
			t.Errorf("%s, and the result is not assumed", name)
		}
	}
	for _, profile := range []string{`"profile":"big","size":1,"starts":[0]`, `"profile":"1g.5gb","size":-1,"starts":[0]`, `"profile":"1g.5gb","size":1,"starts":[99]`} {
		published := m.Annotated(m.Slices(held))
		stating(fmt.Sprintf(`{"offers":[{"gpus":[%q],"profiles":[{%s}]}]}`, m.CounterSets[0].Name, profile))(&published[0])
		if got, _ := restored(&Restorer{}, published, held); len(got) != 1 {
			t.Errorf("%s gave %d devices", profile, len(got))
		}
	}
}

func TestAPartitionThatIsNoLongerOfferedCannotBeHadAgain(t *testing.T) {
	n := manyH100s(t, 1)
	for _, policy := range []Policy{{Profiles: []string{"1g.10gb"}}, {NoPartitions: true}} {
		idle := Build(n, policy)
		policy.Held = map[inventory.Partition]int{{GPU: n.GPUs[0].UUID, Profile: "3g.40gb", Start: 4}: 1}
		m := Build(n, policy)
		name := m.Devices[0].Name.Whole().String() + "-mig-3g-40gb-4"
		held := map[string]bool{name: true}
		got, _ := restored(&Restorer{}, m.Annotated(m.Slices(held)), held)
		want, leaving := withLeaving(m, idle)
		if !leaving {
			t.Fatalf("%s is offered", name)
		}
		wantDevices(t, "restored", want, got)
	}
}

func TestTheTaintsOfOnePartitionStayWithIt(t *testing.T) {
	gpu := readGPU(t, "a30")
	gpu.UUID, gpu.MIG.Enabled, gpu.MIG.ModeNeedsReset = uuidA, new(true), true
	m := Build(node(gpu), Policy{
		Health: needs(health.Reset, 1), Held: map[inventory.Partition]int{{GPU: uuidA, Profile: "2g.12gb", Start: 2}: 1},
		Missing: []inventory.Partition{{GPU: uuidA, Profile: "2g.12gb", Start: 0}},
	})
	held := map[string]bool{"gpu-4f3a1b2c-mig-2g-12gb-0": true, "gpu-4f3a1b2c-mig-2g-12gb-2": true}
	published := m.Annotated(m.Slices(held))
	if all := allDevices(published); len(all) != 2 || len(all[0].Taints) != 1 || len(all[1].Taints) != 1 {
		t.Fatalf("%d devices are published, want two with one taint each", len(all))
	}
	got, _ := restored(&Restorer{}, published, held)
	wantDevices(t, "restored", allDevices(m.Slices(nil)), got)
}

func TestAGPUThatWasAllocatedTwiceIsLeftAsPublished(t *testing.T) {
	m := Build(manyH100s(t, 1), Policy{})
	gpu := m.CounterSets[0].Name
	for _, pair := range [][2]string{{"", "-mig-3g-40gb-4"}, {"-mig-3g-40gb-4", ""}, {"-mig-3g-40gb-4", "-mig-1g-10gb-5"}} {
		prepared, waiting := map[string]bool{gpu + pair[0]: true}, map[string]bool{gpu + pair[1]: true}
		published := m.Annotated(m.SlicesWithWaiting(prepared, waiting))
		maps.Copy(prepared, waiting)
		if got, _ := restored(&Restorer{}, published, prepared); len(got) != 1 {
			t.Errorf("%q: %d devices, want the prepared one", pair, len(got))
		}
	}
}

func TestLikeness(t *testing.T) {
	var r Restorer
	n := manyH100s(t, 2)
	likeness := func(n inventory.Node, policy Policy, seed uint64) uint64 {
		m, held := holdSome(rand.New(rand.NewPCG(seed, 0)), n, policy)
		hash, ok := r.Likeness(m.Annotated(m.Slices(held)))
		if !ok {
			t.Fatalf("no likeness for %+v", policy)
		}
		return hash
	}
	other := n
	other.GPUs = slices.Clone(n.GPUs)
	for i := range other.GPUs {
		other.GPUs[i].UUID = fmt.Sprintf("GPU-%08d%s", i, n.GPUs[i].UUID[12:])
		other.GPUs[i].PCIBusID = strings.Replace(n.GPUs[i].PCIBusID, "0000:", "0001:", 1)
	}
	byHash := map[uint64][]resourceapi.Device{}
	for name, policy := range restorePolicies("1g.10gb") {
		hash, devices := likeness(n, policy, 0), allDevices(Build(n, policy).Slices(nil))
		if before, seen := byHash[hash]; seen && !reflect.DeepEqual(before, devices) {
			t.Errorf("%s has the likeness of a policy with other devices", name)
		}
		byHash[hash] = devices
		for seed := range uint64(5) {
			if likeness(other, policy, seed) != hash {
				t.Errorf("%s: other UUIDs and claims make another likeness", name)
			}
		}
	}
	if _, ok := r.Likeness(Build(n, Policy{}).Slices(nil)); ok {
		t.Error("slices without the annotation have a likeness")
	}
}
