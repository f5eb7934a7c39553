/* file.h: the content and attributes of a file inode: one stored version, plus the local changes.
 *
 * All programs on this mount that have the inode open share this state, as on a local disk. Two
 * write buffers overlay the stored version. `sent` holds the changes of the writeback in flight,
 * and is immutable. `written` holds later changes, which are called pending. A writeback starts by
 * moving `written` to `sent` (fs/writeback/writeback.h).
 *
 * Every function needs f->lock, unless its comment says otherwise. Errors are negative errnos, and
 * leave the file unchanged. */
#ifndef TALLY_FS_INODE_FILE_H
#define TALLY_FS_INODE_FILE_H

#include "fs/inode/attr.h"
#include "fs/inode/budget.h"
#include "fs/inode/write_buffer.h"
#include "store/store.h"

#include <pthread.h>

/* A mount's dirty data is limited to DIRTY_LIMIT_FILES times the maximum file size, but the limit
 * is at least DIRTY_LIMIT_BYTES_MIN. A file's dirty data is charged to the user who wrote last. */
#define DIRTY_LIMIT_FILES 16u
#define DIRTY_LIMIT_BYTES_MIN (UINT64_C(1) << 30)

/* An edit describes one change that file_write_at or file_truncate has made to a file. */
struct file_edit {
	enum { FILE_EDIT_WRITE, FILE_EDIT_APPEND, FILE_EDIT_TRUNCATE, FILE_EDIT_KINDS } kind;
	uint64_t size_before;
	uint64_t offset; /* The offset of a write, or the size after a truncation. */
	struct span bytes;
};

struct file;
/* A callback for every edit of a mount's files, run under the file's lock. `edited` may be NULL. */
struct file_observer {
	void (*edited)(void *ctx, struct file *f, const struct file_edit *edit);
	void *ctx;
};

struct file {
	pthread_mutex_t lock; /* This lock guards the fields below. */
	/* The revision that created this version (file_version_of), or 0 if the file is not in the
	 * store yet. Reading it needs no lock. */
	_Atomic uint64_t version;
	struct rev stored; /* The position of this version's record in the store. */
	/* The attributes of the stored version, or the initial attributes of a new file. st_ino may
	 * be an alias (aliases.h). */
	struct stat st;
	bool loaded; /* True if `record` is valid, which it is while the file is open. */
	struct record record;
	/* The xattrs of a file that is not in the store yet: the ACL inherited from its
	 * directory. */
	struct writer inherited;
	/* True if the file has lost its last name. Its changes are then never written back. */
	bool unlinked;
	struct write_buffer sent;
	struct write_buffer written;
	/* The memory budget for dirty data, against which both write buffers count, or NULL. */
	struct budget *dirty_budget;
	/* The memory that this file currently counts against the budget for dirty data. */
	struct budget_part part;
	uint64_t journal_bytes; /* The file's journal (ext/keep_mount) takes this much of `part`. */
	const struct file_observer *observer; /* This may be NULL. */
	struct attr_change sent_attr; /* The attribute changes of the writeback in flight. */
	struct attr_change attr;      /* The pending attribute changes. */
	/* The user whose quota pays for keeping this open version from compaction
	 * (record_pin_for). */
	uint32_t holder;
	uint32_t sent_writer; /* The value of `writer` when `sent` was frozen. */
	/* A user other than root who has changed the content, or 0. Such a write clears
	 * set-user-ID. */
	uint32_t writer;
	/* If root has last written the file or opened it for writing, this is the login uid of that
	 * process: the user who ran sudo or su. Otherwise it is 0. */
	_Atomic uint32_t login_uid;
	/* True if an unprivileged writer is not in the file's group. That always clears
	 * set-group-ID. */
	bool outsider;
	/* True if the content changed while the file was being executed. stat(2) then shows no
	 * set-ID bits. */
	bool changed_while_run;
	/* True if another machine has saved the file since the pending truncation, and the file has
	 * switched to that version. */
	bool cut_overtaken;
	/* True if the last write ended on a page boundary, so it may be only part of a write(2). */
	bool mid_write;
	/* True if this mount is removing a name of the file, or has removed its last one. */
	bool removed_here;
	/* If written bytes were dropped while the file was open, this is the size that it had with
	 * them, and otherwise 0. stat(2) then shows at least this size, and reads fail with EIO. */
	uint64_t lost_size;
	/* No byte before this offset has changed since the content was last sent to the cluster as
	 * a held save (held_save.h). */
	uint64_t changed_from;
	int64_t sent_written_ns; /* The mtime that the writeback in flight gives the file. */
	int64_t sent_changed_ns; /* The value of changed_ns when `sent` was frozen. */
	/* The wall-clock time of the last local change to the content. */
	int64_t written_ns;
	/* The wall-clock time of the last local change to content or attributes. */
	int64_t changed_ns;
};

