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

func (r record) hasClaim(name string) bool {
	for _, c := range r {
		if slices.ContainsFunc(c.Claims, func(claim corev1.ResourceClaim) bool { return claim.Name == name }) {
			return true
		}
	}
	return false
}

// position is the container's index in the name of its first request, or 0 if that name is spoiled.
// Another webhook may have moved the container since.
func (c change) position() int {
	var index uint16
	if _, err := fmt.Sscanf(c.Claims[0].Request, "container-%d-", &index); err != nil {
		return 0
	}
	return int(index)
}

// addClaims gives a container the claims that it lacks.
func (c change) addClaims(to container) {
	for _, claim := range c.Claims {
		if !slices.Contains(to.Resources.Claims, claim) {
			to.Resources.Claims = append(to.Resources.Claims, claim)
		}
	}
}

// undoApply removes the translated entries from a list, and restores those that the stored list has,
// such as the zeros beside a LimitRange.
func (c change) undoApply(list *corev1.ResourceList, stored corev1.ResourceList) {
	for name, asked := range c.Limits {
		if amount, found := (*list)[name]; found && !amount.Equal(asked) {
			continue
		}

		delete(*list, name)
		if amount, found := stored[name]; found {
			setAmount(list, name, amount)
		}
	}
}

func setAmount(list *corev1.ResourceList, name corev1.ResourceName, amount resource.Quantity) {
	if *list == nil {
		*list = corev1.ResourceList{}
	}
	(*list)[name] = amount
}

// toleration is what the admission plugin ExtendedResourceToleration adds for nvidia.com/gpu.
var toleration = corev1.Toleration{Key: string(gpuCount), Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}

func tolerate(pod *corev1.Pod) {
	if !slices.Contains(pod.Spec.Tolerations, toleration) {
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, toleration)
	}
}

// restoreErased returns the stored claims if the sent ones are what an older client makes of them. With
// the types of Kubernetes 1.25 it sends no claims, and with those of 1.26 to 1.30 only their names.
func restoreErased[Claim comparable](sent, stored []Claim, onlyName func(Claim) Claim) []Claim {
	if len(sent) == 0 || slices.EqualFunc(sent, stored, func(a, b Claim) bool { return a == onlyName(b) }) {
		return slices.Clone(stored)
	}
	return sent
}

// Reapply returns an update of a translated pod without what a second apply of its manifest undoes:
// that brings the entries back, and replaces the lists of claims and tolerations. The API server
// refuses any change that remains, so a forged record gains nothing.
func Reapply(stored, update *corev1.Pod) *corev1.Pod {
	update = update.DeepCopy()
	r := recordOf(stored)
	before := map[string]corev1.ResourceRequirements{}
	for _, c := range containersOf(stored) {
		before[c.Name] = c.Resources
	}

	for _, c := range containersOf(update) {
		r[c.Name].undoApply(&c.Resources.Limits, before[c.Name].Limits)
		r[c.Name].undoApply(&c.Resources.Requests, before[c.Name].Requests)
		c.Resources.Claims = restoreErased(c.Resources.Claims, r[c.Name].Claims, func(claim corev1.ResourceClaim) corev1.ResourceClaim {
			return corev1.ResourceClaim{Name: claim.Name}
		})
		r[c.Name].addClaims(c)
	}

	// A user's own claims are not restored, because their removal may be meant and must then be refused.
	generated := slices.DeleteFunc(slices.Clone(stored.Spec.ResourceClaims), func(claim corev1.PodResourceClaim) bool { return !r.hasClaim(claim.Name) })
	update.Spec.ResourceClaims = restoreErased(update.Spec.ResourceClaims, generated, func(claim corev1.PodResourceClaim) corev1.PodResourceClaim {
		return corev1.PodResourceClaim{Name: claim.Name}
	})
	if slices.Contains(stored.Spec.Tolerations, toleration) {
		tolerate(update)
	}
	return update
}
