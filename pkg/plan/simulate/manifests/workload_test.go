package manifests_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// shorthand makes the tables below short: GPU2 is a pod's template with two GPUs, CPU one with none.
var shorthand = strings.NewReplacer(
	"GPU1", "{spec: {containers: [{name: main, resources: {limits: {nvidia.com/gpu: 1}}}]}}",
	"GPU2", "{spec: {containers: [{name: main, resources: {limits: {nvidia.com/gpu: 2}}}]}}",
	"CPU", "{spec: {containers: [{name: main}]}}",
	"SPEC2", "{containers: [{name: main, resources: {limits: {nvidia.com/gpu: 2}}}]}",
	"ASK1", "{limits: {nvidia.com/gpu: 1}, requests: {nvidia.com/gpu: 1}}",
	"ASK2", "{limits: {nvidia.com/gpu: 2}, requests: {nvidia.com/gpu: 2}}",
	"TRAINER", "{labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}",
	"NODE", "{spec: {containers: [{name: node}]}}",
)

var apiVersions = map[string]string{
	"Pod": "v1", "ReplicationController": "v1", "Deployment": "apps/v1", "ReplicaSet": "apps/v1", "StatefulSet": "apps/v1", "Job": "batch/v1", "CronJob": "batch/v1",
	"JobSet": "jobset.x-k8s.io/v1alpha2", "LeaderWorkerSet": "leaderworkerset.x-k8s.io/v1", "Rollout": "argoproj.io/v1alpha1", "Workflow": "argoproj.io/v1alpha1",
	"RayCluster": "ray.io/v1", "RayJob": "ray.io/v1", "RayService": "ray.io/v1", "RayCronJob": "ray.io/v1",
	"PyTorchJob": "kubeflow.org/v1", "TFJob": "kubeflow.org/v1", "XGBoostJob": "kubeflow.org/v1", "PaddleJob": "kubeflow.org/v1", "JAXJob": "kubeflow.org/v1",
	"MPIJob": "kubeflow.org/v2beta1", "TrainJob": "trainer.kubeflow.org/v1alpha1", "TrainingRuntime": "trainer.kubeflow.org/v1alpha1", "ClusterTrainingRuntime": "trainer.kubeflow.org/v1alpha1",
	"InferenceService": "serving.kserve.io/v1beta1", "ServingRuntime": "serving.kserve.io/v1alpha1", "ClusterServingRuntime": "serving.kserve.io/v1alpha1",
	"LLMInferenceService": "serving.kserve.io/v1alpha2", "LLMInferenceServiceConfig": "serving.kserve.io/v1alpha2", "Widget": "example.com/v1",
}

// object writes a document. kind may begin with an apiVersion and a space, and name may go on with more metadata.
func object(kind, name, fields string) string {
	version, bare, explicit := strings.Cut(kind, " ")
	if !explicit {
		version, bare = apiVersions[kind], kind
	}
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: %s}, %s}\n", version, bare, name, shorthand.Replace(fields))
}

// madePods lists the pods that workloads stand for as "name:GPUs".
func madePods(o *manifests.Objects) string {
	var pods []string
	for _, pod := range o.Pods {
		var gpus int64
		for _, c := range pod.Spec.Containers {
			gpus += c.Resources.Requests.Name("nvidia.com/gpu", "").Value()
		}
		if pod.Status.Phase == corev1.PodPending {
			pods = append(pods, fmt.Sprintf("%s:%d", pod.Name, gpus))
		}
	}
	return strings.Join(pods, " ")
}

const rayGroups = `{headGroupSpec: {template: CPU}, workerGroupSpecs: [{groupName: g, replicas: 2, template: GPU1}]}`

var (
	torchRuntime = object("ClusterTrainingRuntime", "torch", `spec: {mlPolicy: {numNodes: 1, torch: {}}, template: {spec: {replicatedJobs: [
 {name: data, template: {spec: {template: CPU}}},
 {name: node, dependsOn: [{name: data, status: Complete}], template: {metadata: TRAINER, spec: {template: NODE}}}]}}}`)
	servingRuntime = `spec: {supportedModelFormats: [{name: vllm, autoSelect: true, priority: %d}], containers: [{name: kserve-container, resources: %s}]}`
	multiNode      = `spec: {predictor: {model: {modelFormat: {name: huggingface}%s}, workerSpec: {%s}}}`
)

