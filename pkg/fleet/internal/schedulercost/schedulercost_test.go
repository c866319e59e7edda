package schedulercost

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func times(n int, node Node) []Node { return slices.Repeat([]Node{node}, n) }

func TestAdvise(t *testing.T) {
	var (
		// One of eight H100 is free.
		usual          = Node{Name: "usual", GPUs: 8, Partitions: 25, Shareable: true, PartitionsFirst: true}
		wholeFirst     = Node{Name: "whole-first", GPUs: 8, Partitions: 25, Shareable: true}
		noShares       = Node{Name: "no-shares", GPUs: 8, Partitions: 25, PartitionsFirst: true}
		both           = Node{Name: "both", GPUs: 8, Partitions: 25}
		noPartitions   = Node{Name: "no-partitions", GPUs: 8, Shareable: true}
		idle           = Node{Name: "idle", GPUs: 8, Partitions: 200, Shareable: true, PartitionsFirst: true}
		scan, examines = "with all shares in the cluster", "before the GPU itself"
		upgrade, order = "upgrade to Kubernetes 1.38", "Set partitions.wholeGPUsFirst=true"
	)
	for _, tc := range []struct {
		name, version string
		nodes         []Node
		// remedy is empty if nothing is to be said.
		remedy string
		cost   string
		named  int
	}{
		{name: "no nodes", version: "v1.37.2"},
		{name: "small", version: "v1.37.2", nodes: times(62, idle)},
		{name: "small on 1.38", version: "v1.38.0", nodes: times(62, idle)},
		{"just large", "v1.37.2", times(63, idle), upgrade, scan, 63},
		{"1.36", "v1.36.4-gke.100", times(1000, usual), upgrade, scan, 1000},
		{"the order does not help before 1.38", "v1.37.4-eks-a1b2c3", times(1000, wholeFirst), upgrade, scan, 1000},
		{"1.37 without shares", "v1.37.2", times(1000, noShares), order, examines, 1000},
		{"1.37 with the shares of other nodes", "v1.37.2", append(times(900, noPartitions), times(100, both)...), upgrade, scan, 100},
		{name: "1.37 set well", version: "v1.37.2", nodes: times(1000, both)},
		{name: "1.37 without partitions", version: "v1.37.2", nodes: times(1000, noPartitions)},
		{name: "few GPUs with MIG", version: "v1.37.2", nodes: append(times(1000, noPartitions), idle, idle)},
		{"1.38", "v1.38.0", times(1000, usual), order, examines, 1000},
		{"a release candidate", "v1.38.0-rc.0", times(1000, usual), order, examines, 1000},
		{"a later release", "v1.40.1+k3s1", times(1000, noShares), order, examines, 1000},
		{"no version", "", times(1000, usual), order, examines, 1000},
		{"1.38, set on some nodes", "v1.38.0", append(times(900, wholeFirst), times(100, usual)...), order, examines, 100},
		{name: "1.38 set well", version: "v1.38.0", nodes: times(1000, wholeFirst)},
		{name: "1.38 without partitions", version: "v1.38.0", nodes: times(1000, noPartitions)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, costly := Advise(tc.version, tc.nodes, FewerPartitions, SharingUnknown)
			if costly != (tc.remedy != "") {
				t.Fatalf("got %t: %s %s", costly, got.Cost, got.Remedy)
			}
			if costly && (!strings.Contains(got.Remedy, tc.remedy) || !strings.Contains(got.Cost, tc.cost) || len(got.Nodes) != tc.named) {
				t.Errorf("got %d nodes: %s %s\nwant %d, %q and %q", len(got.Nodes), got.Cost, got.Remedy, tc.named, tc.cost, tc.remedy)
			}
		})
	}
}

func TestTheRemediesNameValuesOfTheChart(t *testing.T) {
	readme, err := os.ReadFile("../../../../deployments/helm/apportion/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"v1.37.2", "v1.38.0"} {
		advice, _ := Advise(version, times(1000, Node{GPUs: 8, Partitions: 25, Shareable: true, PartitionsFirst: true}), FewerPartitions, SharingUnknown)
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
	s := &resourceapi.ResourceSlice{ObjectMeta: metav1.ObjectMeta{Name: name}}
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
