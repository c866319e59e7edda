package exporter

import dto "github.com/prometheus/client_model/go"

// metric is one of this package's own metrics, as opposed to DCGM's fields.
type metric struct {
	name string
	kind dto.MetricType
	help string
}

// series is a value of the metric.
func (m *metric) series(labels []*dto.LabelPair, value float64) *dto.Metric {
	if m.kind == dto.MetricType_COUNTER {
		return &dto.Metric{Label: labels, Counter: &dto.Counter{Value: &value}}
	}
	return &dto.Metric{Label: labels, Gauge: &dto.Gauge{Value: &value}}
}

// family is the metric with series.
func (m *metric) family(series ...*dto.Metric) *dto.MetricFamily {
	return &dto.MetricFamily{Name: &m.name, Help: &m.help, Type: m.kind.Enum(), Metric: series}
}

var (
	ownerInfo            = metric{"apportion_device_owner_info", dto.MetricType_GAUGE, "A claim that holds a device or a share of it, for each container that uses the device by that claim; always 1."}
	shareMemoryUsed      = metric{"apportion_share_memory_used_bytes", dto.MetricType_GAUGE, "Memory of the device that the container's processes use, in bytes."}
	shareMemoryLimit     = metric{"apportion_share_memory_limit_bytes", dto.MetricType_GAUGE, "Memory of the device that the container can have at most, in bytes; absent where NVML does not limit it."}
	shareMemoryRequested = metric{"apportion_share_memory_requested_bytes", dto.MetricType_GAUGE, "Memory of the share, partition or whole GPU that the container holds, in bytes; absent for admin access and for a replica without an amount."}
	shareSMUtil          = metric{"apportion_share_sm_utilization_ratio", dto.MetricType_GAUGE, "Part of the device's time in which its multiprocessors worked for the container's processes, 0 to 1."}
	allocatedTime        = metric{"apportion_allocated_gpu_seconds_total", dto.MetricType_COUNTER, "Time for which the claim has held the device, in seconds of a whole GPU: a share counts by its part of the memory, one of N replicas as 1/N, a partition by its memory slices."}
	unallocatedTime      = metric{"apportion_unallocated_gpu_seconds_total", dto.MetricType_COUNTER, "Time for which no claim has held the GPU, in seconds of a whole GPU."}
	idleTime             = metric{"apportion_idle_seconds", dto.MetricType_GAUGE, "Time for which the claim has held the device without using it, in seconds; 0 while it is used, and absent where that is not measured."}
	energy               = metric{"apportion_energy_joules_total", dto.MetricType_COUNTER, "Energy that the GPU has drawn for the claim, in joules; without a claim, the rest of the GPU's energy."}

	deviceUp  = metric{"apportion_device_up", dto.MetricType_GAUGE, "1 if the GPU answers, 0 if it is lost or NVML cannot be used."}
	xidErrors = metric{"apportion_device_xid_total", dto.MetricType_COUNTER, "How often the GPU has reported the critical error (XID) since the exporter started."}

	namespaceTime   = metric{"apportion_namespace_gpu_seconds_total", dto.MetricType_COUNTER, "Time for which the namespace's claims have held GPUs of the node, in seconds of a whole GPU."}
	namespaceEnergy = metric{"apportion_namespace_energy_joules_total", dto.MetricType_COUNTER, "Energy that GPUs of the node have drawn for the namespace's claims, in joules; without a namespace, the rest of their energy."}
	workloadTime    = metric{"apportion_workload_gpu_seconds_total", dto.MetricType_COUNTER, "Time for which the workload's claims have held GPUs of the node, in seconds of a whole GPU."}
	workloadEnergy  = metric{"apportion_workload_energy_joules_total", dto.MetricType_COUNTER, "Energy that GPUs of the node have drawn for the workload's claims, in joules; without a namespace, the rest of their energy."}

	ownershipAge        = metric{"apportion_ownership_age_seconds", dto.MetricType_GAUGE, "Time since the owners were last known to be right, in seconds; since the start if they never were."}
	ownershipErrors     = metric{"apportion_ownership_errors_total", dto.MetricType_COUNTER, "How often the plugin's ownership service could not be followed."}
	ownershipGeneration = metric{"apportion_ownership_generation", dto.MetricType_GAUGE, "Generation of the owners that the series are made of; it resets when the plugin restarts. 0 before the plugin has answered."}
	nvmlProblem         = metric{"apportion_nvml_problem", dto.MetricType_GAUGE, "1 while NVML cannot be used, and otherwise absent. The problem is the reason, or the word released during planned work on the NVIDIA driver."}
	sampleAge           = metric{"apportion_exporter_sample_age_seconds", dto.MetricType_GAUGE, "Time since the values were read, in seconds; since the start if they never were."}
)

// Labels. Those of DCGM's fields are as dcgm-exporter writes them.
const (
	labelGPU             = "gpu"
	labelUUID            = "UUID"
	labelPCIBusID        = "pci_bus_id"
	labelDevice          = "device"
	labelModelName       = "modelName"
	labelInstanceProfile = "GPU_I_PROFILE"
	labelInstanceID      = "GPU_I_ID"
	labelHostname        = "Hostname"

	labelProblem      = "problem"
	labelErrorCode    = "err_code"
	labelErrorMessage = "err_msg"
	labelWindow       = "window_size_in_ms"

	labelNamespace = "namespace"
	labelPod       = "pod"
	labelContainer = "container"

	labelDeviceUUID   = "uuid"
	labelShareID      = "share_id"
	labelClaim        = "claim"
	labelClaimUID     = "claim_uid"
	labelRequest      = "request"
	labelAdminAccess  = "admin_access"
	labelPodUID       = "pod_uid"
	labelWorkloadKind = "workload_kind"
	labelWorkload     = "workload"
)
