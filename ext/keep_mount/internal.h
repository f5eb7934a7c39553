/* internal.h: what a daemon leaves for the next one, and what the files of ext/keep_mount share. */
#ifndef TALLY_EXT_KEEP_MOUNT_INTERNAL_H
#define TALLY_EXT_KEEP_MOUNT_INTERNAL_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"
#include "ext/keep_mount/fields.h"
#include "ext/keep_mount/handover.h"
#include "ext/keep_mount/shared_log.h"
#include "ext/keep_mount/shared_table.h"
#include "fs/ext.h"
#include "ext/keep_mount/keeper.h"

/* Raise this number with any change to struct kept_state, to a record, or to the reply to INIT. The
 * exception is a new field at the end of that struct, where an older daemon leaves 0. */
#define KEPT_VERSION UINT64_C(0x6b65707400000002)
/* No offset in a file comes near this value. */
#define KEPT_OFFSET_MAX (UINT64_C(1) << 48)
/* The kernel accepts only error numbers below this one. */
#define KEPT_ERRNO_END 512
#define KEPT_REPLAY_THREADS 16u
#define KEPT_RETRIES 1024u
/* The table begins at this offset in handover.state, which suits all sizes of pages. */
#define KEPT_RECORDS_ALIGN (UINT64_C(1) << 20)
/* Each half of the table has 16 GiB, of which the table uses this much. The read buffers and the
 * blocks of the journals follow in the first half. */
#define KEPT_RECORDS_BYTES (UINT64_C(5) << 30)
#define KEPT_BUFFERS_MAX 1024u
#define KEPT_BLOCKS_BYTES (UINT64_C(9) << 30)

/* A thread reads the end of a large request into its buffer. The beginning is in a slot. */
struct read_buffer {
	_Atomic uint32_t slot; /* The index of that slot plus 1, or 0. */
	_Alignas(uint64_t) char bytes[MAX_WRITE + SHARED_BLOCK_BYTES - 8];
};

/* This struct is at the start of handover.state. */
struct kept_state {
	uint64_t version;
	_Atomic uint64_t records_head;
	_Atomic uint64_t shown;    /* No reply or record depends on a later revision. */
	_Atomic uint64_t cluster;  /* The id of the cluster that has these revisions, or 0. */
	_Atomic uint64_t followed; /* A copy of permission_followed. */
	_Atomic uint64_t raised;   /* The inotify events up to this revision were raised. */
	_Atomic uint64_t lease;    /* The id of the newest lock lease, or 0. */
	_Atomic int64_t alive_ns;  /* The monotonic time at which the daemon was last at work. */
	atomic_uint root_getattrs; /* A copy of page_inval_root_getattrs. */
	atomic_uint stopped;  /* This is 1 if the daemon has ended with nothing left to commit. */
	atomic_uint attempts; /* The number of daemons in a row that died early (crash_loop.c). */
	/* The subprocess that each recent daemon has last used to raise inotify events. */
	_Atomic pid_t replay_tids[KEPT_REPLAY_THREADS];
	_Atomic uint64_t shown_index; /* No reply or record depends on a later store_index. */
	_Atomic int64_t shown_ns;     /* The time of the newest revision that was shown. */
	/* The random id of the mount, which DATA has too, or 0. While a daemon replaces it, DATA
	 * can have the next one. */
	_Atomic uint64_t id, next_id;
	_Atomic uint32_t buffers_count; /* The number of read buffers that were ever used. */
	_Atomic uint32_t blocks_count;  /* The number of journal blocks that were ever used. */
	atomic_uint undecided;          /* The number of journals that have a checkpoint. */
};

/* The kinds of records. The index is the low half of an id, or a slot of a table. */
enum kept_kind {
	KEPT_MOUNT,
	KEPT_INODE,
	KEPT_FILE,
	KEPT_HANDLE,
	KEPT_DIRECTORY,
	KEPT_RETRY,
	KEPT_RETRY_FILE,
	KEPT_MARK,
	KEPT_UNLOCK
};

/* The flags of inode.recorded. */
enum {
	RECORDED_FILE = 1,  /* The file has a record. */
	RECORDED_DIRTY = 2, /* That record says that the file has changes. */
	RECORDED_STALE = 4, /* The kernel may have pages that differ from the file. */
	/* The next daemon has the file's changes, so record and journal must stay. */
	RECORDED_FINAL = 8,
	/* The other flags describe the fate of a restored file's changes. */
	RECORDED_LOST = 16,      /* The changes can't be written back. */
	RECORDED_FAILED = 32,    /* A writer has got an error for the changes. */
	RECORDED_ABANDONED = 64, /* The file was in WRITEBACK_ABANDONED. */
	RECORDED_WRITTEN = 128,  /* A handle may still add to the changes. */
	RECORDED_RETRIED = 256   /* The timer was to send the changes again. */
};

