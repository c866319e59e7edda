package driver

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/prepare"
)

// nvidia-smi -q on a real T4 shows 15360 MiB, of which 448 are reserved. So a quarter of it has 14912 / 4 MiB.
func TestAShareBearsItsPartOfWhatTheDriverKeeps(t *testing.T) {
	library := filepath.Join(t.TempDir(), "library.so")
	if err := os.WriteFile(library, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, test := range []struct {
		driver                         string
		setAsideMiB, shareMiB, wantMiB int64
		limit                          prepare.Limit
	}{
		{"580.95.05", 0, 3840, 3728, prepare.LibraryLimit},
		{"615.71.09", 0, 3840, 3728, prepare.NVMLLimit},
		{"580.95.05", 0, 480, 466, prepare.LibraryLimit},
		{"580.95.05", 0, 1, 1, prepare.LibraryLimit},
		{"580.95.05", 200, 3790, 3728, prepare.LibraryLimit},
		{"580.95.05", 448, 3728, 3728, prepare.LibraryLimit},
		{"580.95.05", 1024, 3584, 3584, prepare.LibraryLimit},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			t.Parallel()
			r := newStoppedRig(t, nil, "t4")
			r.config.MemoryLibraryPath = library
			r.config.Ownership = true
			r.config.Policy.MemoryEnforcement = devicemodel.MemoryEnforcementNVML
			r.config.Policy.Sharing.ReservedMemory = test.setAsideMiB << 20
			if err := r.machine.SetDriverVersion(test.driver); err != nil {
				t.Fatal(err)
			}
			r.start()
			if failure := r.prepare(r.claimOf("a", r.published(1)[0].Name, fmt.Sprint(test.shareMiB, "Mi")))["a"].Error; failure != "" {
				t.Fatal(failure)
			}

			records, err := r.active().records()
			if err != nil {
				t.Fatal(err)
			}
			share := records[0].Devices[0]
			if share.Limit() != test.limit || share.LimitBytes() != test.wantMiB<<20 || share.CeilingBytes() != test.shareMiB<<20 {
				t.Errorf("the share has the limit %d at %d MiB, and is watched at %d MiB", share.Limit(), share.LimitBytes()>>20, share.CeilingBytes()>>20)
			}
			if limit := share.MemoryLimit; limit != nil && (limit.Hard != test.wantMiB<<20 || limit.Soft != limit.Hard) {
				t.Errorf("NVML gets %+v", limit)
			}

			spec, err := os.ReadFile(filepath.Join(r.config.CDIRoot, "gpu.apportion.dev-claim_a.json"))
			if want := fmt.Sprintf(`"APPORTION_GPU_MEMORY_BYTES=%d"`, test.wantMiB<<20); err != nil || !strings.Contains(string(spec), want) {
				t.Errorf("the spec lacks %s: %v", want, err)
			}
		})
	}
}
