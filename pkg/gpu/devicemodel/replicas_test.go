package devicemodel

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// unchanged is the claim that kube-scheduler makes for a pod with an extended resource.
func unchanged(resource string, count int64) resourceapi.DeviceClaim {
	return devices("any", count, fmt.Sprintf(`device.attributes["gpu.apportion.dev"].extendedResource == %q`, resource))
}

// amountsFrom reads "name=amount" pairs.
func amountsFrom(pairs string) map[resourceapi.QualifiedName]resource.Quantity {
	result := map[resourceapi.QualifiedName]resource.Quantity{}
	for pair := range strings.FieldsSeq(pairs) {
		name, amount, _ := strings.Cut(pair, "=")
		result[resourceapi.QualifiedName(name)] = resource.MustParse(amount)
	}
	return result
}

// asking is a claim for a GPU with "name=amount" pairs.
func asking(pairs string) resourceapi.DeviceClaim {
	claim := gpus(1)
	claim.Requests[0].Exactly.Capacity = &resourceapi.CapacityRequirements{Requests: amountsFrom(pairs)}
	return claim
}

// fill places a claim until it has to wait, and returns how often it got devices. Each of them must be
// one that the node would prepare.
func (s *scheduler) fill(t *testing.T, m *Model, claim resourceapi.DeviceClaim) int {
	t.Helper()
	for n := range 100 {
		if s.place(t, m, claim) == nil {
			return n
		}
		for _, result := range s.claims[len(s.claims)-1] {
			d, _ := m.Device(result.Device)
			if err := d.CheckShare(result.ConsumedCapacity); err != nil {
				t.Errorf("claim %d: %v", n+1, err)
			}
		}
	}
	t.Fatal("there is no end to the claims that fit")
	return 0
}

// partitioned is an A30 of which an administrator made four partitions.
func partitioned(uuid, address string) inventory.GPU {
	gpu := a30(uuid, address, "")
	gpu.MIG.Enabled, gpu.MIG.ModeNeedsReset = new(true), true
	for start := range 4 {
		gpu.MIG.Instances = append(gpu.MIG.Instances, foreignInstance(gpu, "1g.6gb", start, start+1))
	}
	return gpu
}

func withoutMemory(gpu inventory.GPU) inventory.GPU {
	gpu.MemoryBytes = nil
	return gpu
}