/* Initializes a zeroed file from a record at revision `rev` (0 is the present). It copies the
 * attributes, and the xattrs too if the file is not in the store yet. It needs no lock. */
void file_init(struct file *f, const struct record *r, uint64_t rev);
/* Frees the file's memory. No other thread may use the file, so this needs no lock. */
void file_done(struct file *f);

/* Counts `bytes` for the file's journal against the budget for dirty data. */
void file_charge_journal(struct file *f, uint64_t bytes);

/* Makes `r` the file's loaded record, and takes ownership of its memory. If the xattrs exceed
 * ACL_BYTES_MAX, only the access ACL is retained. file_record returns all xattrs. */
void file_keep_record(struct file *f, const struct record *r);
/* Returns the revision that identifies the file version in `r`. This is normally the key's last
 * change. It is a later revision if a mirror has fetched the file again, as in a repair. */
uint64_t file_version_of(const struct record *r);
/* Loads the file's record, unless it is loaded. Returns -ESTALE if the version was compacted. */
int file_load_record(struct file *f, struct mvcc *m);
/* Reads the record of the file's version into *out, whether or not the file is loaded. For a file
 * that is not in the store yet, only owner, mode and xattrs are set. The caller must not hold
 * f->lock. Returns -ESTALE if the version was compacted. */
int file_record(struct file *f, struct mvcc *m, struct record *out);
/* Names `uid`, who has the file open, as the user who keeps this version from compaction. The
 * version counts against that user's quota if it is replaced or deleted while open. */
void file_hold_for(struct file *f, uint32_t uid);
/* Frees the loaded record. Call it after the last handle is closed. */
void file_unload(struct file *f);

/* These return the attributes and the size that local programs see, including local changes. */
void file_stat(const struct file *f, struct stat *st);
uint64_t file_size(const struct file *f);
/* Returns whether the file needs a writeback. */
bool file_pending(const struct file *f);
/* Returns whether the file has pending changes other than those of O_CREAT or O_TRUNC. */
bool file_has_data(const struct file *f);

/* Returns whether a pending truncation removes bytes that the store may still have. */
bool file_truncates_stored(const struct file *f);
/* Returns whether local changes truncate or overwrite bytes of the stored version. */
bool file_overwrites(const struct file *f);

/* Checks whether `uid` may write `bytes` bytes that give the file this `size`. On success the
 * file's dirty data is charged to `uid`. Returns -EFBIG if the size exceeds max_file=, or the
 * unsaved data STORE_SAVE_BYTES_MAX. Returns -ENOSPC if the change exceeds the user's share of
 * memory (budget.h). It also returns the errors of store_writable and store_admit_save, so that
 * write(2) fails early if close(2) certainly would.
 * A stall (store_is_stalled) may end before then, so it is no error here. */
int file_admit(struct file *f, struct store *s, uint32_t uid, uint64_t size, uint64_t bytes);

/* Reads up to `size` bytes at `offset` from a loaded file, including local changes. Returns the
 * number of bytes, which is 0 at the end of the file. */
