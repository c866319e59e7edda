package gpumetrics

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/nvmlquery"
)

func clockFields() []field {
	clock := func(kind nvml.ClockType) source {
		return call("nvmlDeviceGetClockInfo", func(d nvml.Device) (uint32, nvml.Return) { return d.GetClockInfo(kind) })
	}
	highest := func(kind nvml.ClockType) source {
		return call("nvmlDeviceGetMaxClockInfo", func(d nvml.Device) (uint32, nvml.Return) { return d.GetMaxClockInfo(kind) }).once()
	}
	return []field{
		gauge("DCGM_FI_DEV_SM_CLOCK", "Clock frequency of the streaming multiprocessors (SMs), in MHz.", clock(nvml.CLOCK_SM)).standardField(),
		gauge("DCGM_FI_DEV_MEM_CLOCK", "Memory clock frequency, in MHz.", clock(nvml.CLOCK_MEM)).standardField(),
		gauge("DCGM_FI_DEV_VIDEO_CLOCK", "Clock frequency of the video engines, in MHz.", clock(nvml.CLOCK_VIDEO)),
		gauge("DCGM_FI_DEV_MAX_SM_CLOCK", "Maximum clock frequency of the streaming multiprocessors (SMs), in MHz.", highest(nvml.CLOCK_SM)),
		gauge("DCGM_FI_DEV_MAX_MEM_CLOCK", "Maximum memory clock frequency, in MHz.", highest(nvml.CLOCK_MEM)),
		gauge("DCGM_FI_DEV_MAX_VIDEO_CLOCK", "Maximum clock frequency of the video engines, in MHz.", highest(nvml.CLOCK_VIDEO)),
		gauge("DCGM_FI_DEV_PSTATE", "Performance state, from 0 (highest) to 15 (lowest).", performanceState()),
		gauge("DCGM_FI_DEV_CLOCKS_EVENT_REASONS", "Reasons why the clocks are currently throttled, as a bit mask of DCGM_CLOCKS_EVENT_REASON values.", clocksEventReasons()),
		counter("DCGM_EXP_CLOCK_EVENTS_TOTAL", "Number of times that clock throttling started, for each reason (label clock_event).", clockEventCounts()).by(ByClockEvent),
		gauge("DCGM_EXP_CLOCK_EVENTS_COUNT", "Number of 30-second intervals in the last five minutes in which the clocks were throttled, for each reason (label clock_event).", clockEventCounts()).by(ByClockEvent),
		gauge("DCGM_FI_DEV_CLOCK_THROTTLE_REASONS", "The older name of DCGM_FI_DEV_CLOCKS_EVENT_REASONS.", clocksEventReasons()),
	}
}

func performanceState() source {
	return call("nvmlDeviceGetPerformanceState", func(d nvml.Device) (nvml.Pstates, nvml.Return) {
		state, ret := d.GetPerformanceState()
		if ret == nvml.SUCCESS && state == nvml.PSTATE_UNKNOWN {
			ret = nvml.ERROR_NO_DATA
		}
		return state, ret
	})
}

// clocksEventReasons has the older of its two names in every library that knows the
// newer one.
func clocksEventReasons() source {
	return source{
		symbols: []string{"nvmlDeviceGetCurrentClocksEventReasons|nvmlDeviceGetCurrentClocksThrottleReasons"},
		number: func(r *reading) (float64, nvml.Return) {
			reasons, ret := r.clocksEventReasons()
			return float64(reasons), ret
		},
	}
}

// clockEventCounts counts what clocksEventReasons has.
func clockEventCounts() source {
	return source{symbols: clocksEventReasons().symbols, number: (*reading).countClockEvents}
}

