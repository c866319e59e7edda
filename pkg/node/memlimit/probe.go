package memlimit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"golang.org/x/sys/unix"

	"apportion.dev/apportion/pkg/util/atomicfile"
	"apportion.dev/apportion/pkg/util/cgroup"
)

// scratchName is the cgroup on which limits are tried. The name is fixed, so the next probe
// removes what one that crashed has left.
const scratchName = "apportion-probe"

// scratchLimit has no soft limit, so that a crash leaves nothing in the ancestors.
var scratchLimit = Limit{Hard: 256 << 20}

// ProbeReport is what [Probe] found.
type ProbeReport struct {
	// Problems has an entry for each GPU, by UUID: why its memory cannot be limited, or nothing if
	// it can.
	Problems map[string]string `json:"problems"`
}

// ProbeParent returns the directory of the cgroup above that of this process. For a container that
// is its pod's, whose children have the controllers that containers get, and which the kubelet
// removes with all that is in it. root is the root directory, os.DirFS("/").
func ProbeParent(root fs.FS) (string, error) {
	own, err := cgroup.MembershipOf(root, "self")
	if err != nil {
		return "", err
	}
	own.Path = filepath.Dir(own.Path)
	return own.Folder(root, "self")
}

// Probe tries a limit for each GPU on a scratch cgroup in the directory parent: it sets the limit
// as [Apply] does, clears it, and removes the cgroup. Nothing less tells whether limits work: NVML
// answers a read alike for a cgroup without a limit and for a driver without a backend. The error
// is for what concerns all GPUs.
func Probe(lib nvml.Interface, uuids []string, parent string) (report ProbeReport, err error) {
	lock, err := os.Open(parent)
	if err != nil {
		return report, fmt.Errorf("lock the cgroup for the probe: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := atomicfile.Flock(lock, unix.LOCK_EX); err != nil {
		return report, fmt.Errorf("lock the cgroup %s: %w", parent, err)
	}
	scratch := filepath.Join(parent, scratchName)
	if err := os.Mkdir(scratch, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return report, fmt.Errorf("create a cgroup to try a limit on: %w", err)
	}
	defer func() { err = errors.Join(err, os.Remove(scratch)) }()

	report.Problems = map[string]string{}
	err = withNVML(lib, func() error {
		for _, uuid := range uuids {
			report.Problems[uuid] = ""
			if err := try(lib, uuid, scratch); err != nil {
				report.Problems[uuid] = err.Error()
			}
		}
		return nil
	})
	return report, err
}

func try(lib nvml.Interface, uuid, scratch string) error {
	device, err := find(lib, uuid)
	if err != nil {
		return err
	}
	err = set(device, scratch, scratchLimit)
	// A limit that did not read back may be there all the same.
	if cleared := unset(device, scratch); err == nil {
		err = cleared
	}
	return err
}
