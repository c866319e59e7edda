//go:build !linux || !cgo

package inventory

// RecoveryAction is what the NVIDIA driver asks for after a fault (nvmlDeviceGpuRecoveryAction_t).
type RecoveryAction int32
