package gpurequest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// RecordAnnotation keeps what a translated pod asked for.
const RecordAnnotation = "apportion.dev/requested"

// record has the change of each container, by its name.
type record map[string]change

// change is the entries that left a container's resources, and the claims that replaced them.
type change struct {
	Limits corev1.ResourceList    `json:"limits"`
	Claims []corev1.ResourceClaim `json:"claims,omitempty"`
}

// recordOf is empty if a pod's user has spoiled the annotation. That only costs them a second apply.
func recordOf(pod *corev1.Pod) record {
	var r record
	if json.Unmarshal([]byte(pod.Annotations[RecordAnnotation]), &r) != nil || r == nil {
		return record{}
	}
	return r
}

// annotate keeps the record of an earlier call, after which another webhook may have added a container.
func (r record) annotate(pod *corev1.Pod) error {
	all := recordOf(pod)
	maps.Copy(all, r)
	text, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("encode what the pod asked for: %w", err)
	}

	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, RecordAnnotation, string(text))
	return nil
}

func (r record) applyTo(pod *corev1.Pod) {
	for _, c := range containersOf(pod) {
		translated := func(name corev1.ResourceName, amount resource.Quantity) bool {
			asked, found := r[c.Name].Limits[name]
			return found && asked.Equal(amount)
		}
		maps.DeleteFunc(c.Resources.Limits, translated)
		maps.DeleteFunc(c.Resources.Requests, translated)

		for _, claim := range r[c.Name].Claims {
			if !slices.Contains(c.Resources.Claims, claim) {
				c.Resources.Claims = append(c.Resources.Claims, claim)
			}
		}
	}
}

// toleration is what the admission plugin ExtendedResourceToleration adds for nvidia.com/gpu.
var toleration = corev1.Toleration{Key: string(gpuCount), Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}

func tolerate(pod *corev1.Pod) {
	if !slices.Contains(pod.Spec.Tolerations, toleration) {
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, toleration)
	}
}

// Reapply returns an update of a translated pod without what a second apply of its manifest undoes:
// that brings the entries back, and replaces the lists of claims and tolerations. The API server
// refuses any change that remains, so a forged record gains nothing.
func Reapply(stored, update *corev1.Pod) *corev1.Pod {
	update = update.DeepCopy()
	recordOf(stored).applyTo(update)
	if slices.Contains(stored.Spec.Tolerations, toleration) {
		tolerate(update)
	}
	return update
}
