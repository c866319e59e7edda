package workloads

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
)

const (
	kserveName      = kserveGroup + "/inferenceservice"
	kserveContainer = "kserve-container"
	workerContainer = "worker-container"
)

type inferenceServiceObject struct {
	Spec struct {
		Predictor   *component        `json:"predictor"`
		Transformer *component        `json:"transformer"`
		Explainer   *component        `json:"explainer"`
		Canaries    []json.RawMessage `json:"canary"`
	} `json:"spec"`
}

// component is a pod's spec, whose main container may be given as a model.
type component struct {
	corev1.PodSpec
	MinReplicas *int32      `json:"minReplicas"`
	Labels      labels      `json:"labels"`
	Workers     *workerSpec `json:"workerSpec"`
	Model       *model      `json:"model"`

	// Older ways to give a model, by its format.
	HuggingFace *model `json:"huggingface"`
	LightGBM    *model `json:"lightgbm"`
	ONNX        *model `json:"onnx"`
	Paddle      *model `json:"paddle"`
	PMML        *model `json:"pmml"`
	PyTorch     *model `json:"pytorch"`
	SKLearn     *model `json:"sklearn"`
	TensorFlow  *model `json:"tensorflow"`
	Triton      *model `json:"triton"`
	XGBoost     *model `json:"xgboost"`
	// ART is an explainer's container, which has no runtime.
	ART *corev1.Container `json:"art"`
}

type model struct {
	corev1.Container
	Format struct {
		Name    string `json:"name"`
		Version string `json:"version"`
	} `json:"modelFormat"`
	Runtime  string `json:"runtime"`
	Protocol string `json:"protocolVersion"`
}

// model is nil for a component that has its own containers.
func (c *component) model() *model {
	for _, older := range []struct {
		format string
		model  *model
	}{
		{"huggingface", c.HuggingFace}, {"lightgbm", c.LightGBM}, {"onnx", c.ONNX}, {"paddle", c.Paddle}, {"pmml", c.PMML},
		{"pytorch", c.PyTorch}, {"sklearn", c.SKLearn}, {"tensorflow", c.TensorFlow}, {"triton", c.Triton}, {"xgboost", c.XGBoost},
	} {
		if older.model != nil {
			older.model.Format.Name = older.format
			return older.model
		}
	}
	return c.Model
}

type workerSpec struct {
	corev1.PodSpec
	Labels   labels `json:"labels"`
	Pipeline *int32 `json:"pipelineParallelSize"`
	Tensor   *int32 `json:"tensorParallelSize"`
}

type servingRuntime struct {
	Spec struct {
		corev1.PodSpec
		Labels      labels            `json:"labels"`
		Annotations map[string]string `json:"annotations"`
		Workers     *workerSpec       `json:"workerSpec"`
		Formats     []struct {
			Name       string `json:"name"`
			Version    string `json:"version"`
			AutoSelect bool   `json:"autoSelect"`
			Priority   int32  `json:"priority"`
		} `json:"supportedModelFormats"`
		Protocols  []string `json:"protocolVersions"`
		Disabled   bool     `json:"disabled"`
		MultiModel bool     `json:"multiModel"`
	} `json:"spec"`
}

// inferenceService has a Deployment, or a Knative Service, for each of its components.
func inferenceService(r *reading, o *inferenceServiceObject) (sets []podSet) {
	switch {
	case len(o.Spec.Canaries) > 0:
		r.unknown = "the pods of its canaries cannot be predicted: specify each as an InferenceService of its own"
		return nil
	case r.Annotations[kserveGroup+"/deploymentMode"] == "ModelMesh":
		return nil // Its model is loaded into the pods of a runtime.
	}
	for i, c := range []*component{o.Spec.Predictor, o.Spec.Transformer, o.Spec.Explainer} {
		if c != nil {
			sets = append(sets, r.componentPods([]string{"predictor", "transformer", "explainer"}[i], c)...)
		}
	}
	return r.unlessStopped(sets)
}

func (r *reading) unlessStopped(sets []podSet) []podSet {
	if strings.EqualFold(r.Annotations[kserveGroup+"/stop"], "true") {
		for i := range sets {
			sets[i].count = 0
		}
	}
	return sets
}