func TestEachKindHasThePodsOfItsController(t *testing.T) {
	for name, test := range map[string]struct{ text, want string }{
		"ReplicationController": {object("ReplicationController", "w", "spec: {replicas: 2, template: GPU1}"), "w-0:1 w-1:1"},
		"suspended Job":         {object("Job", "w", "spec: {suspend: true, parallelism: 3, completions: 2, template: GPU1}"), "w-0:1 w-1:1"},
		"work queue that ends":  {object("Job", "w", "spec: {parallelism: 3, template: GPU1}, status: {succeeded: 1}"), ""},
		"CronJob":               {object("CronJob", "w", "spec: {suspend: true, jobTemplate: {spec: {parallelism: 2, template: GPU1}}}"), "w-0:1 w-1:1"},
		"being deleted":         {object("Deployment", `w, deletionTimestamp: "2026-01-01T00:00:00Z"`, "spec: {template: GPU1}"), ""},
		"JobSet": {
			object("JobSet", "w", "spec: {suspend: true, replicatedJobs: [{name: a, template: {spec: {template: CPU}}}, {name: b, replicas: 2, template: {spec: {parallelism: 2, completions: 5, template: GPU2}}}]}"),
			"w-a-0-0:0 w-b-0-0:2 w-b-0-1:2 w-b-1-0:2 w-b-1-1:2",
		},
		"JobSet in stages": {
			object("JobSet", "w", `spec: {replicatedJobs: [{name: serve, template: {spec: {template: GPU1}}}, {name: train, template: {spec: {template: GPU2}}},
 {name: test, dependsOn: [{name: train, status: Complete}, {name: serve, status: Ready}], template: {spec: {template: GPU1}}}]}`),
			"w-serve-0-0:1 w-train-0-0:2",
		},
		"finished JobSet":         {object("JobSet", "w", `spec: {replicatedJobs: [{name: a, template: {spec: {template: GPU1}}}]}, status: {conditions: [{type: Completed, status: "True"}]}`), ""},
		"LeaderWorkerSet":         {object("LeaderWorkerSet", "w", "spec: {replicas: 2, leaderWorkerTemplate: {size: 3, leaderTemplate: CPU, workerTemplate: GPU2}}"), "w-0:0 w-1:0 w-0-1:2 w-0-2:2 w-1-1:2 w-1-2:2"},
		"leader is like a worker": {object("LeaderWorkerSet", "w", "spec: {leaderWorkerTemplate: {workerTemplate: GPU2}}"), "w-0:2"},
		"RayCluster": {
			object("RayCluster", "w", `spec: {headGroupSpec: {template: GPU1}, workerGroupSpecs: [{groupName: min, minReplicas: 1, template: GPU1},
 {groupName: max, replicas: 9, maxReplicas: 1, numOfHosts: 2, template: GPU2}, {groupName: none, maxReplicas: 5, template: GPU1}]}`),
			"w-head:1 w-min-worker-0:1 w-max-worker-0:2 w-max-worker-1:2",
		},
		"RayJob":         {object("RayJob", "w", "spec: {suspend: true, rayClusterSpec: "+rayGroups+"}"), "w-head:0 w-g-worker-0:1 w-g-worker-1:1 w-submitter:0"},
		"RayJob by HTTP": {object("RayJob", "w", "spec: {submissionMode: HTTPMode, rayClusterSpec: "+rayGroups+"}"), "w-head:0 w-g-worker-0:1 w-g-worker-1:1"},
		"RayCronJob":     {object("RayCronJob", "w", "spec: {jobTemplate: {submissionMode: SidecarMode, rayClusterSpec: "+rayGroups+"}}"), "w-head:0 w-g-worker-0:1 w-g-worker-1:1"},
		"RayService":     {object("RayService", "w", "spec: {rayClusterConfig: "+rayGroups+"}"), "w-head:0 w-g-worker-0:1 w-g-worker-1:1"},
		"PyTorchJob":     {object("PyTorchJob", "w", "spec: {runPolicy: {suspend: true}, pytorchReplicaSpecs: {Master: {template: GPU1}, Worker: {replicas: 2, template: GPU2}}}"), "w-master-0:1 w-worker-0:2 w-worker-1:2"},
		"TFJob":          {object("TFJob", "w", "spec: {tfReplicaSpecs: {PS: {template: CPU}, worker: {template: GPU1}}}"), "w-ps-0:0 w-worker-0:1"},
		"XGBoostJob":     {object("XGBoostJob", "w", "spec: {xgbReplicaSpecs: {Master: {template: GPU1}}}"), "w-master-0:1"},
		"PaddleJob":      {object("PaddleJob", "w", "spec: {paddleReplicaSpecs: {Worker: {template: GPU1}}}"), "w-worker-0:1"},
		"JAXJob":         {object("JAXJob", "w", "spec: {jaxReplicaSpecs: {Worker: {replicas: 2, template: GPU1}}}"), "w-worker-0:1 w-worker-1:1"},
		"MPIJob":         {object("MPIJob", "w", "spec: {mpiReplicaSpecs: {Launcher: {template: CPU}, Worker: {replicas: 2, template: GPU2}}}"), "w-launcher:0 w-worker-0:2 w-worker-1:2"},
		"MPIJob v1":      {object("kubeflow.org/v1 MPIJob", "w", "spec: {mpiReplicaSpecs: {Launcher: {template: GPU1}, Worker: {template: GPU2}}}"), "w-launcher:1"},
		"TrainJob":       {object("TrainJob", "w", "spec: {runtimeRef: {name: torch}, trainer: {numNodes: 2, resourcesPerNode: ASK2}}") + torchRuntime, "w-node-0-0:2 w-node-0-1:2"},
		"TrainJob with a patch": {
			torchRuntime + object("TrainJob", "w", `spec: {runtimeRef: {name: torch}, runtimePatches: [{trainingRuntimeSpec: {template: {spec: {replicatedJobs: [
 {name: node, template: {spec: {template: {spec: {containers: [{name: node, resources: ASK1}]}}}}}]}}}}]}`),
			"w-node-0-0:1",
		},
		"TrainJob with MPI": {
			object("TrainingRuntime", "mpi", `spec: {mlPolicy: {numNodes: 1, mpi: {runLauncherAsNode: true}}, template: {spec: {replicatedJobs: [
 {name: launcher, template: {metadata: TRAINER, spec: {template: NODE}}}, {name: node, template: {spec: {template: NODE}}}]}}}`) +
				object("TrainJob", "w", "spec: {runtimeRef: {name: mpi, kind: TrainingRuntime}, trainer: {numNodes: 3, resourcesPerNode: ASK1}}"),
			"w-launcher-0-0:1 w-node-0-0:1 w-node-0-1:1",
		},
		"InferenceService": {
			object("InferenceService", "w", "spec: {predictor: {minReplicas: 2, model: {modelFormat: {name: vllm}, resources: ASK1}}, transformer: {minReplicas: 0, containers: [{name: t}]}}"),
			"w-predictor-0:1 w-predictor-1:1 w-transformer-0:0",
		},
		"model by its format": {object("InferenceService", "w", "spec: {predictor: {triton: {resources: ASK2}}}"), "w-predictor-0:2"},
		"stopped":             {object("InferenceService", `w, annotations: {serving.kserve.io/stop: "true"}`, "spec: {predictor: SPEC2}"), ""},
		"GPUs of the runtime with the highest priority": {
			object("ClusterServingRuntime", "a", fmt.Sprintf(servingRuntime, 1, "{}")) + object("ClusterServingRuntime", "b", fmt.Sprintf(servingRuntime, 2, "ASK2")) +
				object("InferenceService", "w", "spec: {predictor: {model: {modelFormat: {name: vllm}}}}") +
				object("InferenceService", "x", "spec: {predictor: {model: {runtime: b, resources: ASK1}}}"),
			"w-predictor-0:2 x-predictor-0:1",
		},
		"workers with one GPU each": {
			object("InferenceService", "w", fmt.Sprintf(multiNode, "", "pipelineParallelSize: 3")), "w-predictor-worker-0:1 w-predictor-worker-1:1 w-predictor-0:1",
		},
		"the head takes the rest": {
			object("InferenceService", "w", fmt.Sprintf(multiNode, "", "tensorParallelSize: 5, containers: [{name: worker-container, resources: ASK2}]")),
			"w-predictor-worker-0:2 w-predictor-worker-1:2 w-predictor-0:1",
		},
		"only the head asks": {object("InferenceService", "w", fmt.Sprintf(multiNode, ", resources: ASK2", "tensorParallelSize: 3")), "w-predictor-worker-0:1 w-predictor-0:2"},
		"workers without Ray": {
			object("ServingRuntime", "mp", "spec: {annotations: {multinode/executor-backend: mp}, workerSpec: {pipelineParallelSize: 2}}") +
				object("InferenceService", "w", fmt.Sprintf(multiNode, ", runtime: mp", "tensorParallelSize: 4")),
			"w-predictor-worker-0:4 w-predictor-0:4",
		},
		"LLMInferenceService": {
			object("LLMInferenceServiceConfig", "base, namespace: kserve", "spec: {replicas: 5, template: SPEC2}") +
				object("LLMInferenceService", "w", "spec: {baseRefs: [{name: base}], replicas: 1, prefill: {parallelism: {data: 4, dataLocal: 2}, template: SPEC2, worker: SPEC2}}"),
			"w-kserve-0:2 w-kserve-mn-prefill-0:2 w-kserve-mn-prefill-0-1:2",
		},
		"Volcano beside a Job": {
			object("batch.volcano.sh/v1alpha1 Job", "w", "spec: {tasks: [{name: t, replicas: 2, template: GPU1}]}") + object("Job", "w", "spec: {template: GPU2}"), "w-t-0:1 w-t-1:1 w-0:2",
		},
		"Rollout": {object("Rollout", "w", "spec: {replicas: 2, template: GPU1}"), "w-0:1 w-1:1"},
		"Rollout that scales a Deployment down": {
			object("Deployment", "d", "spec: {template: GPU2}") + object("Rollout", "w", "spec: {workloadRef: {kind: Deployment, name: d, scaleDown: onsuccess}}"), "w-0:2",
		},
		"Knative": {
			object("serving.knative.dev/v1 Service", "w", `spec: {template: {metadata: {annotations: {autoscaling.knative.dev/min-scale: "2"}}, spec: SPEC2}}`), "w-0:2 w-1:2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := mustLoad(t, test.text)
			if got := madePods(o); got != test.want || len(o.Unplanned) > 0 {
				t.Errorf("pods %q, want %q; unplanned: %v", got, test.want, o.Unplanned)
			}
		})
	}
}

