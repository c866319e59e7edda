package workloads

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/util/display"
)

// Object is a workload, a template for workloads, or an object of an unknown kind.
type Object struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	JSON []byte
	// Strict says that it is known to have no unknown fields.
	Strict bool
	// Where is its place in the files, for errors.
	Where string
}

// String is the object's kind and name.
func (o *Object) String() string { return o.Kind + " " + o.Name }

func (o *Object) groupKind() schema.GroupKind { return o.GroupVersionKind().GroupKind() }

// Input is what [Expand] reads. It is not modified.
type Input struct {
	Objects []*Object
	// Pods exist already. Those that a workload has made count among its pods.
	Pods []*corev1.Pod
	// Described are further kinds of workloads.
	Described []Description
	// DescribeFlag is the flag with which the user can describe a kind, if there is one.
	DescribeFlag string
	// Decode reads JSON, and skips fields that it does not know.
	Decode func(data []byte, into any) error
	// Check may refuse so many more pods of an object, with which there are total pods.
	Check func(o *Object, more, total int64) error
}

// Result is what workloads stand for.
type Result struct {
	// Pods are those that do not exist yet. The pods of one template share the slices and maps of their specs.
	Pods []*corev1.Pod
	// Skipped are the objects that may ask for more than Pods have, in the order of the input.
	Skipped  []Skipped
	Warnings []string
	// Whole returns the workload that answers for a pod, of a cluster or of Pods, if Pods has all of that
	// workload's pods. It is nil for a periodic workload, whose next run comes beside the earlier ones.
	Whole func(*corev1.Pod) *Object
}

// Skipped is an object that pods are missing for, if it asks for GPUs.
type Skipped struct {
	*Object
	// Reason is empty if it is known that no pods are missing.
	Reason string
	// Certain says that pods are missing, whatever the object itself asks for.
	Certain bool
	// Unknown says that nothing is known of its kind.
	Unknown bool
	// Planned says that the pods of its templates, none of which asks for devices, are not missing.
	Planned bool
}

// expansion is the state of one call of [Expand].
type expansion struct {
	*index
	ctx          context.Context
	describeFlag string
	// made are the pods that each workload answers for.
	made map[*Object][]*corev1.Pod
	// active are the objects that own a pod or a workload; delegated those that a workload stands for.
	active, delegated map[*Object]bool
	result            Result
}

// planned is a workload with the pods that it lacks.
type planned struct {
	*reading
	sets []missingPods
}

// missingPods is a set whose count is without the pods that exist.
type missingPods struct {
	podSet
	existing []*corev1.Pod
}

// Expand makes the pods of all workloads. Errors name the object and its place.
func Expand(ctx context.Context, in *Input) (*Result, error) {
	e := &expansion{index: newIndex(in), ctx: ctx, describeFlag: in.DescribeFlag, made: map[*Object][]*corev1.Pod{}, active: map[*Object]bool{}, delegated: map[*Object]bool{}}
	e.findOwners(in)
	var all []planned
	readings := map[*Object]*reading{}
	total := int64(len(in.Pods))
	for _, o := range in.Objects {
		if e.kindOf(o).pods == nil || e.delegated[o] || e.maker(append([]*Object{o}, e.owners(o)...)) != o {
			continue
		}
		r, sets := e.read(o)
		if r.err != nil {
			return nil, fmt.Errorf("%s: %s: %w", o.Where, o, r.err)
		}
		readings[o] = r
		p := planned{r, e.withoutExisting(r, sets)}
		for _, set := range p.sets {
			total += set.count
			if err := in.Check(o, set.count, total); err != nil {
				return nil, err
			}
		}
		all = append(all, p)
	}
	for _, o := range in.Objects {
		e.noteSkipped(o, readings[o])
	}
	taken := make(map[types.NamespacedName]bool, total)
	for _, pod := range in.Pods {
		taken[types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}] = true
	}
	for _, p := range all {
		if err := e.addPods(p, taken); err != nil {
			return nil, fmt.Errorf("%s: %s: %w", p.Where, p.Object, err)
		}
	}

	e.result.Whole = func(pod *corev1.Pod) *Object {
		o := e.maker(e.owners(pod))
		if r := readings[o]; r == nil || r.finished || r.unknown != "" || e.replaced[o] || e.kindOf(o).periodic || len(e.made[o]) > 0 {
			return nil
		}
		return o
	}
	return &e.result, nil
}

