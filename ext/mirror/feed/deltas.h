/* deltas.h: sends a block as its difference from a file that the mirror has, and unpacks it there.
 *
 * That file is the base. It is inside the mirror's paths, in the revision before the block's own.
 * Each block is compared with the base's block of the same number. ../README.md explains which file
 * becomes the base, and why. */
#ifndef TALLY_EXT_MIRROR_FEED_DELTAS_H
#define TALLY_EXT_MIRROR_FEED_DELTAS_H

#include "ext/mirror/feed/item.h"

/* A page has at most this many deltas, so they unpack to at most 8 MiB. */
#define DELTAS_PER_PAGE_MAX 256u

/* Remembers recent deltas and bases, so that many mirrors cost little more than one. A cache
 * belongs to one store and one thread, and takes at most about 8 MiB. */
struct delta_cache;

struct delta_cache *delta_cache_new(void);
/* Frees a cache, which may be NULL. */
void delta_cache_free(struct delta_cache *c);

/* The state of making the deltas of one page. Set the first three fields, and zero the others. */
struct deltas {
	struct mvcc *m;
	const struct mirror_paths *paths;
	struct delta_cache *cache; /* If this is NULL, no deltas are made. */
	unsigned count;            /* The number of deltas in the page. */
	unsigned search_work;

	/* The state of the current file. */
	bool begun;
	struct record base; /* A zeroed record if the file's further blocks go in full. */
};

/* Appends a block of `file` to `items` as an ITEM_DELTA. Returns false if the caller must send the
 * block in full instead, also after an error of the store. */
bool deltas_add(struct deltas *d, const struct record *file, uint32_t block, struct writer *items);
/* Call this function after the last deltas_add for each file. */
void deltas_end_file(struct deltas *d);

/* Unpacks an ITEM_DELTA with the current revision of a mirror's store, and returns the size of the
 * block. Returns FEED_DATA_MISMATCH if the base is missing or damaged, or the result has another
 * checksum than the item. The item need not be trusted. Any thread may call this function. */
ssize_t deltas_unpack(struct mvcc *m, const struct item *delta, uint8_t out[MVCC_BLOCK_BYTES]);

#endif
