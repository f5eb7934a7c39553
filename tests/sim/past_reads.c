/* Implements past_reads.h. A read may overlap with commands. So it must fail if its data was hidden
 * at the store's position before the read, and may fail if that is so at the position after it. */
#include "store/apply/plan.h"
#include "store/command/tree.h"
#include "store/mvcc/internal.h"
#include "tests/sim/checks_view.h"
#include "tests/sim/cut_model.h"
#include "tests/sim/past_reads.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define KEY_BYTES 64u /* No client uses a longer key. */
#define RANDOM_READS 6u
#define OPEN_NS_MAX (3 * SECOND)

struct reading {
	struct mvcc *store;
	struct position before;
	const struct key_history *history; /* The key to read. */
	uint64_t revision;
	uint64_t answers; /* The hash of what all members must agree on. */
	/* A listing or a range reads the keys in [start, end), of the directory `dir`. */
	struct span dir, start, end;
	char bounds[2][KEY_BYTES];
	const struct key_history *next; /* The first key that it has not compared yet. */
};

/* A flipped bit excuses any answer here. The checks of the present still apply. */
static void wrong(const struct reading *g, struct span key, const char *what, int error)
{
	if (!machine_now()->damaged)
		violated("machine %u, '%.*s' at revision %llu, after entry %llu: %s (error %d)",
			 machine_now()->number, (int)key.size, (const char *)key.data,
			 (unsigned long long)g->revision, (unsigned long long)g->before.applied,
			 what, error);
}

static void note_answer(struct reading *g, uint64_t answer)
{
	g->answers = checks_hash_number(g->answers, answer);
}

/* Returns NULL if the key does not exist at the revision. */
static const struct key_version *existing(const struct key_history *h, uint64_t revision)
{
	const struct key_version *v = revisions_version_at(h, revision);
	return v && v->hash != VERSION_ABSENT ? v : NULL;
}

/* Selects the keys below a directory, which may be the root. */
static void select_below(struct reading *g, struct span dir)
{
	const size_t size = dir.size > 0 ? dir.size + 1 : 0;
	*(char *)mempcpy(g->bounds[0], dir.data, dir.size) = '/';
	*(char *)mempcpy(g->bounds[1], dir.data, dir.size) = '/' + 1;
	g->dir = dir;
	g->start = (struct span){g->bounds[0], size};
	g->end = (struct span){g->bounds[1], size};
	g->next = revisions_keys();
}

/* Inside the cut of a child, a directory may have the times and link count of an earlier
 * revision. */
static bool is_approximate(const struct reading *g, const struct record *r)
{
	return S_ISDIR(r->mode) && (mvcc_entries_are_cut(g->store, r->key, g->revision) ||
				    g->revision < mvcc_compact_revision(g->store));
}

static void check_record(struct reading *g, const struct key_history *h, const struct record *r)
{
	const struct key_version *v = existing(h, g->revision);
	struct key_version found;
	const int error = revisions_describe(g->store, r, &found);

	/* Only a snapshot may take a version away from its reader. */
	if (error == -ESTALE && atomic_load(&g->store->replacements) > 0 &&
	    cut_model_hides(position_of(g->store), h, g->revision))
		return;
	if (error != 0 || !v)
		wrong(g, h->key, error ? "its content can't be read" : "it did not exist", error);
	else if (cut_model_hides(g->before, h, g->revision))
		wrong(g, h->key, "it can be read inside a cut", 0);
	else if (v->hash != VERSION_UNREADABLE &&
		 (is_approximate(g, r) ? found.directory_hash != v->directory_hash ||
						 found.modified != v->modified
				       : found.hash != v->hash || found.revision != v->revision))
		wrong(g, h->key, "it differs from what was saved", 0);
}

/* --- one key --- */

static void count_get(const struct reading *g, int error)
{
	const uint64_t whole = mvcc_whole_revision(g->store);
	const struct cut c = cut_model_of_key(g->before, g->history->key);

	if (g->revision < g->before.compact_rev || g->revision >= whole)
		return;
	happened(error == -ENODATA ? HAPPENED_past_hidden : HAPPENED_past_spared,
		 machine_now()->number, g->revision, whole);
	if (c.from < g->before.compact_rev && g->revision < c.until)
		happened(HAPPENED_cut_compacted, machine_now()->number, g->revision, 0);
}

