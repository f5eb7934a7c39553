/* directory.h: open directories.
 *
 * A listing shows the names of one revision, chosen when reading begins. An open directory keeps
 * only that revision and its position, and reads the names from the store in parts. If compaction
 * removes the revision of a live directory, the listing goes on in the present after the same
 * name. Files that are not published yet stand in order among the stored names, so publishing one
 * moves no position.
 *
 * A read at offset 0 begins a new listing, and seekdir(3) to the start looks just like
 * rewinddir(3). So an offset names its listing, and an open directory keeps earlier listings. */
#ifndef TALLY_FS_OPS_DIRECTORY_H
#define TALLY_FS_OPS_DIRECTORY_H

#include "fs/fuse/request.h"

/* What an open directory costs its user, besides the memory of what it points to. */
#define DIRECTORY_COST 1024u

/* A position among the names of a listing, without "." and "..". */
struct directory_place {
	size_t index;
	struct writer after; /* the name before it; empty at the first one */
};

/* The names of a live or past directory at one revision. */
struct directory_listing {
	/* The open directory had this listing before, unless it is NULL. */
	struct directory_listing *older;
	uint32_t number;   /* The offsets of the listing contain this number. */
	struct writer key; /* The directory has this key at `rev`. */
	uint64_t rev;
	/* A live directory had last changed in this revision when the listing began. */
	uint64_t changed;
	/* Where the last read began and ended. The kernel may take only a part of an answer. */
	struct directory_place start, end;
	struct mvcc_list created; /* files in it that were not in the store yet, sorted */
	size_t created_bytes;     /* `created` takes this much memory. */
};

struct directory {
	struct inode *inode;    /* held */
	struct directory *next; /* of all that are open, under fs->open_lock */
	struct directory **at;
	uint32_t uid;         /* the user who opened it */
	pthread_mutex_t lock; /* over what follows */
	bool filled;
	struct budget_part part; /* of fs->open_budget */
	uint64_t parent_ino;     /* of "..", in the live tree; else 0 */
	/* This is the newest listing; NULL before the first read. */
	struct directory_listing *listing;
	struct mvcc_version *versions; /* of NAME@ */
	size_t versions_count;
};

/* Takes an entry; `next` is the position after it. Returns false if the entry does not fit. */
typedef bool directory_take(void *ctx, const char *name, const struct stat *st, off_t next);

/* Returns NULL if the user has too much open. */
struct directory *directory_open(struct fs *fs, struct inode *n, uint32_t uid);
void directory_close(struct fs *fs, struct directory *d);
/* The end of the file system: those whose RELEASEDIR the kernel did not send any more. No other
 * thread is left. */
void directories_drop(struct fs *fs);
/* Begins a listing (anew). -ENOENT: the directory was removed. -ENOMEM: its user has too much open.
 * d->lock is held. */
int directory_fill(struct fs *fs, struct directory *d);
/* Can a read begin at this position without going over many names first? d->lock is held. */
bool directory_is_near(const struct directory *d, off_t offset);
/* Gives the entries from `offset` on, "." and ".." first. d->lock is held. */
int directory_read(struct fs *fs, struct directory *d, off_t offset, directory_take *take,
		   void *ctx);

static inline struct directory *directory_of(const struct fuse_file_info *file)
{
	return (struct directory *)(uintptr_t)file->fh;
}

#endif
