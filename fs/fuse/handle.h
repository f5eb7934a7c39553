/* handle.h: open file descriptions. Each open(2) creates one handle, which all duplicates of the
 * descriptor share. The file's data belongs to the inode, not to the handle. */
#ifndef TALLY_FS_FUSE_HANDLE_H
#define TALLY_FS_FUSE_HANDLE_H

#include "fs/fuse/mount.h"

#include <sys/queue.h>

#define OPEN_EXEC 0x20 /* The kernel sets this open flag (__FMODE_EXEC) for execve(2). */

/* The bytes that a user is charged for an open file, including its loaded record. */
#define HANDLE_COST 8192u

struct stream;

struct handle {
	uint64_t id;             /* The number by which the kernel knows the handle. */
	struct inode *inode;     /* The handle holds a reference to its inode. */
	LIST_ENTRY(handle) link; /* Links the list of all handles (handles_first). */
	pid_t opener;            /* The id of the thread that opened the file. */
	/* The user who opened the file, and is charged for writes through the handle. The kernel
	 * names no user when it writes back a mapped page. */
	uint32_t uid;
	/* If root opened the file for writing, this is the login uid of that process: the user who
	 * ran sudo or su. Otherwise it is 0. */
	uint32_t login_uid;
	/* True if execve(2) opened the file. The program runs until the handle is released. */
	bool executes;
	bool appends; /* True if the file was opened with O_APPEND. */
	/* True if the handle truncated the file to zero, or found it empty and does not append. Its
	 * writes are then the file's whole content, so losing them marks the file (losses.h). */
	bool fills;
	/* During an all-or-nothing ("replacing") save, the sequence number of the writeback that
	 * completes it. It is 0 for a stream, such as a log (fs/writeback/writeback_stream.c). */
	uint64_t replaces;
	bool syncs;        /* True with O_SYNC, O_DSYNC, or the mount option `sync`. */
	int64_t opened_ns; /* The monotonic time of the open(2). Only writers set it. */
	/* The content of a control file, generated when the file was opened. */
	struct writer text;
	LIST_ENTRY(handle) readers; /* The link in inode->virt.readers, if `in_readers`. */
	bool in_readers;
	struct stream *stream; /* The event stream of an @watch file, or NULL. */
	/* The function that handle_close calls to end the event stream of an @watch file. */
	void (*close_stream)(struct stream *s);
	struct leased_file *leased; /* The state of an open NAME@lease@TTL, or NULL. */

	/* The handle's charge against handles_budget. */
	struct budget_part part;

	/* The inode's file.lock guards the fields from here on. */
	/* True once the inode counts this handle among its openers (handle_hold). The openers
	 * decide whose quota is charged for the open file version. */
	bool holds;
	LIST_ENTRY(handle) of_users;
	/* True if the handle is in the list inode->open.writing. It stays there until
	 * handle_close. */
	bool in_writing;
	LIST_ENTRY(handle) writing;

	/* True if the handle counts as a writer of the file: it is writable, or was opened with
	 * O_CREAT or O_TRUNC. RELEASE clears the flag. */
	bool writes;
	/* The sequence number (writeback_next) of the writeback that includes this handle's
	 * last change. It is 0 if the handle has changed nothing. */
	uint64_t wrote;
	/* True if the next close must send a truncation even though no data follows it. The first
	 * close does not, because a shell closes a duplicate of `> f` before any write. That first
	 * close, or ftruncate(2), sets the flag. */
	bool may_end_empty;
	/* True if the handle's last close or fsync(2) timed out, and no write has followed. */
	bool timed_out;
	/* True after the handle's first FLUSH, that is, after a descriptor was closed. */
	bool flushed;
	/* True if the cluster committed the first part of this handle's save while its daemon was
	 * dead or silent. The rest must not be sent alone (held_save_prepare). */
	bool resumes;
	/* The error that cost this handle its replacing save or an overwrite, or 0. Once it is set,
	 * every write, fsync(2) and close(2) fails. */
	int refused;
	/* True once dropped appends were reported to an fsync(2), or to a child's close(2). */
	bool told_by_sync, told_child;
	/* The handle's id in lock commands, or 0 if it never requested a lock. */
	uint64_t lock_number;
	/* The id of the lease to which this handle's file locks belong (lock_lease.h), or 0. */
	uint64_t lock_lease;
	/* True while the handle holds a file lock, and permanently once it has lost one. Only
	 * fence.c clears the flag, and needs no file.lock for that. */
	atomic_bool locked;
	struct entry_id opened_as; /* The file was opened by this name. */
	uint32_t lock_asks;        /* The number of this handle's lock requests in flight. */
	bool locks_ranges;         /* True if the handle counts in inode->open.range_lockers. */

	bool writable; /* True if the access mode allows writes. This is constant. */
	bool direct;   /* True if the file was opened with O_DIRECT. This is constant. */
	/* True if the handle bypasses the page cache, which rules out shared mappings. */
	bool uncached;
	bool mappable; /* True if the handle allows a writable shared mapping. */
	/* True if writes through the handle were dropped. `refused` is then set too. */
	bool fenced;
	/* The id of the lock lease under which this handle has claimed the file as shared memory,
	 * or 0. The claim keeps other machines from mapping the file (mapping_claim.h). */
	uint64_t claim_lease;
	/* True if mapped pages were changed since the handle last had no fcntl(2) lock. */
	bool changed_pages;

