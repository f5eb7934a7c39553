/* id_map.c: a map lists only the IDs that differ, sorted in both directions. */
#include "store/owners/id_map.h"

#include "base/alloc.h"
#include "store/owners/legacy.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#define FOLLOWER_WAIT_MS 1000

enum direction { TO_CLUSTER, TO_LOCAL };

struct pair {
	uint64_t from; /* The kind in the upper half, and the ID in the lower one. */
	uint64_t to;
};

struct id_map {
	bool numbered; /* True if all IDs are in the range of ID_NUMBERED. There are no pairs. */
	size_t count;
	struct pair *pairs[2]; /* By direction. */
	struct id_set named;
	struct id_set disputed;
	uint64_t settled;
};

static int by_from(const void *a, const void *b)
{
	const struct pair *x = a, *y = b;

	return (x->from > y->from) - (x->from < y->from);
}

static void add_pair(struct id_map *m, enum account_kind kind, uint64_t local, uint64_t cluster)
{
	const uint64_t high = (uint64_t)kind << 32;

	m->pairs[TO_CLUSTER][m->count] = (struct pair){high | local, cluster};
	m->pairs[TO_LOCAL][m->count++] = (struct pair){high | cluster, local};
}

/* A name that is not bound, as on a mirror, must not get the ID of another name. */
static uint64_t cluster_id_of(const struct accounts *table, const struct account *a)
{
	const struct account *bound = accounts_find(table, a->kind, a->name);

	if (bound)
		return bound->number;
	return id_set_has(&table->numbers, a->kind, a->number) ? ID_NAMELESS + a->number
							       : a->number;
}

/* An account whose two IDs differ displaces two others: the cluster ID with its local number, and
 * the local ID with its cluster number. Each gets a pair too, unless it is a local account's. */
static void add_accounts(struct id_map *m, const struct accounts *table,
			 const struct accounts *local)
{
	const struct account *end = local->all + local->count;
	struct id_set *used = xcalloc(1, sizeof(*used));

	for (const struct account *a = local->all; a < end; a++)
		id_set_add(used, a->kind, cluster_id_of(table, a));
	for (const struct account *a = local->all; a < end; a++) {
		const uint64_t id = cluster_id_of(table, a);
		if (id == a->number)
			continue;
		add_pair(m, a->kind, a->number, id);
		if (!id_set_has(used, a->kind, a->number))
			add_pair(m, a->kind, ID_STAND_IN + a->number, a->number);
		if (id_is_translated(id) && !id_set_has(&local->numbers, a->kind, id))
			add_pair(m, a->kind, id, ID_NAMELESS + id);
	}
	free(used);
}

struct id_map *id_map_new(const struct accounts *table, const struct accounts *local,
			  enum owners_mode mode)
{
	struct id_map *m = xcalloc(1, sizeof(*m));

	m->numbered = mode == OWNERS_BY_NUMBER && table->start;
	m->named = local->numbers;
	m->disputed = table->disputed;
	m->settled = table->settled;
	for (int i = TO_CLUSTER; i <= TO_LOCAL; i++)
		m->pairs[i] = xcalloc(3 * local->count + 1, sizeof(struct pair));
	if (mode == OWNERS_BY_NAME && table->start)
		add_accounts(m, table, local);
	for (int i = TO_CLUSTER; i <= TO_LOCAL; i++)
		qsort(m->pairs[i], m->count, sizeof(struct pair), by_from);
	return m;
}

void id_map_free(struct id_map *m)
{
	if (!m)
		return;
	free(m->pairs[TO_CLUSTER]);
	free(m->pairs[TO_LOCAL]);
	free(m);
}

static uint32_t translate_numbered(enum direction direction, uint32_t id)
{
	const uint32_t added = direction == TO_CLUSTER ? ID_NUMBERED : ID_STAND_IN;
	const uint32_t removed = direction == TO_CLUSTER ? ID_STAND_IN : ID_NUMBERED;

	if (id_is_translated(id))
		return added + id;
	return id_is_translated(id - removed) ? id - removed : id;
}

static uint32_t translate(const struct id_map *m, enum direction direction, enum account_kind kind,
			  uint32_t id)
{
	const struct pair key = {.from = (uint64_t)kind << 32 | id};

	if (m->numbered)
		return translate_numbered(direction, id);
	const struct pair *found =
		bsearch(&key, m->pairs[direction], m->count, sizeof(key), by_from);
	return found ? (uint32_t)found->to : id;
}

