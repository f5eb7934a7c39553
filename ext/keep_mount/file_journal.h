/* file_journal.h: the journal of a file's uncommitted changes, in the keeper's memory.
 *
 * A journal records effects: each write, append and truncation, and after them the file's pending
 * attributes. Before a command carries content to the cluster, the journal gets a checkpoint. The
 * next daemon looks for each checkpoint in the store's history, and replays only what follows the
 * last one that it finds (replay.c). So it sends no bytes twice.
 *
 * The file's record in the table names its journal. The caller of each function holds the file's
 * lock, or is the only thread. Private to ext/keep_mount. */
#ifndef TALLY_EXT_KEEP_MOUNT_FILE_JOURNAL_H
#define TALLY_EXT_KEEP_MOUNT_FILE_JOURNAL_H

#include "ext/keep_mount/internal.h"

struct file_journal {
	struct shared_log log;
	uint32_t rewritten_size; /* The size of the log after its last rewrite. */
	/* The numbers (from 1) of the newest checkpoint, that of the command in flight, and that of
	 * the held save (fs/writeback/held_save.h). Each is 0 if there is none. */
	uint64_t newest, sent, held;
	uint64_t holder; /* After a replay, the `holder` of the committed checkpoint, or 0. */
};

/* A checkpoint identifies a writeback in the store's history by the timestamps that it sets. */
struct checkpoint {
	uint64_t number;
	uint64_t held;     /* The one earlier checkpoint that may still be committed, or 0. */
	uint64_t revision; /* The command's revision comes after this one. */
	uint64_t size;     /* The size of the file with the command's changes. */
	uint64_t dir;      /* The inode number of a new file's directory, or 0. */
	uint64_t holder;   /* The id of the handle whose held save replaces all content, or 0. */
	int64_t ctime_ns;
	int64_t mtime_ns;        /* This is 0 if the command sets no mtime. */
	struct attr_change attr; /* The pending attributes that the command carries. */
};

#define JOURNAL_CHECKPOINTS_MAX 2u

/* This struct holds a decoded journal. Each checkpoint ends the part with the same index, and one
 * more part follows. */
struct file_journal_content {
	struct writer bytes;
	struct write_buffer parts[JOURNAL_CHECKPOINTS_MAX + 1];
	struct checkpoint checkpoints[JOURNAL_CHECKPOINTS_MAX];
	uint32_t checkpoints_count;
	struct span state;   /* The last record of kept_changes_fields. It points into `bytes`. */
	uint64_t written_by; /* The kernel's id of the last WRITE that is in the journal, or 0. */
};

/* Decodes content->bytes into the other fields, which are zeroed. Returns false if the bytes are
 * invalid. Call file_journal_content_done in either case. */
bool file_journal_decode(struct file_journal_content *content);
/* Merges part `index` with the next one, and removes the checkpoint between them. Returns false if
 * no buffer can hold both. */
bool file_journal_merge(struct file_journal_content *content, uint32_t index);
/* Removes the parts up to `index`, with their checkpoints. */
void file_journal_skip(struct file_journal_content *content, uint32_t index);
void file_journal_content_done(struct file_journal_content *content);

/* The next three functions append, and create the journal if the file has none. The next daemon
 * sees the records only after file_journal_commit. */
void file_journal_edit(struct fs *fs, struct inode *n, const struct file_edit *edit);
/* Appends the timestamps that the command `c` will give the file. Call it before `c` is sent. */
void file_journal_checkpoint(struct fs *fs, struct inode *n, const struct command *c);
/* Appends the file's STATE, and commits the journal. `written_by` is the id of a WRITE, or 0. */
void file_journal_commit(struct fs *fs, struct inode *n, uint64_t written_by);
/* Returns whether the journal has twice the size that the file's buffers need. */
bool file_journal_is_bloated(const struct inode *n);

enum file_journal_rewrite {
	JOURNAL_COMPACT,      /* The new journal has the same content. */
	JOURNAL_AFTER_SENT,   /* The new journal starts after the checkpoint `sent`. */
	JOURNAL_WITHOUT_LAST, /* The new journal ends at the last checkpoint. */
	JOURNAL_FROM_BUFFER   /* The new journal has the pending changes, and no checkpoint. */
};
/* Replaces the file's journal with a compacted, committed one, whose content `how` selects. Returns
 * the old log, which the caller frees once the file's record names the new one. */
struct shared_log file_journal_rewrite(struct fs *fs, struct inode *n,
				       enum file_journal_rewrite how);
/* Detaches the file's journal, if any, and returns its log as file_journal_rewrite does. */
struct shared_log file_journal_remove(struct fs *fs, struct inode *n);

/* Loads the changes that the cluster lacks into the buffer of a restored file (replay.c). Returns
 * -EBADMSG if the journal is damaged, and -ETIMEDOUT if the history does not show which changes
 * were committed. The buffer then has all changes. */
int file_journal_replay(struct fs *fs, struct inode *n, uint32_t first_block);

#endif
