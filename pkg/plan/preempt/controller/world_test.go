package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/preempt"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

const (
	tick = 250 * time.Millisecond
	// A pod's claims are deallocated after deallocationTime, and its node's slices follow after publishTime.
	deallocationTime = 2 * time.Second
	publishTime      = 2 * time.Second
	// cordonTime is how long a plugin takes to follow its node's annotations.
	cordonTime = 500 * time.Millisecond
)

// world is a cluster with a clock. Its scheduler has kube-scheduler's allocator, its pods end after
// their grace period, and evicted pods are replaced at once.
type world struct {
	*testing.T
	cluster *plantest.Cluster
	now     time.Time
	nodes   map[string]*corev1.Node
	specs   map[string]plantest.Pod
	// edits are applied to the cluster's pods, by name, and change to all objects.
	edits  map[string][]func(*corev1.Pod)
	change func(*simulate.Input)
	// gone are pods whose claims outlive them, and frozen the slices of nodes that are behind.
	gone   map[string]bool
	frozen map[string][]*resourceapi.ResourceSlice
	timers []timer
	// cordoned are the GPUs that each node's plugin has tainted. An old one taints none.
	cordoned  map[string][]string
	oldPlugin bool
	// refuses is the scheduler's other reasons not to bind a pod; it may be nil.
	refuses func(*corev1.Pod) bool
	// keptOff are the pods that only a node's taint keeps from GPUs that are not held, or from the node.
	keptOff map[string]bool
	// history ends with the present. scheduled is the length at which the scheduler last ran.
	history   []state
	scheduled int
	// unscheduled are pods that the scheduler passes over, and endless those that never end.
	unscheduled, endless map[string]bool
	// spent is how much of each budget evictions have used.
	spent      map[string]int32
	provisions map[types.UID]bool

	operator
	evicted, events, writes []string
	ended, bound            map[string]time.Time
}

type timer struct {
	at time.Time
	do func()
}

type state struct {
	at    time.Time
	parts []string
	*simulate.Input
}

// newWorld has nodes with some GPUs each, named a, b and so on.
func newWorld(t *testing.T, gpus ...int) *world {
	w := &world{
		T: t, cluster: plantest.New(t), now: plantest.Now, nodes: map[string]*corev1.Node{}, specs: map[string]plantest.Pod{},
		edits: map[string][]func(*corev1.Pod){}, gone: map[string]bool{}, frozen: map[string][]*resourceapi.ResourceSlice{}, cordoned: map[string][]string{},
		unscheduled: map[string]bool{}, endless: map[string]bool{}, spent: map[string]int32{}, ended: map[string]time.Time{}, bound: map[string]time.Time{},
	}
	w.options = preempt.Options{DriverName: plantest.Driver, EvictionsPerMinute: 60, Delay: time.Second}
	for i, count := range gpus {
		w.addNode(plantest.Node{Name: string(rune('a' + i)), GPUs: count})
	}
	return w
}

func (w *world) addNode(spec plantest.Node) {
	node := w.cluster.AddNode(spec).DeepCopy()
	node.ResourceVersion, w.nodes[node.Name] = "1", node
}

// low runs pods of priority -10 with a GPU each. The first letter of a name is the node.
func (w *world) low(names ...string) {
	for _, name := range names {
		w.add(plantest.Pod{Name: name, Node: name[:1], Wants: plantest.GPUs(1), Priority: -10})
	}
}

// urgent adds pending pods of one Deployment, with priority 1000.
func (w *world) urgent(wants plantest.Requests, names ...string) {
	for _, name := range names {
		w.add(plantest.Pod{Name: name, Wants: wants, Priority: 1000, Edit: func(pod *corev1.Pod) {
			pod.Spec.ResourceClaims[0].ResourceClaimTemplateName, pod.OwnerReferences[0].UID = &names[0], types.UID(names[0])
		}})
	}
}

func (w *world) add(spec plantest.Pod) {
	w.cluster.AddPod(spec)
	w.specs[spec.Name] = spec
	w.commit(cmp.Or(spec.Node, live.Unplaced))
}

func (w *world) edit(name string, edit func(*corev1.Pod)) {
	w.edits[name] = append(w.edits[name], edit)
	w.commit(cmp.Or(w.cluster.Pod(name).Spec.NodeName, live.Unplaced))
}

func (w *world) editNode(name string, edit func(*corev1.Node)) {
	node := w.nodes[name].DeepCopy()
	edit(node)
	node.ResourceVersion, w.nodes[name] = strconv.Itoa(len(w.history)+2), node
	w.commit(name)
	w.after(cordonTime, func() { w.followCordon(name) })
}

