/* Implements the reference-counted pins that keep compaction from deleting open file versions. The
 * pins are in a hash table with one mutex. A "superseded" version's blocks are charged to the
 * reader. A "revoked" pin protects nothing, and its reads fail. Releasing an "awaited" pin wakes
 * compaction. */
#include "store/machine/mvcc/pins.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/machine/mvcc/cost.h"

#include <stdlib.h>

struct pin {
	LIST_ENTRY(pin) link;
	struct pins *table;
	uint64_t ino;
	uint64_t main;
	uint64_t size;
	/* The bytes of overwritten or deleted file blocks that compaction must keep for this open
	 * file version. They count towards the quota of the user `uid`. */
	uint64_t charged;
	uint32_t uid;
	uint32_t count;
	bool awaited;
	atomic_bool gone;
};

void pins_init(struct pins *t, void (*released)(void *ctx), void *ctx)
{
	*t = (struct pins){.released = released, .ctx = ctx};
	pthread_mutex_init(&t->lock, NULL);
}

void pins_done(struct pins *t)
{
	usage_free(&t->usage);
	pthread_mutex_destroy(&t->lock);
}

static struct pin_list *pin_bucket(struct pins *t, uint64_t ino)
{
	return &t->buckets[(ino * UINT64_C(0x9e3779b97f4a7c15)) >> 54];
}

_Static_assert(PINS_BUCKETS == 1u << (64 - 54), "a bucket is ten bits of the hash");

struct pin *pins_acquire(struct pins *t, uint64_t ino, uint64_t main, uint64_t size)
{
	pthread_mutex_lock(&t->lock);
	struct pin_list *bucket = pin_bucket(t, ino);
	struct pin *h = LIST_FIRST(bucket);
	while (h && (h->ino != ino || h->main != main || pin_is_revoked(h)))
		h = LIST_NEXT(h, link);
	if (!h) {
		h = xmalloc(sizeof *h);
		*h = (struct pin){.table = t, .ino = ino, .main = main, .size = size};
		t->count++;
		LIST_INSERT_HEAD(bucket, h, link);
	}
	h->count++;
	pthread_mutex_unlock(&t->lock);
	return h;
}

void *pin_context(const struct pin *h)
{
	return h->table->ctx;
}

bool pins_any(const struct pins *t)
{
	return t->count > 0;
}

/* Sets the bytes that a pinned version counts towards the quota, and moves the charge to the user
 * `uid`. The caller holds the lock of the pin table. */
static void pin_charge(struct pin *h, uint32_t uid, uint64_t bytes)
{
	struct pins *t = h->table;
	usage_subtract(&t->usage, h->uid, h->charged);
	usage_add(&t->usage, uid, bytes);
	t->bytes += bytes - h->charged;
	h->uid = uid;
	h->charged = bytes;
}

/* Raises the pin's charge to the size of the replaced part: the whole file or its last block. */
static void pin_supersede(struct pin *h, uint32_t uid, enum pin_part part)
{
	ASSERT(h->count > 0);
	ASSERT(!pin_is_revoked(h) || h->charged == 0);
	uint64_t size = part == PIN_WHOLE ? h->size : h->size % MVCC_BLOCK_BYTES;
	uint64_t bytes = part == PIN_NOTHING || pin_is_revoked(h) ? 0 : cost_of_blocks(size);
	pin_charge(h, uid, bytes > h->charged ? bytes : h->charged);
}

static void pin_revoke(struct pin *h)
{
	pin_charge(h, h->uid, 0);
	atomic_store(&h->gone, true);
}

void pins_supersede(struct pins *t, uint64_t ino, enum pin_part part)
{
	pthread_mutex_lock(&t->lock);
	for (struct pin *h = LIST_FIRST(pin_bucket(t, ino)); h; h = LIST_NEXT(h, link))
		if (h->ino == ino)
			pin_supersede(h, h->uid, part);
	pthread_mutex_unlock(&t->lock);
}

void pin_assign(struct pin *h, uint32_t uid, enum pin_part part)
{
	pthread_mutex_lock(&h->table->lock);
	pin_supersede(h, uid, part);
	pthread_mutex_unlock(&h->table->lock);
}

