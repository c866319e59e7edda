// The module's ioctls, which NVIDIA calls escapes.
#include "module.h"
#include <sys/ioctl.h>

extern struct control __start_controls[], __stop_controls[];

// Handles that the module chooses start here, apart from those that clients choose.
#define FIRST_HANDLE 0xc1d00000u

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

// apply_class completes a new object from the parameters of its class.
static NV_STATUS apply_class(struct object *o, void *params) {
	switch (o->class) {
	case AMPERE_SMC_PARTITION_REF: {
		struct gpu *gpu = &state->gpus[o->gpu];
		NvU32 id = ((NVC637_ALLOCATION_PARAMETERS *)params)->swizzId;
		if (!has_instances(gpu))
			return NV_ERR_NOT_SUPPORTED;
		o->instance = id;
		return id < INSTANCE_IDS && gpu->instances[id].exists ? NV_OK : NV_ERR_INVALID_ARGUMENT;
	}
	case AMPERE_SMC_EXEC_PARTITION_REF: {
		NvU32 id = ((NVC638_ALLOCATION_PARAMETERS *)params)->execPartitionId;
		return id == 0 && state->gpus[o->gpu].instances[o->instance].has_compute ? NV_OK : NV_ERR_INVALID_ARGUMENT;
	}
	case NV01_EVENT:
	case NV01_EVENT_OS_EVENT: {
		NV0005_ALLOC_PARAMETERS *event = params;
		o->notifier = DRF_VAL(0005, _NOTIFY_INDEX, _INDEX, event->notifyIndex);
		o->fd = (intptr_t)event->data;
		return NV_OK;
	}
	}
	return NV_OK;
}

static NV_STATUS allocate(int fd, NVOS21_PARAMETERS *p) {
	bool is_client = p->hClass == NV01_ROOT || p->hClass == NV01_ROOT_CLIENT;
	if (is_client || !p->hObjectNew)
		p->hObjectNew = FIRST_HANDLE + ++state->last_id;
	struct object o = {p->hObjectNew, p->hObjectNew, 0, p->hClass, getpid(), fd, NONE, NONE, NONE};

	if (!is_client) {
		struct object *parent = find_object(p->hRoot, p->hObjectParent);
		if (!parent)
			return NV_ERR_OBJECT_NOT_FOUND;
		if (find_object(p->hRoot, p->hObjectNew))
			return NV_ERR_INSERT_DUPLICATE_NAME;
		o.client = parent->client;
		o.parent = parent->handle;
		o.gpu = o.class == NV01_DEVICE_0 ? (int)((NV0080_ALLOC_PARAMETERS *)p->pAllocParms)->deviceId : parent->gpu;
		o.instance = parent->instance;
	}

	NV_STATUS status = meet_faults(o.gpu, is_client ? NV01_ROOT_CLIENT : o.class, o.class == NV01_DEVICE_0 || o.class == NV20_SUBDEVICE_0);
	if (status == NV_OK)
		status = apply_class(&o, p->pAllocParms);
	if (status == NV_OK)
		add_object(o);
	return status;
}

// Freeing can hang, but it succeeds also on a GPU that is lost.
static NV_STATUS free_handle(NVOS00_PARAMETERS *p) {
	struct object *o = find_object(p->hRoot, p->hObjectOld);
	meet_faults(o ? o->gpu : NONE, OTHER_CALL, false);

	o = find_object(p->hRoot, p->hObjectOld);
	if (!o)
		return NV_ERR_OBJECT_NOT_FOUND;
	free_object(o);
	return NV_OK;
}

static NV_STATUS control(NVOS54_PARAMETERS *p) {
	struct object *target = find_object(p->hClient, p->hObject);
	if (!target) {
		count_call(NONE, OTHER_CALL);
		return NV_ERR_OBJECT_NOT_FOUND;
	}
	struct call call = {*target, target->gpu == NONE ? NULL : &state->gpus[target->gpu], subscribed_instance(target)};

	struct control *c = __start_controls;
	while (c < __stop_controls && c->command != p->cmd)
		c++;
	bool known = c < __stop_controls;

	// The real module passes the controls that it does not know to the firmware.
	NV_STATUS status = meet_faults(call.object.gpu, p->cmd, known ? c->needs_firmware : call.gpu != NULL);
	if (status != NV_OK)
		return status;
	if (!known)
		return NV_ERR_NOT_SUPPORTED;
	return p->paramsSize == c->size ? c->answer(&call, p->params) : NV_ERR_INVALID_PARAM_STRUCT;
}

static bool check_version(nv_ioctl_rm_api_version_t *p) {
	size_t length = p->cmd == NV_RM_API_VERSION_CMD_RELAXED ? strcspn(DRIVER_VERSION, ".") : sizeof p->versionString;
	bool matches = p->cmd == NV_RM_API_VERSION_CMD_QUERY || strncmp(p->versionString, DRIVER_VERSION, length) == 0;
	p->reply = NV_RM_API_VERSION_REPLY_RECOGNIZED;
	strcpy(p->versionString, DRIVER_VERSION);
	return matches;
}

