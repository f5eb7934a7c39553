/* Implements hash_table.h. A table doubles its buckets when it has as many entries as buckets. */
#include "base/hash_table.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#define BUCKETS_MIN 16u

static pthread_once_t secret_once = PTHREAD_ONCE_INIT;
static struct {
	uint8_t for_bytes[crypto_shorthash_KEYBYTES];
	uint64_t for_numbers;
} secret;

/* The secret comes from libsodium, not from random.h, whose numbers the simulator draws from its
 * seed. Only the first run in a process would draw the secret, so a second run would differ. */
static void secret_draw(void)
{
	if (sodium_init() < 0)
		abort_because("cannot initialize libsodium");
	randombytes_buf(&secret, sizeof(secret));
}

uint64_t hash_bytes(struct span key)
{
	uint64_t hash;

	pthread_once(&secret_once, secret_draw);
	crypto_shorthash((uint8_t *)&hash, key.size ? key.data : "", key.size, secret.for_bytes);
	return hash;
}

/* This is the finalizer of SplitMix64. Each of its steps is reversible. */
uint64_t hash_number(uint64_t number)
{
	pthread_once(&secret_once, secret_draw);
	uint64_t hash = number ^ secret.for_numbers;
	hash = (hash ^ hash >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	hash = (hash ^ hash >> 27) * UINT64_C(0x94d049bb133111eb);
	return hash ^ hash >> 31;
}

static struct hash_bucket *hash_bucket_of(const struct hash_table *t, uint64_t hash)
{
	return &t->buckets[hash & (t->buckets_count - 1)];
}

/* Doubles the buckets. The next hash bit splits each chain in two, preserving its order. */
static void hash_table_grow(struct hash_table *t)
{
	const struct hash_table old = *t;

	t->buckets_count = old.buckets_count ? 2 * old.buckets_count : BUCKETS_MIN;
	t->buckets = xcalloc(t->buckets_count, sizeof(*t->buckets));
	for (size_t i = 0; i < old.buckets_count; i++) {
		struct hash_link *tails[2] = {NULL, NULL}, *next;
		for (struct hash_link *link = LIST_FIRST(&old.buckets[i]); link; link = next) {
			struct hash_link **tail = &tails[(link->hash & old.buckets_count) != 0];
			next = LIST_NEXT(link, chain);
			if (*tail)
				LIST_INSERT_AFTER(*tail, link, chain);
			else
				LIST_INSERT_HEAD(hash_bucket_of(t, link->hash), link, chain);
			*tail = link;
		}
	}
	free(old.buckets);
}

void hash_table_add(struct hash_table *t, struct hash_link *link, uint64_t hash)
{
	ASSERT(!hash_link_in_table(link));
	if (t->count == t->buckets_count)
		hash_table_grow(t);
	link->hash = hash;
	LIST_INSERT_HEAD(hash_bucket_of(t, hash), link, chain);
	t->count++;
}

void hash_table_remove(struct hash_table *t, struct hash_link *link)
{
	ASSERT(hash_link_in_table(link));
	ASSERT(t->count > 0);
	LIST_REMOVE(link, chain);
	*link = (struct hash_link){0};
	t->count--;
}

void hash_table_free(struct hash_table *t)
{
	free(t->buckets);
	*t = (struct hash_table){0};
}

/* Returns the first entry with this hash in the chain that starts at `link`, or NULL. */
static void *hash_chain_find(struct hash_link *link, uint64_t hash, size_t offset)
{
	while (link && link->hash != hash)
		link = LIST_NEXT(link, chain);
	return link ? (char *)link - offset : NULL;
}

void *hash_table_first(const struct hash_table *t, uint64_t hash, size_t offset)
{
	return t->count ? hash_chain_find(LIST_FIRST(hash_bucket_of(t, hash)), hash, offset) : NULL;
}

void *hash_link_next(const struct hash_link *link, size_t offset)
{
	return hash_chain_find(LIST_NEXT(link, chain), link->hash, offset);
}