// The numbers are those of the device plugin: devices times replicas.
func TestAsManyUnchangedPodsFitAsUnderTheDevicePlugin(t *testing.T) {
	const gpu, shared, mig = "nvidia.com/gpu", "nvidia.com/gpu.shared", "nvidia.com/mig-1g.6gb"
	twoL4s := node(l4(uuidA, "0000:07:00.0"), l4(uuidB, "0000:08:00.0"))
	unlike := node(l4(uuidA, "0000:07:00.0"), a30(uuidB, "0000:08:00.0", ""))
	static, h100 := node(partitioned(uuidA, "0000:07:00.0")), h100s(t, uuidA)
	gb10 := node(withoutMemory(l4(uuidA, "0000:07:00.0")))
	sliced, mps := SharingPolicy{Replicas: 4}, SharingPolicy{Replicas: 4, Strategy: StrategyMPS}
	for _, tc := range []struct {
		name   string
		node   inventory.Node
		policy Policy
		want   map[string]int
	}{
		{"no settings", twoL4s, Policy{}, map[string]int{gpu: 2, shared: 0}},
		{"one replica is none", twoL4s, Policy{Sharing: SharingPolicy{Replicas: 1, Rename: true}}, map[string]int{gpu: 2, shared: 0}},
		{"maxShares makes no replicas", twoL4s, Policy{Sharing: SharingPolicy{MaxShares: 4}}, map[string]int{gpu: 2}},
		{"time-slicing", twoL4s, Policy{Sharing: sliced}, map[string]int{gpu: 8, shared: 0}},
		{"time-slicing without counters", twoL4s, Policy{Sharing: sliced, NoPartitions: true}, map[string]int{gpu: 8}},
		{"time-slicing with other limits", twoL4s, Policy{Sharing: SharingPolicy{Replicas: 4, MaxShares: 8, MinMemory: 20 << 30}}, map[string]int{gpu: 8}},
		{"MPS", twoL4s, Policy{Sharing: mps}, map[string]int{gpu: 8}},
		{"MPS with room for two more by compute", node(twoL4s.GPUs[0]), Policy{Sharing: SharingPolicy{Replicas: 48, Strategy: StrategyMPS, MinMemory: 2 << 30}}, map[string]int{gpu: 48}},
		{"renamed", twoL4s, Policy{Sharing: SharingPolicy{Replicas: 4, Rename: true}}, map[string]int{gpu: 0, shared: 8}},
		{"a cluster without shares", twoL4s, Policy{Sharing: sliced, NoShares: true}, map[string]int{gpu: 2}},
		{"an invalid strategy has no effect", twoL4s, Policy{Sharing: SharingPolicy{Replicas: 4, Strategy: "MPS"}}, map[string]int{gpu: 2}},
		{"by product", unlike, Policy{Products: []ProductPolicy{{"*L4", SharingPolicy{Replicas: 3, Rename: true}}}}, map[string]int{gpu: 1, shared: 3}},
		{"unreadable memory, time-slicing", gb10, Policy{Sharing: sliced}, map[string]int{gpu: 4}},
		{"unreadable memory, MPS", gb10, Policy{Sharing: mps}, map[string]int{gpu: 4}},
		{"no partition takes the place of replicas", h100, Policy{Sharing: sliced}, map[string]int{gpu: 4, "nvidia.com/mig-1g.10gb": 0}},
		{"unless it is asked for", h100, Policy{Sharing: sliced, Profiles: []string{"3g.*"}}, map[string]int{gpu: 4, "nvidia.com/mig-3g.40gb": 2}},
		{"mixed", static, Policy{Sharing: sliced}, map[string]int{gpu: 0, mig: 4}},
		{"mixed, time-sliced", static, Policy{PartitionReplicas: []PartitionReplicas{{"2g.*", 5, false}, {"1g.6gb", 3, false}}}, map[string]int{mig: 12, mig + ".shared": 0}},
		{"mixed, renamed", static, Policy{PartitionReplicas: []PartitionReplicas{{"*", 2, true}}}, map[string]int{mig: 0, mig + ".shared": 8}},
		{"mixed, time-sliced on demand", h100, Policy{PartitionReplicas: []PartitionReplicas{{"1g.10gb+me", 3, false}}}, map[string]int{gpu: 1, "nvidia.com/mig-1g.10gb.me": 3}},
		{"single", static, Policy{MIGStrategy: MIGStrategySingle}, map[string]int{gpu: 4, mig: 0}},
		{"single, time-sliced", static, Policy{MIGStrategy: MIGStrategySingle, Sharing: SharingPolicy{Replicas: 2}}, map[string]int{gpu: 8}},
		{"single, renamed", static, Policy{MIGStrategy: MIGStrategySingle, Sharing: SharingPolicy{Replicas: 2, Rename: true}}, map[string]int{gpu: 0, shared: 8}},
		{"single has no MPS", static, Policy{MIGStrategy: MIGStrategySingle, Sharing: mps}, map[string]int{gpu: 4}},
		{"single without partitions", h100, Policy{MIGStrategy: MIGStrategySingle}, map[string]int{gpu: 1}},
		{"single with a choice of profiles", h100, Policy{MIGStrategy: MIGStrategySingle, Profiles: []string{"1g.*"}}, map[string]int{gpu: 1}},
		{"single on demand", h100, Policy{MIGStrategy: MIGStrategySingle, Profiles: []string{"1g.10gb"}}, map[string]int{gpu: 7, "none": 1}},
		{"single on demand, time-sliced", h100, Policy{MIGStrategy: MIGStrategySingle, Profiles: []string{"3g.40gb"}, Sharing: sliced}, map[string]int{gpu: 8}},
		{"single on a GPU without the profile", twoL4s, Policy{MIGStrategy: MIGStrategySingle, Profiles: []string{"1g.10gb"}}, map[string]int{gpu: 2}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := Build(tc.node, tc.policy)
			for resource, want := range tc.want {
				if got := newScheduler().fill(t, m, unchanged(resource, 1)); got != want {
					t.Errorf("%d pods with %s fit, want %d", got, resource, want)
				}
			}
			for _, d := range m.Devices {
				if got := d.API.Attributes[AttributeReplicas].IntValue; got == nil || *got != int64(d.Replicas) {
					t.Errorf("%s has %d replicas, and the attribute %v", d.API.Name, d.Replicas, got)
				}
			}
		})
	}
}

