package inventory

import (
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// The versions are those of NVIDIA/go-nvml, issue 75.
func TestProcessesAreNotReadFromALibraryThatWouldOverrunTheBuffer(t *testing.T) {
	const (
		version3 = "nvmlDeviceGetComputeRunningProcesses_v3"
		details  = "nvmlDeviceGetRunningProcessDetailList"
	)
	for _, test := range []struct {
		driver  string
		missing []string
		read    bool
	}{
		{"525.147.05", []string{details}, true},
		{"535.54.03", []string{details}, false},
		{"535.86.10", []string{details}, false},
		{"535.86.10", []string{details, version3}, true},
		{"535.104.05", nil, true},
	} {
		lib := newFakeLibrary()
		lib.driver = test.driver
		lib.missing = test.missing
		if ret := lib.Init(); ret != nvml.SUCCESS {
			t.Fatal(ret)
		}

		if read := len(NewSymbols(lib).ProcessLists()) > 0; read != test.read {
			t.Errorf("on %s without %v, processes are read: %t", test.driver, test.missing, read)
		}
	}
}
