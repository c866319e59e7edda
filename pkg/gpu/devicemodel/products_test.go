package devicemodel

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

func TestHowProductsAreNamed(t *testing.T) {
	for names, want := range map[[2]string]bool{
		{"L4", "NVIDIA L4"}: true, {"t4", "Tesla T4"}: true, {"A100 80GB", "NVIDIA A100-SXM4-80GB"}: true, {"NVIDIA-L4", "NVIDIA L4"}: true, {"NVIDIA L4*", "NVIDIA L40S"}: true,
		{"L4", "NVIDIA L40S"}: false, {"A100 80GB", "NVIDIA A100-SXM4-40GB"}: false, {"NVIDIA H200", "NVIDIA H200 NVL"}: false, {"L4", ""}: false, {"-", "NVIDIA L4"}: false,
	} {
		if got := isProduct(inventory.GPU{ProductName: names[1]}, names[0]); got != want {
			t.Errorf("%q names %q: got %v", names[0], names[1], got)
		}
	}
}
