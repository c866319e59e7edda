package workloads

import (
	"cmp"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

const (
	jobSetPrefix = "jobset.sigs.k8s.io/"
	jobSetName   = jobSetPrefix + "jobset-name"
	jobSetAlpha  = "alpha." + jobSetPrefix
)

type jobSetObject struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		ReplicatedJobs []replicatedJob `json:"replicatedJobs"`
	} `json:"spec"`
	Status jobStatus `json:"status"`
}

type replicatedJob struct {
	Name      string                  `json:"name"`
	GroupName string                  `json:"groupName"`
	Replicas  *int32                  `json:"replicas"`
	Template  batchv1.JobTemplateSpec `json:"template"`
	DependsOn []struct {
		Name   string `json:"name"`
		Status string `json:"status"`
	} `json:"dependsOn"`
}

func (j *replicatedJob) group() string { return cmp.Or(j.GroupName, "default") }

// jobSet follows JobSet 0.13.
func jobSet(r *reading, o *jobSetObject) []podSet {
	r.finished = o.Status.finished()
	jobs := o.Spec.ReplicatedJobs
	sets := make([]podSet, len(jobs))
	var all int64
	inGroup := map[string]int64{}
	for i := range jobs {
		sets[i] = r.replicatedJobPods(&jobs[i], o.Metadata.Annotations, all, inGroup[jobs[i].group()])
		replicas := r.count("replicas", jobs[i].Replicas, 1)
		all += replicas
		inGroup[jobs[i].group()] += replicas
	}
	for i := range sets {
		sets[i].template.Labels[jobSetPrefix+"global-replicas"] = itoa(all)
		sets[i].template.Labels[jobSetPrefix+"group-replicas"] = itoa(inGroup[jobs[i].group()])
	}
	keepLargestStage(jobs, sets)
	return sets
}

// replicatedJobPods are the pods of all its Jobs, which come after so many in the JobSet and in the group.
func (r *reading) replicatedJobPods(j *replicatedJob, annotations map[string]string, before, beforeInGroup int64) podSet {
	spec := j.Template.Spec
	spec.CompletionMode = cmp.Or(spec.CompletionMode, ptr.To(batchv1.IndexedCompletion))
	replicas, perJob := r.count("replicas", j.Replicas, 1), r.jobPods("", "", &spec).count
	members := labels{jobSetPrefix + "replicatedjob-name": j.Name}
	template := labelled(spec.Template, members, labels{
		jobSetName: r.Name, jobSetPrefix + "jobset-uid": r.uid(), jobSetPrefix + "restart-attempt": "0",
		jobSetPrefix + "replicatedjob-replicas": itoa(replicas), jobSetPrefix + "group-name": j.group(),
	})
	if _, own := j.Template.Annotations[jobSetAlpha+"exclusive-topology"]; own {
		annotations = j.Template.Annotations
	}
	return podSet{role: j.Name, template: template, count: replicas * perJob, members: members, once: true, each: func(i int64, pod *corev1.Pod) {
		index := i / perJob
		name := r.Name + "-" + j.Name + "-" + itoa(index)
		key := hash(r.Namespace, name)
		maps.Copy(pod.Labels, labels{
			jobSetPrefix + "job-index": itoa(index), jobSetPrefix + "job-key": key,
			jobSetPrefix + "job-global-index": itoa(before + index), jobSetPrefix + "job-group-index": itoa(beforeInGroup + index),
		})
		inJob(pod, name, key, &spec, i%perJob)
		placeExclusively(pod, name, annotations)
	}}
}

// placeExclusively gives a Job a domain of its own. The controller gives these affinities to the first
// pod, and sends the others after it.
func placeExclusively(pod *corev1.Pod, job string, annotations map[string]string) {
	topologyKey := annotations[jobSetAlpha+"exclusive-topology"]
	if topologyKey == "" {
		return
	}
	if _, byLabel := annotations[jobSetAlpha+"node-selector"]; !byLabel {
		exclusive(pod, topologyKey, jobSetPrefix+"job-key", &metav1.LabelSelector{})
		return
	}
	pod.Spec.NodeSelector = union(pod.Spec.NodeSelector, labels{jobSetAlpha + "namespaced-job": pod.Namespace + "_" + job})
	pod.Spec.Tolerations = append(slices.Clip(pod.Spec.Tolerations),
		corev1.Toleration{Key: jobSetAlpha + "no-schedule", Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule})
}

// keepLargestStage leaves the Jobs that run while the JobSet holds the most devices. A stage begins
// when Jobs that others wait for are complete. Jobs depend only on earlier ones.
func keepLargestStage(jobs []replicatedJob, sets []podSet) {
	position := map[string]int{}
	// A Job runs from stage start until before stage end.
	start, end := make([]int, len(jobs)), slices.Repeat([]int{len(jobs)}, len(jobs))
	for i, j := range jobs {
		var awaited []int
		for _, d := range j.DependsOn {
			if k, found := position[d.Name]; found && d.Status == "Complete" {
				start[i], awaited = max(start[i], start[k]+1), append(awaited, k)
			} else if found {
				start[i] = max(start[i], start[k])
			}
		}
		for _, k := range awaited {
			end[k] = min(end[k], start[i])
		}
		position[j.Name] = i
	}
	change := make([]float64, len(jobs)+1)
	for i, set := range sets {
		devices := float64(set.count) * devicesOf(&set.template.Spec)
		change[start[i]] += devices
		change[end[i]] -= devices
	}
	var largest int
	var held, most float64
	for stage := range jobs {
		if held += change[stage]; held >= most {
			largest, most = stage, held
		}
	}
	for i := range sets {
		sets[i].later = largest < start[i] || largest >= end[i]
	}
}
