/* Implements verify.h: compares a recovered store with the workload's expected files. */
#include "base/error.h"
#include "store/mvcc/cut.h"
#include "ext/mirror/feed/keyring.h"
#include "store/store.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/power/mirror_load.h"
#include "tests/power/verify.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BARRIER_SECONDS 20
#define EMPTY_REVISION 1u /* The revision of a new store. */

void progress_feed(struct progress *p, const struct event *e)
{
	uint32_t w = (uint32_t)e->ino, op = (uint32_t)e->offset;
	if (e->kind == RECORD_BEGUN) {
		p->begun[w] = op + 1;
	} else if (e->kind == RECORD_DONE) {
		if (p->load->publishes == 0)
			load_apply(&p->states[w], &p->load->workers[w]->ops[op]);
		p->done[w] = op + 1;
	} else if (e->kind == RECORD_SEEN) {
		p->seen = e->offset;
	}
}

struct waiting {
	struct store_op op;
	pthread_mutex_t mutex;
	pthread_cond_t done;
	bool over;
};

static void wake(struct store_op *op)
{
	struct waiting *w = (struct waiting *)op;
	pthread_mutex_lock(&w->mutex);
	w->over = true;
	pthread_cond_signal(&w->done);
	pthread_mutex_unlock(&w->mutex);
}

static int barrier(struct store *s)
{
	struct waiting w = {.op = {.done = wake},
			    .mutex = PTHREAD_MUTEX_INITIALIZER,
			    .done = PTHREAD_COND_INITIALIZER};
	store_barrier(s, &w.op);
	pthread_mutex_lock(&w.mutex);
	while (!w.over)
		pthread_cond_wait(&w.done, &w.mutex);
	pthread_mutex_unlock(&w.mutex);
	return w.op.result.error;
}

/* Returns the whole file in malloc'ed memory. On failure, returns NULL with a negative errno in
 * *size, which is -ENOENT for a missing file. */
static uint8_t *load_key_at(struct store *s, const char *key, uint64_t revision, ssize_t *size)
{
	struct record r = {0};
	int rc = mvcc_get(store_mvcc(s), (struct span){key, strlen(key)}, revision, &r);
	if (rc < 0) {
		*size = rc;
		return NULL;
	}
	uint8_t *data = malloc(r.size + 1);
	if (!data)
		abort();
	uint64_t at = 0;
	ssize_t n = 1;
	while (at < r.size && n > 0) {
		n = mvcc_read(store_mvcc(s), &r, at, data + at, r.size - at);
		at += n > 0 ? (uint64_t)n : 0;
	}
	*size = n < 0 ? n : (ssize_t)at;
	record_done(&r);
	if (n >= 0)
		return data;
	free(data);
	return NULL;
}

static uint8_t *load_key(struct store *s, const char *key, ssize_t *size)
{
	return load_key_at(s, key, 0, size);
}

static bool key_holds(struct store *s, const char *key, uint64_t revision,
		      const struct load_file *f)
{
	ssize_t size;
	uint8_t *data = load_key_at(s, key, revision, &size);
	bool ok = f->there ? size == (ssize_t)f->size : size == -ENOENT;
	if (ok && f->there) {
		uint8_t *expected = malloc(f->size);
		if (!expected)
			abort();
		load_content(f->seed, expected, f->size);
		ok = memcmp(expected, data, f->size) == 0;
		free(expected);
	}
	free(data);
	return ok;
}

static bool holds(struct store *s, uint32_t worker, uint32_t slot, uint64_t revision,
		  const struct load_file *f)
{
	char key[64];
	snprintf(key, sizeof(key), "w%u/f%u", worker, slot);
	return key_holds(s, key, revision, f);
}

/* Returns the first slot that differs from `state`, LOAD_SLOTS if the directory differs, or -1 if
 * all match. */
static int differs(struct store *s, uint32_t worker, const struct load_state *state)
{
	char key[32];
	struct record r = {0};
	snprintf(key, sizeof(key), "w%u", worker);
	bool dir = mvcc_get(store_mvcc(s), (struct span){key, strlen(key)}, 0, &r) == 0;
	record_done(&r);
	if (dir != state->dir)
		return LOAD_SLOTS;
	for (uint32_t i = 0; i < LOAD_SLOTS; i++)
		if (!holds(s, worker, i, 0, &state->files[i]))
			return (int)i;
	return -1;
}

