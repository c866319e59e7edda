package fakegpu

import (
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// Telemetry follows from the load: an idle GPU is cold and draws little, a busy
// one draws its limit.

// GetPowerUsage gives the draw at the GPU's utilization, in milliwatts.
func (v gpuView) GetPowerUsage() uint32 {
	p := v.product.Power
	busy, _ := v.activity(v.seen())
	return p.IdleWatts*1000 + uint32(uint64(p.LimitWatts-p.IdleWatts)*1000*busy/whole)
}

func (v gpuView) GetPowerManagementMode() nvml.EnableState { return nvml.FEATURE_ENABLED }

func (v gpuView) GetPowerManagementLimit() uint32 { return v.product.Power.LimitWatts * 1000 }

func (v gpuView) GetPowerManagementDefaultLimit() uint32 { return v.GetPowerManagementLimit() }

func (v gpuView) GetEnforcedPowerLimit() uint32 { return v.GetPowerManagementLimit() }

func (v gpuView) GetPowerManagementLimitConstraints() (uint32, uint32) {
	return v.product.Power.MinWatts * 1000, v.GetPowerManagementLimit()
}

// GetTotalEnergyConsumption is in millijoules since the driver was loaded: the draw
// summed up over time. It never goes down.
func (d device) GetTotalEnergyConsumption() (uint64, nvml.Return) {
	v, m, ret := d.readMeter("GetTotalEnergyConsumption")
	if ret != nvml.SUCCESS {
		return 0, ret
	}
	return v.milliJoules(m), ret
}

func (v gpuView) GetTemperature(sensor nvml.TemperatureSensors) (uint32, nvml.Return) {
	if sensor != nvml.TEMPERATURE_GPU {
		return 0, nvml.ERROR_INVALID_ARGUMENT
	}
	return v.temperature(), nvml.SUCCESS
}

// temperature is the GPU's in degrees Celsius.
func (v gpuView) temperature() uint32 { return 30 + v.busyNow()*2/5 }

func (v gpuView) GetTemperatureThreshold(threshold nvml.TemperatureThresholds) (uint32, nvml.Return) {
	switch threshold {
	case nvml.TEMPERATURE_THRESHOLD_SHUTDOWN:
		return 95, nvml.SUCCESS
	case nvml.TEMPERATURE_THRESHOLD_SLOWDOWN:
		return 92, nvml.SUCCESS
	case nvml.TEMPERATURE_THRESHOLD_GPU_MAX:
		return 87, nvml.SUCCESS
	}
	return 0, nvml.ERROR_NOT_SUPPORTED
}

// GetMaxClockInfo is in MHz.
func (v gpuView) GetMaxClockInfo(clock nvml.ClockType) (uint32, nvml.Return) {
	switch clock {
	case nvml.CLOCK_GRAPHICS, nvml.CLOCK_SM:
		return v.product.Clocks.GraphicsMHz, nvml.SUCCESS
	case nvml.CLOCK_MEM:
		return v.product.Clocks.MemoryMHz, nvml.SUCCESS
	case nvml.CLOCK_VIDEO:
		return v.product.Clocks.GraphicsMHz * 9 / 10, nvml.SUCCESS
	}
	return 0, nvml.ERROR_INVALID_ARGUMENT
}

// idleClockMHz is what an idle GPU's cores run at.
const idleClockMHz = 345

func (v gpuView) GetClockInfo(clock nvml.ClockType) (uint32, nvml.Return) {
	highest, ret := v.GetMaxClockInfo(clock)
	if ret == nvml.SUCCESS && clock != nvml.CLOCK_MEM && v.busyNow() == 0 {
		return idleClockMHz, ret
	}
	return highest, ret
}

func (v gpuView) GetPerformanceState() nvml.Pstates { return nvml.PSTATE_0 }

func (v gpuView) GetCurrentClocksEventReasons() uint64 {
	if v.busyNow() == 0 {
		return nvml.ClocksEventReasonGpuIdle
	}
	return nvml.ClocksEventReasonNone
}

// GetUtilizationRates is not supported while the GPU is in MIG mode, as with real ones.
func (v gpuView) GetUtilizationRates() (nvml.Utilization, nvml.Return) {
	if v.MIGEnabled {
		return nvml.Utilization{}, nvml.ERROR_NOT_SUPPORTED
	}
	return nvml.Utilization{Gpu: v.busyNow(), Memory: v.Load.MemoryPercent}, nvml.SUCCESS
}

// samplingMicroseconds is the period over which encoders and decoders are
// measured.
const samplingMicroseconds = 167_000

func (v gpuView) GetEncoderUtilization() (uint32, uint32) { return 0, samplingMicroseconds }

func (v gpuView) GetDecoderUtilization() (uint32, uint32) { return 0, samplingMicroseconds }

func (v gpuView) GetPcieThroughput(nvml.PcieUtilCounter) uint32 { return v.busyNow() * 1000 }

// ECC is on and has counted nothing. A GeForce is delivered with ECC off, and has no counters.

func (v gpuView) GetEccMode() (current, pending nvml.EnableState) {
	if v.GetBrand() == nvml.BRAND_GEFORCE {
		return nvml.FEATURE_DISABLED, nvml.FEATURE_DISABLED
	}
	return nvml.FEATURE_ENABLED, nvml.FEATURE_ENABLED
}

func (v gpuView) GetTotalEccErrors(nvml.MemoryErrorType, nvml.EccCounterType) (uint64, nvml.Return) {
	if mode, _ := v.GetEccMode(); mode == nvml.FEATURE_DISABLED {
		return 0, nvml.ERROR_NOT_SUPPORTED
	}
	return 0, nvml.SUCCESS
}

func (v gpuView) GetRetiredPages(nvml.PageRetirementCause) []uint64 { return nil }

// processes lists those of a kind. In MIG mode each belongs to an instance.
func (v gpuView) processes(all []Process, graphics bool) []nvml.ProcessInfo {
	infos := []nvml.ProcessInfo{}
	for _, p := range all {
		if p.Graphics == graphics {
			infos = append(infos, v.processInfo(p))
		}
	}
	return infos
}

func (v gpuView) processInfo(p Process) nvml.ProcessInfo {
	info := nvml.ProcessInfo{
		Pid: p.PID, UsedGpuMemory: p.MemoryBytes, GpuInstanceId: noInstance, ComputeInstanceId: noInstance,
	}
	if m, ok := v.migDevice(p.MIGDevice); ok {
		info.GpuInstanceId, info.ComputeInstanceId = uint32(m.gi.ID), uint32(m.ci.ID)
	}
	return info
}

func (v gpuView) GetComputeRunningProcesses() []nvml.ProcessInfo {
	return v.processes(v.withMPSServers(), false)
}

func (v gpuView) GetGraphicsRunningProcesses() []nvml.ProcessInfo {
	return v.processes(v.running(), true)
}

// GetProcessUtilization gives a sample, taken now, of each process that is at work. Together
// they are the GPU's utilization. The time stamp is in microseconds.
func (v gpuView) GetProcessUtilization(lastSeen uint64) ([]nvml.ProcessUtilizationSample, nvml.Return) {
	now := uint64(time.Now().UnixMicro())
	switch {
	case v.MIGEnabled:
		return nil, nvml.ERROR_NOT_SUPPORTED
	case lastSeen >= now:
		return nil, nvml.ERROR_NOT_FOUND
	}
	loads, _ := v.busyOn("", v.seen())
	loads = byMPSServer(loads)
	memory := split(v.Load.MemoryPercent, make([]uint32, len(loads)))
	var samples []nvml.ProcessUtilizationSample
	for i, p := range loads {
		if p.percent > 0 || memory[i] > 0 {
			samples = append(samples, nvml.ProcessUtilizationSample{Pid: p.PID, TimeStamp: now, SmUtil: p.percent, MemUtil: memory[i]})
		}
	}
	if len(samples) == 0 {
		return nil, nvml.ERROR_NOT_FOUND
	}
	return samples, nvml.SUCCESS
}

// GetGridLicensableFeatures says that the GPU needs no license: it is not one for
// virtual machines.
func (v gpuView) GetGridLicensableFeatures() (none nvml.GridLicensableFeatures) { return }