uint32_t id_map_to_cluster(const struct id_map *m, enum account_kind kind, uint32_t id)
{
	return translate(m, TO_CLUSTER, kind, id);
}

uint32_t id_map_to_local(const struct id_map *m, enum account_kind kind, uint32_t id)
{
	return translate(m, TO_LOCAL, kind, id);
}

bool id_map_has_name(const struct id_map *m, enum account_kind kind, uint32_t local_id)
{
	return id_set_has(&m->named, kind, local_id);
}

/* --- This process's map --- */

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct id_map *current;
static int follower_fd = -1;
static uint64_t follower_stamp;
static atomic_bool differs; /* While this is false, a translation needs no lock. */

static bool translate_alike(const struct id_map *a, const struct id_map *b)
{
	return a->numbered == b->numbered && a->count == b->count &&
	       !memcmp(a->pairs[TO_CLUSTER], b->pairs[TO_CLUSTER], a->count * sizeof(struct pair));
}

bool ids_install(struct id_map *m)
{
	pthread_rwlock_wrlock(&lock);
	struct id_map *old = current;
	current = m;
	differs = m->numbered || m->count > 0;
	const bool changed = old ? !translate_alike(old, m) : differs;
	pthread_rwlock_unlock(&lock);
	id_map_free(old);
	return changed;
}

void ids_set_follower(int wake_fd, uint64_t stamp)
{
	pthread_rwlock_wrlock(&lock);
	follower_fd = wake_fd;
	follower_stamp = stamp;
	pthread_rwlock_unlock(&lock);
}

void ids_await_follower(uint64_t stamp)
{
	for (int ms = 0; ms < FOLLOWER_WAIT_MS; ms++) {
		pthread_rwlock_rdlock(&lock);
		const bool lags = follower_fd >= 0 && follower_stamp != stamp;
		if (lags && ms == 0)
			eventfd_write(follower_fd, 1);
		pthread_rwlock_unlock(&lock);
		if (!lags)
			return;
		poll(NULL, 0, 1);
	}
}

bool ids_differ(void)
{
	return differs;
}

bool ids_has_user(uint32_t local_uid)
{
	pthread_rwlock_rdlock(&lock);
	const bool has = current && id_map_has_name(current, ACCOUNT_USER, local_uid);
	pthread_rwlock_unlock(&lock);
	return has;
}

static uint32_t translate_here(enum direction direction, enum account_kind kind, uint32_t id)
{
	if (id == 0 || !differs)
		return id;
	pthread_rwlock_rdlock(&lock);
	id = translate(current, direction, kind, id);
	pthread_rwlock_unlock(&lock);
	return id;
}

uint32_t uid_to_cluster(uint32_t uid)
{
	return translate_here(TO_CLUSTER, ACCOUNT_USER, uid);
}

uint32_t gid_to_cluster(uint32_t gid)
{
	return translate_here(TO_CLUSTER, ACCOUNT_GROUP, gid);
}

uint32_t uid_to_local(uint32_t uid)
{
	return translate_here(TO_LOCAL, ACCOUNT_USER, uid);
}

uint32_t gid_to_local(uint32_t gid)
{
	return translate_here(TO_LOCAL, ACCOUNT_GROUP, gid);
}

/* The order of the entries stays. Neither the kernel nor acl.c needs them sorted by ID. */
static void translate_acl(enum direction direction, struct writer *acl)
{
	struct id_place at = {0};

	while (id_place_next_in_acl(span_of_writer(acl), &at))
		writer_patch_u32(acl, at.offset, translate_here(direction, at.kind, at.id));
}

void acl_to_cluster(struct writer *acl)
{
	translate_acl(TO_CLUSTER, acl);
}

void acl_to_local(struct writer *acl)
{
	translate_acl(TO_LOCAL, acl);
}

bool ids_are_ambiguous(struct mvcc *m, const struct record *r)
{
	pthread_rwlock_rdlock(&lock);
	const uint64_t settled = current ? current->settled : 0;
	const bool disputed = r->stored.main < settled && legacy_has_any(r, &current->disputed);
	pthread_rwlock_unlock(&lock);
	return disputed && legacy_is_ambiguous(m, r, settled) != 0;
}