static void read_key(struct reading *g)
{
	const struct key_history *h = g->history;
	struct record r;
	const int error = mvcc_get(g->store, h->key, g->revision, &r);

	note_answer(g, (uint64_t)error);
	count_get(g, error);
	if (error == 0) {
		check_record(g, h, &r);
		record_done(&r);
	} else if (error == -ENOENT) {
		if (existing(h, g->revision) || cut_model_hides(g->before, h, g->revision))
			wrong(g, h->key, "it is said not to exist", error);
	} else if (error != -ENODATA ||
		   !cut_model_may_hide(position_of(g->store), h, g->revision)) {
		wrong(g, h->key, "it can't be read, although nothing has deleted it", error);
	}
}

/* Apply walks these versions too, so all members must list the same ones. */
static void read_versions(struct reading *g)
{
	const struct key_history *h = g->history;
	struct mvcc_version *all = NULL, at = {0};
	size_t count = 0;

	note_answer(g, (uint64_t)mvcc_version_at(g->store, h->key, g->revision, &at));
	note_answer(g, 2 * at.rev.main + at.tombstone);
	note_answer(g, (uint64_t)mvcc_history(g->store, h->key, &all, &count));
	const struct position after = position_of(g->store);
	const uint64_t floor = MAX(after.compact_rev, cut_model_of_key(after, h->key).until);
	for (const struct key_version *v = h->newest; v && v->revision > floor; v = v->older) {
		while (count > 0 && all[count - 1].rev.main > v->revision)
			count--;
		if (v->revision <= g->revision && v->modified == v->revision &&
		    (count == 0 || all[count - 1].rev.main != v->revision))
			wrong(g, h->key, "its history lacks a version", 0);
	}
	for (size_t i = 0; i < count; i++)
		note_answer(g, 2 * all[i].rev.main + all[i].tombstone);
	free(all);
}

struct event_search {
	struct span key;
	uint64_t revision;
	bool found;
};

static void find_event(void *ctx, const struct mvcc_event *e)
{
	struct event_search *s = ctx;
	s->found |= e->rev.main == s->revision &&
		    (span_equal(e->key, s->key) || span_equal(e->to, s->key));
}

/* A version that stays keeps its time and its event, whatever else its revision has lost. */
static void read_change(struct reading *g)
{
	const struct key_version *v = existing(g->history, g->revision);
	struct mvcc_commit commit = {0};

	if (!v || v->modified != v->revision)
		return;
	struct event_search s = {.key = g->history->key, .revision = v->revision};
	int error = mvcc_commit_of(g->store, v->revision, &commit);
	for (struct rev at = {v->revision, 0}; error == 0 && at.main == v->revision;)
		error = mvcc_past_events(g->store, &at, 8, find_event, &s);
	const struct position after = position_of(g->store);
	if (error == -ENODATA && v->revision <= after.compact_rev)
		return;
	if (error != 0 && error != -ENODATA)
		wrong(g, s.key, "its revision can't be read", error);
	else if (!cut_model_hides(after, g->history, v->revision) &&
		 (error != 0 || !s.found || commit.time_ns != revisions_time(v->revision)))
		wrong(g, s.key, "its revision has lost its time or its event", error);
}

static bool is_hidden(const struct reading *g, struct span key)
{
	struct record r = {0};
	const int error = mvcc_get(g->store, key, g->revision, &r);
	record_done(&r);
	return error == -ENODATA;
}

/* A search by time may land before revisions that are missing. Whatever those have changed must
 * then be hidden. It fails if they reach back to the compact revision. */
