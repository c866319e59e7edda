// The functions of CUDA's driver API that this package calls: the symbol, its parameters, and
// the arguments that pass them on. Each returns a CUresult. All are in libcuda since CUDA 11.4.
// A symbol without its version would be the function of CUDA 3, with sizes of 32 bits.
#define FUNCTIONS(F) \
	F(cuGetErrorName, (CUresult code, const char **name), (code, name)) \
	F(cuGetErrorString, (CUresult code, const char **text), (code, text)) \
	F(cuDriverGetVersion, (int *version), (version)) \
	F(cuInit, (unsigned flags), (flags)) \
	F(cuDeviceGetCount, (int *count), (count)) \
	F(cuDeviceGet, (CUdevice *device, int ordinal), (device, ordinal)) \
	F(cuDeviceGetUuid_v2, (CUuuid *uuid, CUdevice device), (uuid, device)) \
	F(cuDeviceGetName, (char *name, int size, CUdevice device), (name, size, device)) \
	F(cuDeviceGetAttribute, (int *value, CUdevice_attribute attribute, CUdevice device), (value, attribute, device)) \
	F(cuDeviceTotalMem_v2, (size_t *bytes, CUdevice device), (bytes, device)) \
	F(cuDevicePrimaryCtxRetain, (CUcontext *context, CUdevice device), (context, device)) \
	F(cuDevicePrimaryCtxRelease_v2, (CUdevice device), (device)) \
	F(cuCtxSetCurrent, (CUcontext context), (context)) \
	F(cuCtxGetExecAffinity, (CUexecAffinityParam *affinity, CUexecAffinityType type), (affinity, type)) \
	F(cuCtxSynchronize, (void), ()) \
	F(cuMemGetInfo_v2, (size_t *unused, size_t *total), (unused, total)) \
	F(cuMemAlloc_v2, (CUdeviceptr *address, size_t bytes), (address, bytes)) \
	F(cuMemFree_v2, (CUdeviceptr address), (address)) \
	F(cuMemcpyDtoH_v2, (void *to, CUdeviceptr from, size_t bytes), (to, from, bytes)) \
	F(cuModuleLoadDataEx, (CUmodule *module, const void *image, unsigned count, CUjit_option *options, void **values), \
		(module, image, count, options, values)) \
	F(cuModuleGetFunction, (CUfunction *function, CUmodule module, const char *name), (function, module, name)) \
	F(cuLaunchKernel, (CUfunction function, unsigned gridX, unsigned gridY, unsigned gridZ, unsigned blockX, unsigned blockY, \
		unsigned blockZ, unsigned sharedBytes, CUstream stream, void **parameters, void **extra), \
		(function, gridX, gridY, gridZ, blockX, blockY, blockZ, sharedBytes, stream, parameters, extra))
