// The controls and the shared memory from which NVML reads a GPU's health, memory, load and processes.
#include "module.h"

// The tests expect these values.
enum { TOTAL_MIB = 81559, RESERVED_MIB = 551, BUSY_PERCENT = 30, CELSIUS = 41, MILLIWATTS = 70500 };

enum { SAMPLE_NANOSECONDS = 200000000, SHARED_BYTES = 20480 };

static NvU64 nanoseconds(void) {
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * 1000000000ull + now.tv_nsec;
}

// An answer of all zeros means that there is no error, and that no reset is needed.
FIRMWARE(NV2080_CTRL_CMD_GPU_GET_RESET_STATUS, NV2080_CTRL_GPU_GET_RESET_STATUS_PARAMS) { return NV_OK; }
FIRMWARE(NV2080_CTRL_CMD_GPU_GET_DRAIN_AND_RESET_STATUS, NV2080_CTRL_GPU_GET_DRAIN_AND_RESET_STATUS_PARAMS) { return NV_OK; }
FIRMWARE(NV2080_CTRL_CMD_FB_GET_REMAPPED_ROWS, NV2080_CTRL_FB_GET_REMAPPED_ROWS_PARAMS) { return NV_OK; }
FIRMWARE(NV2080_CTRL_CMD_BUS_GET_PEX_COUNTERS, NV2080_CTRL_BUS_GET_PEX_COUNTERS_PARAMS) { return NV_OK; }
FIRMWARE(NV2080_CTRL_CMD_GPU_QUERY_INFOROM_ECC_SUPPORT, NO_PARAMS) { return NV_OK; }

FIRMWARE(NV2080_CTRL_CMD_GPU_QUERY_ECC_CONFIGURATION, NV2080_CTRL_GPU_QUERY_ECC_CONFIGURATION_PARAMS) {
	p->currentConfiguration = NV2080_CTRL_GPU_ECC_CONFIGURATION_ENABLED;
	p->defaultConfiguration = NV2080_CTRL_GPU_ECC_CONFIGURATION_ENABLED;
	return NV_OK;
}

FIRMWARE(NV2080_CTRL_CMD_GPU_QUERY_ECC_STATUS, NV2080_CTRL_GPU_QUERY_ECC_STATUS_PARAMS) {
	EACH(unit, p->units)
		*unit = (NV2080_CTRL_GPU_QUERY_ECC_UNIT_STATUS){.enabled = true, .supported = true};
	return NV_OK;
}

// runs_in says whether a workload runs in a GPU instance, or with NONE anywhere on its GPU.
static bool runs_in(struct workload *w, int instance) { return w->pid && (instance == NONE || w->instance == instance); }

bool has_workload(struct gpu *gpu, int instance) {
	EACH(w, gpu->workloads)
		if (runs_in(w, instance))
			return true;
	return false;
}

static NV_STATUS read_memory(struct call *call, NV2080_CTRL_FB_INFO *list, NvU32 count) {
	bool whole = call->subscribed == NONE;
	int total = whole ? TOTAL_MIB : instance_mib(&call->gpu->instances[call->subscribed]);
	int heap = whole ? total - RESERVED_MIB : total;
	int unused = heap;
	EACH(w, call->gpu->workloads)
		if (runs_in(w, call->subscribed))
			unused -= w->mib;

	const NvU32 mib[] = {
		[NV2080_CTRL_FB_INFO_INDEX_RAM_SIZE] = total, [NV2080_CTRL_FB_INFO_INDEX_TOTAL_RAM_SIZE] = total,
		[NV2080_CTRL_FB_INFO_INDEX_USABLE_RAM_SIZE] = total,
		[NV2080_CTRL_FB_INFO_INDEX_HEAP_SIZE] = heap, [NV2080_CTRL_FB_INFO_INDEX_HEAP_FREE] = unused,
	};
	for (NvU32 i = 0; i < count; i++)
		list[i].data = list[i].index < LENGTH(mib) ? mib[list[i].index] * 1024 : 0;
	return NV_OK;
}

KERNEL(NV2080_CTRL_CMD_FB_GET_INFO, NV2080_CTRL_FB_GET_INFO_PARAMS) { return read_memory(call, p->fbInfoList, p->fbInfoListSize); }
KERNEL(NV2080_CTRL_CMD_FB_GET_INFO_V2, NV2080_CTRL_FB_GET_INFO_V2_PARAMS) { return read_memory(call, p->fbInfoList, p->fbInfoListSize); }

// It lists the processes that have an object of the class p->id.
KERNEL(NV2080_CTRL_CMD_GPU_GET_PIDS, NV2080_CTRL_GPU_GET_PIDS_PARAMS) {
	bool sees_all = !has_instances(call->gpu) || client_has(call->object.client, AMPERE_SMC_MONITOR_SESSION);
	if (!sees_all && call->subscribed == NONE)
		return NV_ERR_INSUFFICIENT_PERMISSIONS;

	p->pidTblCount = 0;
	EACH(w, call->gpu->workloads)
		if (runs_in(w, sees_all ? NONE : call->subscribed) && (p->id == HOPPER_COMPUTE_A || p->id == NV20_SUBDEVICE_0))
			p->pidTbl[p->pidTblCount++] = w->pid;
	return NV_OK;
}

