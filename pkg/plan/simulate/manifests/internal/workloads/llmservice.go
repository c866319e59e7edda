package workloads

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
)

const (
	appName      = "app.kubernetes.io/name"
	appComponent = "app.kubernetes.io/component"
)

// llmObject is KServe's LLMInferenceService, or a config that one is based on.
type llmObject struct {
	Spec struct {
		llmWorkload
		Prefill *llmWorkload `json:"prefill"`
		Bases   []struct {
			Name string `json:"name"`
		} `json:"baseRefs"`
	} `json:"spec"`
}

type llmWorkload struct {
	Replicas *int32 `json:"replicas"`
	Scaling  struct {
		MinReplicas *int32 `json:"minReplicas"`
	} `json:"scaling"`
	Labels      labels          `json:"labels"`
	Template    *corev1.PodSpec `json:"template"`
	Worker      *corev1.PodSpec `json:"worker"`
	Parallelism struct {
		Data      *int32 `json:"data"`
		DataLocal *int32 `json:"dataLocal"`
		Pipeline  *int32 `json:"pipeline"`
	} `json:"parallelism"`
}

func (w *llmWorkload) merge(patch *llmWorkload) {
	spec := func(base, patch *corev1.PodSpec) *corev1.PodSpec {
		if base == nil || patch == nil {
			return cmp.Or(base, patch)
		}
		return new(mergeSpecs(*base, *patch))
	}
	w.Template, w.Worker, w.Labels = spec(w.Template, patch.Template), spec(w.Worker, patch.Worker), mergeMaps(w.Labels, patch.Labels)
	w.Replicas = cmp.Or(patch.Replicas, patch.Scaling.MinReplicas, w.Replicas)
	p, q := &w.Parallelism, patch.Parallelism
	p.Data, p.DataLocal, p.Pipeline = cmp.Or(q.Data, p.Data), cmp.Or(q.DataLocal, p.DataLocal), cmp.Or(q.Pipeline, p.Pipeline)
}

// llmInferenceService has the pods that serve the model, without those of its router.
func llmInferenceService(r *reading, o *llmObject) []podSet {
	if r.Annotations[kserveGroup+"/exp-dra-device-class"] != "" {
		r.unknown = "its claims come from experimental annotations: specify resourceClaims in its template instead"
		return nil
	}
	var main llmWorkload
	var prefill *llmWorkload
	merge := func(o *llmObject) {
		main.merge(&o.Spec.llmWorkload)
		if o.Spec.Prefill != nil {
			prefill = cmp.Or(prefill, &llmWorkload{})
			prefill.merge(o.Spec.Prefill)
		}
	}
	gk := schema.GroupKind{Group: kserveGroup, Kind: "LLMInferenceServiceConfig"}
	for _, base := range o.Spec.Bases {
		var config llmObject
		if r.use(gk, base.Name, &config) != nil {
			merge(&config)
			continue
		}
		// The controller also looks in its own namespace, whose name is not known.
		shared := r.files.inAnyNamespace(gk, base.Name)
		if shared == nil {
			return r.missing(gk.Kind, base.Name)
		}
		r.files.used[shared] = true
		r.decode(shared, &config)
		merge(&config)
	}
	merge(o)
	if prefill == nil {
		return r.unlessStopped(r.llmPods(&main, "both", ""))
	}
	return r.unlessStopped(append(r.llmPods(&main, "decode", ""), r.llmPods(prefill, "prefill", "-prefill")...))
}

// llmPods are those of a Deployment, or with workers of a LeaderWorkerSet.
func (r *reading) llmPods(w *llmWorkload, role, suffix string) []podSet {
	template := func(spec *corev1.PodSpec, part string) *corev1.PodTemplateSpec {
		t := &corev1.PodTemplateSpec{Spec: ptr.Deref(spec, corev1.PodSpec{})}
		t.Labels = union(w.Labels, labels{appName: r.Name, "app.kubernetes.io/part-of": "llminferenceservice", appComponent: "llminferenceservice-workload" + part + suffix})
		if part != "-worker" || w.Template == nil {
			t.Labels["kserve.io/component"], t.Labels["llm-d.ai/role"] = "workload", role
		}
		return t
	}
	replicas := r.count("replicas", w.Replicas, 1)
	if w.Worker == nil {
		set := r.deploymentPods(r.Name+"-kserve"+suffix, *template(w.Template, ""), replicas)
		set.role, set.members = role, labels{appComponent: set.template.Labels[appComponent]}
		return []podSet{set}
	}
	group := lwsGroup{Worker: *template(w.Worker, "-worker")}
	if w.Template != nil {
		group.Leader = template(w.Template, "-leader")
	}
	p := w.Parallelism
	size := r.count("parallelism.pipeline", p.Pipeline, 1)
	if data, local := r.count("parallelism.data", p.Data, 0), r.count("parallelism.dataLocal", p.DataLocal, 0); data > 0 || local > 0 {
		size = data / max(1, local)
	}
	group.Size = new(int32(max(1, size)))
	return r.lwsPods(r.Name+"-kserve-mn"+suffix, replicas, &group)
}
