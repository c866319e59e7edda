package preflight

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/fleet/irreplaceable"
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

	users := c.namespacesWithClaims(rule)
	withCounts := sets.New[string]()
	for i := range c.Pods {
		if len(largestRequests(&c.Pods[i])) > 0 {
			withCounts.Insert(c.Pods[i].Namespace)
		}
	}

	requests := c.chartValues().Requests
	var names, objects []string
	for i := range c.Namespaces {
		namespace := &c.Namespaces[i]
		converted := withCounts.Has(namespace.Name) && requests.CountsIn(namespace.Labels)
		if rule.AwaitsDecision(namespace) && (converted || users.Has(namespace.Name)) {
			names = append(names, namespace.Name)
			objects = append(objects, ref("Namespace", namespace))
		}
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

// namespacesWithClaims includes those whose pods request HAMi's resources, which become claims.
func (c *cluster) namespacesWithClaims(rule allowclaims.Rule) sets.Set[string] {
	users := sets.New[string]()
	for i := range c.Claims {
		if rule.CoversClaim(&c.Claims[i]) {
			users.Insert(c.Claims[i].Namespace)
		}
	}

	// The webhook generates a template even for a pod that the installed rule then refuses.
	refusesPods := c.installedRule().Choice == allowclaims.Labeled
	for _, template := range c.Templates {
		isLeftover := refusesPods && gpurequest.LooksGenerated(template.Name)
		if !isLeftover && rule.CoversDevices(template.Spec.Spec.Devices) {
			users.Insert(template.Namespace)
		}
	}

	for i := range c.Pods {
		if pod := &c.Pods[i]; rule.CoversPod(&pod.Spec) || hasLimit(pod, gpurequest.IsHAMi) {
			users.Insert(pod.Namespace)
		}
	}
	return users
}

func (c *cluster) irreplaceablePods() []Finding {
	rule := c.chosenRule()
	installation, err := gpurequest.Find(c.options.DriverName, rule.Classes)
	if err != nil {
		return nil // The check quota-keys reports that.
	}

	finder := irreplaceable.NewFinder(irreplaceable.Cluster{Rule: rule, Installation: installation, Namespaces: c.Namespaces, Claims: c.Claims, Quotas: c.Quotas})
	for i := range c.Pods {
		finder.Add(&c.Pods[i])
	}

	var findings []Finding
	for _, group := range finder.Groups() {
		var pods []string
		for _, name := range group.Pods {
			pods = append(pods, "Pod "+name)
		}
		findings = append(findings, found(Warning, pods, group.Problem, group.Remedy)...)
	}
	return findings
}
