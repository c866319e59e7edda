// The table of the process's devices, subdevices and counted memory, by client and handle.
#include "library.h"
#include "module.h"

static struct object **bucket_of(uint32_t client, uint32_t handle) {
	// A client's handles are mostly consecutive numbers.
	return &state->buckets[(client * 1021 + handle) % BUCKETS];
}

struct object *find(uint32_t client, uint32_t handle) {
	for (struct object *object = *bucket_of(client, handle); object; object = object->next) {
		if (object->client == client && object->handle == handle)
			return object;
	}
	return NULL;
}

// device_of takes a device or one of its subdevices. It returns null for any other object.
struct object *device_of(uint32_t client, uint32_t handle) {
	struct object *object = find(client, handle);
	if (object && object->kind == SUBDEVICE)
		object = find(client, object->parent);
	return object && object->kind == DEVICE ? object : NULL;
}

// drop takes one object out of the table, and its memory out of the count.
static void drop(struct object *object) {
	if (object->kind == MEMORY)
		add_use(object->share, -object->kib);

	struct object **link = bucket_of(object->client, object->handle);
	while (*link != object)
		link = &(*link)->next;
	*link = object->next;

	*object = (struct object){.kind = UNUSED, .next = state->unused};
	state->unused = object;
}

// forget drops an object or a client, and all that is below it.
void forget(uint32_t client, uint32_t handle) {
	struct object *object = find(client, handle);
	bool has_children = handle == client || (object && object->kind != MEMORY);
	if (object)
		drop(object);
	if (!has_children)
		return;

	for (int i = 0; i < state->object_count; i++) {
		struct object *child = &state->objects[i];
		if (child->kind != UNUSED && child->client == client && child->parent == handle)
			forget(client, child->handle);
	}
}

// remember adds an object, whose memory must be in the count already. Beyond the table's size, memory
// is not counted, because its release could not be.
void remember(struct object object) {
	// The module has given out the handle again, so the library has missed a release.
	forget(object.client, object.handle);

	struct object *place = state->unused;
	if (place) {
		state->unused = place->next;
	} else if (state->object_count < MAX_OBJECTS) {
		place = &state->objects[state->object_count++];
	} else {
		if (object.kind == MEMORY)
			add_use(object.share, -object.kib);
		return;
	}

	struct object **bucket = bucket_of(object.client, object.handle);
	*place = object;
	place->next = *bucket;
	*bucket = place;
}

// recount drops the memory that the module does not confirm, so that a release which the library has
// missed causes no refusal.
void recount(struct share *share) {
	for (int i = 0; i < state->object_count; i++) {
		struct object *object = &state->objects[i];
		if (object->kind != MEMORY || object->share != share)
			continue;

		struct address_space_params params = {.handle = object->handle};
		if (!ask(object->fd, object->client, object->client, COMMAND_ADDRESS_SPACE, &params, sizeof params))
			drop(object);
	}
}
