/* rewalk.c: a lock-free table of the threads that recently got ESTALE. */
#include "fs/fuse/rewalk.h"

#include "base/clock.h"

static struct rewalk *rewalk_slot(struct rewalks *t, pid_t thread)
{
	return &t->slots[(size_t)thread % REWALK_SLOTS];
}

void rewalk_begin(struct rewalks *t, pid_t thread, uint64_t number)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	slot->thread = thread;
	slot->number = number;
	slot->last_dir = 0;
	slot->dirs_count = 0;
	slot->sent_ns = clock_mono_ns();
}

int64_t rewalk_since(struct rewalks *t, pid_t thread, int64_t limit_ns, uint64_t *number)
{
	struct rewalk *slot = rewalk_slot(t, thread);
	int64_t sent_ns = slot->sent_ns;

	if (number)
		*number = slot->number;
	return sent_ns != 0 && slot->thread == thread && clock_mono_ns() - sent_ns < limit_ns
		       ? sent_ns
		       : 0;
}

void rewalk_note_dir(struct rewalks *t, pid_t thread, uid_t uid, uint64_t number)
{
	struct rewalk *slot = rewalk_slot(t, thread);
	struct rewalk_dir *dir = &slot->dirs[slot->dirs_count++ % REWALK_DIRS];

	dir->uid = uid;
	dir->number = number;
}

bool rewalk_has_dir(struct rewalks *t, pid_t thread, uid_t uid, uint64_t number)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	for (unsigned i = 0; i < slot->dirs_count && i < REWALK_DIRS; i++)
		if (slot->dirs[i].number == number && slot->dirs[i].uid == uid)
			return true;
	return false;
}

void rewalk_arrive(struct rewalks *t, pid_t thread, uint64_t number)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	if (slot->sent_ns != 0 && slot->thread == thread)
		slot->last_dir = number + 1;
}

void rewalk_visit(struct rewalks *t, pid_t thread, uint64_t number)
{
	uint64_t last_dir = rewalk_slot(t, thread)->last_dir;

	if (last_dir != 0 && last_dir != number + 1)
		rewalk_end(t, thread);
}

void rewalk_end(struct rewalks *t, pid_t thread)
{
	struct rewalk *slot = rewalk_slot(t, thread);

	if (slot->sent_ns != 0 && slot->thread == thread)
		slot->sent_ns = 0;
}
