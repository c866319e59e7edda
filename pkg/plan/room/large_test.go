package room_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// manyShares are twelve shares of 6Gi on each of eight GPUs. Higher numbers have started later.
func manyShares() pods {
	return series("s", 96, func(i int) spec {
		return spec{Wants: share("6Gi"), OnGPUs: on(i / 12), Age: time.Duration(200-i) * time.Minute}
	})
}

// manyPartitions are seven on each of eight GPUs. Higher numbers have started later.
func manyPartitions() pods {
	return series("p", 56, func(i int) spec {
		return spec{Wants: partition("1g.10gb"), OnGPUs: on(i / 7), AtSlice: new(i % 7), Age: time.Duration(200-i) * time.Minute}
	})
}

// withHalves puts the GPUs with even and odd numbers on two NUMA nodes, and asks for GPUs of one.
func withHalves(in *simulate.Input) {
	const numa = "resource.kubernetes.io/numaNode"
	for _, slice := range in.Slices {
		for _, d := range slice.Spec.Devices {
			d.Attributes[numa] = resourceapi.DeviceAttribute{IntValue: new(int64(d.Name[len("gpu-0000000")] % 2))}
		}
	}
	claimNamed(in, "urgent-gpu").Spec.Devices.Constraints = []resourceapi.DeviceConstraint{{MatchAttribute: new(resourceapi.FullyQualifiedName(numa))}}
}

// None of these may reach the limit.
func TestEvictionOnFullNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	eight, smallest := nodesWith(8), partition("1g.10gb")
	protected := manyShares()
	for i := range protected {
		protected[i].Labels = app(fmt.Sprint(i / 48))
	}
	checkExamples(t, evictionOf, []example{
		{name: "1 GPU from 96 shares", nodes: eight, pods: manyShares(), urgent: needsGPU, want: "a:" + listed("s", 84, 95)},
		{name: "4 GPUs from 96 shares", nodes: eight, pods: manyShares(), urgent: spec{Wants: plantest.GPUs(4)}, want: "a:" + listed("s", 48, 95)},
		{name: "8 GPUs from 96 shares", nodes: eight, pods: manyShares(), urgent: spec{Wants: plantest.GPUs(8)}, want: "a:" + listed("s", 0, 95)},
		{name: "4 requests for a GPU", nodes: eight, pods: manyShares(), urgent: spec{Wants: slices.Repeat(oneGPU, 4)}, want: "a:" + listed("s", 48, 95)},
		// An H100 has a little over 79Gi, so 7 are free and 6 shares give the other 33.
		{name: "a share of 40Gi", nodes: eight, pods: manyShares(), urgent: spec{Wants: share("40Gi")}, want: "a:" + listed("s", 90, 95)},
		{name: "a GPU and a partition", nodes: eight, pods: manyShares(), urgent: spec{Wants: plantest.All(oneGPU, smallest)}, want: "a:" + listed("s", 72, 95)},
		{
			name: "3 GPUs of one NUMA node", nodes: eight, pods: manyShares(), urgent: spec{Wants: plantest.GPUs(3)}, edit: withHalves,
			want: "a:" + listed("s", 36, 47) + listed("s", 60, 71) + listed("s", 84, 95),
		},
		{
			name: "4 GPUs under two budgets", nodes: eight, pods: protected, urgent: spec{Wants: plantest.GPUs(4)}, want: "a:" + listed("s", 12, 47) + listed("s", 84, 95),
			budgets: []plantest.Budget{{Name: "0", Labels: app("0"), Allowed: 36}, {Name: "1", Labels: app("1"), Allowed: 23}},
			// The latest start counts only for the earliest victim, so any one of the second budget's GPUs would do.
			edit: func(in *simulate.Input) {
				for _, name := range []string{"s48", "s60", "s72"} {
					podNamed(in, name).Status.StartTime.Time = plantest.Now.Add(-24 * time.Hour)
				}
			},
		},
		{name: "4 GPUs from 56 partitions", nodes: eight, pods: manyPartitions(), urgent: spec{Wants: plantest.GPUs(4)}, want: "a:" + listed("p", 28, 55)},
		{name: "10 of 56 partitions", nodes: eight, pods: manyPartitions(), urgent: spec{Wants: slices.Repeat(smallest, 10)}, want: "a:" + listed("p", 46, 55)},
		{name: "a 3g from 56 partitions", nodes: eight, pods: manyPartitions(), urgent: spec{Wants: partition("3g.40gb")}, want: "a:" + listed("p", 53, 55)},
		{
			// The 40 pods take 1 to 40 CPUs, 820 in all. Four are needed for 150, and the latest that suffice are
			// 36 to 39. Pod c39, which has 40, is the oldest.
			name: "a GPU, and the CPU of 4 among 40 pods", nodes: []plantest.Node{{Name: "a", GPUs: 8, CPU: "820"}}, urgent: spec{Wants: oneGPU, CPU: "150"},
			pods: slices.Concat(manyShares(), series("c", 40, func(i int) spec { return spec{CPU: fmt.Sprint(i + 1), Age: time.Duration(80+i) * time.Minute} })),
			edit: func(in *simulate.Input) {
				podNamed(in, "c39").Status.StartTime.Time = plantest.Now.Add(-24 * time.Hour)
				in.Nodes[0].Status.Allocatable["pods"] = in.Nodes[0].Status.Allocatable["cpu"]
			},
			want: "a:" + listed("c", 35, 38) + listed("s", 84, 95),
		},
	})
}

func TestMovesOnFullNodes(t *testing.T) {
	mixed := slices.Concat(
		series("w", 5, func(int) spec { return needsGPU }),
		series("s", 3, func(int) spec { return spec{Wants: share("15Gi"), OnGPUs: on(5)} }),
		series("p", 8, func(i int) spec { return spec{Wants: partition("1g.10gb"), OnGPUs: on(6 + i/4)} }),
	)
	checkExamples(t, moveOf, []example{
		{name: "96 shares that leave too little", nodes: nodesWith(8), pods: manyShares(), urgent: needsGPU, want: "NoPlace a s11"},
		{name: "56 partitions that leave a GPU in eighths", nodes: nodesWith(8), pods: manyPartitions(), urgent: needsGPU, want: "NoPlace a p6"},
		{name: "more than a GPU is free, but shares and partitions do not mix", nodes: nodesWith(8), pods: mixed, urgent: needsGPU, want: "NoPlace a w0"},
	})
}
