/* lease.c: the table of leases. A "scope" identifies the etcd root that owns a lease. An "expired"
 * lease has timed out, but keeps its file locks until another needs them. The table is stored in
 * these metadata values:
 *
 * lease/ID       u32 ttl_s, u64 renewals       ID has 16 hex digits, and is not 0
 * lease/ID/SLOT  a key attached to the lease   SLOT is decimal
 *
 * A scope other than 0 follows `renewals` as a u64. An expired lease has the scope 0 there, and
 * then the u8 1. It needs format 6.
 *
 * ttl_s is 1 to LEASE_TTL_S_MAX, and renewals is not 0. Each key passes command_key_valid, occurs
 * once, and belongs to an existing lease. A new key takes the lowest free slot. */
#include "store/tables/lease.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/hash_table.h"
#include "store/command/command.h"
#include "base/numbers.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define PREFIX "lease/"
#define PREFIX_BYTES 6u
#define ID_DIGITS 16u
#define NAME_BYTES 40

/* A key that is attached to a lease. */
struct attached {
	struct hash_link link;
	struct lease *lease;
	uint32_t slot;
	size_t size;
	char key[];
};

struct lease {
	uint64_t id;
	uint32_t ttl_s;
	uint64_t renewals;
	uint64_t scope;
	bool expired;
	struct attached **slots;
	/* One past the highest used index in `slots`. */
	uint32_t slots_count;
	uint32_t slots_capacity;
	/* All slots before this index are in use. */
	uint32_t free_from;
	/* The fields below are local to this node, and are not replicated. */
	/* The value of `renewals` when this node last restarted the lease's timer. */
	uint64_t renewals_seen;
	int64_t until_ns;
	int64_t revoke_sent_ns;
	/* True if this node has proposed the lease's expiry, and that command may still take
	 * effect. */
	bool expiring;
};

/* The replicated leases and their attached keys. */
struct table {
	struct lease **items; /* The leases, sorted by id. */
	uint32_t count;
	uint32_t capacity;
	struct hash_table keys; /* The attached keys of all leases. */
};

struct leases {
	/* The apply thread takes this mutex to change the table. Other threads take it to read. */
	pthread_mutex_t lock;
	struct table table;
	/* The Raft term, and whether this node was the leader, at the last call of leases_tick. */
	uint64_t term;
	bool leads;
};

struct leases *leases_new(void)
{
	struct leases *l = xcalloc(1, sizeof(*l));
	pthread_mutex_init(&l->lock, NULL);
	return l;
}

/* Returns the index at which the lease is, or would be inserted, in the sorted table. */
static uint32_t lease_position(const struct leases *l, uint64_t id)
{
	return BISECT(i, l->table.count, l->table.items[i]->id < id);
}

static struct lease *find_lease(const struct leases *l, uint64_t id)
{
	uint32_t at = lease_position(l, id);
	return at < l->table.count && l->table.items[at]->id == id ? l->table.items[at] : NULL;
}

static struct lease *add_lease(struct leases *l, uint64_t id)
{
	uint32_t at = lease_position(l, id);
	ARRAY_RESERVE(l->table.items, l->table.capacity, l->table.count + 1);
	memmove(&l->table.items[at + 1], &l->table.items[at],
		(l->table.count - at) * sizeof(struct lease *));
	struct lease *one = xcalloc(1, sizeof(*one));
	one->id = id;
	l->table.items[at] = one;
	l->table.count++;
	return one;
}

static struct attached *find_key(const struct leases *l, struct span key)
{
	if (l->table.keys.count == 0)
		return NULL;
	struct attached *a = HASH_FIRST(&l->table.keys, hash_bytes(key), struct attached, link);
	while (a && !span_equal((struct span){a->key, a->size}, key))
		a = HASH_NEXT(a, link);
	return a;
}

/* Attaches a key to a lease in memory, at the given index of the lease's array of keys. */
static void put_key(struct leases *l, struct lease *one, uint32_t slot, struct span key)
{
	struct attached *a = xmalloc(sizeof(*a) + key.size);
	*a = (struct attached){.lease = one, .slot = slot, .size = key.size};
	memcpy(a->key, key.data, key.size);
	hash_table_add(&l->table.keys, &a->link, hash_bytes(key));
	ARRAY_RESERVE(one->slots, one->slots_capacity, (size_t)slot + 1);
	for (; one->slots_count <= slot; one->slots_count++)
		one->slots[one->slots_count] = NULL;
	ASSERT(!one->slots[slot]);
	one->slots[slot] = a;
}

