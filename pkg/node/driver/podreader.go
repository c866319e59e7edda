package driver

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"apportion.dev/apportion/pkg/node/prepare"
	ownershipnode "apportion.dev/apportion/pkg/ownership/node"
)

// podTimeout leaves most of a Prepare's time for its other work.
const podTimeout = 10 * time.Second

// podReader finds the pods of a claim. It runs on the goroutines of the kubelet's calls.
type podReader struct {
	client kubernetes.Interface
	node   string
	// owners is nil without ownership, and the plugin then may not read pods.
	owners *ownershipnode.Owners
}

// Pods asks the API server only if the cache may lack a pod, as the kubelet can learn of one first.
// Otherwise the cache is good enough, because a pod's volumes and claims do not change.
func (r podReader) Pods(ctx context.Context, claim *resourceapi.ResourceClaim) ([]*corev1.Pod, error) {
	if r.owners == nil {
		return nil, prepare.ErrMayNotReadPods
	}

	cached, problem := r.owners.Pods()
	pods := usersOf(claim, cached)
	if problem == "" && hasAllUsers(claim, pods) {
		return pods, nil
	}

	listed, err := r.list(ctx, claim.Namespace, fields.Set{})
	if apierrors.IsForbidden(err) {
		return nil, prepare.ErrMayNotReadPods
	}
	return usersOf(claim, listed), err
}

func usersOf(claim *resourceapi.ResourceClaim, pods []*corev1.Pod) []*corev1.Pod {
	var users []*corev1.Pod
	for _, pod := range pods {
		if pod.Namespace == claim.Namespace && resourceclaim.IsReservedForPod(pod, claim, true) {
			users = append(users, pod)
		}
	}
	return users
}

// hasAllUsers is false for a claim that a group of pods has reserved, as the group's size is not known.
func hasAllUsers(claim *resourceapi.ResourceClaim, pods []*corev1.Pod) bool {
	for _, user := range claim.Status.ReservedFor {
		if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == user.UID }) {
			return false
		}
	}
	return true
}

// Claim reads a claim from the API server.
func (r podReader) Claim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	ctx, cancel := context.WithTimeout(ctx, podTimeout)
	defer cancel()
	return r.client.ResourceV1().ResourceClaims(namespace).Get(ctx, name, metav1.GetOptions{})
}

// read returns a whole pod, of which the cache has only some fields.
func (r podReader) read(ctx context.Context, namespace string, user resourceapi.ResourceClaimConsumerReference) (*corev1.Pod, error) {
	pods, err := r.list(ctx, namespace, fields.Set{metav1.ObjectNameField: user.Name})
	if err != nil {
		return nil, fmt.Errorf("read pod %s: %w", user.Name, err)
	}
	if len(pods) != 1 || pods[0].UID != user.UID {
		return nil, fmt.Errorf("pod %s was not found", user.Name)
	}
	return pods[0], nil
}

// list also serves for one pod, because the plugin may list its node's pods, but not get them.
func (r podReader) list(ctx context.Context, namespace string, selector fields.Set) ([]*corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, podTimeout)
	defer cancel()

	selector["spec.nodeName"] = r.node
	list, err := r.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{FieldSelector: selector.String()})
	if err != nil {
		return nil, err
	}

	pods := make([]*corev1.Pod, len(list.Items))
	for i := range list.Items {
		pods[i] = &list.Items[i]
	}
	return pods, nil
}
