package driver

import (
	"context"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
)

// ldconfigCheck warns once. It leaves the node ready, because the plugin may not see all that the
// container runtime sees.
type ldconfigCheck struct {
	search driverfiles.Search
	events *eventRecorder
}

func (c ldconfigCheck) run(context.Context) {
	if err := c.search.CheckLdconfig(); err != nil {
		c.events.node("NoLdconfig", "Containers with GPUs may fail to start: %v", err)
	}
}
