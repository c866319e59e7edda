// Package report shows what a node would publish: as a table for people, and as the
// ResourceSlice objects of the API.
package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/util/display"
)

// Table is what a node would publish, with a line for each GPU and each partition that an
// administrator made.
func Table(nodeName string, node inventory.Node, model *devicemodel.Model) string {
	var text strings.Builder
	text.WriteString(fmt.Sprintf("Node %s, driver %s, CUDA %s\n", nodeName,
		display.OrDash(node.DriverVersion.Raw), display.OrDash(node.CUDADriverVersion.Raw)))
	gpus := map[string]inventory.GPU{}
	for _, gpu := range node.GPUs {
		gpus[gpu.UUID] = gpu
	}
	onDemand := map[string]int{} // Partitions that can be made of a GPU, by its UUID.
	for _, d := range model.Devices {
		if isOnDemand(d) {
			onDemand[d.GPUUUID]++
		}
	}
	rows := [][]string{{"DEVICE", "PRODUCT", "UUID", "PCI ADDRESS", "NUMA", "MEMORY", "MIG", "NVLINK", "PARTITIONS", "STATE"}}
	for _, d := range model.Devices {
		if isOnDemand(d) {
			continue
		}
		gpu := gpus[d.GPUUUID]
		numa, memory, partitions := "-", "unknown", "-"
		if gpu.NUMANode != nil {
			numa = strconv.Itoa(*gpu.NUMANode)
		}
		if d.MemoryBytes > 0 {
			memory = display.MiB(uint64(d.MemoryBytes))
		}
		switch n := onDemand[d.GPUUUID]; {
		case d.MIGDevice != "":
			partitions = "made by hand"
		case n > 0:
			partitions = fmt.Sprintf("%d possible", n)
		}
		rows = append(rows, []string{
			d.API.Name, display.OrDash(gpu.ProductName), d.GPUUUID, display.OrDash(d.PCIBusID), numa,
			memory, migMode(gpu.MIG), ptr.Deref(d.API.Attributes[devicemodel.AttributeNVLinkDomain].StringValue, "-"), partitions, cmp.Or(d.Problem, "ok"),
		})
	}
	if len(rows) == 1 {
		text.WriteString("No devices\n")
	} else {
		text.WriteString(display.Table(rows))
	}
	text.WriteString(replicas(model))
	for _, s := range model.Skipped {
		text.WriteString(fmt.Sprintf("Not published: GPU %s: %s\n", cmp.Or(s.UUID, s.PCIBusID, "-"), s.Reason))
	}
	for _, s := range model.Unpartitioned {
		text.WriteString(fmt.Sprintf("Not published: partitions of GPU %s: %s\n", s.UUID, s.Reason))
	}
	return text.String()
}

// replicas has a line for each GPU, and for each profile of its partitions, that has replicas.
func replicas(model *devicemodel.Model) string {
	var lines []string
	for _, d := range model.Devices {
		if d.Replicas == 0 {
			continue
		}
		what := d.API.Name
		if d.Partition != nil {
			what = fmt.Sprintf("each %s of %s", d.Partition.Profile, d.Name.Whole())
		}
		if line := fmt.Sprintf("Replicas: %d of %s, by %s, as %s\n", d.Replicas, what, d.Strategy, d.ExtendedResource); !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// Health shows the health of a node's GPUs, with a line for each GPU and for each partition
// that has errors of its own.
func Health(records []health.Record) string {
	rows := [][]string{{"GPU", "PCI ADDRESS", "STATE", "ACTION", "REASON"}}
	row := func(r health.Record, gpu string, s health.Status) {
		rows = append(rows, []string{gpu, display.OrDash(r.PCIBusID), s.Action.State(), display.OrDash(string(s.Action)), display.OrDash(s.String())})
	}
	for _, r := range records {
		row(r, r.GPU, r.Status())
		seen := map[int]bool{}
		for _, c := range r.Causes {
			if c.GPUInstance != nil && c.Action != health.None && !seen[*c.GPUInstance] {
				seen[*c.GPUInstance] = true
				row(r, fmt.Sprintf("%s, GPU instance %d", r.GPU, *c.GPUInstance), r.Status(*c.GPUInstance))
			}
		}
	}
	if len(rows) == 1 {
		return "No GPUs\n"
	}
	return display.Table(rows)
}

// isOnDemand says whether a device is a partition that the driver makes for a claim.
func isOnDemand(d devicemodel.Device) bool { return d.Partition != nil && d.MIGDevice == "" }

// migMode is "no" for a GPU without MIG.
func migMode(m inventory.MIG) string {
	switch {
	case m.Capable == nil:
		return "unknown"
	case !*m.Capable:
		return "no"
	case m.Enabled != nil && *m.Enabled:
		return "on"
	}
	return "off"
}

// Slices are the ResourceSlices that a driver with the given name would write for the node.
func Slices(driver, nodeName string, model *devicemodel.Model) []resourceapi.ResourceSlice {
	slices := model.Annotated(model.Slices(nil))
	var objects []resourceapi.ResourceSlice
	for i, slice := range slices {
		objects = append(objects, resourceapi.ResourceSlice{
			APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "ResourceSlice",
			// The API server adds a random suffix.
			GenerateName: fmt.Sprintf("%05x-%s-%s-", i, driver, nodeName), Annotations: slice.Annotations,
			Spec: resourceapi.ResourceSliceSpec{
				Driver:         driver,
				Pool:           resourceapi.ResourcePool{Name: nodeName, Generation: 1, ResourceSliceCount: int64(len(slices))},
				NodeName:       &nodeName,
				Devices:        slice.Devices,
				SharedCounters: slice.SharedCounters,
			},
		})
	}
	return objects
}
