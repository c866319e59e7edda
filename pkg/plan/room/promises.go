package room

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// promise is room on a node that is a pending pod's, once some pods have ended.
type promise struct {
	pod  *corev1.Pod
	node string
	// victims are its own. awaits are terminating, or another promise's victims.
	victims, awaits []types.UID
	// gpus are where its devices are; empty for anywhere.
	gpus []string
	// held says that it is from the node's reservation.
	held bool
}

// reopened returns a cluster without cordons and without the taint of preemption.
func reopened(in *simulate.Input) *simulate.Input {
	open := *in
	open.Slices, open.Nodes = cordon.Lifted(in.Slices), slices.Clone(in.Nodes)
	for i, node := range open.Nodes {
		if reservation.Marked(node) {
			open.Nodes[i] = reservation.Release(node)
		}
	}
	return &open
}

// holdsOf returns what preemption has promised.
func holdsOf(in *simulate.Input, pending map[types.UID]*corev1.Pod) (all []promise) {
	for _, node := range in.Nodes {
		record, _ := reservation.Held(node)
		for _, h := range record.Pods {
			if pod := pending[h.UID]; pod != nil {
				all = append(all, promise{pod: pod, node: node.Name, victims: h.Victims, awaits: h.Awaits, gpus: h.GPUs, held: true})
			}
		}
	}
	return all
}

// anticipated is what [Search.anticipate] has done.
type anticipated struct {
	// gone are the pods that it took away, and promised the GPUs that other pods got, by node.
	gone     map[string][]*corev1.Pod
	promised map[string][]string
	// awaited are the nodes on which another pod's room is still to be made.
	awaited map[string]bool
}

// anticipate brings the trial into the state that is on its way: pods that are ending have ended, and
// those to which room is promised have it.
func (s *Search) anticipate(ctx context.Context, pod *corev1.Pod) (anticipated, error) {
	a := anticipated{map[string][]*corev1.Pod{}, map[string][]string{}, map[string]bool{}}
	s.trial.RemoveEndingBut(func(other *corev1.Pod) bool {
		if s.stays(other) {
			return true
		}
		a.gone[other.Spec.NodeName] = append(a.gone[other.Spec.NodeName], other)
		return false
	})
	promises := s.promisesBeside(pod)
	for _, p := range promises {
		for _, other := range s.trial.Pods(p.node) {
			if !slices.Contains(p.victims, other.UID) && (other.DeletionTimestamp == nil || !slices.Contains(p.awaits, other.UID)) {
				continue
			}
			if err := s.trial.Remove(other); err != nil {
				return a, err
			}
			a.gone[p.node] = append(a.gone[p.node], other)
		}
	}
	for i, p := range promises {
		again := slices.ContainsFunc(promises[:i], func(earlier promise) bool { return earlier.pod.UID == p.pod.UID })
		if again || p.pod.UID == pod.UID || !slices.ContainsFunc(s.nodes, func(n *corev1.Node) bool { return n.Name == p.node }) {
			continue
		}
		fit, err := s.fitWithin(ctx, p.pod, p.node, p.gpus)
		if err != nil {
			return a, err
		}
		a.promised[p.node] = append(a.promised[p.node], p.gpus...)
		if fit.Verdict != simulate.Fits {
			a.awaited[p.node] = true
		} else if err := s.trial.Promise(fit); err != nil {
			return a, err
		}
	}
	return a, nil
}

func (s *Search) stays(pod *corev1.Pod) bool { return s.options.Stays != nil && s.options.Stays(pod) }