func TestPodsHaveTheLabelsOfTheirControllers(t *testing.T) {
	for _, test := range []struct{ text, pod, want string }{
		{object("Job", "w, uid: u", "spec: {completionMode: Indexed, parallelism: 2, completions: 2, template: CPU}"), "w-1",
			"job-name=w batch.kubernetes.io/job-name=w controller-uid=u batch.kubernetes.io/controller-uid=u batch.kubernetes.io/job-completion-index=1"},
		{object("Job", "w", "spec: {manualSelector: true, template: CPU}"), "w-0", "job-name= batch.kubernetes.io/job-completion-index="},
		{object("StatefulSet", "w", "spec: {ordinals: {start: 3}, template: CPU}"), "w-3", "statefulset.kubernetes.io/pod-name=w-3 apps.kubernetes.io/pod-index=3 controller-revision-hash=*"},
		{object("Deployment", "w", "spec: {template: CPU}"), "w-0", "pod-template-hash=*"},
		{object("JobSet", "w", "spec: {replicatedJobs: [{name: a}, {name: b, replicas: 2, template: {spec: {parallelism: 2}}}]}"), "w-b-1-1",
			"jobset.sigs.k8s.io/jobset-name=w jobset.sigs.k8s.io/replicatedjob-name=b jobset.sigs.k8s.io/job-index=1 jobset.sigs.k8s.io/job-global-index=2 " +
				"jobset.sigs.k8s.io/global-replicas=3 jobset.sigs.k8s.io/job-key=* job-name=w-b-1 batch.kubernetes.io/job-completion-index=1"},
		{object("LeaderWorkerSet", "w", "spec: {replicas: 2, leaderWorkerTemplate: {size: 5, subGroupPolicy: {subGroupSize: 2}}}"), "w-1-2",
			"leaderworkerset.sigs.k8s.io/name=w leaderworkerset.sigs.k8s.io/group-index=1 leaderworkerset.sigs.k8s.io/worker-index=2 leaderworkerset.sigs.k8s.io/subgroup-index=0 " +
				"leaderworkerset.sigs.k8s.io/group-key=* statefulset.kubernetes.io/pod-name=w-1-2"},
		{object("RayCluster", "w", "spec: "+rayGroups), "w-g-worker-1", "ray.io/cluster=w ray.io/node-type=worker ray.io/group=g ray.io/is-ray-node=yes ray.io/identifier=w-worker"},
		{object("RayCluster", "w", "spec: "+rayGroups), "w-head", "ray.io/node-type=head ray.io/group=headgroup"},
		{object("PyTorchJob", "w", "spec: {pytorchReplicaSpecs: {Master: {}, Worker: {}}}"), "w-worker-0",
			"training.kubeflow.org/job-name=w training.kubeflow.org/replica-type=worker training.kubeflow.org/replica-index=0 training.kubeflow.org/job-role= training.kubeflow.org/operator-name=pytorchjob-controller"},
		{object("PyTorchJob", "w", "spec: {pytorchReplicaSpecs: {Worker: {}}}"), "w-worker-0", "training.kubeflow.org/job-role=master"},
		{object("MPIJob", "w", "spec: {runLauncherAsWorker: true, mpiReplicaSpecs: {Worker: {replicas: 1}}}"), "w-worker-0",
			"training.kubeflow.org/job-role=worker training.kubeflow.org/replica-index=1 training.kubeflow.org/operator-name=mpi-operator"},
		{object("InferenceService", "w, labels: {team: a}", "spec: {predictor: SPEC2}"), "w-predictor-0", "serving.kserve.io/inferenceservice=w component=predictor team=a"},
	} {
		pods := mustLoad(t, test.text).Pods
		i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.Name == test.pod })
		if i < 0 {
			t.Fatalf("there is no pod %s of %s", test.pod, test.text)
		}
		for label := range strings.FieldsSeq(test.want) {
			key, want, _ := strings.Cut(label, "=")
			if got := pods[i].Labels[key]; got != want && (want != "*" || got == "") {
				t.Errorf("%s: %s is %q, want %q", test.text, key, got, want)
			}
		}
	}
}

