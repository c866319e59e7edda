// Looks at the GPU with NVML, forks a worker that outlives it, closes the descriptors that it has
// inherited or no longer needs, and then allocates 3000 MiB with CUDA. It prints CUDA's result, and how
// many of its own files have a lock that it did not set.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

enum { FILES = 30 };

typedef int function();

int main(void) {
	void *nvml = dlopen("libnvidia-ml.so.1", RTLD_NOW), *cuda = dlopen("libcuda.so.1", RTLD_NOW), *handle;
#define CALL(library, name, ...) ((function *)dlsym(library, name))(__VA_ARGS__)
	if (CALL(nvml, "nvmlInit_v2") || CALL(nvml, "nvmlDeviceGetHandleByIndex_v2", 0, &handle) || CALL(nvml, "nvmlShutdown"))
		return 1;
	if (fork() == 0) {
		close(1);
		pause();
	}

	for (int fd = 3; fd < 1000; fd++)
		close(fd);
	int files[FILES];
	for (int i = 0; i < FILES; i++)
		files[i] = open("/dev/shm/own", O_RDWR | O_CREAT, 0600);

	unsigned long address;
	int result = CALL(cuda, "cuInit", 0) ?: CALL(cuda, "cuDevicePrimaryCtxRetain", &handle, 0) ?: CALL(cuda, "cuCtxSetCurrent", handle)
		?: CALL(cuda, "cuMemAlloc_v2", &address, 3000ul << 20);

	// A lock that belongs to a descriptor conflicts even with those of its own process.
	int locked = 0;
	for (int i = 0; i < FILES; i++) {
		struct flock lock = {.l_type = F_WRLCK};
		locked += fcntl(files[i], F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
	}
	printf("result %d, locked %d\n", result, locked);
}
