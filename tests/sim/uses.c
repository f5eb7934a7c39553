/* Implements the extra workloads of uses.h, and checks their invariants.
 *
 * One transaction always writes the same value to a pair of keys, so no reader may see them differ.
 * All hard links of a file must show the same content at every revision. All watchers must receive
 * the same events for a revision, in order and without gaps. */
#include "ext/etcd/keys/txn.h"
#include "store/watch/watch.h"
#include "tests/sim/clients.h"
#include "tests/sim/heap.h"
#include "tests/sim/trees.h"
#include "tests/sim/uses.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LEASES 4u
#define EXCLUSIVE_MAX 1024u
#define EXCLUSIVE_KEY "excl/%llu"
/* The user who reserves one name for each O_EXCL create. */
#define RESERVING_UID 1000u
#define LINKED_NAMES 6u
#define LINKED_BYTES 9000u /* This size needs blocks, and does not fit a record. */
#define SPARSE_NAMES 4u
#define SPARSE_BYTES (400u << 10) /* A write of this size needs two answers of the feed. */
#define SEEN_NOTHING 1u           /* Replaces the hash if a watcher saw no event in the revision. */

static struct {
	uint64_t values;
	uint64_t *told; /* The hash of each revision's events. */
	size_t told_capacity;
	uint64_t exclusive; /* The number of the file that clients now race to create. */
	uint8_t winners[EXCLUSIVE_MAX];
	uint64_t next[MACHINES_MAX]; /* The next revision that each machine's watcher expects. */
} uses;

void uses_begin(void)
{
	memset(&uses, 0, sizeof(uses));
	for (uint32_t i = 0; i < MACHINES_MAX; i++)
		uses.next[i] = 2;
}

static struct span text(const char *s)
{
	return (struct span){s, strlen(s)};
}

static int submit(struct machine *m, struct command *c, uint64_t *sequence)
{
	struct command_result result;
	c->write.truncate_to = c->write.base ? 0 : COMMAND_NO_TRUNCATE;
	int error = clients_submit(m, c, &result, sequence);
	happened(HAPPENED_used, m->number, c->type, (uint64_t)(int64_t)error);
	writer_free(&result.reply);
	return error;
}

/* --- transactions --- */

static void put_pair(struct machine *m)
{
	uint64_t value = ++uses.values;
	struct span bytes = {&value, sizeof(value)};
	struct kv_step steps[] = {{.type = KV_PUT, .range.key = text("pair/a"), .value = bytes},
				  {.type = KV_PUT, .range.key = text("pair/b"), .value = bytes}};
	struct writer w = {0};
	kv_txn_encode(&w, &(struct kv_txn){.steps = steps, .count = 2});
	submit(m, &(struct command){.type = COMMAND_KV, .value = {w.data, w.size}}, NULL);
	writer_free(&w);
}

/* Returns the key's value at the revision, or 0 if the key does not exist. */
static uint64_t value_at(struct mvcc *mvcc, const char *key, uint64_t revision, int *error)
{
	struct record r;
	uint64_t value = 0;
	int rc = mvcc_get(mvcc, text(key), revision, &r);
	if (rc == -ENOENT)
		return 0;
	if (rc == 0) {
		if (mvcc_read(mvcc, &r, 0, &value, sizeof(value)) < 0)
			rc = -EIO;
		record_done(&r);
	}
	*error = rc ? rc : *error;
	return value;
}

static void look_at_pair(struct machine *m)
{
	struct mvcc *mvcc = store_mvcc(m->store);
	uint64_t now = mvcc_revision(mvcc), revision = now - draw_below(now < 20 ? now : 20);
	int error = 0;
	uint64_t a = value_at(mvcc, "pair/a", revision, &error);
	uint64_t b = value_at(mvcc, "pair/b", revision, &error);
	if (error == 0 && a != b)
		violated("machine %u sees half a transaction at revision %llu: %llu and %llu",
			 m->number, (unsigned long long)revision, (unsigned long long)a,
			 (unsigned long long)b);
}

/* --- hard links --- */

