// A stand-in for the kernel module, which is preloaded after the library. It has one GPU of 80 GiB, and
// knows only which handles exist in its own process. The tests in e2e/nvidia run the real libcuda.
#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "../c/module.h"

enum { GPU_KIB = 80 << 20, STATUS_NOT_FOUND = 0x57 };

// The client changes this directly for a release that the library does not see.
bool exists[1 << 20];

// allocate rounds the size up to pages of 4 KiB, as the module does.
static uint32_t allocate(uint32_t handle, uint64_t *bytes) {
	*bytes = (*bytes + 4095) / 4096 * 4096;
	exists[handle] = *bytes >> 10 <= GPU_KIB;
	return exists[handle] ? STATUS_OK : STATUS_NO_MEMORY;
}

static void control(struct control_request *request) {
	struct address_space_params *space = request->params;
	struct uuid_params *uuid = request->params;
	struct sizes_v2_params *sizes = request->params;

	if (request->command == COMMAND_ADDRESS_SPACE && !exists[space->handle])
		request->status = STATUS_NOT_FOUND;
	if (request->command == COMMAND_UUID)
		strcpy(uuid->text, "GPU-01234567-0123-0123-0123-0123456789ab");
	for (uint32_t i = 0; request->command == COMMAND_SIZES_V2 && i < sizes->count; i++)
		sizes->list[i].kib = GPU_KIB;
}

int ioctl(int fd, unsigned long request, void *params) {
	struct create_request *create = params;
	struct heap_request *heap = params;

	if (fd < 0) {
		errno = EBADF;
		return -1;
	}
	if (request == REQUEST_CREATE && create->class == CLASS_VIDEO_MEMORY)
		create->status = allocate(create->handle, &((struct memory_params *)create->params)->bytes);
	if (request == REQUEST_HEAP && heap->function == HEAP_ALLOCATE)
		heap->status = allocate(heap->handle, &heap->bytes);
	if (request == REQUEST_HEAP && heap->function == HEAP_FREE)
		exists[heap->handle] = false;
	if (request == REQUEST_FREE)
		exists[((struct free_request *)params)->handle] = false;
	if (request == REQUEST_CONTROL)
		control(params);
	return 0;
}
