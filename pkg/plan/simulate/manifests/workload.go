package manifests

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests/internal/workloads"
	"apportion.dev/apportion/pkg/util/userfile"
)

// addWorkload takes a workload of a kind in the scheme, which has its name and namespace.
func (o *Objects) addWorkload(object runtime.Object, meta *metav1.ObjectMeta, where string) error {
	kinds, _, err := scheme.ObjectKinds(object)
	if err != nil {
		return fmt.Errorf("%s: %w", where, err)
	}
	w := &workloads.Object{ObjectMeta: *meta, Where: where, Strict: true}
	w.SetGroupVersionKind(kinds[0])
	if w.JSON, err = json.Marshal(object); err != nil {
		return fmt.Errorf("%s: %s: %w", where, w, err)
	}
	o.workloads = append(o.workloads, w)
	return nil
}

// readKinds reads files that describe kinds of workloads.
func (o *Objects) readKinds(files []string) error {
	for _, name := range files {
		data, err := userfile.ReadFile(name)
		if err == nil {
			data, err = userfile.Single(data)
		}
		var more []workloads.Description
		if err == nil {
			more, err = workloads.ParseDescriptions(data)
		}
		if err != nil {
			return fmt.Errorf("workload kinds in %s: %w", name, err)
		}
		o.described = append(o.described, more...)
	}
	return nil
}

// addOther takes an object of a kind outside the scheme.
func (o *Objects) addOther(meta metav1.TypeMeta, name string, raw []byte, where, namespace string) error {
	gk := meta.GroupVersionKind().GroupKind()
	if gk == karpenterv1.GroupVersion.WithKind("NodePool").GroupKind() {
		o.addNodePool(name, raw, where)
	}
	isWorkload, namespaced := workloads.Known(gk)
	isWorkload = isWorkload || slices.ContainsFunc(o.described, func(d workloads.Description) bool { return d.GroupKind() == gk })
	if err := misspelled(meta); err != nil && !isWorkload {
		return fmt.Errorf("%s: %w", where, err)
	}

	unknownCore := gk.Group == "" && !scheme.Recognizes(meta.GroupVersionKind())
	if !isWorkload && !unknownCore && workloads.Harmless(gk) {
		o.harmless = append(o.harmless, Ignored{Kind: meta.Kind, Name: name})
		return nil
	}
	var head struct {
		Metadata metav1.ObjectMeta `json:"metadata"`
	}
	if err := decodeInto(raw, &head); err != nil {
		return fmt.Errorf("%s: %s %s: %w", where, meta.Kind, name, err)
	}
	w := &workloads.Object{TypeMeta: meta, ObjectMeta: head.Metadata, JSON: bytes.Clone(raw), Where: where}
	o.workloads = append(o.workloads, w)
	switch {
	case !isWorkload:
		w.Name, w.Namespace = name, cmp.Or(w.Namespace, namespace)
		return nil
	case !namespaced:
		w.Namespace = ""
		return o.register(w, gk.String(), where)
	}
	o.inNamespace(w, namespace)
	return o.register(w, gk.String(), where)
}

// makePods makes the pods of all workloads, except those that are in the files.
func (o *Objects) makePods(ctx context.Context, options Options) error {
	in := &workloads.Input{
		Objects: o.workloads, Pods: o.Pods, Described: o.described, DescribeFlag: options.WorkloadKindsFlag, Decode: decodeInto,
		Check: func(w *workloads.Object, more, total int64) error {
			return o.checkPods(w.Where+": "+w.String(), more, total)
		},
	}
	if len(options.LivePods) > 0 {
		in.Pods = workloads.WithoutExports(in, options.LivePods)
	}
	if len(in.Pods) < len(o.Pods) {
		o.note("Pods that were exported together with their workload are planned from its template")
	}

	result, err := workloads.Expand(ctx, in)
	if err != nil {
		return err
	}
	o.Pods = append(in.Pods, result.Pods...)
	o.aboutWorkloads = result.Warnings
	o.workloads = nil
	o.workloadOf = result.Whole
	o.made = sets.New(result.Pods...)
	for _, s := range result.Skipped {
		if err := ctx.Err(); err != nil {
			return err
		}
		object := skipped{Skipped: s}
		if s.Reason != "" && !s.Certain {
			if object.requests, err = s.Requests(); err != nil {
				return err
			}
		}
		s.JSON = nil
		o.skipped = append(o.skipped, object)
	}
	o.findUnplanned(o.Classes)
	return nil
}

// skipped is an object that is unplanned if it asks for GPUs.
type skipped struct {
	workloads.Skipped
	requests workloads.Requests
}

// findUnplanned sorts the objects without pods by whether they ask for GPUs, or for the extended
// resource of one of the classes.
func (o *Objects) findUnplanned(classes []*resourceapi.DeviceClass) {
	served := map[string]bool{}
	for _, class := range classes {
		if name := class.Spec.ExtendedResourceName; name != nil {
			served[*name] = true
		}
	}
	o.Ignored, o.Unplanned = slices.Clone(o.harmless), nil
	// No list of spellings finds every request for GPUs. If nothing else is to be planned, what the user
	// asks about must be among the objects that are not understood.
	nothingElse := !slices.ContainsFunc(o.Pods, simulate.Pending)
	for _, s := range o.skipped {
		unplanned := Unplanned{Kind: s.Kind, Namespace: s.Namespace, Name: s.Name, Reason: s.Reason}
		switch request := s.requests.First(served); {
		case s.Certain:
			o.Unplanned = append(o.Unplanned, unplanned)
		case request != "":
			unplanned.Reason = fmt.Sprintf("it asks for %.253s, but %s", request, s.Reason)
			o.Unplanned = append(o.Unplanned, unplanned)
		case s.Unknown && nothingElse && s.UID == "":
			o.Unplanned = append(o.Unplanned, unplanned)
		case !s.Planned:
			o.Ignored = append(o.Ignored, Ignored{Kind: s.Kind, Name: s.Name})
		}
	}
}
