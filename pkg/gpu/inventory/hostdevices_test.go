//go:build linux && cgo

package inventory

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyItsOwnDeviceNodeShowsAHostDevice(t *testing.T) {
	container, node := t.TempDir(), t.TempDir()
	put := func(root, name string, kind uint32) {
		path := filepath.Join(root, "dev", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		// Everybody may create the device 0:0, which nothing can open.
		if err := unix.Mknod(path, kind|0o600, 0); err != nil {
			t.Skipf("no device nodes here: %v", err)
		}
	}
	put(container, "gdrdrv", unix.S_IFREG)
	put(container, "infiniband/rdma_cm", unix.S_IFCHR)
	put(container, "nvidia-fs3", unix.S_IFCHR)
	put(node, "nvidia-fs0", unix.S_IFCHR)
	put(node, "nvidia-caps-imex-channels/channel12", unix.S_IFCHR)
	for kind, want := range map[HostDevice]string{"GDRCopy": "", "MOFED": "", "GDS": container, "IMEX": node, "Other": ""} {
		if got, _ := kind.Find([]string{container, node}); got != want {
			t.Errorf("%s is in %q, want %q", kind, got, want)
		}
	}

	got := hostDevicesBeside(OpenLibrary("", node), node)
	if slices.Sort(got); !slices.Equal(got, []HostDevice{"GDS", "IMEX"}) {
		t.Errorf("beside the node's driver are %v, want GDS and IMEX", got)
	}
}
