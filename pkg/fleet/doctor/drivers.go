package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

// checkDriverName notes what a move from or to NVIDIA's DRA driver can break. It takes the driver's
// name from the plugin's pods, because the classes that tell it to other commands may be missing.
func (c *cluster) checkDriverName(ctx context.Context) (found Findings, _ error) {
	driver := driverNameOf(c.plugins)
	if driver == "" {
		return found, nil
	}

	for _, node := range c.gpuNodes {
		if driver == drivername.NVIDIA && node.Status.FencedBy == fleet.FencedByDRADriver && node.Status.Stage != fleet.StageUnknown {
			found.addProblem(fmt.Sprintf("Node %s runs both Apportion and NVIDIA's DRA driver under the name %s. That is not supported, "+
				"and a GPU can be allocated twice; drain the node and remove one of them, as in %s", node.Name, driver, drivername.MoveGuide))
		}
	}

	for _, class := range []string{driver, drivername.PartitionClass(driver)} {
		_, err := c.Client.ResourceV1().DeviceClasses().Get(ctx, class, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			found.addProblem("The DeviceClass " + class + " is missing, so new pods that need it stay Pending; run helm upgrade for Apportion to create it again")
		} else if err != nil {
			return found, err
		}
	}
	return found, nil
}

// checkLeftPods names the pods whose GPUs are from the DRA driver that their node no longer runs.
func (c *cluster) checkLeftPods(ctx context.Context) (found Findings, _ error) {
	claims, err := c.allClaims(ctx)
	if err != nil {
		return found, err
	}

	driver := cmp.Or(driverNameOf(c.plugins), c.Driver)
	runsPlugin := map[string]bool{}
	for i, pod := range c.plugins {
		// Any pod can have the plugin's label.
		if driverNameOf(c.plugins[i:i+1]) != "" {
			runsPlugin[pod.Spec.NodeName] = true
		}
	}
	runsNVIDIA := map[string]bool{}
	for _, node := range c.gpuNodes {
		runsNVIDIA[node.Name] = node.Status.FencedBy == fleet.FencedByDRADriver
	}

	withoutPlugin := map[string][]string{}
	for _, claim := range claims {
		devices := ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results
		i := slices.IndexFunc(devices, func(d resourceapi.DeviceRequestAllocationResult) bool {
			return d.Driver == driver || drivername.IsNVIDIADevice(d.Driver, d.Device)
		})
		if i < 0 || (!wholeCluster(c) && c.Node != devices[i].Pool) {
			continue
		}

		node := devices[i].Pool
		ofNVIDIA := drivername.IsNVIDIADevice(devices[i].Driver, devices[i].Device)
		for _, pod := range claim.Status.ReservedFor {
			switch name := claim.Namespace + "/" + pod.Name; {
			case !ofNVIDIA && !runsPlugin[node]:
				withoutPlugin[node] = append(withoutPlugin[node], name)
			case !ofNVIDIA || !runsPlugin[node]:
			case ptr.Deref(devices[i].AdminAccess, false):
				// Such a pod usually belongs to a DaemonSet, so neither waiting nor deleting it helps.
				found.warnOfNode(node, "Pod "+name+" has admin access through NVIDIA's DRA driver, so its GPUs are withheld; remove the pod from the node")
			case !runsNVIDIA[node]:
				found.warnOfNode(node, "Pod "+name+" has a GPU of NVIDIA's DRA driver, so it cannot start again after a reboot; delete the pod")
			}
		}
	}

	ofNVIDIANodes, err := c.checkNVIDIANodes(ctx, withoutPlugin)
	found.add(ofNVIDIANodes)
	return found, err
}

// checkNVIDIANodes takes Apportion's pods by node, and reports those whose GPUs NVIDIA's driver offers.
func (c *cluster) checkNVIDIANodes(ctx context.Context, pods map[string][]string) (found Findings, _ error) {
	offering := sets.New[string]()
	err := c.eachSlice(ctx, drivername.NVIDIA, sets.KeySet(pods), func(node string, slice *resourceapi.ResourceSlice) {
		if len(slice.Spec.Devices) > 0 && drivername.IsNVIDIADevice(slice.Spec.Driver, slice.Spec.Devices[0].Name) {
			offering.Insert(node)
		}
	})

	for _, node := range sets.List(offering) {
		found.addProblem(fmt.Sprintf("Node %s runs NVIDIA's DRA driver, which can give the GPUs of Apportion's pods to other pods; delete these pods: %s",
			node, strings.Join(slices.Compact(slices.Sorted(slices.Values(pods[node]))), ", ")))
	}
	return found, err
}
