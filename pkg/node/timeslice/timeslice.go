// Package timeslice sets how long a process may run on a GPU before another one
// does. NVML has no call for that, so it runs nvidia-smi compute-policy of the
// installed driver, which takes a second or so.
//
// The setting applies to all processes on the GPU, and lasts until the driver is loaded
// again. The package does not know who asked for it, and does not check it: nvidia-smi has
// no output for it on which a program could rely.
package timeslice

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"time"

	gpufacts "apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/node/driverroot"
)

// timeout is how long nvidia-smi may take. It takes long where no persistence
// daemon keeps the GPU initialised.
const timeout = 10 * time.Second

var address = regexp.MustCompile(`^[0-9a-f]{4,8}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]$`)

// intervals are the names of the opaque config, and the numbers that
// nvidia-smi compute-policy --set-timeslice takes for them.
var intervals = map[string]string{"Default": "0", "Short": "1", "Medium": "2", "Long": "3"}

// Setter sets time slices. It may be used concurrently.
type Setter struct {
	// FindRoot means that the directory given to [New] is the node's root directory, and the driver
	// is searched for below it.
	FindRoot bool

	driverRoot string
	timeout    time.Duration
}

// New returns a Setter for the driver that is installed under driverRoot, as this
// process sees it.
func New(driverRoot string) *Setter { return &Setter{driverRoot: driverRoot, timeout: timeout} }

// Set gives a GPU the time slice of that name: Default, Short, Medium or Long. The GPU is named by
// its PCI address, or by its UUID, which NVML cannot look up while another GPU is lost. Set returns
// when the GPU has the time slice, or after 10 seconds at the latest; an error includes what
// nvidia-smi said.
func (s *Setter) Set(ctx context.Context, gpu, interval string) error {
	number, ok := intervals[interval]
	if !ok {
		return fmt.Errorf("unknown time slice %q; valid values: Default, Short, Medium, Long", interval)
	}
	if !gpufacts.IsUUID(gpu) && !address.MatchString(gpu) {
		return fmt.Errorf("%q is neither the PCI address nor the UUID of a GPU, and nothing else has a time slice", gpu)
	}
	program, err := driverroot.Find(driverfiles.Search{Dir: s.driverRoot, Auto: s.FindRoot}.Root(), "nvidia-smi")
	if err != nil {
		return fmt.Errorf("set the time slice of GPU %s: %w", gpu, err)
	}
	limited, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	output, err := program.Command(limited, "compute-policy", "-i", gpu, "--set-timeslice", number).CombinedOutput()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("set the time slice of GPU %s: %w", gpu, ctx.Err())
	case limited.Err() != nil:
		return fmt.Errorf("set the time slice of GPU %s: %s did not end within %s, %s", gpu, program.Path, s.timeout, driverroot.Brief(output))
	case errors.Is(err, fs.ErrNotExist):
		// The file exists, so its interpreter is missing.
		return fmt.Errorf("set the time slice of GPU %s: %s cannot run here, its interpreter is missing: %w", gpu, program.Path, err)
	}
	return fmt.Errorf("set the time slice of GPU %s: %s compute-policy: %w, %s", gpu, program.Path, err, driverroot.Brief(output))
}