// HasReplicas says whether the object sets the number of its pods. Otherwise an autoscaler may.
func (o *Object) HasReplicas() bool {
	var object struct {
		Spec struct{ Replicas *int64 }
	}
	return json.Unmarshal(o.JSON, &object) == nil && object.Spec.Replicas != nil
}

func (e *expansion) read(o *Object) (*reading, []podSet) {
	r := &reading{Object: o, ctx: e.ctx, files: e.index}
	sets := e.kindOf(o).pods(r)
	r.finished = r.finished || o.DeletionTimestamp != nil
	r.hasDevices = slices.ContainsFunc(sets, func(s podSet) bool { return devicesOf(&s.template.Spec) > 0 })
	if r.finished {
		return r, nil
	}
	r.warnOfMisreadSizes(sets)
	return r, sets
}

// findOwners keeps pods from counting twice in a dump of a cluster, which has each as itself and in
// every one of its owners.
func (e *expansion) findOwners(in *Input) {
	for _, pod := range in.Pods {
		owners := e.owners(pod)
		for _, owner := range owners {
			e.active[owner] = true
		}
		if maker := e.maker(owners); maker != nil {
			e.made[maker] = append(e.made[maker], pod)
		}
	}
	for _, o := range in.Objects {
		if e.kindOf(o).pods == nil {
			continue
		}
		for _, owner := range e.owners(o) {
			e.active[owner] = true
			if k := e.kindOf(owner); k.periodic {
				r, _ := e.read(o) // Its error is reported in its turn.
				e.delegated[owner] = e.delegated[owner] || !r.finished
			} else if k.delegates {
				e.delegated[owner] = true
			}
		}
	}
}

// withoutExisting gives each pod of a workload to the first set that has its labels, and returns the
// sets that lack pods.
func (e *expansion) withoutExisting(r *reading, sets []podSet) (lacking []missingPods) {
	existing := make([][]*corev1.Pod, len(sets))
	for _, pod := range e.made[r.Object] {
		i := slices.IndexFunc(sets, func(s podSet) bool { return hasLabels(pod, s.members) })
		if phase := pod.Status.Phase; i >= 0 && pod.DeletionTimestamp == nil && phase != corev1.PodFailed && (phase != corev1.PodSucceeded || sets[i].once) {
			existing[i] = append(existing[i], pod)
		}
	}
	var none, later []string
	for i, set := range sets {
		switch wanted := devicesOf(&set.template.Spec) > 0; {
		case set.later && wanted:
			later = append(later, set.role)
		case set.count == 0 && wanted && r.UID == "":
			none = append(none, set.role)
		}
		if set.count -= int64(len(existing[i])); set.count > 0 && !set.later {
			lacking = append(lacking, missingPods{set, existing[i]})
		}
	}
	if len(none) > 0 && len(sets) == 1 {
		r.warnings = append(r.warnings, "it has no pods now, so no devices are planned for it")
	} else if len(none) > 0 {
		r.warnings = append(r.warnings, "no devices are planned for workloads that have no pods now: "+display.Some(none, 3))
	}
	if len(later) > 0 {
		r.warnings = append(r.warnings, "its largest stage is planned, without the jobs that run before or after that: "+display.Some(later, 3))
	}
	return lacking
}

func hasLabels(pod *corev1.Pod, wanted labels) bool {
	for key, value := range wanted {
		if pod.Labels[key] != value {
			return false
		}
	}
	return true
}

