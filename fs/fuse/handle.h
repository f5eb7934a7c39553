/* handle.h: open file descriptions: what open(2) made, shared by all duplicates of its descriptor.
 * What is read and written is the inode's. */
#ifndef TALLY_FS_FUSE_HANDLE_H
#define TALLY_FS_FUSE_HANDLE_H

#include "fs/fuse/mount.h"

#define OPEN_EXEC 0x20 /* __FMODE_EXEC: the kernel opens a program */

/* What an open file costs its user, with the record that it keeps loaded. */
#define HANDLE_COST 8192u

struct stream;

struct handle {
	struct inode *inode; /* held */
	struct handle *next; /* of all that are open, under fs->open_lock */
	struct handle **at;
	pid_t opener; /* the thread that opened it */
	/* its user, for whom counts what is written to a file. The kernel names nobody for a page
	 * of a mapping */
	uint32_t uid;
	bool executes;         /* by execve(2): a program runs as long as it is open */
	bool appends;          /* it was opened with O_APPEND */
	int64_t opened_ns;     /* when it was opened for writing, by the monotonic clock */
	struct writer text;    /* of a control file: what it said when it was opened */
	struct stream *stream; /* of an @watch; else NULL */
	/* handle_close calls this function to end `stream`. */
	void (*close_stream)(struct stream *s);

	struct budget_part part; /* of fs->open_budget */

	/* under the inode's file.lock */
	bool holds; /* handle_hold has counted it */
	LIST_ENTRY(handle) of_users;
	struct handle *writing_next;
	struct handle **writing_at; /* in inode->writing; NULL: it was opened for reading */

	bool writes; /* or has made or emptied the file; until it is released */
	/* the publication that takes along what this one last changed, by the inode's generation;
	 * 0: it never did */
	uint64_t wrote;
	/* a duplicate was closed, or ftruncate(2) was called: the next close publishes an empty
	 * file too */
	bool may_end_empty;
	bool timed_out; /* Its last close or fsync(2) timed out, and it has not written since. */
	bool flushed;   /* a duplicate was closed */
	int refused;    /* a write was refused with this error: the close fails */
	/* what it is called among this mount's locks; 0: it never asked for one */
	uint64_t lock_number;
	uint64_t lock_session; /* under which it holds locks, or may; 0: none */
	uint32_t lock_asks;    /* requests for locks under way */

	bool writable; /* The access mode allows writes. It never changes. */
	bool direct;   /* It was opened with O_DIRECT. It never changes. */
	bool uncached; /* It bypasses the kernel's pages, so it allows no shared mapping. */
	bool mappable; /* It allows a writable shared mapping. */
	bool fenced;   /* Its writes were dropped with a lost lock, so further ones fail. */
	uint64_t claim_session; /* It has a claim in this session (mapping_claim.h), or 0. */

	struct fence *fence; /* It is NULL without a lock. The lock of fence.c guards it. */
};

static inline struct handle *handle_of(const struct fuse_file_info *file)
{
	return (struct handle *)(uintptr_t)file->fh;
}

/* For a control file; `n` is held from here on. */
struct handle *handle_new(struct fs *fs, struct inode *n, pid_t opener);
/* The same for a file, which is loaded. -ESTALE: its version is gone. `flags` are those of
 * open(2). */
int handle_open(struct fs *fs, struct inode *n, pid_t opener, int flags, struct handle **out);
/* Makes it a handle of this user, and charges the user for it and its text. -ENFILE: the user has
 * too much open, and the handle is closed. */
int handle_charge(struct fs *fs, struct handle *h, uint32_t uid);
/* The handle of a file keeps its version in the store. Root is charged for that while it has the
 * file open, and else a user who has. */
void handle_hold(struct handle *h);
/* The kernel has released it. */
void handle_close(struct fs *fs, struct handle *h);
/* The end of the file system: those whose RELEASE the kernel did not send any more. No other thread
 * is left. */
void handles_drop(struct fs *fs);

/* Does the process of this thread have the inode open for writing? Its file.lock is held. */
bool handle_writes(const struct inode *n, pid_t thread, uint32_t uid);
/* Has the process of this thread opened the inode, and is that file still open? The answer is also
 * true if too many other processes have it open to compare them all. No lock is held. */
bool handle_opened_by(struct fs *fs, const struct inode *n, pid_t thread);
/* Is a handle other than `but` (NULL is fine) still at work on the file? One that was closed, and
 * whose changes are all published, is not: its RELEASE may just be late. n->file.lock is held. */
bool handle_others_write(const struct inode *n, const struct handle *but);
/* May a call by this thread on this handle publish what is pending? A handle that only reads must
 * not publish what another process is still writing. The inode's file.lock is held. */
bool handle_may_publish(const struct handle *h, pid_t thread);
/* Does the process of this thread share its descriptors with the one that opened the file? Then a
 * close of it is the opener's. What the kernel tells no number of, and an opener that has ended,
 * count as the same. */
bool handle_closed_by_opener(const struct handle *h, pid_t thread);

#endif
