package main

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/protocol/drivername"
	"apportion.dev/apportion/pkg/fleet/doctor"
)

// checkDriverName notes what a move from or to NVIDIA's DRA driver can break. It takes the driver's
// name from the plugin's pods, because the classes that tell it to other commands may be missing.
func (o *doctorOptions) checkDriverName(ctx context.Context, c *clients, nodes []fleet.GPUNode, plugins []corev1.Pod) error {
	driver := doctor.DriverName(plugins)
	if driver == "" {
		return nil
	}

	for _, node := range nodes {
		if driver == drivername.NVIDIA && node.Status.FencedBy == fleet.FencedByDRADriver && node.Status.Stage != fleet.StageUnknown {
			o.problems = append(o.problems, fmt.Sprintf("Node %s runs both Apportion and NVIDIA's DRA driver under the name %s. That is not supported, "+
				"and a GPU can be allocated twice; drain the node and remove one of them, as in %s", node.Name, driver, drivername.MoveGuide))
		}
	}

	for _, class := range []string{driver, drivername.PartitionClass(driver)} {
		_, err := c.typed.ResourceV1().DeviceClasses().Get(ctx, class, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			o.problems = append(o.problems, "The DeviceClass "+class+" is missing, so new pods that need it stay Pending; run helm upgrade for Apportion to create it again")
		} else if err != nil {
			return err
		}
	}
	return o.checkAdminClaims(ctx, c, nodes)
}

// checkAdminClaims names the pods with admin access through NVIDIA's driver. They usually belong to a
// DaemonSet, so waiting for them does not help.
func (o *doctorOptions) checkAdminClaims(ctx context.Context, c *clients, nodes []fleet.GPUNode) error {
	if !slices.ContainsFunc(nodes, func(node fleet.GPUNode) bool { return node.Status.HeldWithoutClaims }) {
		return nil
	}
	claims, err := c.typed.ResourceV1().ResourceClaims("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}

	for _, claim := range claims.Items {
		devices := ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results
		i := slices.IndexFunc(devices, func(d resourceapi.DeviceRequestAllocationResult) bool {
			return ptr.Deref(d.AdminAccess, false) && drivername.IsNVIDIADevice(d.Driver, d.Device)
		})
		if i < 0 {
			continue
		}

		node := devices[i].Pool
		for _, pod := range claim.Status.ReservedFor {
			o.neighbours[node] = append(o.neighbours[node], fmt.Sprintf(
				"Pod %s/%s has admin access through NVIDIA's DRA driver, so its GPUs are withheld; remove the pod from the node", claim.Namespace, pod.Name))
		}
	}
	return nil
}
