package driver

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"time"

	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/internal/atomicfile"
	"apportion.dev/apportion/pkg/node/memlimit"
	"apportion.dev/apportion/pkg/node/mps"
	"apportion.dev/apportion/pkg/node/prepare"
)

// installHooks puts the programs that CDI specs name where the container runtime finds
// them, so that the node needs no container toolkit.
func (d *Driver) installHooks() error {
	if err := installHook(d.config.HookPath, d.config.HookOnHost()); err != nil {
		return fmt.Errorf("install nvidia-cdi-hook: %w; --cdi-hook-path must name it", err)
	}
	if err := installHook(d.config.LimitHookPath, d.config.LimitHookOnHost()); err != nil {
		return fmt.Errorf("install apportion-cdi-hook: %w; --limit-hook-path must name it", err)
	}
	return nil
}

// installHook copies a program. A runtime that starts it at that moment gets the old one
// or the new.
func installHook(from, to string) error {
	if from == "" {
		return nil
	}
	wanted, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	installed, err := os.ReadFile(to)
	if err == nil && bytes.Equal(wanted, installed) {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.Write(to, wanted, 0o755)
}

// limitHook is the hook that sets a share's memory limit. It runs when the container has its cgroup
// and before the container's program starts. If it fails, the container does not start. The runtime
// kills the hook only if it fails to time out by itself, which would report the reason.
func (c Config) limitHook(gpu string, limit prepare.MemoryLimit) *specs.Hook {
	seconds := int((memlimit.Timeout + 10*time.Second).Seconds())
	return &specs.Hook{HookName: "createRuntime", Path: c.LimitHookOnHost(), Timeout: &seconds, Args: []string{
		"apportion-cdi-hook", "limit-memory", "--gpu", gpu,
		"--soft", strconv.FormatInt(limit.Soft, 10), "--hard", strconv.FormatInt(limit.Hard, 10),
		"--driver-root", c.driverSearch().OnHost(c.driverSearch().Root(), c.HostDriverRoot),
	}}
}

// mpsEdits are what a container needs to use the MPS daemon of the GPU.
func (c Config) mpsEdits(gpu string, m prepare.MPS) specs.ContainerEdits {
	return mps.Edits(c.MPSDir(), gpu, m.Percent, m.PinnedBytes)
}
