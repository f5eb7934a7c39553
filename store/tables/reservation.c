/* reservation.c: a reservation claims a name from open(O_CREAT) until the file is stored. Each is
 * the metadata value "reserve/SLOT", with SLOT in decimal. A new one takes the lowest free slot. A
 * "delegation" comes from version 0.3.0 (store/apply/delegation.c).
 *
 * u64 origin, u64 epoch, u64 sequence, i64 time_ns, bytes key,
 * u32 uid (missing in older values, which means 0),
 * in a delegation: u8 1; with a file: u8 2, its permissions (rights.h), whose ino is not 0
 *
 * The key must pass command_key_valid. */
#include "store/tables/reservation.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/hash_table.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PREFIX "reserve/"
#define NAME_BYTES 24
#define DELEGATION_NS INT64_C(3000000000)

enum { TAG_DELEGATION = 1, TAG_FILE = 2 };

static struct span copy_key(struct span key)
{
	void *copy = xmalloc(key.size);
	memcpy(copy, key.data, key.size);
	return (struct span){copy, key.size};
}

static void fill_reservation_slot(struct reservations *r, uint32_t slot,
				  const struct reservation *one)
{
	ASSERT(!r->slots[slot].key.data);
	r->slots[slot] = *one;
	r->slots[slot].key = copy_key(one->key);
	r->slots[slot].hash = hash_bytes(one->key);
	r->count++;
	if (r->end <= slot)
		r->end = slot + 1;
}

/* An mvcc_each_meta callback that validates each "reserve/SLOT" value and adds it to the table. */
static int load_one(void *ctx, struct span name, struct span value)
{
	struct reservations *all = ctx;
	char text[NAME_BYTES];
	size_t prefix = strlen(PREFIX);
	if (name.size < prefix || memcmp(name.data, PREFIX, prefix) != 0)
		return 0;
	if (name.size == prefix || name.size >= sizeof(text))
		return -EBADMSG;
	span_copy_string(text, name);
	char *end;
	unsigned long slot = strtoul(text + prefix, &end, 10);
	struct reader r = reader_over(value.data, value.size);
	struct reservation one = {.origin = reader_u64(&r)};
	one.epoch = reader_u64(&r);
	one.sequence = reader_u64(&r);
	one.time_ns = (int64_t)reader_u64(&r);
	one.key = reader_bytes(&r, MVCC_KEY_MAX);
	one.uid = reader_left(&r) > 0 ? reader_u32(&r) : 0;
	if (reader_left(&r) > 0) {
		uint8_t tag = reader_u8(&r);
		one.delegation = tag == TAG_DELEGATION;
		if (tag == TAG_FILE)
			permissions_decode(&r, &one.file);
		if (!one.delegation && one.file.ino == 0)
			return -EBADMSG;
	}
	if (*end || one.time_ns < 0 || slot >= RESERVATIONS_MAX || all->slots[slot].key.data ||
	    !reader_done(&r) || !command_key_valid(one.key))
		return -EBADMSG;
	fill_reservation_slot(all, (uint32_t)slot, &one);
	return 0;
}

int reservations_load(struct reservations *r, struct mvcc *m)
{
	return mvcc_each_meta(m, load_one, r);
}

void reservations_done(struct reservations *r)
{
	for (uint32_t slot = 0; slot < r->end; slot++) {
		free((void *)r->slots[slot].key.data);
		r->slots[slot] = (struct reservation){0};
	}
	r->count = r->end = 0;
}

uint32_t reservations_find(const struct reservations *r, struct span key, uint32_t from)
{
	if (r->count == 0)
		return RESERVATIONS_MAX;
	uint64_t hash = hash_bytes(key);
	for (uint32_t slot = from; slot < r->end; slot++) {
		const struct reservation *one = &r->slots[slot];
		if (one->key.data && !one->delegation && one->hash == hash &&
		    one->key.size == key.size && memcmp(one->key.data, key.data, key.size) == 0)
			return slot;
	}
	return RESERVATIONS_MAX;
}

