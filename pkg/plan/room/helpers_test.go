package room_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// example is a cluster with a pending pod named urgent, and what a search should say of it.
type example struct {
	name string
	// nodes are one node "a" with one GPU if nil. Pods without a node run on the first.
	nodes   []plantest.Node
	pods    []plantest.Pod
	budgets []plantest.Budget
	// urgent has priority 100.
	urgent  plantest.Pod
	edit    func(*simulate.Input)
	options room.Options
	want    string
}

func (e example) input(t testing.TB) (*simulate.Input, *corev1.Pod) {
	t.Helper()
	c := plantest.New(t)
	if e.nodes == nil {
		e.nodes = nodesWith(1)
	}
	for _, node := range e.nodes {
		c.AddNode(node)
	}
	for _, pod := range e.pods {
		if pod.Node == "" {
			pod.Node = e.nodes[0].Name
		} else if pod.Node == waits {
			pod.Node = ""
		}
		c.AddPod(pod)
	}
	for _, budget := range e.budgets {
		c.AddBudget(budget)
	}
	e.urgent.Name, e.urgent.Priority = "urgent", 100
	c.AddPod(e.urgent)
	in := c.Input()
	if e.edit != nil {
		e.edit(in)
	}
	return in, podNamed(in, "urgent")
}

// waits is the node of a pod of an example that is pending.
const waits = "none"

// find checks that a second search gives the same answer.
func (e example) find(t *testing.T) room.Answer {
	t.Helper()
	in, urgent := e.input(t)
	search, err := room.New(t.Context(), in, e.options)
	if err != nil {
		t.Fatal(err)
	}
	var answers [2]room.Answer
	for i := range answers {
		if answers[i], err = search.Find(t.Context(), urgent); err != nil {
			t.Fatal(err)
		}
	}
	if a, b := answers[0], answers[1]; evictionOf(a) != evictionOf(b) || moveOf(a) != moveOf(b) {
		t.Errorf("first %q and %q, then %q and %q", evictionOf(a), moveOf(a), evictionOf(b), moveOf(b))
	}
	return answers[0]
}

func checkExamples(t *testing.T, outline func(room.Answer) string, examples []example) {
	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) {
			if got := outline(e.find(t)); got != e.want {
				t.Errorf("got  %s\nwant %s", got, e.want)
			}
		})
	}
}

func evictionOf(a room.Answer) string { return outlineOf(a.Evict, a.NoEvict) }
func moveOf(a room.Answer) string     { return outlineOf(a.Move, a.NoMove) }

// outlineOf writes a room as "node: pods", with ">node" after a pod that moves, and a reason as its fields.
func outlineOf(r *room.Room, reason *room.Reason) string {
	if (r == nil) == (reason == nil) {
		return fmt.Sprintf("room %v and reason %v", r, reason)
	}
	if reason != nil {
		words := []string{string(reason.Kind), reason.Node, "", string(reason.Obstacle.Kind), reason.Obstacle.Name, reason.Problem}
		if reason.Pod != nil {
			words[2] = reason.Pod.Name
		}
		return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
	}
	text := r.Node + ":"
	for _, pod := range r.Pods {
		if text += " " + pod.Name; pod.To != nil {
			text += ">" + pod.To.Node
		}
	}
	if r.Assumed {
		text += " (assumed)"
	}
	if r.Limited {
		text += " (limited)"
	}
	return text
}

// nodesWith returns the nodes a, b and so on, with these numbers of GPUs.
func nodesWith(gpus ...int) []plantest.Node {
	nodes := make([]plantest.Node, len(gpus))
	for i, n := range gpus {
		nodes[i] = plantest.Node{Name: string(rune('a' + i)), GPUs: n}
	}
	return nodes
}

func podNamed(in *simulate.Input, name string) *corev1.Pod {
	return in.Pods[slices.IndexFunc(in.Pods, func(pod *corev1.Pod) bool { return pod.Name == name })]
}

func claimNamed(in *simulate.Input, name string) *resourceapi.ResourceClaim {
	return in.Claims[slices.IndexFunc(in.Claims, func(claim *resourceapi.ResourceClaim) bool { return claim.Name == name })]
}

func app(name string) map[string]string { return map[string]string{"app": name} }

func termFor(name string) []corev1.PodAffinityTerm {
	return []corev1.PodAffinityTerm{{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: app(name)}}}
}

func beside(name string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		pod.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: termFor(name)}}
	}
}

func awayFrom(name string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		pod.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: termFor(name)}}
	}
}

func pinnedTo(node string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) { pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node} }
}

func withPort(pod *corev1.Pod) {
	pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: 80}}
}

// series returns some pods, named by a prefix and a number.
func series(prefix string, n int, spec func(i int) plantest.Pod) []plantest.Pod {
	pods := make([]plantest.Pod, n)
	for i := range pods {
		pods[i] = spec(i)
		pods[i].Name = fmt.Sprint(prefix, i)
	}
	return pods
}

// listed is the names of a series from one number to another, as outlineOf writes them.
func listed(prefix string, from, to int) (text string) {
	for i := from; i <= to; i++ {
		text += fmt.Sprint(" ", prefix, i)
	}
	return text
}

func inPodGroup(pod *corev1.Pod) { pod.Spec.SchedulingGroup = &corev1.PodSchedulingGroup{} }
