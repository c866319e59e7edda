// How much memory and how many multiprocessors a GPU and its partitions have.
#include "module.h"

#define FLAG(memory, compute) \
	(DRF_DEF(2080_CTRL_GPU, _PARTITION_FLAG, _MEMORY_SIZE, memory) | DRF_DEF(2080_CTRL_GPU, _PARTITION_FLAG, _COMPUTE_SIZE, compute))
#define WITH_MEDIA DRF_DEF(2080_CTRL_GPU, _PARTITION_FLAG, _REQ_DEC_JPG_OFA, _ENABLE)

struct profile profiles[] = {
	{FLAG(_FULL, _FULL), 7, 132, 81152, 8, 7, 1, 1},
	{FLAG(_HALF, _HALF), 4, 64, 40448, 4, 4, 0, 1},
	{FLAG(_HALF, _MINI_HALF), 3, 60, 40448, 3, 3, 0, 2},
	{FLAG(_QUARTER, _QUARTER), 2, 32, 20096, 2, 2, 0, 3},
	{FLAG(_QUARTER, _MINI_QUARTER), 1, 26, 20096, 1, 1, 0, 4},
	{FLAG(_EIGHTH, _EIGHTH), 1, 16, 9984, 1, 1, 0, 7},
	{FLAG(_EIGHTH, _EIGHTH) | WITH_MEDIA, 1, 16, 9984, 1, 1, 1, 7},
};

// The tests expect these values.
enum { TOTAL_MIB = 81559, GUEST_MIB = 40960, RESERVED_MIB = 551, SMS = 132 };

// in_guest is true in a process that started while the file "guest" existed. Each GPU is then a vGPU that a
// 3g.40gb backs, and its one profile describes all of it (kernel_mig_manager.c).
bool in_guest;

__attribute__((constructor)) static void find_hypervisor(void) {
	in_guest = access(DIRECTORY "/guest", F_OK) == 0;
	if (in_guest)
		profiles[0] = (struct profile){FLAG(_FULL, _FULL), 3, 60, 40448, 3, 3, 0, 1};
}

KERNEL(NV0080_CTRL_CMD_GPU_GET_VIRTUALIZATION_MODE, NV0080_CTRL_GPU_GET_VIRTUALIZATION_MODE_PARAMS) {
	if (in_guest)
		p->virtualizationMode = NV0080_CTRL_GPU_VIRTUALIZATION_MODE_VGX;
	return NV_OK;
}

// shape_of takes the ID of a GPU instance, or NONE for the whole GPU.
struct shape shape_of(int gpu, int instance) {
	int total = in_guest ? GUEST_MIB : TOTAL_MIB;
	if (instance == NONE)
		return (struct shape){total, total - RESERVED_MIB, SMS, GPCS};

	const struct profile *profile = &profiles[state->gpus[gpu].instances[instance].profile];
	return (struct shape){profile->mib, profile->mib, profile->sms, profile->slices};
}
