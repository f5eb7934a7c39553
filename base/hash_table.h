/* hash_table.h: an intrusive hash table with chaining, and keyed hash functions for it.
 *
 * An entry is a struct of the caller that embeds a struct hash_link. The table knows only the hash
 * of each entry, and several entries may have the same one. So the caller compares the keys:
 *
 *	struct user *u = HASH_FIRST(&users, hash_bytes(name), struct user, link);
 *	while (u && !span_equal(u->name, name))
 *		u = HASH_NEXT(u, link);
 *
 * The hash functions use a random secret, so nobody can choose keys that collide. Each process has
 * its own secret. Therefore a hash must never be stored, sent, or used to order anything. For the
 * same reason there is no way to iterate over a table: the order would differ between members, and
 * between two runs of one simulator seed. To visit all entries, keep them in an array or a list.
 *
 * The caller owns the entries, and does the locking. Lookups change nothing, so they may run
 * concurrently. The process aborts if memory runs out. */
#ifndef TALLY_BASE_HASH_TABLE_H
#define TALLY_BASE_HASH_TABLE_H

#include "base/codec.h"

#include <sys/queue.h>

/* A link starts zeroed. Its entry must not move while it is in a table. */
struct hash_link {
	LIST_ENTRY(hash_link) chain;
	uint64_t hash;
};

LIST_HEAD(hash_bucket, hash_link);

/* A zeroed table is empty and ready for use. The struct may be moved to another address. */
struct hash_table {
	struct hash_bucket *buckets;
	size_t buckets_count; /* The number of buckets, which is 0 or a power of two. */
	size_t count;         /* The number of entries. Callers may read it. */
};

/* Returns the SipHash-2-4 of a key. Any thread may call it. Early in a boot, the first call of this
 * or the next function waits until the kernel has gathered entropy. */
uint64_t hash_bytes(struct span key);
/* Returns the hash of a number that tallyfs assigns, such as an inode number. It is faster than
 * hash_bytes, but not cryptographic. Different numbers have different hashes. */
uint64_t hash_number(uint64_t number);

/* Adds an entry that is in no table, in amortized constant time. */
void hash_table_add(struct hash_table *t, struct hash_link *link, uint64_t hash);
/* Removes an entry that is in this table, in constant time. The table does not shrink. */
void hash_table_remove(struct hash_table *t, struct hash_link *link);
/* Frees the buckets, and leaves an empty table. It does not touch the entries, which may have been
 * freed already. Zero the link of a remaining entry before you use it again. */
void hash_table_free(struct hash_table *t);

/* Returns the newest entry with this hash, or NULL. `field` names the link in `type`. */
#define HASH_FIRST(table, hash, type, field)                                                       \
	((type *)hash_table_first(table, hash, offsetof(type, field)))
/* Returns the next older entry with the same hash as `entry`, or NULL. */
#define HASH_NEXT(entry, field)                                                                    \
	((__typeof__(entry))hash_link_next(&(entry)->field, offsetof(__typeof__(*(entry)), field)))

/* These functions implement the two macros. `offset` is that of the link in its entry. */
void *hash_table_first(const struct hash_table *t, uint64_t hash, size_t offset);
void *hash_link_next(const struct hash_link *link, size_t offset);

static inline bool hash_link_in_table(const struct hash_link *link)
{
	return link->chain.le_prev != NULL;
}

#endif
