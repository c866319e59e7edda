// Package podclaims finds the ResourceClaims of pods, and creates those that the ResourceClaim
// controller and kube-scheduler would.
package podclaims

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// ExtendedResources tells which class serves an extended resource.
func ExtendedResources(classes []*resourceapi.DeviceClass) *extendedresourcecache.ExtendedResourceCache {
	cache := extendedresourcecache.NewExtendedResourceCache(klog.Logger{})
	for _, class := range slices.SortedStableFunc(slices.Values(classes), func(a, b *resourceapi.DeviceClass) int { return cmp.Compare(a.Name, b.Name) }) {
		cache.OnAdd(class, true)
	}
	return cache
}

// Index finds the claims of pods, and makes those that a controller would.
type Index struct {
	claims    map[types.NamespacedName]*resourceapi.ResourceClaim
	templates map[types.NamespacedName]*resourceapi.ResourceClaimTemplate
	Extended  *extendedresourcecache.ExtendedResourceCache
	// users counts the pods that name a claim.
	users map[types.NamespacedName]int
}

// NewIndex indexes the objects of a cluster, which it does not change.
func NewIndex(pods []*corev1.Pod, claims []*resourceapi.ResourceClaim, templates []*resourceapi.ResourceClaimTemplate, classes []*resourceapi.DeviceClass) *Index {
	index := &Index{
		claims:    map[types.NamespacedName]*resourceapi.ResourceClaim{},
		templates: map[types.NamespacedName]*resourceapi.ResourceClaimTemplate{},
		Extended:  ExtendedResources(classes),
		users:     map[types.NamespacedName]int{},
	}
	for _, pod := range pods {
		for _, name := range Names(pod) {
			index.users[name]++
		}
	}
	for _, claim := range claims {
		index.claims[NameOf(claim)] = claim
	}
	for _, template := range templates {
		index.templates[NameOf(template)] = template
	}
	return index
}

// Users is how many pods name a claim.
func (index *Index) Users(claim *resourceapi.ResourceClaim) int {
	return index.users[NameOf(claim)]
}

// Of returns a pod's claims in order, without the claim for extended resources. The error
// tells the user why the pod cannot be scheduled.
func (index *Index) Of(pod *corev1.Pod) ([]*resourceapi.ResourceClaim, error) {
	var claims []*resourceapi.ResourceClaim
	for i := range pod.Spec.ResourceClaims {
		podClaim := &pod.Spec.ResourceClaims[i]
		claim, err := index.podClaim(pod, podClaim)
		if err != nil {
			return nil, err
		}
		if claim != nil && !slices.Contains(claims, claim) {
			claims = append(claims, claim)
		}
	}
	return claims, nil
}

// podClaim finds or makes one claim; nil if the pod needs none for this entry.
func (index *Index) podClaim(pod *corev1.Pod, podClaim *corev1.PodResourceClaim) (*resourceapi.ResourceClaim, error) {
	name, mustCheckOwner, err := resourceclaim.Name(pod, podClaim)
	switch {
	case err != nil && podClaim.ResourceClaimTemplateName != nil:
		return index.fromTemplate(pod, podClaim)
	case err != nil:
		return nil, fmt.Errorf("claim %s names neither a ResourceClaim nor a ResourceClaimTemplate", podClaim.Name)
	case name == nil:
		return nil, nil
	}
	claim := index.claims[types.NamespacedName{Namespace: pod.Namespace, Name: *name}]
	switch {
	case claim == nil:
		return nil, fmt.Errorf("ResourceClaim %s is missing: create it in namespace %s", *name, pod.Namespace)
	case claim.DeletionTimestamp != nil:
		return nil, fmt.Errorf("ResourceClaim %s is being deleted", *name)
	case !mustCheckOwner || resourceclaim.IsForPod(pod, claim, true) == nil:
	case len(claim.Status.ReservedFor) > 0:
		return nil, fmt.Errorf("ResourceClaim %s was not created for this pod, and is in use: create the pod again", *name)
	default:
		return nil, fmt.Errorf("ResourceClaim %s was not created for this pod, but for another of the same name: delete the claim", *name)
	}
	return claim, nil
}

// fromTemplate makes the claim that the ResourceClaim controller will.
func (index *Index) fromTemplate(pod *corev1.Pod, podClaim *corev1.PodResourceClaim) (*resourceapi.ResourceClaim, error) {
	name := types.NamespacedName{Namespace: pod.Namespace, Name: *podClaim.ResourceClaimTemplateName}
	template := index.templates[name]
	if template == nil && gpurequest.LooksGenerated(name.Name) {
		return nil, fmt.Errorf("ResourceClaimTemplate %s is missing, and only Apportion's webhook can create it: delete the pod and create it again", name.Name)
	}
	if template == nil {
		return nil, fmt.Errorf("ResourceClaimTemplate %s is missing: create it in namespace %s", name.Name, name.Namespace)
	}
	return index.create(pod, podClaim.Name, template.Spec.ObjectMeta, template.Spec.Spec), nil
}

// create gives a pod a claim of its own, with a name that no other claim has.
func (index *Index) create(pod *corev1.Pod, suffix string, meta metav1.ObjectMeta, spec resourceapi.ResourceClaimSpec) *resourceapi.ResourceClaim {
	name := types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name + "-" + suffix}
	for i := 2; index.claims[name] != nil; i++ {
		name.Name = fmt.Sprintf("%s-%s-%d", pod.Name, suffix, i)
	}
	isController := true
	claim := &resourceapi.ResourceClaim{
		Namespace: name.Namespace, Name: name.Name, UID: types.UID("simulated/" + name.String()),
		Labels: meta.Labels, Annotations: meta.Annotations,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: &isController}},
		Spec:            spec,
	}
	index.claims[name] = claim
	return claim
}

// Names returns the names of a pod's claims, except those that are yet to be created.
func Names(pod *corev1.Pod) []types.NamespacedName {
	var names []types.NamespacedName
	for i := range pod.Spec.ResourceClaims {
		if name, _, err := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i]); err == nil && name != nil {
			names = append(names, types.NamespacedName{Namespace: pod.Namespace, Name: *name})
		}
	}
	return names
}

// NameOf returns the namespace and name of a pod, a claim or a template.
func NameOf(object metav1.Object) types.NamespacedName {
	return types.NamespacedName{Namespace: object.GetNamespace(), Name: object.GetName()}
}

// Simulated says whether an index has made a claim, which therefore does not exist yet.
func Simulated(claim *resourceapi.ResourceClaim) bool {
	return claim.UID == types.UID("simulated/"+NameOf(claim).String())
}