static bool check_worker(const struct progress *p, struct store *s, uint32_t worker,
			 struct error *why)
{
	int slot = differs(s, worker, &p->states[worker]);
	if (slot >= 0 && p->begun[worker] > p->done[worker]) {
		struct load_state after = p->states[worker];
		load_apply(&after, &p->load->workers[worker]->ops[p->done[worker]]);
		if (differs(s, worker, &after) < 0)
			return true;
	}
	if (slot >= 0)
		error_set(why, "w%u/f%d is not as operation %u of worker %u left it%s", worker,
			  slot, p->done[worker], worker,
			  p->begun[worker] > p->done[worker] ? ", nor as the next one does" : "");
	return slot < 0;
}

/* Checks that each kept version of a worker's file 0 is that of one of its saves. */
static bool check_history(const struct progress *p, struct store *s, uint32_t worker,
			  struct error *why)
{
	struct mvcc_version *versions = NULL;
	size_t count = 0;
	char key[32];
	snprintf(key, sizeof(key), "w%u/f0", worker);
	int rc = mvcc_history(store_mvcc(s), (struct span){key, strlen(key)}, &versions, &count);
	bool ok = rc == 0 || rc == -ENOENT;
	/* The versions are in the order of their saves. */
	uint32_t next = 0;
	for (size_t i = 0; ok && i < count; i++)
		for (ok = false; !ok && next < p->begun[worker]; next++) {
			const struct load_op *op = &p->load->workers[worker]->ops[next];
			ok = op->kind == LOAD_WRITE &&
			     holds(s, worker, 0, versions[i].rev.main,
				   &(struct load_file){
					   .there = true, .seed = op->seed, .size = op->size});
		}
	free(versions);
	if (!ok)
		error_set(why, "an old version of %s is not as it was saved", key);
	return ok;
}

/* --- erasures --- */

/* The versions that a worker's file 0 has had. */
struct saves {
	struct save {
		struct load_file file;
		uint32_t made;   /* The operation that made it current. */
		uint32_t erased; /* The first erasure after its replacement, or UINT32_MAX. */
		bool readable;
	} all[LOAD_OPS_MAX];
	uint32_t count;
	uint32_t hidden_revisions;
};

static void list_saves(const struct load_worker *w, uint32_t ops, struct saves *out)
{
	struct load_state state = {0};
	uint32_t erased = 0;

	out->count = out->hidden_revisions = 0;
	for (uint32_t i = 0; i < ops; i++) {
		const uint32_t before = state.files[0].seed;
		load_apply(&state, &w->ops[i]);
		if (state.files[0].seed != before)
			out->all[out->count++] = (struct save){
				.file = state.files[0], .made = i, .erased = UINT32_MAX};
		while (w->ops[i].kind == LOAD_ERASE && erased + 1 < out->count)
			out->all[erased++].erased = i;
	}
}

/* Reads the file at each revision. It must be missing, then cut, and then have its saves in order.
 * Returns false if it is not. */
static bool read_saves(struct store *s, uint32_t worker, struct saves *saves)
{
	struct save *at = NULL;
	char key[32];

	snprintf(key, sizeof(key), "w%u/f0", worker);
	for (uint64_t revision = 1; revision <= mvcc_revision(store_mvcc(s)); revision++) {
		struct record r = {0};
		const int rc = mvcc_get(store_mvcc(s), span_of_string(key), revision, &r);
		const bool is_new = r.modified.main == revision;
		record_done(&r);
		saves->hidden_revisions += rc == -ENODATA;
		if (rc != 0 &&
		    (at || (rc != -ENODATA && (rc != -ENOENT || saves->hidden_revisions))))
			return false;
		if (!is_new)
			continue;
		for (at = at ? at + 1 : saves->all; at < saves->all + saves->count; at++)
			if (holds(s, worker, 0, revision, &at->file))
				break;
		if (at == saves->all + saves->count)
			return false;
		at->readable = true;
	}
	return true;
}

bool verify_file_has(const char *data, const struct load_file *f)
{
	uint8_t start[sizeof(uint64_t)]; /* No other save has these bytes. */
	size_t size;
	char *bytes = file_load(path("%s/store/data.mdb", data), &size);

	if (!bytes)
		abort();
	load_content(f->seed, start, sizeof(start));
	const bool found = memmem(bytes, size, start, sizeof(start));
	free(bytes);
	return found;
}

/* Returns what is wrong with one save, or NULL. */
static const char *save_fault(const struct progress *p, struct store *s, uint32_t worker,
			      const struct save *save)
{
	if (save->erased == UINT32_MAX)
		return save->readable || save->made >= p->done[worker] ? NULL : "is lost";
	if (save->erased >= p->done[worker])
		return NULL;
	if (save->readable)
		return "can be read after its erasure";
	const bool done = mvcc_erasure(store_mvcc(s)).state == ERASURE_DONE;
	return done && verify_file_has(p->data, &save->file) ? "is in data.mdb after its erasure"
							     : NULL;
}

