/* shared_table.h: a table of records in shared memory, which stays consistent even if its writer is
 * killed at any point.
 *
 * A record is found by its kind and index. Each change appends an entry, and then advances one word
 * that says where the entries end. The memory has two halves. When most entries of one half are
 * outdated, the others are copied to the second half, and the same word switches over.
 *
 * Any thread may call shared_table_put. It takes no lock but the table's own (fs/LOCKING.md). */
#ifndef TALLY_EXT_KEEP_MOUNT_SHARED_TABLE_H
#define TALLY_EXT_KEEP_MOUNT_SHARED_TABLE_H

#include "base/codec.h"

#include <pthread.h>
#include <stdatomic.h>

#define SHARED_TABLE_KINDS 9u
#define SHARED_TABLE_INDEXES (1u << 24)

struct shared_table {
	_Atomic uint64_t
		*head; /* This shared word has the current half, its end, and a checksum. */
	char *memory;
	size_t half_bytes;    /* The distance between the two halves. */
	size_t used_max;      /* The table overflows rather than use more of a half. */
	pthread_mutex_t lock; /* This lock guards the fields below. */
	bool sealed;
	unsigned half;
	size_t end;  /* The number of bytes that are used in the current half. */
	size_t live; /* The number of those bytes that are not outdated. */
	/* For each kind and index, the record's entry or NULL. */
	struct table_entry **entries[SHARED_TABLE_KINDS];
	uint32_t counts[SHARED_TABLE_KINDS]; /* The sizes of those arrays. */
};

/* Reads the table in `memory`, which is aligned to a page and has two halves. It is empty if *head
 * is 0. Returns -EBADMSG if it is damaged or has overflowed. Call shared_table_close in either
 * case. */
int shared_table_open(struct shared_table *t, _Atomic uint64_t *head, char *memory,
		      size_t half_bytes, size_t used_max);
void shared_table_close(struct shared_table *t);
/* Replaces a record. An empty value deletes it. */
void shared_table_put(struct shared_table *t, uint32_t kind, uint32_t index, struct span value);
/* Returns a record, or an empty span. The bytes are valid until the next put or trim. */
struct span shared_table_get(const struct shared_table *t, uint32_t kind, uint32_t index);
/* Gives the pages that no record needs back to the system. Any thread may call it. */
void shared_table_trim(struct shared_table *t);
/* Makes shared_table_put do nothing from now on. */
void shared_table_seal(struct shared_table *t);

#endif
