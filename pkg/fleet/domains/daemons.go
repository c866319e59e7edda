package domains

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/stranded"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	slotsConfigMap = "apportion-imex-slots"
	// checksumAnnotation is the chart's, on the daemons' pod template.
	checksumAnnotation = "checksum/spec"
)

// slots records the nodes of each clique. A free slot has no name.
type slots struct {
	stored.Header
	Cliques map[string][]string `json:"cliques"`
}

// assign takes the clique of each node that exists. A node that has none for now, as while its NVIDIA
// driver is upgraded, keeps its slot.
func (s *slots) assign(cliqueOf map[string]string, size int) {
	before := s.Cliques
	s.Cliques = map[string][]string{}
	of := func(clique string) []string {
		if s.Cliques[clique] == nil {
			s.Cliques[clique] = make([]string, size)
		}
		return s.Cliques[clique]
	}
	for clique, nodes := range before {
		for slot, node := range nodes[:min(size, len(nodes))] {
			if now, exists := cliqueOf[node]; exists && cmp.Or(now, clique) == clique {
				of(clique)[slot] = node
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(cliqueOf)) {
		if cliqueOf[node] == "" {
			continue
		}
		nodes := of(cliqueOf[node])
		if free := slices.Index(nodes, ""); free >= 0 && !slices.Contains(nodes, node) {
			nodes[free] = node
		}
	}
}

// daemons tells each daemon its peers, and replaces those that are out of date.
func (r *reconciler) daemons(ctx context.Context) (waits bool, err error) {
	var pods corev1.PodList
	var nodes metav1.PartialObjectMetadataList
	nodes.SetGroupVersionKind(nodeKind.GroupVersion().WithKind("NodeList"))
	theirs, err := r.servedByNVIDIA(ctx)
	if err = errors.Join(err, r.cache.List(ctx, &pods), r.cache.List(ctx, &nodes)); err != nil {
		return false, err
	}
	cliqueOf, addressOf := map[string]string{}, map[string]string{}
	for _, node := range nodes.Items {
		cliqueOf[node.Name] = node.Labels[nodelabels.Clique]
	}
	// Of two pods on a node, the newer one counts.
	slices.SortFunc(pods.Items, func(a, b corev1.Pod) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for _, pod := range pods.Items {
		addressOf[pod.Spec.NodeName] = pod.Status.PodIP
	}
	record := slots{Version: stored.First}
	if err := update(ctx, r, slotsConfigMap, &record, func() error { record.assign(cliqueOf, r.Slots); return nil }); err != nil {
		return false, err
	}
	var errs []error
	for i := range pods.Items {
		pod := &pods.Items[i]
		clique := cliqueOf[pod.Spec.NodeName]
		peers := computedomain.Peers{Header: record.Header, Clique: clique, Slot: slices.Index(record.Cliques[clique], pod.Spec.NodeName)}
		switch {
		case clique == "":
			continue
		case theirs:
			peers.Problem = computedomain.ServedByNVIDIA
		case peers.Slot < 0:
			peers.Problem = fmt.Sprintf("all %d slots of clique %s are taken: delete the Nodes that are gone, or raise computeDomains.nodesPerClique", r.Slots, clique)
			r.warn(pod, fleet.NoFreeSlot, peers.Problem)
		default:
			for _, node := range record.Cliques[clique] {
				peers.Addresses = append(peers.Addresses, addressOf[node])
			}
		}
		errs = append(errs, r.annotate(ctx, pod, peers))
	}
	waits, err = r.replace(ctx, pods.Items, cliqueOf)
	return waits, errors.Join(append(errs, err)...)
}

func (r *reconciler) annotate(ctx context.Context, pod *corev1.Pod, peers computedomain.Peers) error {
	data, err := json.Marshal(peers)
	if err != nil || pod.Annotations[computedomain.PeersAnnotation] == string(data) {
		return err
	}
	patch := client.MergeFrom(pod.DeepCopy())
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, computedomain.PeersAnnotation, string(data))
	return client.IgnoreNotFound(r.api.Patch(ctx, pod, patch))
}

// replace deletes the pods of an earlier template from nodes where no claim has a channel: a job ends
// with its daemon. A clique waits for each new pod, so that one which cannot start stops the update.
func (r *reconciler) replace(ctx context.Context, pods []corev1.Pod, cliqueOf map[string]string) (waits bool, err error) {
	var sets appsv1.DaemonSetList
	if err := r.cache.List(ctx, &sets); err != nil || len(sets.Items) == 0 {
		return false, err
	}
	set := &sets.Items[0]
	var outdated, staying []*corev1.Pod
	updating, scheduled := map[string]bool{}, int32(0)
	for i := range pods {
		pod := &pods[i]
		if pod.Spec.NodeName != "" {
			scheduled++
		}
		if pod.DeletionTimestamp == nil && pod.Annotations[checksumAnnotation] != set.Spec.Template.Annotations[checksumAnnotation] {
			outdated = append(outdated, pod)
		} else if pod.DeletionTimestamp != nil || !podstatus.Ready(pod) {
			updating[cliqueOf[pod.Spec.NodeName]] = true
		} else {
			staying = append(staying, pod) // After a rollback, one that was excused has the wrong label.
		}
	}
	if len(outdated) == 0 {
		return false, r.excuse(ctx, set, staying)
	}
	busy := map[string]bool{}
	err = stranded.EachClaim(ctx, r.api, func(claim *resourceapi.ResourceClaim) {
		for _, result := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
			busy[result.Pool] = busy[result.Pool] || result.Driver == computedomain.Driver
		}
	})
	for _, pod := range outdated {
		clique := cliqueOf[pod.Spec.NodeName]
		// The successor of a deleted pod has no clique until it is scheduled.
		// Outside a clique no daemon runs.
		mustWait := clique != "" && podstatus.Ready(pod) && (updating[clique] || scheduled < set.Status.DesiredNumberScheduled)
		if err == nil && !busy[pod.Spec.NodeName] && !mustWait {
			updating[clique] = true
			err = client.IgnoreNotFound(r.api.Delete(ctx, pod, client.Preconditions{UID: &pod.UID}))
		}
	}
	if err != nil {
		return true, err
	}
	waiting := slices.DeleteFunc(outdated, func(pod *corev1.Pod) bool { return !busy[pod.Spec.NodeName] })
	return true, r.excuse(ctx, set, append(staying, waiting...))
}

// excuse has the DaemonSet count pods that wait for a job as updated. Helm and Flux wait for that count
// also under OnDelete, and a job can take days. Their checksum still has them replaced afterwards.
func (r *reconciler) excuse(ctx context.Context, set *appsv1.DaemonSet, pods []*corev1.Pod) error {
	var revisions appsv1.ControllerRevisionList
	err := r.api.List(ctx, &revisions, client.InNamespace(set.Namespace), client.MatchingLabels(set.Spec.Template.Labels))
	if err != nil || len(revisions.Items) == 0 {
		return err
	}
	const key = appsv1.DefaultDaemonSetUniqueLabelKey
	newest := slices.MaxFunc(revisions.Items, func(a, b appsv1.ControllerRevision) int { return cmp.Compare(a.Revision, b.Revision) })

	for _, pod := range pods {
		if pod.Labels[key] != newest.Labels[key] {
			patch := client.MergeFrom(pod.DeepCopy())
			metav1.SetMetaDataLabel(&pod.ObjectMeta, key, newest.Labels[key])
			err = errors.Join(err, client.IgnoreNotFound(r.api.Patch(ctx, pod, patch)))
		}
	}
	return err
}
