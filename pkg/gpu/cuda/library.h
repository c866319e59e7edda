#include <stddef.h>

// The types have the layout of those in cuda.h, which the build does not need.
typedef unsigned CUresult, CUdevice_attribute, CUexecAffinityType, CUjit_option;
typedef int CUdevice;
typedef unsigned long long CUdeviceptr;
typedef void *CUcontext, *CUmodule, *CUfunction, *CUstream;
typedef struct { unsigned char bytes[16]; } CUuuid;
typedef struct { CUexecAffinityType kind; unsigned multiprocessors; } CUexecAffinityParam;

enum {
	CU_DEVICE_ATTRIBUTE_MULTIPROCESSOR_COUNT = 16,
	CU_DEVICE_ATTRIBUTE_MPS_ENABLED = 133,
	CU_EXEC_AFFINITY_TYPE_SM_COUNT = 0,
	CU_JIT_ERROR_LOG_BUFFER = 5,
	CU_JIT_ERROR_LOG_BUFFER_SIZE_BYTES = 6,
};

#include "functions.h"

// call_NAME calls the function NAME of the library.
#define DECLARE(name, parameters, arguments) CUresult call_##name parameters;
FUNCTIONS(DECLARE)

// loadCUDA loads the library and finds all its functions. It returns the loader's message, or null.
const char *loadCUDA(void);

// compilePTX loads a module from PTX, and leaves the compiler's errors in log.
CUresult compilePTX(CUmodule *module, const char *ptx, char *log, size_t size);

// launchKernel starts a kernel whose parameters are an address and a number.
CUresult launchKernel(CUfunction function, unsigned blocks, unsigned threads, CUdeviceptr address, unsigned number);
