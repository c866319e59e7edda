#include "library.h"

// A CUDA context is current on one thread.
static __thread void *current;

void *currentContext(void) { return current; }

void setCurrentContext(void *context) { current = context; }

// What NVIDIA's libcuda says of the codes that this one returns.
static const struct {
	int code;
	const char *name, *text;
} errors[] = {
	{0, "CUDA_SUCCESS", "no error"},
	{1, "CUDA_ERROR_INVALID_VALUE", "invalid argument"},
	{2, "CUDA_ERROR_OUT_OF_MEMORY", "out of memory"},
	{3, "CUDA_ERROR_NOT_INITIALIZED", "initialization error"},
	{100, "CUDA_ERROR_NO_DEVICE", "no CUDA-capable device is detected"},
	{101, "CUDA_ERROR_INVALID_DEVICE", "invalid device ordinal"},
	{201, "CUDA_ERROR_INVALID_CONTEXT", "invalid device context"},
	{218, "CUDA_ERROR_INVALID_PTX", "a PTX JIT compilation failed"},
	{224, "CUDA_ERROR_UNSUPPORTED_EXEC_AFFINITY", "the provided execution affinity is not supported"},
	{400, "CUDA_ERROR_INVALID_HANDLE", "invalid resource handle"},
	{500, "CUDA_ERROR_NOT_FOUND", "named symbol not found"},
	{700, "CUDA_ERROR_ILLEGAL_ADDRESS", "an illegal memory access was encountered"},
	{803, "CUDA_ERROR_SYSTEM_DRIVER_MISMATCH", "system has unsupported display driver / cuda driver combination"},
	{805, "CUDA_ERROR_MPS_CONNECTION_FAILED", "MPS client failed to connect to the MPS control daemon or the MPS server"},
	{808, "CUDA_ERROR_MPS_MAX_CLIENTS_REACHED", "the hardware resources required to create MPS client have been exhausted"},
	{999, "CUDA_ERROR_UNKNOWN", "unknown error"},
};

// cuda.h: a code that is not known is an invalid value, and has no text.
static int describe(int code, const char **name, const char **text)
{
	*name = *text = 0;
	for (unsigned i = 0; i < sizeof errors / sizeof *errors; i++) {
		if (errors[i].code == code) {
			*name = errors[i].name;
			*text = errors[i].text;
			return 0;
		}
	}
	return 1;
}

EXPORTED int cuGetErrorName(int code, const char **name)
{
	const char *text;
	return name ? describe(code, name, &text) : 1;
}

EXPORTED int cuGetErrorString(int code, const char **text)
{
	const char *name;
	return text ? describe(code, &name, text) : 1;
}
