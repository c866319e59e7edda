//go:build linux && cgo

package inventory

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// RecoveryAction is what the NVIDIA driver asks for after a fault (nvmlDeviceGpuRecoveryAction_t).
type RecoveryAction = nvml.DeviceGpuRecoveryAction
