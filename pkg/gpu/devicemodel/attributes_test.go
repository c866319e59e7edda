package devicemodel

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
)

// NVIDIA's values are those of go-nvlib's GetArchitectureAsString, GetBrandAsString and
// GetAddressingModeAsString.
func TestAttributesByDriverName(t *testing.T) {
	gpu := l4(uuidA, "0000:07:00.0")
	gpu.AddressingMode, gpu.Brand = "HMM", ""
	for driver, want := range map[string]map[resourceapi.QualifiedName]string{
		"gpu.apportion.dev": {"architecture": "Ada"},
		"gpu.nvidia.com":    {"architecture": "Ada Lovelace", "addressingMode": "HMM", "brand": "Unknown"},
	} {
		published := Build(node(gpu), Policy{}.ForDriver(driver)).Devices[0].API.Attributes
		got := map[resourceapi.QualifiedName]string{}
		for _, name := range []resourceapi.QualifiedName{"architecture", "addressingMode", "brand"} {
			if value := published[name].StringValue; value != nil {
				got[name] = *value
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", driver, diff)
		}
	}
}

func TestPartitionsHaveTheAddressingModeOfTheirGPU(t *testing.T) {
	gpu := a30(uuidA, "0000:07:00.0", "0000:08:00.0")
	gpu.AddressingMode, gpu.MIG.Enabled = "None", new(true)
	devices := Build(node(gpu), Policy{}.ForDriver("gpu.nvidia.com")).Devices
	if devices[0].Partition == nil {
		t.Fatal("no partition is offered")
	}
	for _, d := range devices {
		if mode := d.API.Attributes["addressingMode"].StringValue; mode == nil || *mode != "None" {
			t.Errorf("%s has the addressing mode %v", d.API.Name, mode)
		}
	}
}

func TestHoldingBackWhatTheNVIDIADriverKeeps(t *testing.T) {
	gpu := l4(uuidA, "0000:07:00.0")
	gpu.ReservedMemoryBytes = new(uint64(440 << 20))
	for heldBack, want := range map[int64]int64{0: 440, 40: 400, 440: 0, 512: 0} {
		d := Build(node(gpu), Policy{Sharing: SharingPolicy{ReservedMemory: heldBack << 20}}).Devices[0]
		if d.UnbackedBytes != want<<20 || d.MemoryBytes != (23034-heldBack)<<20 {
			t.Errorf("with %d MiB held back, %d of %d bytes cannot be allocated, want %d MiB", heldBack, d.UnbackedBytes, d.MemoryBytes, want)
		}
	}
}
