package gpumap

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
)

// markFault shows the worst fault on what the node has tainted for it: some partitions, or the GPU.
func (b *board) markFault(g *GPU, driver string) {
	worst := health.None
	for _, d := range b.devices {
		worst = health.Worse(worst, deviceset.HealthOf(driver, d))
	}
	if worst == health.None {
		return
	}

	g.Health = &Health{State: worst.State(), Action: string(worst), Cause: "To see the cause, " + nodeproblem.Remedy(fleet.GPUUnhealthy) + "."}
	if advice := worst.Advice(); advice != "" {
		g.Health.Cause += " What to do: " + advice + "."
	}

	var tainted []string
	for _, d := range b.devices {
		if i := slices.IndexFunc(d.Taints, func(t resourceapi.DeviceTaint) bool {
			return t.Key == driver+"/"+devicemodel.TaintHealth && t.Value == string(worst)
		}); i >= 0 {
			tainted = append(tainted, d.Name)
			if added := d.Taints[i].TimeAdded; added != nil && g.Health.Since.IsZero() {
				g.Health.Since = added.UTC()
			}
		}
	}
	if len(tainted) == len(b.devices) || slices.Contains(tainted, b.name) {
		return
	}

	g.Health.Partitions = slices.Sorted(slices.Values(tainted))
	for _, d := range b.devices {
		for i := range g.Holds {
			g.Holds[i].Faulty = g.Holds[i].Faulty || g.Holds[i].ID.Device == d.Name && deviceset.HealthOf(driver, d).IsUnhealthy()
		}
	}
}