static void drop_key(struct leases *l, struct attached *a)
{
	struct lease *one = a->lease;
	ASSERT(one->slots[a->slot] == a);
	hash_table_remove(&l->table.keys, &a->link);
	one->slots[a->slot] = NULL;
	if (a->slot < one->free_from)
		one->free_from = a->slot;
	while (one->slots_count > 0 && !one->slots[one->slots_count - 1])
		one->slots_count--;
	free(a);
}

static void drop_lease(struct leases *l, struct lease *one)
{
	uint32_t at = lease_position(l, one->id);
	ASSERT(l->table.items[at] == one);
	while (one->slots_count > 0)
		drop_key(l, one->slots[one->slots_count - 1]);
	memmove(&l->table.items[at], &l->table.items[at + 1],
		(l->table.count - at - 1) * sizeof(struct lease *));
	l->table.count--;
	free(one->slots);
	free(one);
}

static void clear_leases(struct leases *l)
{
	while (l->table.count > 0)
		drop_lease(l, l->table.items[l->table.count - 1]);
	ASSERT(l->table.keys.count == 0);
}

void leases_free(struct leases *l)
{
	if (!l)
		return;
	clear_leases(l);
	free(l->table.items);
	hash_table_free(&l->table.keys);
	pthread_mutex_destroy(&l->lock);
	free(l);
}

/* Parses "lease/ID" or "lease/ID/SLOT". Sets *slot to -1 for the first form. */
static bool name_parse(struct span name, uint64_t *id, int64_t *slot)
{
	char text[NAME_BYTES];
	char *end;
	if (name.size < PREFIX_BYTES + ID_DIGITS || name.size >= sizeof(text))
		return false;
	span_copy_string(text, name);
	errno = 0;
	*id = strtoull(text + PREFIX_BYTES, &end, 16);
	*slot = -1;
	if (errno || end != text + PREFIX_BYTES + ID_DIGITS || *id == 0)
		return false;
	if (*end == '\0')
		return true;
	if (*end != '/' || end[1] < '0' || end[1] > '9')
		return false;
	*slot = (int64_t)strtoul(end + 1, &end, 10);
	return *end == '\0' && *slot < UINT32_MAX / 2;
}

/* Loads one metadata value, if it is a lease or an attached key. They can come in any order. */
static int load_one(void *ctx, struct span name, struct span value)
{
	struct leases *l = ctx;
	uint64_t id;
	int64_t slot;
	if (name.size < PREFIX_BYTES || memcmp(name.data, PREFIX, PREFIX_BYTES) != 0)
		return 0;
	if (!name_parse(name, &id, &slot))
		return -EBADMSG;
	struct lease *one = find_lease(l, id);
	one = one ? one : add_lease(l, id);
	if (slot >= 0) {
		if (!command_key_valid(value) || find_key(l, value) ||
		    (slot < one->slots_count && one->slots[slot]))
			return -EBADMSG;
		put_key(l, one, (uint32_t)slot, value);
		return 0;
	}
	struct reader in = reader_over(value.data, value.size);
	one->ttl_s = reader_u32(&in);
	one->renewals = reader_u64(&in);
	one->scope = reader_left(&in) > 0 ? reader_u64(&in) : 0;
	one->expired = reader_left(&in) > 0;
	if (one->expired && (reader_u8(&in) != 1 || one->scope != 0))
		return -EBADMSG;
	bool valid = reader_done(&in) && one->ttl_s > 0 && one->ttl_s <= LEASE_TTL_S_MAX &&
		     one->renewals > 0;
	return valid ? 0 : -EBADMSG;
}

/* Reloads the leases from the store. Reading the store takes its lock, which must not be taken
 * under the lease table's mutex. So load into a temporary table, and then swap the tables. */
