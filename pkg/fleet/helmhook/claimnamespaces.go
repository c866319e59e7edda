package helmhook

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"apportion.dev/apportion/pkg/fleet/stranded"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/pages"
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

	users := gpurequest.NewLabelUsers(rule, gpurequest.Settings{})
	if err := stranded.EachClaim(ctx, r.API, users.AddClaim); err != nil {
		return err
	}
	if err := pages.Each(ctx, stranded.PageOf[resourceapi.ResourceClaimTemplateList](r.API), metav1.ListOptions{}, users.AddTemplate); err != nil {
		return fmt.Errorf("list ResourceClaimTemplates: %w", err)
	}
	if err := pages.Each(ctx, stranded.PageOf[corev1.PodList](r.API), metav1.ListOptions{}, users.AddPod); err != nil {
		return fmt.Errorf("list pods: %w", err)
	}

	namespaces := make([]corev1.Namespace, len(users.Candidates()))
	for i, name := range users.Candidates() {
		// A namespace that is gone stays without a name, which nothing uses.
		if err := r.API.Get(ctx, client.ObjectKey{Name: name}, &namespaces[i]); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("get Namespace %s: %w", name, err)
		}
	}
	undecided := users.Undecided(namespaces)
	if len(undecided) == 0 {
		return nil
	}
	return fmt.Errorf("with claimNamespaces=labeled, some namespaces could no longer start pods with the GPU shares, partitions or claims that they use. "+
		"Allow them with this command, or deny them with the value false, and repeat the upgrade: %s", allowclaims.Command(undecided))
}
