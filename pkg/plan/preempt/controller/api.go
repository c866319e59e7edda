package controller

import (
	"context"
	"encoding/json"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/protocol/reservation"
	"apportion.dev/apportion/pkg/util/eviction"
	"apportion.dev/apportion/pkg/util/pages"
)

// api is every request of the controller except those of its cache and its Events. Reads are
// consistent, and errors are the API server's as they are.
type api interface {
	markedNodes(ctx context.Context) ([]string, error)
	node(ctx context.Context, name string) (*corev1.Node, error)
	pod(ctx context.Context, name types.NamespacedName) (*corev1.Pod, error)
	claim(ctx context.Context, name types.NamespacedName) (*resourceapi.ResourceClaim, error)
	podsOn(ctx context.Context, node string) ([]*corev1.Pod, error)
	slicesOn(ctx context.Context, node string) ([]*resourceapi.ResourceSlice, error)
	budgets(ctx context.Context, namespace string) ([]*policyv1.PodDisruptionBudget, error)
	// provisioned returns the pods that the provisioner's NodeClaims wait for.
	provisioned(ctx context.Context) (map[types.UID]bool, error)

	// writeNode and tolerate fail with a conflict if the object has changed since it was read.
	writeNode(ctx context.Context, before, after *corev1.Node) (*corev1.Node, error)
	tolerate(ctx context.Context, pod *corev1.Pod, dryRun bool) error
	evict(ctx context.Context, pod *corev1.Pod, dryRun bool) error
}

type apiServer struct {
	client kubernetes.Interface
	// nodeClaims is nil without a provisioner.
	nodeClaims metadata.Interface
}

// inTime limits the time of a get or a list.
func inTime[O, T any](ctx context.Context, request func(context.Context, O) (T, error), options O) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return request(ctx, options)
}

func get[T any](ctx context.Context, request func(context.Context, string, metav1.GetOptions) (T, error), name string) (T, error) {
	return inTime(ctx, func(ctx context.Context, o metav1.GetOptions) (T, error) { return request(ctx, name, o) }, metav1.GetOptions{})
}

func list[T any, L runtime.Object](ctx context.Context, request func(context.Context, metav1.ListOptions) (L, error), options metav1.ListOptions) (all []*T, _ error) {
	page := func(ctx context.Context, o metav1.ListOptions) (L, error) {
		return inTime(ctx, request, o)
	}
	err := pages.Each(ctx, page, options, func(item *T) { all = append(all, item) })
	return all, err
}

func onNode(node string) metav1.ListOptions {
	return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.nodeName", node).String()}
}

func (a *apiServer) markedNodes(ctx context.Context) (names []string, _ error) {
	nodes, err := list[corev1.Node](ctx, a.client.CoreV1().Nodes().List, metav1.ListOptions{})
	for _, node := range nodes {
		if reservation.Marked(node) {
			names = append(names, node.Name)
		}
	}
	return names, err
}

func (a *apiServer) node(ctx context.Context, name string) (*corev1.Node, error) {
	return get(ctx, a.client.CoreV1().Nodes().Get, name)
}

func (a *apiServer) pod(ctx context.Context, name types.NamespacedName) (*corev1.Pod, error) {
	return get(ctx, a.client.CoreV1().Pods(name.Namespace).Get, name.Name)
}

func (a *apiServer) claim(ctx context.Context, name types.NamespacedName) (*resourceapi.ResourceClaim, error) {
	return get(ctx, a.client.ResourceV1().ResourceClaims(name.Namespace).Get, name.Name)
}

func (a *apiServer) podsOn(ctx context.Context, node string) ([]*corev1.Pod, error) {
	return list[corev1.Pod](ctx, a.client.CoreV1().Pods("").List, onNode(node))
}

func (a *apiServer) slicesOn(ctx context.Context, node string) ([]*resourceapi.ResourceSlice, error) {
	return list[resourceapi.ResourceSlice](ctx, a.client.ResourceV1().ResourceSlices().List, onNode(node))
}

func (a *apiServer) budgets(ctx context.Context, namespace string) ([]*policyv1.PodDisruptionBudget, error) {
	return list[policyv1.PodDisruptionBudget](ctx, a.client.PolicyV1().PodDisruptionBudgets(namespace).List, metav1.ListOptions{})
}

func (a *apiServer) provisioned(ctx context.Context) (map[types.UID]bool, error) {
	pods := map[types.UID]bool{}
	if a.nodeClaims == nil {
		return pods, nil
	}
	claims, err := list[metav1.PartialObjectMetadata](ctx, a.nodeClaims.Resource(karpenterv1.NodeClaims).List, metav1.ListOptions{LabelSelector: provision.ReservedLabel + "=true"})
	if apierrors.IsNotFound(err) {
		return pods, nil // Karpenter is not installed.
	}
	for _, claim := range claims {
		for uid := range strings.SplitSeq(claim.Annotations[provision.PodsAnnotation], ",") {
			pods[types.UID(uid)] = pods[types.UID(uid)] || claim.DeletionTimestamp == nil
		}
	}
	return pods, err
}

func (a *apiServer) writeNode(ctx context.Context, before, after *corev1.Node) (*corev1.Node, error) {
	patch, err := reservation.Patch(before, after)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return a.client.CoreV1().Nodes().Patch(ctx, before.Name, types.MergePatchType, patch, metav1.PatchOptions{})
}

func (a *apiServer) tolerate(ctx context.Context, pod *corev1.Pod, dryRun bool) error {
	patch, err := json.Marshal(map[string]map[string]any{
		"metadata": {"uid": pod.UID, "resourceVersion": pod.ResourceVersion},
		"spec":     {"tolerations": pod.Spec.Tolerations},
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	var options metav1.PatchOptions
	if dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	_, err = a.client.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.MergePatchType, patch, options)
	return err
}

func (a *apiServer) evict(ctx context.Context, pod *corev1.Pod, dryRun bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if dryRun {
		return eviction.Try(ctx, a.client.CoreV1().RESTClient(), pod)
	}
	return eviction.Evict(ctx, a.client.CoreV1().RESTClient(), pod)
}
