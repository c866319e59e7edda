package allocator

import (
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// WithAllocated returns an Allocator for the same slices and classes, in which nothing is committed,
// claims hold other devices, and no request gets one of the closed devices. It is for nodes that are
// initialized. Slices are not read again, so the cost grows only with the arguments.
func (a *Allocator) WithAllocated(allocated schedulerapi.AllocatedState, closed ...schedulerapi.DeviceID) *Allocator {
	usage := solver.NewUsage(allocated).Closing(closed)
	return &Allocator{loop: a.loop, cluster: usage, usage: usage, targets: map[string]*target{}, placed: map[types.NamespacedName]string{}}
}

// Offer is what a device of which nothing is held can do for a request.
type Offer struct {
	// Suits says that the request may get the device.
	Suits bool
	// Fails says that the allocation ends with an error if it reaches the device.
	Fails bool
	// Consumed is what a share takes of each capacity.
	Consumed map[resourceapi.QualifiedName]resource.Quantity
}

// ReadDevice is a driver's device in the form in which [Allocator.Offers] judges it.
type ReadDevice struct {
	device  *resourceapi.Device
	content *fit.Content
}

// Read reads a driver's device once, for any number of requests. The device must not change afterwards.
func (a *Allocator) Read(driver string, device *resourceapi.Device) ReadDevice {
	return ReadDevice{device, a.options.Cache.fit.Content(driver, device)}
}

// Offer is [Allocator.Offers] for one device of a driver.
func (a *Allocator) Offer(ctx context.Context, request *resourceapi.DeviceSubRequest, driver string, device *resourceapi.Device) (Offer, error) {
	offers, err := a.Offers(ctx, request, []ReadDevice{a.Read(driver, device)})
	if err != nil {
		return Offer{}, err
	}
	return offers[0], nil
}

// Offers judges each device for a request without admin access. The error is the context's,
// or says why no node can serve the request, such as for a missing class.
func (a *Allocator) Offers(ctx context.Context, request *resourceapi.DeviceSubRequest, devices []ReadDevice) ([]Offer, error) {
	filter, err := solver.FilterOf(a.options.Cache.fit, a.options.Rules, request, a.classes)
	if err != nil {
		return nil, err
	}

	offers := make([]Offer, len(devices))
	for i, d := range devices {
		verdict, err := filter.Judge(ctx, d.content)
		if err != nil {
			return nil, fmt.Errorf("evaluating selectors on device %s: %w", d.device.Name, err)
		}
		tolerated, _ := filter.Tolerates(d.device.Taints)
		offers[i] = Offer{Suits: verdict.Fits && tolerated, Fails: verdict.SelectErr != nil || verdict.CapacityErr != nil}
		if len(verdict.Consumed) > 0 {
			offers[i].Consumed = make(map[resourceapi.QualifiedName]resource.Quantity, len(verdict.Consumed))
		}
		for k := range verdict.Consumed {
			offers[i].Consumed[d.content.Capacities[k].Name] = verdict.Consumed[k].Quantity.DeepCopy()
		}
	}
	return offers, nil
}
