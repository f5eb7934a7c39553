/* losses.h: counts the saves that this mount has dropped, and marks their files.
 *
 * A script that writes a temporary file and renames it may not notice a failed save. So a file that
 * has lost its new content is marked by inode number, and rename(2) and link(2) of it fail on this
 * mount. The mark is cleared when this mount writes back a complete content, or when anyone else
 * rewrites the file (losses_review). fs/writeback/writeback_drop.c decides when a save is dropped.
 *
 * A directory above a marked file can't be renamed either. Unless the file still has its whole old
 * content, it also can't be opened for reading, which stops cp(1) and `sed -i`.
 *
 * A new file loses its name with its content. A later step of the script, such as `echo end >> t`,
 * would create the name again without a mark. So the mark stays with the name for a while.
 *
 * Any thread may call these functions. Take the table's lock after a file's lock. */
#ifndef TALLY_FS_FUSE_LOSSES_H
#define TALLY_FS_FUSE_LOSSES_H

#include "fs/inode/writeback_state.h"

#include <pthread.h>
#include <stddef.h>

/* Each user has a share of the marks (user_share.h). When it is full, the oldest mark is evicted,
 * starting with marks on names. */
#define LOSSES_MARKS_MAX 4096u
/* A name keeps a mark for this long. */
#define LOSSES_NAME_NS (INT64_C(600) * 1000000000)

struct fs;

/* Which rename(2) and link(2) calls a mark blocks. */
enum loss_bars {
	BARS_ALL,
	BARS_WHILE_EMPTY, /* The file has lost an append. All calls fail while it is empty. */
	/* A write of a stream was refused, and nothing was dropped. The file may be a log, so only
	 * a rename over another file fails. */
	BARS_REPLACING,
	BARS_BOTH = BARS_WHILE_EMPTY | BARS_REPLACING
};

struct loss_mark {
	uint64_t ino; /* This is 0 in a free slot. */
	uint32_t uid; /* This user wrote the save that was dropped. */
	int error;    /* The negative errno of the save. */
	enum loss_bars bars;
	/* True if the stored content is what is left of the save. */
	bool is_partial;
	int64_t made_ns; /* The monotonic time at which the mark was made. */
	uint64_t name;   /* The digest of the name that a new file has lost, or 0 (losses_name). */
	uint64_t revision; /* Only a rewrite after this revision clears the mark. */
};

/* Returns one word for the reason, which is a label of a metric. */
const char *loss_reason_name(enum loss_reason reason);
/* Counts and logs a dropped save of `bytes` bytes. `path` is relative to the mount point. */
void losses_report(struct fs *fs, const char *path, uint32_t uid, uint64_t bytes,
		   enum loss_reason reason, int error);
/* Counts and logs `count` dropped saves of an earlier mount, whose files are unknown. */
void losses_report_unnamed(struct fs *fs, uint64_t count);

/* Adds a mark. If the file has one already, the two are merged: their `bars` combine, and the old
 * name is kept unless the new mark has one. Without a slot for this user, nothing is marked. */
void losses_mark(struct fs *fs, struct loss_mark mark);
/* Puts a mark of an earlier daemon back into its slot. */
void losses_restore(struct fs *fs, uint32_t slot, struct loss_mark mark);
/* Clears the mark of a file, if it has one. */
void losses_unmark(struct fs *fs, uint64_t ino);
/* Clears a file's mark if another machine, or a client such as tallyctl, has since rewritten the
 * file. Any change of content other than an append counts, because a record does not show whether
 * all bytes were replaced. The two checks below call this. So does the event thread, because
 * compaction later removes a revision's author. */
void losses_review(struct fs *fs, uint64_t ino);
/* Moves the mark of a new file, if it has one, to the inode number that the store has given it. */
void losses_renumber(struct fs *fs, uint64_t from, uint64_t to);
/* Returns the file's mark. Its `ino` is 0 if the file has none. */
struct loss_mark losses_get(struct fs *fs, uint64_t ino);
/* Returns the digest of a name in the directory `dir`. The digest is never 0. */
uint64_t losses_name(uint64_t dir, const char *name);
/* Removes and returns the mark that this user has left on a name. Its `ino` is 0 if there is none,
 * or if it is older than LOSSES_NAME_NS. */
struct loss_mark losses_take_name(struct fs *fs, uint64_t name, uint32_t uid);
/* Returns the mark's error if the file must not be renamed or linked to an unused name, or 0. For a
 * directory, it returns that of a file below it. */
int losses_check(struct fs *fs, uint64_t ino);
/* Returns the mark's error if the file must not be renamed over another file, or 0. */
int losses_check_replacing(struct fs *fs, uint64_t ino);
/* Copies the inode numbers of all marks to `inos`, and returns their count. */
uint32_t losses_marked(struct fs *fs, uint64_t inos[LOSSES_MARKS_MAX]);

/* Returns whether any file or name has a mark. It takes no lock. */
bool losses_has_marks(const struct fs *fs);
/* Calls `visit` for each slot that was ever used, with the table's lock held. */
void losses_each(struct fs *fs,
		 void (*visit)(struct fs *fs, uint32_t slot, const struct loss_mark *mark));
/* Returns how many saves this daemon has dropped for the reason. */
uint64_t losses_count(const struct fs *fs, enum loss_reason reason);
/* Returns the monotonic time of the last drop. */
int64_t losses_reported_ns(const struct fs *fs);

#endif