static struct span linked_name(char *room)
{
	return (struct span){room, (size_t)snprintf(room, 16, "linked/%llu",
						    (unsigned long long)draw_below(LINKED_NAMES))};
}

/* Writes a file whose content is one value, repeated. */
static void put_linked(struct machine *m)
{
	char key[16];
	uint64_t value = ++uses.values;
	size_t size = one_in(3) ? sizeof(value) : LINKED_BYTES;
	uint64_t *words = calloc(1, size);
	for (size_t i = 0; i < size / sizeof(value); i++)
		words[i] = value;
	submit(m,
	       &(struct command){
		       .type = COMMAND_PUT, .key = linked_name(key), .value = {words, size}},
	       NULL);
	free(words);
}

static void change_links(struct machine *m)
{
	char from[16], to[16];
	struct record r;
	struct command c = {
		.type = COMMAND_UNLINK, .key = linked_name(from), .key2 = linked_name(to)};
	uint64_t what = draw_below(10);
	if (what < 5) {
		if (mvcc_get(store_mvcc(m->store), c.key, 0, &r) != 0)
			return;
		c = (struct command){.type = COMMAND_LINK, .ino = r.ino, .key = c.key2};
		record_done(&r);
	} else if (what < 8) {
		c.type = COMMAND_RENAME;
		c.rename.flags = one_in(3) ? RENAME_EXCHANGE : 0;
	}
	submit(m, &c, NULL);
}

struct linked {
	uint64_t ino;
	uint64_t modified;
	uint64_t size;
	uint64_t value;
	uint64_t nlink;
};

struct look {
	struct mvcc *mvcc;
	struct linked names[LINKED_NAMES];
	uint32_t count;
	int error;
	bool torn;
};

static int look_at_name(void *ctx, const struct record *r)
{
	struct look *l = ctx;
	struct linked *name = &l->names[l->count++];
	uint64_t last = 0;
	*name = (struct linked){
		.ino = r->ino, .modified = r->modified.main, .size = r->size, .nlink = r->nlink};
	if (mvcc_read(l->mvcc, r, 0, &name->value, sizeof(name->value)) < 0 ||
	    mvcc_read(l->mvcc, r, r->size - sizeof(last), &last, sizeof(last)) < 0)
		l->error = -EIO;
	l->torn |= last != name->value;
	return l->count == LINKED_NAMES;
}

static void look_at_links(struct machine *m)
{
	struct look l = {.mvcc = store_mvcc(m->store)};
	uint64_t now = mvcc_revision(l.mvcc), revision = now - draw_below(now < 20 ? now : 20);
	if (mvcc_range(l.mvcc, text("linked/"), text("linked0"), revision, 0, look_at_name, &l) !=
		    0 ||
	    l.error != 0)
		return;
	for (uint32_t i = 0; i < l.count; i++) {
		uint32_t names = 0;
		for (uint32_t j = 0; j < l.count; j++) {
			if (l.names[j].ino != l.names[i].ino)
				continue;
			names++;
			l.torn |= memcmp(&l.names[i], &l.names[j], sizeof(struct linked)) != 0;
		}
		if (l.torn || names != l.names[i].nlink)
			violated("machine %u sees names of one file that differ, or %u of %llu, at "
				 "revision %llu",
				 m->number, names, (unsigned long long)l.names[i].nlink,
				 (unsigned long long)revision);
	}
}

/* --- sparse files --- */

static struct span sparse_name(char *room)
{
	return (struct span){room, (size_t)snprintf(room, 16, "s%llu",
						    (unsigned long long)draw_below(SPARSE_NAMES))};
}

void uses_change_sparse(struct machine *m)
{
	char from[16], to[16];
	struct command c = {.type = COMMAND_WRITE, .key = sparse_name(from), .mode = 0644};
	const size_t size = 1 + draw_below(one_in(12) ? SPARSE_BYTES : SPARSE_BYTES / 16);
	void *bytes = memset(malloc(size), (uint8_t)++uses.values, size);
	const struct command_range range = {draw_below(SPARSE_BYTES / 2), {bytes, size}};
	const uint64_t what = draw_below(10);
	if (what < 5) {
		c.write.flags = WRITE_CREATE;
		c.write.ranges = &range;
		c.write.ranges_count = 1;
	} else if (what < 7) {
		c.type = COMMAND_SETATTR;
		c.set.mask = SET_SIZE;
		c.set.size = range.offset;
	} else {
		c.type = COMMAND_RENAME;
		c.key2 = sparse_name(to);
		c.rename.flags = one_in(2) ? RENAME_EXCHANGE : 0;
	}
	submit(m, &c, NULL);
	free(bytes);
}