// noteSkipped adds an object to the result unless the pods have all that it asks for. The reading is
// nil for an object that makes no pods, or that another stands for.
func (e *expansion) noteSkipped(o *Object, r *reading) {
	skipped := Skipped{Object: o}
	k, known := e.kinds[o.groupKind()]
	switch {
	case !known && (e.active[o] || e.maker(e.owners(o)) != nil):
	case !known && o.groupKind().Kind == "HelmRelease":
		skipped.Reason = `its chart is not rendered: specify the output of "helm template"`
		skipped.Unknown = true
	case !known:
		skipped.Reason = fmt.Sprintf("the planner does not know the kind %.63q with the apiVersion %.253q: check the spelling of both, or specify its pods as Pods", o.Kind, o.APIVersion)
		skipped.Unknown = true
		if e.describeFlag != "" && o.podSpecs() > 0 {
			skipped.Reason += ", or describe the kind with " + e.describeFlag
		}
	case k.pods == nil && e.used[o]:
		return
	case k.pods == nil && o.UID == "":
		skipped.Reason = "no workload among the files uses it: add one"
	case k.pods == nil: // A cluster has many that nothing uses.
	case r == nil || r.finished:
		return
	case r.unknown != "" && !e.active[o]:
		skipped.Reason, skipped.Certain = r.unknown, true
	case r.unknown == "" && !r.hasDevices && !o.Strict:
		skipped.Reason, skipped.Planned = "no container of its pods does: check the names and the indentation of its fields", true
	default:
		return
	}
	e.result.Skipped = append(e.result.Skipped, skipped)
}

// addPods makes a workload's pods. If the name of one is taken, all have its kind in their names.
func (e *expansion) addPods(p planned, taken map[types.NamespacedName]bool) error {
	if e.replaced[p.Object] {
		return nil
	}
	var pods []*corev1.Pod
	for _, set := range p.sets {
		if pods = append(pods, set.pods(p.reading)...); !p.ok() {
			return p.err
		}
	}
	prefix := p.Name
	name := func(pod *corev1.Pod) types.NamespacedName {
		return types.NamespacedName{Namespace: pod.Namespace, Name: prefix + strings.TrimPrefix(pod.Name, p.Name)}
	}
	for slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return taken[name(pod)] }) {
		prefix += "-" + strings.ToLower(p.Kind)
	}
	for _, pod := range pods {
		own := name(pod)
		if taken[own] {
			return fmt.Errorf("two of its pods would be named %.253s: give each of its parts a name of its own", own.Name)
		}
		taken[own], pod.Name = true, own.Name
	}
	e.result.Pods = append(e.result.Pods, pods...)
	for _, warning := range p.warnings {
		if !e.used[p.Object] { // A Deployment without replicas may be there for its template.
			e.result.Warnings = append(e.result.Warnings, fmt.Sprintf("%s %s/%s: %s", p.Kind, p.Namespace, p.Name, warning))
		}
	}
	return nil
}

// revisionLabels have a hash of a template, which new pods take from those that exist.
var revisionLabels = []string{appsv1.DefaultDeploymentUniqueLabelKey, appsv1.ControllerRevisionHashLabelKey, rolloutRevision, lwsRevision}

// pods makes the first pods of a set that do not exist.
func (s missingPods) pods(r *reading) (pods []*corev1.Pod) {
	exists := map[string]bool{}
	var newest *corev1.Pod
	for _, pod := range s.existing {
		// The pods of an indexed Job have a random suffix after their index.
		exists[pod.Name], exists[pod.Name[:max(0, strings.LastIndex(pod.Name, "-"))]] = true, true
		if newest == nil || newest.CreationTimestamp.Before(&pod.CreationTimestamp) {
			newest = pod
		}
	}
	owner := []metav1.OwnerReference{{APIVersion: r.APIVersion, Kind: r.Kind, Name: r.Name, UID: r.UID, Controller: new(true)}}
	for i := int64(0); int64(len(pods)) < s.count && i < s.count+int64(len(s.existing)) && r.ok(); i++ {
		pod := &corev1.Pod{
			Namespace: r.Namespace, Labels: union(s.template.Labels), Annotations: s.template.Annotations, OwnerReferences: owner,
			Spec: s.template.Spec, Status: corev1.PodStatus{Phase: corev1.PodPending},
		}
		s.each(i, pod)
		if len(pod.Name) > len(r.Name)+validation.DNS1123SubdomainMaxLength {
			r.fail("the name of its part %.20q... is too long for the names of pods: shorten it", s.role)
		}
		if exists[pod.Name] {
			continue
		}
		for _, key := range revisionLabels {
			if newest != nil && pod.Labels[key] != "" && newest.Labels[key] != "" {
				pod.Labels[key] = newest.Labels[key]
			}
		}
		pods = append(pods, pod)
	}
	return pods
}
