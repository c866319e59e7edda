package fakegpu

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// onlyLogged are Xid errors for which NVIDIA's kernel module sends no event to NVML.
var onlyLogged = []uint64{119, 140}

// raiseXID writes an error to the kernel's log, and sends its event.
func (v gpuView) raiseXID(xid uint64, instance uint32) {
	place, _, _ := strings.Cut(v.slot.PCIBusID(), ".")
	if instance != noInstance {
		place += fmt.Sprintf(" GPU-I:%02d", instance)
	}
	v.state.unlogged = append(v.state.unlogged, fmt.Sprintf("NVRM: Xid (PCI:%s): %d, a fake error", place, xid))

	if !slices.Contains(onlyLogged, xid) {
		v.state.addInstanceEvent(v.uuid, nvml.EventTypeXidCriticalError, xid, instance)
	}
}

const driverLoaded = "NVRM: loading NVIDIA fake kernel module"

// logBoot loads the driver once in each boot of the host, because the log's file outlasts a reboot.
func (s *store) logBoot() error {
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return fmt.Errorf("read the ID of this boot: %w", err)
	}
	line := driverLoaded + " in boot " + strings.TrimSpace(string(bootID))

	// If the file cannot be read, the write says why.
	if before, _ := os.ReadFile(filepath.Join(s.dir, fakeroot.KernelLog)); bytes.Contains(before, []byte(line)) {
		return nil
	}
	return s.log(line)
}

// log appends lines in the format of /dev/kmsg. The caller holds the lock.
func (s *store) log(lines ...string) (err error) {
	if len(lines) == 0 {
		return nil
	}
	file, err := os.OpenFile(filepath.Join(s.dir, fakeroot.KernelLog), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("open the fake kernel's log: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	before, err := io.ReadAll(file)
	for i, line := range lines {
		if err == nil {
			_, err = fmt.Fprintf(file, "4,%d,0,-;%s\n", bytes.Count(before, []byte("\n"))+i, line)
		}
	}
	return err
}