uint64_t pins_bytes(const struct pins *t)
{
	return t->bytes;
}

uint64_t pins_bytes_of(struct pins *t, uint32_t uid)
{
	pthread_mutex_lock(&t->lock);
	uint64_t bytes = usage_of(&t->usage, uid);
	pthread_mutex_unlock(&t->lock);
	return bytes;
}

uint32_t pins_revoke(struct pins *t)
{
	pthread_mutex_lock(&t->lock);
	uint32_t uid = usage_largest_user(&t->usage);
	for (unsigned i = 0; uid != 0 && i < PINS_BUCKETS; i++)
		for (struct pin *h = LIST_FIRST(&t->buckets[i]); h; h = LIST_NEXT(h, link))
			if (h->uid == uid && h->charged > 0)
				pin_revoke(h);
	pthread_mutex_unlock(&t->lock);
	return uid;
}

void pins_revoke_if(struct pins *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main), void *ctx)
{
	pthread_mutex_lock(&t->lock);
	for (unsigned i = 0; i < PINS_BUCKETS; i++)
		for (struct pin *h = LIST_FIRST(&t->buckets[i]); h; h = LIST_NEXT(h, link))
			if (gone(ctx, h->ino, h->main))
				pin_revoke(h);
	pthread_mutex_unlock(&t->lock);
}

bool pin_is_revoked(const struct pin *h)
{
	return atomic_load(&h->gone);
}

void pin_release(struct pin *h)
{
	struct pins *t = h->table;
	bool awaited = false;
	pthread_mutex_lock(&t->lock);
	ASSERT(h->count > 0);
	if (--h->count == 0) {
		LIST_REMOVE(h, link);
		awaited = h->awaited;
		pin_charge(h, 0, 0);
		ASSERT(t->count > 0);
		t->count--;
		ASSERT(t->count > 0 || t->bytes == 0);
		free(h);
	}
	pthread_mutex_unlock(&t->lock);
	if (awaited)
		t->released(t->ctx);
}

bool pins_between(struct pins *t, uint64_t ino, uint64_t from, uint64_t end)
{
	bool pinned = false;
	pthread_mutex_lock(&t->lock);
	for (struct pin *h = LIST_FIRST(pin_bucket(t, ino)); h && !pinned; h = LIST_NEXT(h, link))
		pinned = h->ino == ino && h->main >= from && h->main < end && !pin_is_revoked(h);
	pthread_mutex_unlock(&t->lock);
	return pinned;
}

bool pins_await(struct pins *t, uint64_t ino)
{
	bool some = false;
	pthread_mutex_lock(&t->lock);
	for (struct pin *h = LIST_FIRST(pin_bucket(t, ino)); h; h = LIST_NEXT(h, link))
		if (h->ino == ino)
			some = h->awaited = true;
	pthread_mutex_unlock(&t->lock);
	return some;
}

uint64_t *pins_before(struct pins *t, uint64_t end, size_t *count)
{
	pthread_mutex_lock(&t->lock);
	uint64_t *inodes = xcalloc(t->count + 1, sizeof *inodes);
	*count = 0;
	for (unsigned i = 0; i < PINS_BUCKETS; i++)
		for (struct pin *h = LIST_FIRST(&t->buckets[i]); h; h = LIST_NEXT(h, link))
			if (h->main < end && !pin_is_revoked(h))
				inodes[(*count)++] = h->ino;
	pthread_mutex_unlock(&t->lock);
	return inodes;
}

size_t pins_await_before(struct pins *t, uint64_t ino, uint64_t end)
{
	size_t count = 0;
	pthread_mutex_lock(&t->lock);
	for (struct pin *h = LIST_FIRST(pin_bucket(t, ino)); h; h = LIST_NEXT(h, link)) {
		if (h->ino == ino && h->main < end && !pin_is_revoked(h)) {
			h->awaited = true;
			count++;
		}
	}
	pthread_mutex_unlock(&t->lock);
	return count;
}
