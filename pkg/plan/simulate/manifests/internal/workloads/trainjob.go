package workloads

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
)

// This file follows Kubeflow Trainer 2.4.

// trainerNode names the trainer's container, and the replicated job of MPI's workers.
const trainerNode = "node"

type trainJobObject struct {
	Spec struct {
		Runtime struct {
			Kind string `json:"kind"`
			Name string `json:"name"`
		} `json:"runtimeRef"`
		Trainer trainer `json:"trainer"`
		Patches []struct {
			Runtime struct {
				Template jobSetObject `json:"template"`
			} `json:"trainingRuntimeSpec"`
		} `json:"runtimePatches"`
		// Earlier releases have these instead of patches.
		Annotations       map[string]string `json:"annotations"`
		TemplateOverrides []podOverride     `json:"podTemplateOverrides"`
		SpecOverrides     []podOverride     `json:"podSpecOverrides"`
	} `json:"spec"`
	Status jobStatus `json:"status"`
}

type trainer struct {
	Nodes     *int32                      `json:"numNodes"`
	Resources corev1.ResourceRequirements `json:"resourcesPerNode"`
	Claims    []corev1.PodResourceClaim   `json:"resourceClaimsPerNode"`
}

// podOverride has a template, or the fields of a spec.
type podOverride struct {
	Targets []struct {
		Name string `json:"name"`
	} `json:"targetJobs"`
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     *corev1.PodSpec   `json:"spec"`
	corev1.PodSpec
}

type trainingRuntime struct {
	Spec struct {
		Policy   mlPolicy     `json:"mlPolicy"`
		Template jobSetObject `json:"template"`
	} `json:"spec"`
}

type mlPolicy struct {
	Nodes *int32 `json:"numNodes"`
	MPI   *struct {
		LauncherIsNode bool `json:"runLauncherAsNode"`
	} `json:"mpi"`
}

// trainJob has the pods of its runtime's JobSet, with its own changes.
func trainJob(r *reading, o *trainJobObject) []podSet {
	if r.finished = o.Status.finished(); r.finished {
		return nil
	}
	var runtime trainingRuntime
	gk := schema.GroupKind{Group: trainerGroup, Kind: cmp.Or(o.Spec.Runtime.Kind, "ClusterTrainingRuntime")}
	if r.use(gk, o.Spec.Runtime.Name, &runtime) == nil {
		return r.missing(gk.Kind, o.Spec.Runtime.Name)
	}
	set := &runtime.Spec.Template
	r.patchJobSet(set, o)
	for i := range set.Spec.ReplicatedJobs {
		r.applyTrainer(&set.Spec.ReplicatedJobs[i], o.Spec.Trainer, runtime.Spec.Policy)
	}
	return jobSet(r, set)
}

func (r *reading) patchJobSet(set *jobSetObject, o *trainJobObject) {
	jobs := map[string]*replicatedJob{}
	for i := range set.Spec.ReplicatedJobs {
		jobs[set.Spec.ReplicatedJobs[i].Name] = &set.Spec.ReplicatedJobs[i]
	}
	patch := func(name string, annotations map[string]string, with corev1.PodTemplateSpec) {
		if j := jobs[name]; j != nil && r.ok() {
			template := &j.Template.Spec.Template
			template.Labels, template.Spec = union(template.Labels, with.Labels), mergeSpecs(template.Spec, with.Spec)
			j.Template.Annotations = union(j.Template.Annotations, annotations)
		}
	}
	annotations := []map[string]string{set.Metadata.Annotations, o.Spec.Annotations}
	for _, override := range slices.Concat(o.Spec.SpecOverrides, o.Spec.TemplateOverrides) {
		for _, target := range override.Targets {
			patch(target.Name, nil, corev1.PodTemplateSpec{ObjectMeta: override.Metadata, Spec: ptr.Deref(override.Spec, override.PodSpec)})
		}
	}
	for _, p := range o.Spec.Patches {
		annotations = append(annotations, p.Runtime.Template.Metadata.Annotations)
		for _, j := range p.Runtime.Template.Spec.ReplicatedJobs {
			patch(j.Name, j.Template.Annotations, j.Template.Spec.Template)
		}
	}
	set.Metadata.Annotations = union(annotations...)
}

// applyTrainer gives the trainer's number of nodes and their resources to the Job that they are for.
func (r *reading) applyTrainer(j *replicatedJob, t trainer, policy mlPolicy) {
	isTrainer := j.Template.Labels["trainer.kubeflow.org/trainjob-ancestor-step"] == "trainer"
	isNode := isTrainer
	var nodes *int32
	switch mpi := policy.MPI; {
	case mpi == nil && isTrainer:
		nodes = cmp.Or(t.Nodes, policy.Nodes, ptr.To[int32](1))
	case mpi != nil && j.Name == trainerNode:
		if isNode, nodes = true, t.Nodes; nodes != nil && mpi.LauncherIsNode {
			nodes = new(int32(max(r.count("numNodes", nodes, 1)-1, 1)))
		}
	case mpi != nil && isTrainer:
		isNode, nodes = mpi.LauncherIsNode, policy.Nodes
	}
	spec := &j.Template.Spec
	if nodes != nil {
		perJob := new(int32(r.count("numNodes", nodes, 1) / max(1, r.count("replicas", j.Replicas, 1))))
		spec.Parallelism, spec.Completions = perJob, perJob
	}
	if isNode && r.ok() {
		node := corev1.Container{Name: trainerNode, Resources: t.Resources}
		spec.Template.Spec = mergeSpecs(spec.Template.Spec, corev1.PodSpec{ResourceClaims: t.Claims, Containers: []corev1.Container{node}})
	}
}
