package driver

import (
	"path/filepath"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
)

// A prepared claim is among those that wait if it overlaps another one, which only the model can tell.
func TestNoWaitingClaimIsForgottenBeforeTheFirstReading(t *testing.T) {
	const device = "gpu-4f3a1b2c-mig-1g-10gb-0"
	config := Config{DriverName: "gpu.apportion.dev", NodeName: "a", PluginsDir: filepath.Join(t.TempDir(), "plugins")}
	unread := inventory.Node{Changing: notReadYet}
	record := &prepare.Record{Claim: prepare.ClaimRef{UID: "prepared"}, Devices: []prepare.Device{{Device: device}}}
	h := &holders{
		config: config, view: current.New(follow.View{Node: unread, Model: devicemodel.Build(unread, devicemodel.Policy{})}),
		records: func() ([]*prepare.Record, error) { return []*prepare.Record{record}, nil },
	}
	h.load(t.Context())

	h.noteWaiting(&resourceapi.ResourceClaim{UID: "prepared", Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{
		Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{Driver: config.DriverName, Pool: "a", Device: device}}},
	}}})
	if waiting := h.look(t.Context()).Waiting; !waiting[device] {
		t.Errorf("the devices that wait are %v", waiting)
	}
}