func powerFields() []field {
	const milli = 1000
	limit := func(symbol string, read func(nvml.Device) (uint32, nvml.Return)) source {
		return call(symbol, read).dividedBy(milli)
	}
	constraint := parts("nvmlDeviceGetPowerManagementLimitConstraints", func(d nvml.Device) ([2]uint32, nvml.Return) {
		low, high, ret := d.GetPowerManagementLimitConstraints()
		return [2]uint32{low, high}, ret
	})
	instant := fieldValue(nvml.FI_DEV_POWER_INSTANT)
	instant.field.divisor = milli
	return []field{
		gauge("DCGM_FI_DEV_POWER_USAGE", "Power draw in watts.", limit("nvmlDeviceGetPowerUsage", nvml.Device.GetPowerUsage)).standardField(),
		gauge("DCGM_FI_DEV_POWER_USAGE_INSTANT", "Power draw at this moment, not averaged, in watts.", instant),
		counter("DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION", "Energy consumed since the driver was loaded, in millijoules.", energyCounter()).standardField(),
		gauge("DCGM_FI_DEV_POWER_MGMT_LIMIT", "Configured power limit, in watts.", limit("nvmlDeviceGetPowerManagementLimit", nvml.Device.GetPowerManagementLimit)),
		gauge("DCGM_FI_DEV_ENFORCED_POWER_LIMIT", "Enforced power limit, which is the lowest of all limits that apply, in watts.", limit("nvmlDeviceGetEnforcedPowerLimit", nvml.Device.GetEnforcedPowerLimit)),
		gauge("DCGM_FI_DEV_POWER_MGMT_LIMIT_DEF", "Default power limit, in watts.", limit("nvmlDeviceGetPowerManagementDefaultLimit", nvml.Device.GetPowerManagementDefaultLimit).once()),
		gauge("DCGM_FI_DEV_POWER_MGMT_LIMIT_MIN", "Lowest power limit that can be set, in watts.", constraint(func(c [2]uint32) float64 { return float64(c[0]) / milli }).once()),
		gauge("DCGM_FI_DEV_POWER_MGMT_LIMIT_MAX", "Highest power limit that can be set, in watts.", constraint(func(c [2]uint32) float64 { return float64(c[1]) / milli }).once()),
		gauge("DCGM_FI_DEV_GPU_TEMP", "Temperature of the GPU in degrees Celsius.", temperature()).standardField(),
		gauge("DCGM_FI_DEV_MEMORY_TEMP", "Temperature of the memory in degrees Celsius.", memoryTemperature()).standardField(),
		gauge("DCGM_FI_DEV_SLOWDOWN_TEMP", "Temperature in degrees Celsius at which the GPU slows down.", threshold(nvml.TEMPERATURE_THRESHOLD_SLOWDOWN)),
		gauge("DCGM_FI_DEV_SHUTDOWN_TEMP", "Temperature in degrees Celsius at which the GPU shuts down.", threshold(nvml.TEMPERATURE_THRESHOLD_SHUTDOWN)),
		gauge("DCGM_FI_DEV_GPU_MAX_OP_TEMP", "Maximum operating temperature of the GPU in degrees Celsius.", threshold(nvml.TEMPERATURE_THRESHOLD_GPU_MAX)),
		gauge("DCGM_FI_DEV_MEM_MAX_OP_TEMP", "Maximum operating temperature of the memory in degrees Celsius.", threshold(nvml.TEMPERATURE_THRESHOLD_MEM_MAX)),
		gauge("DCGM_FI_DEV_FAN_SPEED", "Target speed of the fan, in percent of its maximum speed.", call("nvmlDeviceGetFanSpeed", nvml.Device.GetFanSpeed)),
		violation("DCGM_FI_DEV_POWER_VIOLATION", "the power limit", nvml.FI_DEV_PERF_POLICY_POWER),
		violation("DCGM_FI_DEV_THERMAL_VIOLATION", "high temperature", nvml.FI_DEV_PERF_POLICY_THERMAL),
		violation("DCGM_FI_DEV_SYNC_BOOST_VIOLATION", "sync boost, which runs a group of GPUs at the same frequency", nvml.FI_DEV_PERF_POLICY_SYNC_BOOST),
		violation("DCGM_FI_DEV_BOARD_LIMIT_VIOLATION", "the board's limits", nvml.FI_DEV_PERF_POLICY_BOARD_LIMIT),
		violation("DCGM_FI_DEV_LOW_UTIL_VIOLATION", "low utilization", nvml.FI_DEV_PERF_POLICY_LOW_UTILIZATION),
		violation("DCGM_FI_DEV_RELIABILITY_VIOLATION", "the board's reliability limit", nvml.FI_DEV_PERF_POLICY_RELIABILITY),
	}
}

const symbolEnergy = "nvmlDeviceGetTotalEnergyConsumption"

// highestTemperature is the highest that can be true, in degrees Celsius. NVML gives
// nonsense for a GPU that is being reset.
const highestTemperature = 200

