package ownership

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// Held returns the devices that claims hold according to their allocation, without consumers:
// the owners to [Join] where the records of the nodes are not at hand, as for a whole cluster.
// Facts that only the node knows, such as the UUID of an on-demand partition and the time it was
// prepared, come from the claim's status.
//
// The result is sorted and never nil.
func (p *Published) Held(claims []*resourceapi.ResourceClaim) []Owner {
	owners := make([]Owner, 0, len(claims))
	for _, claim := range claims {
		if claim == nil || claim.Status.Allocation == nil {
			continue
		}
		results := claim.Status.Allocation.Devices.Results
		for i := range results {
			if results[i].Driver == p.driver {
				owners = append(owners, p.owner(claim, &results[i]))
			}
		}
	}
	Sort(owners)
	return compact(owners)
}

// HeldOnNode is [Published.Held] for the devices of one pool, which it first learns from the node's model.
func (p *Published) HeldOnNode(pool string, model *devicemodel.Model, claims []*resourceapi.ResourceClaim) []Owner {
	for _, o := range p.Held(claims) {
		if device, ok := model.HeldDevice(o.Device.Name); ok {
			p.Learn(pool, device)
		}
	}
	return slices.DeleteFunc(p.Held(claims), func(o Owner) bool { return o.Device.Pool != pool })
}

// owner is the hold of one result of a claim's allocation.
func (p *Published) owner(claim *resourceapi.ResourceClaim, result *resourceapi.DeviceRequestAllocationResult) Owner {
	device, scale := p.device(result.Pool, result.Device)
	device.ShareID = ptr.Deref(result.ShareID, "")
	o := Owner{
		Device:      device,
		Claim:       ClaimRef{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
		Request:     result.Request,
		AdminAccess: ptr.Deref(result.AdminAccess, false),
	}
	for name, amount := range devicemodel.WithoutTurn(result.ConsumedCapacity) {
		if o.Consumed == nil {
			o.Consumed = make(map[string]string, len(result.ConsumedCapacity))
		}
		o.Consumed[string(name)] = amount.String()
	}
	if at := claim.Status.Allocation.AllocationTimestamp; at != nil {
		o.Since = at.UTC()
	}
	for i := range claim.Status.Devices {
		s := &claim.Status.Devices[i]
		if s.Driver == result.Driver && s.Pool == result.Pool && s.Device == result.Device && ptr.Deref(s.ShareID, "") == string(o.Device.ShareID) {
			o.prepared(s)
		}
	}
	if o.Device.ShareID != "" {
		o.Device.Fraction *= scale.Part(func(capacity string) resource.Quantity {
			return result.ConsumedCapacity[resourceapi.QualifiedName(capacity)]
		})
	}
	if o.AdminAccess {
		o.Device.Fraction = 0
	}
	return o
}

// prepared adds what the node says about a device that it has prepared.
func (o *Owner) prepared(s *resourceapi.AllocatedDeviceStatus) {
	if c := meta.FindStatusCondition(s.Conditions, "Ready"); c != nil && c.Status == metav1.ConditionTrue && !c.LastTransitionTime.IsZero() {
		o.Since = c.LastTransitionTime.UTC()
	}
	isMIG := o.Device.IsPartition()
	if s.Data == nil || !isMIG && o.Device.UUID != "" && !bytes.Contains(s.Data.Raw, []byte(`Bytes"`)) {
		return // It has nothing to add: most need not be decoded.
	}
	var data DeviceData
	if json.Unmarshal(s.Data.Raw, &data) != nil {
		return // Another version wrote it: it is not needed.
	}
	// A node that offers no partitions does not publish it.
	o.Device.Fraction = cmp.Or(o.Device.Fraction, data.PartOfGPU)
	o.Device.ParentUUID = cmp.Or(o.Device.ParentUUID, data.ParentUUID)
	o.Device.Profile = cmp.Or(o.Device.Profile, data.Profile)
	if !isMIG || data.UUID != o.Device.ParentUUID {
		// With admin access to a partition that nobody has made, the UUID is its GPU's.
		o.Device.UUID = cmp.Or(o.Device.UUID, data.UUID)
	}
	if isMIG {
		o.Device.GPUInstanceID = data.GPUInstance
	}
	o.MemoryLimitBytes = data.MemoryLimitBytes
	o.BurstBytes = data.BurstBytes
}

// DeviceData is what a driver writes to status.devices[].data of a claim, as JSON.
type DeviceData struct {
	// UUID is the GPU's, or the MIG device's on the GPU of ParentUUID.
	UUID       string `json:"uuid"`
	ParentUUID string `json:"parentUUID,omitempty"`
	// Profile, GPUInstance and PartOfGPU are a partition's; PartOfGPU is in (0, 1], for the
	// whole partition.
	Profile       string            `json:"profile,omitempty"`
	GPUInstance   *int              `json:"gpuInstance,omitempty"`
	PartOfGPU     float64           `json:"partOfGPU,omitempty"`
	PCIBusID      string            `json:"pciBusID,omitempty"`
	DriverVersion string            `json:"driverVersion,omitempty"`
	Consumed      map[string]string `json:"consumedCapacity,omitempty"`
	AdminAccess   bool              `json:"adminAccess,omitempty"`
	// MemoryLimitBytes is how much each container may use of a share's GPU.
	MemoryLimitBytes *int64 `json:"memoryLimitBytes,omitempty"`
	// BurstBytes is the most memory that a share may use, if that is more than it consumes.
	BurstBytes int64 `json:"burstBytes,omitempty"`
}
