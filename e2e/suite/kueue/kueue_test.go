package kueue

import (
	"context"
	"fmt"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/preempting"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// The resources of the manual's ClusterQueue. Its quotas are 2, 2, 80Gi and 40Gi.
const (
	gpus            = "nvidia.com/gpu"
	smallPartitions = "nvidia.com/mig-1g.10gb"
	partitionMemory = "apportion.dev/partition-memory"
	shareMemory     = "apportion.dev/share-memory"
)

func TestKueue(t *testing.T) {
	if testing.Short() {
		t.Skip("needs minutes to build Kueue; make e2e-long runs it")
	}
	r := start(t)
	for _, scenario := range []struct {
		name string
		run  func(rig)
	}{
		{"jobs with the extended resource and with claims share a quota on GPUs", quotaOnGPUs},
		{"on a full cluster a partition job queues until room comes", fullCluster},
		{"where partitions are withdrawn only a profile's class queues", withdrawnPartitions},
		{"a quota on memory holds back a share", quotaOnShares},
		{"requests in limits have one quota of memory", oneQuotaOfMemory},
		{"a job beside a LimitRange gets one share", besideALimitRange},
		{"a pod of the default queue gets its translated count", countInDefaultQueue},
		{"an urgent pod preempts a job's, and the job goes on afterwards", besidePreemption},
		{"a job with a channel of a ComputeDomain is admitted", channel},
		{"some claims are refused", refusedClaims},
		{"the extended class is charged as GPUs", extendedClass},
	} {
		passed := t.Run(scenario.name, func(t *testing.T) {
			r := r
			r.T = t
			scenario.run(r)
			r.idle()
		})
		if !passed {
			return // Its jobs would be in the way of the others.
		}
	}
}

func quotaOnGPUs(r rig) {
	r.submit("unchanged", 1, limited(gpus))
	r.runs("unchanged", gpus, "1")
	r.submit("claim", 1, r.claiming(workload.WholeOf("")))
	r.runs("claim", gpus, "1")
	r.submit("third", 1, limited(gpus))
	r.queued("third", gpus)

	r.finish("claim")
	r.runs("third", gpus, "1")
	r.finish("unchanged", "third")
}

// nvidia-smi gives an H100's 3g.40gb 39.5 GiB, and its 1g.10gb 9.75 GiB.
func fullCluster(r rig) {
	r.submit("whole", 1, limited(gpus))
	r.runs("whole", gpus, "1")
	r.submit("halves", 2, r.claiming(workload.PartitionOf("3g.40gb", "true")))
	r.runs("halves", partitionMemory, "79Gi")
	r.install(r.installed)

	r.submit("small", 1, r.claiming(workload.PartitionOf("1g.10gb", "true")))
	r.queued("small", partitionMemory)

	r.finish("halves")
	r.runs("small", partitionMemory, "9984Mi")
	r.finish("whole", "small")
}

func withdrawnPartitions(r rig) {
	r.submit("both", 2, limited(gpus))
	r.runs("both", gpus, "2")
	r.install(render(r.T, []byte("{}")))

	r.submit("by-selector", 1, r.claiming(workload.PartitionOf("1g.10gb", "true")))
	r.waits("by-selector", "insufficient matching devices")
	r.submit("by-resource", 2, limited(smallPartitions))
	pods := r.admitted("by-resource", smallPartitions, "2")
	r.submit("by-class", 1, r.claiming(workload.Wanted("mig-1g.10gb."+workload.Driver, "")))
	r.queued("by-class", smallPartitions)

	r.finish("both")
	r.install(r.installed)
	r.bound("by-resource", pods)
	r.runs("by-selector", partitionMemory, "9984Mi")
	r.finish("by-resource")
	r.runs("by-class", smallPartitions, "1")
	r.finish("by-selector", "by-class")
}

// The node has room for all of these shares at once.
func quotaOnShares(r rig) {
	r.apply(documented(r.T, "kueue-job.yaml"))
	r.runs("tune", shareMemory, "30Gi")
	r.submit("too-much", 1, r.claiming(workload.Wanted(shareClass, "", "memory", "11Gi")))
	r.queued("too-much", shareMemory)
	r.submit("the-rest", 2, r.claiming(workload.Wanted(shareClass, "", "memory", "5Gi")))
	r.runs("the-rest", shareMemory, "10Gi")
	r.submit("no-amount", 1, r.claiming(workload.Wanted(shareClass, "")))
	r.waits("no-amount", "81559Mi") // all of an H100

	r.finish("tune")
	r.runs("too-much", shareMemory, "11Gi")
	r.finish("too-much", "the-rest")
}

func besidePreemption(r rig) {
	preempting.Start(r.T, r.central)
	pod := r.claiming(workload.WholeOf(""))
	pod.Spec.TerminationGracePeriodSeconds = new(int64(0)) // No kubelet would end it.
	r.submit("training", 2, pod)
	r.runs("training", gpus, "2")
	// Kueue decides about this one, whatever its priority.
	queued := limited(gpus)
	queued.Spec.PriorityClassName = preempting.Class
	r.submit("next", 1, queued)
	r.queued("next", gpus)

	pod.Name, pod.Spec.PriorityClassName = "urgent", preempting.Class
	pods := r.client.CoreV1().Pods(namespace)
	_, err := pods.Create(r.Context(), pod, metav1.CreateOptions{})
	must(r.T, err)
	r.until("the urgent pod is bound", func(ctx context.Context) error {
		pod, err := pods.Get(ctx, "urgent", metav1.GetOptions{})
		if err == nil && pod.Spec.NodeName == "" {
			return fmt.Errorf("it has %v", pod.Status.Conditions)
		}
		return err
	})
	must(r.T, pods.Delete(r.Context(), "urgent", metav1.DeleteOptions{}))
	r.runs("training", gpus, "2")
	evicted, err := r.client.CoreV1().Events(namespace).List(r.Context(), metav1.ListOptions{FieldSelector: "reason=Preempted,involvedObject.kind=Pod"})
	if must(r.T, err); len(evicted.Items) != 1 {
		r.Errorf("%d pods were evicted, want one", len(evicted.Items))
	}
	r.finish("training")
	r.runs("next", gpus, "1")
	r.finish("next")
}

func refusedClaims(r rig) {
	r.submit("first-available", 1, r.claimingAny(resourceapi.DeviceRequest{
		Name: "gpu", FirstAvailable: []resourceapi.DeviceSubRequest{workload.Alternative("whole", workload.WholeOf(""))},
	}))
	r.waits("first-available", "FirstAvailable device selection is not supported")
	r.submit("all", 1, r.claiming(resourceapi.ExactDeviceRequest{DeviceClassName: workload.GPUClass, AllocationMode: resourceapi.DeviceAllocationModeAll}))
	r.waits("all", "AllocationMode 'All' is not supported")
	r.submit("named", 1, workload.UsesClaim("", "shared"))
	r.waits("named", "does not support use of resource claims")
}

func extendedClass(r rig) {
	moved := render(r.T, []byte("deviceClasses: {extended: {enabled: true}}"))
	if class := moved.class("extended." + workload.Driver); class == nil || class.Spec.ExtendedResourceName == nil {
		r.Fatalf("the class that should serve %s is %v", gpus, class)
	}
	r.install(moved)
	r.submit("moved", 1, limited(gpus))
	r.runs("moved", gpus, "1")
	r.finish("moved")
}

func channel(r rig) {
	_, err := r.client.ResourceV1().DeviceClasses().Create(r.Context(), computedomain.DeviceClass(), metav1.CreateOptions{})
	must(r.T, err)
	must(r.T, workload.PublishChannel(r.Context(), r.client, nodeName))
	must(r.T, workload.CreateChannelTemplate(r.Context(), r.client, namespace, "rack"))
	r.submit("ranks", 2, workload.UsesTemplate("", "rack"))
	r.runs("ranks", "apportion.dev/channel", "2")
	r.finish("ranks")
}
