/* file.h: what a kernel inode of a file stands for: one version of it, and what programs on this
 * mount have changed since.
 *
 * All programs on this mount that have the inode open share it, as on a local disk. Two layers lie
 * over the version: `sent` is on its way through the cluster and does not change meanwhile,
 * `written` came after it. Publishing freezes one into the other (writeback.h).
 *
 * Threads: every function wants f->lock, unless it says otherwise. Errors are negative errnos, and
 * change nothing. */
#ifndef TALLY_FS_INODE_FILE_H
#define TALLY_FS_INODE_FILE_H

#include "fs/inode/attr.h"
#include "fs/inode/budget.h"
#include "fs/inode/write_buffer.h"
#include "store/store.h"

#include <pthread.h>

/* What all users together may have written and not published: so many of the largest files, and
 * never less than so many bytes. A file counts for the user who wrote to it last. */
#define UNPUBLISHED_FILES 16u
#define UNPUBLISHED_BYTES_MIN (UINT64_C(1) << 30)

struct file {
	pthread_mutex_t lock; /* over what follows */
	/* The revision that made the version (modified.main); 0: the file is not in the store yet.
	 * Anybody may read it without the lock. */
	_Atomic uint64_t version;
	struct rev stored; /* where its record is stored */
	/* its attributes; of a file that is not in the store yet, those it is to have */
	struct stat st;
	bool loaded; /* `record` is there: while somebody has the file open */
	struct record record;
	/* xattrs of a file that is not in the store yet: the ACL that it got from its directory */
	struct writer inherited;
	bool unlinked; /* no name leads to the file any more: nothing is published */
	struct write_buffer sent;
	struct write_buffer written;
	struct budget *unpublished; /* counts what both hold; NULL: nobody does */
	struct budget_part part;    /* as it was counted last */
	struct attr_change sent_attr;
	struct attr_change attr;
	uint32_t holder; /* the user who is charged for the open version (record_pin_for) */
	uint32_t sent_writer;
	/* a user other than root who changed the content: set-user-ID goes. 0: none */
	uint32_t writer;
	bool outsider; /* such a user is not in the file's group: set-group-ID goes in any case */
	/* The content has changed under a program that still runs, so set-ID bits are not shown. */
	bool changed_while_run;
	uint64_t changed_from; /* no byte before this offset has changed since holder_prepare */
	int64_t sent_written_ns;
	/* the last change of the content that is not published, by the wall clock */
	int64_t written_ns;
	int64_t changed_ns; /* the last change of any kind that was made here */
};

/* A zeroed file becomes one that stands for the record, as of a revision (0: the present); only its
 * attributes are taken, and if it is not in the store yet its xattrs. No lock. */
void file_init(struct file *f, const struct record *r, uint64_t rev);
/* No lock: nobody uses it any more. */
void file_done(struct file *f);

/* Loads the file with this record, which is taken over. Of extended attributes that are larger
 * than an ACL can be, only the access ACL is kept: file_record has the others. */
void file_keep_record(struct file *f, const struct record *r);
/* Reads the record, unless it is there. -ESTALE: compaction has removed the version. */
int file_load_record(struct file *f, struct mvcc *m);
/* The record of what the file stands for, in *out, whether it is loaded or not. Of a file that is
 * not in the store yet it has owner, mode and xattrs, and no revisions. No lock. -ESTALE as
 * above. */
int file_record(struct file *f, struct mvcc *m, struct record *out);
/* This user has the file open, and is charged if the version outlives its name. */
void file_hold_for(struct file *f, uint32_t uid);
/* Nobody has the file open any more. */
void file_unload(struct file *f);

/* Attributes and size as programs on this mount see them. */
void file_stat(const struct file *f, struct stat *st);
uint64_t file_size(const struct file *f);
/* Is there something to publish? */
bool file_pending(const struct file *f);
/* Is there something to publish besides the creation or the truncation by which the file was
 * opened? */
bool file_has_data(const struct file *f);

/* Was something cut off that the store may still have? */
bool file_cuts(const struct file *f);
/* Does the store still have bytes that were cut off or overwritten here? */
bool file_overwrites(const struct file *f);

/* May `uid` write so many bytes, after which the file has this size? -EFBIG over max_file=. What it
 * takes of the quota is its size, so -ENOSPC if what it has in the store grows too much; and if the
 * user has its share of memory (budget.h). If it may, the file counts for this user from now on. */
int file_admit(struct file *f, struct store *s, uint32_t uid, uint64_t size, uint64_t bytes);

/* Up to `size` bytes from `offset` on; returns how many, 0 at the end. The file is loaded. */
ssize_t file_read_at(const struct file *f, struct mvcc *m, uint64_t offset, void *buffer,
		     size_t size);
/* `uid` writes. With `append` the bytes go to the end; *at is then where that is. -EFBIG: too many
 * separate ranges. */
int file_write_at(struct file *f, const void *data, size_t size, uint64_t *at, bool append,
		  uint32_t uid);
int file_truncate(struct file *f, uint64_t size, uint32_t uid);
/* A user who is not in the file's group is about to change its content. */
void file_drop_setgid(struct file *f);
void file_set_attr(struct file *f, const struct attr_change *a);
/* The store is told of `a` now, and of what is pending later: that is not to undo it. Nothing else
 * becomes pending. */
void file_heed_attr(struct file *f, const struct attr_change *a);

/* The store has given the file this ctime. What is pending gets a later one, which then stays when
 * it is published. No lock. */
void file_keep_ctime(struct file *f, int64_t ctime_ns);

/* Everything pending becomes `sent`, which is empty. */
void file_freeze(struct file *f);
/* -ENOSPC if `sent` makes the file larger than its writer has room for by now. file_admit does not
 * know what other open files will take. */
int file_admit_sent(const struct file *f, struct store *s);
/* Fills in what `sent` means. c->ranges is malloc'ed, for the caller to free, and borrows from
 * f->sent, which stays as it is until file_thaw or file_published. */
void file_command(const struct file *f, struct command *c);
/* It was not published: back under what was written since. */
void file_thaw(struct file *f);
/* The same after it was held, which is no failure. */
void file_thaw_held(struct file *f);
/* Drops what is pending. */
void file_discard(struct file *f);
/* Frees what was written to a deleted file that nobody has open. An O_PATH descriptor can open the
 * file again, so it gets no permission bit back. Returns whether the kernel's pages are stale. */
bool file_discard_deleted(struct file *f);
/* The file stands for that record from now on, which is taken over. What was changed since stays on
 * top of it. */
void file_stand_for(struct file *f, struct record *r);
/* The file shows the attributes of that newer record, and goes on to stand for its own content. */
void file_show_attr(struct file *f, const struct record *r);
/* The file stands for the record once `sent` is part of it. */
void file_published(struct file *f, struct record *r);
/* The store has a newer record of the file. If only attributes, names or appended bytes differ, the
 * loaded file goes on to stand for it, and the record is taken over. Returns 1 then, else 0, or an
 * error of mvcc_extends. */
int file_take_over(struct file *f, struct mvcc *m, struct record *newer);

/* Gets the newest record of a file or directory by its inode number. Returns -ENOENT if the inode
 * has no name any more. Any thread may call it. */
int file_newest_record(struct mvcc *m, uint64_t ino, struct record *r);

#endif