static void read_by_time(struct reading *g)
{
	const uint64_t wanted = g->revision;
	if (wanted < 2)
		return;
	const int error = mvcc_revision_at(g->store, revisions_time(wanted), &g->revision);
	const uint64_t stored = mvcc_last_stored(g->store, wanted);

	if (error != 0 ? error != -ENODATA || stored > mvcc_compact_revision(g->store)
		       : g->revision > wanted)
		wrong(g, span_of_string(""), "its time finds no revision, or a later one", error);
	if (g->revision == wanted)
		return;
	happened(HAPPENED_past_gap, machine_now()->number, g->revision, wanted);
	for (const struct key_history *h = revisions_keys(); h; h = h->next) {
		const struct key_version *found = existing(h, g->revision),
					 *v = existing(h, wanted);
		if ((found ? found->modified : 0) != (v ? v->modified : 0) && !is_hidden(g, h->key))
			wrong(g, h->key, "a later time finds this state, which had changed by then",
			      0);
	}
}

/* --- several keys --- */

enum depth { CHILDREN, DESCENDANTS };

/* Returns the next key that the listing or range must contain, or NULL after the last. */
static const struct key_history *next_expected(struct reading *g, enum depth depth)
{
	for (const struct key_history *h; (h = g->next);) {
		g->next = h->next;
		if (!tree_has(g->dir, h->key) || h->key.size == g->dir.size ||
		    (depth == CHILDREN && !span_equal(key_parent(h->key), g->dir)))
			continue;
		if (cut_model_hides(g->before, h, g->revision))
			wrong(g, h->key, "a listing succeeds, although this key is cut", 0);
		if (existing(h, g->revision))
			return h;
	}
	return NULL;
}

static bool may_be_hidden(const struct reading *g)
{
	return cut_model_meets(position_of(g->store), g->start, g->end, g->revision);
}

static void compare_names(struct reading *g, const struct mvcc_list *list)
{
	for (const struct mvcc_name *n = list->names; n < list->names + list->count; n++) {
		const struct key_history *h = next_expected(g, CHILDREN);
		const struct key_version *v = h ? existing(h, g->revision) : NULL;
		if (!h || h->key.size != g->start.size + n->size ||
		    memcmp((const char *)h->key.data + g->start.size, n->name, n->size) != 0 ||
		    (v->hash != VERSION_UNREADABLE &&
		     (v->ino != n->ino || (v->mode ^ n->mode) & S_IFMT)))
			wrong(g, g->dir, "its listing has a wrong name", 0);
	}
	if (next_expected(g, CHILDREN))
		wrong(g, g->dir, "its listing lacks a name", 0);
}

static const struct key_history *history_of(struct span key)
{
	const struct key_history *h = revisions_keys();
	while (h && !span_equal(h->key, key))
		h = h->next;
	return h;
}

static void read_list(struct reading *g)
{
	struct mvcc_list list;
	select_below(g, key_parent(g->history->key));
	const struct key_history *dir = history_of(g->dir); /* NULL for the root. */
	const struct key_version *v = dir ? existing(dir, g->revision) : NULL;
	const int wanted = !dir ? 0 : !v ? -ENOENT : S_ISDIR(v->mode) ? 0 : -ENOTDIR;
	const int error = mvcc_list(g->store, g->dir, g->revision, &list);

	note_answer(g, (uint64_t)error);
	if (error == -ENODATA &&
	    (may_be_hidden(g) ||
	     (dir && cut_model_may_hide(position_of(g->store), dir, g->revision))))
		return;
	if (error != wanted && !(v && v->hash == VERSION_UNREADABLE))
		wrong(g, g->dir, "its listing has the wrong result", error);
	if (error == 0) {
		compare_names(g, &list);
		mvcc_list_done(&list);
	}
}

static int compare_record(void *ctx, const struct record *r)
{
	struct reading *g = ctx;
	const struct key_history *h = next_expected(g, DESCENDANTS);

	if (h && span_equal(h->key, r->key))
		check_record(g, h, r);
	else
		wrong(g, r->key, "a range has this key in the wrong place", 0);
	return 0;
}

static void read_range(struct reading *g)
{
	select_below(g, key_parent(g->history->key));
	const int error = mvcc_range(g->store, g->start, g->end, g->revision, 0, compare_record, g);

	note_answer(g, (uint64_t)error);
	if (error == 0 ? next_expected(g, DESCENDANTS) != NULL
		       : error != -ENODATA || !may_be_hidden(g))
		wrong(g, g->dir, "its range lacks a key", error);
}

/* --- choosing reads --- */

