package helmhook

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
	"apportion.dev/apportion/pkg/fleet/stranded"
	"apportion.dev/apportion/pkg/fleet/update"
)

// refuseToEndMPS fails if the change would replace the kubelet plugin's pod on a node whose pods use
// MPS. Their daemons run in that pod.
func (r Release) refuseToEndMPS(ctx context.Context, now installation, target Target, nodes []corev1.Node, holders []stranded.Pod) error {
	clients := slices.DeleteFunc(slices.Clone(holders), func(pod stranded.Pod) bool { return !pod.MPS })
	if len(clients) == 0 || target.AcceptsMPSInterruption || target.leavesAlone(now.fleet) {
		return nil
	}

	// A rollback may be the only way out of a bad update.
	if target.IsRollback && slices.ContainsFunc(now.sets, isTroubledPlugin) {
		return nil
	}

	replaced, err := r.replacedPlugins(ctx, now, target, nodes)
	if err != nil {
		return err
	}
	clients = slices.DeleteFunc(clients, func(pod stranded.Pod) bool { return !replaced.Has(pod.Node) })
	if len(clients) == 0 {
		return nil
	}

	return fmt.Errorf("the change replaces the kubelet plugin's pods, which ends the GPU work of these pods under MPS: %s; "+
		"delete them first, or %s and restart them afterwards", stranded.Names(clients), target.otherWays(now))
}

// otherWays says how to go on without deleting the pods that use MPS.
func (t Target) otherWays(now installation) string {
	const accept = "set mps.acceptInterruption=true"
	switch {
	case t.IsRollback && (t.Fleet == nil) == (now.fleet == nil):
		return "repeat the rollback with --no-hooks"
	case t.IsRollback: // Only the hook can hand the DaemonSets over.
		return `roll back to the running revision, apply the other one's values with "helm upgrade", ` + accept
	case isOnDelete(t.Templates.Plugin): // A node that changes its profile gets a new pod anyway.
		return accept
	}
	return "set updateStrategy.type=OnDelete (with Helm 4, use --wait=legacy in place of --wait) and update one node at a time, or " + accept
}

// isTroubledPlugin reports whether the update of a kubelet plugin's DaemonSet is unfinished, or one of its pods is not ready.
func isTroubledPlugin(set *appsv1.DaemonSet) bool {
	s := set.Status
	isSettled := s.ObservedGeneration >= set.Generation && min(s.UpdatedNumberScheduled, s.NumberReady) >= s.DesiredNumberScheduled
	return isPlugin(set) && !isSettled
}

// leavesAlone reports whether the target gives the operator what it has already.
func (t Target) leavesAlone(live *fleet.GPUFleet) bool {
	if live == nil || t.Fleet == nil {
		return false
	}
	return live.Spec.TemplatesChecksum == t.TemplatesChecksum && live.Annotations[update.ValuesChecksumAnnotation] == t.ValuesChecksum
}

// replacedPlugins returns the nodes on which the target replaces the kubelet plugin's pod.
func (r Release) replacedPlugins(ctx context.Context, now installation, target Target, nodes []corev1.Node) (sets.Set[string], error) {
	var spec fleet.GPUFleetSpec
	wanted := []*appsv1.DaemonSet{target.Templates.Plugin}
	if target.Fleet != nil {
		spec = target.spec(now.fleet)
		var err error
		if wanted, err = target.Templates.Build(spec); err != nil {
			return nil, fmt.Errorf("the GPUFleet's spec would be invalid: %w", err)
		}
	}

	// The pods of a profile's DaemonSet that goes away are adopted, and replaced, by the first one.
	updated := sets.New[string]()
	for _, live := range now.sets {
		if !isPlugin(live) {
			continue
		}
		next := wanted[max(0, slices.IndexFunc(wanted, func(set *appsv1.DaemonSet) bool { return set.Name == live.Name }))]
		replaces, err := r.replacesPods(ctx, target, live, next)
		if err != nil {
			return nil, err
		}
		if replaces {
			updated.Insert(update.ProfileOf(live))
		}
	}

	replaced := sets.New[string]()
	for _, node := range nodes {
		has := daemonsets.NoProfile
		if now.fleet != nil {
			has = update.ProfileIn(node.Labels)
		}
		changesProfile := target.Fleet != nil && has != daemonsets.ProfileOf(spec.Profiles, node.Labels)
		if changesProfile || updated.Has(has) {
			replaced.Insert(node.Name)
		}
	}
	return replaced, nil
}

// replacesPods reports whether the DaemonSet controller replaces the pods of live once next is applied.
func (r Release) replacesPods(ctx context.Context, target Target, live, next *appsv1.DaemonSet) (bool, error) {
	if isOnDelete(next) {
		return false, nil
	}
	hasOutdatedPods := live.Status.UpdatedNumberScheduled < live.Status.DesiredNumberScheduled
	if live.Name != next.Name || (isOnDelete(live) && hasOutdatedPods) {
		return true, nil
	}
	if target.rendersAsBefore(live, podsChecksum) {
		return false, nil
	}

	changed := live.DeepCopy()
	changed.Spec.Template = *next.Spec.Template.DeepCopy()
	// An installer leaves the annotations of others in place, such as that of "kubectl rollout restart".
	for key, value := range live.Spec.Template.Annotations {
		if setByOthers(live, "spec", "template", "metadata", "annotations", key) {
			metav1.SetMetaDataAnnotation(&changed.Spec.Template.ObjectMeta, key, value)
		}
	}

	// The dry run adds the API server's defaults.
	if err := r.API.Patch(ctx, changed, client.MergeFrom(live), client.DryRunAll); err != nil {
		return false, fmt.Errorf("find out whether the pods of DaemonSet %s change: %w", live.Name, err)
	}
	return !equality.Semantic.DeepEqual(changed.Spec.Template, live.Spec.Template), nil
}

func isOnDelete(set *appsv1.DaemonSet) bool {
	return set.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType
}
