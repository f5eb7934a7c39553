/* calling_thread.h: what the daemon remembers about each thread that calls the mount.
 *
 * One system call can send several requests, and FUSE does not say which belong together. It does
 * identify the calling thread, which makes one call at a time, so a request can leave notes in that
 * thread's record for later requests. FUSE does not report the end of a call either, so each note
 * has a monotonic timestamp and expires.
 *
 * The table has a fixed size. If a thread's record is evicted, its next request counts as a new
 * call. All callers outside the daemon's PID namespace appear as thread 0, and share a record. Any
 * thread may call these functions, and a record's fields need no lock. */
#ifndef TALLY_FS_FUSE_CALLING_THREAD_H
#define TALLY_FS_FUSE_CALLING_THREAD_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#define CALLING_THREADS 4096u
#define RETRY_DIRS 8u

/* How far the kernel has come with the path walk that it repeats after ESTALE:
 *
 *     any state                   -- retry_refuse   -->  REFUSED_DIR or REFUSED_FILE
 *     REFUSED_DIR, REFUSED_FILE   -- retry_advance  -->  WALKING
 *     any state                   -- retry_end_walk -->  IDLE */
enum retry_state {
	RETRY_IDLE,         /* The thread has got no ESTALE, or its second walk is over. */
	RETRY_REFUSED_DIR,  /* The thread has just got ESTALE for a directory on its path. */
	RETRY_REFUSED_FILE, /* The thread has just got ESTALE for the file itself. */
	RETRY_WALKING       /* A request for a directory has come since the ESTALE. */
};

/* An inode, and the time of an event. `inode` is 0 if there is no such inode. */
struct inode_event {
	_Atomic uint64_t inode;
	_Atomic int64_t at_ns;
};

/* The thread's last ESTALE, and what decides about the next one (fs/renamed/retry.h). */
struct retry {
	_Atomic enum retry_state state;
	_Atomic int64_t refused_ns; /* The time of the last ESTALE, or 0. It stays in RETRY_IDLE. */
	_Atomic int64_t gave_up_ns; /* The time of the last retry_note_gave_up, or 0. */
	atomic_bool has_opened;     /* True if the thread has sent an OPEN since that ESTALE. */
	/* The fields of struct refusal in RETRY_REFUSED_DIR, and later those of retry_note_file. */
	_Atomic uint64_t name_hash, node_id;
	/* The serial number of the last refused file. It outlasts the walk, because the request for
	 * the file follows the last LOOKUP. The time stays even after that request. */
	struct inode_event file;
	/* The node id of a file for which the thread is yet to get ESTALE. */
	struct inode_event deferred;
	/* The thread has looked up `dirs_count` directories whose names the kernel may not cache.
	 * This ring has the serial numbers of the last ones. */
	struct inode_event dirs[RETRY_DIRS];
	atomic_uint dirs_count;
	_Atomic int64_t call_began_ns; /* Earlier ones in `dirs` may belong to an earlier call. */
};

/* The thread's last LOOKUP of a file (fs/cache/last_lookup.h). */
struct last_lookup {
	_Atomic int64_t at_ns;     /* The time of the reply, or 0 after an open. */
	_Atomic uint64_t number;   /* The serial number of the file's inode. */
	_Atomic uint64_t log_last; /* The result of store_log_last at the reply. */
	_Atomic uint64_t name_hash;
	_Atomic uint64_t previous; /* The last `number` for another name, or 0 after an open. */
};

/* The thread's last LOOKUP that got no answer from the cluster in time (fs/ops/lookup.c). */
struct timed_out {
	_Atomic int64_t at_ns;
	/* A hash of the name that was looked up, if the LOOKUP failed with ETIMEDOUT. */
	_Atomic uint64_t name;
	/* A LOOKUP that times out may still return a directory from this node's local state. This
	 * is the serial `number` of that directory's inode, or 0. */
	_Atomic uint64_t dir;
};

/* The thread's last LOOKUP of an old version that gives way to a new file (history_give_way). */
struct giving_way {
	_Atomic uint64_t name;    /* A hash of the name. */
	_Atomic uint64_t number;  /* The serial number of the old version's inode, or 0. */
	_Atomic int64_t until_ns; /* Until this time, the thread finds the name free. */
};

struct calling_thread {
	_Atomic int64_t claimed_ns;   /* The time of the last calling_thread_claim, or 0. */
	_Atomic int64_t protected_ns; /* The time of the last calling_thread_protect, or 0. */
	_Atomic uint32_t uid; /* The user of calling_thread_charge, or UINT32_MAX before that. */
	struct last_lookup last_lookup;
	struct timed_out timed_out;
	struct giving_way giving_way;
	struct retry retry;
};

/* A zeroed table is empty. The ids have their own array, so that a search reads little memory. */
struct calling_threads {
	_Atomic pid_t ids[CALLING_THREADS];
	struct calling_thread records[CALLING_THREADS];
};

/* Returns the thread's record, or NULL. */
struct calling_thread *calling_thread_find(struct calling_threads *t, pid_t thread);
/* Returns the thread's record. If it has none, an empty one replaces that of another thread. */
struct calling_thread *calling_thread_claim(struct calling_threads *t, pid_t thread);
/* Like calling_thread_claim, for a note whose loss could fail a call. For the next minute, the
 * user's unprotected records are evicted before this one. */
struct calling_thread *calling_thread_protect(struct calling_threads *t, pid_t thread);
/* Attributes the thread's record, if it has one, to `uid`. Eviction starts with the user who has
 * the most records, so that one user cannot push out all records of another. */
void calling_thread_charge(struct calling_threads *t, pid_t thread, uint32_t uid);

#endif
