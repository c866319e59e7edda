package preflight

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/pages"
)

func (r *reader) readClaims(ctx context.Context) {
	if !slices.Contains(r.APIs, resourceapi.SchemeGroupVersion.String()) {
		return
	}

	api := r.typed.ResourceV1()
	r.ok(ResourceClaims, pages.Each(ctx, api.ResourceClaims("").List, metav1.ListOptions{}, keep(&r.Claims, func(claim *resourceapi.ResourceClaim) bool {
		claim.ManagedFields = nil
		return true
	})))
	r.ok(ClaimTemplates, pages.Each(ctx, api.ResourceClaimTemplates("").List, metav1.ListOptions{}, keep(&r.Templates, func(template *resourceapi.ResourceClaimTemplate) bool {
		template.ManagedFields = nil
		return true
	})))
}

// readNamespaces gets them one by one, because the documented role may not list them.
func (r *reader) readNamespaces(ctx context.Context) {
	names := sets.New[string]()
	for i := range r.Pods {
		names.Insert(r.Pods[i].Namespace)
	}
	for i := range r.Claims {
		names.Insert(r.Claims[i].Namespace)
	}
	for i := range r.Templates {
		names.Insert(r.Templates[i].Namespace)
	}

	for _, name := range sets.List(names) {
		namespace, err := r.typed.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
		if r.exists(Namespaces, err) {
			r.Namespaces = append(r.Namespaces, *namespace)
		}
	}
}

func (c *cluster) installedRule() allowclaims.Rule {
	var classes []*resourceapi.DeviceClass
	for i := range c.Classes {
		classes = append(classes, &c.Classes[i])
	}
	return allowclaims.RuleOf(c.options.DriverName, classes)
}

// chosenRule has the value claimNamespaces that takes least away: neither the claims that namespaces
// have today, nor the limits that a site has put on the device plugin's resources.
func (c *cluster) chosenRule() allowclaims.Rule {
	rule := c.installedRule()
	if rule.Choice != "" {
		return rule
	}

	rule.OwnNamespace = c.options.Namespace
	hasClaims := slices.ContainsFunc(c.Claims, func(claim resourceapi.ResourceClaim) bool { return rule.CoversClaim(&claim) })
	switch {
	case hasClaims:
		rule.Choice = allowclaims.All
	case c.runsDevicePlugin() || len(c.policies.onCounts) > 0:
		rule.Choice = allowclaims.Labeled
	default:
		rule.Choice = allowclaims.All
	}
	return rule
}

// runsDevicePlugin does not count a DaemonSet without pods, which any user can create.
func (c *cluster) runsDevicePlugin() bool {
	hasPods := slices.ContainsFunc(c.plugins, func(set *appsv1.DaemonSet) bool { return set.Status.CurrentNumberScheduled > 0 })
	return hasPods || len(c.moving)+len(c.kept) > 0
}

func (c *cluster) restrictsClaims() bool { return c.chosenRule().Choice == allowclaims.Labeled }

func (c *cluster) claimNamespaces() []Finding {
	rule := c.chosenRule()
	if rule.Choice != allowclaims.Labeled {
		return nil
	}

	settings := c.chartValues().Requests
	settings.HAMi = true // Its pods need claims after a migration.
	users := gpurequest.NewLabelUsers(rule, settings)
	for i := range c.Claims {
		users.AddClaim(&c.Claims[i])
	}
	for i := range c.Templates {
		users.AddTemplate(&c.Templates[i])
	}
	for i := range c.Pods {
		users.AddPod(&c.Pods[i])
	}

	names := users.Undecided(c.Namespaces)
	var objects []string
	for _, name := range names {
		objects = append(objects, "Namespace "+name)
	}

	findings := found(Warning, objects,
		"The values have claimNamespaces=labeled. These namespaces use claims, HAMi's resources or counts that are to be converted, and lack the label that allows this.",
		"Allow them with the following command, or deny them with the value false. Rules on nvidia.com/gpu do not see the claims of an allowed namespace.")
	for i := range findings {
		findings[i].Command = allowclaims.Command(names)
	}

	// No check needs this source, so that a role without the permission keeps its exit status.
	if c.Unread[ClaimTemplates] != "" {
		findings = append(findings, Finding{Severity: Note,
			Message: "ResourceClaimTemplates could not be read, so more namespaces may need the label " + allowclaims.Label + ".",
			Remedy:  "Allow list on " + string(ClaimTemplates) + ".",
		})
	}
	return findings
}
