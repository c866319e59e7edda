// Counts the memory of all processes of a share together, also across containers.
//
// Each process holds a read lock on the share's file, at an offset of its own, and as long as the
// memory that it uses. The sum of the locks' lengths is the share's use. These locks are safe:
//
//   - Nobody waits for one. Read locks do not exclude each other, and the file is read-only.
//   - They belong to the process, and not to a descriptor. A forked child inherits none, and the kernel
//     drops them when the process ends or runs another program, however that happens.
//   - A lock that is lost, or that overlaps another, only makes the sum too low.
#include "library.h"
#include <sys/random.h>
#include <time.h>

// A lock's offset consists of a group, a slot and zeros. Containers are in the same group if they have
// the same shares of the device. Others are not counted, as they may be using a share that this one lacks.
enum { GROUP_AND_SLOT_BITS = 30, SLOT_BITS = 24, FEWER_SLOT_BITS = 16, LENGTH_BITS = 32 };

// A race for the last memory is tried again this often.
enum { MAX_ATTEMPTS = 8 };

// All containers that have only this file are one group. The others can differ in many ways, so they
// have the upper half of the offsets, with more groups and fewer slots.
static int64_t slot_count(struct share *share) { return 1 << (share->file_count == 1 ? SLOT_BITS : FEWER_SLOT_BITS); }

static int64_t offset_of(struct share *share, int64_t slot) {
	int64_t half = (int64_t)(share->file_count > 1) << GROUP_AND_SLOT_BITS;
	int64_t first_slot = share->group * slot_count(share) % (1 << GROUP_AND_SLOT_BITS);
	return (half + first_slot + slot) << LENGTH_BITS;
}

// has_file checks that the descriptor is still the library's. A program may close all descriptors, and
// then get the same number for a file of its own.
static bool has_file(struct share *share) {
	struct stat now;
	if (!share->is_open || syscall(SYS_fstat, share->fd, &now) != 0)
		return false;
	return now.st_dev == share->file.st_dev && now.st_ino == share->file.st_ino;
}

// open_file returns false if the file cannot be used. The process then counts only its own memory.
static bool open_file(struct share *share) {
	if (has_file(share))
		return true;

	// The process has no lock now, so it can move to another slot. Process IDs repeat across containers.
	share->is_open = false;
	if (syscall(SYS_getrandom, &share->slot, sizeof share->slot, GRND_NONBLOCK) < 0)
		return false;

	share->fd = syscall(SYS_openat, AT_FDCWD, share->path, O_RDONLY | O_CLOEXEC);
	if (share->fd < 0)
		return false;
	share->is_open = syscall(SYS_fstat, share->fd, &share->file) == 0;
	return share->is_open;
}

// close_unused_files leaves a process that has no memory without a descriptor of the library's.
void close_unused_files(void) {
	for (int i = 0; i < state->share_count; i++) {
		struct share *share = &state->shares[i];
		if (share->used > 0)
			continue;

		if (has_file(share))
			syscall(SYS_close, share->fd);
		share->is_open = false;
	}
}

static void set_lock(struct share *share, short type, int64_t start, int64_t length) {
	struct flock range = {.l_type = type, .l_start = offset_of(share, share->slot % slot_count(share)) + start, .l_len = length};
	syscall(SYS_fcntl, share->fd, F_SETLK, &range);
}

// add_use changes this process's use of a share, and shows the result to the others.
void add_use(struct share *share, int64_t kib) {
	share->used += kib;
	if (kib == 0 || !open_file(share))
		return;

	if (kib < 0)
		set_lock(share, F_UNLCK, share->used, -kib);
	// The whole lock is set each time, because a program loses it when it reads the file itself.
	if (share->used > 0)
		set_lock(share, F_RDLCK, 0, share->used);
}

// used_by_others adds up the locks in the slots from first up to end. The kernel names any one lock in a
// range, so the search continues on both sides of it.
static int64_t used_by_others(struct share *share, int64_t first, int64_t end) {
	if (first >= end)
		return 0;
	struct flock found = {.l_type = F_WRLCK, .l_start = offset_of(share, first), .l_len = (end - first) << LENGTH_BITS};
	if (syscall(SYS_fcntl, share->fd, F_GETLK, &found) != 0 || found.l_type == F_UNLCK)
		return 0;

	// Another program, such as one that makes backups, may lock the file too.
	int64_t slot = (found.l_start - offset_of(share, 0)) >> LENGTH_BITS;
	bool is_of_library = found.l_start == offset_of(share, slot) && found.l_len > 0 && found.l_len >> LENGTH_BITS == 0;
	if (slot < first || !is_of_library)
		return 0;

	return found.l_len + used_by_others(share, first, slot) + used_by_others(share, slot + 1, end);
}

// room_in is negative while more than the share is in use.
int64_t room_in(struct share *share) {
	int64_t others = open_file(share) ? used_by_others(share, 0, slot_count(share)) : 0;
	return share->limit - share->used - others;
}

// step_back waits for less than a millisecond. Each attempt uses other bits of the random slot, so that two
// processes do not stay in step.
static void step_back(struct share *share, int attempt) {
	enum { BITS = SLOT_BITS / MAX_ATTEMPTS, NANOSECONDS = 100000 };
	long steps = (share->slot >> (attempt - 1) * BITS) % (1 << BITS);
	syscall(SYS_nanosleep, &(struct timespec){.tv_nsec = steps * NANOSECONDS}, NULL);
}

// reserve adds to the process's use if the share has room for it.
//
// It looks at the others again once its own lock is set, so two processes cannot both take the last
// memory. If both step back, the one that looks last finds the room free, so one of them gets it.
bool reserve(struct share *share, int64_t kib) {
	for (int attempt = 1;; attempt++) {
		if (room_in(share) < kib)
			return false;

		add_use(share, kib);
		if (room_in(share) >= 0 || attempt == MAX_ATTEMPTS)
			return true;
		add_use(share, -kib);
		step_back(share, attempt);
	}
}