/* --- leases and compaction --- */

static void lease(struct machine *m)
{
	static const uint8_t types[] = {COMMAND_LEASE_GRANT, COMMAND_LEASE_REVOKE,
					COMMAND_LEASE_KEEPALIVE, COMMAND_LEASE_KEEPALIVE};
	struct command c = {.type = types[draw_below(sizeof(types))],
			    .lease.id = 1 + draw_below(LEASES)};
	if (c.type == COMMAND_LEASE_GRANT)
		c.lease.ttl_s = (uint32_t)draw_between(1, 5);
	submit(m, &c, NULL);
}

static void put_leased(struct machine *m)
{
	char key[32];
	snprintf(key, sizeof(key), "leased/%llu", (unsigned long long)draw_below(4));
	submit(m,
	       &(struct command){.type = COMMAND_PUT,
				 .key = text(key),
				 .value = text("x"),
				 .write.flags = WRITE_LEASED,
				 .lease.id = 1 + draw_below(LEASES)},
	       NULL);
}

static void compact(struct machine *m)
{
	uint64_t now = mvcc_revision(store_mvcc(m->store));
	const uint64_t reach = machine_settings.cuts ? 600 : 60;
	if (machine_settings.retain_ns > 0)
		return;
	submit(m,
	       &(struct command){.type = COMMAND_COMPACT,
				 .compact.revision = now - draw_below(now < reach ? now : reach)},
	       NULL);
}

/* --- exclusive creates --- */

/* Writes a reserved file. The file is never deleted, so only one write may succeed. */
static int write_exclusive(struct machine *m, uint64_t number, uint64_t sequence)
{
	char key[32];
	snprintf(key, sizeof(key), EXCLUSIVE_KEY, (unsigned long long)number);
	struct command_range range = {0, {&sequence, sizeof(sequence)}};
	struct command make = {.type = COMMAND_WRITE,
			       .uid = RESERVING_UID,
			       .key = text(key),
			       .write.flags = WRITE_CREATE | WRITE_EXCL,
			       .write.ranges = &range,
			       .write.ranges_count = 1,
			       .reserve.id = sequence,
			       .mode = 0644};
	int error = submit(m, &make, NULL);
	if (error == 0 && ++uses.winners[number] > 1)
		violated("machine %u has made %s exclusively, which another one had made before",
			 m->number, key);
	return error;
}

/* Several clients race to create the same file. Each reserves the name first, as O_EXCL does. */
static void make_exclusively(struct machine *m)
{
	char key[32];
	uint64_t number = uses.exclusive, sequence = 0;
	if (one_in(6) && uses.exclusive + 1 < EXCLUSIVE_MAX)
		uses.exclusive++;
	snprintf(key, sizeof(key), EXCLUSIVE_KEY, (unsigned long long)number);
	struct command reserve = {.type = COMMAND_RESERVE, .key = text(key), .uid = RESERVING_UID};
	int error = submit(m, &reserve, &sequence);
	if (error == -ENOENT)
		submit(m, &(struct command){.type = COMMAND_MKDIR, .key = text("excl")}, NULL);
	if (error == 0)
		write_exclusive(m, number, sequence);
}

/* Appends to a shared file, or sometimes truncates it based on the version that this machine
 * sees. */
static void append_or_cut(struct machine *m)
{
	static const char line[6000] = "line";
	struct record r = {0};
	struct command_range range = {0, {line, 1 + draw_below(sizeof(line))}};
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("appended"),
			    .write.flags = WRITE_CREATE | WRITE_APPEND,
			    .write.ranges = &range,
			    .write.ranges_count = 1,
			    .mode = 0644};
	if (one_in(4) && mvcc_get(store_mvcc(m->store), c.key, 0, &r) == 0) {
		c.write.base = r.modified.main;
		c.write.base_size = r.size;
	}
	record_done(&r);
	submit(m, &c, NULL);
}

