package why_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/why"
)

const poolLabel = "apportion.dev/node-pool"

// inPools has node a in the pod's pool, and a free node b in another.
func inPools(t *testing.T, gpusOfA string) *cluster {
	c := newCluster(t)
	c.node("a", l4, gpusOfA).Labels = map[string]string{poolLabel: "small", "host": "a"}
	c.node("b", l4, "free").Labels = map[string]string{poolLabel: "large", "host": "b"}
	c.asks(whole(1))
	c.urgent.Spec.NodeSelector = map[string]string{poolLabel: "small"}
	return c
}

func helpOf(a *why.Answer) string { return strings.Join(textsOf(a.Text().Help), "\n") }

// wantParts checks that a text has each part, and none of those that begin with an exclamation mark.
func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if unwanted, isNegated := strings.CutPrefix(part, "!"); strings.Contains(text, unwanted) == isNegated {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func TestAPodIsToldOfItsPool(t *testing.T) {
	const named = "It must run in the node pool small, because its namespace has the label apportion.dev/node-pool"
	for name, test := range map[string]struct {
		gpus   string
		change func(*cluster)
		want   []string
	}{
		"a full pool":    {"whole", func(*cluster) {}, []string{named, "could borrow", "!Loosen"}},
		"a drained pool": {"free", func(c *cluster) { c.Nodes[0].Spec.Unschedulable = true }, []string{named, "drain", "Uncordon a"}},
		"another pool's node": {"free", func(c *cluster) { c.urgent.Spec.NodeSelector["host"] = "b" }, []string{
			named, "No node has both", "Loosen the rest of its node selector or affinity: it would fit on a.",
		}},
		"an empty pool":             {"free", func(c *cluster) { c.Nodes[0].Labels = nil }, []string{named, "No node is in that pool", "!Loosen"}},
		"a borrower's own selector": {"whole", func(c *cluster) { c.urgent.Spec.PriorityClassName = "borrowed" }, []string{"!node pool", "Loosen its node selector"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := inPools(t, test.gpus)
			test.change(c)
			wantParts(t, helpOf(c.explain(why.Options{})), test.want...)
		})
	}
}

func TestAMemberIsToldOfThePoolAndNotThatThePodIsTooLarge(t *testing.T) {
	c := inPools(t, "free")
	answer, err := why.InNamespace(&why.Namespace{Input: c.Input, Driver: driver}, c.urgent)
	if err != nil {
		t.Fatal(err)
	}
	wantParts(t, helpOf(answer), "node pool small")

	noNode := &room.Reason{Kind: room.NoNode}
	wantParts(t, why.NoEviction(noNode, c.urgent), "no node matches its node selector", "!would not fit")
	wantParts(t, why.NoEviction(noNode, &corev1.Pod{}), "would not fit even on an empty node")
}

func TestAPodOfKueueIsPointedToItsWorkload(t *testing.T) {
	const describe = "`kubectl describe workloads.kueue.x-k8s.io -n ml "
	type keys = map[string]string
	for name, test := range map[string]struct {
		labels, annotations keys
		gates               []corev1.PodSchedulingGate
		want                []string
	}{
		"not Kueue's": {want: []string{"Evict lab/a-0", "!Kueue"}},
		"admitted": {
			labels: keys{"kueue.x-k8s.io/podset": "main"}, annotations: keys{"kueue.x-k8s.io/workload": "job-train-1a2b3"},
			want: []string{describe + "job-train-1a2b3`", "!Evict", "!reemption", "!Loosen", "!node pool"},
		},
		"a name that is none": {
			labels: keys{"kueue.x-k8s.io/podset": "main"}, annotations: keys{"kueue.x-k8s.io/workload": "a; rm b"},
			want: []string{describe + "-l kueue.x-k8s.io/job-uid=of-job`"},
		},
		"held": {
			labels: keys{"kueue.x-k8s.io/managed": "true"}, gates: []corev1.PodSchedulingGate{{Name: "kueue.x-k8s.io/admission"}},
			want: []string{describe + "-l kueue.x-k8s.io/job-uid=of-pod`"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := inPools(t, "whole")
			c.urgent.Labels, c.urgent.Annotations, c.urgent.Spec.SchedulingGates = test.labels, test.annotations, test.gates
			c.urgent.UID, c.urgent.Spec.Priority = "of-pod", new(int32(100))
			c.urgent.OwnerReferences = []metav1.OwnerReference{{Kind: "Job", UID: "of-job", Controller: new(true)}}
			c.claim.OwnerReferences[0].UID = c.urgent.UID
			wantParts(t, helpOf(c.explain(why.Options{})), test.want...)

			member, err := why.InNamespace(&why.Namespace{Input: c.Input, Driver: driver}, c.urgent)
			if err != nil {
				t.Fatal(err)
			}
			wantParts(t, helpOf(member), slices.DeleteFunc(test.want, func(part string) bool { return strings.HasPrefix(part, "Evict") })...)
		})
	}
}
