/* internal.h: the state of fs/writeback, which no other folder sees. */
#ifndef TALLY_FS_WRITEBACK_INTERNAL_H
#define TALLY_FS_WRITEBACK_INTERNAL_H

#include "fs/fuse/mount.h"

struct fs_sync {
	/* The thread that applies the store's events to this mount (revalidate.c). */
	struct event_thread *changes;
	/* True if the idle timer (idle_timer.h) is armed. */
	atomic_bool writeback_timer;
	/* When the idle timer next checks the dirty files, or 0 if that is not decided yet. */
	int64_t writeback_timer_ns;
	/* The id of the newest held save (held_save.h). */
	_Atomic uint64_t hold_numbers;
	/* The monotonic time of the last RELEASE of a file that had a held save (held_save.h). */
	_Atomic int64_t released_ns;
	/* The number of files that have a held save. */
	atomic_uint holds;
	/* The number of this daemon's markers (held_save.h) that are yet to come back. */
	atomic_uint markers;
	/* True once a stop withdraws held saves (ext/keep_mount). Mapped pages are then not
	 * held. */
	atomic_bool withdraws;
};

#endif
