// Stand-ins for an overlay, a profiler or another limiter. The macro DLSYM or IOCTL chooses what one wraps.
#define _GNU_SOURCE
#include <dlfcn.h>

// The count after each call keeps the compiler from jumping to the function in place of calling it.
volatile int calls;

// The C library's dlsym takes RTLD_NEXT to mean the libraries after this one.
static void *real_dlsym(void *handle, const char *name) {
	__typeof__(dlsym) *real = dlvsym(RTLD_NEXT, "dlsym", "GLIBC_2.34");
	void *found = real(handle, name);
	calls++;
	return found;
}

#ifdef DLSYM
void *dlsym(void *handle, const char *name) { return real_dlsym(handle, name); }
#else
int ioctl(int fd, unsigned long request, void *params) {
	int (*next)(int, unsigned long, void *) = real_dlsym(RTLD_NEXT, "ioctl");
	int result = next(fd, request, params);
	calls++;
	return result;
}
#endif
