/* internal.h: the state that the thread `owners` shares with the workers. */
#ifndef TALLY_FS_OWNERS_INTERNAL_H
#define TALLY_FS_OWNERS_INTERNAL_H

#include "base/clock.h"
#include "fs/owners/owners.h"
#include "store/owners/node.h"

/* A member waits this long for the others to record their accounts, and again to switch. */
#define OWNERS_MEMBERS_NS (2 * NS_PER_S)

/* Each state queues the requests of the previous one, and more. */
enum owners_state {
	OWNERS_CURRENT,
	OWNERS_BINDING, /* Some names have no cluster ID yet, so no ID may be stored. */
	OWNERS_READING, /* The accounts have changed, so a number may belong to another name. */
	OWNERS_CLOSED   /* There is no map yet, or the files are being converted. */
};

/* How the thread and the workers notice changes of /etc/passwd and /etc/group. */
enum account_watch {
	WATCH_INOTIFY,
	WATCH_STAT, /* Without inotify, each check compares the files' attributes. */
	WATCH_TIMER /* The files are on FUSE or NFS, which no worker may touch. */
};

struct waiter;

struct owners {
	pthread_t thread;
	bool runs;
	_Atomic pid_t tid;
	atomic_bool stopping;
	int wake_fd, inotify_fd;
	_Atomic enum account_watch watch;
	_Atomic uint64_t files_stamp;
	_Atomic enum owners_state state;
	/* True if other nodes can change this map: on a mirror, and until all members have
	 * converted. Requests then compare table_stamp with the store's. */
	atomic_bool follows_table;
	_Atomic uint64_t table_stamp;
	_Atomic uint64_t table_checked; /* The position of the store at the last equal stamp. */
	/* If nonzero, requests get this error instead of being queued. */
	atomic_int refusal;

	pthread_mutex_t lock; /* Guards the queue. */
	STAILQ_HEAD(waiters, waiter) waiters;
	unsigned waiters_count;

	/* Only the thread uses the rest. */
	struct accounts *local, *table;
	bool is_recorded;      /* True if the cluster has the accounts `local` as this member's. */
	int64_t recorded_ns;   /* When this daemon has last recorded them. */
	int64_t mixed_ns;      /* Since when the table shows a conversion in progress, or 0. */
	int64_t committed_ns;  /* When the conversion has last committed open files. */
	int64_t invalidate_ns; /* The time of the second invalidation, or 0. */
	int logged_error;
};

/* --- admit.c --- */

/* Retries the queued requests in a new state. With `error`, those that can't proceed fail. */
void owners_enter(struct fs *fs, enum owners_state state, int error);
/* Fails the queued requests that have a signal, or that have waited for `patience_ns`. The thread
 * calls it while it waits. */
void owners_end_waiting(struct fs *fs, int64_t patience_ns);
/* Returns whether the store has another table than the one from which the map was made. */
bool owners_table_changed(struct fs *fs);

/* --- account_files.c --- */

/* Returns whether /etc/passwd or /etc/group may have changed since account_files_watch. */
bool account_files_changed(struct owners *o);
/* Forgets the changes so far, and chooses how to notice the next. */
void account_files_watch(struct owners *o);
/* Returns true if reading the files could need an answer from this mount. Never blocks. */
bool account_files_may_block(const struct fs *fs);

/* --- update.c --- */

/* Loads the table, and installs the map for it and o->local. Returns 0 or a negative errno. */
int owners_install(struct fs *fs);
/* Binds the local names, and takes this member's part in a conversion. Returns -EINPROGRESS if it
 * must be called again soon, because the conversion waits for something. */
int owners_update(struct fs *fs);
/* Returns whether this node may make the cluster go by names. */
bool owners_may_start(struct fs *fs);
/* Treats a new map like a chown of every file by another machine. */
void owners_invalidate(struct fs *fs);

#endif
