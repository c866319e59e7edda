// Package reservation reads and writes what preemption keeps on a Node: the record of the pods for which
// GPUs are held, the taint that keeps other pods off while those are handed over, and the attempts that
// failed. It does no I/O.
//
// A kubelet can write the annotations of its Node, so what is read here is a claim, not a fact.
package reservation

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/protocol/stored"
)

const (
	// TaintKey is the key of the NoSchedule taint of a node that is closed. Its value is [Record.Value].
	TaintKey = "apportion.dev/preempting"
	// Waiting is the value that no pod is given a toleration for.
	Waiting = "waiting"
	// HoldAnnotation asks the node's plugin to cordon the GPUs that are held, in the form of package cordon.
	HoldAnnotation = "apportion.dev/hold-gpus"
	// Annotation has the [Record] as JSON.
	Annotation = "apportion.dev/preemption"
	// OperatorLabel is on the pod of an operator that may reserve nodes, with the value [Evicts], or
	// that would in a dry run.
	OperatorLabel = "apportion.dev/preemption"
	// Evicts is the value of [OperatorLabel] outside a dry run.
	Evicts = "enabled"
	// MaxPods is how many Pods a record can have, and how many Failures.
	MaxPods = 64

	version = 1
	// Karpenter would remove a node of its own as empty while the victims terminate.
	karpenterLabel = "karpenter.sh/nodepool"
	doNotDisrupt   = "karpenter.sh/do-not-disrupt"
)

// Record is what a node says about preemption. The node is reserved if it has Pods.
type Record struct {
	stored.Header
	// Pods are those for which room is held, each until it is bound.
	Pods []Pod `json:"pods,omitempty"`
	// Value is the value of the taint: [Waiting], or in a handover the UID of its first pod.
	Value string `json:"value,omitempty"`
	// Deadline is the latest of the Pods.
	Deadline time.Time `json:"deadline,omitzero"`
	// Handover is nil unless some of the Pods are to be bound now.
	Handover *Handover `json:"handover,omitempty"`
	// Pinned says that Karpenter's do-not-disrupt was set for the reservation, and goes with it.
	Pinned bool `json:"pinned,omitempty"`
	// Failures outlast the reservation.
	Failures []Failure `json:"failures,omitempty"`
}

// Pod is the hold for one pod. A record of 5202e85 has only its name, Victims and Failures.
type Pod struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	// Victims are the pods of the node that may be evicted for it, and Owners their controllers.
	Victims []types.UID `json:"victims,omitempty"`
	Owners  []types.UID `json:"owners,omitempty"`
	// Awaits are the other pods that must end first: they were ending already, or are another pod's victims.
	Awaits []types.UID `json:"awaits,omitempty"`
	// GPUs are those of which it gets all or a part.
	GPUs []string `json:"gpus,omitempty"`
	// WholeNode says that a cordon does not keep the room, so that the node has the taint throughout.
	WholeNode bool `json:"wholeNode,omitempty"`
	// Workload is as in [Failure], and Asks is equal for pods that ask for the same devices.
	Workload string `json:"workload,omitempty"`
	Asks     string `json:"asks,omitempty"`
	// Since is when the hold began, and Deadline when it should be over.
	Since    time.Time `json:"since,omitzero"`
	Deadline time.Time `json:"deadline,omitzero"`
	// Failures is the Count of its workload's last [Failure].
	Failures int `json:"failures,omitempty"`
}

// ClosesNode says whether the node has the taint for as long as the hold lasts.
func (p Pod) ClosesNode() bool { return p.WholeNode || len(p.GPUs) == 0 }

// Handover is the seconds in which the node has the taint, and only some pods tolerate it.
type Handover struct {
	Pods  []types.UID `json:"pods"`
	Since time.Time   `json:"since"`
	// Open says that their GPUs are not cordoned, and Over that they are again. Since starts again with Open.
	Open bool `json:"open,omitempty"`
	Over bool `json:"over,omitempty"`
}

// Failure says that pods were evicted for a pod that was not bound afterwards.
type Failure struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	// Workload is the pod's within its namespace. The failure counts for all its pods.
	Workload string `json:"workload,omitempty"`
	// Count is how often that has happened on any node, and At when it last did.
	Count int       `json:"count"`
	At    time.Time `json:"at"`
	// Owners are the controllers of the victims. The pods that they have created from Since on are their
	// replacements, and are not evicted for the workload.
	Owners []types.UID `json:"owners,omitempty"`
	Since  time.Time   `json:"since,omitzero"`
}

// Closes says whether the node is to have the taint.
func (r Record) Closes() bool {
	return len(r.Pods) > 0 && (r.Handover != nil || slices.ContainsFunc(r.Pods, Pod.ClosesNode))
}

// GPUs returns those that are held, sorted.
func (r Record) GPUs() (gpus []string) {
	for _, pod := range r.Pods {
		gpus = append(gpus, pod.GPUs...)
	}
	slices.Sort(gpus)
	return slices.Compact(gpus)
}

