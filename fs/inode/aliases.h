/* aliases.h: the inode numbers that files show on this mount in place of those in the store.
 *
 * A file normally shows its inode number in the store as st_ino. It gets an alias when another
 * machine rewrites it while a reader here keeps the old content (fs/sync/renumber.h). The alias
 * outlives the file's inodes, so that the number does not change back when the kernel forgets them.
 *
 * The table remembers ALIASES_MAX files, and then forgets the one that was renumbered least
 * recently. That is harmless, because a file that still needs an alias gets it again.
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
	atomic_bool used;                 /* True once there is an entry. It needs no lock. */
};

void aliases_init(struct aliases *t);
void aliases_done(struct aliases *t);

/* Returns the alias for the content that the file `ino` got at revision `rewritten`. It differs
 * from all inode numbers in the store, and from those of old revisions (attr_ino). */
struct alias alias_of(uint64_t ino, uint64_t rewritten);
bool st_ino_is_alias(uint64_t st_ino);

/* Returns the file's current alias. If it has none, st_ino is `ino`. */
struct alias aliases_get(struct aliases *t, uint64_t ino);
/* Gives the file this alias, unless it has a later one. If it has the same number already, the
 * earlier `since` is kept, so a restarted daemon can add its inodes' numbers in any order. */
void aliases_set(struct aliases *t, uint64_t ino, struct alias alias);

#endif