// Under MPS the device plugin sets total/N in whole MiB, and 100/N in whole percent.
func TestWhatAReplicaTakes(t *testing.T) {
	gpu := l4(uuidA, "0000:07:00.0") // 23034Mi
	for _, tc := range []struct {
		gpu     inventory.GPU
		sharing SharingPolicy
		want    string
	}{
		{gpu, SharingPolicy{Replicas: 4}, "computePercent=0 memory=0 shares=1"},
		{gpu, SharingPolicy{Replicas: 4, Strategy: StrategyMPS}, "computePercent=25 memory=5758Mi shares=1"},
		{gpu, SharingPolicy{Replicas: 7, Strategy: StrategyMPS}, "computePercent=14 memory=3290Mi shares=1"},
		{gpu, SharingPolicy{Replicas: 2, Strategy: StrategyMPS, ReservedMemory: 1034 << 20}, "computePercent=50 memory=11000Mi shares=1"},
		{withoutMemory(gpu), SharingPolicy{Replicas: 4}, "computePercent=0 shares=1"},
		{withoutMemory(gpu), SharingPolicy{Replicas: 4, Strategy: StrategyMPS}, "computePercent=25 shares=1"},
	} {
		s := newScheduler()
		if s.place(t, Build(node(tc.gpu), Policy{Sharing: tc.sharing}), gpus(1)) == nil {
			t.Fatalf("%+v: the claim has to wait", tc.sharing)
		}
		var got []string
		taken := s.claims[0][0].ConsumedCapacity
		for _, name := range slices.Sorted(maps.Keys(taken)) {
			got = append(got, fmt.Sprintf("%s=%s", name, new(taken[name])))
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%+v: a replica takes %s, want %s", tc.sharing, got, tc.want)
		}
	}
}

func TestClaimsBesideReplicas(t *testing.T) {
	const a, waits = "[gpu-4f3a1b2c]", "[]"
	plain, observer := gpus(1), looking(gpus(1), CapacityShares, "0", CapacityComputePercent, "0")
	for _, tc := range []struct {
		name     string
		strategy SharingStrategy
		steps    []step
	}{
		{"NVIDIA's manifests share", StrategyTimeSlicing, []step{{asking("shares=1"), a}, {asking("shares=1"), a}, {asking("shares=1"), waits}}},
		{"all shares are exclusive", StrategyTimeSlicing, []step{{asking("shares=2"), a}, {plain, waits}, {asking("memory=1Mi"), waits}, {observer, a}}},
		{"all shares are exclusive under MPS", StrategyMPS, []step{{asking("shares=2"), a}, {plain, waits}, {observer, a}}},
		{"all shares wait for a replica", StrategyTimeSlicing, []step{{plain, a}, {asking("shares=2"), waits}}},
		{"all memory is not exclusive", StrategyTimeSlicing, []step{{asking("memory=23034Mi"), a}, {asking("memory=1Mi"), waits}, {plain, a}, {plain, waits}}},
		{"all memory leaves none for a replica under MPS", StrategyMPS, []step{{asking("memory=23034Mi"), a}, {plain, waits}}},
		{"two replicas need two GPUs", StrategyTimeSlicing, []step{{gpus(2), waits}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := Build(node(l4(uuidA, "0000:07:00.0")), Policy{Sharing: SharingPolicy{Replicas: 2, Strategy: tc.strategy}})
			newScheduler().follow(t, m, tc.steps)
		})
	}
}

func TestWhichSharesOfReplicasArePrepared(t *testing.T) {
	for _, tc := range []struct {
		strategy       SharingStrategy
		taken, refusal string
	}{
		{StrategyTimeSlicing, "memory=0 shares=1", ""},
		{StrategyTimeSlicing, "memory=0 shares=4", ""},
		{StrategyTimeSlicing, "memory=8Gi shares=1", ""},
		{StrategyTimeSlicing, "memory=0 shares=0", "admin access only"},
		{StrategyTimeSlicing, "memory=8Gi shares=0", "admin access only"},
		{StrategyTimeSlicing, "memory=1Gi shares=1", "at least 8Gi, or for no capacity to get one of its 4 replicas"},
		{StrategyMPS, "memory=5758Mi shares=1", ""},
		{StrategyMPS, "memory=0 shares=1", "at least 5758Mi"},
		{StrategyMPS, "memory=5758Mi shares=0", "admin access only"},
	} {
		m := Build(node(l4(uuidA, "0000:07:00.0")), Policy{Sharing: SharingPolicy{Replicas: 4, Strategy: tc.strategy, MinMemory: 8 << 30}})
		err := wholeOf(t, m).CheckShare(amountsFrom(tc.taken))
		if (err == nil) != (tc.refusal == "") || err != nil && !strings.Contains(err.Error(), tc.refusal) {
			t.Errorf("%s, %s: %v, want %q", tc.strategy, tc.taken, err, tc.refusal)
		}
	}
}

