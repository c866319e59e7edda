// Passes calls on towards the kernel.
#include "library.h"
#include "module.h"

// next is the ioctl of the C library, or of another library that wraps it.
static int (*next)(int fd, unsigned long request, ...);

// The lookup is done at the start, because ioctl may be called in a signal handler, and dlsym may not.
// Before glibc 2.34, only some programs have dlsym.
__attribute__((constructor)) static void find_next(void) {
	if (dlsym)
		next = dlsym(RTLD_NEXT, "ioctl");
}

int next_ioctl(int fd, unsigned long request, void *params) {
	if (next)
		return next(fd, request, params);
	return syscall(SYS_ioctl, fd, request, params);
}

// ask sends the module a control of the library's own, and reports whether it was answered.
bool ask(int fd, uint32_t client, uint32_t object, uint32_t command, void *params, uint32_t size) {
	struct control_request request = {.client = client, .object = object, .command = command, .params = params, .size = size};
	return next_ioctl(fd, REQUEST_CONTROL, &request) == 0 && request.status == STATUS_OK;
}
