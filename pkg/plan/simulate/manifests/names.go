package manifests

import (
	"cmp"
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
)

// checkName refuses a name or a namespace with which the API server would not create an object.
func checkName(meta metav1.Object) error {
	most := validation.DNS1123SubdomainMaxLength
	allowsDots := true
	switch object := meta.(type) {
	case *policyv1.PodDisruptionBudget, *resourceapi.ResourceSlice:
		return nil // A budget may have any name, and a slice may be the template of an instance type.
	case *corev1.Namespace, *appsv1.StatefulSet:
		most = validation.DNS1123LabelMaxLength
		allowsDots = false
	case *batchv1.CronJob:
		most = 52 // Its Jobs add 11 characters.
	case *batchv1.Job:
		if !ptr.Deref(object.Spec.ManualSelector, false) {
			most = validation.DNS1123LabelMaxLength // It becomes the value of a label.
		}
	}

	// The API server adds five characters to at most 58 of generateName.
	name := cmp.Or(meta.GetName(), fmt.Sprintf("%.58sxxxxx", meta.GetGenerateName()))
	given := cmp.Or(meta.GetName(), meta.GetGenerateName())
	isNew := meta.GetUID() == "" // An exported object may be older than the rules for its kind.
	switch namespace := meta.GetNamespace(); {
	case len(validation.IsDNS1123Subdomain(name)) > 0:
		return fmt.Errorf("the name %q is not valid: use lowercase letters, digits and '-', and start and end with a letter or digit", given)
	case isNew && len(name) > most:
		return fmt.Errorf("the name %q is too long: use at most %d characters", name, most)
	case isNew && !allowsDots && strings.Contains(name, "."):
		return fmt.Errorf("the name %q has a dot: replace it with '-'", given)
	case namespace != "" && len(validation.IsDNS1123Label(namespace)) > 0:
		return fmt.Errorf("the namespace %q is not valid: use lowercase letters, digits and '-', and start and end with a letter or digit", namespace)
	}
	return nil
}
