package workloads

import (
	"cmp"
	"math"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
)

// This file follows KubeRay 1.8.

type rayClusterSpec struct {
	Head              rayGroup   `json:"headGroupSpec"`
	Workers           []rayGroup `json:"workerGroupSpecs"`
	Autoscaling       bool       `json:"enableInTreeAutoscaling"`
	AutoscalerOptions struct {
		Resources *corev1.ResourceRequirements `json:"resources"`
	} `json:"autoscalerOptions"`
}

type rayGroup struct {
	Name        string                 `json:"groupName"`
	Replicas    *int32                 `json:"replicas"`
	MinReplicas *int32                 `json:"minReplicas"`
	MaxReplicas *int32                 `json:"maxReplicas"`
	Hosts       *int32                 `json:"numOfHosts"`
	Labels      labels                 `json:"labels"`
	Template    corev1.PodTemplateSpec `json:"template"`
}

type rayClusterObject struct {
	Spec rayClusterSpec `json:"spec"`
}

func rayCluster(r *reading, o *rayClusterObject) []podSet { return r.rayPods(r.Name, &o.Spec) }

type rayServiceObject struct {
	Spec struct {
		Cluster rayClusterSpec `json:"rayClusterConfig"`
	} `json:"spec"`
	Status struct {
		Active rayStatus `json:"activeServiceStatus"`
	} `json:"status"`
}

type rayStatus struct {
	Cluster    string `json:"rayClusterName"`
	Deployment string `json:"jobDeploymentStatus"`
}

// clusterName is that of the RayCluster of a RayService or RayJob, which has a random suffix.
func (r *reading) clusterName(status rayStatus) string {
	return cmp.Or(status.Cluster, r.revision("cluster"))
}

func rayService(r *reading, o *rayServiceObject) []podSet {
	return r.rayPods(r.clusterName(o.Status.Active), &o.Spec.Cluster)
}

type rayJobSpec struct {
	Cluster   *rayClusterSpec         `json:"rayClusterSpec"`
	Mode      string                  `json:"submissionMode"`
	Submitter *corev1.PodTemplateSpec `json:"submitterPodTemplate"`
}

type rayJobObject struct {
	Spec   rayJobSpec `json:"spec"`
	Status rayStatus  `json:"status"`
}

func rayJob(r *reading, o *rayJobObject) (sets []podSet) {
	r.finished = o.Status.Deployment == "Complete" || o.Status.Deployment == "Failed"
	submitter := requesting("ray-job-submitter", "500m", "200Mi")
	if cluster := o.Spec.Cluster; cluster != nil {
		if head := &cluster.Head.Template.Spec; o.Spec.Mode == "SidecarMode" {
			head.Containers = append(head.Containers, submitter)
		}
		sets = r.rayPods(r.clusterName(o.Status), cluster)
	}
	if o.Spec.Mode == "" || o.Spec.Mode == "K8sJobMode" {
		template := ptr.Deref(o.Spec.Submitter, corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{submitter}}})
		sets = append(sets, podSet{role: "submitter", template: template, count: 1, once: true, each: func(_ int64, pod *corev1.Pod) {
			inJob(pod, r.Name, r.revision("job"), &batchv1.JobSpec{}, 0)
			pod.Name = r.Name + "-submitter"
		}})
	}
	return sets
}

type rayCronJobObject struct {
	Spec struct {
		Job rayJobSpec `json:"jobTemplate"`
	} `json:"spec"`
}

func rayCronJob(r *reading, o *rayCronJobObject) []podSet {
	return rayJob(r, &rayJobObject{Spec: o.Spec.Job})
}

// rayPods are the head and the workers of a RayCluster of that name, before any autoscaling.
func (r *reading) rayPods(cluster string, spec *rayClusterSpec) []podSet {
	set := func(g *rayGroup, nodeType, name string) podSet {
		members := labels{"ray.io/node-type": nodeType, "ray.io/group": name}
		template := g.Template
		template.Labels = union(labels{
			"ray.io/is-ray-node": "yes", "ray.io/identifier": cluster + "-" + nodeType, appName: "kuberay", "app.kubernetes.io/created-by": "kuberay-operator",
		}, template.Labels, g.Labels, members, labels{"ray.io/cluster": cluster})
		return podSet{role: name, template: template, members: members}
	}
	head := set(&spec.Head, "head", "headgroup")
	head.count, head.each = 1, func(_ int64, pod *corev1.Pod) { pod.Name = r.Name + "-head" }
	if spec.Autoscaling {
		autoscaler := requesting("autoscaler", "500m", "512Mi")
		autoscaler.Resources = ptr.Deref(spec.AutoscalerOptions.Resources, autoscaler.Resources)
		head.template.Spec.Containers = append(slices.Clip(head.template.Spec.Containers), autoscaler)
	}
	sets := []podSet{head}
	for i := range spec.Workers {
		g := &spec.Workers[i]
		workers, hosts := set(g, "worker", g.Name), r.count("numOfHosts", g.Hosts, 1)
		replicas := min(r.count("replicas", g.Replicas, 0), r.count("maxReplicas", g.MaxReplicas, math.MaxInt32))
		workers.count = max(replicas, r.count("minReplicas", g.MinReplicas, 0)) * hosts
		workers.each = func(i int64, pod *corev1.Pod) {
			pod.Name = r.Name + "-" + g.Name + "-worker-" + itoa(i)
			pod.Labels["ray.io/worker-group-replica-index"] = itoa(i / hosts)
			if hosts > 1 {
				pod.Labels["ray.io/worker-group-replica-name"] = hash(cluster, g.Name, itoa(i/hosts))
				pod.Labels["ray.io/replica-host-index"] = itoa(i % hosts)
			}
		}
		sets = append(sets, workers)
	}
	return sets
}

// requesting is a container that a controller adds. The amounts are constants.
func requesting(name, cpu, memory string) corev1.Container {
	requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory)}
	return corev1.Container{Name: name, Resources: corev1.ResourceRequirements{Requests: requests}}
}