	/* The entry that blocks changes if this handle's locks are lost (fence.h), or NULL if the
	 * handle has no locks. The mutex in fence.c guards this field. */
	struct fence *fence;

	/* On a mirror, this is LOCK_SH, LOCK_EX or 0. The mutex in mirror_locks.c guards
	 * changes. */
	atomic_int mirror_flock;
	LIST_ENTRY(handle) mirror_holders;

	struct handle_kept kept;
};

/* Returns the struct handle that a request names, or its struct directory. */
void *handle_of(struct fs *fs, const struct fuse_file_info *file);

/* Creates a handle for a control file. The handle takes a reference to `n`. */
struct handle *handle_new(struct fs *fs, struct inode *n, pid_t opener);
/* Creates a handle for a file, and loads the file's record. `flags` are those of open(2). Returns
 * -ESTALE if the version was compacted. */
int handle_open(struct fs *fs, struct inode *n, pid_t opener, int flags, struct handle **out);
/* Assigns the handle to `uid`, and charges that user for its memory, including the generated text
 * of a control file. If the user has too many open files, it closes the handle and returns
 * -ENFILE. */
int handle_charge(struct fs *fs, struct handle *h, uint32_t uid);
/* An open file keeps its version from being compacted. This function updates whose quota is charged
 * for that version. Root is charged while root has the file open. Otherwise one of the users who
 * have it open is charged. */
void handle_hold(struct handle *h);
/* Call this once a new or restored handle of a control file has its text. */
void handle_add_reader(struct fs *fs, struct handle *h);
/* Returns the size that fstat(2) shows for the control file `n`. Its request names no handle, so
 * this uses the newest handle opened by `thread`, or else by `uid`. Returns 0 if there is none. */
size_t handle_text_size(struct fs *fs, const struct inode *n, pid_t thread, uint32_t uid);
/* Frees the handle. Call it when the kernel has sent RELEASE. */
void handle_close(struct fs *fs, struct handle *h);
/* Closes the handles that got no RELEASE before the unmount. All other threads must have ended. */
void handles_drop(struct fs *fs);

/* Returns whether the process of `thread` has the inode open for writing. The caller holds
 * n->file.lock. */
bool handle_writes(const struct inode *n, pid_t thread, uint32_t uid);
/* Returns whether the process of `thread` opened a handle of the inode that is still open. It also
 * returns true if there are too many openers to compare. The caller holds no lock. */
bool handle_opened_by(struct fs *fs, const struct inode *n, pid_t thread);
/* Returns whether two threads belong to one process. It reads /proc, which is slow. */
bool handle_same_process(pid_t thread, pid_t other);
/* Returns whether the file has uncommitted changes that were made through this handle. The caller
 * holds the inode's file.lock. */
bool handle_has_changes(const struct handle *h);
/* Returns whether a handle other than `but` (which may be NULL) is still writing the file. A closed
 * handle whose changes are all written back does not count, since its RELEASE may just be late. The
 * caller holds n->file.lock. */
bool handle_others_write(const struct inode *n, const struct handle *but);
/* Returns whether a call by `thread` on this handle may start a writeback. A read-only handle must
 * not write back what another process is still writing. The caller holds the inode's file.lock. */
bool handle_may_write_back(const struct handle *h, pid_t thread);
/* Returns whether `thread` belongs to the process that opened the file. It also returns true if
 * either thread id is unknown. It returns false once the opening thread has exited. */
bool handle_closed_by_opener(const struct handle *h, pid_t thread);

/* Returns the memory budget for the files and directories that users other than root have open. */
struct budget *handles_budget(struct fs *fs);
/* Calls `visit` for each handle, with the lock of the list of handles held. */
void handles_each(struct fs *fs, void (*visit)(struct fs *fs, struct handle *h, const void *ctx),
		  const void *ctx);
/* Gives an open directory the id by which handle_of finds it, until handle_id_remove. */
uint64_t handle_id_add(struct fs *fs, void *open);
void handle_id_remove(struct fs *fs, uint64_t id);

/* The next three functions take no lock. ext/keep_mount calls them before the workers start. */

/* Returns the newest handle, whose `link` leads to the others, or NULL. */
struct handle *handles_first(struct fs *fs);
/* Returns the handle or open directory with this id, or NULL. */
void *handle_id_search(struct fs *fs, uint64_t id);
/* Makes the next handle or open directory get this id (node_ids_reserve). */
void handle_id_reserve(struct fs *fs, uint64_t id);
/* Works like file_admit, for a change through the handle `h`, which may be NULL. A save that the
 * handle `resumes` is sent again as a whole file, so all of the file must fit into one command. */
int handle_admit(struct fs *fs, const struct handle *h, struct file *f, uint32_t uid, uint64_t size,
		 uint64_t bytes);

#endif
