// Package reservation reads and writes what preemption keeps on a Node: the taint that holds the
// node for urgent pods, the record of those pods and their victims, and the attempts that failed.
// It does no I/O.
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

	"apportion.dev/apportion/internal/stored"
)

const (
	// TaintKey is the key of the NoSchedule taint of a reserved node. Its value is the UID of the
	// first pod of the reservation.
	TaintKey = "apportion.dev/preempting"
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
	// Pods ask for the same and have the same priority, so that each can use the room of any other.
	// They stay listed when they are bound, until the last one is.
	Pods []Pod `json:"pods,omitempty"`
	// Value is the value of the taint, which Pods tolerate.
	Value string `json:"value,omitempty"`
	// Deadline is when the reservation ends even if its pods are not bound.
	Deadline time.Time `json:"deadline,omitzero"`
	// Pinned says that Karpenter's do-not-disrupt was set for the reservation, and goes with it.
	Pinned bool `json:"pinned,omitempty"`
	// Failures outlast the reservation, for as long as their pods wait.
	Failures []Failure `json:"failures,omitempty"`
}

// Pod is a pod for which room is made.
type Pod struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	// Victims are the pods of the node that may be evicted for it.
	Victims []types.UID `json:"victims,omitempty"`
	// Failures is the Count of its last [Failure].
	Failures int `json:"failures,omitempty"`
}

// Failure says that pods were evicted for a pod that was not bound afterwards.
type Failure struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	// Count is how often that has happened on any node, and At when it last did.
	Count int       `json:"count"`
	At    time.Time `json:"at"`
}

// Marked says whether a node has the taint or the annotation.
func Marked(node *corev1.Node) bool {
	_, annotated := node.Annotations[Annotation]
	return annotated || Tainted(node)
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

// Held returns the record of a node that is reserved: it has a record with pods, and their taint.
func Held(node *corev1.Node) (Record, bool) {
	r, err := Read(node)
	if err != nil || len(r.Pods) == 0 || !slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return isOurs(t) && t.Value == r.Value && t.Effect == r.Taint().Effect }) {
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
	node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, isOurs)
	return node
}

// Write returns a copy of a node with a record, and with the taint if the record has pods.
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
		node.Spec.Taints = append(node.Spec.Taints, r.Taint())
		_, set := node.Annotations[doNotDisrupt]
		r.Pinned = !set && node.Labels[karpenterLabel] != ""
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
	for _, key := range []string{Annotation, doNotDisrupt} {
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
