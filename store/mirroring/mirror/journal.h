/* journal.h: the file DATA/journal, which holds the revisions that a mirror is about to apply.
 *
 * The journal is synced before a revision becomes visible, and emptied once the store is durable.
 * So a crash never takes back what a reader has seen. A revision of any size also waits here until
 * it has arrived in full, and not in memory.
 *
 * One thread owns the journal. Errors are negative errnos. */
#ifndef TALLY_STORE_MIRRORING_MIRROR_JOURNAL_H
#define TALLY_STORE_MIRRORING_MIRROR_JOURNAL_H

#include "base/codec.h"

struct journal {
	int fd;
	uint64_t size;
	uint32_t crc; /* The checksum of all frames so far. */
	bool sealed;  /* True if the journal ends with whole revisions, and is durable. */
};

/* Opens or creates the journal. A sealed journal is kept, and any other is emptied. */
int journal_open(struct journal *j, const char *data);
void journal_close(struct journal *j);
/* Adds the items of one answer to a journal that is not sealed. `last` seals the journal. After an
 * error, call journal_clear unless `size` is still 0. */
int journal_append(struct journal *j, struct span items, bool last);
/* Calls `fn` for the items of each journal_append, in order, until it returns an error. */
int journal_each(const struct journal *j, int (*fn)(void *ctx, struct span items), void *ctx);
/* Empties the journal. Without `sync`, a power cut may bring the old content back. */
int journal_clear(struct journal *j, bool sync);

#endif
