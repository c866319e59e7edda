// Who uses a GPU, and how much of its memory. An instance or a process of NONE stands for all of them.
#include "module.h"

static bool matches(int value, int wanted) { return wanted == NONE || value == wanted; }

bool client_has(NvU32 client, NvU32 class) {
	EACH_OBJECT(o)
		if (o->client == client && o->class == class)
			return true;
	return false;
}

int subscribed_instance(struct object *object) {
	EACH_OBJECT(o)
		if (o->client == object->client && o->gpu == object->gpu && o->class == AMPERE_SMC_PARTITION_REF)
			return o->instance;
	return NONE;
}

bool has_instances(struct gpu *gpu) {
	EACH(instance, gpu->instances)
		if (instance->exists)
			return true;
	return false;
}

static void add_process(struct processes *found, int pid, int instance) {
	for (int i = 0; i < found->count; i++)
		if (found->list[i].pid == pid)
			return;
	must(found->count < LENGTH(found->list), "list another process");
	found->list[found->count++] = (struct process){pid, instance};
}

// processes_of lists the workloads of a test, and the processes that have a CUDA context.
struct processes processes_of(int gpu, int instance) {
	struct processes found = {0};
	EACH(w, state->gpus[gpu].workloads)
		if (w->pid && matches(w->instance, instance))
			add_process(&found, w->pid, w->instance);

	free_objects_of_ended_processes();
	EACH_OBJECT(o)
		if (o->class == HOPPER_COMPUTE_A && o->gpu == gpu && matches(o->instance, instance))
			add_process(&found, o->pid, o->instance);
	return found;
}

bool has_process(int gpu, int instance) { return processes_of(gpu, instance).count > 0; }

int used_mib(int gpu, int instance, int pid) {
	NvU64 bytes = 0;
	EACH(w, state->gpus[gpu].workloads)
		if (matches(w->instance, instance) && matches(w->pid, pid))
			bytes += (NvU64)w->mib << 20;

	free_objects_of_ended_processes();
	EACH_OBJECT(o)
		if (o->memory.charged && o->gpu == gpu && matches(o->instance, instance) && matches(o->pid, pid))
			bytes += o->memory.bytes;
	return bytes >> 20;
}
