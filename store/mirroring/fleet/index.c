/* A chained hash table. It doubles its number of buckets when it has as many entries as buckets. */
#include "store/mirroring/fleet/index.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <sodium.h>
#include <stdlib.h>

#define BUCKETS_FIRST 16u

static struct index_link **index_bucket(const struct fleet_index *x, uint64_t hash)
{
	return &x->buckets[hash & (x->buckets_count - 1)];
}

static void index_push(struct fleet_index *x, struct index_link *link)
{
	link->next = *index_bucket(x, link->hash);
	*index_bucket(x, link->hash) = link;
}

static void index_resize(struct fleet_index *x, size_t buckets_count)
{
	const struct fleet_index old = *x;

	x->buckets = xcalloc(buckets_count, sizeof(*x->buckets));
	x->buckets_count = buckets_count;
	for (size_t i = 0; i < old.buckets_count; i++) {
		for (struct index_link *link = old.buckets[i], *next; link; link = next) {
			next = link->next;
			index_push(x, link);
		}
	}
	free(old.buckets);
}

void fleet_index_init(struct fleet_index *x)
{
	_Static_assert(sizeof(x->secret) == crypto_shorthash_KEYBYTES, "the size of SipHash's key");
	*x = (struct fleet_index){0};
	if (sodium_init() < 0)
		abort_because("libsodium cannot start");
	crypto_shorthash_keygen(x->secret);
	index_resize(x, BUCKETS_FIRST);
}

void fleet_index_done(struct fleet_index *x)
{
	ASSERT(x->count == 0);
	free(x->buckets);
}

uint64_t fleet_index_hash(const struct fleet_index *x, struct span key)
{
	uint64_t hash;

	crypto_shorthash((uint8_t *)&hash, key.data, key.size, x->secret);
	return hash;
}

struct index_link *fleet_index_find(const struct fleet_index *x, uint64_t hash)
{
	struct index_link *link = *index_bucket(x, hash);

	while (link && link->hash != hash)
		link = link->next;
	return link;
}

void fleet_index_add(struct fleet_index *x, struct index_link *link, uint64_t hash)
{
	ASSERT(!fleet_index_find(x, hash));
	if (++x->count > x->buckets_count)
		index_resize(x, 2 * x->buckets_count);
	link->hash = hash;
	index_push(x, link);
}

void fleet_index_remove(struct fleet_index *x, struct index_link *link)
{
	struct index_link **at = index_bucket(x, link->hash);

	ASSERT(fleet_index_find(x, link->hash) == link);
	while (*at != link)
		at = &(*at)->next;
	*at = link->next;
	x->count--;
}
