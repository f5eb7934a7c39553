/* aliases.h: the inode numbers that files show on this mount in place of those in the store.
 *
 * A file normally shows its inode number in the store as st_ino. It gets an alias when another
 * machine rewrites it while a reader here keeps the old content (fs/writeback/renumber.h). The
 * alias outlives the file's inodes, so that the number does not change back when the kernel forgets
 * them.
 *
 * The store's numbers count up from 1, and aliases count down from 2^32 - 1, because a larger
 * number gives EOVERFLOW to 32-bit programs without large file support. Once either has reached
 * 2^31, aliases count down from 2^63 - 1 instead.
 *
 * The table remembers ALIASES_MAX files, and then forgets the one that was renumbered least
 * recently. That is harmless, because a file that still needs an alias gets a new one.
 *
 * Any thread may call these functions. The table's mutex is a leaf. */
#ifndef TALLY_FS_INODE_ALIASES_H
#define TALLY_FS_INODE_ALIASES_H

#include "base/hash_table.h"

#include <pthread.h>
#include <stdatomic.h>

#define ALIASES_MAX 65536u

struct alias {
	uint64_t st_ino;
	/* The versions of the file from this revision on show `st_ino`. It is 0 for a file that has
	 * no alias. */
	uint64_t since;
};

struct aliases {
	pthread_mutex_t lock;
	struct hash_table by_ino;
	TAILQ_HEAD(, alias_entry) by_age; /* The oldest entry comes first. */
	/* Reading these two needs no lock. */
	_Atomic uint64_t issued; /* The number of aliases so far. */
	atomic_bool wide;        /* True once aliases have 63 bits. */
};

void aliases_init(struct aliases *t);
void aliases_done(struct aliases *t);

/* Returns the file's current alias. If it has none, st_ino is `ino`. */
struct alias aliases_get(struct aliases *t, uint64_t ino);
/* Returns the st_ino for a new inode of this version of the file. A version that is older than the
 * current alias gets a number of its own. */
uint64_t aliases_number_for(struct aliases *t, uint64_t ino, uint64_t version);
/* Gives the file a new alias for its versions from `since` on, unless it has one for those. */
void aliases_renew(struct aliases *t, uint64_t ino, uint64_t since);
/* Takes over the alias that an inode of an earlier daemon shows, with its version as `since`. The
 * inodes may come in any order: the latest alias wins, from the earliest version that shows it. */
void aliases_restore(struct aliases *t, uint64_t ino, struct alias shown);

#endif
