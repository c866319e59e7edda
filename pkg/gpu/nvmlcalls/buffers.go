//go:build linux && cgo

package nvmlcalls

import (
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// GetFieldValues gives NVML a copy, so the caller may reuse its values at once.
func (h device) GetFieldValues(values []nvml.FieldValue) nvml.Return {
	// In queries of NVLink, drivers such as 580.178.04 and 595.91.07 may access one entry too many.
	spare := nvml.FieldValue{NvmlReturn: uint32(nvml.ERROR_INVALID_ARGUMENT)}
	own := slices.Concat(values, []nvml.FieldValue{spare})[:len(values)]

	ret := h.read("GetFieldValues", func() nvml.Return { return h.Device.GetFieldValues(own) })
	if ret != inventory.NoAnswer {
		copy(values, own)
	}
	return ret
}

// GpmSampleGet takes the sample over if it returns [inventory.NoAnswer]: the caller must neither use
// nor free it again. So does GpmMigSampleGet.
func (h device) GpmSampleGet(sample nvml.GpmSample) nvml.Return {
	return h.readInto("GpmSampleGet", func() nvml.Return { return h.Device.GpmSampleGet(sample) }, func() { free(sample) })
}

func (h device) GpmMigSampleGet(instance int, sample nvml.GpmSample) nvml.Return {
	return h.readInto("GpmMigSampleGet", func() nvml.Return { return h.Device.GpmMigSampleGet(instance, sample) }, func() { free(sample) })
}

// GpmSampleGet and GpmMigSampleGet of go-nvml's library would go around the handle's methods.
func (library) GpmSampleGet(handle nvml.Device, sample nvml.GpmSample) nvml.Return {
	return handle.GpmSampleGet(sample)
}

func (library) GpmMigSampleGet(handle nvml.Device, instance int, sample nvml.GpmSample) nvml.Return {
	return handle.GpmMigSampleGet(instance, sample)
}

func free(sample nvml.GpmSample) {
	if ret := sample.Free(); ret != nvml.SUCCESS {
		klog.Background().Error(ret, "Memory of NVML was not freed")
	}
}

// GetProcessUtilization recovers on the goroutine of the read, where its caller could not.
func (h device) GetProcessUtilization(since uint64) ([]nvml.ProcessUtilizationSample, nvml.Return) {
	return readValue(h.scope, "GetProcessUtilization", func() ([]nvml.ProcessUtilizationSample, nvml.Return) { return ProcessSamples(h.Device, since) })
}

// ProcessSamples calls nvmlDeviceGetProcessUtilization. go-nvml asks for the number of samples and
// then for the samples, and panics if there are more by then.
func ProcessSamples(dev nvml.Device, since uint64) (samples []nvml.ProcessUtilizationSample, ret nvml.Return) {
	defer func() {
		if recover() != nil {
			ret = nvml.ERROR_NO_DATA
		}
	}()
	return dev.GetProcessUtilization(since)
}
