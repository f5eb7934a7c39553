/* rewalk.c: a lock-free table of the threads that recently got ESTALE. */
#include "fs/stale/rewalk.h"

#include "base/clock.h"

/* A thread can have any slot in a set of this size. */
#define WAYS 4u

/* Returns the thread's slot. If it has none, returns the least recently used slot of its set. */
static struct rewalk *rewalk_slot(struct rewalks *t, pid_t thread)
{
	struct rewalk *set = &t->slots[(size_t)thread * WAYS % REWALK_SLOTS], *oldest = set;

	for (struct rewalk *slot = set; slot < set + WAYS; slot++) {
		if (slot->thread == thread)
			return slot;
		if (slot->used_ns < oldest->used_ns)
			oldest = slot;
	}
	return oldest;
}

/* Returns the thread's slot, which it may take from another thread. */
static struct rewalk *rewalk_claim(struct rewalks *t, pid_t thread)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	slot->used_ns = clock_mono_ns();
	if (slot->thread != thread) {
		slot->sent_ns = 0;
		slot->owed = 0;
		slot->dirs_count = 0;
		slot->thread = thread;
	}
	return slot;
}

void rewalk_begin(struct rewalks *t, pid_t thread, uint64_t number)
{
	struct rewalk *slot = rewalk_claim(t, thread);

	slot->number = number;
	slot->ended = false;
	slot->owed = 0;
	slot->dirs_count = 0;
	slot->sent_ns = clock_mono_ns();
}

struct rewalk *rewalk_find(struct rewalks *t, pid_t thread)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	return slot->thread == thread ? slot : NULL;
}

void rewalk_renew(struct rewalks *t, pid_t thread)
{
	struct rewalk *slot = rewalk_find(t, thread);

	if (slot)
		slot->sent_ns = clock_mono_ns();
}

int64_t rewalk_last(struct rewalks *t, pid_t thread)
{
	struct rewalk *slot = rewalk_find(t, thread);

	return slot ? slot->sent_ns : 0;
}

int64_t rewalk_since(struct rewalks *t, pid_t thread, int64_t limit_ns, uint64_t *number)
{
	struct rewalk *slot = rewalk_slot(t, thread);
	int64_t sent_ns = rewalk_last(t, thread);

	if (number)
		*number = slot->number;
	return sent_ns != 0 && !slot->ended && clock_mono_ns() - sent_ns < limit_ns ? sent_ns : 0;
}

uint64_t rewalk_take(struct rewalks *t, pid_t thread, int64_t limit_ns)
{
	return rewalk_since(t, thread, limit_ns, NULL)
		       ? atomic_exchange(&rewalk_slot(t, thread)->number, 0)
		       : 0;
}

void rewalk_owe(struct rewalks *t, pid_t thread, uint64_t number)
{
	struct rewalk *slot = rewalk_claim(t, thread);

	slot->owed_ns = clock_mono_ns();
	slot->owed = number;
}

bool rewalk_is_owed(struct rewalks *t, pid_t thread, uint64_t number, int64_t limit_ns)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	return number != 0 && slot->owed == number && slot->thread == thread &&
	       clock_mono_ns() - slot->owed_ns < limit_ns;
}

void rewalk_note_dir(struct rewalks *t, pid_t thread, uint64_t number)
{
	struct rewalk *slot = rewalk_claim(t, thread);
	struct rewalk_dir *dir = &slot->dirs[slot->dirs_count++ % REWALK_DIRS];

	dir->number = number;
	dir->found_ns = clock_mono_ns();
}

bool rewalk_has_dir(struct rewalks *t, pid_t thread, uint64_t number, unsigned count,
		    int64_t since_ns)
{
	struct rewalk *slot = rewalk_slot(t, thread);
	unsigned noted = slot->thread == thread ? slot->dirs_count : 0;

	for (unsigned back = 1; back <= noted && back <= count; back++) {
		const struct rewalk_dir *dir = &slot->dirs[(noted - back) % REWALK_DIRS];
		if (dir->number == number && dir->found_ns > since_ns)
			return true;
	}
	return false;
}

void rewalk_end(struct rewalks *t, pid_t thread)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	if (slot->thread == thread && !slot->ended)
		slot->ended = true;
}
