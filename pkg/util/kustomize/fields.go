package kustomize

import (
	"errors"
	"slices"

	"sigs.k8s.io/kustomize/api/filters/nameref"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/resid"
	"sigs.k8s.io/yaml"
)

// fields say where in objects each transformer writes. It is the form of the files that a
// kustomization lists under "configurations".
type fields struct {
	Namespace         types.FsSlice `json:"namespace"`
	NamePrefix        types.FsSlice `json:"namePrefix"`
	NameSuffix        types.FsSlice `json:"nameSuffix"`
	Labels            types.FsSlice `json:"labels"`
	TemplateLabels    types.FsSlice `json:"templateLabels"`
	CommonLabels      types.FsSlice `json:"commonLabels"`
	CommonAnnotations types.FsSlice `json:"commonAnnotations"`
	Replicas          types.FsSlice `json:"replicas"`
	Images            types.FsSlice `json:"images"`
	VarReference      types.FsSlice `json:"varReference"`
	NameReference     []reference   `json:"nameReference"`
}

// reference lists the fields that hold names of a kind of object.
type reference struct {
	resid.Gvk `json:",inline"`
	Fields    types.FsSlice `json:"fieldSpecs"`
}

// workloads are the kinds whose pod templates kustomize knows. It tells most of them by their kind
// alone, and so takes a custom resource of that name for one.
var workloads = []struct {
	gvk resid.Gvk
	// spec is the path of what has the template and the selector.
	spec string
	// scales: it has replicas, and its selector is created. affinity: labels go into its pods' rules
	// about other pods. names: names of objects are followed in its pods.
	scales, affinity, names bool
}{
	{gvk: resid.Gvk{Kind: "Deployment"}, spec: "spec", scales: true, affinity: true, names: true},
	{gvk: resid.Gvk{Group: "apps", Kind: "StatefulSet"}, spec: "spec", scales: true, affinity: true, names: true},
	{gvk: resid.Gvk{Kind: "ReplicaSet"}, spec: "spec", scales: true},
	{gvk: resid.Gvk{Version: "v1", Kind: "ReplicationController"}, spec: "spec", scales: true, names: true},
	{gvk: resid.Gvk{Kind: "DaemonSet"}, spec: "spec", names: true},
	{gvk: resid.Gvk{Group: "batch", Kind: "Job"}, spec: "spec", names: true},
	{gvk: resid.Gvk{Group: "batch", Kind: "CronJob"}, spec: "spec/jobTemplate/spec", names: true},
}

func existing(gvk resid.Gvk, path string) types.FieldSpec {
	return types.FieldSpec{Gvk: gvk, Path: path}
}

func created(gvk resid.Gvk, path string) types.FieldSpec {
	return types.FieldSpec{Gvk: gvk, Path: path, CreateIfNotPresent: true}
}

func kind(name string) resid.Gvk { return resid.Gvk{Kind: name} }

// defaultFields are those of kustomize's defaults that a plan depends on. The library does not export
// them; the tests compare the results.
func defaultFields() *fields {
	all, cronJob := resid.Gvk{}, resid.Gvk{Group: "batch", Kind: "CronJob"}
	f := &fields{
		Namespace:  types.FsSlice{created(kind("Namespace"), "metadata/name")},
		NamePrefix: types.FsSlice{existing(all, "metadata/name")},
		NameSuffix: types.FsSlice{existing(all, "metadata/name")},
		TemplateLabels: types.FsSlice{
			created(all, "metadata/labels"), created(cronJob, "spec/jobTemplate/metadata/labels"),
			created(resid.Gvk{Group: "apps", Kind: "StatefulSet"}, "spec/volumeClaimTemplates[]/metadata/labels"),
		},
		CommonAnnotations: types.FsSlice{created(all, "metadata/annotations"), created(cronJob, "spec/jobTemplate/metadata/annotations")},
		NameReference:     defaultReferences(),
	}
	for _, w := range workloads {
		f.TemplateLabels = append(f.TemplateLabels, created(w.gvk, w.spec+"/template/metadata/labels"))
		f.CommonAnnotations = append(f.CommonAnnotations, created(w.gvk, w.spec+"/template/metadata/annotations"))
		if w.scales {
			f.Replicas = append(f.Replicas, created(kind(w.gvk.Kind), "spec/replicas"))
		}
	}
	f.CommonLabels = slices.Concat(f.TemplateLabels, selectorFields())
	return f
}

