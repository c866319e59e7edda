// A program that uses the GPU as a test tells it to. It connects to the socket in its argument, and sends
// its process ID. Each command is a line with a name and two numbers, and is answered with a number.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../c/module.h"

enum { CLIENT = 1, DEVICE = 2, SUBDEVICE = 3, REFERENCE = 4, FIRST_MEMORY = 100 };
enum { SOCKET = 500, OWN_FILES = 20, THREADS = 4 };

static char **arguments;

static uint32_t create(int fd, uint32_t parent, uint32_t handle, uint32_t class, void *params) {
	struct create_request request = {.client = CLIENT, .parent = parent, .handle = handle, .class = class, .params = params};
	return ioctl(fd, REQUEST_CREATE, &request) == 0 ? request.status : -1u;
}

static uint32_t allocate(uint32_t handle, long kib) {
	// Memory can be below a device or a subdevice.
	return create(0, handle % 2 ? DEVICE : SUBDEVICE, handle, CLASS_VIDEO_MEMORY, &(struct memory_params){.bytes = kib << 10});
}

static long release(uint32_t handle) { return ioctl(0, REQUEST_FREE, &(struct free_request){.client = CLIENT, .handle = handle}); }

static uint32_t heap(uint32_t function, uint32_t handle, long kib, uint32_t flags, uint32_t attributes) {
	union {
		struct heap_request request;
		char bytes[_IOC_SIZE(REQUEST_HEAP)];
	} whole = {{.client = CLIENT, .parent = DEVICE, .function = function, .handle = handle, .flags = flags, .attributes = attributes, .bytes = kib << 10}};
	ioctl(0, REQUEST_HEAP, &whole);
	return whole.request.status;
}

static uint32_t size(uint32_t index) {
	uint32_t params[] = {1, index, 0};
	ioctl(0, REQUEST_CONTROL, &(struct control_request){CLIENT, SUBDEVICE, COMMAND_SIZES_V2, .params = params, .size = sizeof params});
	return params[2];
}

// churn allocates and frees 4 KiB many times, and returns the number of refusals.
static void *churn(void *handle) {
	long refused = 0;
	for (int i = 0; i < 2000; i++) {
		refused += allocate((long)handle, 4) != STATUS_OK;
		release((long)handle);
	}
	return (void *)refused;
}

static void ask_in_handler(int signal) { size(SIZE_HEAP_FREE); }

// churn_in_threads has signal handlers and forks interrupt the threads, which may hold the library's lock.
static long churn_in_threads(void) {
	signal(SIGUSR1, ask_in_handler);
	pthread_t threads[THREADS];
	for (long i = 0; i < THREADS; i++)
		pthread_create(&threads[i], NULL, churn, (void *)(FIRST_MEMORY + i));

	for (int i = 0; i < 200; i++) {
		pthread_kill(threads[i % THREADS], SIGUSR1);
		if (i % 20 == 0 && fork() == 0)
			_exit(size(SIZE_HEAP_FREE) == 0);
		if (i % 20 == 0)
			waitpid(-1, NULL, 0);
	}

	long refused = 0;
	for (int i = 0; i < THREADS; i++) {
		void *result;
		pthread_join(threads[i], &result);
		refused += (long)result;
	}
	return refused;
}

// reuse_descriptors closes all descriptors, and opens a file of its own under their numbers.
static long reuse_descriptors(void) {
	for (int fd = 3; fd < SOCKET; fd++)
		close(fd);
	for (int i = 0; i < OWN_FILES; i++)
		open("own", O_RDWR | O_CREAT, 0600);
	return 0;
}

static long count_descriptors(void) {
	long count = 0;
	for (int fd = 3; fd < SOCKET; fd++)
		count += fcntl(fd, F_GETFD) >= 0;
	return count;
}

static long fill(long count, long kib) {
	long refused = 0;
	for (long i = 0; i < count; i++)
		refused += allocate(FIRST_MEMORY + i, kib) != STATUS_OK;
	for (long i = 0; i < count; i++)
		release(FIRST_MEMORY + i);
	return refused;
}

static void connect_to_test(void) {
	struct sockaddr_un address = {AF_UNIX};
	strcpy(address.sun_path, arguments[1]);
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
	if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0 || dup3(fd, SOCKET, O_CLOEXEC) < 0)
		exit(1);
	close(fd);
	dprintf(SOCKET, "%d\n", getpid());
}

static long answer(const char *name, long a, long b) {
#define IS(text) (strcmp(name, text) == 0)
	if (IS("open"))
		return create(0, DEVICE, a ? a : SUBDEVICE, CLASS_SUBDEVICE, NULL);
	if (IS("choose-instance"))
		return create(0, SUBDEVICE, REFERENCE, CLASS_INSTANCE_REFERENCE, &(struct instance_reference_params){.id = a});
	if (IS("allocate"))
		return allocate(a, b);
	if (IS("free"))
		return release(a);
	if (IS("free-unseen"))
		return ((bool *)dlsym(RTLD_DEFAULT, "exists"))[a] = false;
	if (IS("heap-allocate"))
		return heap(HEAP_ALLOCATE, a, b, 0, LOCATION_VIDEO_MEMORY);
	if (IS("heap-free"))
		return heap(HEAP_FREE, a, 0, 0, 0);
	if (IS("heap-addresses"))
		return heap(HEAP_ALLOCATE, a, b, FLAG_ONLY_ADDRESSES, 0);
	if (IS("heap-host-memory"))
		return heap(HEAP_ALLOCATE, a, b, 0, 1 << 25);
	if (IS("total"))
		return size(SIZE_HEAP);
	if (IS("room"))
		return size(SIZE_HEAP_FREE);
	if (IS("fill"))
		return fill(a, b);
	if (IS("threads"))
		return churn_in_threads();
	if (IS("reuse-descriptors"))
		return reuse_descriptors();
	if (IS("descriptors"))
		return count_descriptors();
	if (IS("errno")) {
		errno = EDOM;
		create(a, DEVICE, FIRST_MEMORY, CLASS_VIDEO_MEMORY, &(struct memory_params){.bytes = 4096});
		// The library looks for this instance's files, and finds none.
		create(a, SUBDEVICE, REFERENCE, CLASS_INSTANCE_REFERENCE, &(struct instance_reference_params){.id = 9});
		return errno;
	}
	exit(2);
}

int main(int count, char **given) {
	arguments = given;
	connect_to_test();

	char line[100], name[100];
	long a, b;
	for (long length; (length = read(SOCKET, line, sizeof line - 1)) > 0;) {
		line[length] = 0;
		if (sscanf(line, "%s %ld %ld", name, &a, &b) != 3)
			return 2;

		// These two are answered by a new connection.
		if (IS("exec"))
			execv(arguments[0], arguments);
		else if (!IS("fork"))
			dprintf(SOCKET, "%ld\n", answer(name, a, b));
		else if (fork() == 0)
			connect_to_test();
	}
}