// followCordon is a node's plugin.
func (w *world) followCordon(name string) {
	if w.nodes[name] == nil || w.oldPlugin {
		return
	}
	gpus, until, err := cordon.Wanted(w.nodes[name], w.now)
	if err != nil {
		w.Fatal(err)
	}
	if len(gpus) > 0 {
		w.after(until.Sub(w.now), func() { w.followCordon(name) })
	}
	if !slices.Equal(gpus, w.cordoned[name]) {
		w.cordoned[name] = gpus
		w.commit(name)
	}
}

// commit makes a new state of the cluster.
func (w *world) commit(parts ...string) {
	in := w.cluster.Input()
	in.Nodes = nil
	for _, name := range slices.Sorted(maps.Keys(w.nodes)) {
		in.Nodes = append(in.Nodes, w.nodes[name])
	}
	in.Pods = slices.DeleteFunc(in.Pods, func(pod *corev1.Pod) bool { return w.gone[pod.Name] })
	for _, pod := range in.Pods {
		for _, edit := range w.edits[pod.Name] {
			edit(pod)
		}
		pod.ResourceVersion = fmt.Sprint(len(w.edits[pod.Name]), pod.Spec.NodeName)
	}
	for _, node := range slices.Sorted(maps.Keys(w.frozen)) {
		in.Slices = append(slices.DeleteFunc(in.Slices, func(s *resourceapi.ResourceSlice) bool { return *s.Spec.NodeName == node }), w.frozen[node]...)
	}
	in.Slices = cordon.Lifted(in.Slices)
	for i, slice := range in.Slices {
		if gpus := w.cordoned[*slice.Spec.NodeName]; len(gpus) > 0 {
			in.Slices[i] = new(*slice)
			in.Slices[i].Spec.Devices = slices.Clone(slice.Spec.Devices)
			for j, d := range slice.Spec.Devices {
				if slices.Contains(gpus, d.Name[:len("gpu-00000000")]) {
					in.Slices[i].Spec.Devices[j].Taints = []resourceapi.DeviceTaint{{Key: cordon.TaintKey(plantest.Driver), Effect: resourceapi.DeviceTaintEffectNoSchedule}}
				}
			}
		}
	}
	for _, budget := range in.DisruptionBudgets {
		budget.Status.DisruptionsAllowed -= w.spent[budget.Name]
	}
	if w.change != nil {
		w.change(in)
	}
	w.history = append(w.history, state{w.now, parts, in})
}

func (w *world) present() *simulate.Input { return w.history[len(w.history)-1].Input }

// find returns nil for a pod that does not exist.
func (w *world) find(name string) *corev1.Pod {
	if i := slices.IndexFunc(w.present().Pods, func(pod *corev1.Pod) bool { return pod.Name == name }); i >= 0 {
		return w.present().Pods[i]
	}
	return nil
}

func (w *world) after(d time.Duration, do func()) {
	w.timers = append(w.timers, timer{w.now.Add(d), do})
}

// terminate ends a pod that runs, after its grace period.
func (w *world) terminate(name string) {
	pod := w.find(name)
	grace := time.Duration(ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, 5)) * time.Second
	end, node := metav1.NewTime(w.now.Add(grace)), pod.Spec.NodeName
	w.edit(name, func(pod *corev1.Pod) { pod.DeletionTimestamp = &end })
	if w.endless[name] {
		return
	}
	w.after(grace, func() {
		w.gone[name], w.ended[name] = true, w.now
		w.commit(node)
	})
	w.after(grace+deallocationTime, func() {
		w.frozen[node] = w.published(node)
		w.remove(name)
	})
	w.after(grace+deallocationTime+publishTime, func() {
		delete(w.frozen, node)
		w.commit(node)
	})
}

func (w *world) published(node string) []*resourceapi.ResourceSlice {
	return slices.DeleteFunc(slices.Clone(w.present().Slices), func(s *resourceapi.ResourceSlice) bool { return *s.Spec.NodeName != node })
}

// remove makes a pod and its claims vanish at once.
func (w *world) remove(name string) {
	node := w.cluster.Pod(name).Spec.NodeName
	w.cluster.Remove(name)
	delete(w.edits, name)
	delete(w.gone, name)
	w.commit(cmp.Or(node, live.Unplaced))
}

