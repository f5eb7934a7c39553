/* Implements the reference-counted pins on file versions, as a hash table with one mutex. */
#include "store/mvcc/holds.h"

#include "store/mvcc/cost.h"

#include <assert.h>
#include <stdlib.h>

struct hold {
	struct hold *next;
	struct holds *table;
	uint64_t ino;
	uint64_t main;
	uint64_t size;
	uint64_t charged; /* The number of bytes that this pin charges to the user `uid`. */
	uint32_t uid;
	uint32_t count;
	bool awaited;
	atomic_bool gone;
};

void holds_init(struct holds *t, void (*released)(void *ctx), void *ctx)
{
	*t = (struct holds){.released = released, .ctx = ctx};
	pthread_mutex_init(&t->lock, NULL);
}

void holds_done(struct holds *t)
{
	usage_free(&t->usage);
	pthread_mutex_destroy(&t->lock);
}

static struct hold **bucket_of(struct holds *t, uint64_t ino)
{
	return &t->buckets[(ino * UINT64_C(0x9e3779b97f4a7c15)) >> 54];
}

_Static_assert(HOLDS_BUCKETS == 1u << (64 - 54), "a bucket is ten bits of the hash");

struct hold *holds_take(struct holds *t, uint64_t ino, uint64_t main, uint64_t size)
{
	pthread_mutex_lock(&t->lock);
	struct hold **bucket = bucket_of(t, ino);
	struct hold *h = *bucket;
	while (h && (h->ino != ino || h->main != main || hold_is_gone(h)))
		h = h->next;
	if (!h) {
		h = malloc(sizeof *h);
		if (!h)
			abort();
		*h = (struct hold){
			.next = *bucket, .table = t, .ino = ino, .main = main, .size = size};
		t->count++;
		*bucket = h;
	}
	h->count++;
	pthread_mutex_unlock(&t->lock);
	return h;
}

void *hold_context(const struct hold *h)
{
	return h->table->ctx;
}

bool holds_any(const struct holds *t)
{
	return t->count > 0;
}

/* Replaces the charge of a pin with `bytes` for the user `uid`. The caller holds the table's lock,
 * as for the next two functions. */
static void hold_charge(struct hold *h, uint32_t uid, uint64_t bytes)
{
	struct holds *t = h->table;
	usage_subtract(&t->usage, h->uid, h->charged);
	usage_add(&t->usage, uid, bytes);
	t->bytes += bytes - h->charged;
	h->uid = uid;
	h->charged = bytes;
}

static void hold_outdate(struct hold *h, uint32_t uid, enum hold_part part)
{
	uint64_t size = part == HOLD_WHOLE ? h->size : h->size % MVCC_BLOCK_BYTES;
	uint64_t bytes = part == HOLD_NOTHING || hold_is_gone(h) ? 0 : cost_of_blocks(size);
	hold_charge(h, uid, bytes > h->charged ? bytes : h->charged);
}

static void hold_revoke(struct hold *h)
{
	hold_charge(h, h->uid, 0);
	atomic_store(&h->gone, true);
}

void holds_outdate(struct holds *t, uint64_t ino, enum hold_part part)
{
	pthread_mutex_lock(&t->lock);
	for (struct hold *h = *bucket_of(t, ino); h; h = h->next)
		if (h->ino == ino)
			hold_outdate(h, h->uid, part);
	pthread_mutex_unlock(&t->lock);
}

void hold_assign(struct hold *h, uint32_t uid, enum hold_part part)
{
	pthread_mutex_lock(&h->table->lock);
	hold_outdate(h, uid, part);
	pthread_mutex_unlock(&h->table->lock);
}

uint64_t holds_bytes(const struct holds *t)
{
	return t->bytes;
}

uint64_t holds_bytes_of(struct holds *t, uint32_t uid)
{
	pthread_mutex_lock(&t->lock);
	uint64_t bytes = usage_of(&t->usage, uid);
	pthread_mutex_unlock(&t->lock);
	return bytes;
}

uint32_t holds_revoke(struct holds *t)
{
	pthread_mutex_lock(&t->lock);
	uint32_t uid = usage_largest_user(&t->usage);
	for (unsigned i = 0; uid != 0 && i < HOLDS_BUCKETS; i++)
		for (struct hold *h = t->buckets[i]; h; h = h->next)
			if (h->uid == uid && h->charged > 0)
				hold_revoke(h);
	pthread_mutex_unlock(&t->lock);
	return uid;
}

void holds_judge(struct holds *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main), void *ctx)
{
	pthread_mutex_lock(&t->lock);
	for (unsigned i = 0; i < HOLDS_BUCKETS; i++)
		for (struct hold *h = t->buckets[i]; h; h = h->next)
			if (gone(ctx, h->ino, h->main))
				hold_revoke(h);
	pthread_mutex_unlock(&t->lock);
}

bool hold_is_gone(const struct hold *h)
{
	return atomic_load(&h->gone);
}

void hold_release(struct hold *h)
{
	struct holds *t = h->table;
	bool awaited = false;
	pthread_mutex_lock(&t->lock);
	assert(h->count > 0);
	if (--h->count == 0) {
		struct hold **at = bucket_of(t, h->ino);
		while (*at != h)
			at = &(*at)->next;
		*at = h->next;
		awaited = h->awaited;
		hold_charge(h, 0, 0);
		t->count--;
		free(h);
	}
	pthread_mutex_unlock(&t->lock);
	if (awaited)
		t->released(t->ctx);
}

bool holds_between(struct holds *t, uint64_t ino, uint64_t from, uint64_t end)
{
	bool held = false;
	pthread_mutex_lock(&t->lock);
	for (const struct hold *h = *bucket_of(t, ino); h && !held; h = h->next)
		held = h->ino == ino && h->main >= from && h->main < end && !hold_is_gone(h);
	pthread_mutex_unlock(&t->lock);
	return held;
}

bool holds_await(struct holds *t, uint64_t ino)
{
	bool some = false;
	pthread_mutex_lock(&t->lock);
	for (struct hold *h = *bucket_of(t, ino); h; h = h->next) {
		if (h->ino == ino)
			some = h->awaited = true;
	}
	pthread_mutex_unlock(&t->lock);
	return some;
}