func temperature() source {
	return source{symbols: []string{"nvmlDeviceGetTemperature|nvmlDeviceGetTemperatureV"}, number: func(r *reading) (float64, nvml.Return) {
		celsius, ret := nvmlquery.Temperature(r.reader.symbols, r.dev)
		if ret == nvml.SUCCESS && celsius > highestTemperature {
			ret = nvml.ERROR_NO_DATA
		}
		return float64(celsius), ret
	}}
}

func memoryTemperature() source {
	s := fieldValue(nvml.FI_DEV_MEMORY_TEMP)
	s.field.most = highestTemperature
	return s
}

func threshold(kind nvml.TemperatureThresholds) source {
	return call("nvmlDeviceGetTemperatureThreshold", func(d nvml.Device) (uint32, nvml.Return) { return d.GetTemperatureThreshold(kind) }).once()
}

func violation(name, what string, id uint32) field {
	return counter(name, "Total time for which the clocks were throttled because of "+what+", in nanoseconds.", fieldValue(id))
}

func utilizationFields() []field {
	utilization := parts(symbolUtilization, nvml.Device.GetUtilizationRates)
	engine := func(e videoEngine) source {
		return parts(e.symbol, e.of)(func(busy uint32) float64 { return float64(busy) })
	}
	return []field{
		gauge("DCGM_FI_DEV_GPU_UTIL", "GPU utilization: the fraction of time in which the GPU was busy, in percent.", utilization(func(u nvml.Utilization) float64 { return float64(u.Gpu) }).overPeriod()).standardField(),
		gauge("DCGM_FI_DEV_MEM_COPY_UTIL", "Memory utilization: the fraction of time in which memory was read or written, in percent.", utilization(func(u nvml.Utilization) float64 { return float64(u.Memory) }).overPeriod()).standardField(),
		gauge("DCGM_FI_DEV_ENC_UTIL", "Utilization of the video encoder, in percent.", engine(videoEngines[0]).overPeriod()).standardField(),
		gauge("DCGM_FI_DEV_DEC_UTIL", "Utilization of the video decoder, in percent.", engine(videoEngines[1]).overPeriod()).standardField(),
	}
}

const symbolUtilization = "nvmlDeviceGetUtilizationRates"

func memoryFields() []field {
	bar1 := parts("nvmlDeviceGetBAR1MemoryInfo", nvml.Device.GetBAR1MemoryInfo)
	mib := func(bytes uint64) float64 { return float64(bytes) / mebibyte }
	return []field{
		gauge("DCGM_FI_DEV_FB_TOTAL", "Total memory in MiB.", memory(func(m memoryInfo) (float64, bool) { return mib(m.total), true })).perInstance(),
		gauge("DCGM_FI_DEV_FB_FREE", "Free memory in MiB.", memory(func(m memoryInfo) (float64, bool) { return mib(m.free), true })).perInstance().standardField(),
		gauge("DCGM_FI_DEV_FB_USED", "Memory in use in MiB.", memory(func(m memoryInfo) (float64, bool) { return mib(m.used), true })).perInstance().standardField(),
		gauge("DCGM_FI_DEV_FB_RESERVED", "Memory that is reserved for the NVIDIA driver, in MiB.", memory(func(m memoryInfo) (float64, bool) { return mib(m.reserved), m.reservedKnown })).perInstance().standardField(),
		gauge("DCGM_FI_DEV_FB_USED_PERCENT", "Memory in use, as a ratio (0 to 1) of the memory that is not reserved.", memory(func(m memoryInfo) (float64, bool) {
			return float64(m.used) / float64(m.total-m.reserved), m.reservedKnown && m.reserved < m.total
		})).perInstance(),
		gauge("DCGM_FI_DEV_BAR1_TOTAL", "Size of BAR1 in MiB.", bar1(func(m nvml.BAR1Memory) float64 { return mib(m.Bar1Total) })),
		gauge("DCGM_FI_DEV_BAR1_USED", "BAR1 in use in MiB.", bar1(func(m nvml.BAR1Memory) float64 { return mib(m.Bar1Used) })),
		gauge("DCGM_FI_DEV_BAR1_FREE", "Free BAR1 in MiB.", bar1(func(m nvml.BAR1Memory) float64 { return mib(m.Bar1Free) })),
	}
}