ssize_t file_read_at(const struct file *f, struct mvcc *m, uint64_t offset, void *buffer,
		     size_t size);
enum write_position {
	AT_OFFSET, /* The bytes go to the offset *at. */
	AT_END     /* The bytes go to the end of the file, and *at receives their offset. */
};
/* Buffers a write by user `uid`. Returns -EFBIG if the buffer has too many separate ranges. */
int file_write_at(struct file *f, const void *data, size_t size, uint64_t *at,
		  enum write_position position, uint32_t uid);
/* Buffers a truncation by user `uid`. Returns -EFBIG if the buffer has too many ranges. */
int file_truncate(struct file *f, uint64_t size, uint32_t uid);
/* Copies the stored bytes into the write buffer, so that the next writeback replaces the whole
 * file. Reads are unaffected. Returns -EIO and changes nothing if those bytes cannot be read. */
int file_buffer_all(struct file *f, struct mvcc *m);
/* Clears set-group-ID. Call it before a user outside the file's group changes the content. */
void file_drop_setgid(struct file *f);
void file_set_attr(struct file *f, const struct attr_change *a);
/* Call this when the attribute change `a` is sent to the store directly, ahead of the pending
 * changes. It adjusts the pending attributes so that their writeback will not undo `a`. */
void file_override_attr(struct file *f, const struct attr_change *a);

/* Call this when a separate command has given the file the ctime `ctime_ns` in the store. It moves
 * the ctime of the file's uncommitted changes past that time, so that stat(2) shows the same ctime
 * before and after their writeback. The caller must not hold f->lock. */
void file_keep_ctime(struct file *f, int64_t ctime_ns);

/* Starts a writeback: moves all pending changes to the write buffer `sent`, which must be empty. */
void file_freeze(struct file *f);
/* Returns -ENOSPC if the file's growth by the writeback in flight now exceeds the writer's quota.
 * This second check is needed because file_admit ignores the dirty data of other open files. */
int file_admit_sent(const struct file *f, struct store *s);
/* Fills a write command with the changes of the writeback in flight (`sent`). The caller frees
 * c->write.ranges. The ranges point into f->sent, which stays valid until file_thaw or
 * file_writeback_done. */
void file_command(const struct file *f, struct command *c);
/* Ends a failed writeback: its changes (`sent`) become pending again, with later writes on top of
 * them. */
void file_thaw(struct file *f);
/* Makes the changes in `sent` pending again, after the cluster has stored them without showing them
 * yet (a held save). Unlike file_thaw, it retains all attribute changes. */
void file_thaw_held(struct file *f);
/* These discard the pending changes, and those of a failed writeback (`sent`). Only
 * fs/writeback/writeback_drop.c calls them. */
void file_discard(struct file *f);
void file_discard_sent(struct file *f);
/* Switches the file to the version in `r`, and takes ownership of `r`. Local changes stay on top of
 * the new version. */
void file_switch_to(struct file *f, struct record *r);
/* Adopts the attributes of the newer record `r`, but retains the file's old content and size. */
void file_show_attr(struct file *f, const struct record *r);
/* Ends a successful writeback: switches the file to the resulting record `r`, and frees `sent`. */
void file_writeback_done(struct file *f, struct record *r);
/* Returns whether the later record `r` has the same content as the file's stored version. */
bool file_has_content_of(const struct file *f, const struct record *r);
/* Switches a loaded file to the record `newer`, if only attributes, names or appended bytes differ.
 * In that case it takes ownership of `newer` and returns FILE_TOOK_RECORD. Otherwise it returns 0,
 * or an error of mvcc_extends. */
int file_take_over(struct file *f, struct mvcc *m, struct record *newer);
#define FILE_TOOK_RECORD 1

/* Gets the newest record of a file or directory by its inode number. Returns -ENOENT if the inode
 * has no name any more. Any thread may call it. */
int file_newest_record(struct mvcc *m, uint64_t ino, struct record *r);

#endif