int leases_load(struct leases *l, struct mvcc *m)
{
	struct leases *loaded = leases_new();
	int err = mvcc_each_meta(m, load_one, loaded);
	for (uint32_t i = 0; i < loaded->table.count && err == 0; i++) {
		const struct lease *one = loaded->table.items[i];
		/* A count of 0 means that keys were stored for a lease that does not exist. */
		err = one->renewals == 0 || (one->expired && one->slots_count > 0) ? -EBADMSG : 0;
	}
	if (err == 0) {
		pthread_mutex_lock(&l->lock);
		struct table was = l->table;
		l->table = loaded->table;
		loaded->table = was;
		pthread_mutex_unlock(&l->lock);
	}
	leases_free(loaded);
	return err;
}

uint64_t leases_renewals(struct leases *l, uint64_t id, uint32_t *ttl_s)
{
	const struct lease *one = find_lease(l, id);
	*ttl_s = one ? one->ttl_s : 0;
	return one ? one->renewals : 0;
}

bool leases_full(struct leases *l)
{
	return l->table.count >= LEASES_MAX;
}

/* etcd's clients leave 1/16 of the table for the cluster's own leases, such as those of locks. */
bool leases_full_for_scopes(struct leases *l)
{
	return l->table.count >= LEASES_MAX - LEASES_MAX / 16;
}

uint64_t leases_first_expired(struct leases *l)
{
	for (uint32_t i = 0; i < l->table.count; i++)
		if (l->table.items[i]->expired)
			return l->table.items[i]->id;
	return 0;
}

bool leases_may_linger(struct leases *l, uint64_t id)
{
	const struct lease *one = find_lease(l, id);
	return !one->expired && one->slots_count == 0 && one->scope == 0;
}

bool leases_has_key(struct leases *l, struct span key)
{
	return find_key(l, key) != NULL;
}

uint64_t leases_of_key(struct leases *l, struct span key)
{
	const struct attached *a = find_key(l, key);
	return a ? a->lease->id : 0;
}

int leases_each_key(struct leases *l, uint64_t id, int (*fn)(void *ctx, struct span key), void *ctx)
{
	const struct lease *one = find_lease(l, id);
	int rc = 0;
	for (uint32_t i = 0; one && i < one->slots_count && rc == 0; i++)
		if (one->slots[i])
			rc = fn(ctx, (struct span){one->slots[i]->key, one->slots[i]->size});
	return rc;
}

enum persist_action { PERSIST_WRITE, PERSIST_DELETE };

/* Writes a lease's metadata value, or with PERSIST_DELETE deletes it by writing an empty one. */
static void persist_lease(struct mvcc *m, const struct lease *one, enum persist_action action)
{
	char name[NAME_BYTES];
	struct writer w = {0};
	snprintf(name, sizeof(name), PREFIX "%016llx", (unsigned long long)one->id);
	if (action == PERSIST_WRITE) {
		ASSERT(one->id != 0);
		ASSERT(one->ttl_s > 0);
		ASSERT(one->ttl_s <= LEASE_TTL_S_MAX);
		writer_u32(&w, one->ttl_s);
		writer_u64(&w, one->renewals);
		if (one->scope != 0 || one->expired)
			writer_u64(&w, one->scope);
		if (one->expired)
			writer_u8(&w, 1);
	}
	mvcc_put_meta(m, span_of_string(name), span_of_writer(&w));
	writer_free(&w);
}

static void persist_lease_key(struct mvcc *m, const struct lease *one, uint32_t slot,
			      struct span key)
{
	char name[NAME_BYTES];
	snprintf(name, sizeof(name), PREFIX "%016llx/%u", (unsigned long long)one->id, slot);
	mvcc_put_meta(m, span_of_string(name), key);
}

void leases_grant(struct leases *l, struct mvcc *m, uint64_t id, uint32_t ttl_s, uint64_t renewals)
{
	ASSERT(!find_lease(l, id));
	ASSERT(renewals != 0);
	pthread_mutex_lock(&l->lock);
	struct lease *one = add_lease(l, id);
	one->ttl_s = ttl_s;
	one->renewals = renewals;
	pthread_mutex_unlock(&l->lock);
	persist_lease(m, one, PERSIST_WRITE);
}

void leases_set_scope(struct leases *l, struct mvcc *m, uint64_t id, uint64_t scope)
{
	struct lease *one = find_lease(l, id);
	pthread_mutex_lock(&l->lock);
	one->scope = scope;
	pthread_mutex_unlock(&l->lock);
	persist_lease(m, one, PERSIST_WRITE);
}

