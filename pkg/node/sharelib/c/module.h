// The few requests of NVIDIA's kernel module that the library looks into. Only the fields that it uses
// have their own names. "make test-nvidia" compares them with the headers of each driver.
#pragma once
#include <asm/ioctl.h>
#include <stdint.h>

// A request's number includes the size of its parameters, so one with another size matches none of these.
#define REQUEST(number, size) _IOC(_IOC_READ | _IOC_WRITE, 'F', number, size)
#define REQUEST_FREE REQUEST(0x29, 16)
#define REQUEST_CONTROL REQUEST(0x2a, 32)
#define REQUEST_CREATE REQUEST(0x2b, 32)
#define REQUEST_CREATE_WITH_RIGHTS REQUEST(0x2b, 48)
#define REQUEST_HEAP REQUEST(0x4a, 184)

// The module reports the outcome of a request in its parameters, while the ioctl itself succeeds.
enum { STATUS_OK = 0, STATUS_NO_MEMORY = 0x51 };

// A process has clients, each with a tree of objects: a device for each GPU, below it subdevices, and
// below either of them memory. To free an object also frees all that is below it.
struct free_request {
	uint32_t client, parent, handle, status;
};

// The two requests that create an object differ only in where they have their status.
struct create_request {
	uint32_t client, parent, handle, class;
	void *params;
	uint32_t unused, status, more_unused[2], status_with_rights;
};

enum { CLASS_VIDEO_MEMORY = 0x40, CLASS_SUBDEVICE = 0x2080, CLASS_INSTANCE_REFERENCE = 0xc637 };

struct memory_params {
	uint64_t unused[8], bytes;
};

// With a reference below a subdevice, a client chooses the GPU instance of a MIG partition.
struct instance_reference_params {
	uint32_t unused[2], id;
};

// This is the older way to allocate and free memory.
struct heap_request {
	uint32_t client, parent, function, unused[2], status, more_unused[5], handle, type, flags, attributes, yet_more_unused[7];
	uint64_t bytes;
};

enum { HEAP_ALLOCATE = 2, HEAP_FREE = 3, FLAG_ONLY_ADDRESSES = 0x80000, ATTRIBUTE_LOCATION = 3 << 25, LOCATION_VIDEO_MEMORY = 0 };

// A control asks an object a question.
struct control_request {
	uint32_t client, object, command, flags;
	void *params;
	uint32_t size, status;
};

enum { COMMAND_ADDRESS_SPACE = 0xd01, COMMAND_UUID = 0x2080014a, COMMAND_SIZES = 0x20801301, COMMAND_SIZES_V2 = 0x20801303 };

struct address_space_params {
	uint32_t handle, flags, type;
};

struct uuid_params {
	uint32_t index, flags, length;
	char text[256];
};

// CUDA and NVML both learn the sizes of a GPU's memory from a list of these.
struct size_entry {
	uint32_t index, kib;
};

struct sizes_params {
	uint32_t count;
	struct size_entry *list;
};

struct sizes_v2_params {
	uint32_t count;
	struct size_entry list[];
};

enum {
	SIZE_RAM = 0x07,
	SIZE_TOTAL_RAM = 0x08,
	SIZE_HEAP = 0x09,
	SIZE_MAPPABLE_HEAP = 0x0a,
	SIZE_HOST_RESERVE = 0x10,
	SIZE_LARGEST_FREE_REGION = 0x12,
	SIZE_HEAP_FREE = 0x16,
	SIZE_USABLE_RAM = 0x20,
};
