package driver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"

	configapi "apportion.dev/apportion/api/resource"
	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/node/channel"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// newChannels returns the second DRA driver in this process, which gives pods their IMEX channels.
func newChannels(in inputs, c core, specs *cdi.Writer) *channel.Plugin {
	config := in.config
	channels := &channel.Plugin{
		Enabled: config.Policy.ComputeDomains, Client: in.Client, Namespace: config.Namespace, NodeName: config.NodeName, BootID: config.BootID,
		DriverDir: config.Dir(), RegistrarDir: config.RegistrarDir, Specs: specs, Node: func() inventory.Node { return in.view.Load().Node },
	}
	if config.Ownership {
		channels.CheckPods = channelCheck{driverName: config.DriverName, client: in.Client.ResourceV1(), pods: c.owners.Pods}.refuseSecondChannel
	}
	return channels
}

// channelCheck keeps a pod from having two IMEX channels. It runs on the goroutines of the kubelet's
// calls, and only with ownership, without which the pods are not known.
type channelCheck struct {
	driverName string
	client     typedresource.ResourceClaimsGetter
	pods       nodePods
}

// refuseSecondChannel refuses a domain's channel to a pod whose GPUs come with the host device IMEX.
// CUDA might use that channel, which other tenants have.
func (c channelCheck) refuseSecondChannel(ctx context.Context, channel *resourceapi.ResourceClaim) error {
	pods, _ := c.pods() // A pod's claims never change, so stale pods will do.
	for _, user := range channel.Status.ReservedFor {
		if user.Resource != "pods" {
			continue
		}
		i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == user.UID })
		if i < 0 {
			return fmt.Errorf("pod %s is not known on this node yet; the kubelet asks again", user.Name)
		}

		for _, name := range ownership.ClaimsOf(pods[i]) {
			claim, err := c.client.ResourceClaims(channel.Namespace).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return fmt.Errorf("read the pod's other claims: %w", err)
			}
			if c.hasHostChannel(claim) {
				return fmt.Errorf("a pod cannot use both a ComputeDomain and the shared host device IMEX (from claim %s); remove IMEX from hostDevices in that claim or in DeviceClass %s", name, classesOf(claim))
			}
		}
	}
	return nil
}

// hasHostChannel is false for a config that cannot be read, as such a claim is not prepared.
func (c channelCheck) hasHostChannel(claim *resourceapi.ResourceClaim) bool {
	devices := ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices
	return slices.ContainsFunc(devices.Results, func(result resourceapi.DeviceRequestAllocationResult) bool {
		name, err := devicemodel.Parse(result.Device)
		if err != nil || result.Driver != c.driverName {
			return false
		}
		settings, err := configapi.SettingsFor(result.Driver, devices.Config, result, name.IsPartition())
		return err == nil && settings.HostDevices != nil && slices.Contains(settings.HostDevices.Use, v1alpha1.HostDeviceIMEX)
	})
}

func classesOf(claim *resourceapi.ResourceClaim) string {
	var names []string
	for _, request := range claim.Spec.Devices.Requests {
		for _, choice := range gpurequest.Choices(request) {
			names = append(names, choice.DeviceClassName)
		}
	}
	return strings.Join(slices.Compact(names), ", ")
}
