/* writeback_state.h: the state machine for sending a file's local changes to the cluster.
 * fs/writeback/README.md draws it.
 *
 * Only this module and fs/writeback/writeback*.c use the fields of struct inode_writeback. The
 * caller of each function holds the file's lock, unless the function reads only atomic fields. */
#ifndef TALLY_FS_INODE_WRITEBACK_STATE_H
#define TALLY_FS_INODE_WRITEBACK_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct inode;
struct inodes;
struct request;

/* writeback_state.c has the table of the allowed moves. */
enum writeback_state {
	/* In the first four states, no command carries changes of the file. */
	WRITEBACK_CLEAN,  /* The file has no pending changes. */
	WRITEBACK_DIRTY,  /* A close, fsync(2) or the idle timer will send the pending changes. */
	WRITEBACK_FAILED, /* A writer has got an error. The idle timer skips the file. */
	/* The idle timer retries: the changes are a stream, or no program has seen the error. */
	WRITEBACK_RETRY,
	/* In the other states, a command is in flight, and later changes are pending behind it. The
	 * first three return to the three states above when the outcome is known. */
	WRITEBACK_SENDING,
	WRITEBACK_SENDING_FAILED,
	WRITEBACK_SENDING_RETRY,
	/* The writers have got an error, and closed the file. The command is never sent again. */
	WRITEBACK_ABANDONED,
	WRITEBACK_STATES
};

/* What a save does to its file. Dropping one that fills or rewrites the file marks the file as
 * incomplete (fs/fuse/losses.h). */
enum save_kind {
	SAVE_EDITS,   /* The save changes or appends to content that stays. */
	SAVE_FILLS,   /* The save's writer began with an empty file. */
	SAVE_REWRITES /* The save emptied the file, so its writeback clears any mark. */
};

/* Why a save was dropped. */
enum loss_reason {
	LOSS_REFUSED, /* This mount or the cluster refused a write, e.g. for lack of space. */
	LOSS_TIMEOUT, /* The cluster did not answer in time. */
	LOSS_LOCK,    /* The save was made under a lock that is lost. */
	LOSS_NAME,    /* Another machine has taken the name or the directory of a new file. */
	LOSS_KEEPER,  /* The keeper has refused a write or a close, because no daemon came. */
	LOSS_CRASH,   /* A daemon has ended, and the next one can't restore the save. */
	LOSS_UNMOUNT, /* The mount has ended while the file was open. */
	LOSS_DELETED, /* Another machine has deleted or replaced the file. */
	LOSS_UNKNOWN, /* The save may have been committed, so it must not be sent again. */
	LOSS_REASONS
};

/* This part of a writeback's state outlives the daemon (ext/keep_mount). */
struct writeback_save {
	enum save_kind kind;
	uint32_t uid; /* This user made the last change to the file. */
	/* The lease of the file lock that protects the pending writes (fs/locks/fence.h), or 0. The
	 * cluster commits them only while that lease is valid. */
	uint64_t lease;
	/* The monotonic time at which the file was created or truncated without O_APPEND. A
	 * writeback resets it to 0. */
	int64_t emptied_ns;
	/* The last error of the pending changes, or 0, and its reason. */
	int error;
	enum loss_reason reason;
	/* The id of an unsaved file that has these changes in case of a crash, or 0. */
	uint32_t early_copy;
};

struct inode_writeback {
	_Atomic enum writeback_state state; /* Only writeback_move sets this field. */
	struct writeback_save save;
	uint64_t sent_lease;    /* The command in flight took this value from save.lease. */
	uint64_t sent_revision; /* The store's revision when the command in flight was sent. */
	uint64_t held_since;    /* The same when the cluster first held these changes, or 0. */
	/* Identifies the fences that supplied those leases (fs/locks/fence.c), or is 0. */
	_Atomic uint64_t fenced_by;
	/* True if the file itself was locked when it was changed, and not only a neighbour. */
	bool under_lock;
	/* True if no fence covered the changes when the timer began to repeat them. */
	bool failed_unfenced;
	/* Each writeback of the file has a sequence number. These are the number of the last one
	 * that was sent, and of the last one that succeeded. */
	uint64_t generation, committed;
	/* True if no change has followed the last unsaved_copy of the file. */
	bool is_copied;
	/* The writeback with this number has the last change that is in save.early_copy. */
	uint64_t early_copy_number;
	/* Counts how often pending changes were dropped for a lost lock. */
	uint32_t lock_losses;
	/* The number of the writeback with the last change of a handle that is closed, or 0. No
	 * program can be told if that writeback fails, so its command never expires. */
	uint64_t orphaned;
	/* The error to report if bytes were dropped while the file still has writers, or 0. It
	 * lasts until the last writer has closed the file (writeback_take_error). */
	int lost;
	/* The requests that wait for the end of the writeback. */
	struct request *waiting;
	/* The background request that awaits the writeback's outcome after its caller has stopped
	 * waiting. It is NULL if no writeback is in flight. */
	struct request *detached;
	int64_t written_ns; /* The monotonic time of the last change. */
	/* The monotonic time of the oldest change that no writeback has carried, or 0. A failed
	 * writeback sets both times to when the wait for its next try begins. */
	int64_t unsent_ns;
};

/* Changes the state, and asserts that the transition is allowed. It also keeps every file that is
 * not clean on the table's list of dirty files. */
void writeback_move(struct inodes *t, struct inode *n, enum writeback_state to);
bool writeback_may_move(enum writeback_state from, enum writeback_state to);
const char *writeback_state_name(enum writeback_state state);

enum writeback_state writeback_state_of(const struct inode *n);
bool writeback_in_flight(const struct inode *n);
/* Returns whether a writer has got an error for the pending changes. */
bool writeback_has_failed(const struct inode *n);
/* Returns whether a writeback has failed, and the timer repeats it. */
bool writeback_is_retried(const struct inode *n);
/* Returns whether a closed handle has changes that are not written back yet. */
bool writeback_has_orphans(const struct inode *n);
/* Returns the sequence number of the writeback that will carry a change that is made now. */
uint64_t writeback_next(const struct inode *n);
/* These return whether the writeback with this sequence number has begun, and has succeeded. */
bool writeback_was_sent(const struct inode *n, uint64_t number);
bool writeback_is_committed(const struct inode *n, uint64_t number);
/* Returns the monotonic time at which a writer has emptied the file to fill it, or 0. */
int64_t writeback_emptied_ns(const struct inode *n);

/* Returns the user ID behind the file's last pending change. */
uint32_t writeback_user(const struct inode *n);

/* These return the lock lease that the pending writes, or those in flight, depend on, or 0. */
uint64_t writeback_lease(const struct inode *n);
uint64_t writeback_sent_lease(const struct inode *n);
/* Returns whether the file has uncommitted changes that were made while it was locked. */
bool writeback_is_under_lock(const struct inode *n);
uint64_t writeback_fenced_by(const struct inode *n);
/* The lock that pending writes depend on. The fields are those of struct inode_writeback. */
struct write_fence {
	uint64_t lease, fenced_by;
	bool under_lock;
};
void writeback_set_lease(struct inode *n, struct write_fence fence);

#endif
