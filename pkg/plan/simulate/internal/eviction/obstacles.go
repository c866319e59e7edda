// Package eviction says whether a pod may be evicted or moved. It knows pods and disruption budgets, and
// nothing of where a pod would go.
package eviction

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/internal/podstatus"
	"apportion.dev/apportion/pkg/plan/internal/gang"
)

// SafeToEvict is the cluster autoscaler's annotation. With the value "false", a pod must stay.
const SafeToEvict = "cluster-autoscaler.kubernetes.io/safe-to-evict"

// Obstacle is what keeps a pod from being evicted or moved. The zero value is none.
type Obstacle struct {
	Kind ObstacleKind `json:"kind,omitempty"`
	// Name is that of the annotation, claim or PodDisruptionBudget, for kinds that have one.
	Name string `json:"name,omitempty"`
}

// ObstacleKind says why a pod stays.
type ObstacleKind string

// The kinds of obstacles.
const (
	ObstacleBare           ObstacleKind = "NoController"
	ObstacleEndsWithNode   ObstacleKind = "EndsWithNode"
	ObstacleGang           ObstacleKind = "Gang"
	ObstacleJob            ObstacleKind = "Job"
	ObstacleAnnotation     ObstacleKind = "Annotation"
	ObstacleNodeAnnotation ObstacleKind = "NodeAnnotation"
	ObstacleNamedClaim     ObstacleKind = "NamedClaim"
	ObstacleNotReady       ObstacleKind = "NotReady"
	ObstacleBudget         ObstacleKind = "Budget"
	ObstacleSeveralBudgets ObstacleKind = "SeveralBudgets"
)

// String is a clause about the pod, empty if there is no obstacle.
func (o Obstacle) String() string {
	switch o.Kind {
	case ObstacleBare:
		return "no controller would make it again"
	case ObstacleEndsWithNode:
		return "it belongs to its node, as a DaemonSet's pod or a static pod"
	case ObstacleGang:
		return "it may be one of a gang, as it has a PodGroup or another scheduler"
	case ObstacleJob:
		return "it runs to completion, and its work would be lost"
	case ObstacleAnnotation:
		return "it has the annotation " + o.Name
	case ObstacleNodeAnnotation:
		return "its node has the annotation " + o.Name
	case ObstacleNamedClaim:
		return "its replacement would keep the devices of ResourceClaim " + o.Name
	case ObstacleNotReady:
		return "it is not ready"
	case ObstacleBudget:
		return "PodDisruptionBudget " + o.Name + " allows no disruption"
	case ObstacleSeveralBudgets:
		return "it has several PodDisruptionBudgets, so it cannot be evicted"
	}
	return string(o.Kind)
}

// EvictionObstacle says what keeps a pod from being evicted by itself, whatever its priority and its
// disruption budgets. The end of one pod of a gang may end the work of all.
func EvictionObstacle(pod *corev1.Pod) Obstacle {
	switch {
	case EndsWithNode(pod):
		return Obstacle{Kind: ObstacleEndsWithNode}
	case gang.MayInclude(pod):
		return Obstacle{Kind: ObstacleGang}
	}
	return Obstacle{}
}

// MoveRules say which pods may be moved.
type MoveRules struct {
	// Jobs allows pods that run to completion, whose work so far is lost.
	Jobs bool
}

// Obstacle says what keeps a pod from being moved while its node stays open to other pods. To move a
// pod is to evict it so that its controller replaces it. For disruption budgets see [Budgets].
func (r MoveRules) Obstacle(pod *corev1.Pod, node *corev1.Node) Obstacle {
	if obstacle := cmp.Or(EvictionObstacle(pod), MustStay(pod)); obstacle.Kind != "" {
		return obstacle
	}
	// The replacement would join a named claim before that is deallocated.
	named := slices.IndexFunc(pod.Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool { return c.ResourceClaimName != nil })
	switch {
	case pod.Annotations[SafeToEvict] == "false":
		return Obstacle{ObstacleAnnotation, SafeToEvict}
	case node.Annotations[DoNotDisrupt] == "true":
		return Obstacle{ObstacleNodeAnnotation, DoNotDisrupt}
	case named >= 0:
		return Obstacle{ObstacleNamedClaim, *pod.Spec.ResourceClaims[named].ResourceClaimName}
	case !r.Jobs && runsToCompletion(pod):
		return Obstacle{Kind: ObstacleJob}
	case pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodPending || podstatus.Unready(pod):
		return Obstacle{Kind: ObstacleNotReady}
	}
	return Obstacle{}
}

// MustStay says what keeps a pod even on a node that is to go.
func MustStay(pod *corev1.Pod) Obstacle {
	if value := pod.Annotations[DoNotDisrupt]; value != "" && value != "false" { // It may be a duration.
		return Obstacle{ObstacleAnnotation, DoNotDisrupt}
	}
	if metav1.GetControllerOfNoCopy(pod) == nil {
		return Obstacle{Kind: ObstacleBare}
	}
	return Obstacle{}
}

// runsToCompletion is for a pod with a controller. Training operators and workflow engines make pods
// without a Job.
func runsToCompletion(pod *corev1.Pod) bool {
	return strings.HasSuffix(metav1.GetControllerOfNoCopy(pod).Kind, "Job") || cmp.Or(pod.Spec.RestartPolicy, corev1.RestartPolicyAlways) != corev1.RestartPolicyAlways
}

// DoNotDisrupt is Karpenter's annotation for pods, nodes and NodeClaims that must stay.
const DoNotDisrupt = "karpenter.sh/do-not-disrupt"

// EndsWithNode says whether a pod ends with its node: a DaemonSet pod or a static pod.
func EndsWithNode(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && (owner.Kind == "DaemonSet" || owner.Kind == "Node")
}
