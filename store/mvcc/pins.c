/* Implements the reference-counted pins that keep compaction from deleting open file versions. The
 * pins are in a hash table with one mutex. A "superseded" version's blocks are charged to the
 * reader. A "revoked" pin protects nothing, and its reads fail. Releasing an "awaited" pin wakes
 * compaction. */
#include "store/mvcc/pins.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/cost.h"

#include <stdlib.h>

struct pin {
	LIST_ENTRY(pin) link;
	struct pins *table;
	uint64_t ino;
	uint64_t main; /* The revision of the pinned version. */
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
	struct pin *pin = LIST_FIRST(bucket);
	while (pin && (pin->ino != ino || pin->main != main || pin_is_revoked(pin)))
		pin = LIST_NEXT(pin, link);
	if (!pin) {
		pin = xmalloc(sizeof *pin);
		*pin = (struct pin){.table = t, .ino = ino, .main = main, .size = size};
		t->count++;
		LIST_INSERT_HEAD(bucket, pin, link);
	}
	pin->count++;
	pthread_mutex_unlock(&t->lock);
	return pin;
}

void *pin_context(const struct pin *pin)
{
	return pin->table->ctx;
}

bool pins_any(const struct pins *t)
{
	return t->count > 0;
}

/* Sets the bytes that a pinned version counts towards the quota, and moves the charge to the user
 * `uid`. The caller holds the lock of the pin table. */
static void pin_charge(struct pin *pin, uint32_t uid, uint64_t bytes)
{
	struct pins *t = pin->table;
	usage_subtract(&t->usage, pin->uid, pin->charged);
	usage_add(&t->usage, uid, bytes);
	t->bytes += bytes - pin->charged;
	pin->uid = uid;
	pin->charged = bytes;
}

/* Raises the pin's charge to the size of the replaced part: the whole file or its last block. */
static void pin_supersede(struct pin *pin, uint32_t uid, enum pin_part part)
{
	ASSERT(pin->count > 0);
	ASSERT(!pin_is_revoked(pin) || pin->charged == 0);
	uint64_t size = part == PIN_WHOLE ? pin->size : pin->size % MVCC_BLOCK_BYTES;
	uint64_t bytes = part == PIN_NOTHING || pin_is_revoked(pin) ? 0 : cost_of_blocks(size);
	pin_charge(pin, uid, bytes > pin->charged ? bytes : pin->charged);
}

static void pin_revoke(struct pin *pin)
{
	pin_charge(pin, pin->uid, 0);
	atomic_store(&pin->gone, true);
}

void pins_supersede(struct pins *t, uint64_t ino, enum pin_part part)
{
	pthread_mutex_lock(&t->lock);
	for (struct pin *pin = LIST_FIRST(pin_bucket(t, ino)); pin; pin = LIST_NEXT(pin, link))
		if (pin->ino == ino)
			pin_supersede(pin, pin->uid, part);
	pthread_mutex_unlock(&t->lock);
}

void pin_assign(struct pin *pin, uint32_t uid, enum pin_part part)
{
	pthread_mutex_lock(&pin->table->lock);
	pin_supersede(pin, uid, part);
	pthread_mutex_unlock(&pin->table->lock);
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

/* Revokes the charged pins of the non-root user with the most bytes. Returns that uid, or 0. */
uint32_t pins_revoke(struct pins *t)
{
	pthread_mutex_lock(&t->lock);
	uint32_t uid = usage_largest_user(&t->usage);
	for (unsigned i = 0; uid != 0 && i < PINS_BUCKETS; i++)
		for (struct pin *pin = LIST_FIRST(&t->buckets[i]); pin; pin = LIST_NEXT(pin, link))
			if (pin->uid == uid && pin->charged > 0)
				pin_revoke(pin);
	pthread_mutex_unlock(&t->lock);
	return uid;
}

void pins_revoke_if(struct pins *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main), void *ctx)
{
	pthread_mutex_lock(&t->lock);
	for (unsigned i = 0; i < PINS_BUCKETS; i++)
		for (struct pin *pin = LIST_FIRST(&t->buckets[i]); pin; pin = LIST_NEXT(pin, link))
			if (gone(ctx, pin->ino, pin->main))
				pin_revoke(pin);
	pthread_mutex_unlock(&t->lock);
}

bool pin_is_revoked(const struct pin *pin)
{
	return atomic_load(&pin->gone);
}

void pin_release(struct pin *pin)
{
	struct pins *t = pin->table;
	bool awaited = false;
	pthread_mutex_lock(&t->lock);
	ASSERT(pin->count > 0);
	if (--pin->count == 0) {
		LIST_REMOVE(pin, link);
		awaited = pin->awaited;
		pin_charge(pin, 0, 0);
		ASSERT(t->count > 0);
		t->count--;
		ASSERT(t->count > 0 || t->bytes == 0);
		free(pin);
	}
	pthread_mutex_unlock(&t->lock);
	if (awaited)
		t->released(t->ctx);
}

bool pins_between(struct pins *t, uint64_t ino, uint64_t from, uint64_t end)
{
	bool pinned = false;
	pthread_mutex_lock(&t->lock);
	for (struct pin *pin = LIST_FIRST(pin_bucket(t, ino)); pin && !pinned;
	     pin = LIST_NEXT(pin, link))
		pinned = pin->ino == ino && pin->main >= from && pin->main < end &&
			 !pin_is_revoked(pin);
	pthread_mutex_unlock(&t->lock);
	return pinned;
}

bool pins_await(struct pins *t, uint64_t ino)
{
	bool some = false;
	pthread_mutex_lock(&t->lock);
	for (struct pin *pin = LIST_FIRST(pin_bucket(t, ino)); pin; pin = LIST_NEXT(pin, link))
		if (pin->ino == ino)
			some = pin->awaited = true;
	pthread_mutex_unlock(&t->lock);
	return some;
}

uint64_t *pins_before(struct pins *t, uint64_t end, size_t *count)
{
	pthread_mutex_lock(&t->lock);
	uint64_t *inodes = xcalloc(t->count + 1, sizeof *inodes);
	*count = 0;
	for (unsigned i = 0; i < PINS_BUCKETS; i++)
		for (struct pin *pin = LIST_FIRST(&t->buckets[i]); pin; pin = LIST_NEXT(pin, link))
			if (pin->main < end && !pin_is_revoked(pin))
				inodes[(*count)++] = pin->ino;
	pthread_mutex_unlock(&t->lock);
	return inodes;
}

size_t pins_await_before(struct pins *t, uint64_t ino, uint64_t end)
{
	size_t count = 0;
	pthread_mutex_lock(&t->lock);
	for (struct pin *pin = LIST_FIRST(pin_bucket(t, ino)); pin; pin = LIST_NEXT(pin, link)) {
		if (pin->ino == ino && pin->main < end && !pin_is_revoked(pin)) {
			pin->awaited = true;
			count++;
		}
	}
	pthread_mutex_unlock(&t->lock);
	return count;
}
