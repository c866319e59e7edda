// Package report shows fake machines and the products of their GPUs to people.
package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/util/display"
)

// Machine is a machine as tables: its GPUs, and the partitions and processes if it has
// any.
func Machine(s fakegpu.Summary) string {
	text := fmt.Sprintf("Node %s, driver %s", s.Node, cmp.Or(s.DriverVersion, "none"))
	if s.CUDAVersion > 0 {
		text += fmt.Sprintf(", CUDA %d.%d", s.CUDAVersion/1000, s.CUDAVersion%1000/10)
	}
	text += "\n"
	if len(s.MissingSymbols) > 0 {
		text += "Functions missing from the NVML library: " + strings.Join(s.MissingSymbols, ", ") + "\n"
	}
	if len(s.GPUs) == 0 {
		return text + "No GPUs\n"
	}
	gpus := [][]string{{"INDEX", "SLOT", "PRODUCT", "UUID", "PCI ADDRESS", "STATE", "MEMORY", "UTILIZATION", "MIG"}}
	partitions := [][]string{{"GPU", "GPU INSTANCE", "PROFILE", "START", "MIG DEVICE"}}
	processes := [][]string{{"GPU", "PID", "TYPE", "MEMORY", "MIG DEVICE", "NAME"}}
	for _, g := range s.GPUs {
		index := strconv.Itoa(g.Index)
		gpus = append(gpus, []string{
			index, strconv.Itoa(g.Slot), g.Product, g.UUID, g.PCIBusID, stateOf(g),
			fmt.Sprintf("%d/%s", g.MemoryUsedBytes>>20, display.MiB(g.MemoryTotalBytes)),
			fmt.Sprintf("%d%%", g.UtilizationPercent), display.OrDash(g.MIGMode),
		})
		for _, p := range g.MIG {
			partitions = append(partitions, []string{index, strconv.Itoa(p.GPUInstance), p.Profile, strconv.Itoa(p.Start), p.UUID})
		}
		for _, p := range g.Load.Processes {
			kind := "compute"
			if p.Graphics {
				kind = "graphics"
			}
			processes = append(processes, []string{
				index, strconv.FormatUint(uint64(p.PID), 10), kind, display.MiB(p.MemoryBytes),
				display.OrDash(p.MIGDevice), display.OrDash(p.Name),
			})
		}
	}
	text += display.Table(gpus)
	for _, rows := range [][][]string{partitions, processes} {
		if len(rows) > 1 {
			text += "\n" + display.Table(rows)
		}
	}
	return text
}

// stateOf is a GPU's state with what its driver says and the properties that fail.
func stateOf(g fakegpu.GPUSummary) string {
	var state strings.Builder
	state.WriteString(g.State)
	for _, said := range []struct{ what, word string }{
		{"recovery action", g.Condition.RecoveryAction}, {"memory repair", g.Condition.MemoryRepair}, {"fabric", g.Condition.Fabric},
	} {
		if said.word != "" {
			state.WriteString(fmt.Sprintf(", %s %s", said.what, said.word))
		}
	}
	if g.Condition.UnitRepairPending {
		state.WriteString(", unit repair pending")
	}
	for _, property := range slices.Sorted(maps.Keys(g.Failures)) {
		state.WriteString(fmt.Sprintf(", %s fails (%s)", property, g.Failures[property]))
	}
	return state.String()
}

// Products is a table of products.
func Products(products []fakegpu.Product) string {
	rows := [][]string{{"NAME", "PRODUCT", "ARCHITECTURE", "MEMORY", "NVLINK", "MIG PROFILES"}}
	for _, p := range products {
		var profiles []string
		if p.MIG != nil {
			for _, q := range p.MIG.Profiles {
				profiles = append(profiles, q.Name)
			}
		}
		rows = append(rows, []string{
			p.Name, p.ProductName, p.Architecture, display.MiB(p.Memory.TotalMiB << 20), string(p.NVLink.Topology),
			display.OrDash(strings.Join(profiles, ", ")),
		})
	}
	return display.Table(rows)
}
