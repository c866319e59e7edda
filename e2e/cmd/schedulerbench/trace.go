package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// experiment is that of Weng et al., "Beware of Fragmentation", USENIX ATC 2023: pods arrive one by one
// and never end, and a pod without room is dropped.
type experiment struct {
	nodes []nodeSpec
	pods  []tracePod
	// capacity is in thousandths of a GPU.
	capacity int
}

// newExperiment samples nodes. It shuffles the pods, draws more at random if needed, and ends before
// the first pod with which they would ask for more GPUs than the nodes have.
func newExperiment(o options) (experiment, error) {
	nodes, nodesErr := readNodes(o.trace)
	pods, podsErr := readPods(o.trace, o.workload)
	if err := cmp.Or(nodesErr, podsErr); err != nil {
		return experiment{}, fmt.Errorf("%w; docs/development/benchmarks.md says where to get the trace", err)
	}
	if o.nodes < 0 || o.nodes > len(nodes) {
		return experiment{}, fmt.Errorf("--nodes %d: the trace has %d nodes; specify at most that many, or 0 for all", o.nodes, len(nodes))
	}

	var e experiment
	random := rand.New(rand.NewPCG(o.seed, 0))
	for _, i := range random.Perm(len(nodes))[:cmp.Or(o.nodes, len(nodes))] {
		e.nodes = append(e.nodes, nodes[i])
		e.capacity += wholeGPU * nodes[i].gpus
	}

	order := random.Perm(len(pods))
	for demand := 0; ; {
		if len(e.pods) == len(order) {
			order = append(order, random.IntN(len(pods)))
		}
		next := pods[order[len(e.pods)]]
		demand += next.demand()
		if demand > e.capacity {
			return e, nil
		}
		e.pods = append(e.pods, next)
	}
}

// runTrace replays the experiment under each setting.
func runTrace(ctx context.Context, o options, out io.Writer) error {
	settings := []setting{{name: "whole GPUs", roundUp: true}, {name: "default"}, {name: "packing", packing: true}, {name: "fill order", fillOrder: true}}
	settings = slices.DeleteFunc(settings, func(s setting) bool { return !o.selects(s.name) })
	if len(settings) == 0 {
		return fmt.Errorf("--run %q matches no setting; valid values: whole GPUs, default, packing, fill order", o.only)
	}
	e, err := newExperiment(o)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.results, 0o755); err != nil {
		return err
	}

	name := fmt.Sprintf("%s, %d nodes, seed %d", o.workload, len(e.nodes), o.seed)
	fmt.Fprintf(out, "%s: %d GPUs, %d pods, kube-scheduler %s\n", name, e.capacity/wholeGPU, len(e.pods), o.kubernetes)
	for _, set := range settings {
		result := traceResult{Experiment: name, Setting: set.name, Curve: []point{{}}, Sizes: map[string]tally{}}
		cost, err := replay(ctx, o, e.nodes, set, func(c *replayCluster) error { return e.play(ctx, c, &result) })
		if err != nil {
			return fmt.Errorf("%s: %w", set.name, err)
		}

		result.CPUSeconds = cost.processor
		result.print(out)
		if err := result.save(o.results); err != nil {
			return err
		}
	}
	return nil
}

func (e experiment) play(ctx context.Context, c *replayCluster, result *traceResult) error {
	var demand, allocated int
	began := time.Now()
	for i, p := range e.pods {
		pod, shareMiB := p.object(fmt.Sprint("pod-", i), c.setting)
		if err := c.place(ctx, shareMiB, pod); err != nil {
			return err
		}

		size := result.Sizes[p.size()]
		size.Created++
		demand += p.demand()
		if node := c.nodeOf[pod.Name]; node != nil {
			size.Placed++
			allocated += p.demand()
			if err := c.write(ctx, node); err != nil {
				return err
			}
		}
		result.Sizes[p.size()] = size

		now := point{Demand: 100 * float64(demand) / float64(e.capacity), Allocated: 100 * float64(allocated) / float64(e.capacity)}
		if int(now.Demand) > int(result.last().Demand) || i == len(e.pods)-1 {
			result.Curve = append(result.Curve, now)
			fmt.Fprintf(os.Stderr, "%s: %.1f %% requested and %.1f %% allocated after %s\n", c.name, now.Demand, now.Allocated, time.Since(began).Round(time.Second))
		}
	}
	return nil
}

// object returns the Pod, and the memory of its share if it has one. That is rounded down, so that
// fractions that add up to one GPU fit on it.
func (p tracePod) object(name string, set setting) (_ *corev1.Pod, shareMiB int64) {
	pod := newPod(name, p.requests)
	if len(p.models) > 0 {
		pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: modelLabel, Operator: corev1.NodeSelectorOpIn, Values: p.models}}}},
		}}}
	}

	if p.thousandths == wholeGPU || (p.gpus > 0 && set.roundUp) {
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": *resource.NewQuantity(int64(p.gpus), resource.DecimalSI)}
		return pod, 0
	}
	return pod, int64(p.thousandths) * gpuMiB / wholeGPU
}

// size is the pod's number of GPUs, or "share".
func (p tracePod) size() string {
	if p.gpus > 0 && p.thousandths < wholeGPU {
		return "share"
	}
	return fmt.Sprint(p.gpus, "-GPU")
}
