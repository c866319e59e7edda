package bruteforce

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// outcome is what a defragmentation does to a cluster, as kube-scheduler's allocator sees it.
type outcome struct {
	before, after defrag.Totals
	// moves are all, and movesForGPUs those of steps that free a whole GPU.
	moves, movesForGPUs int
}

// totals asks for whole GPUs until there are none, and then for halves.
func (w *world) totals() (totals defrag.Totals) {
	w, totals.FreeGPUs = w.filling(wholeAsk(1))
	_, totals.LargePartitions = w.filling(partitionAsk("3g.40gb"))
	return totals
}

func makePlan(t *testing.T, w *world) *defrag.Plan {
	t.Helper()
	plan, err := defrag.Make(t.Context(), w.cluster.Input(), defrag.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func movesForGPUs(plan *defrag.Plan) (moves int) {
	for _, step := range plan.Steps {
		if slices.ContainsFunc(step.Gains, func(gain defrag.Gain) bool { return gain.Profile == "" }) {
			moves += len(step.Moves)
		}
	}
	return moves
}

// defragment makes a plan for the end of a trace and carries it out. The error says which of its promises
// the plan broke.
func defragment(t *testing.T, d dice, w *world) (outcome, error) {
	t.Helper()
	plan := makePlan(t, w)
	result := outcome{before: w.totals(), moves: plan.Moves(), movesForGPUs: movesForGPUs(plan)}
	w, err := w.applying(t, d, plan)
	if err != nil {
		return result, err
	}
	result.after = w.totals()
	if result.before != plan.Before || result.after.FreeGPUs < plan.After.FreeGPUs || result.after.LargePartitions < plan.After.LargePartitions {
		return result, fmt.Errorf("the plan goes from %+v to %+v, but the cluster from %+v to %+v", plan.Before, plan.After, result.before, result.after)
	}
	return result, nil
}

// applying returns the world after a plan was carried out as "apportion defrag --apply" does.
func (w *world) applying(t *testing.T, d dice, plan *defrag.Plan) (*world, error) {
	t.Helper()
	for i, step := range plan.Steps {
		for done, m := range step.Moves {
			steering, err := defrag.Steer(t.Context(), w.cluster.Input(), defrag.Options{}, plan.Steps[i:], done)
			if err == nil {
				w, err = w.moving(d, steering, plan.Steps[i:])
			}
			if err != nil {
				return nil, fmt.Errorf("step %d, the move of %s to %v: %w", i+1, m.Name, m.To.GPUs(), err)
			}
		}
		if err := w.gained(step); err != nil {
			return nil, fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return w, nil
}

// moving returns the world after a move. Chance decides whether kube-scheduler first tries the
// replacement before the evicted pod has ended. Later moves get the replacement's name.
func (w *world) moving(d dice, steering *defrag.Steering, steps []defrag.Step) (*world, error) {
	old := *w.pod(steering.Pod.Name)
	if !old.movable() || !w.budgetsAllow([]pod{old}) {
		return nil, errors.New("the pod may not be moved")
	}
	replacement, had := old, w.memoryOf(old.name)
	replacement.name, replacement.on = old.name+"-next", nil
	w = w.clone()
	w.addPod(replacement)
	var next *world
	if d.percent(50) {
		if next = w.scheduling(d, replacement.name, except(steering.Close)); next != nil {
			next = next.without(old)
		}
	}
	for _, closed := range [][]defrag.GPU{steering.Close, steering.CloseAfterEnd} {
		if next == nil {
			next = w.without(old).scheduling(d, replacement.name, except(closed))
		}
	}
	switch {
	case next == nil:
		return nil, errors.New("the replacement stays pending")
	case next.memoryOf(replacement.name) < had:
		return nil, fmt.Errorf("the replacement has %d bytes, but the pod had %d", next.memoryOf(replacement.name), had)
	}
	for _, step := range steps {
		for i, m := range step.Moves {
			if m.UID == steering.Pod.UID {
				step.Moves[i].Name, step.Moves[i].UID = replacement.name, next.cluster.Pod(replacement.name).UID
			}
		}
	}
	return next, nil
}

// except allows the devices of all GPUs but some.
func except(closed []defrag.GPU) func(*node) plantest.Allowed {
	return func(n *node) plantest.Allowed {
		return func(_ int, d devicemodel.Device) bool {
			return !slices.Contains(closed, defrag.GPU{Node: n.name, Name: d.Name.Whole().String()})
		}
	}
}

func onGPU(number int) plantest.Allowed {
	return func(gpu int, _ devicemodel.Device) bool { return gpu == number }
}

func (w *world) memoryOf(name string) (bytes int64) {
	for _, result := range w.cluster.Results(name) {
		memory, shared := result.ConsumedCapacity[devicemodel.CapacityMemory]
		if d, offered := w.cluster.Model(result.Pool).Device(result.Device); !shared && offered {
			memory = d.API.Capacity[devicemodel.CapacityMemory].Value
		}
		bytes += memory.Value()
	}
	return bytes
}

// gained says which of a step's gains a new pod does not get.
func (w *world) gained(step defrag.Step) error {
	for _, gain := range step.Gains {
		n := w.node(gain.GPU.Node)
		probe, next := pod{name: "probe", namespace: "probes", ask: wholeAsk(1), tolerates: true}, w.clone()
		if gain.Profile != "" {
			probe.ask = partitionAsk(gain.Profile)
		} else if n.product == plantest.A30 {
			probe.ask = partitionAsk("4g.24gb")
		}
		next.addPod(probe)
		if next.placing(probe.name, n, onGPU(plantest.GPUOf(gain.GPU.Name))) == nil {
			return fmt.Errorf("GPU %s has no room for %s %s", gain.GPU, probe.kind, probe.detail)
		}
	}
	return nil
}