struct keep {
	struct keeper_message mount;
	struct handover *memory;
	struct kept_state *state;
	struct shared_table records;
	struct shared_blocks blocks;
	struct read_buffer *buffers;
	atomic_uint buffers_taken; /* This daemon's threads have taken this many buffers. */
	struct writer init;        /* The kernel's INIT request. */
	struct writer options;     /* The options in which two daemons must agree, as text. */
	bool consistency_changed;  /* Only one of the two daemons has consistency=serial. */
	bool inherits;
	/* True if the cluster has not answered when the stopping daemon withdrew a held save. */
	atomic_bool withdrawal_failed;
	bool owns; /* True while the keeper holds the mount for this daemon. */
	/* True if no command of the earlier daemon can still take effect, and this node has applied
	 * all that did. */
	bool settled;
	int64_t gap_ns;       /* The time that the mount was without a daemon. */
	int64_t resumed_ns;   /* The monotonic time at which that gap has ended. */
	unsigned replay_slot; /* This daemon's index in state->replay_tids. */
	/* The slots of the requests that the earlier daemon has not answered, oldest first. */
	struct request_slot **left;
	size_t left_count;
	/* This lock guards handle.kept of @watch files. Take it after a stream's lock. */
	pthread_mutex_t streams_lock;
	pthread_mutex_t slots_lock; /* This lock guards the next three fields. */
	struct writer free_slots;   /* A stack of pointers to slots. */
	size_t trimmed_size;        /* The slots in this many bytes at its bottom have no pages. */
	atomic_bool slots_frozen;   /* True once replies no longer reach the kernel. */
	/* The thread that has each index of KEPT_RETRY. */
	struct {
		_Atomic pid_t thread;
		_Atomic int64_t used_ns;
	} retries[KEPT_RETRIES];
};

/* --- keep.c --- */

/* Opens the table of records in `memory`. */
int kept_records_open(struct handover *memory, struct shared_table *out);
/* Returns whether this daemon can read the state. */
bool kept_is_readable(const struct kept_state *state);
/* Copies the revision and counters that the mount has reached into shared memory, so that the next
 * daemon never goes back behind them. Call it before each reply and record. */
void kept_progress(struct fs *fs);
/* Stores the record that `c` has encoded, and frees `c`. */
void kept_put(struct fs *fs, enum kept_kind kind, uint64_t id, struct fields *c);
void kept_delete(struct fs *fs, enum kept_kind kind, uint64_t id);
/* Begins to decode a record. Returns false if there is none. */
bool kept_get(struct fs *fs, enum kept_kind kind, uint32_t index, struct fields *c);
/* Submits commands, and waits for them. Returns the first error. */
int kept_submit(struct fs *fs, const struct command *commands, size_t count);

/* --- crash_loop.c --- */

/* Call this when the takeover is complete. It resets state->attempts, and installs handlers that
 * put the count back if the daemon crashes soon. */
void kept_crashes_watch(struct fs *fs);
/* Removes those handlers, if there are any. Call it before the state is unmapped. */
void kept_crashes_unwatch(void);

/* --- history.c --- */

/* Stores a new random id in the mount and in DATA, unsynced: no mount survives a power cut. */
void kept_history_begin(struct fs *fs);
/* Raises the recorded log index and commit time that programs may have seen. */
void kept_history_note(struct fs *fs);
/* Returns whether DATA lacked a part of the shown history when the store was opened. */
bool kept_history_went_back(struct store *s, const struct kept_state *state);
/* Returns whether the store has applied as much as the mount has shown. */
bool kept_history_is_reached(const struct fs *fs);
/* Returns whether the newest revision shown still has its time (check 3). Call it once reached. */
bool kept_history_is_same(const struct fs *fs);

/* --- inodes.c, files.c and retries.c. The hooks are described in keep_hooks.h. --- */

void kept_inode_observer(struct inodes *t, struct inode *n);
void kept_looked_up(struct fs *fs, struct inode *n);
/* Restores all inodes, each with a reference that kept_inodes_release drops. */
int kept_inodes_restore(struct fs *fs);
void kept_inodes_release(struct fs *fs);
/* Resumes or drops the restored changes of all files. Restore the handles first. */
void kept_inodes_resume(struct fs *fs);
/* Returns when the kernel was last allowed to cache the name of a file, or 0. */
int64_t kept_inodes_last_named_ns(struct fs *fs);
/* Records all inodes again. `record_file` runs for each file, with its file.lock held. */
void kept_inodes_record(struct fs *fs, void (*record_file)(struct fs *fs, struct inode *n));
/* Returns the inode with this node id, or NULL. */
struct inode *kept_inode_find(struct fs *fs, uint64_t id);