func TestAPartitionInUseOutlastsNewReplicas(t *testing.T) {
	s, n := newScheduler(), h100s(t, uuidA)
	got := s.place(t, Build(n, Policy{}), partitions(1, "7g.80gb"))
	if got == nil {
		t.Fatal("the partition has to wait")
	}
	m := Build(n, Policy{Sharing: SharingPolicy{Replicas: 4}, Held: map[inventory.Partition]int{{GPU: uuidA, Profile: "7g.80gb"}: 1}})
	if got := s.place(t, m, gpus(1)); got != nil {
		t.Errorf("a replica got %v beside a partition", got)
	}
}

func TestInvalidReplicas(t *testing.T) {
	for want, policy := range map[string]Policy{
		"the number of replicas -1 is negative":                        {Sharing: SharingPolicy{Replicas: -1}},
		`the strategy "MPS" is unknown; valid values: time-slicing`:    {Sharing: SharingPolicy{Strategy: "MPS"}},
		"49 replicas are more than the 48 clients":                     {Sharing: SharingPolicy{Replicas: 49, Strategy: StrategyMPS}},
		"4 replicas do not fit in at most 2 shares":                    {Sharing: SharingPolicy{Replicas: 4, MaxShares: 2}},
		`product "T4": 2 replicas require sharing, which is disabled`:  {Products: []ProductPolicy{{"T4", SharingPolicy{Replicas: 2, Disabled: true}}}},
		`MIG strategy "none" is unknown; valid values: mixed, single`:  {MIGStrategy: "none"},
		`replicas of partitions "mig-1g.5gb"`:                          {PartitionReplicas: []PartitionReplicas{{"mig-1g.5gb", 2, false}}},
		`"1g.5gb": the number of replicas is 0`:                        {PartitionReplicas: []PartitionReplicas{{"1g.5gb", 0, false}}},
		`"1g.5gb": the profile appears twice`:                          {PartitionReplicas: []PartitionReplicas{{"1g.5gb", 2, false}, {"1g.5gb", 3, false}}},
		`partitions "1g.*": 3 replicas do not fit in at most 2 shares`: {PartitionReplicas: []PartitionReplicas{{"1g.*", 3, false}}, Sharing: SharingPolicy{MaxShares: 2}},
	} {
		if err := policy.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
}

// That the counter forbids no layout of these GPUs is part of the tests of every set of partitions.
func TestEachDeviceIsChargedItsMemory(t *testing.T) {
	nodes := []inventory.Node{node(partitioned(uuidA, "0000:07:00.0")), readNode(t, "l4")}
	for _, product := range migProducts() {
		nodes = append(nodes, readNode(t, product.Name))
	}
	for _, n := range nodes {
		for _, d := range Build(n, Policy{}).Devices {
			if got, want := consumed(d)["memory"].Value, d.API.Capacity[CapacityMemory].Value; got.Cmp(want) != 0 {
				t.Errorf("%s of an %s consumes %s, and has %s", d.API.Name, n.GPUs[0].ProductName, &got, &want)
			}
		}
	}
}

func TestTheMemoryCounterForbidsNoLayout(t *testing.T) {
	small := a30(uuidA, "0000:07:00.0", "")
	small.MemoryBytes = new(uint64(20 << 30)) // Four partitions have 23808Mi.
	for _, gpu := range []inventory.GPU{small, withoutMemory(small)} {
		if got := newScheduler().fill(t, Build(node(gpu), Policy{}), partitions(1, "1g.6gb")); got != 4 {
			t.Errorf("%d partitions fit, want 4", got)
		}
	}
}
