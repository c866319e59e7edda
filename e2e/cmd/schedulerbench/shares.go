package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"apportion.dev/apportion/internal/protocol/packing"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// sharedCluster stands in for the controllers and the node drivers of a cluster whose pods have shares.
// The nodes write after each event, so the pods of one Deployment all see the same.
type sharedCluster struct {
	*nodes
	replayed
	setting
	shape shape
	model *devicemodel.Model
	// shares has those of pods that were placed, by the pod's name.
	shares map[string]resourceapi.DeviceRequestAllocationResult
	labels map[string]map[string]string
}

func newSharedCluster(ctx context.Context, config *rest.Config, s shape, set setting) (*sharedCluster, error) {
	way := busynodes.Way{Policy: devicemodel.Policy{NoPartitions: true}}
	n, err := newNodes(ctx, config, way, 0)
	if err != nil {
		return nil, err
	}
	n.inventory.GPUs = n.inventory.GPUs[:s.gpus]
	c := &sharedCluster{
		nodes: n, setting: set, shape: s, model: devicemodel.Build(n.inventory, way.Policy),
		shares: map[string]resourceapi.DeviceRequestAllocationResult{}, labels: map[string]map[string]string{},
	}
	contents := way.Slices(n.inventory, make([]busynodes.Use, s.gpus))
	for i := range s.nodes {
		added, err := n.addNode(ctx, nodeName(i), contents)
		if err != nil {
			return nil, err
		}
		added[0].Spec = way.Objects(nodeName(i), contents)[0].Spec
		n.published[nodeName(i)] = added
	}
	return c, nil
}

func (c *sharedCluster) apply(ctx context.Context, e event) (free int, err error) {
	if !e.ends {
		err = c.arrive(ctx, e.job)
	}
	for i := range e.replicas {
		if _, placed := c.shares[e.pod(i)]; placed && e.ends {
			err = errors.Join(err, c.remove(ctx, e.pod(i)))
		}
	}
	for i := range c.shape.nodes {
		use := devicemodel.Use{}
		for _, share := range c.shares {
			if device, _ := c.model.Device(share.Device); share.Pool == nodeName(i) {
				use.Add(device, func(capacity string) resource.Quantity {
					return share.ConsumedCapacity[resourceapi.QualifiedName(capacity)]
				})
			}
		}
		free, err = free+c.shape.gpus-len(use), errors.Join(err, c.write(ctx, nodeName(i), use))
	}
	return free, err
}

// arrive returns when each pod is bound, or has found no room and is gone.
func (c *sharedCluster) arrive(ctx context.Context, j job) error {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"job": j.name}}, Spec: corev1.PodSpec{
		Containers: []corev1.Container{{Name: "main", Image: "none", Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("4")}}}},
	}}
	if j.replicas > 1 {
		// kube-scheduler spreads the pods that have such an owner.
		set, err := c.api.AppsV1().ReplicaSets(namespace).Create(ctx, &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: j.name}, Spec: appsv1.ReplicaSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: pod.Labels}, Template: corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec},
		}}, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))}
	}
	changes, err := c.api.CoreV1().Pods(namespace).Watch(ctx, metav1.ListOptions{LabelSelector: "job=" + j.name, ResourceVersion: "0"})
	if err != nil {
		return err
	}
	defer changes.Stop()
	waiting := map[string]bool{}
	for i := range j.replicas {
		pod.Name, waiting[j.pod(i)] = j.pod(i), true
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: new(pod.Name)}}
		claim := newClaim(pod.Name, 1)
		claim.Spec.Devices.Requests[0].Exactly.Capacity = &resourceapi.CapacityRequirements{Requests: map[resourceapi.QualifiedName]resource.Quantity{
			devicemodel.CapacityMemory: *resource.NewQuantity(j.gib<<30, resource.BinarySI),
		}}
		if _, err := c.api.ResourceV1().ResourceClaims(namespace).Create(ctx, claim, metav1.CreateOptions{}); err != nil {
			return err
		}
		if _, err := c.api.CoreV1().Pods(namespace).Create(ctx, pod, metav1.CreateOptions{}); err != nil {
			return err
		}
		c.pods++
	}
	return c.await(ctx, changes, waiting)
}

func (c *sharedCluster) await(ctx context.Context, changes watch.Interface, waiting map[string]bool) error {
	// This is the message of kube-scheduler's filter. A pod is also unschedulable until its claim is seen.
	noRoom := func(c corev1.PodCondition) bool { return strings.Contains(c.Message, "cannot allocate all claims") }
	for len(waiting) > 0 {
		change := <-changes.ResultChan()
		pod, ok := change.Object.(*corev1.Pod)
		switch {
		case !ok:
			return fmt.Errorf("the watch of pods ended: %v", change.Object)
		case !waiting[pod.Name]:
		case pod.Spec.NodeName != "":
			claim, err := c.api.ResourceV1().ResourceClaims(namespace).Get(ctx, pod.Name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			c.shares[pod.Name] = claim.Status.Allocation.Devices.Results[0]
			delete(waiting, pod.Name)
		case slices.ContainsFunc(pod.Status.Conditions, noRoom):
			c.unplaced++
			delete(waiting, pod.Name)
			if err := c.remove(ctx, pod.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *sharedCluster) remove(ctx context.Context, name string) error {
	delete(c.shares, name)
	claims := c.api.ResourceV1().ResourceClaims(namespace)
	if err := c.api.CoreV1().Pods(namespace).Delete(ctx, name, *metav1.NewDeleteOptions(0)); err != nil {
		return err
	}
	_, err := claims.Patch(ctx, name, types.MergePatchType, []byte(`{"metadata": {"finalizers": null}}`), metav1.PatchOptions{})
	return errors.Join(err, claims.Delete(ctx, name, metav1.DeleteOptions{}))
}

// write does what a node's driver does when its use has changed. Its GPUs have one slice.
func (c *sharedCluster) write(ctx context.Context, node string, use devicemodel.Use) (err error) {
	slice, devices := c.published[node][0], c.model.Arranged(c.model.Slices(nil), use)[0].Devices
	if c.order && !slices.EqualFunc(slice.Spec.Devices, devices, func(a, b resourceapi.Device) bool { return a.Name == b.Name }) {
		slice.Spec.Devices = devices
		c.sliceWrites++
		if c.published[node][0], err = c.api.ResourceV1().ResourceSlices().Update(ctx, slice, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}
	left := c.model.Remainders(use)
	labels := packing.Labels(left.Shares, left.Partitions)
	if !c.preference || maps.Equal(labels, c.labels[node]) {
		return nil
	}
	c.labels[node] = maps.Clone(labels)
	c.nodeWrites++
	labels[corev1.LabelHostname] = node
	value, err := json.Marshal(labels)
	if err != nil {
		return err
	}
	_, err = c.api.CoreV1().Nodes().Patch(ctx, node, types.JSONPatchType, fmt.Appendf(nil, `[{"op": "replace", "path": "/metadata/labels", "value": %s}]`, value), metav1.PatchOptions{})
	return err
}
