// Package trial changes a snapshot step by step, and undoes the steps. The searches for room and for moves
// ask it whether a pod would fit.
package trial

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/plan/withdrawn"
)

// Trial is a cluster, read once, from which a caller can take pods away and on whose nodes it can
// place others, by the rules of [Make]. Each change can be undone. A step costs in proportion to
// one node, and the devices of a node are read when it is first tried.
//
// Its nodes have the partitions that their driver withdraws for lack of room. It has no instance
// types, and so no nodes that are yet to come. Pods are told apart by their UIDs. A Trial is not safe
// for concurrent use.
type Trial struct {
	snapshot *snapshot.Snapshot
	// now has the pods that are on nodes now. Its allocator knows of no claim: each step names them.
	now     *snapshot.State
	options TrialOptions
	nodes   map[string]*trialNode
	// residents are the pods on nodes.
	residents map[types.UID]*resident
	// states are the pods that were tried, and replacements the result of Replacement.
	states       map[*corev1.Pod]*snapshot.PodInfo
	replacements map[types.UID]*corev1.Pod
	// promised are the residents that came with Promise.
	promised []*resident
	claims   trialClaims
	// sharedSlices are those of pools that do not belong to one node.
	sharedSlices []*resourceapi.ResourceSlice
	withdrawn    *withdrawn.Restorer
	// log has the changes in order, and changes counts all that were ever made.
	log     []change
	changes int
}

// TrialOptions control how a [Trial] reads its input.
type TrialOptions struct {
	// AllPods says that the input has all pods of its cluster. A pod that a claim is reserved for, and
	// that is missing, has then ended.
	AllPods bool
	// KnownOnly leaves out the withdrawn partitions of a node if they are only assumed.
	KnownOnly bool
	// Cache makes later trials quicker; it may be nil.
	Cache *allocator.Cache
}

// trialNode is a node in a trial. Its NodeInfo has its present load.
type trialNode struct {
	*snapshot.NodeInfo
	host *topology.Host
	// residents are in the order of their arrival.
	residents []*resident
	// published are the slices of its own pools, without taint rules.
	published []*resourceapi.ResourceSlice
	// changes counts the changes to it that are in force, and releases those that gave devices back.
	changes, releases int
	// full is nil until its devices are needed.
	full *fullNode
}

// resident is a pod on a node.
type resident struct {
	rules *topology.Pod
	node  *trialNode
	// load is nil until it is needed.
	load *noderesources.Load
	// planned is what it got, if the trial has placed it.
	planned []model.Claim
}

type change struct {
	number int
	undo   func()
}

// Mark is a state of a [Trial]. The zero value is its first.
type Mark struct{ changes, last int }

// New reads a cluster. Pods that are being deleted still hold what they have: see
// [Trial.RemoveEnding]. An error means that the input is wrong as a whole, or that the context has ended.
func New(ctx context.Context, in *model.Input, options TrialOptions) (*Trial, error) {
	existing := *in
	existing.InstanceTypes, existing.Nominations = nil, nil
	c, err := snapshot.Read(ctx, &existing, model.Options{KeepTerminating: true, Cache: options.Cache}, snapshot.InOrder)
	if err != nil {
		return nil, err
	}
	alloc, err := c.NewAllocator(allocator.Predict, nil)
	if err != nil {
		return nil, err
	}
	t := &Trial{
		snapshot: c, now: c.NewState(alloc), options: options, withdrawn: withdrawn.New(in.Claims), nodes: make(map[string]*trialNode, len(c.Nodes)),
		residents: make(map[types.UID]*resident, len(in.Pods)), states: map[*corev1.Pod]*snapshot.PodInfo{}, replacements: map[types.UID]*corev1.Pod{},
	}
	for i, node := range c.Nodes {
		n := &trialNode{NodeInfo: node, host: t.now.Hosts[i]}
		t.nodes[n.Name] = n
		for _, pod := range n.Running {
			if pod.Spec.NodeName == n.Name { // Others stand for pods that DaemonSets have yet to create.
				r := &resident{rules: pod, node: n}
				t.residents[pod.UID], n.residents = r, append(n.residents, r)
			}
		}
	}
	for _, pod := range c.Pending {
		t.states[pod.Pod] = pod
	}
	t.readPools()
	t.readClaims()
	return t, nil
}

