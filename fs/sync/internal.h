/* internal.h: the state of fs/sync, which no other folder sees. */
#ifndef TALLY_FS_SYNC_INTERNAL_H
#define TALLY_FS_SYNC_INTERNAL_H

#include "fs/fuse/mount.h"

struct fs_sync {
	/* The thread that applies the store's change events to this mount
	 * (fs/sync/revalidate.c). */
	struct event_thread *changes;
	/* True if the idle timer is armed. That timer writes back dirty files that have had no
	 * recent write. */
	atomic_bool writeback_timer;
	/* The time at which the idle timer next checks the dirty files, or 0 if it is not chosen
	 * yet. */
	int64_t writeback_timer_ns;
	/* The id of the newest held save: content that the cluster stores at a close, but does not
	 * show yet (held_save.h). */
	_Atomic uint64_t hold_numbers;
	/* The monotonic time of the last RELEASE of a file that had a held save (held_save.h). */
	_Atomic int64_t released_ns;
	/* The number of files whose content the cluster stores but does not show yet
	 * (held_save.h). */
	atomic_uint holds;
	/* The number of this daemon's markers (held_save.h) that are yet to come back. */
	atomic_uint markers;
	/* True once a stop withdraws held saves (fs/keep). Mapped pages are then not held. */
	atomic_bool withdraws;
};

#endif
