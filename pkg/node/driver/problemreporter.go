package driver

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/protocol/podevent"
)

// problemReporter tells people what has changed between two views, with Events, logs and metrics. It
// runs on the loop's goroutine.
type problemReporter struct {
	owners  func() ownership.Snapshot
	events  *eventRecorder
	metrics *Metrics
}

// report sets the metrics, and writes an Event for each new problem.
func (r problemReporter) report(ctx context.Context, before, now follow.View) {
	r.metrics.setDevices(now.Model)
	r.metrics.setDriver(now.Node.Halves)
	r.metrics.setHealth(now.Health)

	r.reportDriver(ctx, before, now)
	r.reportDestroyed(ctx, before.Model, now.Model)
	r.reportHealth(ctx, before, now)
	r.reportLimits(ctx, before, now)
	r.reportNotOffered(ctx, before.Model, now.Model)
}

// reportDriver writes an Event when the NVIDIA driver can no longer be used.
func (r problemReporter) reportDriver(ctx context.Context, before, now follow.View) {
	node := now.Node
	logger := klog.FromContext(ctx)
	if node.Problem != "" && node.Problem != before.Node.Problem {
		logger.Info("The NVIDIA driver cannot be used", "problem", node.Problem)
		r.events.node("DriverProblem", "The NVIDIA driver cannot be used: %s", node.Problem)
	}
	if node.Changing != before.Node.Changing && node.Problem == "" {
		if inventory.DriverUsable(node) {
			logger.Info("The NVIDIA driver is used again")
		} else {
			logger.Info("GPUs cannot be allocated for now", "reason", node.Changing)
			r.events.node("DriverChanging", "GPUs cannot be allocated for now: %s", node.Changing)
		}
	}
}

// reportDestroyed writes an Event for each partition that was destroyed while a claim held it.
func (r problemReporter) reportDestroyed(ctx context.Context, old, model *devicemodel.Model) {
	logger := klog.FromContext(ctx)
	for _, device := range model.Devices {
		if was, _ := old.Device(device.API.Name); device.Missing && !was.Missing {
			logger.Info("A partition in use was destroyed", "device", device.API.Name, "gpu", device.GPUUUID)
			r.events.node("GPUProblem", "Device %s: %s", device.API.Name, device.Problem)
		}
	}
}

// reportNotOffered writes an Event for each new reason why a GPU, or its partitions, are not published.
func (r problemReporter) reportNotOffered(ctx context.Context, old, model *devicemodel.Model) {
	logger := klog.FromContext(ctx)
	for _, s := range model.Unpartitioned {
		if !slices.Contains(old.Unpartitioned, s) {
			logger.Info("A GPU offers no partitions to create", "uuid", s.UUID, "reason", s.Reason)
			r.events.node("PartitionsNotOffered", "GPU %s offers no partitions to create: %s", s.UUID, s.Reason)
		}
	}

	known := map[devicemodel.Skipped]bool{}
	for _, s := range old.Skipped {
		known[s] = true
	}
	for _, s := range model.Skipped {
		if known[s] {
			continue
		}
		logger.Info("A GPU is not offered", "uuid", s.UUID, "pciBusID", s.PCIBusID, "reason", s.Reason)
		if !s.ByPolicy {
			r.events.node("GPUNotOffered", "GPU %s is not offered: %s", cmp.Or(s.UUID, "at "+s.PCIBusID), s.Reason)
		}
	}
}

// reportHealth writes an Event about the node for each GPU that is no longer healthy, and about the
// pods that hold one of its devices.
func (r problemReporter) reportHealth(ctx context.Context, before, now follow.View) {
	logger := klog.FromContext(ctx)
	for _, uuid := range slices.Sorted(maps.Keys(now.Health)) {
		was, is := before.Health[uuid].Status(), now.Health[uuid].Status()
		if was.Action == is.Action {
			continue
		}
		logger.Info("The health of a GPU changed", "gpu", uuid, "from", was.Action.State(), "to", is.Action.State(), "reason", is.Reason)
		if is.Action.IsUnhealthy() || is.Action == health.Degraded {
			r.events.node("GPUProblem", "GPU %s: %s", uuid, is)
		}
	}

	changed := map[string]health.Status{}
	for _, device := range now.Model.Devices {
		was, _ := before.Model.Device(device.API.Name)
		if is := device.Health; is.Action != was.Health.Action && is.Action != health.None && is.Action != health.Probation {
			changed[device.API.Name] = is
		}
	}
	if len(changed) == 0 {
		return
	}

	for _, owner := range r.owners().Owners {
		is, concerned := changed[owner.Device.Name]
		if !concerned {
			continue
		}
		for _, pod := range owner.Consumers {
			if pod.State == ownership.Gone {
				continue
			}
			for _, reason := range podReasons(is.Action) {
				r.events.pod(pod, reason, "Device %s of claim %s: %s", owner.Device.Name, owner.Claim.Name, is)
			}
		}
	}
}

// podReasons are those of the Events that a pod gets when its device comes to need the action.
func podReasons(action health.Action) []string {
	switch {
	case action == health.RestartApp:
		return []string{podevent.ApplicationError}
	case action.IsUnhealthy():
		return []string{podevent.GPUUnhealthy, podevent.GPUProblem}
	}
	return []string{podevent.GPUProblem}
}

// reportLimits writes an event for each new reason why a driver with memory limits sets none.
func (r problemReporter) reportLimits(ctx context.Context, before, now follow.View) {
	for i, gpu := range now.Node.GPUs {
		same := func(other inventory.GPU) bool { return other.MemoryLimitsProblem == gpu.MemoryLimitsProblem }
		if gpu.MemoryLimitsProblem == "" || slices.ContainsFunc(before.Node.GPUs, same) || slices.ContainsFunc(now.Node.GPUs[:i], same) {
			continue
		}
		klog.FromContext(ctx).Info("The memory of shares cannot be limited", "gpu", gpu.UUID, "reason", gpu.MemoryLimitsProblem)
		r.events.node("MemoryLimitsUnavailable", "NVML does not enforce the memory of shares, because a limit did not work on GPU %s: %s", gpu.UUID, gpu.MemoryLimitsProblem)
	}
}
