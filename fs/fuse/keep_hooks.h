/* keep_hooks.h: hooks through which ext/keep_mount records what the next daemon needs to take over
 * the mount (keep_mount=, see ext/keep_mount/README.md). They let lower folders call it without
 * including it.
 *
 * Each hook runs before the kernel learns of the change, and none of them waits. */
#ifndef TALLY_FS_FUSE_KEEP_HOOKS_H
#define TALLY_FS_FUSE_KEEP_HOOKS_H

#include "store/mvcc/mvcc.h"

struct command;
struct fs;
struct handle;
struct inode;
struct loss_mark;
struct request;
struct unlock;

/* A position in the lines of an @watch file. */
struct stream_position {
	struct rev from; /* The lines are counted from this place in the store's history. */
	uint64_t taken;  /* The number of their bytes that were read. */
};

/* The state of an open file that only the next daemon needs (ext/keep_mount). */
struct handle_kept {
	int flags;          /* The flags of open(2). */
	uint64_t opened_by; /* The kernel's id of the request that opened the file. */
	/* True if writes through the handle were lost between two daemons. This is constant. */
	bool lost;
	/* For an @watch file: the kernel's id for notifications of poll(2), the id of the last
	 * READ, and the positions before and after that READ. */
	uint64_t poll_id, read_by;
	struct stream_position before, after;
};

/* The outcome of a command that carried a file's changes. */
enum kept_outcome { KEPT_COMMITTED, KEPT_HELD, KEPT_FAILED };

struct keep_hooks {
	void (*request_begun)(struct request *rq);
	/* The request is about to get its reply. The caller holds no file.lock. */
	void (*replying)(struct request *rq, int error);
	void (*request_ended)(struct request *rq);
	/* A reply is about to give the inode to the kernel. The caller holds no lock. */
	void (*looked_up)(struct fs *fs, struct inode *n);
	/* The caller of the next six hooks holds the file's lock. */
	/* A program has changed the file. */
	void (*file_written)(struct fs *fs, struct inode *n);
	/* The file has another version or state, or has stale pages in the kernel. */
	void (*file_changed)(struct fs *fs, struct inode *n);
	/* The command `c` is about to carry changes of the file to the cluster. */
	void (*file_sent)(struct fs *fs, struct inode *n, const struct command *c);
	/* The command in flight has ended, and the file's buffers show that. */
	void (*file_settled)(struct fs *fs, struct inode *n, enum kept_outcome outcome);
	/* Bytes of the file were dropped. */
	void (*file_dropped)(struct fs *fs, struct inode *n);
	/* A writer has made its first change since a writeback, or has got an error. */
	void (*handle_changed)(struct fs *fs, struct handle *h);
	/* A slot in the table of loss marks has changed (losses.h). */
	void (*mark_changed)(struct fs *fs, uint32_t slot, const struct loss_mark *mark);
	/* A slot of the table of delayed unlocks has changed. `u` is NULL if the slot is free. */
	void (*unlock_changed)(struct fs *fs, uint32_t slot, const struct unlock *u);
	/* A CREATE is about to reserve its name under this id. Or an UNLINK is about to remove a
	 * new file, whose reservation has this id if it has one. */
	void (*reserving)(struct request *rq, uint64_t id);
	/* Returns whether an earlier daemon already applied the WRITE that this thread serves. */
	bool (*write_is_done)(void);
	/* The open file or directory with this id is closed. */
	void (*closed)(struct fs *fs, uint64_t id);
	/* A READ of an @watch file gets the lines between these positions. */
	void (*stream_read)(struct request *rq, struct stream_position before,
			    struct stream_position after);
	/* The mount is about to ask for the lock lease with this id. */
	void (*lease_chosen)(struct fs *fs, uint64_t id);
	/* The calling process is about to replay a change for inotify. */
	void (*inotify_calls)(struct fs *fs);
	/* The inotify events of all changes up to this revision were raised. */
	void (*inotify_passed)(struct fs *fs, uint64_t revision);
	/* The idle timer calls this hook at each run, to give spare memory back to the system. */
	void (*trim)(struct fs *fs);
};

/* Calls a hook with the remaining arguments, if the mount has keep_mount=. */
#define KEEP(fs, hook, ...) ((fs)->keep_hooks ? (fs)->keep_hooks->hook(__VA_ARGS__) : (void)0)

#endif
