package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/fleet/irreplaceable"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/pages"
)

// mostRefusedNamespaces is for how many namespaces the refused pods are named.
const mostRefusedNamespaces = 10

// refusals collects the pods whose claims are refused, or whose replacements would be.
type refusals struct {
	installation *gpurequest.Installation
	running      *irreplaceable.Finder
	// restricted has the labels of the namespaces that may not use claims.
	restricted map[string]map[string]string
	// withheld are those of them whose counts would otherwise be converted.
	withheld sets.Set[string]
	// refused has the names of pods by namespace. Of the pods in awaitsClaim, only an Event tells.
	refused     map[string]sets.Set[string]
	awaitsClaim map[types.UID]types.NamespacedName
}

// newRefusals returns a collector even with an error. Without namespaces, it finds nothing.
func (c *cluster) newRefusals(ctx context.Context, in *gpurequest.Installation) (*refusals, error) {
	known, err := c.readClaimRules(ctx, in)
	r := &refusals{
		installation: in, running: irreplaceable.NewFinder(known), restricted: map[string]map[string]string{},
		withheld: sets.New[string](), refused: map[string]sets.Set[string]{}, awaitsClaim: map[types.UID]types.NamespacedName{},
	}

	for _, namespace := range known.Namespaces {
		if known.Rule.Allows(namespace.Name, namespace.Labels) {
			continue
		}

		r.restricted[namespace.Name] = namespace.Labels
		if in != nil && in.Counts == gpurequest.CountsLabeled && in.Settings.CountsIn(namespace.Labels) {
			r.withheld.Insert(namespace.Name)
		}
	}
	return r, err
}

// readClaimRules lists the namespaces only if the label or a quota can refuse a claim.
func (c *cluster) readClaimRules(ctx context.Context, in *gpurequest.Installation) (irreplaceable.Cluster, error) {
	known := irreplaceable.Cluster{Installation: in, Claims: c.claims}
	if !wholeCluster(c) || c.classesErr != nil { // checkAdmission reports that error.
		return known, nil
	}

	known.Rule = allowclaims.RuleOf(c.Driver, pointers(c.classes.Items))
	if in != nil {
		known.Quotas, _ = c.allQuotas(ctx) // checkAdmission reports that error.
	}
	if known.Rule.Choice != allowclaims.Labeled && len(known.Quotas) == 0 {
		return known, nil
	}

	err := pages.Each(ctx, c.Client.CoreV1().Namespaces().List, metav1.ListOptions{}, func(namespace *corev1.Namespace) {
		known.Namespaces = append(known.Namespaces, *namespace)
	})
	if err != nil {
		return known, fmt.Errorf("only the labels of namespaces show whose claims are refused, and they could not be listed: %w", err)
	}
	return known, nil
}

func (r *refusals) add(pod *corev1.Pod) {
	r.running.Add(pod)
	labels, isRestricted := r.restricted[pod.Namespace]
	if !isRestricted || pod.DeletionTimestamp != nil {
		return
	}

	if r.installation != nil && r.installation.Settings.CountsIn(labels) && r.requestsGPUs(pod) {
		r.withheld.Insert(pod.Namespace)
	}

	name := types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}
	if allowclaims.RefusedScheduler(pod) {
		r.addRefused(name)
	} else if memoryquota.AwaitsClaim(pod) {
		r.awaitsClaim[pod.UID] = name
	}
}

// requestsGPUs reports whether a pod has GPUs in its limits, or had before they were converted.
func (r *refusals) requestsGPUs(pod *corev1.Pod) bool {
	for _, container := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		for name, amount := range container.Resources.Limits {
			isGPU := strings.HasPrefix(string(name), "nvidia.com/") || string(name) == r.installation.Resource
			if isGPU && !amount.IsZero() {
				return true
			}
		}
	}
	return slices.ContainsFunc(pod.Spec.ResourceClaims, r.installation.Generated)
}

func (r *refusals) addRefused(pod types.NamespacedName) {
	if r.refused[pod.Namespace] == nil {
		r.refused[pod.Namespace] = sets.New[string]()
	}
	r.refused[pod.Namespace].Insert(pod.Name)
}

// warnOfRefusals reports no problem, because any user can create a pod that is refused.
func (c *cluster) warnOfRefusals(ctx context.Context, found *Findings, r *refusals) (err error) {
	if len(r.awaitsClaim) > 0 {
		options := metav1.ListOptions{FieldSelector: "reason=FailedResourceClaimCreation"}
		err = pages.Each(ctx, c.Client.CoreV1().Events(corev1.NamespaceAll).List, options, func(event *corev1.Event) {
			pod := r.awaitsClaim[event.InvolvedObject.UID]
			if pod.Namespace == event.Namespace && allowclaims.IsQuotedIn(event.Message, pod.Namespace) {
				r.addRefused(pod)
			}
		})
	}

	namespaces := slices.Sorted(maps.Keys(r.refused))
	named := min(len(namespaces), mostRefusedNamespaces)
	for _, namespace := range namespaces[:named] {
		found.Warnings = append(found.Warnings, fmt.Sprintf("The claims of these pending pods are refused: %s. The API server says: %q. To allow that, run: %s",
			display.Some(sets.List(r.refused[namespace]), 5), allowclaims.Refusal(namespace), allowclaims.Command([]string{namespace})+c.clusterFlags()))
	}
	if others := namespaces[named:]; len(others) > 0 {
		found.Warnings = append(found.Warnings, "Claims are also refused in these namespaces: "+display.Some(others, 10)+".")
	}

	for _, group := range r.running.Groups() {
		found.Warnings = append(found.Warnings, group.String()+c.clusterFlags())
	}
	if withheld := sets.List(r.withheld); len(withheld) > 0 {
		found.Warnings = append(found.Warnings, "Counts such as nvidia.com/gpu are not converted into claims in these namespaces, because they may not use claims: "+
			display.Some(withheld, 10)+". To convert them, run: "+allowclaims.Command(withheld)+c.clusterFlags())
	}
	return err
}