static uint64_t roll(uint64_t *dice, uint64_t below)
{
	*dice = checks_hash_number(*dice, 1);
	return (*dice >> 16) % below;
}

/* Picks a key that existed by `newest`. Other members may have added later keys to the model, so
 * the choice must not depend on those. Returns NULL if there is none. */
static const struct key_history *pick_key(uint64_t *dice, uint64_t newest)
{
	const struct key_history *picked = NULL;
	uint64_t count = 0;
	for (const struct key_history *h = revisions_keys(); h; h = h->next)
		if (revisions_version_at(h, newest) && roll(dice, ++count) == 0)
			picked = h;
	return picked;
}

/* Prefers the revisions around the ends of the key's cut. */
static uint64_t pick_revision(const struct reading *g, uint64_t *dice, uint64_t newest)
{
	const struct cut c = cut_model_of_key(g->before, g->history->key);
	const uint64_t oldest = MAX(g->before.compact_rev, 2) - 1;
	uint64_t revision = oldest + roll(dice, newest - oldest + 1);

	if (c.until > 0 && roll(dice, 3) == 0)
		revision = (roll(dice, 3) == 0 ? c.from : c.until) + roll(dice, 4) - 2;
	return MIN(MAX(revision, 1), newest);
}

/* Returns the hash of the answers. */
static uint64_t read_something(struct mvcc *store, uint64_t dice)
{
	static void (*const reads[])(struct reading * g) = {
		read_key,      read_key,    read_key,     read_list, read_list,
		read_versions, read_change, read_by_time, read_range};
	struct reading g = {.store = store, .before = position_of(store)};
	const uint64_t newest = mvcc_revision(store);

	g.history = pick_key(&dice, newest);
	if (!g.history)
		return 0;
	g.revision = pick_revision(&g, &dice, newest);
	reads[roll(&dice, sizeof(reads) / sizeof(reads[0]))](&g);
	return g.answers;
}

void past_reads_random(struct machine *m)
{
	for (uint32_t i = 0; i < RANDOM_READS; i++)
		read_something(store_mvcc(m->store), draw());
}

void past_reads_after_entry(struct mvcc *store)
{
	const struct machine *m = machine_now();
	struct mvcc_hash now;

	mvcc_hash_now(store, &now);
	const uint64_t answers = read_something(store, checks_hash_number(world_seed(), now.index));
	const uint64_t hash = checks_hash_number(answers, now.hash) | 1;
	uint64_t *agreed = &checks.committed[now.index].past_hash;
	if (m->damaged)
		return;
	if (*agreed != 0 && *agreed != hash)
		violated("machine %u has another hash or another past than others after entry %llu",
			 m->number, (unsigned long long)now.index);
	*agreed = hash;
}

void past_reads_all(struct machine *m)
{
	struct reading g = {.store = store_mvcc(m->store)};

	g.before = position_of(g.store);
	const uint64_t newest = mvcc_revision(g.store);
	for (g.history = revisions_keys(); g.history; g.history = g.history->next)
		for (const struct key_version *v = revisions_version_at(g.history, newest); v;
		     v = v->older) {
			g.revision = MAX(v->revision, g.before.compact_rev);
			read_key(&g);
			if (v->revision <= g.before.compact_rev)
				break;
		}
}

void past_reads_open_file(struct machine *m)
{
	struct reading g = {.store = store_mvcc(m->store)};
	struct record r = {0};
	uint64_t dice = draw();

	g.before = position_of(g.store);
	const uint64_t newest = mvcc_revision(g.store);
	for (uint32_t tries = 0; tries < 20 && !r.hold; tries++) {
		record_done(&r);
		r = (struct record){0};
		g.history = pick_key(&dice, newest);
		g.revision = newest - draw_below(MIN(newest, 100));
		if (g.history)
			mvcc_get(g.store, g.history->key, g.revision, &r);
	}
	if (r.hold) {
		fiber_sleep(draw_between(0, OPEN_NS_MAX));
		check_record(&g, g.history, &r);
		if (g.revision >= mvcc_compact_revision(g.store) &&
		    cut_model_hides(position_of(g.store), g.history, g.revision))
			happened(HAPPENED_past_open, m->number, g.revision, 0);
	}
	record_done(&r);
}
