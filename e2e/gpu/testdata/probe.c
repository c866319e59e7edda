// The probe does with CUDA what "apportion check-pod" does not. It creates a context, and then obeys one
// command for each line of its input. Each command gets one line of JSON as its answer, and so does the
// start. It ends with its input, so that no test has to kill a client of MPS.
//
//   allocate MIB COUNT    allocates blocks, until one is refused
//   map MIB COUNT         grows a pool: creates blocks, maps them, and releases their handles
//   import MIB COUNT      the same, but exports each block, releases it, and maps an import of it
//   share MIB COUNT       the same as import, but keeps the original too
//   free                  gives all blocks back
//   nvml                  answers with the sizes that NVML reports, in place of CUDA's
//   stack KIB             sets the size of each thread's stack
//   compute PERCENT MS    keeps the GPU busy for a part of the time
//   serve MS              times a request of five kernels every 20 ms
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static void *function(const char *name) {
	void *library = dlopen(name[0] == 'c' ? "libcuda.so.1" : "libnvidia-ml.so.1", RTLD_NOW);
	void *found = library ? dlsym(library, name) : NULL;
	if (!found) {
		fprintf(stderr, "load %s: %s\n", name, dlerror());
		exit(1);
	}
	return found;
}

// Every argument of these functions is an integer or a pointer, so each is passed as a whole register.
typedef int cuda_function(uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t);
#define U(x) ((uintptr_t)(x))
#define CALL(f, a, b, c, d, e, g, h, i, j, k, l, ...) ((cuda_function *)f)(U(a), U(b), U(c), U(d), U(e), U(g), U(h), U(i), U(j), U(k), U(l))
#define TRY(name, ...) CALL(function(#name), __VA_ARGS__, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
#define MUST(name, ...) must(#name, TRY(name, __VA_ARGS__))

static void must(const char *name, int code) {
	if (code) {
		fprintf(stderr, "%s has failed with the code %d\n", name, code);
		exit(1);
	}
}

// The answer has the number of blocks or kernels that are done, and the code of a refusal.
static struct {
	int done, code, multiprocessors;
	double busy, median_ms, worst_ms;
} answer;

enum { MAX_BLOCKS = 1 << 14 };
static struct block { uint64_t address, mapped_bytes, original; } blocks[MAX_BLOCKS];
static int block_count;

enum { PINNED = 1, ON_DEVICE = 1, AS_DESCRIPTOR = 1, READ_WRITE = 3, STACK_SIZE = 0 };

static int map_block(struct block *block, uint64_t bytes, const char *command) {
	int is_exported = strcmp(command, "map") != 0;
	int properties[8] = {PINNED, is_exported ? AS_DESCRIPTOR : 0, ON_DEVICE};
	uint64_t handle;
	int code = TRY(cuMemCreate, &handle, bytes, properties);
	if (code)
		return code;

	if (is_exported) {
		int fd;
		MUST(cuMemExportToShareableHandle, &fd, handle, AS_DESCRIPTOR);
		if (strcmp(command, "share") == 0)
			block->original = handle;
		else
			MUST(cuMemRelease, handle);
		MUST(cuMemImportFromShareableHandle, &handle, fd, AS_DESCRIPTOR);
		close(fd);
	}

	int access[3] = {ON_DEVICE, 0, READ_WRITE};
	MUST(cuMemAddressReserve, &block->address, bytes);
	MUST(cuMemMap, block->address, bytes, 0, handle);
	MUST(cuMemRelease, handle);
	MUST(cuMemSetAccess, block->address, bytes, access, 1);
	block->mapped_bytes = bytes;
	return 0;
}

static void add_blocks(const char *command, uint64_t bytes, int count) {
	for (; answer.done < count && block_count < MAX_BLOCKS; answer.done++, block_count++) {
		struct block *block = &blocks[block_count];
		*block = (struct block){0};
		answer.code = strcmp(command, "allocate") == 0 ? TRY(cuMemAlloc_v2, &block->address, bytes) : map_block(block, bytes, command);
		if (answer.code)
			return;
	}
}

static void free_blocks(void) {
	while (block_count > 0) {
		struct block *block = &blocks[--block_count];
		if (block->mapped_bytes)
			MUST(cuMemUnmap, block->address, block->mapped_bytes);
		else
			MUST(cuMemFree_v2, block->address);
		if (block->original)
			MUST(cuMemRelease, block->original);
	}
}

