package schedulercost

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

func times(n int, node Node) []Node { return slices.Repeat([]Node{node}, n) }

func TestAdvise(t *testing.T) {
	var (
		h100        = Node{GPUs: 8, Partitions: 100, Profiles: 7, Counters: true, Shareable: true, PartitionsFirst: true}
		twoProfiles = Node{GPUs: 8, Partitions: 36, Profiles: 2, Counters: true}
		a100        = Node{GPUs: 8, Counters: true, Shareable: true}
		l40s        = Node{GPUs: 8, Shareable: true}
		two         = Use{Partitions: true, Profiles: []string{"1g.10gb", "3g.40gb"}}
	)
	const (
		sharing    = "sharing.enabled=false "
		partitions = "partitions.enabled=false "
		profiles   = "partitions.profiles={1g.10gb,3g.40gb} "
		order      = "partitions.wholeGPUsFirst=true "
	)
	for _, test := range []struct {
		name, version string
		nodes         []Node
		use           Use
		// want are the advised values in their order, and named is the number of nodes.
		want  string
		named int
	}{
		{"no nodes", "v1.37.2", nil, Use{}, "", 0},
		{"small", "v1.37.2", times(24, h100), Use{}, "", 0},
		{"partitions cost first", "v1.37.2", times(25, h100), Use{}, partitions + order, 25},
		{"H100s", "v1.36.4-gke.100", times(1000, h100), Use{}, partitions + order + sharing, 1000},
		{"few A100s", "v1.37.2", times(62, a100), Use{}, "", 0},
		{"more A100s", "v1.37.2", times(63, a100), Use{}, sharing, 63},
		{"many A100s", "v1.37.4-eks-a1b2c3", times(125, a100), Use{}, sharing + partitions, 125},
		{"few GPUs with MIG", "v1.37.2", append(times(990, l40s), times(10, h100)...), Use{}, sharing, 1000},
		{"shares are used", "v1.37.2", times(1000, h100), Use{Shares: true}, partitions + order, 1000},
		{"replicas are offered", "v1.37.2", append(times(999, a100), Node{Replicas: true}), Use{}, partitions, 999},
		{"partitions are used", "v1.37.2", times(1000, h100), two, sharing + profiles + order, 1000},
		{"partitions of A100s are used", "v1.37.2", times(1000, a100), two, sharing, 1000},
		{"only the used profiles are offered", "v1.37.2", times(1000, twoProfiles), two, "", 0},
		{"whole GPUs only", "v1.37.2", times(1000, Node{GPUs: 8}), Use{}, "", 0},
		{"A100s on 1.38", "v1.38.0-rc.0", times(1000, a100), Use{}, "", 0},
		{"H100s on a later release", "v1.40.1+k3s1", append(times(100, l40s), times(900, h100)...), Use{}, partitions + order, 900},
		{"the order does not hide unused partitions", "v1.38.0", times(1000, twoProfiles), Use{}, partitions, 1000},
		{"no version", "", times(1000, h100), Use{}, partitions + order, 1000},
	} {
		got, costly := Advise(test.version, test.nodes, test.use)
		values := regexp.MustCompile(`[\w.]+=(\w+|\{.*\})`).FindAllString(got.Remedy, -1)
		if !slices.Equal(values, strings.Fields(test.want)) || len(got.Nodes) != test.named || costly != (test.named > 0) {
			t.Errorf("%s: got %d nodes and %q, want %d and %s", test.name, len(got.Nodes), got.Remedy, test.named, test.want)
		}
	}
}

func TestAPendingClaimKeepsItsPartitions(t *testing.T) {
	var claim resourceapi.ResourceClaim
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "mig.apportion.dev"}}}
	var use Use
	use.AddClaim(&claim)

	if remedy := use.partitionsRemedy(nil); strings.Contains(remedy, "=") || !strings.Contains(remedy, "partitions.profiles") {
		t.Errorf("the remedy is %q", remedy)
	}
}

