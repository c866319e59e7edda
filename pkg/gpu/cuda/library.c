//go:build linux && cgo

#include "library.h"

#include <dlfcn.h>

#define DEFINE(name, parameters, arguments) \
	static CUresult (*found_##name) parameters; \
	CUresult call_##name parameters { return found_##name arguments; }
FUNCTIONS(DEFINE)

const char *loadCUDA(void)
{
	void *library = dlopen("libcuda.so.1", RTLD_NOW);
	if (!library)
		return dlerror();
#define FIND(name, parameters, arguments) \
	if (!(found_##name = dlsym(library, #name))) \
		return dlerror();
	FUNCTIONS(FIND)
	return 0;
}

CUresult compilePTX(CUmodule *module, const char *ptx, char *log, size_t size)
{
	CUjit_option options[] = {CU_JIT_ERROR_LOG_BUFFER, CU_JIT_ERROR_LOG_BUFFER_SIZE_BYTES};
	void *values[] = {log, (void *)size};
	return call_cuModuleLoadDataEx(module, ptx, 2, options, values);
}

CUresult launchKernel(CUfunction function, unsigned blocks, unsigned threads, CUdeviceptr address, unsigned number)
{
	void *parameters[] = {&address, &number};
	return call_cuLaunchKernel(function, blocks, 1, 1, threads, 1, 1, 0, 0, parameters, 0);
}
