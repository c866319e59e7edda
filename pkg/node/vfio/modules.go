package vfio

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// load loads a module unless the kernel has it.
func (m Machine) load(ctx context.Context, module string) error {
	if _, err := os.Stat(filepath.Join(m.Root, "sys/module", module)); err == nil {
		return nil
	}
	if err := m.Modprobe(ctx, module); err != nil {
		return fmt.Errorf("load the kernel module %s: %w; load it when the node boots", module, err)
	}
	return nil
}

// vfioDriver loads the VFIO driver that suits a function, and returns its name.
func (m Machine) vfioDriver(ctx context.Context, address string) (string, error) {
	var kernel unix.Utsname
	if err := unix.Uname(&kernel); err != nil {
		return "", err
	}
	aliases, err := os.ReadFile(filepath.Join(m.Host, "lib/modules", unix.ByteSliceToString(kernel.Release[:]), "modules.alias"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	modalias, err := os.ReadFile(m.device(address, "modalias"))
	if err != nil {
		return "", err
	}
	module := moduleFor(strings.TrimSpace(string(modalias)), string(aliases))
	if err := m.load(ctx, module); err != nil {
		return "", err
	}
	for _, driver := range []string{module, strings.ReplaceAll(module, "_", "-")} {
		if _, err := os.Stat(m.driverDir(driver)); err == nil {
			return driver, nil
		}
	}
	return "", fmt.Errorf("the kernel module %s is loaded, but %s does not exist", module, m.driverDir(module))
}

// moduleFor is the module whose alias for VFIO matches a device's with the fewest wildcards. Some
// GPUs need one of their own, such as those of Grace.
func moduleFor(modalias, aliases string) string {
	module, fewest := "vfio_pci", len(modalias)
	for line := range strings.Lines(aliases) {
		if rest, ok := strings.CutPrefix(line, "alias vfio_"); ok {
			pattern, name, _ := strings.Cut(strings.TrimSpace(rest), " ")
			matches, _ := path.Match(pattern, modalias) // A malformed pattern matches nothing.
			if wildcards := strings.Count(pattern, "*"); matches && wildcards < fewest {
				module, fewest = name, wildcards
			}
		}
	}
	return module
}