void kept_permissions_fields(struct fields *c, struct permissions *p);
void kept_attr_fields(struct fields *c, struct attr_change *a);
/* Encodes or decodes all that belongs to a file's uncommitted changes, except for the bytes. */
void kept_changes_fields(struct fields *c, struct inode *n);
void kept_file_edited(void *fs, struct file *f, const struct file_edit *edit);
void kept_file_written(struct fs *fs, struct inode *n);
void kept_file_changed(struct fs *fs, struct inode *n);
void kept_file_sent(struct fs *fs, struct inode *n, const struct command *c);
void kept_file_settled(struct fs *fs, struct inode *n, enum kept_outcome outcome);
void kept_file_dropped(struct fs *fs, struct inode *n);
/* Records a restored file, with a new journal. */
void kept_file_record(struct fs *fs, struct inode *n);
/* Call this when the cluster has discarded the file's held save, so that it can't commit. */
void kept_file_withdrawn(struct fs *fs, struct inode *n);
/* Records the file for the last time. Only the next daemon may then write its changes back. */
void kept_file_hand_over(struct fs *fs, struct inode *n);
/* Frees the journal of an inode that is about to be freed. */
void kept_file_forget(struct fs *fs, struct inode *n);
/* Counts and logs the uncommitted saves of a mount that is not taken over, if its records can be
 * read. */
void kept_files_report_lost(struct fs *fs);
/* Decodes the record `c` into the file of `n`, and checks its version against the store. */
int kept_file_restore(struct fs *fs, struct inode *n, struct fields *c);
/* Handles a file whose version is gone from the store. It switches to the newest version if that
 * has the same content, or if the file is being written. Otherwise it becomes unreadable. */
void kept_file_replace_version(struct fs *fs, struct inode *n);

/* Records the state of the retry for the caller of a request that gets its reply. The
 * replies after an ESTALE count too, because they can end the repeated call. */
void kept_retries_follow(const struct request *rq);
/* Records that state for all threads. */
void kept_retries_record(struct fs *fs);
void kept_retries_restore(struct fs *fs);

/* --- handles.c, locks.c and marks.c --- */

void kept_mark_changed(struct fs *fs, uint32_t slot, const struct loss_mark *mark);
int kept_marks_restore(struct fs *fs);
/* Records all marks again. */
void kept_marks_record(struct fs *fs);

void kept_replying(struct request *rq, int error);
void kept_handle_changed(struct fs *fs, struct handle *h);
void kept_closed(struct fs *fs, uint64_t id);
void kept_stream_read(struct request *rq, struct stream_position before,
		      struct stream_position after);
int kept_handles_restore(struct fs *fs);
/* Drops the changes of each handle whose write or close the keeper failed while no daemon ran. */
void kept_handles_refuse(struct fs *fs);
/* Records all open files and directories again. */
void kept_handles_record(struct fs *fs);
/* Adopts the lock lease if it is still valid, and cancels waits and locks that have no handle. */
void kept_locks_restore(struct fs *fs);
/* Begins to renew that lease, and reports the locks that are lost. Call it after the restore. */
void kept_locks_resume(struct fs *fs);
void kept_unlock_changed(struct fs *fs, uint32_t slot, const struct unlock *u);
/* Carries out an unlock that the keeper acknowledged while no daemon was running. */
void kept_unlock_finish(struct fs *fs, const struct request_slot *slot);

/* --- requests.c and applied.c --- */

void kept_request_begun(struct request *rq);
void kept_request_ended(struct request *rq);
void kept_reserving(struct request *rq, uint64_t id);
bool kept_write_is_done(void);
/* Returns the id of the WRITE that this thread is processing, or 0. */
uint64_t kept_write_in_progress(void);
/* Notes in its slot that this WRITE is in a journal. `unique` is the id of the request that this
 * thread is processing, or of one that the earlier daemon has left. */
void kept_write_is_journaled(struct fs *fs, uint64_t unique);
/* Allocates the pages of the first `count` read buffers. */
void kept_buffers_prepare(struct fs *fs, uint32_t count);
/* Gives the pages of the free slots back to the system. */
void kept_slots_trim(struct keep *k);
/* Collects the slots whose callers still wait, or that the keeper answered, and frees the rest. */
int kept_requests_find(struct fs *fs);
/* Returns whether the earlier daemon has left the request with this id unanswered. */
bool kept_is_unanswered(const struct fs *fs, uint64_t unique);
/* Returns whether the earlier daemon has left an OPEN of the inode unanswered. */
bool kept_is_being_opened(const struct fs *fs, const struct inode *n);
/* Undoes what the earlier daemon has done for each unanswered CREATE, and answers each UNLINK that
 * has removed a new file. Call it after kept_inodes_resume, because only a dirty file can be found
 * by its new name. */
void kept_new_files_settle(struct fs *fs);
/* Answers the inherited requests that must not run again. Call it before keep_revalidate. */
void kept_requests_settle(struct fs *fs);
/* Leaves the request that this thread has just received to the next daemon. */
void kept_request_postpone(void);
/* Answers a request that the earlier daemon had begun, and returns true, if its change took effect
 * or its outcome is unknown. An applied SETATTR is instead turned into a GETATTR, to be run. */
bool kept_answer_if_applied(struct fs *fs, struct request_slot *slot);

#endif
