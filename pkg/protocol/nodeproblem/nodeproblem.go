// Package nodeproblem defines each reason that a GPUNode can report. All programs take what a reason
// means from here.
package nodeproblem

import (
	"maps"
	"slices"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// Scope says which devices new claims do not get, because they are tainted or not published. Its
// values are written for users.
type Scope string

const (
	Nothing    Scope = ""
	Channels   Scope = "the node's IMEX channels"
	VFIO       Scope = "the affected GPUs as VFIO devices"
	Partitions Scope = "new partitions of the affected GPUs"
	GPUs       Scope = "the affected GPUs"
	// Node is for a problem that can affect all GPUs at once. Where it affects only some, only those are
	// withheld.
	Node Scope = "some or all of the node's GPUs"
)

// Definition is what a reason means.
type Definition struct {
	// Summary is a clause that says what is wrong, and Remedy one that says what an administrator can do.
	// They name no object, so anybody may see them.
	Summary, Remedy string
	// StopsPods is true if pods that are bound to the affected devices cannot start.
	StopsPods bool
	Withholds Scope
	// HoldsRollout is true if the operator does not count the node as working.
	HoldsRollout bool
	// NoPublisher is true if the kubelet plugin is down or cannot write, so that it can withhold nothing.
	NoPublisher bool
}

const seeLog = "read the log of the node's kubelet plugin"

var table = map[fleet.Reason]Definition{
	fleet.NoGPUs: {Summary: "the node has no NVIDIA GPU", Remedy: "check `lspci` on the node, if it should have one"},
	fleet.GPUUnhealthy: {
		Summary: "the GPU is unhealthy", Remedy: "run `apportion health` in the pod of the node's kubelet plugin",
		StopsPods: true, Withholds: GPUs,
	},
	fleet.GPUOnProbation: {Summary: "the GPU has just recovered", Remedy: "wait a minute", Withholds: GPUs},
	fleet.GPUNotOffered:  {Summary: "the GPU cannot be published", Remedy: seeLog, Withholds: GPUs},
	fleet.GPUDrained: {
		Summary: "the GPU was drained with nvidia-smi", Remedy: "end that with `nvidia-smi drain -p ADDRESS -m 0`, or name the GPU in the Node's annotation apportion.dev/out-of-service",
		StopsPods: true, Withholds: GPUs,
	},

	fleet.DriverUnusable: {
		Summary: "the NVIDIA driver cannot be used", Remedy: "make `nvidia-smi` work on the node",
		StopsPods: true, Withholds: Node, HoldsRollout: true,
	},
	fleet.DriverMismatch: {
		Summary: "the NVIDIA driver's kernel module and libraries have different versions", Remedy: "finish the upgrade of the NVIDIA driver, or reboot the node",
		StopsPods: true, Withholds: Node, HoldsRollout: true,
	},
	fleet.DriverReleased: {
		Summary: "the NVIDIA driver is released", Remedy: "run `apportion device release --back` when the maintenance is over",
		StopsPods: true, Withholds: Node, HoldsRollout: true,
	},
	fleet.NVMLNotAnswering: {
		Summary: "the NVIDIA driver does not answer", Remedy: "check `nvidia-smi` and the kernel log on the node, and reboot the node if they hang too",
		StopsPods: true, Withholds: Node, HoldsRollout: true,
	},

	fleet.PluginNotRunning: {Summary: "the kubelet plugin does not run", Remedy: "check its DaemonSet and the Node", StopsPods: true, HoldsRollout: true, NoPublisher: true},
	fleet.PluginSilent:     {Summary: "the kubelet plugin has never reported", Remedy: seeLog, StopsPods: true, HoldsRollout: true, NoPublisher: true},
	fleet.PluginStopped:    {Summary: "the kubelet plugin was stopped", Remedy: "check its DaemonSet", StopsPods: true, HoldsRollout: true, NoPublisher: true},
	fleet.PluginFailed:     {Summary: "the kubelet plugin has failed", Remedy: seeLog, StopsPods: true, HoldsRollout: true, NoPublisher: true},
	fleet.NotPublished:     {Summary: "the ResourceSlices cannot be written", Remedy: seeLog, HoldsRollout: true, NoPublisher: true},

	fleet.NotProbed: {
		Summary: "the node has not been probed with its NVIDIA driver", Remedy: "check that `nvidia-smi` answers on the node",
		Withholds: Node, HoldsRollout: true,
	},
	fleet.DiskNotWritable: {
		Summary: "claims cannot be recorded on the node's disk", Remedy: "free space on its disk, or repair it",
		StopsPods: true, Withholds: Node, HoldsRollout: true,
	},
	fleet.CDISpecFailed: {
		Summary: "a kernel module, device node or file that containers need is missing", Remedy: "complete the installation of the NVIDIA driver",
		StopsPods: true, Withholds: Node, HoldsRollout: true,
	},
	fleet.NoCUDALibrary: {Summary: "the NVIDIA driver has no libcuda", Remedy: "install that library on the node", HoldsRollout: true},
	fleet.ComputeProhibited: {
		Summary: "the GPU has the compute mode PROHIBITED", Remedy: "set the compute mode DEFAULT with `nvidia-smi -c`",
		StopsPods: true, Withholds: GPUs, HoldsRollout: true,
	},
	fleet.PartitionsRefused: {
		Summary:   "the NVIDIA driver refuses to create partitions",
		Remedy:    "stop DCGM, NVSM or other monitors that hold the GPU, turn off the memory mode CDMM on GH200, GB200 and GB300, or set `partitions.enabled: false` for such nodes",
		StopsPods: true, Withholds: Partitions,
	},
	fleet.CleanupFailed: {
		Summary: "what an ended claim left on the GPU cannot be removed", Remedy: "stop the programs that hold the GPU open, or drain and reboot the node",
		StopsPods: true, Withholds: GPUs,
	},
	fleet.UsedWithoutAllocation: {
		Summary: "after a forced deletion, a pod uses another device than its claim is allocated", Remedy: "delete that pod without --force, or wait for it to end",
		StopsPods: true, Withholds: GPUs,
	},
	// The affected GPUs are those with replicas under MPS. Others stay on offer for claims without MPS.
	fleet.MPSNotAnswering: {
		Summary: "the container mps does not answer", Remedy: "read the log of the container mps in the pod of the node's kubelet plugin",
		StopsPods: true, Withholds: GPUs, HoldsRollout: true,
	},
	fleet.RebindFailed: {
		Summary: "the GPU cannot be returned from VFIO", Remedy: "stop the virtual machine that has the GPU, or reboot the node",
		StopsPods: true, Withholds: GPUs, HoldsRollout: true,
	},

	fleet.ExporterNotRunning: {Summary: "the exporter does not run", Remedy: "check the exporter's pod on the node"},
	fleet.NoPassthrough:      {Summary: "the GPU cannot be passed through", Remedy: "follow docs/guides/virtual-machines.md", StopsPods: true, Withholds: VFIO},
	fleet.IMEXNotReady:       {Summary: "the IMEX daemon is not ready", Remedy: "read the log of the node's IMEX pod", StopsPods: true, Withholds: Channels},
	fleet.DriverMayHang:      {Summary: "the NVIDIA driver can hang with new partitions", Remedy: "upgrade the NVIDIA driver, or set `partitions.allowOnHangingDrivers`"},
	fleet.LogUnreadable:      {Summary: "the kernel's log cannot be read, so Xid errors can be missed", Remedy: "let the kubelet plugin read /dev/kmsg"},
	fleet.ScrapedWithoutToken: {
		Summary: "a client, whose address the exporter logs, scrapes without the token, so it gets no bill and no names of pods",
		Remedy:  "have it send the token, as in docs/guides/monitoring.md#scraping, or set the chart's metrics.namesWithoutToken",
	},
	fleet.LogLinesLost: {
		Summary: "the kernel has overwritten lines of its log before they were read, so an Xid error may have been missed",
		Remedy:  "search for \"NVRM: Xid\" with `journalctl -k` on the node, and raise the kernel's parameter log_buf_len if this recurs",
	},
	fleet.MemoryWithoutClaim: {Summary: "processes without a claim hold much of the GPU's memory", Remedy: "find them with `nvidia-smi` on the node, and stop them"},
}

// Of returns the definition of a reason. One that a newer release reports is not known, and holds up a
// rollout to be safe.
func Of(reason fleet.Reason) (_ Definition, known bool) {
	definition, known := table[reason]
	if !known {
		return Definition{HoldsRollout: true}, false
	}
	return definition, true
}

// Remedy is the remedy of a reason, and empty for an unknown one.
func Remedy(reason fleet.Reason) string { return table[reason].Remedy }

// Reasons returns all reasons, sorted.
func Reasons() []fleet.Reason { return slices.Sorted(maps.Keys(table)) }
