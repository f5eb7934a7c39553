/* Implements revisions.h with a list of keys, each of which has a list of versions. */
#include "store/mvcc/internal.h"
#include "tests/sim/checks_view.h"
#include "tests/sim/heap.h"
#include "tests/sim/revisions.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define READ_BYTES 65536u

static struct key_history *keys;
static uint64_t newest;
static int64_t *times; /* The time of each revision. */
static size_t times_capacity;

void revisions_begin(void)
{
	keys = NULL;
	newest = 1;
	times = NULL;
	times_capacity = 0;
}

const struct key_history *revisions_keys(void)
{
	return keys;
}

int64_t revisions_time(uint64_t revision)
{
	return times[revision];
}

uint64_t revisions_newest(void)
{
	return newest;
}

/* --- hashes --- */

static uint64_t hash_directory(const struct record *r)
{
	const uint64_t fields[] = {r->ino, r->mode, r->uid, r->gid};
	return S_ISDIR(r->mode) ? checks_hash(1, fields, sizeof(fields)) | 1 : VERSION_ABSENT;
}

int revisions_describe(struct mvcc *store, const struct record *r, struct key_version *out)
{
	const uint64_t fields[] = {
		r->ino,  r->mode,          r->uid,          r->gid,     r->nlink,
		r->size, r->modified.main, r->created.main, r->version, (uint64_t)r->mtime_ns};
	uint64_t content = checks_hash(1, r->data.data, r->data.size);
	uint8_t bytes[READ_BYTES];

	for (uint64_t offset = 0; S_ISREG(r->mode) && offset < r->size; offset += READ_BYTES) {
		ssize_t got = mvcc_read(store, r, offset, bytes, READ_BYTES);
		if (got < 0)
			return (int)got;
		content = checks_hash(content, bytes, (size_t)got);
	}
	const uint64_t hash = checks_hash(content, r->xattrs.data, r->xattrs.size);
	*out = (struct key_version){.revision = r->stored.main,
				    .sub = r->stored.sub,
				    .mode = r->mode,
				    .ino = r->ino,
				    .modified = r->modified.main,
				    .content_hash = content,
				    .hash = checks_hash(hash, fields, sizeof(fields)) | 1,
				    .directory_hash = hash_directory(r)};
	return 0;
}

/* --- adding revisions --- */

static struct key_history *history_of(struct span key)
{
	struct key_history **place = &keys;
	while (*place && span_compare((*place)->key, key) < 0)
		place = &(*place)->next;
	if (*place && span_equal((*place)->key, key))
		return *place;
	struct key_history *h = world_alloc(sizeof(*h) + key.size);
	*h = (struct key_history){.next = *place,
				  .key = {memcpy(h + 1, key.data, key.size), key.size}};
	return *place = h;
}

static void add_version(struct mvcc *store, struct span key, uint64_t revision)
{
	struct key_version v = {.revision = revision};
	struct record r = {0};
	int error = mvcc_get(store, key, 0, &r);

	if (!error)
		error = revisions_describe(store, &r, &v);
	if (error && error != -ENOENT)
		v.hash = v.directory_hash = VERSION_UNREADABLE;
	record_done(&r);
	/* Another member may have added this version meanwhile. */
	struct key_history *h = history_of(key);
	if (h->newest && h->newest->revision >= revision)
		return;
	v.older = h->newest;
	h->newest = memcpy(world_alloc(sizeof(v)), &v, sizeof(v));
}

void revisions_add(struct mvcc *store, int64_t time_ns)
{
	const uint64_t revision = store->writing.main;
	const struct buffer *b = store->active;
	struct record_outline outline;

	if (store->writing.sub == 0 || revision <= newest)
		return;
	for (size_t i = store->writing.records_first; i < b->records_count; i++)
		if (record_peek(b->records[i].bytes, &outline) == 0 && outline.key.size > 0)
			add_version(store, outline.key, revision);
	times = checks_reach(times, &times_capacity, revision, sizeof(*times));
	times[revision] = time_ns;
	newest = MAX(newest, revision);
}

/* --- comparing --- */

const struct key_version *revisions_version_at(const struct key_history *h, uint64_t revision)
{
	const struct key_version *v = h->newest;
	while (v && v->revision > revision)
		v = v->older;
	return v;
}

uint64_t revisions_last_change(const struct mirror_paths *paths, uint64_t revision)
{
	uint64_t last = 0;
	for (const struct key_history *h = keys; h; h = h->next) {
		const struct key_version *v = revisions_version_at(h, revision);
		if (v && paths_place(paths, h->key) == PATH_INSIDE)
			last = MAX(last, v->revision);
	}
	return last;
}

struct comparison {
	struct machine *machine;
	const struct mirror_paths *paths;
	uint64_t revision;
	const struct key_history *next; /* The first key that has not been compared yet. */
	int error;
};

static void compare_key(struct comparison *c, const struct key_history *h, uint64_t found)
{
	const struct key_version *v = revisions_version_at(h, c->revision);
	const enum path_place place = paths_place(c->paths, h->key);
	const uint64_t wanted = !v || place == PATH_OUTSIDE ? VERSION_ABSENT
				: place == PATH_ABOVE       ? v->directory_hash
							    : v->hash;

	if (found != wanted && wanted != VERSION_UNREADABLE)
		violated("mirror %u %s %.*s at revision %llu", c->machine->number,
			 found == VERSION_ABSENT    ? "lacks"
			 : wanted == VERSION_ABSENT ? "must not have"
						    : "has another content of",
			 (int)h->key.size, (const char *)h->key.data,
			 (unsigned long long)c->revision);
}

static int compare_record(void *ctx, const struct record *r)
{
	struct comparison *c = ctx;
	struct key_version found = {.hash = hash_directory(r) | 1};

	if (paths_place(c->paths, r->key) != PATH_ABOVE)
		c->error = revisions_describe(store_mvcc(c->machine->store), r, &found);
	if (c->error)
		return 1;
	for (; c->next && span_compare(c->next->key, r->key) < 0; c->next = c->next->next)
		compare_key(c, c->next, VERSION_ABSENT);
	if (c->next && span_equal(c->next->key, r->key)) {
		compare_key(c, c->next, found.hash);
		c->next = c->next->next;
	} else {
		compare_key(c, &(struct key_history){.key = r->key}, found.hash);
	}
	return 0;
}

int revisions_compare(struct machine *m, const struct mirror_paths *paths, uint64_t revision)
{
	struct comparison c = {m, paths, revision, keys, 0};

	if (revision > newest)
		violated("mirror %u has revision %llu, which no member has applied", m->number,
			 (unsigned long long)revision);
	int error = mvcc_range(store_mvcc(m->store), (struct span){NULL, 0}, (struct span){NULL, 0},
			       revision, 0, compare_record, &c);
	if (error || c.error)
		return error ? error : c.error;
	for (; c.next; c.next = c.next->next)
		compare_key(&c, c.next, VERSION_ABSENT);
	happened(HAPPENED_mirror_compared, m->number, revision, 0);
	return 0;
}