// of is the metadata of an object in a cluster, which the owner made.
func of(name, ownerKind, owner, labels string) string {
	return fmt.Sprintf("%s, uid: %[1]s, labels: {%s}, ownerReferences: [{apiVersion: %s, kind: %s, name: %s, uid: u, controller: true}]", name, labels, apiVersions[ownerKind], ownerKind, owner)
}

func running(name, ownerKind, owner, labels string) string {
	return object("Pod", of(name, ownerKind, owner, labels), "status: {phase: Running}")
}

func TestPodsThatControllersHaveMadeCountOnce(t *testing.T) {
	const (
		worker  = "ray.io/node-type: worker, ray.io/group: g"
		head    = "ray.io/node-type: head, ray.io/group: headgroup"
		leader  = `leaderworkerset.sigs.k8s.io/name: w, leaderworkerset.sigs.k8s.io/worker-index: "0"`
		follows = `leaderworkerset.sigs.k8s.io/name: w, leaderworkerset.sigs.k8s.io/worker-index: "1"`
	)
	cron := object("CronJob", "w", "spec: {jobTemplate: {spec: {parallelism: 2, template: GPU1}}}")
	for name, test := range map[string]struct{ text, want string }{
		"Deployment without its ReplicaSet": {object("Deployment", "w", "spec: {replicas: 2, template: GPU1}") + running("w-7f9-a", "ReplicaSet", "w-7f9", ""), "w-0:1"},
		"StatefulSet with a gap": {
			object("StatefulSet", "w", "spec: {replicas: 3, template: GPU1}") + running("w-0", "StatefulSet", "w", "") + running("w-2", "StatefulSet", "w", ""), "w-1:1",
		},
		"CronJob that runs":       {cron + object("Job", of("w-29", "CronJob", "w", ""), "spec: {parallelism: 2, template: GPU1}") + running("w-29-a", "Job", "w-29", ""), "w-29-0:1"},
		"CronJob without its Job": {cron + running("w-29-a", "Job", "w-29", "") + running("w-29-b", "Job", "w-29", ""), ""},
		"CronJob between runs":    {cron + object("Job", of("w-29", "CronJob", "w", ""), `spec: {template: GPU1}, status: {conditions: [{type: Complete, status: "True"}]}`), "w-0:1 w-1:1"},
		"JobSet without its Jobs": {
			object("JobSet", "w", "spec: {replicatedJobs: [{name: a, template: {spec: {parallelism: 2, template: GPU1}}}]}") +
				running("w-a-0-0-xyzzy", "Job", "w-a-0", "jobset.sigs.k8s.io/jobset-name: w, jobset.sigs.k8s.io/replicatedjob-name: a"),
			"w-a-0-1:1",
		},
		"TrainJob without its runtime, but with its Job": {
			object("TrainJob", "w", "spec: {runtimeRef: {name: torch}}") + object("Job", of("w-node-0", "JobSet", "w", "jobset.sigs.k8s.io/jobset-name: w"), "spec: {template: GPU2}"),
			"w-node-0-0:2",
		},
		"LeaderWorkerSet": {
			object("LeaderWorkerSet", "w", "spec: {replicas: 2, leaderWorkerTemplate: {size: 2, workerTemplate: GPU1}}") +
				object("StatefulSet", of("w", "LeaderWorkerSet", "w", ""), "spec: {replicas: 2, template: GPU1}") + running("w-0", "StatefulSet", "w", leader) +
				object("StatefulSet", of("w-0", "Pod", "w-0", "leaderworkerset.sigs.k8s.io/name: w"), "spec: {template: GPU1}") + running("w-0-1", "StatefulSet", "w-0", follows),
			"w-1:1 w-1-1:1",
		},
		"RayService whose cluster has grown": {
			object("RayService", "w", "spec: {rayClusterConfig: {headGroupSpec: {template: CPU}}}") + object("RayCluster", of("w-abcde", "RayService", "w", ""), "spec: "+rayGroups) +
				running("h", "RayCluster", "w-abcde", head) + running("a", "RayCluster", "w-abcde", worker),
			"w-abcde-g-worker-0:1",
		},
		"RayJob without its cluster": {
			object("RayJob", "w", "spec: {rayClusterSpec: "+rayGroups+"}") + running("s", "Job", "w", "") + running("h", "RayCluster", "w-raycluster-abcde", head) +
				running("a", "RayCluster", "w-raycluster-abcde", worker) + running("b", "RayCluster", "w-raycluster-abcde", worker),
			"",
		},
		"PyTorchJob with a worker that is done": {
			object("PyTorchJob", "w", "spec: {pytorchReplicaSpecs: {Worker: {replicas: 2, template: GPU1}}}") +
				object("Pod", of("w-worker-0", "PyTorchJob", "w", "training.kubeflow.org/replica-type: worker"), "status: {phase: Succeeded}"),
			"w-worker-1:1",
		},
		"MPIJob and its launcher's Job": {
			object("MPIJob", "w", "spec: {mpiReplicaSpecs: {Launcher: {template: CPU}, Worker: {replicas: 1, template: GPU1}}}") +
				object("Job", of("w-launcher", "MPIJob", "w", ""), "spec: {template: CPU}") + running("l", "Job", "w-launcher", "training.kubeflow.org/job-role: launcher"),
			"w-worker-0:1",
		},
		"InferenceService that is scaled to zero": {
			object("InferenceService", "w", "spec: {predictor: SPEC2}") +
				object("Deployment", of("d", "Widget", "revision", "serving.kserve.io/inferenceservice: w"), "spec: {replicas: 0, template: GPU2}"),
			"",
		},
		"unknown kind that has made its workload": {object("Widget", "w", "spec: SPEC2") + object("StatefulSet", of("w", "Widget", "w", ""), "spec: {template: GPU2}"), "w-0:2"},
		"its own owner": {object("Deployment", of("w", "Deployment", "w", ""), "spec: {template: GPU1}"), "w-0:1"},
	} {
		t.Run(name, func(t *testing.T) {
			o := mustLoad(t, test.text)
			if got := madePods(o); got != test.want || len(o.Unplanned) > 0 {
				t.Errorf("pods %q, want %q; unplanned: %v", got, test.want, o.Unplanned)
			}
		})
	}
}

