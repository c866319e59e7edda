package workloads

import (
	"cmp"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

type volcanoJobObject struct {
	Spec struct {
		Queue             string `json:"queue"`
		PriorityClassName string `json:"priorityClassName"`
		Tasks             []struct {
			Name     string                 `json:"name"`
			Replicas *int32                 `json:"replicas"`
			Template corev1.PodTemplateSpec `json:"template"`
		} `json:"tasks"`
	} `json:"spec"`
	Status struct {
		State struct {
			Phase string `json:"phase"`
		} `json:"state"`
	} `json:"status"`
}

// volcanoJob follows Volcano 1.14.
func volcanoJob(r *reading, o *volcanoJobObject) (sets []podSet) {
	r.finished = slices.Contains([]string{"Completing", "Completed", "Terminating", "Terminated", "Aborting", "Aborted", "Failed"}, o.Status.State.Phase)
	for i, task := range o.Spec.Tasks {
		name := cmp.Or(task.Name, "default"+strconv.Itoa(i))
		members := labels{"volcano.sh/task-spec": name}
		template := labelled(task.Template, members, labels{
			"volcano.sh/job-name": r.Name, "volcano.sh/job-namespace": r.Namespace, "volcano.sh/queue-name": cmp.Or(o.Spec.Queue, "default"),
		})
		template.Spec.PriorityClassName = cmp.Or(template.Spec.PriorityClassName, o.Spec.PriorityClassName)
		sets = append(sets, podSet{role: name, template: template, count: r.count("replicas", task.Replicas, 0), members: members, once: true, each: func(i int64, pod *corev1.Pod) {
			pod.Name, pod.Labels["volcano.sh/task-index"] = r.Name+"-"+name+"-"+itoa(i), itoa(i)
		}})
	}
	return sets
}

const rolloutRevision = "rollouts-pod-template-hash"

type rolloutObject struct {
	Spec struct {
		Replicas *int32                 `json:"replicas"`
		Template corev1.PodTemplateSpec `json:"template"`
		Workload *struct {
			Kind      string `json:"kind"`
			Name      string `json:"name"`
			ScaleDown string `json:"scaleDown"`
		} `json:"workloadRef"`
	} `json:"spec"`
}

// rollout follows Argo Rollouts 1.10. Its template may be another workload's, which it may scale down.
func rollout(r *reading, o *rolloutObject) []podSet {
	template := o.Spec.Template
	if ref := o.Spec.Workload; ref != nil {
		var other rolloutObject
		object := r.use(schema.GroupKind{Group: appsv1.GroupName, Kind: ref.Kind}, ref.Name, &other)
		if object == nil {
			return r.missing(ref.Kind, ref.Name)
		}
		template = other.Spec.Template
		r.files.replaced[object] = ref.ScaleDown == "onsuccess" || ref.ScaleDown == "progressively"
	}
	return []podSet{{template: labelled(template, labels{rolloutRevision: r.revision("")}), count: r.count("replicas", o.Spec.Replicas, 1), each: numbered(r.Name)}}
}

const knativeName = "serving.knative.dev/service"

type knativeServiceObject struct {
	Spec struct {
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
}

// knativeService has the pods with which a revision starts, and at least one.
func knativeService(r *reading, o *knativeServiceObject) []podSet {
	template, count := o.Spec.Template, int64(1)
	for _, key := range []string{"min-scale", "minScale", "initial-scale", "initialScale"} {
		key = "autoscaling.knative.dev/" + key
		if text, found := template.Annotations[key]; found {
			n, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				r.fail("annotation %s is %.20q: specify a number of pods", key, text)
			}
			count = max(count, int64(n))
		}
	}
	revision := cmp.Or(template.Name, r.Name+"-00001")
	template.Labels = union(labels{"app": revision}, template.Labels,
		labels{knativeName: r.Name, "serving.knative.dev/configuration": r.Name, "serving.knative.dev/revision": revision})
	return []podSet{r.deploymentPods(r.Name, template, count)}
}
