/* directory.h: open directories.
 *
 * A listing shows the names of one revision, chosen when reading begins. An open directory keeps
 * only that revision and its position, and reads the names from the store in parts. If compaction
 * removes the revision, a listing of the current tree continues at the newest revision, after the
 * same name. New files that are not committed yet are sorted among the stored names, so committing
 * one shifts no offset.
 *
 * A read at offset 0 begins a new listing, and seekdir(3) to the start looks just like
 * rewinddir(3). So each offset identifies its listing, and an open directory keeps earlier
 * listings. */
#ifndef TALLY_FS_OPS_DIRECTORY_H
#define TALLY_FS_OPS_DIRECTORY_H

#include "fs/fuse/request.h"

#include <sys/queue.h>

/* The bytes that an open directory is charged to its user's memory budget, besides the memory that
 * it points to. */
#define DIRECTORY_COST 1024u

/* A position among the names of a listing, without "." and "..". */
struct directory_position {
	size_t index;
	/* The name before this position. It is empty at the start of the listing. */
	struct writer after;
};

/* The names of a directory at one revision. */
struct directory_listing {
	/* The previous listing of the same open directory, or NULL. */
	struct directory_listing *older;
	/* Identifies the listing, and is part of each of its readdir offsets. */
	uint32_t number;
	struct writer key; /* The path of the directory at revision `rev`. */
	uint64_t rev;
	/* The revision of the directory's last change before the listing began. It is 0 for a past
	 * revision. */
	uint64_t changed;
	/* The positions at which the last read began and ended. Both are kept because the kernel
	 * may use only part of a READDIR reply, and then asks again from an earlier offset. */
	struct directory_position start, end;
	/* The directory's new files that were not in the store yet, sorted by name. */
	struct mvcc_list created;
	size_t created_bytes; /* The memory that `created` uses, in bytes. */
};

struct directory {
	uint64_t id;         /* The number by which the kernel knows the open directory. */
	struct inode *inode; /* The directory's inode. This struct holds a reference to it. */
	/* Links the list of all open directories, which has a lock of its own. */
	LIST_ENTRY(directory) link;
	uint32_t uid;         /* The user who opened the directory. */
	pid_t opener;         /* The thread that opened the directory. */
	pthread_mutex_t lock; /* Guards all fields below. */
	bool filled;
	/* The memory that this open directory counts against handles_budget. */
	struct budget_part part;
	/* The inode number of "..", or 0 for a directory of an old revision or a version list
	 * (NAME@). */
	uint64_t parent_ino;
	/* The newest listing, or NULL before the first read. */
	struct directory_listing *listing;
	/* The file's versions, if this directory is a version list (NAME@). */
	struct mvcc_version *versions;
	size_t versions_count;
};

/* Receives one directory entry; `next` is the offset after it. Returns false if the entry does not
 * fit. */
typedef bool directory_take(void *ctx, const char *name, const struct stat *st, off_t next);

/* Opens a directory. Returns NULL if the user's budget for open files is exhausted. */
struct directory *directory_open(struct fs *fs, struct inode *n, uint32_t uid, pid_t opener);
void directory_close(struct fs *fs, struct directory *d);
/* Creates fs->directories, the list of the open directories. */
void directories_init(struct fs *fs);
/* Closes the directories that got no RELEASEDIR before the unmount, and frees the list. */
void directories_free(struct fs *fs);
/* Prepares an attribute change of the directory rq->inode, and calls `next`. The kernel caches
 * directory names, so the call may have sent no LOOKUP. Except for the root, this passes a read
 * barrier and checks the names and permissions of the ancestors instead. FUSE can't distinguish
 * chmod(2) from fchmod(2), so a process that has the directory open never gets ESTALE. */
void directory_revalidate(struct request *rq, request_step *next);
/* Begins a new listing. Returns -ENOENT if the directory was removed, or -ENOMEM if the user's
 * budget for open files is exhausted. The caller holds d->lock. */
int directory_fill(struct fs *fs, struct directory *d);
/* Returns whether a READDIR at this offset is cheap. From a distant offset, it must first count
 * the directory's names up to there. The caller holds d->lock. */
bool directory_is_near(const struct directory *d, off_t offset);
/* Passes the entries from `offset` on to `take`, with "." and ".." first. The caller holds
 * d->lock. */
int directory_read(struct fs *fs, struct directory *d, off_t offset, directory_take *take,
		   void *ctx);

/* Returns the first open directory, or NULL. It takes no lock, like handles_first. */
struct directory *directories_first(struct fs *fs);

#endif
