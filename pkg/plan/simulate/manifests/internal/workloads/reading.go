package workloads

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
)

// labels are those of a pod.
type labels = map[string]string

// podSet is the pods that a workload has of one template.
type podSet struct {
	// role names the set in messages. It is empty if the workload has only one.
	role     string
	template corev1.PodTemplateSpec
	count    int64
	// members are the labels that tell its pods from the workload's others.
	members labels
	// once says that a pod which has succeeded is not replaced.
	once bool
	// later says that its pods do not run at the same time as the others.
	later bool
	// each names pod number i, beginning with the workload's name, and adds what differs between pods.
	// It may write to the pod's labels, but must replace what it changes in the spec.
	each func(i int64, pod *corev1.Pod)
}

// numbered names pods by their numbers.
func numbered(prefix string) func(int64, *corev1.Pod) {
	return func(i int64, pod *corev1.Pod) { pod.Name = prefix + "-" + itoa(i) }
}

func itoa(i int64) string { return strconv.FormatInt(i, 10) }

// reading is one object while its kind's function reads it. After an error, the function's result
// is not used.
type reading struct {
	*Object
	ctx   context.Context
	files *index
	err   error
	// unknown says why the object's pods cannot be predicted.
	unknown string
	// finished says that it has run, or is being deleted.
	finished bool
	// hasDevices says that one of its templates asks for devices.
	hasDevices bool
	warnings   []string
}

// from makes a kind's function of one that takes the decoded object.
func from[T any](read func(*reading, *T) []podSet) func(*reading) []podSet {
	return func(r *reading) []podSet {
		var object T
		if !r.decode(r.Object, &object) {
			return nil
		}
		return read(r, &object)
	}
}

// ok says whether it is worth going on.
func (r *reading) ok() bool {
	if r.err == nil {
		r.err = r.ctx.Err()
	}
	return r.err == nil
}

func (r *reading) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// decode reads the object itself, or one that it refers to.
func (r *reading) decode(object *Object, into any) bool {
	if !r.ok() {
		return false
	}
	if r.err = r.files.decode(object.JSON, into); r.err != nil && object != r.Object {
		r.err = fmt.Errorf("%s in %s: %w", object, object.Where, r.err)
	}
	return r.err == nil
}

// use decodes the object of that kind and name to which this one refers, and returns nil if there is none.
func (r *reading) use(gk schema.GroupKind, name string, into any) *Object {
	namespace := r.Namespace
	if r.files.kinds[gk].clusterScoped {
		namespace = ""
	}
	object := r.files.find(gk, namespace, name)
	if object != nil {
		r.files.used[object] = true
		r.decode(object, into)
	}
	return object
}

// missing gives up for want of another object.
func (r *reading) missing(kind, name string) []podSet {
	r.unknown = fmt.Sprintf("its pods depend on %s %.253s, which is not among the files: add it", kind, name)
	return nil
}

// count is a number of pods or of groups of them.
func (r *reading) count(field string, value *int32, byDefault int32) int64 {
	n := ptr.Deref(value, byDefault)
	if n < 0 {
		r.fail("%s is %d: specify 0 or more", field, n)
	}
	return int64(max(0, n))
}

// uid is the object's, or stands for the one that it will get.
func (r *reading) uid() string { return cmp.Or(string(r.UID), hash(r.Kind, r.Namespace, r.Name)) }

// revision stands for a controller's hash of a template, which only has to differ from all others.
func (r *reading) revision(role string) string { return hash(r.Kind, r.Namespace, r.Name, role) }

func hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "/")))
	return hex.EncodeToString(sum[:5])
}

// jobStatus is the status that most kinds of jobs have.
type jobStatus struct {
	Conditions []struct {
		Type   string                 `json:"type"`
		Status metav1.ConditionStatus `json:"status"`
	} `json:"conditions"`
}

func (s jobStatus) finished() bool {
	for _, c := range s.Conditions {
		if c.Status == metav1.ConditionTrue && slices.Contains([]string{"Complete", "Completed", "Succeeded", "Failed"}, c.Type) {
			return true
		}
	}
	return false
}

// union has the entries of all maps. Later ones win.
func union[M ~map[K]V, K comparable, V any](all ...M) M {
	result := M{}
	for _, m := range all {
		maps.Copy(result, m)
	}
	return result
}

// labelled is a template with more labels, which win over its own.
func labelled(template corev1.PodTemplateSpec, more ...labels) corev1.PodTemplateSpec {
	template.Labels = union(template.Labels, union(more...))
	return template
}

// exclusive keeps a pod in one domain with the pods that have its value of a label, and out of
// the domains of those that have another.
func exclusive(pod *corev1.Pod, topologyKey, label string, namespaces *metav1.LabelSelector) {
	term := func(requirements ...metav1.LabelSelectorRequirement) []corev1.PodAffinityTerm {
		return []corev1.PodAffinityTerm{{TopologyKey: topologyKey, NamespaceSelector: namespaces, LabelSelector: &metav1.LabelSelector{MatchExpressions: requirements}}}
	}
	own := []string{pod.Labels[label]}
	affinity := ptr.Deref(pod.Spec.Affinity, corev1.Affinity{})
	with, against := ptr.Deref(affinity.PodAffinity, corev1.PodAffinity{}), ptr.Deref(affinity.PodAntiAffinity, corev1.PodAntiAffinity{})
	with.RequiredDuringSchedulingIgnoredDuringExecution = slices.Concat(with.RequiredDuringSchedulingIgnoredDuringExecution,
		term(metav1.LabelSelectorRequirement{Key: label, Operator: metav1.LabelSelectorOpIn, Values: own}))
	against.RequiredDuringSchedulingIgnoredDuringExecution = slices.Concat(against.RequiredDuringSchedulingIgnoredDuringExecution,
		term(metav1.LabelSelectorRequirement{Key: label, Operator: metav1.LabelSelectorOpExists},
			metav1.LabelSelectorRequirement{Key: label, Operator: metav1.LabelSelectorOpNotIn, Values: own}))
	affinity.PodAffinity, affinity.PodAntiAffinity = &with, &against
	pod.Spec.Affinity = &affinity
}