// Nodes returns all nodes, by name.
func (t *Trial) Nodes() []*corev1.Node {
	nodes := make([]*corev1.Node, len(t.snapshot.Nodes))
	for i, n := range t.snapshot.Nodes {
		nodes[i] = n.Node
	}
	return nodes
}

// Pods returns the pods that are on a node now, including those that were placed there.
func (t *Trial) Pods(node string) []*corev1.Pod {
	n := t.nodes[node]
	if n == nil {
		return nil
	}
	pods := make([]*corev1.Pod, len(n.residents))
	for i, r := range n.residents {
		pods[i] = r.rules.Pod
	}
	return pods
}

// Changed says whether pods or claims of a node differ from the input.
func (t *Trial) Changed(node string) bool {
	n := t.nodes[node]
	return n != nil && n.changes > 0
}

// Mark returns the present state.
func (t *Trial) Mark() Mark {
	if len(t.log) == 0 {
		return Mark{}
	}
	return Mark{len(t.log), t.log[len(t.log)-1].number}
}

// Undo takes back all changes since a mark. Later marks are void from then on.
func (t *Trial) Undo(to Mark) {
	for len(t.log) > to.changes {
		last := t.log[len(t.log)-1]
		t.log = t.log[:len(t.log)-1]
		last.undo()
	}
}

// record notes how to take back a change.
func (t *Trial) record(undo func()) {
	t.changes++
	t.log = append(t.log, change{t.changes, undo})
}

// Remove takes a pod off its node. A claim is deallocated with the last of its consumers.
func (t *Trial) Remove(pod *corev1.Pod) error {
	r := t.residents[pod.UID]
	if r == nil {
		return fmt.Errorf("remove pod %s/%s: it is on no node", pod.Namespace, pod.Name)
	}
	t.remove(r)
	return nil
}

// RemoveEnding removes the pods that are being deleted, and deallocates the claims that only wait for
// that or whose pods have ended.
func (t *Trial) RemoveEnding() { t.RemoveEndingBut(func(*corev1.Pod) bool { return false }) }

// RemoveEndingBut is [Trial.RemoveEnding], but leaves some pods where they are.
func (t *Trial) RemoveEndingBut(stays func(*corev1.Pod) bool) {
	for _, uid := range t.claims.ending {
		if r := t.residents[uid]; r == nil {
			t.release(uid)
		} else if !stays(r.rules.Pod) {
			t.remove(r)
		}
	}
}

func (t *Trial) remove(r *resident) {
	n, hosts := r.node, t.now.Topology
	t.setResidents(n, slices.DeleteFunc(slices.Clone(n.residents), func(other *resident) bool { return other == r }), n.Load.Without(t.loadOf(r)))
	hosts.Remove(r.rules, n.host)
	delete(t.residents, r.rules.UID)
	t.record(func() {
		hosts.Place(r.rules, n.host)
		t.residents[r.rules.UID] = r
	})
	t.release(r.rules.UID)
}

func (t *Trial) add(r *resident) {
	n, hosts := r.node, t.now.Topology
	t.setResidents(n, append(slices.Clip(n.residents), r), n.Load.With(*r.load))
	hosts.Place(r.rules, n.host)
	t.residents[r.rules.UID] = r
	t.record(func() {
		hosts.Remove(r.rules, n.host)
		delete(t.residents, r.rules.UID)
	})
}

func (t *Trial) setResidents(n *trialNode, residents []*resident, load noderesources.Load) {
	oldResidents, oldLoad := n.residents, n.Load
	n.residents, n.Load = residents, load
	n.changes++
	t.record(func() {
		n.residents, n.Load = oldResidents, oldLoad
		n.changes--
	})
}

func (t *Trial) loadOf(r *resident) noderesources.Load {
	if r.load == nil {
		r.load = new(noderesources.LoadOf(r.rules.Pod, t.snapshot.Volumes.Of(r.rules.Pod).Attachments))
	}
	return *r.load
}

// Replacement returns the pending pod that a controller would create in place of a pod: one with the
// same name and spec, another UID, and new claims from its templates. It is the same on each call.
func (t *Trial) Replacement(pod *corev1.Pod) *corev1.Pod {
	if t.replacements[pod.UID] == nil {
		again := snapshot.Evicted(pod)
		again.UID, again.DeletionTimestamp, again.Status = pod.UID+"/replacement", nil, corev1.PodStatus{Phase: corev1.PodPending}
		t.replacements[pod.UID] = again
	}
	return t.replacements[pod.UID]
}
