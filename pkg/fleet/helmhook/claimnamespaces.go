package helmhook

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"apportion.dev/apportion/pkg/fleet/stranded"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/util/pages"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// refuseToForbidClaims fails if the target would take claims from a namespace that uses them, and about
// which no administrator has decided.
func (r Release) refuseToForbidClaims(ctx context.Context, target Target) error {
	if !target.RestrictsClaims {
		return nil
	}

	owned, err := r.classes(ctx)
	if err != nil {
		return err
	}
	// Argo CD runs this hook before its first sync too, when the release has no classes yet.
	if len(owned) == 0 || allowclaims.RuleOf("", owned).Choice == allowclaims.Labeled {
		return nil
	}

	var classes resourceapi.DeviceClassList
	if err := r.API.List(ctx, &classes); err != nil {
		return fmt.Errorf("list DeviceClasses: %w", err)
	}
	rule := allowclaims.Rule{Choice: allowclaims.Labeled, Driver: driverOf(target.Templates.Plugin), OwnNamespace: r.Namespace}
	for i := range classes.Items {
		rule.Classes = append(rule.Classes, &classes.Items[i])
	}

	users, err := r.namespacesWithClaims(ctx, rule)
	if err != nil {
		return err
	}

	var undecided []string
	for _, name := range sets.List(users) {
		var namespace corev1.Namespace
		err := r.API.Get(ctx, client.ObjectKey{Name: name}, &namespace)
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("get Namespace %s: %w", name, err)
		}
		if err == nil && rule.AwaitsDecision(&namespace) {
			undecided = append(undecided, name)
		}
	}
	if len(undecided) == 0 {
		return nil
	}
	return fmt.Errorf("with claimNamespaces=labeled, some namespaces could no longer start pods with the GPU shares, partitions or claims that they use. "+
		"Allow them with this command, or deny them with the value false, and repeat the upgrade: %s", allowclaims.Command(undecided))
}

// namespacesWithClaims returns the namespaces that have claims, templates or pods which the rule covers.
func (r Release) namespacesWithClaims(ctx context.Context, rule allowclaims.Rule) (sets.Set[string], error) {
	users := sets.New[string]()
	err := stranded.EachClaim(ctx, r.API, func(claim *resourceapi.ResourceClaim) {
		if rule.CoversClaim(claim) {
			users.Insert(claim.Namespace)
		}
	})
	if err != nil {
		return nil, err
	}

	err = pages.Each(ctx, stranded.PageOf[resourceapi.ResourceClaimTemplateList](r.API), metav1.ListOptions{}, func(template *resourceapi.ResourceClaimTemplate) {
		if rule.CoversDevices(template.Spec.Spec.Devices) {
			users.Insert(template.Namespace)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list ResourceClaimTemplates: %w", err)
	}

	// The scheduler's claim for a class that a pod names in its limits looks like that for a plain count.
	err = pages.Each(ctx, stranded.PageOf[corev1.PodList](r.API), metav1.ListOptions{}, func(pod *corev1.Pod) {
		if !podstatus.Ended(pod) && rule.CoversPod(&pod.Spec) {
			users.Insert(pod.Namespace)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	return users, nil
}
