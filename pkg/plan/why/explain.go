package why

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Options are those of the planner and of the search.
type Options struct {
	Plan simulate.Options
	Room room.Options
	// BudgetsUnknown says that the input lacks the cluster's PodDisruptionBudgets.
	BudgetsUnknown bool
}

// SearchesOfPlan is for how many answers of a plan room is searched.
const SearchesOfPlan = 10

// Explain explains one pending pod and, if it fits on no node, searches for room. Pods that are being
// deleted still hold their devices.
func Explain(ctx context.Context, in *simulate.Input, options Options, pod *corev1.Pod) (*simulate.Explanation, *Answer, error) {
	options.Plan.Diagnose, options.Plan.KeepTerminating = true, true
	if options.Plan.Cache == nil {
		options.Plan.Cache = allocator.NewCache()
	}
	all, err := simulate.Explain(ctx, in, options.Plan, pod)
	if err != nil {
		return nil, nil, err
	}
	a := Of(all[0], nil)
	if !a.lacksRoom() {
		return all[0], a, nil
	}
	search, err := newSearch(ctx, in, options)
	if err != nil {
		return nil, nil, err
	}
	return all[0], a, a.find(ctx, search, pod, options)
}

// ExplainPlan is [OfPlan] with a search for the first [SearchesOfPlan] answers, beside the pods that the
// plan has placed. options.Plan are those that the plan was made with. There is no search in a plan that
// takes nodes away.
func ExplainPlan(ctx context.Context, in *simulate.Input, options Options, plan *simulate.Plan) ([]*Answer, error) {
	all := OfPlan(plan)
	wanting := slices.DeleteFunc(slices.Clone(all), func(a *Answer) bool { return !a.lacksRoom() })
	running := slices.ContainsFunc(in.Pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" })
	if len(wanting) == 0 || !running || len(options.Plan.Drain) > 0 || options.Plan.Consolidate != nil {
		return all, nil
	}
	pending := map[types.NamespacedName]*corev1.Pod{}
	for _, pod := range in.Pods {
		if simulate.Pending(pod) {
			pending[types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}] = pod
		}
	}
	options.Room.Promised = slices.Clone(options.Room.Promised)
	for _, node := range plan.Nodes {
		for _, placed := range node.Pods {
			if pod := pending[types.NamespacedName{Namespace: placed.Namespace, Name: placed.Name}]; pod != nil {
				options.Room.Promised = append(options.Room.Promised, simulate.Nomination{Pod: pod.UID, Node: node.Name})
			}
		}
	}
	search, err := newSearch(ctx, in, options)
	if err != nil {
		return nil, err
	}
	for _, a := range wanting[:min(len(wanting), SearchesOfPlan)] {
		pod := pending[types.NamespacedName{Namespace: a.Namespace, Name: a.Name}]
		if pod == nil {
			return nil, fmt.Errorf("pod %s/%s of the plan is not pending in the input", a.Namespace, a.Name)
		}
		if err := a.find(ctx, search, pod, options); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func newSearch(ctx context.Context, in *simulate.Input, options Options) (*room.Search, error) {
	if options.Room.Cache == nil {
		options.Room.Cache = options.Plan.Cache
	}
	search, err := room.New(ctx, in, options.Room)
	if err != nil {
		return nil, fmt.Errorf("search for room: %w", err)
	}
	return search, nil
}

func (a *Answer) find(ctx context.Context, search *room.Search, pod *corev1.Pod, options Options) error {
	found, err := search.Find(ctx, pod)
	if err != nil {
		return fmt.Errorf("search for room for pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	a.Room, a.BudgetsUnknown, a.Manifest = &found, options.BudgetsUnknown, pod.CreationTimestamp.IsZero()
	return nil
}

// lacksRoom says whether the pod fits on no node, and other pods may be why.
func (a *Answer) lacksRoom() bool {
	return len(a.Nodes.Fit) == 0 && slices.ContainsFunc(a.Nodes.Groups, Group.dependsOnPods)
}