enum period { PERIOD_RENEWED, PERIOD_EXPIRED };

/* Raises the renewal count, which restarts the timer and cancels any expiry still in flight. */
static void begin_period(struct leases *l, struct mvcc *m, uint64_t id, enum period period)
{
	struct lease *one = find_lease(l, id);
	pthread_mutex_lock(&l->lock);
	one->renewals++;
	one->expired = period == PERIOD_EXPIRED;
	pthread_mutex_unlock(&l->lock);
	persist_lease(m, one, PERSIST_WRITE);
}

void leases_renew(struct leases *l, struct mvcc *m, uint64_t id)
{
	begin_period(l, m, id, PERIOD_RENEWED);
}

void leases_expire(struct leases *l, struct mvcc *m, uint64_t id)
{
	ASSERT(leases_may_linger(l, id));
	begin_period(l, m, id, PERIOD_EXPIRED);
}

void leases_revoke(struct leases *l, struct mvcc *m, uint64_t id)
{
	struct lease *one = find_lease(l, id);
	for (uint32_t i = 0; i < one->slots_count; i++)
		if (one->slots[i])
			persist_lease_key(m, one, i, (struct span){NULL, 0});
	persist_lease(m, one, PERSIST_DELETE);
	pthread_mutex_lock(&l->lock);
	drop_lease(l, one);
	pthread_mutex_unlock(&l->lock);
}

void leases_detach(struct leases *l, struct mvcc *m, struct span key)
{
	struct attached *a = find_key(l, key);
	if (!a)
		return;
	persist_lease_key(m, a->lease, a->slot, (struct span){NULL, 0});
	pthread_mutex_lock(&l->lock);
	drop_key(l, a);
	pthread_mutex_unlock(&l->lock);
}

void leases_attach(struct leases *l, struct mvcc *m, uint64_t id, struct span key)
{
	struct lease *one = find_lease(l, id);
	const struct attached *a = find_key(l, key);
	ASSERT(!one->expired);
	if (a && a->lease == one)
		return;
	leases_detach(l, m, key);
	uint32_t slot = one->free_from;
	while (slot < one->slots_count && one->slots[slot])
		slot++;
	pthread_mutex_lock(&l->lock);
	put_key(l, one, slot, key);
	one->free_from = slot + 1;
	pthread_mutex_unlock(&l->lock);
	persist_lease_key(m, one, slot, key);
}

static void restart_ttl(struct lease *one, int64_t now_ns)
{
	one->renewals_seen = one->renewals;
	one->until_ns = now_ns + (int64_t)(one->expired ? LEASE_GRACE_S : one->ttl_s) * 1000000000;
	one->revoke_sent_ns = now_ns - LEASE_AGAIN_NS;
	one->expiring = false;
}

/* Restarts the timers after a renewal or a change of leader. On the leader, lists up to `max`
 * leases in `due` whose expiry is to be proposed, again every LEASE_AGAIN_NS. Returns their
 * count. */
uint32_t leases_tick(struct leases *l, int64_t now_ns, uint64_t term, enum leases_role role,
		     struct lease_due *due, uint32_t max)
{
	const bool leads = role == LEASES_AS_LEADER;
	uint32_t count = 0;
	pthread_mutex_lock(&l->lock);
	for (uint32_t i = 0; i < l->table.count; i++) {
		struct lease *one = l->table.items[i];
		if (one->renewals_seen != one->renewals || term != l->term || leads != l->leads)
			restart_ttl(one, now_ns);
		if (!leads || count == max || now_ns < one->until_ns ||
		    now_ns - one->revoke_sent_ns < LEASE_AGAIN_NS)
			continue;
		due[count++] = (struct lease_due){one->id, one->renewals};
		one->revoke_sent_ns = now_ns;
		one->expiring = true;
	}
	l->term = term;
	l->leads = leads;
	pthread_mutex_unlock(&l->lock);
	return count;
}

void leases_postpone(struct leases *l, int64_t now_ns, int64_t by_ns)
{
	pthread_mutex_lock(&l->lock);
	for (uint32_t i = 0; i < l->table.count; i++) {
		struct lease *one = l->table.items[i];
		if (!one->expired && !one->expiring)
			one->until_ns = MIN(one->until_ns + by_ns, now_ns + one->ttl_s * NS_PER_S);
	}
	pthread_mutex_unlock(&l->lock);
}

