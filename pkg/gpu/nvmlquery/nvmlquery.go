//go:build linux && cgo

// Package nvmlquery has the questions to NVML for which the obvious call gives a wrong answer.
package nvmlquery

import (
	"errors"
	"iter"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// ConfirmsSilence reports whether a second query fails on a GPU whose MIG mode has just failed with
// ERROR_UNKNOWN, which is NVML's code for firmware that does not answer.
//
// NVML answers the handle, the UUID and the serial number from its cache, so those prove nothing. It
// asks the firmware for the MIG mode, also on a card without MIG, and for the values below where the
// card has them. Each such query takes seconds to fail, so the first failure is enough.
func ConfirmsSilence(lib nvml.Interface, gpu nvml.Device) bool {
	if lib.Extensions().LookupSymbol("nvmlDeviceGetRemappedRows") == nil {
		if _, _, _, _, ret := gpu.GetRemappedRows(); ret == nvml.ERROR_UNKNOWN {
			return true
		}
	}

	_, ret := gpu.GetComputeMode()
	return ret == nvml.ERROR_UNKNOWN
}

// MayBeRemembered reports whether a failure is one that NVML may repeat from its cache until it is opened
// again. Driver 535 does so with a GPU's MIG profiles.
func MayBeRemembered(err error) bool {
	return errors.Is(err, nvml.ERROR_UNKNOWN) || errors.Is(err, nvml.ERROR_MEMORY)
}

// MIGIndexes is how many indexes a GPU's MIG devices can have. most is the result of
// nvmlDeviceGetMaxMigDeviceCount. NVML gives new devices their indexes before it frees those of
// destroyed ones, so an index can be twice as high.
func MIGIndexes(most int) int { return 2 * most }

// MIGDevices yields the result of each of the [MIGIndexes] that is not empty.
//
// NVML visits all partitions of the GPU for each index, under a lock that all GPUs need. So stop as
// soon as you have what you need.
func MIGDevices(gpu nvml.Device, most int) iter.Seq2[nvml.Device, nvml.Return] {
	return func(yield func(nvml.Device, nvml.Return) bool) {
		for index := range MIGIndexes(most) {
			device, ret := gpu.GetMigDeviceHandleByIndex(index)
			if ret == nvml.ERROR_NOT_FOUND || ret == nvml.ERROR_INVALID_ARGUMENT {
				continue
			}
			if !yield(device, ret) {
				return
			}
		}
	}
}

// MIGDevice finds a MIG device on its GPU. NVML's own search by UUID queries every GPU, so one that
// hangs would hold up all others.
func MIGDevice(gpu nvml.Device, uuid string) (nvml.Device, nvml.Return) {
	most, ret := gpu.GetMaxMigDeviceCount()
	if ret != nvml.SUCCESS {
		return nil, ret
	}

	result := nvml.ERROR_NOT_FOUND
	for device, ret := range MIGDevices(gpu, most) {
		var own string
		if ret == nvml.SUCCESS {
			own, ret = device.GetUUID()
		}
		if ret != nvml.SUCCESS {
			result = ret
		} else if own == uuid {
			return device, ret
		}
	}
	return nil, result
}
