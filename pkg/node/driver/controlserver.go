package driver

import (
	"context"
	"fmt"
	"strings"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
)

// controlServer answers an administrator on the node. It runs on the goroutines of the control socket.
type controlServer struct {
	view   *current.View
	status func() fleet.GPUNodeStatus
	toLoop chan<- follow.Event
}

// Status implements [control.Driver].
func (s controlServer) Status() fleet.GPUNodeStatus { return s.status() }

// GPUHealth implements [control.Driver].
func (s controlServer) GPUHealth() []health.Record { return s.view.Load().HealthRecords() }

// ClearGPU implements [control.Driver].
func (s controlServer) ClearGPU(ctx context.Context, name string) error {
	seen := s.view.Load()
	for uuid, record := range seen.Health {
		device, _ := seen.Model.GPU(uuid)
		if strings.EqualFold(name, uuid) || strings.EqualFold(name, record.PCIBusID) || (name == device.API.Name && name != "") {
			send[follow.Event](ctx, s.toLoop, follow.Cleared{GPU: uuid})
			return ctx.Err()
		}
	}
	return noSuchGPU(name)
}

func noSuchGPU(name string) error {
	return fmt.Errorf("this node has no GPU %q: specify a UUID, a PCI address or a device's name, as \"apportion health\" shows them", name)
}