bool leases_prolong(struct leases *l, uint64_t id, int64_t now_ns)
{
	pthread_mutex_lock(&l->lock);
	struct lease *one = find_lease(l, id);
	bool lives = one && !one->expired && !one->expiring;
	if (lives)
		restart_ttl(one, now_ns);
	pthread_mutex_unlock(&l->lock);
	return lives;
}

void leases_set_expiry(struct leases *l, uint64_t id, int64_t until_ns)
{
	pthread_mutex_lock(&l->lock);
	struct lease *one = find_lease(l, id);
	if (one) {
		one->renewals_seen =
			one->renewals; /* Keeps leases_tick from restarting the timer. */
		one->until_ns = until_ns;
	}
	pthread_mutex_unlock(&l->lock);
}

/* Returns the time until expiry. A renewal that the timer has not seen yet gives the full TTL. */
static int64_t remaining_time_ns(const struct lease *one, int64_t now_ns)
{
	if (one->expired)
		return 0;
	if (one->renewals_seen != one->renewals)
		return (int64_t)one->ttl_s * 1000000000;
	return one->until_ns > now_ns ? one->until_ns - now_ns : 0;
}

int leases_get(struct leases *l, uint64_t id, int64_t now_ns, uint32_t *ttl_s,
	       int64_t *remaining_ns, struct writer *keys)
{
	pthread_mutex_lock(&l->lock);
	const struct lease *one = find_lease(l, id);
	if (one) {
		*ttl_s = one->ttl_s;
		*remaining_ns = remaining_time_ns(one, now_ns);
		for (uint32_t i = 0; keys && i < one->slots_count; i++)
			if (one->slots[i])
				writer_bytes(keys, one->slots[i]->key, one->slots[i]->size);
	}
	pthread_mutex_unlock(&l->lock);
	return one ? 0 : -ENOENT;
}

void leases_list(struct leases *l, struct writer *ids)
{
	pthread_mutex_lock(&l->lock);
	for (uint32_t i = 0; i < l->table.count; i++)
		writer_u64(ids, l->table.items[i]->id);
	pthread_mutex_unlock(&l->lock);
}

struct expiry {
	int64_t remaining_ns;
	/* The renewal count orders leases with equal remaining times. A lease that was granted
	 * later starts with a higher count. */
	uint64_t renewals;
	uint64_t id;
};

static int expiry_order(const void *left, const void *right)
{
	const struct expiry *a = left, *b = right;
	if (a->remaining_ns != b->remaining_ns)
		return a->remaining_ns < b->remaining_ns ? -1 : 1;
	return (a->renewals > b->renewals) - (a->renewals < b->renewals);
}

void leases_list_by_expiry(struct leases *l, int64_t now_ns, struct writer *ids)
{
	pthread_mutex_lock(&l->lock);
	uint32_t count = l->table.count;
	struct expiry *all = xcalloc(count + 1, sizeof(*all));
	for (uint32_t i = 0; i < count; i++) {
		const struct lease *one = l->table.items[i];
		all[i] = (struct expiry){remaining_time_ns(one, now_ns), one->renewals, one->id};
	}
	pthread_mutex_unlock(&l->lock);
	qsort(all, count, sizeof(*all), expiry_order);
	for (uint32_t i = 0; i < count; i++)
		writer_u64(ids, all[i].id);
	free(all);
}

uint64_t leases_scope(struct leases *l, uint64_t id)
{
	pthread_mutex_lock(&l->lock);
	const struct lease *one = find_lease(l, id);
	uint64_t scope = one ? one->scope : 0;
	pthread_mutex_unlock(&l->lock);
	return scope;
}

/* Returns the renewal count, which is never 0, if the lease is expired. Otherwise returns 0. */
uint64_t leases_expired(struct leases *l, uint64_t id)
{
	pthread_mutex_lock(&l->lock);
	const struct lease *one = find_lease(l, id);
	uint64_t renewals = one && one->expired ? one->renewals : 0;
	pthread_mutex_unlock(&l->lock);
	return renewals;
}

bool leases_any(struct leases *l)
{
	pthread_mutex_lock(&l->lock);
	bool any = l->table.count > 0;
	pthread_mutex_unlock(&l->lock);
	return any;
}