/* Checks that exactly the erased saves are gone, and that reads of them give -ENODATA. */
static bool check_erasures(const struct progress *p, struct store *s, uint32_t worker,
			   struct error *why)
{
	static struct saves saves;
	uint32_t lost = 0;

	list_saves(p->load->workers[worker], p->begun[worker], &saves);
	error_set(why, "the history of w%u/f0 has a wrong version, or a wrong error", worker);
	if (!read_saves(s, worker, &saves))
		return false;
	for (const struct save *save = saves.all; save < saves.all + saves.count; save++) {
		const char *fault = save_fault(p, s, worker, save);
		if (fault) {
			error_set(why, "save %u of w%u/f0 %s", save->made, worker, fault);
			return false;
		}
		lost += !save->readable && save->erased != UINT32_MAX;
	}
	return lost <= saves.hidden_revisions && (lost > 0 || saves.hidden_revisions == 0);
}

static bool erasure_is_done(void *store)
{
	return mvcc_erasure(store_mvcc(store)).state == ERASURE_DONE;
}

/* The node must finish an interrupted erasure by itself. */
static bool check_finished_erasures(const struct progress *p, struct store *s, struct error *why)
{
	if (!wait_until(erasure_is_done, s, BARRIER_SECONDS * 1000)) {
		error_set(why, "the erasure does not finish");
		return false;
	}
	for (uint32_t w = 0; w < p->load->workers_count; w++)
		if (!check_erasures(p, s, w, why))
			return false;
	return true;
}

/* --- the shared file --- */

/* Parses a line of the shared file. Returns false if no worker could have written the line. */
static bool parse_line(const struct progress *p, const uint8_t *line, uint32_t *worker,
		       uint32_t *op)
{
	char text[LOAD_LINE_BYTES + 1], expected[LOAD_LINE_BYTES + 1];
	memcpy(text, line, LOAD_LINE_BYTES);
	text[LOAD_LINE_BYTES] = '\0';
	if (sscanf(text, "w%4u-%8u.", worker, op) != 2 || *worker >= p->load->workers_count ||
	    *op >= p->begun[*worker])
		return false;
	load_line(*worker, *op, expected);
	return memcmp(text, expected, LOAD_LINE_BYTES) == 0 &&
	       p->load->workers[*worker]->ops[*op].kind == LOAD_APPEND;
}

static bool check_lines(const struct progress *p, const uint8_t *data, size_t size, uint8_t *seen,
			struct error *why)
{
	if (size % LOAD_LINE_BYTES != 0) {
		error_set(why, "the shared file ends within a line");
		return false;
	}
	for (size_t at = 0; at < size; at += LOAD_LINE_BYTES) {
		uint32_t worker, op;
		if (!parse_line(p, data + at, &worker, &op) || seen[worker * LOAD_OPS_MAX + op]++) {
			error_set(
				why,
				"a line of the shared file is torn, doubled or from nowhere: %.16s",
				(const char *)data + at);
			return false;
		}
	}
	for (uint32_t w = 0; w < p->load->workers_count; w++)
		for (uint32_t op = 0; op < p->done[w]; op++)
			if (p->load->workers[w]->ops[op].kind == LOAD_APPEND &&
			    !seen[w * LOAD_OPS_MAX + op]) {
				error_set(why, "the line of operation %u of worker %u is lost", op,
					  w);
				return false;
			}
	return true;
}

static bool check_shared(const struct progress *p, struct store *s, struct error *why)
{
	ssize_t size;
	uint8_t *data = load_key(s, LOAD_SHARED, &size);
	uint8_t *seen = calloc(LOAD_WORKERS_MAX, LOAD_OPS_MAX);
	bool ok = size >= 0 || size == -ENOENT;
	if (!seen)
		abort();
	if (ok)
		ok = check_lines(p, data, size < 0 ? 0 : (size_t)size, seen, why);
	else
		error_set(why, "the shared file cannot be read: %s", strerror((int)-size));
	free(seen);
	free(data);
	return ok;
}

/* --- publishes --- */

