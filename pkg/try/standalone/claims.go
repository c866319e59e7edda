package standalone

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	"k8s.io/utils/ptr"
)

// Allocate makes a claim that has one published device, as the scheduler gives it
// to a claim that asks for no capacity, and a pod of the same name that uses it.
func (p *Plugin) Allocate(uid types.UID, device resourceapi.Device) (*resourceapi.ResourceClaim, error) {
	return p.AllocateAnnotated(uid, device, nil)
}

// AllocateAnnotated is [Plugin.Allocate] for a pod with annotations.
func (p *Plugin) AllocateAnnotated(uid types.UID, device resourceapi.Device, annotations map[string]string) (*resourceapi.ResourceClaim, error) {
	result := resourceapi.DeviceRequestAllocationResult{Request: "gpu", Driver: p.driver(), Pool: p.Node(), Device: device.Name}
	if ptr.Deref(device.AllowMultipleAllocations, false) {
		result.ShareID = &uid
		result.ConsumedCapacity = map[resourceapi.QualifiedName]resource.Quantity{}
		for name, capacity := range device.Capacity {
			amount := capacity.Value
			if policy := capacity.RequestPolicy; policy != nil && policy.Default != nil {
				amount = *policy.Default
			}
			result.ConsumedCapacity[name] = amount
		}
	}
	claim := &resourceapi.ResourceClaim{
		Namespace: Namespace, Name: "claim-" + string(uid), UID: uid,
		Status: resourceapi.ResourceClaimStatus{
			Allocation: &resourceapi.AllocationResult{
				Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}},
			},
		},
	}
	if p.options.NoPods {
		_, err := p.api.put("resourceclaims", claim)
		return claim, err
	}
	claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: claim.Name, UID: uid}}
	if _, err := p.api.put("resourceclaims", claim); err != nil {
		return nil, err
	}
	_, err := p.api.put("pods", &corev1.Pod{
		Namespace: Namespace, Name: claim.Name, UID: uid, Annotations: annotations,
		Spec: corev1.PodSpec{
			NodeName: p.Node(), ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &claim.Name}},
			Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "gpu"}}}}},
		},
	})
	return claim, err
}

// Prepare asks the plugin to prepare a claim, as the kubelet does for the first
// pod that uses it.
func (p *Plugin) Prepare(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	_, err := p.PrepareDevices(ctx, claim)
	return err
}

// PrepareDevices is [Plugin.Prepare], and returns the CDI devices that the plugin has named.
func (p *Plugin) PrepareDevices(ctx context.Context, claim *resourceapi.ResourceClaim) ([]string, error) {
	response, err := drapb.NewDRAPluginClient(p.conn).NodePrepareResources(ctx, &drapb.NodePrepareResourcesRequest{Claims: []*drapb.Claim{reference(claim)}})
	if err != nil {
		return nil, err
	}
	answer := response.Claims[string(claim.UID)]
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}

	var devices []string
	for _, device := range answer.Devices {
		devices = append(devices, device.CdiDeviceIds...)
	}
	return devices, nil
}

// Unprepare asks the plugin to take a claim's devices back, as the kubelet does
// after the last pod that used it. That is then deleted.
func (p *Plugin) Unprepare(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	response, err := drapb.NewDRAPluginClient(p.conn).NodeUnprepareResources(ctx, &drapb.NodeUnprepareResourcesRequest{Claims: []*drapb.Claim{reference(claim)}})
	if err == nil && response.Claims[string(claim.UID)].Error != "" {
		err = errors.New(response.Claims[string(claim.UID)].Error)
	}
	if err == nil {
		p.api.drop("pods", types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name})
	}
	return err
}

// Delete removes a claim and its pods from the API server.
func (p *Plugin) Delete(claim *resourceapi.ResourceClaim) {
	for _, pod := range claim.Status.ReservedFor {
		p.api.drop("pods", types.NamespacedName{Namespace: claim.Namespace, Name: pod.Name})
	}
	p.api.drop("resourceclaims", types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name})
}

func reference(claim *resourceapi.ResourceClaim) *drapb.Claim {
	return &drapb.Claim{Namespace: claim.Namespace, Name: claim.Name, Uid: string(claim.UID)}
}
