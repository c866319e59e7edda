package prepare

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"k8s.io/klog/v2"
	"tags.cncf.io/container-device-interface/specs-go"
)

// Releases up to 0.15.0 could give a share the library HAMi-core, and stored copies of it in this
// directory. The containers of such a claim must restart as they first started.
const hamiCoreDir = "memory-library-copies"

func (d Device) hasHAMiCore() bool { return d.HAMiCore != "" }

// addHAMiCore adds the edits that the release gave the share.
func (p *Preparer) addHAMiCore(edits *specs.ContainerEdits, d Device) {
	const library, state = "/.apportion/libvgpu.so", "/.apportion/state"
	stored := filepath.Join(p.Dir, hamiCoreDir, d.HAMiCore)
	readOnly := []string{"ro", "nosuid", "nodev", "bind"}

	edits.Env = append(edits.Env,
		fmt.Sprint("CUDA_DEVICE_MEMORY_LIMIT=", d.CeilingBytes()), "CUDA_DEVICE_MEMORY_SHARED_CACHE="+state+"/cache", "LIBCUDA_LOG_LEVEL=0", "CUDA_REDIRECT="+library)
	edits.Mounts = append(edits.Mounts,
		&specs.Mount{HostPath: stored + ".so", ContainerPath: library, Options: readOnly},
		&specs.Mount{HostPath: stored + ".preload", ContainerPath: "/etc/ld.so.preload", Options: readOnly},
		&specs.Mount{HostPath: "tmpfs", Type: "tmpfs", ContainerPath: state, Options: []string{"nosuid", "nodev", "noexec", "size=8m", "mode=0777"}})
}

// removeHAMiCore removes the copies after the last claim with one was undone. Copies that remain only take space.
func (p *Preparer) removeHAMiCore(ctx context.Context, undone *Record) {
	needsCopy := func(r *Record) bool { return slices.ContainsFunc(r.Devices, Device.hasHAMiCore) }
	if !needsCopy(undone) {
		return
	}

	// A record that cannot be read may name a copy.
	records, err := p.store.list()
	setAside, asideErr := p.store.setAsideClaims()
	if err != nil || asideErr != nil || len(setAside) > 0 || slices.ContainsFunc(records, needsCopy) {
		return
	}
	if err := os.RemoveAll(filepath.Join(p.Dir, hamiCoreDir)); err != nil {
		klog.FromContext(ctx).Error(err, "The unused copies of HAMi-core could not be removed")
	}
}
