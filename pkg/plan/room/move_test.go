package room_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// anchor is a share that may not be moved.
func anchor(name, node, memory string, gpu int) spec {
	return spec{Name: name, Node: node, Wants: share(memory), OnGPUs: on(gpu), Owner: plantest.NoOwner}
}

func TestMoves(t *testing.T) {
	checkExamples(t, moveOf, []example{
		{
			name: "to another GPU of the node", nodes: nodesWith(2), urgent: needsGPU, want: "a: s>a",
			pods: pods{anchor("big", "a", "60Gi", 0), {Name: "s", Wants: share("10Gi"), OnGPUs: on(1)}},
		},
		{
			name: "to another node", nodes: nodesWith(1, 1), urgent: needsGPU, want: "a: s>b",
			pods: pods{{Name: "s", Wants: share("10Gi")}, anchor("big", "b", "60Gi", 0)},
		},
		{
			name: "fewest pods before lowest priority", nodes: nodesWith(3), urgent: needsGPU, want: "a: one>a",
			pods: pods{
				anchor("big", "a", "10Gi", 0), {Name: "one", Wants: share("10Gi"), OnGPUs: on(1), Priority: 100},
				{Name: "s1", Wants: share("5Gi"), OnGPUs: on(2)}, {Name: "s2", Wants: share("5Gi"), OnGPUs: on(2)},
			},
		},
		{
			name: "two that fit alone, but not together", nodes: nodesWith(1, 1), urgent: needsGPU, want: "NoPlace a s2",
			pods: pods{{Name: "s1", Wants: share("15Gi")}, {Name: "s2", Wants: share("15Gi")}, anchor("big", "b", "60Gi", 0)},
		},
		{
			name: "the small one must leave the larger gap to the large one", nodes: nodesWith(1, 1, 1), urgent: needsGPU, want: "a: s2>b s1>c",
			pods: pods{{Name: "s1", Wants: share("10Gi")}, {Name: "s2", Wants: share("25Gi")}, anchor("x", "b", "50Gi", 0), anchor("y", "c", "65Gi", 0)},
		},
		{
			name: "one makes way for the other", nodes: nodesWith(2, 1), urgent: needsGPU, want: "a: large>a small>b",
			pods: pods{
				{Name: "large", Wants: share("30Gi"), OnGPUs: on(0)}, anchor("x", "a", "45Gi", 1), {Name: "small", Wants: share("10Gi"), OnGPUs: on(1)},
				anchor("y", "b", "65Gi", 0),
			},
		},
		{
			name: "a partition moves within its GPU", urgent: spec{Wants: partition("4g.40gb")}, want: "a: p>a",
			pods: pods{{Name: "p", Wants: partition("1g.10gb"), AtSlice: new(1)}},
		},
		{
			name: "a pod without devices, for its CPU", nodes: nodesWith(1, 0), urgent: spec{Wants: oneGPU, CPU: "30"}, want: "a: cpu>b",
			pods: pods{{Name: "cpu", CPU: "40"}},
		},
		{
			name: "nvidia.com/gpu, for a pod that wants all of a node", nodes: nodesWith(2, 1), urgent: spec{ExtendedGPUs: 2}, want: "a: x>b",
			pods: pods{{Name: "x", ExtendedGPUs: 1}},
		},
		{
			name: "replicas that avoid each other", nodes: nodesWith(1, 1, 1), urgent: needsGPU, want: "a: web1>c",
			pods: pods{
				{Name: "web1", Wants: share("10Gi"), Labels: app("web"), Edit: awayFrom("web")}, anchor("x", "b", "10Gi", 0), anchor("y", "c", "10Gi", 0),
				{Name: "web2", Node: "b", Labels: app("web")},
			},
		},
		{
			name: "one follows the other by affinity", nodes: nodesWith(1, 1), urgent: needsGPU, want: "a: server>b client>b",
			pods: pods{{Name: "client", Wants: share("10Gi"), Edit: beside("server")}, {Name: "server", Wants: share("10Gi"), Labels: app("server")}, anchor("x", "b", "10Gi", 0)},
		},
		{
			name: "a budget of one allows two moves in turn", nodes: nodesWith(1, 1), urgent: needsGPU, want: "a: web1>b web2>b",
			pods:    pods{{Name: "web1", Wants: share("10Gi"), Labels: app("web")}, {Name: "web2", Wants: share("10Gi"), Labels: app("web")}, anchor("x", "b", "10Gi", 0)},
			budgets: []plantest.Budget{{Name: "web", Labels: app("web"), Allowed: 1}},
		},
		{name: "a full cluster", nodes: nodesWith(1, 1), urgent: needsGPU, pods: pods{{Name: "x", Wants: oneGPU}, {Name: "y", Node: "b", Wants: oneGPU}}, want: "NoPlace a x"},
		{name: "a terminating pod makes room", pods: pods{{Name: "x", Wants: oneGPU, Terminating: true}}, urgent: needsGPU, want: "Ending a"},
	})
}

func TestPodsThatAreNotMoved(t *testing.T) {
	// Moving s to node b would make room. Nothing fits on b, which has too little CPU for the pending pod.
	with := func(name string, s spec, want string) example {
		s.Name, s.Wants = "s", share("10Gi")
		return example{name: name, nodes: []plantest.Node{{Name: "a", GPUs: 1}, {Name: "b", GPUs: 1, CPU: "1"}}, pods: pods{s}, urgent: spec{Wants: oneGPU, CPU: "2"}, want: want}
	}
	jobs, budget, template := with("a Job if asked", spec{Owner: "Job"}, "a: s>b"), with("a budget", spec{Labels: app("web")}, "Budget a s Budget web"), with("no template", spec{}, "NoPlace a s")
	jobs.options, budget.budgets = room.Options{Jobs: true}, []plantest.Budget{{Name: "web", Labels: app("web")}}
	template.edit = func(in *simulate.Input) { in.ClaimTemplates = nil }
	checkExamples(t, moveOf, []example{
		with("equal priority", spec{Priority: 100}, "a: s>b"),
		with("higher priority", spec{Priority: 101}, "a: s>b"),
		with("bare", spec{Owner: plantest.NoOwner}, "Unmovable a s NoController"),
		with("a gang", spec{Edit: inPodGroup}, "Unmovable a s Gang"),
		with("a DaemonSet", spec{Owner: "DaemonSet"}, "Unmovable a s EndsWithNode"),
		with("a Job", spec{Owner: "Job"}, "Unmovable a s Job"),
		with("a workflow", spec{Owner: "Workflow", Edit: func(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyNever }}, "Unmovable a s Job"),
		with("do-not-disrupt", spec{Annotations: map[string]string{simulate.DoNotDisrupt: "true"}}, "Unmovable a s Annotation karpenter.sh/do-not-disrupt"),
		with("safe-to-evict", spec{Annotations: map[string]string{simulate.SafeToEvict: "false"}}, "Unmovable a s Annotation cluster-autoscaler.kubernetes.io/safe-to-evict"),
		with("a named claim", spec{SharedClaim: "c"}, "Unmovable a s NamedClaim c"),
		with("tied to its node", spec{Edit: pinnedTo("a")}, "NoPlace a s"),
		jobs, budget, template,
	})
}
