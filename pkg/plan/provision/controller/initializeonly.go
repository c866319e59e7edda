package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/pages"
)

const byNode = "node"

// idleNodes shows the Initializer only the nodes on which no pod holds a GPU, and dead ones. A marked node
// can be consolidated, and nobody has asked for such evictions. It reads far less than a planner does.
type idleNodes struct {
	client kubernetes.Interface
	now    func() time.Time
	// holders only saves requests for busy nodes. If it is out of date, a node is marked later, because
	// the pods of a node that seems idle are read again.
	holders cache.SharedIndexInformer
}

// onlyInitialize marks Karpenter's idle nodes until ctx ends. It launches and deletes nothing.
func (c *controller) onlyInitialize(ctx context.Context) error {
	nodeOfHolder := func(object any) ([]string, error) { return []string{object.(*corev1.Pod).Spec.NodeName}, nil }
	idle := idleNodes{client: c.typed, now: c.now, holders: coreinformers.NewPodInformer(c.typed, metav1.NamespaceAll, 0, cache.Indexers{byNode: nodeOfHolder})}
	if err := idle.holders.SetTransform(keepNodeOfHolder); err != nil {
		return err
	}

	go idle.holders.RunWithContext(ctx)
	if cache.WaitForCacheSync(ctx.Done(), idle.holders.HasSynced) {
		c.initializeNodes(ctx, idle)
	}
	return nil
}

// keepNodeOfHolder keeps a pod's identity, and its node if it holds a GPU.
func keepNodeOfHolder(object any) (any, error) {
	pod, is := object.(*corev1.Pod)
	// A pod without containers has been here before.
	if !is || len(pod.Spec.Containers) == 0 {
		return object, nil
	}

	pruned := &corev1.Pod{Namespace: pod.Namespace, Name: pod.Name, ResourceVersion: pod.ResourceVersion}
	if provision.MayHoldGPU(pod) {
		pruned.Spec.NodeName = pod.Spec.NodeName
	}
	return pruned, nil
}

func (i idleNodes) skips(node string) bool {
	holders, err := i.holders.GetIndexer().IndexKeys(byNode, node)
	return err == nil && len(holders) > 0
}

func (i idleNodes) read(ctx context.Context, nodes []string) (in simulate.Input, err error) {
	api := i.client.ResourceV1()
	if err := pages.Each(ctx, api.DeviceClasses().List, metav1.ListOptions{}, func(c *resourceapi.DeviceClass) { in.Classes = append(in.Classes, c) }); err != nil {
		return in, fmt.Errorf("list DeviceClasses: %w", err)
	}
	if in.TaintRules, err = live.ListTaintRules(ctx, i.client); err != nil {
		return in, err
	}
	if in.Pods, err = i.podsOn(ctx, ""); err != nil {
		return in, err
	}

	for _, name := range nodes {
		node, err := i.client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return in, fmt.Errorf("read node %s: %w", name, err)
		}
		ofNode := metav1.ListOptions{FieldSelector: resourceapi.ResourceSliceSelectorNodeName + "=" + name}
		if err := pages.Each(ctx, api.ResourceSlices().List, ofNode, func(s *resourceapi.ResourceSlice) { in.Slices = append(in.Slices, s) }); err != nil {
			return in, fmt.Errorf("list the ResourceSlices of node %s: %w", name, err)
		}

		// These are read after the pending pods, so a pod that is bound in between is seen.
		pods, err := i.podsOn(ctx, name)
		if err != nil {
			return in, err
		}
		if len(pods) == 0 || provision.IsDead(node, i.now()) {
			in.Nodes = append(in.Nodes, node)
		}
	}
	return in, nil
}

// podsOn returns the pods of a node that hold a GPU, or those without a node that request one.
func (i idleNodes) podsOn(ctx context.Context, node string) (pods []*corev1.Pod, err error) {
	err = pages.Each(ctx, i.client.CoreV1().Pods("").List, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node}, func(pod *corev1.Pod) { pods = append(pods, pod) })
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool { return !provision.MayHoldGPU(pod) }), nil
}
