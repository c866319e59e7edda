package snapshot

import (
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
)

// DescribeClaims says what claims get from a node's own devices and from the cluster's.
func DescribeClaims(claims []allocator.ClaimAllocation, own, cluster *deviceset.Set) []model.Claim {
	var result []model.Claim
	for _, c := range claims {
		claim := model.Claim{Name: c.Claim.Name, Devices: []model.Device{}}
		for _, d := range c.Devices {
			device := model.Device{
				Request: d.Request, Driver: d.Device.Driver.String(), Pool: d.Device.Pool.String(), Device: d.Device.Device.String(),
				Template: d.Template, AdminAccess: d.AdminAccess, Consumed: d.Consumed,
			}
			published := own.Find(d.Device)
			if published == nil {
				published = cluster.Find(d.Device)
			}
			if published != nil {
				device.Kind = deviceset.KindOf(device.Driver, published)
				device.Share = deviceset.Share(device.Driver, published, d.Consumed) < 1
				device.Replicas = deviceset.ReplicasOf(published)
			}
			claim.Devices = append(claim.Devices, device)
		}
		result = append(result, claim)
	}
	return result
}

// HeldBy returns what claims take from others.
func HeldBy(claims []allocator.ClaimAllocation) []deviceset.Held {
	var all []deviceset.Held
	for _, c := range claims {
		all = append(all, HeldOf(c.Devices)...)
	}
	return all
}

// HeldOf returns the devices that are not for administrative access.
func HeldOf(devices []allocator.DeviceAllocation) (all []deviceset.Held) {
	for _, d := range devices {
		if !d.AdminAccess {
			all = append(all, deviceset.Held{ID: d.Device, Consumed: d.Consumed})
		}
	}
	return all
}
