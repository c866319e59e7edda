package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// feature is a row of the document.
type feature struct {
	name, gate string
	// turnOn is true if the feature gate is turned on in a version's second run.
	turnOn bool
}

var features = []feature{
	{name: "Claims for GPUs", gate: "DynamicResourceAllocation"},
	{name: "Prioritized lists", gate: "DRAPrioritizedList"},
	{name: "Administrators' access", gate: "DRAAdminAccess"},
	{name: "Devices in the claim's status", gate: "DRAResourceClaimDeviceStatus"},
	{name: "Shares of GPUs", gate: "DRAConsumableCapacity", turnOn: true},
	{name: "MIG partitions on demand", gate: "DRAPartitionableDevices", turnOn: true},
	{name: "Pods that ask for `nvidia.com/gpu`", gate: "DRAExtendedResource", turnOn: true},
	{name: "Taints of GPUs that are not in order", gate: "DRADeviceTaints", turnOn: true},
	{name: "A GPU's health in the pod's status", gate: "ResourceHealthStatus", turnOn: true},
	{name: "A driver may write only its own part of a claim's status", gate: "DRAResourceClaimGranularStatusAuthorization"},
}

const heading = `# Kubernetes versions

<!-- Made by "make e2e-versions" from the output of the tests. Do not edit. -->

Apportion needs Kubernetes 1.34 or newer. If a feature is missing or turned off, the driver works without it and names the feature gate in an Event on each node. The tables below come from end-to-end tests on clusters that were built from each release's source, with fake GPUs.

`

// faults are bugs of the releases themselves, found by the tests or in the release's source.
const faults = `
## Faults of releases

- **1.34, partitions and shares.** Apportion offers neither, also with their feature gates on. The API server of 1.34 refuses a device whose counters are in another slice, as all later versions want them. Its scheduler looks at the capacity of a slice's first device for all of them: once that GPU is full, it gives out no other GPU of the node ([kubernetes#133705](https://github.com/kubernetes/kubernetes/issues/133705)).
- **1.34, taints.** With ` + "`DRADeviceTaints`" + ` on, the scheduler starts no pod unless the API server also serves the alpha API of taint rules: ` + "`--runtime-config=resource.k8s.io/v1alpha3=true`" + `.
- **1.34, health.** With ` + "`ResourceHealthStatus`" + ` on, the pod's status has the health of a GPU only if the ResourceClaim has the name of its entry in the pod, so never for claims from a template.
- **1.35, partitions.** Apportion offers none on demand, also with their feature gate on. The scheduler of 1.35.4 crashes when anybody's claim has ` + "`allocationMode: All`" + ` and the devices consume counters. It also charges no counters for a device that can be shared ([kubernetes#139040](https://github.com/kubernetes/kubernetes/pull/139040)), so it could give out a GPU and a partition of it at once.
- **1.35, health.** With ` + "`ResourceHealthStatus`" + ` on, the pod's status has the health of a GPU only for claims from a template. Before 1.36 it has no message; the pod's Events have it.
`

// render writes the document.
func render(runs []run) string {
	var text strings.Builder
	text.WriteString(heading)
	text.WriteString(featureTable(runs))
	text.WriteString("\n\"Off\" is the release's default; the feature gate of that name turns the feature on in the API server, the scheduler, the controller manager and the kubelets.\n")
	text.WriteString(withoutFeatures(runs))
	text.WriteString(faults)
	text.WriteString(testTable(runs))
	return text.String()
}

// asItComes has the runs whose feature gates were as the release has them.
func asItComes(runs []run) []run {
	return slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return r.GatesOn != "" })
}

func (r run) number() string { return strings.TrimPrefix(r.Kubernetes, "v") }

// name is the version, and whether feature gates were turned on.
func (r run) name() string {
	if r.GatesOn != "" {
		return r.number() + " with feature gates on"
	}
	return r.number()
}

func featureTable(runs []run) string {
	runs = asItComes(runs)
	first, line := "| feature (feature gate) |", "|---|"
	for _, r := range runs {
		first += " " + r.number() + " |"
		line += "---|"
	}
	rows := []string{first, line}
	for _, f := range features {
		row := fmt.Sprintf("| %s (`%s`) |", f.name, f.gate)
		for _, r := range runs {
			on, known := r.Gates[f.gate]
			switch {
			case on:
				row += " on |"
			case known:
				row += " off |"
			default:
				row += " absent |"
			}
		}
		rows = append(rows, row)
	}
	return strings.Join(rows, "\n") + "\n"
}

// withoutFeatures says what users see, once for the versions in which it is the same.
func withoutFeatures(runs []run) string {
	var text strings.Builder
	for _, f := range features {
		versions := map[string][]string{}
		var order []string
		for _, r := range runs {
			if seen := r.Seen[f.gate]; seen != "" {
				if versions[seen] == nil {
					order = append(order, seen)
				}
				versions[seen] = append(versions[seen], r.name())
			}
		}
		for _, seen := range order {
			fmt.Fprintf(&text, "| %s | %s | %s |\n", f.name, strings.Join(versions[seen], ", "), seen)
		}
	}
	if text.Len() == 0 {
		return ""
	}
	return "\n## What users see without a feature\n\n| feature | Kubernetes | what users see |\n|---|---|---|\n" + text.String()
}

func testTable(runs []run) string {
	var rows, notes strings.Builder
	for _, r := range runs {
		gates := "as they come"
		if r.GatesOn != "" {
			gates = "`" + strings.ReplaceAll(r.GatesOn, ",", "`, `") + "`"
		}
		fmt.Fprintf(&rows, "| %s | %s | %s | %d | %d | %d |\n", r.number(), gates, r.Date, r.Passed, len(r.Skipped), len(r.Failed))
		if r.Flags != "" {
			fmt.Fprintf(&notes, "- %s: a part of the tests was run, with `%s`.\n", r.name(), r.Flags)
		}
		for _, name := range r.Failed {
			later := ""
			if slices.Contains(r.PassedAlone, name) {
				later = ", and passed when it was run again"
			}
			fmt.Fprintf(&notes, "- %s: `%s` failed%s.\n", r.name(), name, later)
		}
		tests := map[string][]string{}
		for _, name := range slices.Sorted(maps.Keys(r.Skipped)) {
			tests[r.Skipped[name]] = append(tests[r.Skipped[name]], name)
		}
		for _, reason := range slices.Sorted(maps.Keys(tests)) {
			fmt.Fprintf(&notes, "- %s: skipped, as %s: `%s`.\n", r.name(), reason, strings.Join(tests[reason], "`, `"))
		}
	}
	text := "\n## Test runs\n\n| Kubernetes | feature gates | date | passed | skipped | failed |\n|---|---|---|---|---|---|\n" + rows.String()
	if notes.Len() > 0 {
		text += "\n" + notes.String()
	}
	return text
}
