package nvidia

import "slices"

// notCompared lists the methods whose codes the test does not compare in each state, by the reason.
var notCompared = map[string][]string{
	"opening and ending a session checks that it succeeds in both": {
		"Init", "Shutdown", "SetMigMode", "CreateGpuInstanceWithPlacement", "CreateComputeInstance", "Destroy", "EventSetCreate", "GpmSampleAlloc",
	},
	"it needs no GPU, and the tests of the programs call it":            {"InitWithFlags", "Free", "GpmSampleFree", "GpmMetricsGet"},
	"go-nvml has no interface for its result, so no fake can answer it": {"GetGpuInstanceProfileInfoV", "V2"},
	"the double lacks its control, which NVIDIA has not published or no test needs": {
		"GetClockInfo", "GetMaxClockInfo", "GetCurrentClocksEventReasons", "GetCurrentClocksThrottleReasons", "GetPerformanceState",
		"GetCurrPcieLinkGeneration", "GetCurrPcieLinkWidth", "GetMaxPcieLinkGeneration", "GetMaxPcieLinkWidth",
		"GetEnforcedPowerLimit", "GetPowerManagementDefaultLimit", "GetPowerManagementLimit", "GetPowerManagementLimitConstraints",
		"GetTotalEnergyConsumption", "GetTemperatureThreshold", "GetVbiosVersion", "GetGridLicensableFeatures", "GetBAR1MemoryInfo",
		"SetComputeMode", "SetPersistenceMode",
	},
	"it comes from a page of memory that the kernel shares, and the double never lets that page age": {
		"GetPowerUsage", "GetTemperature", "GetTotalEccErrors", "GetUtilizationRates", "GetEncoderUtilization", "GetDecoderUtilization",
	},
	"535 and 555 answer it from their cache on a GPU that has failed, and the fake follows 550": {"GetGpuFabricInfo"},
	"the firmware decides it": {
		"GetProcessUtilization", "GetRemappedRows of the partitioned GPU", "GetRetiredPagesPendingStatus of the partitioned GPU",
	},
}

func isCompared(method, object string) bool {
	for _, gaps := range notCompared {
		if slices.Contains(gaps, method) || slices.Contains(gaps, method+" of the "+object) {
			return false
		}
	}
	return true
}
