/* scan.c: a lock-free table of the threads that look up one file after another. */
#include "fs/fuse/scan.h"

/* A thread that calls stat(2) on file after file stops counting as such a scan once it has passed
 * no read barrier for this long. */
#define SCAN_IDLE_NS (2 * SCAN_BARRIER_NS)

static struct scan *scan_slot(struct scans *t, pid_t thread)
{
	return &t->slots[(size_t)thread % SCAN_SLOTS];
}

void scan_note_file(struct scans *t, pid_t thread, int64_t began_ns)
{
	struct scan *slot = scan_slot(t, thread);

	if (slot->thread != thread || began_ns - slot->barrier_ns > SCAN_IDLE_NS)
		slot->files = 0;
	slot->thread = thread;
	slot->barrier_ns = began_ns;
	slot->files++;
}

void scan_end(struct scans *t, pid_t thread)
{
	struct scan *slot = scan_slot(t, thread);

	if (slot->thread == thread)
		slot->files = 0;
}

bool scan_shares_barrier(struct scans *t, pid_t thread, int64_t now_ns)
{
	const struct scan *slot = scan_slot(t, thread);

	return slot->thread == thread && slot->files >= SCAN_FILES_MIN &&
	       now_ns - slot->barrier_ns < SCAN_BARRIER_NS;
}
