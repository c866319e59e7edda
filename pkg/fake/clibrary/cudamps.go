package clibrary

import (
	"errors"
	"math"
	"os"
	"strconv"
	"strings"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// mpsClient has the limits of a client of MPS. Other processes ignore the variables that set them.
// The methods of nil give no limits.
type mpsClient struct {
	percent float64
	// pinnedBytes is the limit on the memory of device 0.
	pinnedBytes uint64
}

// connectMPS returns nil if no control daemon answers.
func connectMPS(m *fakegpu.Machine) (*mpsClient, error) {
	client, err := m.ConnectMPS(os.Getenv)
	if errors.Is(err, fakegpu.ErrMPSServer) {
		return nil, errMPSConnection
	}
	if !client {
		return nil, err
	}
	c := &mpsClient{percent: 100, pinnedBytes: math.MaxUint64}
	if percent, err := strconv.ParseFloat(os.Getenv("CUDA_MPS_ACTIVE_THREAD_PERCENTAGE"), 64); err == nil && percent > 0 {
		c.percent = min(percent, 100)
	}
	// Only the form that the driver writes is known: 0=512M.
	size, first := strings.CutPrefix(os.Getenv("CUDA_MPS_PINNED_DEVICE_MEM_LIMIT"), "0=")
	size, mebibytes := strings.CutSuffix(size, "M")
	if number, err := strconv.ParseUint(size, 10, 32); err == nil && first && mebibytes {
		c.pinnedBytes = number << 20
	}
	return c, nil
}

// maxMPSClients is how many processes the MPS server of driver 555 serves on a GPU.
const maxMPSClients = 48

// checkRoom fails if the MPS server of a GPU takes no more clients.
func (c *mpsClient) checkRoom(m *fakegpu.Machine, uuid string) error {
	if c == nil {
		return nil
	}
	summary, err := m.Summary()
	if err != nil {
		return err
	}

	clients := 0
	for _, gpu := range summary.GPUs {
		for _, process := range gpu.Load.Processes {
			if gpu.UUID == uuid && process.MPSServer != 0 {
				clients++
			}
		}
	}
	if clients >= maxMPSClients {
		return errMPSMaxClients
	}
	return nil
}

// multiprocessors is how many of a device's the client finds: its percentage, rounded down to
// pairs. That is 18 of an L4's 58 at 33% (Google's guide to MPS on GKE), and 4 of a T4's 40
// (k8s-device-plugin issue 679).
func (c *mpsClient) multiprocessors(all int) int {
	if c == nil {
		return all
	}
	return max(int(float64(all)*c.percent/100)/2*2, 2)
}

// memoryLeft is how much more a client may allocate. In the same guide, the limit lowers the free
// memory that a client sees and not the total.
func (c *mpsClient) memoryLeft(used uint64) uint64 {
	if c == nil {
		return math.MaxUint64
	}
	return c.pinnedBytes - used
}
