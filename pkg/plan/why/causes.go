package why

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/kubescheduler"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
	"apportion.dev/apportion/pkg/util/kubebugs"
)

// Doubt says why a pending pod may not be bound even where it has room; empty if nothing is known. The
// planner's own doubt comes first. The answer can name the namespaces of the input's pods, and no others.
func Doubt(pod *corev1.Pod, e *simulate.Explanation, in *simulate.Input, now time.Time) string {
	if e.Doubt != "" || e.Reason != "" {
		return e.Doubt
	}

	if dead := deadHolders(pod.Namespace, in, now); dead != "" && pod.Spec.NodeName == "" {
		return dead
	}

	// Volcano and KAI can place pods with claims, and have advice of their own.
	if cause := awaitedRetry(pod, in, now); cause != "" || !e.Fits() || kubescheduler.Needs(pod) != "" {
		return cause
	}
	return cmp.Or(OwnScheduler(pod, in), lostResource(pod, e.SchedulerMessage, in, now))
}

// deadHolders is empty unless a dead node takes room in a quota of the namespace.
func deadHolders(namespace string, in *simulate.Input, now time.Time) string {
	holders := kubebugs.AbandonedPods{}
	for _, other := range in.Pods {
		if other.Namespace == namespace {
			holders.Add(other, now)
		}
	}
	return strings.Join(holders.Advice(in.Quotas, in.Nodes, "kubectl"), ". ")
}

// OwnScheduler names a pod's scheduler as the likely cause. It is empty for kube-scheduler.
func OwnScheduler(pod *corev1.Pod, in *simulate.Input) string {
	if kubescheduler.Of(in.Classes...).Schedules(pod) {
		return ""
	}
	return fmt.Sprintf("the pod has its own scheduler, %q, which must run and support DRA as kube-scheduler 1.36 does. "+
		"Remove spec.schedulerName; in JupyterHub's chart, set scheduling.userScheduler.enabled=false", pod.Spec.SchedulerName)
}

// insufficient matches a count of nodes and the resource that they lack, in kube-scheduler's message.
var insufficient = regexp.MustCompile(`(\d+) Insufficient ([\w./-]*\w)`)

// lostResource recognizes that kube-scheduler has forgotten which DeviceClass serves an extended
// resource. While it knows the class, it calls the resource insufficient only on the nodes where a
// device plugin offers it.
func lostResource(pod *corev1.Pod, message string, in *simulate.Input, now time.Time) string {
	affinity := nodeaffinity.GetRequiredNodeAffinity(pod)
	for _, match := range insufficient.FindAllStringSubmatch(message, -1) {
		name := match[2]
		serving := slices.DeleteFunc(slices.Clone(in.Classes), func(c *resourceapi.DeviceClass) bool { return ptr.Deref(c.Spec.ExtendedResourceName, "") != name })
		withPlugin := slices.DeleteFunc(slices.Clone(in.Nodes), func(node *corev1.Node) bool {
			selected, err := affinity.Match(node)
			offered := node.Status.Allocatable[corev1.ResourceName(name)]
			return err != nil || !selected || offered.IsZero()
		})
		refusing, err := strconv.Atoi(match[1])
		if err != nil || len(serving) == 0 || refusing <= len(withPlugin) {
			continue
		}

		// Of several classes, Kubernetes uses the newest.
		class := slices.MaxFunc(serving, func(a, b *resourceapi.DeviceClass) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
		return fmt.Sprintf("the scheduler does not know that DeviceClass %s serves %s. If its feature gate DRAExtendedResource is on, it forgot the resource when another class was changed or deleted. "+
			"To repair that, run `kubectl annotate deviceclass %[1]s --overwrite apportion.dev/retry=%[3]d`; the pod is then retried within five minutes", class.Name, name, now.Unix())
	}
	return ""
}

// claimCreationTime is far more than the claim controller needs for a first attempt.
const claimCreationTime = 10 * time.Second

// awaitedRetry recognizes a stored pod for which the claim controller has failed to create a claim.
func awaitedRetry(pod *corev1.Pod, in *simulate.Input, now time.Time) string {
	if !memoryquota.AwaitsClaim(pod) || pod.CreationTimestamp.IsZero() || now.Sub(pod.CreationTimestamp.Time) < claimCreationTime {
		return ""
	}
	if cause := kubebugs.FinishedAmong(in.Pods, in.KubernetesVersion); cause != "" {
		return "the pod's ResourceClaim has not been created. " + strings.TrimSuffix(cause, ".")
	}
	return fmt.Sprintf("the pod's ResourceClaim has not been created. After a failure, such as a full quota, Kubernetes' claim controller waits up to 17 minutes for its next retry. "+
		"To retry now, run `kubectl annotate pod -n %s %s --overwrite apportion.dev/retry=%d`", pod.Namespace, pod.Name, now.Unix())
}