// Each thread computes for a while, and then marks its multiprocessor.
static const char ptx[] =
	".version 6.0\n.target sm_50\n.address_size 64\n"
	".visible .entry work(.param .u64 marks) { .reg .b32 %r<4>; .reg .b64 %rd<3>; .reg .pred %p;\n"
	"mov.u32 %r0, 4000; mov.u32 %r1, %tid.x;\n"
	"again: mad.lo.u32 %r1, %r1, %r1, %r0; sub.u32 %r0, %r0, 1; setp.ne.u32 %p, %r0, 0; @%p bra again;\n"
	"or.b32 %r1, %r1, 1; mov.u32 %r2, %smid; ld.param.u64 %rd0, [marks]; cvta.to.global.u64 %rd0, %rd0;\n"
	"mad.wide.u32 %rd1, %r2, 4, %rd0; st.global.u32 [%rd1], %r1; ret; }";

enum { MAX_MULTIPROCESSORS = 1024, GRID = 4096, THREADS = 256 };
static uint32_t marks[MAX_MULTIPROCESSORS];
static uint64_t device_marks;
static void *kernel;

static double now_ms(void) {
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static void pause_until(double ms) {
	if (ms > now_ms())
		usleep((ms - now_ms()) * 1e3);
}

// run returns how long it has waited for some kernels.
static double run(int kernels) {
	if (!kernel) {
		void *module;
		MUST(cuModuleLoadData, &module, ptx);
		MUST(cuModuleGetFunction, &kernel, module, "work");
		MUST(cuMemAlloc_v2, &device_marks, sizeof marks);
		MUST(cuMemcpyHtoD_v2, device_marks, marks, sizeof marks);
	}

	void *arguments[] = {&device_marks};
	double start = now_ms();
	for (int i = 0; i < kernels; i++)
		MUST(cuLaunchKernel, kernel, GRID, 1, 1, THREADS, 1, 1, 0, 0, arguments);
	MUST(cuCtxSynchronize, 0);
	answer.done += kernels;
	return now_ms() - start;
}

static void compute(int percent, int ms) {
	run(0);
	double start = now_ms(), busy = 0;
	while (now_ms() < start + ms) {
		busy += run(20);
		pause_until(start + busy * 100 / percent);
	}
	answer.busy = busy / (now_ms() - start);

	MUST(cuMemcpyDtoH_v2, marks, device_marks, sizeof marks);
	for (int i = 0; i < MAX_MULTIPROCESSORS; i++)
		answer.multiprocessors += marks[i] != 0;
}

static int ascending(const void *a, const void *b) { return (*(double *)a > *(double *)b) - (*(double *)a < *(double *)b); }

static void serve(int ms) {
	// The period is no multiple of a time slice, so requests arrive at every point of one.
	const double period_ms = 20.3;
	int count = ms / period_ms + 1;
	double took[count];
	run(0);
	double start = now_ms();
	for (int i = 0; i < count; i++) {
		pause_until(start + i * period_ms);
		took[i] = run(5);
	}
	qsort(took, count, sizeof *took, ascending);
	answer.median_ms = took[count / 2];
	answer.worst_ms = took[count - 1];
}

// ask_nvml uses the first version of the call. nvidia-smi uses the second.
static void ask_nvml(size_t *unused, size_t *total) {
	void *gpu;
	struct { uint64_t total, unused, used; } memory;
	MUST(nvmlInit_v2, 0);
	MUST(nvmlDeviceGetHandleByIndex_v2, 0, &gpu);
	MUST(nvmlDeviceGetMemoryInfo, gpu, &memory);
	*unused = memory.unused;
	*total = memory.total;
}

int main(void) {
	void *context;
	MUST(cuInit, 0);
	MUST(cuDevicePrimaryCtxRetain, &context, 0);
	MUST(cuCtxSetCurrent, context);

	char line[64], command[16] = "";
	for (;;) {
		size_t unused, total;
		MUST(cuMemGetInfo_v2, &unused, &total);
		if (strcmp(command, "nvml") == 0)
			ask_nvml(&unused, &total);
		printf("{\"done\": %d, \"code\": %d, \"totalMiB\": %zu, \"usedMiB\": %zu, \"multiprocessors\": %d, \"busy\": %f, \"medianMS\": %f, \"worstMS\": %f}\n",
			answer.done, answer.code, total >> 20, (total - unused) >> 20, answer.multiprocessors, answer.busy, answer.median_ms, answer.worst_ms);
		fflush(stdout);
		memset(&answer, 0, sizeof answer);

		int first = 0, second = 0;
		if (!fgets(line, sizeof line, stdin) || sscanf(line, "%15s %d %d", command, &first, &second) < 1)
			return 0;
		if (strcmp(command, "free") == 0)
			free_blocks();
		else if (strcmp(command, "stack") == 0)
			answer.code = TRY(cuCtxSetLimit, STACK_SIZE, first << 10);
		else if (strcmp(command, "compute") == 0)
			compute(first, second);
		else if (strcmp(command, "serve") == 0)
			serve(first);
		else
			add_blocks(command, (uint64_t)first << 20, second);
	}
}
