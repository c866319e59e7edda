//go:build linux && cgo

package cuda

import (
	"context"
	"math/rand/v2"
	"runtime"
	"time"

	"apportion.dev/apportion/pkg/gpu/measure"
)

// While a program holds its GPU, it runs the kernel for busyTime of every busyPeriod.
const (
	busyTime   = 10 * time.Millisecond
	busyPeriod = 100 * time.Millisecond
)

// Program says what to do after the kernel has run.
type Program struct {
	// AllocateAndFree has many small allocations made and freed first, and adds [measure.Free] to the report.
	AllocateAndFree bool
	// Allocations are tried one after the other, in bytes.
	Allocations []uint64
	// Hold keeps the memory, and the GPU a little busy, until the context ends.
	Hold bool
}

// Run takes the measurements on the first device, calls report once, and then holds the GPU if
// it was asked to. It fails if the report has an error, which it returns. A process calls it once.
func (p Program) Run(ctx context.Context, report func(measure.Report) error) error {
	// A CUDA context is current on one thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var r measure.Report
	var first device
	var k kernel
	if first, r.Error = findDevices(&r); r.Error == nil {
		k, r.Error = p.useDevice(&r, first)
	}
	if err := report(r); err != nil {
		return err
	}
	if r.Error != nil {
		return r.Error
	}
	if p.Hold {
		if err := keepBusy(ctx, k); err != nil {
			return err
		}
	}
	if err := first.leave(); err != nil {
		return err
	}
	return nil
}

// findDevices adds the version and the devices to a report, and returns the first device.
func findDevices(r *measure.Report) (first device, err *measure.Error) {
	if r.CUDAVersion, err = start(); err != nil {
		return 0, err
	}
	all, err := devices()
	if err != nil {
		return 0, err
	}
	for _, d := range all {
		described, err := d.describe()
		if err != nil {
			return 0, err
		}
		r.Devices = append(r.Devices, described)
	}
	return all[0], nil
}

// useDevice adds the context, the kernel's outcome and the allocations to a report.
func (p Program) useDevice(r *measure.Report, d device) (k kernel, err *measure.Error) {
	if err := d.enter(); err != nil {
		return k, err
	}
	if r.Context, err = d.describeContext(); err != nil {
		return k, err
	}
	if k, err = loadKernel(); err != nil {
		return k, err
	}
	// What an earlier run left in the GPU's memory is wrong for another input.
	input := rand.Uint32()
	if err := k.run(input); err != nil {
		return k, err
	}
	numbers, err := k.numbers()
	if err != nil {
		return k, err
	}
	r.Kernel = judge(numbers, input)
	if !p.AllocateAndFree {
		p.allocate(r)
		return k, nil
	}

	r.Free = &measure.Free{}
	if r.Free.Before, err = freeBytes(); err != nil {
		return k, err
	}
	if err := allocateAndFree(); err != nil {
		return k, err
	}
	if r.Free.After, err = freeBytes(); err != nil {
		return k, err
	}

	p.allocate(r)
	r.Free.Last, err = freeBytes()
	return k, err
}

func (p Program) allocate(r *measure.Report) {
	for _, bytes := range p.Allocations {
		_, refused := allocate(bytes)
		r.Allocations = append(r.Allocations, measure.Allocation{Bytes: bytes, Error: refused})
	}
}

// keepBusy leaves no kernel running when it returns: an MPS client that ends during one can
// disturb the server's other clients.
func keepBusy(ctx context.Context, k kernel) *measure.Error {
	ticker := time.NewTicker(busyPeriod)
	defer ticker.Stop()
	for {
		for start := time.Now(); time.Since(start) < busyTime; {
			if err := k.run(0); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}
