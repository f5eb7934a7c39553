/* index.h: a hash table of structs that embed a struct index_link.
 *
 * A key is known only by its SipHash under a random secret. So an attacker can't choose keys that
 * collide, and keys with equal hashes count as equal. The caller serializes all calls. */
#ifndef TALLY_STORE_MIRRORING_FLEET_INDEX_H
#define TALLY_STORE_MIRRORING_FLEET_INDEX_H

#include "base/codec.h"

struct index_link {
	struct index_link *next;
	uint64_t hash;
};

struct fleet_index {
	uint8_t secret[16];
	struct index_link **buckets;
	size_t buckets_count; /* The number of buckets, which is a power of two. */
	size_t count;
};

void fleet_index_init(struct fleet_index *x);
/* Frees the buckets. Each link must have been removed. */
void fleet_index_done(struct fleet_index *x);
uint64_t fleet_index_hash(const struct fleet_index *x, struct span key);
/* Returns the link with this hash, or NULL. */
struct index_link *fleet_index_find(const struct fleet_index *x, uint64_t hash);
/* Adds a link under a hash that the index does not have yet. */
void fleet_index_add(struct fleet_index *x, struct index_link *link, uint64_t hash);
void fleet_index_remove(struct fleet_index *x, struct index_link *link);

#endif