// These are the half-full nodes of make bench-scheduler.
func TestTheBenchmarksNodesAreToldBothSettings(t *testing.T) {
	for _, instanceType := range []string{"p4de.24xlarge", "p5.48xlarge"} {
		facts, err := busynodes.InventoryOf(instanceType)
		if err != nil {
			t.Fatal(err)
		}
		uses := append(slices.Repeat([]busynodes.Use{{Whole: true}}, 4), make([]busynodes.Use, 4)...)

		for off, want := range map[bool]int{false: 2, true: 0} {
			way := busynodes.Way{Policy: devicemodel.Policy{NoPartitions: off, NoShares: off}}
			var tally Tally
			for _, slice := range way.Objects("n", way.Slices(facts, uses)) {
				tally.Add(slice)
			}
			if advice, _ := Advise("v1.37.2", times(1000, tally.Nodes()[0]), Use{}); strings.Count(advice.Remedy, ".enabled=false") != want {
				t.Errorf("%s, with both settings off: %t, is told %q", instanceType, off, advice.Remedy)
			}
		}
	}
}

func TestTheRemediesNameValuesOfTheChart(t *testing.T) {
	readme, err := os.ReadFile("../../../deployments/helm/apportion/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"v1.37.2", "v1.38.0"} {
		advice, _ := Advise(version, times(1000, Node{GPUs: 8, Partitions: 25, Shareable: true, PartitionsFirst: true}), Use{Incomplete: true})
		values := regexp.MustCompile(`\b(partitions|sharing)\.\w+`).FindAllString(advice.Remedy, -1)
		if len(values) < 3 {
			t.Errorf("%s: only %v are in %q", version, values, advice.Remedy)
		}
		for _, value := range values {
			if !strings.Contains(string(readme), "| `"+value+"` |") {
				t.Errorf("%s: the chart has no value %s", version, value)
			}
		}
	}
}

// slice has devices of the GPUs a and b: "a" is a GPU, "a1" a partition, "a1!" an administrator's,
// and "a+" a GPU that can be shared.
func slice(name string, generation int64, devices string) *resourceapi.ResourceSlice {
	s := &resourceapi.ResourceSlice{Name: name}
	s.Spec.Pool = resourceapi.ResourcePool{Name: "n", Generation: generation}
	for text := range strings.FieldsSeq(devices) {
		d := resourceapi.Device{Name: "gpu-0000000" + text[:1], AllowMultipleAllocations: new(strings.HasSuffix(text, "+"))}
		start := strings.Trim(text[1:], "!+")
		if start != "" {
			d.Name += "-mig-1g-10gb-" + start
		}
		if start == "" || strings.HasSuffix(text, "!") {
			d.Attributes = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"uuid": {StringValue: new("some")}}
		}
		s.Spec.Devices = append(s.Spec.Devices, d)
	}
	return s
}

func TestTally(t *testing.T) {
	type pool = []*resourceapi.ResourceSlice
	for _, tc := range []struct {
		name   string
		slices pool
		want   Node
	}{
		{"the default order", pool{slice("0", 1, ""), slice("1", 1, "a0 a1 a+"), slice("2", 1, "b0 b+")}, Node{GPUs: 2, Partitions: 3, Shareable: true, PartitionsFirst: true}},
		{"the default order, with the first GPU held", pool{slice("1", 1, "a b0 b1 b")}, Node{GPUs: 2, Partitions: 2, PartitionsFirst: true}},
		{"whole GPUs first", pool{slice("1", 1, "a b a0 a1"), slice("2", 1, "b0")}, Node{GPUs: 2, Partitions: 3}},
		{"full", pool{slice("1", 1, "a b"), slice("2", 1, "")}, Node{GPUs: 2}},
		{"only partitions, as of an A100 in MIG mode", pool{slice("1", 1, "a0 a1 b0")}, Node{GPUs: 2, Partitions: 3}},
		{"an administrator's partitions", pool{slice("1", 1, "a0! a1! b")}, Node{GPUs: 2}},
		{"the order is being changed", pool{slice("1", 2, "a b a0"), slice("2", 1, "b0 b")}, Node{GPUs: 2, Partitions: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.want.Name = "n"
			tc.want.Profiles = min(1, tc.want.Partitions)
			for range 2 {
				var tally Tally
				for _, s := range tc.slices {
					tally.Add(s)
				}
				if diff := cmp.Diff([]Node{tc.want}, tally.Nodes()); diff != "" {
					t.Errorf("from slice %s on (-want +got):\n%s", tc.slices[0].Name, diff)
				}
				slices.Reverse(tc.slices)
			}
		})
	}
}