void uses_act(struct machine *m)
{
	uint64_t what = draw_below(30);
	if (what < 3)
		put_pair(m);
	else if (what < 7)
		look_at_pair(m);
	else if (what < 9)
		lease(m);
	else if (what < 11)
		put_leased(m);
	else if (what < 14)
		make_exclusively(m);
	else if (what < 17)
		append_or_cut(m);
	else if (what < 18)
		compact(m);
	else if (what < 20)
		put_linked(m);
	else if (what < 23)
		change_links(m);
	else if (what < 25)
		look_at_links(m);
	else
		trees_act(m);
}

/* --- watching --- */

struct heard {
	uint64_t main;
	uint64_t hash;
};

static void format_hash(struct writer *out, const struct mvcc_event *e)
{
	struct heard h = {e->rev.main, e->type};
	const struct span parts[] = {e->key, e->to};
	for (uint32_t i = 0; i < 2; i++)
		for (size_t k = 0; k < parts[i].size; k++)
			h.hash = (h.hash ^ ((const uint8_t *)parts[i].data)[k]) * 0x100000001b3u;
	writer_raw(out, &h, sizeof(h));
}

static void note(const struct machine *m, uint64_t revision, uint64_t hash)
{
	if (revision >= uses.told_capacity) {
		size_t capacity = 2 * (size_t)revision + 1024;
		uses.told = heap_resize(HEAP_WORLD, uses.told, capacity * sizeof(*uses.told));
		memset(uses.told + uses.told_capacity, 0,
		       (capacity - uses.told_capacity) * sizeof(*uses.told));
		uses.told_capacity = capacity;
	}
	if (uses.told[revision] == 0)
		uses.told[revision] = hash;
	else if (uses.told[revision] != hash)
		violated("machine %u is told something else of revision %llu than others were",
			 m->number, (unsigned long long)revision);
}

static void take(struct machine *m, const struct writer *out)
{
	uint64_t *next = &uses.next[m->number - 1];
	for (size_t at_byte = 0; at_byte < out->size;) {
		struct heard h;
		uint64_t hash = 0x9e37, revision;
		memcpy(&h, out->data + at_byte, sizeof(h));
		revision = h.main;
		if (revision < *next)
			violated("machine %u is told of revision %llu again", m->number,
				 (unsigned long long)revision);
		for (; *next < revision; ++*next)
			note(m, *next, SEEN_NOTHING);
		for (; at_byte < out->size && h.main == revision; at_byte += sizeof(h)) {
			hash = (hash ^ h.hash) * 0x9e3779b97f4a7c15u;
			if (at_byte + sizeof(h) < out->size)
				memcpy(&h, out->data + at_byte + sizeof(h), sizeof(h));
		}
		note(m, revision, hash | 2);
		*next = revision + 1;
		happened(HAPPENED_watched, m->number, revision, hash);
	}
}

void *uses_watch(void *machine)
{
	struct machine *m = machine;
	struct watch_hub *hub = store_watch(m->store);
	struct watch_batch batch = {
		.format = format_hash, .bytes_soft = 4096, .bytes_hard = 1 << 20};
	struct watch w = {0};
	watch_begin(hub, &w, text(""), WATCH_PREFIX, uses.next[m->number - 1]);
	while (!m->stopping) {
		fiber_sleep((int64_t)draw_below(400 * MS));
		writer_clear(&batch.out);
		batch.events = 0;
		int error = watch_read(hub, &w, &batch);
		if (error == 0) {
			take(m, &batch.out);
			continue;
		}
		if (error != -ENODATA)
			break;
		happened(HAPPENED_fell_behind, m->number, uses.next[m->number - 1], 0);
		watch_end(&w);
		uses.next[m->number - 1] = watch_oldest(hub);
		watch_begin(hub, &w, text(""), WATCH_PREFIX, uses.next[m->number - 1]);
	}
	watch_end(&w);
	writer_free(&batch.out);
	return NULL;
}
