package provision

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// identity is what a pod has in common with the pod that may take its place. It is stored.
type identity struct {
	Namespace string    `json:"namespace"`
	Pod       types.UID `json:"pod"`
	// Owner is a hash of the kind and name of its controller, or else of its own name.
	Owner string `json:"owner"`
	// Shape is a hash of what it asks of a node.
	Shape string `json:"shape"`
}

// scheduledTime ends the name of a CronJob's Job: the minutes since 1970.
var scheduledTime = regexp.MustCompile(`-[0-9]{8,}$`)

func identityOf(pod *corev1.Pod) identity {
	kind, name := "Pod", pod.Name
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		kind, name = owner.Kind, owner.Name
	}
	if kind == "Job" {
		name = scheduledTime.ReplaceAllString(name, "")
	}
	return identity{Namespace: pod.Namespace, Pod: pod.UID, Owner: shortHash([]byte(kind + "/" + name)), Shape: shapeOf(&pod.Spec)}
}

// shapeOf leaves out what controllers make anew for each pod, such as the names of its claims and
// the labels by which it selects its peers, and the tolerations, which the provisioner adds to.
func shapeOf(spec *corev1.PodSpec) string {
	asked := corev1.PodSpec{
		NodeSelector: spec.NodeSelector, Resources: spec.Resources, SchedulerName: spec.SchedulerName, RuntimeClassName: spec.RuntimeClassName,
	}
	if spec.Affinity != nil {
		asked.Affinity = &corev1.Affinity{NodeAffinity: spec.Affinity.NodeAffinity}
	}
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for _, c := range containers {
			asked.Containers = append(asked.Containers, corev1.Container{Resources: corev1.ResourceRequirements{Requests: c.Resources.Requests}})
		}
	}
	for _, claim := range spec.ResourceClaims {
		asked.ResourceClaims = append(asked.ResourceClaims, corev1.PodResourceClaim{ResourceClaimTemplateName: claim.ResourceClaimTemplateName})
	}
	data, err := json.Marshal(asked)
	if err != nil {
		data = []byte(err.Error()) // Pods that cannot be encoded are alike.
	}
	return shortHash(data)
}

func shortHash(data []byte) string {
	hash := sha256.Sum256(data)
	return fmt.Sprintf("%x", hash[:8])
}

func (id identity) sameOwner(other identity) bool {
	return id.Namespace == other.Namespace && id.Owner == other.Owner
}

func (id identity) sameShape(other identity) bool {
	return id.Namespace == other.Namespace && id.Shape == other.Shape
}