static void list_cards(nv_ioctl_card_info_t *cards, size_t size) {
	memset(cards, 0, size);
	for (int i = 0; i < state->gpu_count; i++)
		if (!state->gpus[i].unbound)
			*cards++ = (nv_ioctl_card_info_t){
				.valid = true, .gpu_id = gpu_id(i), .minor_number = i,
				.pci_info = {.bus = pci_bus(i), .vendor_id = PCI_VENDOR, .device_id = PCI_DEVICE},
			};
}

// replace_descriptor puts a file or a pipe behind the descriptor of a device node, so that mmap and
// poll need no imitation.
static void replace_descriptor(int fd, int replacement) {
	must(dup3(replacement, fd, O_CLOEXEC) == fd, "replace a descriptor");
	syscall(SYS_close, replacement);
}

static NV_STATUS map_memory(nv_ioctl_nvos33_parameters_with_fd *p) {
	struct object *o = find_object(p->params.hClient, p->params.hMemory);
	if (!o || (o->class != RM_USER_SHARED_DATA && o->class != NV_COUNTER_COLLECTION_UNIT))
		return NV_ERR_NOT_SUPPORTED;
	replace_descriptor(p->fd, shared_memory(o));
	return NV_OK;
}

static NV_STATUS next_event(int fd, NVOS41_PARAMETERS *p) {
	struct event event;
	if (read(fd, &event, sizeof event) != sizeof event)
		return NV_ERR_OPERATING_SYSTEM;
	*(NvUnixEvent *)p->pEvent = (NvUnixEvent){.hObject = event.object, .NotifyIndex = event.notifier, .info32 = event.data};

	int queued = 0;
	must(syscall(SYS_ioctl, fd, FIONREAD, &queued) == 0, "look for more events");
	p->MoreEvents = queued > 0;
	return NV_OK;
}

// answer returns false if the ioctl itself fails. Most escapes report a failure in their parameters.
static bool answer(int fd, int number, size_t size, void *p) {
	switch (number) {
	case NV_ESC_IOCTL_XFER_CMD: {
		nv_ioctl_xfer_t *inner = p;
		return answer(fd, inner->cmd, inner->size, inner->ptr);
	}
	case NV_ESC_RM_ALLOC: // The two forms of its parameters begin alike.
		*(size == sizeof(NVOS64_PARAMETERS) ? &((NVOS64_PARAMETERS *)p)->status : &((NVOS21_PARAMETERS *)p)->status) = allocate(fd, p);
		return true;
	case NV_ESC_RM_FREE:
		((NVOS00_PARAMETERS *)p)->status = free_handle(p);
		return true;
	case NV_ESC_RM_CONTROL:
		((NVOS54_PARAMETERS *)p)->status = control(p);
		return true;
	}

	count_call(NONE, OTHER_CALL);
	switch (number) {
	case NV_ESC_CHECK_VERSION_STR:
		return check_version(p);
	case NV_ESC_CARD_INFO:
		list_cards(p, size);
		return true;
	case NV_ESC_NUMA_INFO:
		memset(p, 0, size);
		((nv_ioctl_numa_info_t *)p)->nid = NONE;
		return true;
	case NV_ESC_RM_MAP_MEMORY:
		((NVOS33_PARAMETERS *)p)->status = map_memory(p);
		return true;
	case NV_ESC_ALLOC_OS_EVENT:
		replace_descriptor(fd, open_event_queue(getpid(), ((nv_ioctl_alloc_os_event_t *)p)->fd, O_RDWR));
		((nv_ioctl_alloc_os_event_t *)p)->Status = NV_OK;
		return true;
	case NV_ESC_RM_GET_EVENT_DATA:
		((NVOS41_PARAMETERS *)p)->status = next_event(fd, p);
		return true;
	case NV_ESC_ATTACH_GPUS_TO_FD:
	case NV_ESC_FREE_OS_EVENT:
	case NV_ESC_REGISTER_FD:
	case NV_ESC_RM_UNMAP_MEMORY:
	case NV_ESC_RM_UPDATE_DEVICE_MAPPING_INFO:
	case NV_ESC_STATUS_CODE:
	case NV_ESC_SYS_PARAMS:
#ifdef NV_ESC_WAIT_OPEN_COMPLETE
	case NV_ESC_WAIT_OPEN_COMPLETE:
#endif
		return true;
	}
	return false;
}

EXPORTED int escape(int fd, int number, size_t size, void *params) {
	lock();
	bool succeeded = answer(fd, number, size, params);
	unlock();

	if (!succeeded)
		errno = EINVAL;
	return succeeded ? 0 : -1;
}