static bool is_for_boot(const struct reservation *r, uint64_t epoch)
{
	return r->epoch == epoch || r->sequence & RESERVE_INHERITED_BIT; /* It survives restarts. */
}

bool reservation_is_own(const struct reservation *r, const struct command *c)
{
	return r->sequence == c->reserve.id && r->origin == c->id.origin &&
	       is_for_boot(r, c->id.epoch);
}

static bool boot_still_runs(const struct reservation *r, const struct dedup_table *dedup)
{
	const struct dedup_window *origin = dedup_table_find(dedup, r->origin);
	return origin && is_for_boot(r, origin->epoch);
}

bool reservation_is_live(const struct reservation *r, const struct dedup_table *dedup,
			 int64_t now_ns)
{
	const int64_t age_ns = now_ns - r->time_ns;
	const bool young = r->delegation ? llabs(age_ns) < DELEGATION_NS : age_ns < RESERVATION_NS;
	return young && boot_still_runs(r, dedup);
}

/* Writes a slot's metadata value, or deletes it if `one` is NULL. */
static void persist_reservation(struct mvcc *m, uint32_t slot, const struct reservation *one)
{
	char name[NAME_BYTES];
	struct writer w = {0};
	snprintf(name, sizeof(name), PREFIX "%u", slot);
	if (one) {
		ASSERT(one->time_ns >= 0);
		ASSERT(command_key_valid(one->key));
		writer_u64(&w, one->origin);
		writer_u64(&w, one->epoch);
		writer_u64(&w, one->sequence);
		writer_u64(&w, (uint64_t)one->time_ns);
		writer_bytes(&w, one->key.data, one->key.size);
		writer_u32(&w, one->uid);
		if (one->delegation) {
			writer_u8(&w, TAG_DELEGATION);
		} else if (one->file.ino != 0) {
			writer_u8(&w, TAG_FILE);
			permissions_encode(&w, &one->file);
		}
	}
	mvcc_put_meta(m, span_of_string(name), span_of_writer(&w));
	writer_free(&w);
}

void reservations_add(struct reservations *r, struct mvcc *m, const struct command *c,
		      const struct permissions *file, int64_t time_ns)
{
	const struct reservation one = {.origin = c->id.origin,
					.epoch = c->id.epoch,
					.sequence = c->reserve.id ? c->reserve.id : c->id.sequence,
					.time_ns = time_ns,
					.uid = c->uid,
					.delegation = c->type == COMMAND_DELEGATE,
					.file = *file,
					.key = c->key};
	uint32_t slot = 0;
	while (slot < r->end && r->slots[slot].key.data)
		slot++;
	ASSERT(slot < RESERVATIONS_MAX);
	fill_reservation_slot(r, slot, &one);
	persist_reservation(m, slot, &one);
}

void reservations_renew(struct reservations *r, struct mvcc *m, uint32_t slot, int64_t time_ns,
			bool bequeaths)
{
	ASSERT(slot < RESERVATIONS_MAX);
	struct reservation *one = &r->slots[slot];
	if (!one->key.data)
		return;
	one->time_ns = time_ns;
	if (bequeaths) /* Give it an id that stays valid when its node restarts. */
		one->sequence = one->file.ino | RESERVE_INHERITED_BIT;
	persist_reservation(m, slot, one);
}

void reservations_move(struct reservations *r, struct mvcc *m, uint32_t slot, struct span key)
{
	ASSERT(slot < RESERVATIONS_MAX);
	struct reservation *one = &r->slots[slot];
	if (!one->key.data)
		return;
	free((void *)one->key.data);
	one->key = copy_key(key);
	one->hash = hash_bytes(key);
	persist_reservation(m, slot, one);
}

void reservations_drop(struct reservations *r, struct mvcc *m, uint32_t slot)
{
	ASSERT(slot < RESERVATIONS_MAX);
	struct reservation *one = &r->slots[slot];
	if (!one->key.data)
		return;
	free((void *)one->key.data);
	*one = (struct reservation){0};
	ASSERT(r->count > 0);
	r->count--;
	while (r->end > 0 && !r->slots[r->end - 1].key.data)
		r->end--;
	persist_reservation(m, slot, NULL);
}
