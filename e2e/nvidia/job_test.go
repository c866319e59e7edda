package nvidia

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/try/standalone"
)

const (
	memoryUsed     = "DCGM_FI_DEV_FB_USED"
	memoryFree     = "DCGM_FI_DEV_FB_FREE"
	tensorActivity = "DCGM_FI_PROF_PIPE_TENSOR_ACTIVE"
	deviceUp       = "apportion_device_up"
)

var uuidPattern = regexp.MustCompile(`(GPU|MIG)-[0-9a-f-]{36}`)

// checkContainerSees runs nvidia-smi in a container with the claim's CDI spec, as a user without
// privileges. It must list exactly these UUIDs.
func (n *node) checkContainerSees(claim *resourceapi.ResourceClaim, want ...string) {
	n.t.Helper()
	data, err := n.plugin.Spec(claim)
	noError(n.t, err)
	spec := &specs.Spec{}
	noError(n.t, json.Unmarshal(data, spec))

	c := newContainer(n.t, n.driver, spec, buildProgram(n.t, "apportion"))
	c.config.Process.User = oci.User{UID: nobody, GID: nobody}
	noError(n.t, addDouble(&c.config, c.bundle))

	output := c.output(n.t, "nvidia-smi", "-L")
	if got := uuidPattern.FindAllString(output, -1); !slices.Equal(got, want) {
		n.t.Errorf("in the container of %s, nvidia-smi lists %q, want %q:\n%s", claim.Status.Allocation.Devices.Results[0].Device, got, want, output)
	}
}

// prepareShare prepares a claim for a part of a GPU's memory.
func (n *node) prepareShare(gpu int, memory string) *resourceapi.ResourceClaim {
	n.t.Helper()
	device := n.device(gpuName(gpu))
	// A claim of Allocate gets the default amounts.
	share := device.DeepCopy()
	share.Capacity["memory"].RequestPolicy.Default = new(resource.MustParse(memory))
	claim, err := n.tryPrepare(*share)
	noError(n.t, err)
	return claim
}

// awaitOwner waits until the exporter names a claim's pod on a device's metrics.
func (n *node) awaitOwner(gpu, instance int, claim *resourceapi.ResourceClaim) {
	n.t.Helper()
	ofPod := func(s sample) bool {
		return s.labels["namespace"] == standalone.Namespace && s.labels["pod"] == claim.Name
	}
	n.await(fmt.Sprintf("the owner of GPU %d, instance %d", gpu, instance), func() bool {
		m := n.scrape()
		return slices.ContainsFunc(m[series{"apportion_device_owner_info", gpu, instance}], ofPod) &&
			slices.ContainsFunc(m[series{memoryUsed, gpu, instance}], ofPod)
	})
}

func TestPodsGetAGPUAShareAndAPartition(t *testing.T) {
	overDouble(t, setup{gpus: 4, short: true}, func(t *testing.T, m *machine) {
		m.allowPartitions(3)
		n := m.startPlugin()
		n.startExporter()
		n.awaitTaints("", "", "", "")

		whole := n.prepare(gpuName(1))
		share := n.prepareShare(2, "10Gi")
		partition := n.prepare(partitionName(3, "3g-40gb", 4))
		neighbor := n.prepare(partitionName(3, "1g-10gb", 0))
		n.checkContainerSees(whole, gpuUUID(1))
		n.checkContainerSees(share, gpuUUID(2))
		n.checkContainerSees(partition, gpuUUID(3), partitionUUID(3, 2))
		n.checkContainerSees(neighbor, gpuUUID(3), partitionUUID(3, 7))

		m.runWorkload(1, none, 5000)
		m.runWorkload(2, none, 900)
		m.runWorkload(3, 2, 700)
		n.awaitOwner(1, none, whole)
		n.awaitOwner(2, none, share)
		n.awaitOwner(3, 2, partition)
		n.awaitOwner(3, 7, neighbor)
		n.awaitMetric(memoryUsed, 0, none, 0)
		n.awaitMetric(memoryUsed, 1, none, 5000)
		n.awaitMetric(memoryFree, 1, none, totalMiB-reservedMiB-5000)
		n.awaitMetric(memoryUsed, 2, none, 900)
		n.awaitMetric("apportion_share_memory_requested_bytes", 2, none, 10<<30)
		n.awaitMetric(memoryUsed, 3, 2, 700)
		n.awaitMetric(memoryUsed, 3, 7, 0)
		if m.Branch > 535 {
			n.awaitMetric("DCGM_FI_DEV_GPU_UTIL", 1, none, busyPercent)
			n.awaitMetric("DCGM_FI_DEV_GPU_TEMP", 1, none, celsius)
			n.awaitMetric("DCGM_FI_DEV_POWER_USAGE", 1, none, watts)
		}

		for gpu := range m.gpus {
			m.endWorkloads(gpu)
		}
		for _, claim := range []*resourceapi.ResourceClaim{whole, share, partition, neighbor} {
			n.unprepare(claim)
		}
		n.awaitPartitions()
		if files, err := n.plugin.ClaimFiles(); len(files) > 0 || err != nil {
			t.Errorf("the claims have left %v, %v", files, err)
		}
		n.awaitTaints("", "", "", "")
	})
}

// awaitPartitions waits until the double has exactly the GPU instances of the partitions with these UUIDs.
func (n *node) awaitPartitions(want ...string) {
	n.t.Helper()
	const capabilities = "/proc/driver/nvidia/capabilities/"
	slices.Sort(want)

	n.awaitNoObstacle("the right partitions", func() string {
		paths, err := filepath.Glob(capabilities + "gpu*/mig/gi*")
		noError(n.t, err)
		var got []string
		for _, path := range paths {
			var gpu, instance int
			_, err := fmt.Sscanf(path, capabilities+"gpu%d/mig/gi%d", &gpu, &instance)
			noError(n.t, err)
			got = append(got, partitionUUID(gpu, instance))
		}

		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Sprintf("they are %q, want %q", got, want)
		}
		return ""
	})
}
