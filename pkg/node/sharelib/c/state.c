// The state of one process, and the lock that its threads take to use it.
//
// The lock cannot stay held for ever. A forked child, which lacks its parent's other threads, finds the
// whole state zeroed by the kernel. A signal handler that has interrupted the lock's owner does not wait
// for it. Only calls to the module take the lock, and the owner waits for no other thread.
#include "library.h"
#include <linux/futex.h>
#include <sys/mman.h>

struct state *state;

// has_state maps the state at its first use. Only the pages that are written take memory.
static bool has_state(void) {
	if (__atomic_load_n(&state, __ATOMIC_ACQUIRE))
		return true;

	void *fresh = (void *)syscall(SYS_mmap, NULL, sizeof *state, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0L);
	if (fresh == MAP_FAILED)
		return false;
	if (syscall(SYS_madvise, fresh, sizeof *state, MADV_WIPEONFORK) != 0) {
		syscall(SYS_munmap, fresh, sizeof *state);
		return false;
	}

	bool is_first = __sync_bool_compare_and_swap(&state, NULL, fresh);
	if (!is_first)
		syscall(SYS_munmap, fresh, sizeof *state);
	return true;
}

// lock returns false if the state cannot be used. The caller then lets its call through.
bool lock(void) {
	if (!has_state())
		return false;

	int self = syscall(SYS_gettid);
	for (;;) {
		int owner = __sync_val_compare_and_swap(&state->owner, 0, self);
		if (owner == 0)
			return true;
		if (owner == self)
			return false;

		__atomic_add_fetch(&state->waiters, 1, __ATOMIC_SEQ_CST);
		syscall(SYS_futex, &state->owner, FUTEX_WAIT_PRIVATE, owner, NULL);
		__atomic_sub_fetch(&state->waiters, 1, __ATOMIC_SEQ_CST);
	}
}

void unlock(void) {
	close_unused_files();

	__atomic_store_n(&state->owner, 0, __ATOMIC_SEQ_CST);
	if (__atomic_load_n(&state->waiters, __ATOMIC_SEQ_CST) > 0)
		syscall(SYS_futex, &state->owner, FUTEX_WAKE_PRIVATE, 1);
}
