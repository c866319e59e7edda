package preemption

import (
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/workload"
)

// appLabel has the name of a pod's app.
const appLabel = "app"

// A pod with the grace period untilLetGo goes on for as long as holdFile is on its node. The kubelet
// does not cut short a grace period that has begun.
const (
	untilLetGo = 500
	holdDir    = "/var/lib/apportion/hold"
	holdFile   = holdDir + "/pods"
)

// app is a pod, or the pods of a Deployment.
type app struct {
	name, priority string
	// claim is what the pod's claim asks for, if it has one, and limits are those of its container.
	claim  *resourceapi.ExactDeviceRequest
	limits corev1.ResourceList
	// grace is for how many seconds the pod goes on when it is evicted.
	grace int64
	// budget is the value of a label by which a disruption budget selects the pod.
	budget string
	// edit changes the pod; it may be nil.
	edit func(*corev1.Pod)
}

func gpus(count int) *resourceapi.ExactDeviceRequest {
	request := workload.WholeOf("")
	request.Count = int64(count)
	return &request
}

func share(memory string) *resourceapi.ExactDeviceRequest { return new(workload.ShareOf(memory, "")) }

func partition(profile string) *resourceapi.ExactDeviceRequest {
	return new(workload.Wanted(workload.MIGClass, workload.Is("profile", profile)))
}

// onGPU restricts a request for a GPU or a share to one of the node's GPUs.
func (r *rig) onGPU(index int, request *resourceapi.ExactDeviceRequest) *resourceapi.ExactDeviceRequest {
	request.Selectors = workload.WholeOf(workload.Is("uuid", r.uuids[index])).Selectors
	return request
}

func limit(name corev1.ResourceName, count int) corev1.ResourceList {
	return corev1.ResourceList{name: resource.MustParse(strconv.Itoa(count))}
}

func (a app) pod() *corev1.Pod {
	pod := workload.PodWith(a.name)
	if a.claim != nil {
		pod = workload.UsesTemplate(a.name, a.name)
	}
	pod.Labels = map[string]string{appLabel: a.name, "budget": a.budget}
	pod.Spec.PriorityClassName, pod.Spec.RestartPolicy = a.priority, corev1.RestartPolicyAlways
	pod.Spec.Containers[0].Resources.Limits = a.limits
	if a.edit != nil {
		a.edit(pod)
	}
	if a.grace == 0 {
		return pod
	}
	// The first process of a container ignores SIGTERM unless it handles it.
	container := &pod.Spec.Containers[0]
	pod.Spec.TerminationGracePeriodSeconds, container.Command = &a.grace, []string{"sleep", "1000000"}
	if a.grace == untilLetGo {
		container.Command = []string{"sh", "-c", "trap 'while [ -e " + holdFile + " ]; do sleep 0.2; done; exit 0' TERM; sleep 1000000 & wait"}
		container.VolumeMounts = []corev1.VolumeMount{{Name: "hold", MountPath: holdDir}}
		pod.Spec.Volumes = []corev1.Volume{{Name: "hold", HostPath: &corev1.HostPathVolumeSource{Path: holdDir}}}
	}
	return pod
}

func (a app) deployment() *appsv1.Deployment {
	pod := a.pod()
	return &appsv1.Deployment{
		Name: a.name,
		Spec: appsv1.DeploymentSpec{
			Selector: &metav1.LabelSelector{MatchLabels: pod.Labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: pod.Labels}, Spec: pod.Spec},
		},
	}
}

func (a app) job() *batchv1.Job {
	template := a.deployment().Spec.Template
	template.Spec.RestartPolicy = corev1.RestartPolicyNever
	return &batchv1.Job{Name: a.name, Spec: batchv1.JobSpec{Template: template}}
}
