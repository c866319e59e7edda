// The imitated module of one driver version, with H100 GPUs. It follows the source of NVIDIA's open
// kernel modules. What the closed firmware decides there, such as the MIG profiles, is assumed.
#pragma once
#include "state.h"
#include "nvidia.h" // build.sh writes it. It includes NVIDIA's headers.

// The same values are in machine.sh.
enum { PCI_VENDOR = 0x10de, PCI_DEVICE = 0x2330 };
static inline int pci_bus(int gpu) { return 0x18 + 0x10 * gpu; }
static inline NvU32 gpu_id(int gpu) { return pci_bus(gpu) << 8; }

// A call is the target of a control.
struct call {
	struct object object;
	// gpu is NULL for a control of the client itself.
	struct gpu *gpu;
	// subscribed is the GPU instance of that GPU to which the client has subscribed, or NONE.
	int subscribed;
};

struct control {
	NvU32 command, size;
	bool needs_firmware;
	NV_STATUS (*answer)(struct call *call, void *params);
};

// KERNEL and FIRMWARE begin the function that answers a control, with the parameters call and p.
// FIRMWARE is for those that the real module cannot answer without the GPU's firmware. The linker
// collects all of them in one table. Any other control is not supported.
#define KERNEL(command, Params) CONTROL(command, answer_##command, Params, false)
#define FIRMWARE(command, Params) CONTROL(command, answer_##command, Params, true)
#define CONTROL(command, function, Params, needs_firmware) \
	static NV_STATUS function(struct call *call, Params *p); \
	__attribute__((used, section("controls"), aligned(8))) static struct control function##_entry = \
		{command, sizeof(Params), needs_firmware, (void *)function}; \
	static NV_STATUS function(struct call *call, Params *p)
typedef struct {} NO_PARAMS;

bool client_has(NvU32 client, NvU32 class);
void write_uuid(NvU8 *binary, char *text, int gpu, int instance);
bool has_instances(struct gpu *gpu);
int instance_mib(struct instance *instance);
bool has_workload(struct gpu *gpu, int instance);
int subscribed_instance(struct object *object);
int shared_memory(struct object *object);
