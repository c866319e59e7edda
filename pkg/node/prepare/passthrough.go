package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	configapi "apportion.dev/apportion/api/resource"
	"apportion.dev/apportion/api/resource/nvidiav1beta1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/passthrough"
	"apportion.dev/apportion/pkg/node/vfio"
)

func (d Device) isLoan() bool { return d.Loan != nil }

// planLoan is applyConfig for a device that goes to a virtual machine.
func (p *Preparer) planLoan(d *Device, claim *resourceapi.ResourceClaim, result resourceapi.DeviceRequestAllocationResult) error {
	if d.AdminAccess {
		return fmt.Errorf("request %s has admin access to device %s, which would take its GPU from others; select only devices whose type is not vfio", d.Request, d.Device)
	}
	backend, err := configapi.BackendFor(p.Driver, claim.Status.Allocation.Devices.Config, result)
	d.Loan = &passthrough.Loan{GPU: d.planned.target.PCIBusID, IOMMUFD: backend == nvidiav1beta1.PreferIommuFD}
	if !d.planned.target.Bound {
		d.Loan.UUID = d.GPU
	}
	return err
}

// inspectLoans notes in a record, before it is stored, how its GPUs are bound.
func (p *Preparer) inspectLoans(r *Record) error {
	for _, d := range r.Devices {
		if !d.isLoan() {
			continue
		}
		if err := p.Lender.Inspect(d.Loan); err != nil {
			return err
		}
	}
	return nil
}

// loanStep binds a device's GPU to VFIO, and back.
func (p *Preparer) loanStep(r *Record, d *Device) step {
	return step{
		Name: "pass the GPU through",
		Do: func(ctx context.Context) error {
			return p.Lender.Lend(ctx, *d.Loan, func(ctx context.Context) error {
				whole, _ := p.Resolve(d.planned.target.Name.Whole().String())
				if !ptr.Deref(whole.API.Attributes[devicemodel.AttributeMIGCapable].BoolValue, false) {
					return nil
				}
				return p.Partitions.EnsureWhole(ctx, d.GPU)
			})
		},
		Undo: func(ctx context.Context) error {
			err := p.Lender.Return(ctx, *d.Loan)
			if err == nil || errors.Is(err, vfio.ErrBusy) {
				p.stuck.Delete(d.GPU)
				return err
			}
			p.stuck.Store(d.GPU, err)
			return stuckError{err}
		},
		Device:   d,
		Postpone: func() error { return p.keepLeftover(r, *d) },
	}
}

// stuckError is for a GPU that no virtual machine has, and that could not be given back.
type stuckError struct{ error }

func (e stuckError) Unwrap() error { return e.error }

// Stuck says why a GPU could not be given back to the NVIDIA driver; nil if it was, or was never lent.
// [Preparer.Repair] tries again.
func (p *Preparer) Stuck(gpu string) error {
	reason, _ := p.stuck.Load(gpu)
	err, _ := reason.(error)
	return err
}

// AnyStuck says whether [Preparer.Stuck] has an error for any GPU.
func (p *Preparer) AnyStuck() (found bool) {
	p.stuck.Range(func(_, _ any) bool { found = true; return false })
	return found
}

// Lent returns the UUIDs, by PCI address, of the GPUs that claims have taken from the NVIDIA driver, or
// may have.
func (p *Preparer) Lent() (map[string]string, error) {
	records, err := p.store.list()
	lent := map[string]string{}
	for _, r := range records {
		for i := range r.Devices {
			if loan := r.Devices[i].Loan; loan != nil && loan.UUID != "" {
				lent[loan.GPU] = loan.UUID
			}
		}
	}
	return lent, err
}

// lostLoan says whether a GPU of a prepared claim is no longer bound to VFIO.
func (p *Preparer) lostLoan(r *Record) bool {
	return slices.ContainsFunc(r.Devices, func(d Device) bool { return d.isLoan() && !p.Lender.IsLent(*d.Loan) })
}