func TestAMissingReplicaHasTheHashOfTheOthers(t *testing.T) {
	o := mustLoad(t, object("Deployment", "w", "spec: {replicas: 2, template: GPU1}")+running("a", "ReplicaSet", "w-7f9", "pod-template-hash: 7f9"))
	if len(o.Pods) != 2 || o.Pods[1].Labels["pod-template-hash"] != "7f9" {
		t.Errorf("%v", o.Pods)
	}
}

func TestWhatAsksForGPUsAndIsNotPlannedIsNamed(t *testing.T) {
	unknown := func(kind, version string) string {
		return `, but the planner does not know the kind "` + kind + `" with the apiVersion "` + version + `": check the spelling of both, or specify its pods as Pods`
	}
	workflow := unknown("Workflow", "argoproj.io/v1alpha1")
	widget := unknown("Widget", "example.com/v1")
	class := object("resource.k8s.io/v1 DeviceClass", "c", "spec: {extendedResourceName: example.com/card}")
	for text, want := range map[string]string{
		object("Workflow", "w", "spec: {templates: [{container: {resources: ASK1}}]}"):                                                 "it asks for nvidia.com/gpu" + workflow,
		object("Workflow", "w", `spec: {podSpecPatch: '{"containers": [{"resources": {"limits": {"nvidia.com/gpu": "{{n}}"}}}]}'}`):    "it asks for nvidia.com/gpu" + workflow,
		object("Widget", "w", "spec: {resources: {nvidia.com/mig-1g.10gb: 1}}"):                                                        "it asks for nvidia.com/mig-1g.10gb" + widget,
		object("Widget", "w", "spec: {limits: {deviceclass.resource.kubernetes.io/c: 1}}"):                                             "it asks for deviceclass.resource.kubernetes.io/c" + widget,
		object("Widget", "w", "spec: {limits: {example.com/card: 1}}") + class:                                                         "it asks for example.com/card" + widget,
		object("Widget", "w", `spec: {resources: {limits: {gpu: "1"}}}`):                                                               "it asks for gpu" + widget,
		object("Widget", "w", "spec: {resourceClaims: [{name: g, resourceClaimTemplateName: t}]}"):                                     "it asks for a claim" + widget,
		object("sparkoperator.k8s.io/v1beta2 SparkApplication", "w", "spec: {executor: {gpu: {name: nvidia.com/gpu, quantity: 1}}}"):   "it asks for nvidia.com/gpu" + unknown("SparkApplication", "sparkoperator.k8s.io/v1beta2"),
		object("apps.kruise.io/v1beta1 StatefulSet", "w", "spec: {template: GPU1}"):                                                    "it asks for nvidia.com/gpu" + unknown("StatefulSet", "apps.kruise.io/v1beta1"),
		object("apps.k8s.io/v1 Deployment", "w", "spec: {template: GPU1}"):                                                             "it asks for nvidia.com/gpu" + unknown("Deployment", "apps.k8s.io/v1"),
		object("apps/v1 Deplyomnt", "w", "spec: {template: GPU1}"):                                                                     "it asks for nvidia.com/gpu" + unknown("Deplyomnt", "apps/v1"),
		object("TrainJob", "w", "spec: {runtimeRef: {name: torch}}"):                                                                   "its pods depend on ClusterTrainingRuntime torch, which is not among the files: add it",
		object("Rollout", "w", "spec: {workloadRef: {kind: Deployment, name: d}}"):                                                     "its pods depend on Deployment d, which is not among the files: add it",
		object("LLMInferenceService", "w, annotations: {serving.kserve.io/exp-dra-device-class: c}", "spec: {}"):                       "its claims come from experimental annotations: specify resourceClaims in its template instead",
		object("ServingRuntime", "w", "spec: SPEC2"):                                                                                   "it asks for nvidia.com/gpu, but no workload among the files uses it: add one",
		object("RayCluster", "w", "spec: {workerGroupSpec: [{replicas: 1, template: GPU1}]}"):                                          "it asks for nvidia.com/gpu, but no container of its pods does: check the names and the indentation of its fields",
		object("Widget", "w", "spec: {limits: {example.com/card: 1, nvidia.com/gpu: 0}}"):                                              "",
		object("Widget", "w", `spec: {nodeSelector: {nvidia.com/gpu: "true"}, tolerations: [{key: nvidia.com/gpu}]}`):                  "",
		object("Workflow", "w", "spec: SPEC2, status: {phase: Succeeded}"):                                                             "",
		object("ServingRuntime", "w, uid: u", "spec: SPEC2"):                                                                           "",
		object("v1 LimitRange", "w", "spec: {limits: [{max: {nvidia.com/gpu: 8}}]}"):                                                   "",
		object("v1 ConfigMap", "w", `data: {pod: "nvidia.com/gpu: 1"}`):                                                                "",
		object("kueue.x-k8s.io/v1beta1 ClusterQueue", "w", "spec: {resources: [{name: nvidia.com/gpu, nominalQuota: 8}]}"):             "",
		object("karpenter.sh/v1 NodePool", "w", "spec: {limits: {nvidia.com/gpu: 8}}"):                                                 "",
		object("scheduling.volcano.sh/v1beta1 Queue", "w", "spec: {capability: {nvidia.com/gpu: 8}}"):                                  "",
		object("autoscaling/v2 HorizontalPodAutoscaler", "w", "spec: {metrics: [{type: Resource, resource: {name: nvidia.com/gpu}}]}"): "",
	} {
		o := mustLoad(t, text+object("v1 Pod", "p", "spec: {}")) // Without a pod, every unknown object counts.
		var got string
		for _, u := range o.Unplanned {
			got += u.Reason
		}
		if got != want || (len(o.Ignored) == 1) != (want == "") {
			t.Errorf("%s: %q, want %q; ignored: %v", text, got, want, o.Ignored)
		}
	}
}

