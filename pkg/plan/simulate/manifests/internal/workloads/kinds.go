package workloads

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// kind is what is known about a kind of object.
type kind struct {
	// pods reads an object. It is nil for a template, which only other objects make pods from.
	pods func(*reading) []podSet
	// clusterScoped objects have no namespace.
	clusterScoped bool
	// delegates says that the workloads which its controller creates stand for it once they exist, as
	// they are what autoscalers change and what has a status. Otherwise it stands for them.
	delegates bool
	// periodic says that those which have finished do not.
	periodic bool

	// Where a dump lacks the objects between a pod and its workload, the workload is found by a label
	// that has its name, or by the name of the pod's controller.
	nameLabel string
	children  []child
}

// child is a kind of object that is named after its owner, with a suffix.
type child struct {
	kind   string
	suffix *regexp.Regexp
}

var (
	replicaSets = []child{{"ReplicaSet", regexp.MustCompile(`-[a-z0-9]+$`)}}
	cronJobs    = []child{{"Job", regexp.MustCompile(`-[0-9]+$`)}}
	rayClusters = []child{{"RayCluster", regexp.MustCompile(`(-raycluster)?-[a-z0-9]{5}$`)}, {"Job", regexp.MustCompile(`$`)}}
	launchers   = []child{{"Job", regexp.MustCompile(`-launcher$`)}}
)

const (
	kubeflowGroup = "kubeflow.org"
	trainerGroup  = "trainer.kubeflow.org"
	kserveGroup   = "serving.kserve.io"
)

// kinds are the workloads and their templates. All versions of a kind are read alike.
var kinds = map[schema.GroupKind]kind{
	{Kind: "ReplicationController"}:      {pods: from(replicationController)},
	{Group: "apps", Kind: "ReplicaSet"}:  {pods: from(replicaSet)},
	{Group: "apps", Kind: "Deployment"}:  {pods: from(deployment), children: replicaSets},
	{Group: "apps", Kind: "StatefulSet"}: {pods: from(statefulSet)},
	{Group: "batch", Kind: "Job"}:        {pods: from(job)},
	{Group: "batch", Kind: "CronJob"}:    {pods: from(cronJob), delegates: true, periodic: true, children: cronJobs},

	{Group: "jobset.x-k8s.io", Kind: "JobSet"}:                   {pods: from(jobSet), delegates: true, nameLabel: jobSetName},
	{Group: "leaderworkerset.x-k8s.io", Kind: "LeaderWorkerSet"}: {pods: from(leaderWorkerSet), nameLabel: lwsName},

	{Group: "ray.io", Kind: "RayCluster"}: {pods: from(rayCluster)},
	{Group: "ray.io", Kind: "RayService"}: {pods: from(rayService), delegates: true, children: rayClusters[:1]},
	{Group: "ray.io", Kind: "RayJob"}:     {pods: from(rayJob), delegates: true, children: rayClusters},
	{Group: "ray.io", Kind: "RayCronJob"}: {pods: from(rayCronJob), delegates: true, periodic: true},

	{Group: kubeflowGroup, Kind: "PyTorchJob"}: {pods: trainingJob("pytorchReplicaSpecs", "master", "worker")},
	{Group: kubeflowGroup, Kind: "TFJob"}:      {pods: trainingJob("tfReplicaSpecs", "chief", "master", "worker")},
	{Group: kubeflowGroup, Kind: "XGBoostJob"}: {pods: trainingJob("xgbReplicaSpecs", "master")},
	{Group: kubeflowGroup, Kind: "PaddleJob"}:  {pods: trainingJob("paddleReplicaSpecs", "master")},
	{Group: kubeflowGroup, Kind: "JAXJob"}:     {pods: trainingJob("jaxReplicaSpecs", "worker")},
	{Group: kubeflowGroup, Kind: "MPIJob"}:     {pods: from(mpiJob), children: launchers},

	{Group: trainerGroup, Kind: "TrainJob"}:               {pods: from(trainJob), delegates: true, nameLabel: jobSetName},
	{Group: trainerGroup, Kind: "TrainingRuntime"}:        {},
	{Group: trainerGroup, Kind: "ClusterTrainingRuntime"}: {clusterScoped: true},

	{Group: kserveGroup, Kind: "InferenceService"}:          {pods: from(inferenceService), delegates: true, nameLabel: kserveName},
	{Group: kserveGroup, Kind: "ServingRuntime"}:            {},
	{Group: kserveGroup, Kind: "ClusterServingRuntime"}:     {clusterScoped: true},
	{Group: kserveGroup, Kind: "LLMInferenceService"}:       {pods: from(llmInferenceService), delegates: true, nameLabel: appName},
	{Group: kserveGroup, Kind: "LLMInferenceServiceConfig"}: {},

	{Group: "batch.volcano.sh", Kind: "Job"}:        {pods: from(volcanoJob)},
	{Group: "argoproj.io", Kind: "Rollout"}:         {pods: from(rollout), children: replicaSets},
	{Group: "serving.knative.dev", Kind: "Service"}: {pods: from(knativeService), delegates: true, nameLabel: knativeName},
}

// Known says whether objects of a kind are workloads or their templates, and whether they have a
// namespace.
func Known(gk schema.GroupKind) (known, namespaced bool) {
	k, known := kinds[gk]
	return known, !k.clusterScoped
}

// Kinds are those that are [Known], in no order.
func Kinds() []schema.GroupKind { return slices.Collect(maps.Keys(kinds)) }

// Groups, with their subgroups, and kinds that may name GPUs as quotas, capacities, rules or records.
var (
	harmlessGroups = []string{
		"apiextensions.k8s.io", "admissionregistration.k8s.io", "authorization.k8s.io", "autoscaling.k8s.io", "config.k8s.io",
		"coordination.k8s.io", "discovery.k8s.io", "events.k8s.io", "networking.k8s.io", "node.k8s.io", "resource.k8s.io",
		"scheduling.k8s.io", "storage.k8s.io", "autoscaling", "policy", "apportion.dev", "kueue.x-k8s.io", "scheduling.x-k8s.io", "cluster.x-k8s.io",
		"karpenter.sh", "karpenter.k8s.aws", "karpenter.azure.com", "eks.amazonaws.com", "eksctl.io", "cloud.google.com",
		"scheduling.volcano.sh", "scheduling.run.ai", "quota.openshift.io", "machine.openshift.io", "nfd.k8s-sigs.io",
		"monitoring.coreos.com", "kyverno.io", "gatekeeper.sh", "resource.nvidia.com",
	}
	harmlessKinds = []schema.GroupKind{
		{Group: "apps", Kind: "ControllerRevision"}, {Group: "nvidia.com", Kind: "ClusterPolicy"},
		{Group: kubeflowGroup, Kind: "Profile"}, {Group: "keda.sh", Kind: "ScaledObject"},
	}
)

// Harmless says whether a kind that is not [Known] is known to make no pods that need GPUs.
func Harmless(gk schema.GroupKind) bool {
	return gk.Group == "" && gk.Kind != "PodTemplate" || slices.Contains(harmlessKinds, gk) || slices.ContainsFunc(harmlessGroups, func(group string) bool {
		return gk.Group == group || strings.HasSuffix(gk.Group, "."+group)
	})
}