// componentPods has at least one replica: a component that scales to zero needs it to answer.
func (r *reading) componentPods(role string, c *component) []podSet {
	var runtime servingRuntime
	spec := c.PodSpec
	if m := c.model(); m != nil {
		r.findRuntime(m, c.Workers != nil, &runtime)
		m.Name = kserveContainer
		spec.Containers = slices.Concat([]corev1.Container{m.Container}, spec.Containers)
		spec = mergeSpecs(runtime.Spec.PodSpec, spec)
	} else if c.ART != nil {
		spec.Containers = append(spec.Containers, *c.ART)
	}
	name := r.Name + "-" + role
	pods := func(name string, spec corev1.PodSpec, runtimeLabels labels, count int64) podSet {
		template := corev1.PodTemplateSpec{Spec: spec,
			Labels: union(runtimeLabels, r.Labels, c.Labels, labels{kserveName: r.Name, "component": role, "app": "isvc." + name})}
		set := r.deploymentPods(name, template, count)
		set.role, set.members = strings.TrimPrefix(name, r.Name+"-"), labels{"component": role}
		return set
	}
	if c.Workers == nil {
		return []podSet{pods(name, spec, runtime.Spec.Labels, max(1, r.count("minReplicas", c.MinReplicas, 1)))}
	}
	base := ptr.Deref(runtime.Spec.Workers, workerSpec{})
	own := c.Workers.PodSpec
	own.Containers = []corev1.Container{{}}
	copy(own.Containers, c.Workers.Containers)
	own.Containers[0].Name = workerContainer
	workerPod := mergeSpecs(base.PodSpec, own)
	pipeline := r.count("pipelineParallelSize", cmp.Or(c.Workers.Pipeline, base.Pipeline), 1)
	tensor := r.count("tensorParallelSize", cmp.Or(c.Workers.Tensor, base.Tensor), 1)
	nodes, headGPUs, workerGPUs := pipeline, tensor, tensor
	if runtime.Spec.Annotations["multinode/executor-backend"] != "mp" {
		nodes, headGPUs, workerGPUs = rayNodes(pipeline*tensor, requestedGPUs(spec, kserveContainer), requestedGPUs(workerPod, workerContainer))
	}
	workers := pods(name+"-worker", withGPUs(workerPod, workerContainer, workerGPUs), base.Labels, max(0, nodes-1))
	workers.members = labels{"app": workers.template.Labels["app"]}
	return []podSet{workers, pods(name, withGPUs(spec, kserveContainer, headGPUs), runtime.Spec.Labels, 1)}
}

// rayNodes spreads a model's GPUs over a head and workers, which may each request a number of them.
func rayNodes(total, head, worker int64) (nodes, headGPUs, workerGPUs int64) {
	switch {
	case worker > 0 && (total <= worker || total <= head):
		return 1, total, 0
	case worker > 0:
		nodes = (total-1)/worker + 1
		return nodes, cmp.Or(head, total-worker*(nodes-1)), worker
	case head > 0:
		return 1 + max(0, total-head), head, 1
	}
	return total, 1, 1
}

// gpuResource is the one that a container asks for, nvidia.com/gpu if none.
func gpuResource(c corev1.Container) corev1.ResourceName {
	for _, name := range []corev1.ResourceName{nvidiaGPU, "amd.com/gpu", "intel.com/gpu", "habana.ai/gaudi"} {
		if limit, request := c.Resources.Limits[name], c.Resources.Requests[name]; !limit.IsZero() || !request.IsZero() {
			return name
		}
	}
	return nvidiaGPU
}

func requestedGPUs(spec corev1.PodSpec, container string) int64 {
	for _, c := range spec.Containers {
		if c.Name == container {
			request := c.Resources.Requests[gpuResource(c)]
			return int64(max(0, min(request.AsApproximateFloat64(), math.MaxInt32)))
		}
	}
	return 0
}

func withGPUs(spec corev1.PodSpec, container string, count int64) corev1.PodSpec {
	spec.Containers = slices.Clone(spec.Containers)
	for i, c := range spec.Containers {
		if c.Name == container {
			gpus := corev1.ResourceList{gpuResource(c): *resource.NewQuantity(count, resource.DecimalSI)}
			spec.Containers[i] = mergeContainers(c, corev1.Container{Resources: corev1.ResourceRequirements{Limits: gpus, Requests: gpus}})
		}
	}
	return spec
}

// findRuntime reads the runtime that a model names or selects. Those of its namespace come before the
// cluster's. Most are installed with KServe and leave resources to the model, so it may be missing.
func (r *reading) findRuntime(m *model, multiNode bool, into *servingRuntime) {
	for _, kind := range []string{"ServingRuntime", "ClusterServingRuntime"} {
		gk, name := schema.GroupKind{Group: kserveGroup, Kind: kind}, m.Runtime
		if name == "" {
			name = r.selectRuntime(gk, m, multiNode)
		}
		if r.use(gk, name, into) != nil {
			return
		}
	}
	r.warnings = append(r.warnings, fmt.Sprintf("its runtime %.253s is not among the files, so what that adds to its pods is not counted", cmp.Or(m.Runtime, "for "+m.Format.Name)))
}

// selectRuntime names the runtime with the highest priority for a model's format, if any has it.
func (r *reading) selectRuntime(gk schema.GroupKind, m *model, multiNode bool) (name string) {
	var highest int32
	for _, object := range r.files.byKind[gk] {
		var runtime servingRuntime
		if object.Namespace != "" && object.Namespace != r.Namespace || !r.decode(object, &runtime) {
			continue
		}
		s := &runtime.Spec
		if s.Disabled || s.MultiModel || multiNode != (s.Workers != nil) || len(s.Protocols) > 0 && !slices.Contains(s.Protocols, cmp.Or(m.Protocol, "v1")) {
			continue
		}
		for _, f := range s.Formats {
			supported := f.AutoSelect && f.Name == m.Format.Name && (m.Format.Version == "" || m.Format.Version == f.Version)
			if supported && (name == "" || f.Priority > highest || f.Priority == highest && object.Name < name) {
				name, highest = object.Name, f.Priority
			}
		}
	}
	return name
}
