package workloads

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

func replicationController(r *reading, o *corev1.ReplicationController) []podSet {
	template := ptr.Deref(o.Spec.Template, corev1.PodTemplateSpec{})
	return []podSet{{template: template, count: r.count("replicas", o.Spec.Replicas, 1), each: numbered(r.Name)}}
}

func replicaSet(r *reading, o *appsv1.ReplicaSet) []podSet {
	return []podSet{{template: o.Spec.Template, count: r.count("replicas", o.Spec.Replicas, 1), each: numbered(r.Name)}}
}

func deployment(r *reading, o *appsv1.Deployment) []podSet {
	return []podSet{r.deploymentPods(r.Name, o.Spec.Template, r.count("replicas", o.Spec.Replicas, 1))}
}

// deploymentPods are those of a Deployment of that name.
func (r *reading) deploymentPods(name string, template corev1.PodTemplateSpec, count int64) podSet {
	return podSet{template: labelled(template, labels{appsv1.DefaultDeploymentUniqueLabelKey: r.revision(name)}), count: count, each: numbered(name)}
}

func statefulSet(r *reading, o *appsv1.StatefulSet) []podSet {
	start := r.count("ordinals.start", new(ptr.Deref(o.Spec.Ordinals, appsv1.StatefulSetOrdinals{}).Start), 0)
	return []podSet{{
		template: withOwnVolumes(o.Spec.Template, o.Spec.VolumeClaimTemplates), count: r.count("replicas", o.Spec.Replicas, 1),
		each: func(i int64, pod *corev1.Pod) { r.inStatefulSet(pod, r.Name, start+i) },
	}}
}

// inStatefulSet names and labels a pod of a StatefulSet.
func (r *reading) inStatefulSet(pod *corev1.Pod, name string, ordinal int64) {
	pod.Name = name + "-" + itoa(ordinal)
	pod.Labels[appsv1.StatefulSetPodNameLabel] = pod.Name
	pod.Labels[appsv1.PodIndexLabel] = itoa(ordinal)
	pod.Labels[appsv1.ControllerRevisionHashLabelKey] = r.revision(name)
}

// withOwnVolumes gives each pod claims of its own, as ephemeral volumes. They take the place of the
// template's volumes of the same names.
func withOwnVolumes(template corev1.PodTemplateSpec, claims []corev1.PersistentVolumeClaim) corev1.PodTemplateSpec {
	var volumes []corev1.Volume
	for _, claim := range claims {
		source := &corev1.EphemeralVolumeSource{VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: claim.Spec}}
		volumes = append(volumes, corev1.Volume{Name: claim.Name, Ephemeral: source})
	}
	template.Spec.Volumes = mergeVolumes(template.Spec.Volumes, volumes)
	return template
}

func job(r *reading, o *batchv1.Job) []podSet {
	set := r.jobPods(r.Name, r.uid(), &o.Spec)
	if succeeded := r.count("status.succeeded", &o.Status.Succeeded, 0); o.Spec.Completions != nil {
		set.count = max(0, min(set.count, int64(*o.Spec.Completions)-succeeded))
	} else if succeeded > 0 {
		set.count = 0 // The first success ends a work queue.
	}
	r.finished = slices.ContainsFunc(o.Status.Conditions, func(c batchv1.JobCondition) bool {
		ends := []batchv1.JobConditionType{batchv1.JobComplete, batchv1.JobFailed, batchv1.JobSuccessCriteriaMet, batchv1.JobFailureTarget}
		return c.Status == corev1.ConditionTrue && slices.Contains(ends, c.Type)
	})
	return []podSet{set}
}

// cronJob has the pods of one run, whose Job is named after a time.
func cronJob(r *reading, o *batchv1.CronJob) []podSet {
	set := r.jobPods(r.Name+"-0", r.revision("job"), &o.Spec.JobTemplate.Spec)
	inJob := set.each
	set.each = func(i int64, pod *corev1.Pod) {
		inJob(i, pod)
		numbered(r.Name)(i, pod)
	}
	return []podSet{set}
}

// jobPods are those with which a Job of that name starts.
func (r *reading) jobPods(name, uid string, spec *batchv1.JobSpec) podSet {
	if spec.Scheduling != nil {
		r.unknown = "its field scheduling makes its pods a group, which a plan cannot follow: remove the field to plan them one by one"
	}
	count := r.count("parallelism", spec.Parallelism, 1)
	if spec.Completions != nil {
		count = min(count, r.count("completions", spec.Completions, 0))
	}
	return podSet{template: spec.Template, count: count, each: func(i int64, pod *corev1.Pod) { inJob(pod, name, uid, spec, i) }}
}

// inJob names and labels a pod of a Job.
func inJob(pod *corev1.Pod, name, uid string, spec *batchv1.JobSpec, index int64) {
	pod.Name = name + "-" + itoa(index)
	if !ptr.Deref(spec.ManualSelector, false) {
		pod.Labels = union(labels{"job-name": name, batchv1.JobNameLabel: name, "controller-uid": uid, batchv1.ControllerUidLabel: uid}, pod.Labels)
	}
	if ptr.Deref(spec.CompletionMode, "") == batchv1.IndexedCompletion {
		pod.Labels[batchv1.JobCompletionIndexAnnotation] = itoa(index)
	}
}