func TestTheClassesOfAClusterCountForWhatIsNotPlanned(t *testing.T) {
	o := mustLoad(t, object("Widget", "w", "spec: {limits: {example.com/card: 1}}"))
	o.MergeInto(&simulate.Input{Classes: []*resourceapi.DeviceClass{
		{Name: "c", Spec: resourceapi.DeviceClassSpec{ExtendedResourceName: new("example.com/card")}},
	}})
	if len(o.Unplanned) != 1 || len(o.Ignored) != 0 {
		t.Errorf("unplanned: %v, ignored: %v", o.Unplanned, o.Ignored)
	}
}

func TestGPUsWithoutPodsAreWarnedOf(t *testing.T) {
	o := mustLoad(t, object("Deployment", "d", "spec: {replicas: 0, template: GPU1}")+object("Deployment", "cpu", "spec: {replicas: 0, template: CPU}")+
		object("RayCluster", "r", "spec: {workerGroupSpecs: [{groupName: g, maxReplicas: 4, template: GPU1}]}")+
		object("InferenceService", "i", "spec: {predictor: {model: {runtime: mine}}}")+
		object("JobSet", "j", "spec: {replicatedJobs: [{name: a, template: {spec: {template: GPU1}}}, {name: b, dependsOn: [{name: a, status: Complete}], template: {spec: {template: GPU2}}}]}"))
	want := []string{
		"Deployment team-a/d: it has no pods now, so no devices are planned for it",
		"RayCluster team-a/r: no devices are planned for workloads that have no pods now: g",
		"InferenceService team-a/i: its runtime mine is not among the files, so what that adds to its pods is not counted",
		"JobSet team-a/j: its largest stage is planned, without the jobs that run before or after that: a",
	}
	if diff := cmp.Diff(want, o.Warnings()); diff != "" {
		t.Error(diff)
	}
}

func TestFaultyWorkloadsAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		object("RayCluster", "w", "spec: {workerGroupSpecs: [{replicas: -1}]}"):                                                      "specify 0 or more",
		object("LeaderWorkerSet", "w", "spec: {leaderWorkerTemplate: {size: 0}}"):                                                    "LeaderWorkerSet w: size is 0",
		object("LeaderWorkerSet", "w", "spec: {replicas: 1000, leaderWorkerTemplate: {size: 2000000001}}"):                           "2000000000000 pods",
		object("JobSet", "w", "spec: {replicatedJobs: [{name: a, replicas: 2000000000, template: {spec: {parallelism: 2000000}}}]}"): "4000000000000000 pods",
		object("JobSet", "w", "spec: {replicatedJobs: [{name: a}, {name: a}]}"):                                                      "two of its pods would be named w-a-0-0",
		object("TFJob", "w", "spec: {tfReplicaSpecs: {Worker: {replicas: many}}}"):                                                   "TFJob w: spec.tfReplicaSpecs: ",
		object("TFJob", "w", `spec: {tfReplicaSpecs: {Worker: {template: {spec: {overhead: {cpu: "1e-2000000000"}}}}}}`):             "TFJob w: ",
		object("TrainJob", "w", "spec: {runtimeRef: {name: r}}") + object("ClusterTrainingRuntime", "r", "spec: {mlPolicy: 1}"):      "TrainJob w: ClusterTrainingRuntime r in in.yaml",
		object("RayJob", "w", "spec: {}") + object("RayJob", "w", "spec: {suspend: true}"):                                           "appears twice",
	} {
		if _, err := load(t, text, manifests.Options{Namespace: "a"}); err == nil || !strings.HasPrefix(err.Error(), "in.yaml, document ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestRequestsOfAPodWithLimitsOfItsOwn(t *testing.T) {
	for spec, want := range map[string]string{
		"{resources: {limits: {cpu: 30, memory: 8Gi}}, containers: [{name: c}]}":                                                               "30 8Gi 0",
		"{resources: {limits: {cpu: 30}, requests: {cpu: 2}}, containers: [{name: c}]}":                                                        "2 0 0",
		"{resources: {limits: {cpu: 30}}, containers: [{name: c, resources: {limits: {cpu: 1}}}, {name: d, resources: {limits: {cpu: 2}}}]}":   "3 0 0",
		"{resources: {limits: {cpu: 1, hugepages-2Mi: 8Mi}}, containers: [{name: c, resources: {limits: {memory: 1Gi, hugepages-2Mi: 2Mi}}}]}": "1 1Gi 8Mi",
	} {
		pods := mustLoad(t, object("Deployment", "w", "spec: {replicas: 2, template: {spec: "+spec+"}}")).Pods
		for _, pod := range pods {
			r := pod.Spec.Resources.Requests
			if got := fmt.Sprint(r.Cpu(), r.Memory(), r.Name("hugepages-2Mi", "")); got != want || len(pods) != 2 {
				t.Errorf("%s: %s, want %s", spec, got, want)
			}
		}
	}
}
