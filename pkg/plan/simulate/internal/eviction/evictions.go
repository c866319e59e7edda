package eviction

import (
	"cmp"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/quota"
	"apportion.dev/apportion/pkg/protocol/kubescheduler"
)

// Evictions judges pods with what their cluster says about them. An owner that it lacks is no obstacle.
type Evictions struct {
	schedulers   kubescheduler.Names
	quotas       map[string][]*corev1.ResourceQuota
	jobs         map[types.UID]*batchv1.Job
	statefulSets map[types.UID]*appsv1.StatefulSet
	// overMemory names the quota on GPU memory that might refuse a pod's replacement.
	overMemory map[types.UID]string
	claimRule  quota.ClaimRule
}

// NewEvictions reads a cluster, which it never changes.
func NewEvictions(in *model.Input) *Evictions {
	e := &Evictions{
		schedulers: kubescheduler.Of(in.Classes...), quotas: map[string][]*corev1.ResourceQuota{},
		jobs: map[types.UID]*batchv1.Job{}, statefulSets: map[types.UID]*appsv1.StatefulSet{},
		overMemory: quota.MemoryAgainstReplacements(in), claimRule: quota.ClaimRuleOf(in),
	}
	for _, q := range in.Quotas {
		e.quotas[q.Namespace] = append(e.quotas[q.Namespace], q)
	}
	for _, job := range in.Jobs {
		e.jobs[job.UID] = job
	}
	for _, set := range in.StatefulSets {
		e.statefulSets[set.UID] = set
	}
	return e
}

// Obstacle is [EvictionObstacle] with the cluster's names for kube-scheduler.
func (e *Evictions) Obstacle(pod *corev1.Pod) Obstacle { return evictionObstacle(pod, e.schedulers) }

// MoveObstacle is [MoveRules.Obstacle], and also says what would keep the pod from coming back as it is.
func (e *Evictions) MoveObstacle(rules MoveRules, pod *corev1.Pod, node *corev1.Node) Obstacle {
	if obstacle := cmp.Or(e.Obstacle(pod), rules.obstacle(pod, node)); obstacle.Kind != "" {
		return obstacle
	}
	owner := metav1.GetControllerOfNoCopy(pod).UID
	if job := e.jobs[owner]; job != nil && !survives(job, pod) {
		return Obstacle{ObstacleRetries, job.Name}
	}
	// A ReplicaSet has one template for good, and a StatefulSet one for each revision.
	if set := e.statefulSets[owner]; set != nil && (set.Status.ObservedGeneration < set.Generation ||
		set.Status.UpdateRevision != pod.Labels[appsv1.StatefulSetRevisionLabel]) {
		return Obstacle{ObstacleChanged, set.Name}
	}
	if name := cmp.Or(quota.AgainstReplacement(e.quotas[pod.Namespace], pod), e.overMemory[pod.UID]); name != "" {
		return Obstacle{ObstacleQuota, name}
	}
	if e.claimRule.RefusesReplacement(pod) {
		return Obstacle{ObstacleNamespace, pod.Namespace}
	}
	return Obstacle{}
}

// defaultBackoffLimit is the API server's.
const defaultBackoffLimit = 6

// survives says whether a Job goes on after the eviction of a pod, which it counts as a failure unless a
// rule says otherwise.
func survives(job *batchv1.Job, pod *corev1.Pod) bool {
	for _, rule := range ptr.Deref(job.Spec.PodFailurePolicy, batchv1.PodFailurePolicy{}).Rules {
		disruption := slices.ContainsFunc(rule.OnPodConditions, func(c batchv1.PodFailurePolicyOnPodConditionsPattern) bool {
			return c.Type == corev1.DisruptionTarget && c.Status != corev1.ConditionFalse
		})
		// The first rule that matches decides, and the exit code of a pod that is evicted is not known.
		fails := rule.Action == batchv1.PodFailurePolicyActionFailJob || rule.Action == batchv1.PodFailurePolicyActionFailIndex
		if fails && (disruption || rule.OnExitCodes != nil) {
			return false
		}
		if disruption && rule.Action == batchv1.PodFailurePolicyActionIgnore {
			return true
		}
	}
	if limit := job.Spec.BackoffLimitPerIndex; limit != nil {
		failures, err := strconv.Atoi(cmp.Or(pod.Annotations[batchv1.JobIndexFailureCountAnnotation], "0"))
		if err != nil || failures >= int(*limit) {
			return false
		}
	}
	failed := int(job.Status.Failed) + len(ptr.Deref(job.Status.UncountedTerminatedPods, batchv1.UncountedTerminatedPods{}).Failed)
	return failed < int(ptr.Deref(job.Spec.BackoffLimit, defaultBackoffLimit))
}