// Cordoned returns the GPUs that are held and not open for a handover.
func (r Record) Cordoned() []string {
	return slices.DeleteFunc(r.GPUs(), func(gpu string) bool {
		return r.Handover != nil && r.Handover.Open && slices.ContainsFunc(r.Pods, func(p Pod) bool {
			return slices.Contains(r.Handover.Pods, p.UID) && slices.Contains(p.GPUs, gpu)
		})
	})
}

// Marked says whether a node has the taint or an annotation.
func Marked(node *corev1.Node) bool {
	_, annotated := node.Annotations[Annotation]
	_, cordoned := node.Annotations[HoldAnnotation]
	return annotated || cordoned || Tainted(node)
}

// Tainted says whether a node has the taint, with whatever value.
func Tainted(node *corev1.Node) bool { return slices.ContainsFunc(node.Spec.Taints, isOurs) }

func isOurs(t corev1.Taint) bool { return t.Key == TaintKey }

// Read returns a node's record, which is empty if it has none. It returns an error and an empty
// record if the annotation is damaged or of a newer release.
func Read(node *corev1.Node) (Record, error) {
	text, found := node.Annotations[Annotation]
	if !found {
		return Record{}, nil
	}
	var r Record
	err := stored.Unmarshal([]byte(text), version, &r)
	if err == nil {
		err = r.validate()
	}
	if err != nil {
		return Record{}, fmt.Errorf("annotation %s of node %s: %w", Annotation, node.Name, err)
	}
	return r, nil
}

func (r Record) validate() error {
	switch {
	case len(r.Pods) > MaxPods || len(r.Failures) > MaxPods:
		return fmt.Errorf("it lists more than %d pods", MaxPods)
	case len(r.Pods) > 0 && (r.Value == "" || r.Deadline.IsZero()):
		return errors.New("it has pods, but no value or no deadline")
	case slices.ContainsFunc(r.Pods, func(p Pod) bool { return !valid(p.Namespace, p.Name) }),
		slices.ContainsFunc(r.Failures, func(f Failure) bool { return !valid(f.Namespace, f.Name) }):
		return errors.New("it has a name that no pod can have")
	}
	return nil
}

func valid(namespace, name string) bool {
	return len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(name)) == 0
}

// Held returns the record of a node that is reserved: it has a record with pods, and the taint if that
// calls for one.
func Held(node *corev1.Node) (Record, bool) {
	r, err := Read(node)
	tainted := slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return isOurs(t) && t.Value == r.Value && t.Effect == r.Taint().Effect })
	if err != nil || len(r.Pods) == 0 || r.Closes() && !tainted {
		return Record{}, false
	}
	return r, true
}

// Taint is the taint of the reservation.
func (r Record) Taint() corev1.Taint {
	return corev1.Taint{Key: TaintKey, Value: r.Value, Effect: corev1.TaintEffectNoSchedule}
}

// Toleration lets a pod onto the reserved node, and onto no other.
func (r Record) Toleration() corev1.Toleration {
	return corev1.Toleration{Key: TaintKey, Operator: corev1.TolerationOpEqual, Value: r.Value, Effect: corev1.TaintEffectNoSchedule}
}

// Release returns a copy of a node without anything that preemption has written.
func Release(node *corev1.Node) *corev1.Node {
	node = node.DeepCopy()
	if r, err := Read(node); err == nil && r.Pinned {
		delete(node.Annotations, doNotDisrupt)
	}
	delete(node.Annotations, Annotation)
	delete(node.Annotations, HoldAnnotation)
	node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, isOurs)
	return node
}

// Write returns a copy of a node with a record, and with the taint if that calls for one. It has no
// [HoldAnnotation].
func Write(node *corev1.Node, r Record) (*corev1.Node, error) {
	node = Release(node)
	if len(r.Pods) == 0 && len(r.Failures) == 0 {
		return node, nil
	}
	if node.Annotations == nil {
		node.Annotations = map[string]string{}
	}
	if len(r.Pods) == 0 {
		r = Record{Failures: r.Failures}
	} else {
		_, set := node.Annotations[doNotDisrupt]
		r.Pinned = !set && node.Labels[karpenterLabel] != ""
	}
	if r.Closes() {
		node.Spec.Taints = append(node.Spec.Taints, r.Taint())
	}
	if r.Pinned {
		node.Annotations[doNotDisrupt] = "true"
	}
	r.Version = version
	data, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode the reservation of node %s: %w", node.Name, err)
	}
	node.Annotations[Annotation] = string(data)
	return node, nil
}

// Patch returns the JSON merge patch that turns a node into what [Write] or [Release] made of it.
// The API server refuses it with a conflict if the node has changed since it was read.
func Patch(before, after *corev1.Node) ([]byte, error) {
	annotations := map[string]*string{}
	for _, key := range []string{Annotation, HoldAnnotation, doNotDisrupt} {
		if value, set := after.Annotations[key]; set {
			annotations[key] = &value
		} else if _, was := before.Annotations[key]; was {
			annotations[key] = nil
		}
	}
	return json.Marshal(map[string]map[string]any{
		"metadata": {"resourceVersion": before.ResourceVersion, "annotations": annotations},
		"spec":     {"taints": after.Spec.Taints},
	})
}
