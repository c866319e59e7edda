package preflight

import (
	"slices"

	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/fleet/schedulercost"
)

// The chart values that [Options.TurnOffUnused] can set to false.
const (
	sharingEnabled    = "sharing.enabled"
	partitionsEnabled = "partitions.enabled"
)

// turnedOff goes by what the chart's defaults would publish, so it gives the same answer after an
// installation with its values.
func (c *cluster) turnedOff() []string {
	if !c.options.TurnOffUnused || len(c.unconverted) > 0 {
		return nil
	}

	var values []string
	advice, _ := schedulercost.Advise(c.Version.GitVersion, c.toBePublished(), c.useAndOffers())
	if advice.NoSharing {
		values = append(values, sharingEnabled)
	}
	if advice.NoPartitions {
		values = append(values, partitionsEnabled)
	}
	return values
}

// useAndOffers also counts what the nodes offer now, and what the device plugin's settings offer on
// nodes that do not exist yet.
func (c *cluster) useAndOffers() schedulercost.Use {
	use := c.use()
	use.Shares = use.Shares || slices.ContainsFunc(c.published.Nodes(), func(n schedulercost.Node) bool { return n.Replicas })
	for _, profile := range c.converted.Fleet.Spec.Profiles {
		config := profile.Config
		use.Shares = use.Shares || ptr.Deref(config.Sharing.Replicas, 0) > 1 || len(config.Partitions.Replicas) > 0
		use.Partitions = use.Partitions || len(config.Partitions.Replicas)+len(config.Partitions.Profiles) > 0
	}

	use.Partitions = use.Partitions || slices.ContainsFunc(c.gpuNodes, advertisesPartitions)
	return use
}