/* Checks that each revision after the first is exactly one publish, whole and in order. */
static bool check_publishes(const struct progress *p, struct store *s, struct error *why)
{
	const uint64_t count = mvcc_revision(store_mvcc(s)) - EMPTY_REVISION;
	char key[32];

	if (count < p->done[0] || count > p->begun[0]) {
		error_set(why, "%" PRIu64 " new revisions after %u to %u publishes", count,
			  p->done[0], p->begun[0]);
		return false;
	}
	for (uint32_t version = 0; version < count; version++)
		for (uint32_t slot = 0; slot < LOAD_TREE_FILES; slot++) {
			const struct load_file f = load_tree_file(version, slot);
			snprintf(key, sizeof(key), LOAD_TREE "/f%u", slot);
			if (!key_holds(s, key, EMPTY_REVISION + 1 + version, &f)) {
				error_set(why, "%s is not as publish %u left it", key, version);
				return false;
			}
		}
	return true;
}

static bool check_all(const struct progress *p, struct store *s, struct error *why)
{
	int rc = barrier(s);
	if (rc < 0) {
		error_set(why, "no barrier passes: %s", strerror(-rc));
		return false;
	}
	if (p->load->publishes > 0)
		return check_publishes(p, s, why);
	for (uint32_t w = 0; w < p->load->workers_count; w++)
		if (!check_worker(p, s, w, why) ||
		    (p->load->erases_through ? !check_erasures(p, s, w, why)
					     : p->load->edits && !check_history(p, s, w, why)))
			return false;
	return check_shared(p, s, why) &&
	       (!p->load->erases_through || check_finished_erasures(p, s, why));
}

/* --- mirrors --- */

static void *load_from_store(void *store, const char *key, size_t *size)
{
	ssize_t got;
	void *content = load_key(store, key, &got);
	*size = (size_t)got;
	return content;
}

/* Checks that the mirror has the files of its revision, and all changes up to `seen`. */
static bool check_revision(const struct mirror_load *l, struct store *s, uint64_t seen,
			   struct error *why)
{
	const uint64_t revision = store_complete(s) ? mvcc_revision(store_mvcc(s)) : 0;
	uint64_t needed = seen;

	while (needed > 1 && l->checksums[needed - 1] == l->checksums[needed])
		needed--;
	if (revision < needed || revision > l->revision) {
		error_set(why, "the mirror has revision %" PRIu64 " after %" PRIu64, revision,
			  seen);
		return false;
	}
	error_set(why, "the mirror's files are not those of revision %" PRIu64, revision);
	return revision == 0 || mirror_load_checksum(load_from_store, s) == l->checksums[revision];
}

static bool check_alone(const struct progress *p, struct store *s, struct error *why)
{
	return check_revision(p->mirror, s, p->seen, why);
}

static bool check_caught_up(const struct progress *p, struct store *s, struct error *why)
{
	struct store_status status;

	if (barrier(s) == 0)
		return check_revision(p->mirror, s, p->mirror->revision, why);
	store_status(s, &status);
	error_set(why, "the mirror does not catch up: %s", status.health);
	return false;
}

/* --- starting a node --- */

static bool start_and_check(const struct progress *p, const struct store_config *config,
			    bool (*check)(const struct progress *p, struct store *s,
					  struct error *why),
			    struct error *why)
{
	struct store *s = NULL;
	if (store_open(config, &s, why) < 0)
		return false;
	bool ok = check(p, s, why);
	store_close(s);
	return ok;
}

/* The recorded mirror has ended, so its own port serves as an upstream that does not answer. */
static bool verify_mirror(const struct progress *p, struct store_config *config, struct error *why)
{
	const struct cluster_node *nodes = p->mirror->cluster->nodes;

	if (keyring_load(p->mirror->key_file, &config->keyring, why) != 0)
		return false;
	config->name = nodes[1].name;
	config->upstreams_count = 1;
	snprintf(config->upstreams[0], sizeof(config->upstreams[0]), "%s:%d", nodes[1].host,
		 nodes[1].client_port);
	bool ok = start_and_check(p, config, check_alone, why);
	snprintf(config->upstreams[0], sizeof(config->upstreams[0]), "%s:%d", nodes[0].host,
		 nodes[0].client_port);
	ok = ok && start_and_check(p, config, check_caught_up, why);
	keyring_free(config->keyring);
	return ok;
}

bool verify_image(struct progress *p, const char *data, struct error *why)
{
	struct store_config config = {.data = data,
				      .name = "n1",
				      .timeout_ns = BARRIER_SECONDS * INT64_C(1000000000),
				      .heartbeat_ms = 50,
				      .election_ms = 500,
				      .max_file = 64u << 20,
				      .quota = UINT64_C(8) << 30};
	p->data = data;
	return p->mirror ? verify_mirror(p, &config, why)
			 : start_and_check(p, &config, check_all, why);
}