KERNEL(NV2080_CTRL_CMD_GPU_GET_PID_INFO, NV2080_CTRL_GPU_GET_PID_INFO_PARAMS) {
	if (p->pidInfoListCount == 0 || p->pidInfoListCount > LENGTH(p->pidInfoList))
		return NV_ERR_INVALID_ARGUMENT;

	for (NV2080_CTRL_GPU_PID_INFO *info = p->pidInfoList; info < p->pidInfoList + p->pidInfoListCount; info++) {
		*info = (NV2080_CTRL_GPU_PID_INFO){.pid = info->pid, .index = info->index, .smcSubscription = {NONE, NONE}};
		EACH(w, call->gpu->workloads) {
			if (w->pid != (int)info->pid)
				continue;
			info->data.vidMemUsage.memPrivate = (NvU64)w->mib << 20;
			info->smcSubscription.gpuInstanceId = w->instance;
			info->smcSubscription.computeInstanceId = w->instance == NONE ? NONE : 0;
		}
	}
	return NV_OK;
}

KERNEL(NV2080_CTRL_CMD_TIMER_GET_GPU_CPU_TIME_CORRELATION_INFO, NV2080_CTRL_TIMER_GET_GPU_CPU_TIME_CORRELATION_INFO_PARAMS) {
	for (int i = 0; i < p->sampleCount; i++)
		p->samples[i] = (NV2080_CTRL_TIMER_GPU_CPU_TIME_SAMPLE){.cpuTime = nanoseconds() / 1000, .gpuTime = nanoseconds()};
	return NV_OK;
}

// The samples are a ring, whose oldest entry is at p->tracker. The first workload causes all the load.
FIRMWARE(NV2080_CTRL_CMD_PERF_GET_GPUMON_PERFMON_UTIL_SAMPLES_V2, NV2080_CTRL_PERF_GET_GPUMON_PERFMON_UTIL_SAMPLES_V2_PARAMS) {
	NvU64 newest = nanoseconds() / SAMPLE_NANOSECONDS;
	p->count = LENGTH(p->samples);
	p->tracker = (newest + 1) % p->count;
	for (NvU64 tick = newest; tick > newest - p->count; tick--)
		p->samples[tick % p->count] = (NV2080_CTRL_PERF_GPUMON_PERFMON_UTIL_SAMPLE){
			.base.timeStamp = tick * SAMPLE_NANOSECONDS,
			.gr = {.util = BUSY_PERCENT * 100, .procId = call->gpu->workloads[0].pid},
		};
	return NV_OK;
}

#ifdef NV2080_CTRL_CMD_PERF_GET_VID_ENG_PERFMON_SAMPLE
FIRMWARE(NV2080_CTRL_CMD_PERF_GET_VID_ENG_PERFMON_SAMPLE, NV2080_CTRL_PERF_GET_VID_ENG_PERFMON_SAMPLE_PARAMS) {
	p->samplingPeriodUs = SAMPLE_NANOSECONDS / 1000;
	return NV_OK;
}
#endif

// A buffer for profiling has a block of counters between two timestamps, and then one or two IDs.
static int counter_bytes(int instance) { return instance == NONE ? 16384 : 2048; }

KERNEL(NV_COUNTER_COLLECTION_UNIT_CTRL_CMD_UNSUBSCRIBE, NO_PARAMS) { return NV_OK; }

KERNEL(NV_COUNTER_COLLECTION_UNIT_CTRL_CMD_SUBSCRIBE, NV_COUNTER_COLLECTION_UNIT_SUBSCRIBE_PARAMS) {
	p->counterBlockSize = counter_bytes(call->subscribed);
	p->bufferSize = p->counterBlockSize + 2 * sizeof(NvU64) + (call->subscribed == NONE ? 1 : 2);
	return NV_OK;
}

KERNEL(NV0000_CTRL_CMD_CLIENT_GET_ADDR_SPACE_TYPE, NV0000_CTRL_CLIENT_GET_ADDR_SPACE_TYPE_PARAMS) {
	p->addrSpaceType = NV0000_CTRL_CMD_CLIENT_GET_ADDR_SPACE_TYPE_SYSMEM;
	return NV_OK;
}

static void write_at(int fd, off_t offset, const void *data, ssize_t size) {
	must(pwrite(fd, data, size, offset) == size, "fill shared memory");
}

// shared_memory returns a file with what the module shares with a client. NVIDIA has not published
// the layout of the profiling counters, so all of them count the time, and their ratios mean nothing.
int shared_memory(struct object *object) {
	int fd = memfd_create("shared", MFD_CLOEXEC);
	must(ftruncate(fd, SHARED_BYTES) == 0, "create shared memory");
	NvU64 now = nanoseconds();

	if (object->class == NV_COUNTER_COLLECTION_UNIT) {
		NvU64 words[SHARED_BYTES / sizeof now];
		EACH(word, words)
			*word = now;
		write_at(fd, 0, words, counter_bytes(subscribed_instance(object)) + 2 * sizeof now);
		return fd;
	}
#ifdef NV00DE_RUSD_POLL_THERMAL // Older drivers read these with controls that NVIDIA has not published.
	NV00DE_SHARED_DATA data = {
		.perfDevUtil = {now, {BUSY_PERCENT}},
		.temperature = {now, {NV_TYPES_CELSIUS_TO_NV_TEMP(CELSIUS)}},
		.avgPowerUsage = {now, {MILLIWATTS}},
	};
	write_at(fd, 0, &data, sizeof data);
#endif
	return fd;
}
