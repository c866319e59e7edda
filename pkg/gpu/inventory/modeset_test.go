package inventory

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

func TestAGPUWhoseUnbindWouldHangIsNotOffered(t *testing.T) {
	const gpu = "bus/pci/devices/0000:01:00.0/"
	for machine, hangs := range map[[2]string]bool{{"580.95.05", "Y"}: true, {"580.95.05", "N"}: false, {"590.44.01", "Y"}: false} {
		sysfs := fstest.MapFS{
			gpu + "vendor":      {Data: []byte("0x10de\n")},
			gpu + "class":       {Data: []byte("0x030200\n")},
			gpu + "iommu_group": {Data: []byte("../../../../kernel/iommu_groups/1"), Mode: fs.ModeSymlink},
			"kernel/iommu_groups/1/devices/0000:01:00.0": {},
			"module/nvidia/version":                      {Data: []byte(machine[0] + "\n")},
			"module/nvidia_drm/parameters/modeset":       {Data: []byte(machine[1] + "\n")},
		}
		if obstacle := PCIDevices(sysfs)[0].Obstacle; strings.Contains(obstacle, "modeset=0") != hangs {
			t.Errorf("%v: the obstacle is %q", machine, obstacle)
		}
	}
}