// schedule binds pending pods by priority, each to the first node that takes it.
func (w *world) schedule() {
	if w.scheduled == len(w.history) {
		return
	}
	pods := slices.DeleteFunc(slices.Clone(w.present().Pods), func(pod *corev1.Pod) bool { return !simulate.Pending(pod) || w.unscheduled[pod.Name] })
	slices.SortStableFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(*b.Spec.Priority, *a.Spec.Priority) })
	w.keptOff = map[string]bool{}
	except := func(gpus []string) plantest.Allowed {
		return func(_ int, d devicemodel.Device) bool { return !slices.Contains(gpus, d.Name.Whole().String()) }
	}
	for _, pod := range pods {
		for _, node := range w.present().Nodes {
			if w.frozen[node.Name] != nil && len(pod.Spec.ResourceClaims)+w.specs[pod.Name].ExtendedGPUs > 0 ||
				cmp.Or(pod.Spec.NodeSelector[corev1.LabelHostname], node.Name) != node.Name || w.refuses != nil && w.refuses(pod) {
				continue
			}
			if _, tainted := corehelpers.FindMatchingUntoleratedTaint(klog.Logger{}, node.Spec.Taints, pod.Spec.Tolerations, nil, false); tainted {
				record, _ := reservation.Read(node)
				w.keptOff[pod.Name] = w.keptOff[pod.Name] || w.cluster.Clone().Bind(pod.Name, node.Name, except(record.GPUs()))
			} else if w.cluster.Bind(pod.Name, node.Name, except(w.cordoned[node.Name])) {
				w.bound[pod.Name], w.keptOff[pod.Name] = w.now, false
				w.commit(node.Name, live.Unplaced)
				break
			}
		}
	}
	w.scheduled = len(w.history)
}

// until lets time pass until something holds, or for as long as the limit if holds is nil.
func (w *world) until(limit time.Duration, holds func() bool) {
	w.Helper()
	for end := w.now.Add(limit); holds == nil || !holds(); w.now = w.now.Add(tick) {
		if !w.now.Before(end) {
			if holds != nil {
				w.Fatalf("it has not happened within %s\n%s", limit, w)
			}
			return
		}
		timers := w.timers
		w.timers = nil
		for _, t := range timers {
			if w.now.Before(t.at) {
				w.timers = append(w.timers, t)
			} else {
				t.do()
			}
		}
		w.schedule()
		w.operate()
	}
}

func (w *world) run(d time.Duration) {
	w.Helper()
	w.until(d, nil)
}

func (w *world) untilReserved(node string) {
	w.Helper()
	w.until(10*time.Second, func() bool { return w.reserved(node) })
}

func (w *world) reserved(node string) bool {
	record, _ := reservation.Read(w.nodes[node])
	return len(record.Pods) > 0 || reservation.Tainted(w.nodes[node])
}

func (w *world) untilEvicted(pods int) {
	w.Helper()
	w.until(20*time.Second, func() bool { return len(w.evicted) >= pods })
}

func (w *world) String() string {
	text := fmt.Sprintf("at %s\nevicted: %v\nwrites: %v\nerrors: %v\nEvents:\n  %s", w.now.Sub(plantest.Now), w.evicted, w.writes, w.errors, strings.Join(w.events, "\n  "))
	for _, node := range w.present().Nodes {
		text += fmt.Sprintf("\nnode %s: %v %v", node.Name, node.Spec.Taints, node.Annotations)
	}
	return text
}

// expect checks the victims, in any order, that nothing is reserved, and that pods ("name@node") are
// bound, or pending if they have no node.
func (w *world) expect(victims string, pods ...string) {
	w.Helper()
	if got := strings.Join(slices.Sorted(slices.Values(w.evicted)), " "); got != victims {
		w.Fatalf("evicted %q, want %q\n%s", got, victims, w)
	}
	for _, node := range w.nodes {
		if w.reserved(node.Name) || node.Annotations[cordon.HoldAnnotation] != "" {
			w.Fatalf("node %s is still reserved\n%s", node.Name, w)
		}
	}
	for _, want := range pods {
		name, node, _ := strings.Cut(want, "@")
		if got := w.find(name).Spec.NodeName; got != node {
			w.Fatalf("pod %s is on node %q, want %q\n%s", name, got, node, w)
		}
	}
}

// told checks how many Events, written as "pod Reason: message", contain a text.
func (w *world) told(want int, text string) {
	w.Helper()
	if got := len(slices.DeleteFunc(slices.Clone(w.events), func(e string) bool { return !strings.Contains(e, text) })); got != want {
		w.Fatalf("%d Events have %q, want %d\n%s", got, text, want, w)
	}
}