func selectorFields() types.FsSlice {
	specs := types.FsSlice{existing(resid.Gvk{Group: "policy", Kind: "PodDisruptionBudget"}, "spec/selector/matchLabels")}
	for _, w := range workloads {
		selector := types.FieldSpec{Gvk: w.gvk, Path: w.spec + "/selector/matchLabels", CreateIfNotPresent: w.gvk.Group != "batch"}
		if w.gvk.Kind == "ReplicationController" {
			selector.Path = "spec/selector"
		}
		specs = append(specs, selector)
		if !w.affinity {
			continue
		}
		rules := []string{"topologySpreadConstraints"}
		for _, affinity := range []string{"affinity/podAffinity/", "affinity/podAntiAffinity/"} {
			rules = append(rules, affinity+"requiredDuringSchedulingIgnoredDuringExecution", affinity+"preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm")
		}
		for _, rule := range rules {
			specs = append(specs, existing(resid.Gvk{Group: "apps", Kind: w.gvk.Kind}, "spec/template/spec/"+rule+"/labelSelector/matchLabels"))
		}
	}
	return specs
}

func defaultReferences() []reference {
	inPods := func(path string) types.FsSlice {
		specs := types.FsSlice{existing(kind("Pod"), "spec/"+path)}
		for _, w := range workloads {
			if w.names {
				specs = append(specs, existing(kind(w.gvk.Kind), w.spec+"/template/spec/"+path))
			}
		}
		return specs
	}
	claim := kind("PersistentVolumeClaim")
	return []reference{
		{resid.Gvk{Version: "v1", Kind: claim.Kind}, inPods("volumes/persistentVolumeClaim/claimName")},
		{resid.Gvk{Group: "scheduling.k8s.io", Version: "v1", Kind: "PriorityClass"}, inPods("priorityClassName")},
		{resid.Gvk{Version: "v1", Kind: "PersistentVolume"}, types.FsSlice{existing(claim, "spec/volumeName")}},
		{resid.Gvk{Group: "storage.k8s.io", Version: "v1", Kind: "StorageClass"}, types.FsSlice{
			existing(claim, "spec/storageClassName"), existing(kind("PersistentVolume"), "spec/storageClassName"),
			existing(kind("StatefulSet"), "spec/volumeClaimTemplates/spec/storageClassName"),
		}},
	}
}

// read adds the fields of a file.
func (f *fields) read(dir *directory, path string) error {
	text, err := dir.Load(path)
	if err != nil {
		return err
	}
	more := &fields{}
	if err := yaml.UnmarshalStrict(text, more); err != nil {
		return err
	}
	return f.merge(more)
}

func (f *fields) merge(more *fields) error {
	var errs []error
	add := func(to *types.FsSlice, specs types.FsSlice) {
		merged, err := to.MergeAll(specs)
		*to, errs = merged, append(errs, err)
	}
	add(&f.Namespace, more.Namespace)
	add(&f.NamePrefix, more.NamePrefix)
	add(&f.NameSuffix, more.NameSuffix)
	add(&f.Labels, more.Labels)
	add(&f.TemplateLabels, more.TemplateLabels)
	add(&f.CommonLabels, more.CommonLabels)
	add(&f.CommonAnnotations, more.CommonAnnotations)
	add(&f.Replicas, more.Replicas)
	add(&f.Images, more.Images)
	add(&f.VarReference, more.VarReference)
	for _, r := range more.NameReference {
		if i := slices.IndexFunc(f.NameReference, func(old reference) bool { return old.Equals(r.Gvk) }); i >= 0 {
			add(&f.NameReference[i].Fields, r.Fields)
		} else {
			f.NameReference = append(f.NameReference, r)
		}
	}
	return errors.Join(errs...)
}

// forLabel says where an entry of "labels" goes.
func (f *fields) forLabel(label types.Label) (types.FsSlice, error) {
	more := types.FsSlice{created(resid.Gvk{}, "metadata/labels")}
	switch {
	case label.IncludeSelectors:
		more = f.CommonLabels
	case label.IncludeTemplates:
		more = f.TemplateLabels
	}
	return types.FsSlice(label.FieldSpecs).MergeAll(slices.Concat(f.Labels, more))
}

// followNames writes the new names of objects into the fields that refer to them.
func (f *fields) followNames(objects resmap.ResMap) error {
	for _, object := range objects.Resources() {
		var candidates resmap.ResMap
		id := object.OrgId()
		for _, r := range f.NameReference {
			for _, field := range r.Fields {
				if !id.IsSelected(&field.Gvk) {
					continue
				}
				var err error
				if candidates == nil {
					if candidates, err = objects.SubsetThatCouldBeReferencedByResource(object); err != nil {
						return err
					}
				}
				err = object.ApplyFilter(nameref.Filter{Referrer: object, NameFieldToUpdate: field, ReferralTarget: r.Gvk, ReferralCandidates: candidates})
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}