// promisesBeside returns those that count in the search for a pod. Its own hold does not, so that the
// search finds the victims again that are left of it. Nor do later holds that share its pods' room, which
// is not there without them.
func (s *Search) promisesBeside(pod *corev1.Pod) []promise {
	yields := func(other *corev1.Pod) bool { return s.options.Yields != nil && s.options.Yields(other) }
	var promises []promise
	var own []types.UID
	for _, p := range s.promises {
		switch {
		case p.held && p.pod.UID == pod.UID:
			own = slices.Concat(p.victims, p.awaits)
		case !p.held, !yields(p.pod) && !slices.ContainsFunc(p.awaits, func(uid types.UID) bool { return slices.Contains(own, uid) }):
			promises = append(promises, p)
		}
	}
	for _, other := range s.nominated {
		if corehelpers.PodPriority(other) >= corehelpers.PodPriority(pod) {
			promises = append(promises, promise{pod: other, node: other.Status.NominatedNodeName})
		}
	}
	return promises
}

// fitWithin tries a pod on some GPUs of a node; on all if there are none.
func (s *Search) fitWithin(ctx context.Context, pod *corev1.Pod, node string, gpus []string) (*simulate.Fit, error) {
	return s.trial.Fit(ctx, pod, node, s.devicesOf(node, gpus, func(_ string, listed bool) bool { return !listed })...)
}

// devicesOf selects among the devices of the drivers that have some GPUs on a node. wanted is told the GPU
// of each device, and whether it is one of those.
func (s *Search) devicesOf(node string, gpus []string, wanted func(gpu string, listed bool) bool) (ids []schedulerapi.DeviceID) {
	if len(gpus) == 0 {
		return nil
	}
	all, _ := s.trial.Slices(node)
	drivers := map[string]bool{}
	for _, slice := range all {
		for i := range slice.Spec.Devices {
			name := slice.Spec.Devices[i].Name
			gpu := deviceset.GPUOf(name)
			listed := slices.Contains(gpus, gpu)
			if drivers[slice.Spec.Driver] = drivers[slice.Spec.Driver] || listed; wanted(gpu, listed) {
				ids = append(ids, schedulerapi.MakeDeviceID(slice.Spec.Driver, slice.Spec.Pool.Name, name))
			}
		}
	}
	return slices.DeleteFunc(ids, func(id schedulerapi.DeviceID) bool { return !drivers[id.Driver.String()] })
}

// gpusOf returns the GPUs of a driver's devices, sorted; of all drivers' if that is empty.
func gpusOf(claims []simulate.Claim, driver string) (gpus []string) {
	for _, claim := range claims {
		for _, d := range claim.Devices {
			if cmp.Or(driver, d.Driver) == d.Driver {
				gpus = append(gpus, deviceset.GPUOf(d.Device))
			}
		}
	}
	slices.Sort(gpus)
	return slices.Compact(gpus)
}

// findEnding sets [Room.Ending]. It leaves the pods that are going anyway in place, one after the other,
// and keeps those beside which the pending pod no longer fits on its GPUs.
func (q *question) findEnding(ctx context.Context, room *Room) error {
	needed := slices.Clone(q.gone[room.Node])
	for _, candidate := range q.gone[room.Node] {
		others := slices.DeleteFunc(slices.Clone(needed), func(pod *corev1.Pod) bool { return pod == candidate })
		q.trial.Undo(simulate.Mark{})
		q.trial.RemoveEndingBut(func(pod *corev1.Pod) bool { return pod.Spec.NodeName == room.Node || q.stays(pod) })
		for _, pod := range q.trial.Pods(room.Node) {
			if !slices.Contains(others, pod) && !slices.ContainsFunc(room.Pods, func(victim Pod) bool { return victim.UID == pod.UID }) {
				continue
			}
			if err := q.trial.Remove(pod); err != nil {
				return err
			}
		}
		fit, err := q.fitWithin(ctx, q.pod, room.Node, gpusOf(room.Claims, ""))
		if err != nil {
			return err
		}
		if fit.Verdict == simulate.Fits {
			needed = others
		}
	}
	for _, pod := range needed {
		room.Ending = append(room.Ending, Pod{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, Priority: corehelpers.PodPriority(pod)})
	}
	return nil
}
