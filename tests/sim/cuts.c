/* Implements cuts.h. The files are similar, so that the store packs their old blocks. */
#include "base/numbers.h"
#include "store/apply/plan.h"
#include "store/tables/draft.h"
#include "tests/sim/checks_view.h"
#include "tests/sim/clients.h"
#include "tests/sim/cut_model.h"
#include "tests/sim/cuts.h"
#include "tests/sim/heap.h"
#include "tests/sim/past_reads.h"
#include "tests/sim/paused_saves.h"
#include "tests/sim/remains.h"
#include "tests/sim/trees.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

/* The lease ids of drafts start here, above those of trees.c. */
#define FIRST_LEASE 2000000u
#define XATTR_BYTES_MAX (2 * MVCC_XATTRS_INLINE_MAX)
#define ANY(array) (array)[draw_below(sizeof(array) / sizeof((array)[0]))]

static const char *const files[] = {"c/a",   "c/a",   "c/a~",  "c/a.new", "c/b",
				    "c/d/x", "c/d/y", "c/e/x", "c/e/y",   "c/t1"};
static const char *const directories[] = {"c/d", "c/e"};

static struct {
	uint64_t leases;
	uint64_t cut_every;   /* One change in this many is a cut. */
	uint64_t erase_every; /* One cut in this many is of a path. */
} cuts;

void cuts_begin(void)
{
	memset(&cuts, 0, sizeof(cuts));
	if (!machine_settings.cuts)
		return;
	cuts.cut_every = (uint64_t)draw_between(8, 60);
	cuts.erase_every = (uint64_t)draw_between(1, 4);
}

static int submit(struct machine *m, struct command c, struct command_result *result)
{
	c.write.truncate_to = COMMAND_NO_TRUNCATE;
	const int error = clients_submit(m, &c, result, NULL);
	happened(HAPPENED_used, m->number, c.type, (uint64_t)(int64_t)error);
	return error;
}

static int run(struct machine *m, struct command c)
{
	struct command_result result;
	const int error = submit(m, c, &result);
	writer_free(&result.reply);
	return error;
}

static struct span any_file(void)
{
	return span_of_string(ANY(files));
}

static uint64_t recent_revision(struct machine *m, uint64_t reach)
{
	const uint64_t now = mvcc_revision(store_mvcc(m->store));
	return now - draw_below(MIN(now, reach));
}

/* --- edits --- */

static size_t any_size(void)
{
	return 1 + draw_below(one_in(3)   ? 100
			      : one_in(4) ? 3 * MVCC_BLOCK_BYTES
					  : 4 * MVCC_INLINE_MAX);
}

/* Returns content that can't be compressed, but differs from all other content in a few words. */
static void *similar_content(size_t size)
{
	const size_t count = size / sizeof(uint64_t) + 1;
	uint64_t *words = malloc(count * sizeof(*words));
	for (size_t i = 0; i < count; i++)
		words[i] = i % 512 == 0 ? draw() : i * i * 0x9e3779b97f4a7c15u;
	return words;
}

static void edit_content(struct machine *m)
{
	const size_t size = any_size();
	void *content = similar_content(size);
	const struct command_range range = {draw_below(3) * MVCC_BLOCK_BYTES, {content, size}};
	struct command c = {.type = COMMAND_PUT, .key = any_file(), .mode = 0644};

	if (one_in(4)) {
		c.type = COMMAND_WRITE;
		c.write.ranges = &range;
		c.write.ranges_count = 1;
	} else if (one_in(8)) {
		c.type = COMMAND_SETXATTR;
		c.xattr_name = span_of_string("user.x");
		c.value = (struct span){content, MIN(size, XATTR_BYTES_MAX)};
	} else {
		c.value = range.data;
	}
	/* Many programs save a file under another name, and rename it. */
	if (run(m, c) == 0 && c.type == COMMAND_PUT && one_in(4))
		run(m, (struct command){.type = COMMAND_RENAME, .key = c.key, .key2 = any_file()});
	free(content);
}

static void edit_otherwise(struct machine *m)
{
	struct command c = {.type = COMMAND_UNLINK, .key = any_file()};
	const uint64_t what = draw_below(12);

	if (what < 3) {
		c.type = COMMAND_SETATTR;
		c.set = (struct command_attributes){.mask = SET_SIZE, .size = any_size()};
	} else if (what < 4) {
		c.type = COMMAND_LINK;
		if (mvcc_locate(store_mvcc(m->store), any_file(), &c.ino, &(struct rev){0}) != 0)
			return;
	} else if (what < 5) {
		c.type = COMMAND_RENAME;
		c.key2 = any_file();
		c.rename.flags = one_in(2) ? RENAME_EXCHANGE : 0;
	} else if (what < 8) {
		c.type = what == 5 ? COMMAND_RENAME : what == 6 ? COMMAND_DELETE : COMMAND_MKDIR;
		c.key = span_of_string(ANY(directories));
		c.key2 = span_of_string(ANY(directories));
		c.delete.recursive = true;
		c.mode = 0755;
	}
	run(m, c);
}

/* --- cuts --- */

static void propose(struct machine *m, struct writer *list)
{
	/* Meanwhile, others change the files, cut them and compact them. */
	if (one_in(4))
		fiber_sleep(draw_between(0, 2000) * MS);
	const struct command c = {.type = COMMAND_CUT, .value = span_of_writer(list)};
	const int error = list->size > 0 && !m->stopping ? run(m, c) : 0;
	if (error == -EINVAL || error == -E2BIG)
		violated("machine %u has chosen cuts that fail with error %d", m->number, error);
	if (error != -EALREADY)
		return;
	happened(HAPPENED_cut_refused, m->number, cuts_until(c.value), 0);
	if (one_in(2)) /* The draft's client may have died. */
		trees_finish(m);
}

static void cut_for_goal(struct machine *m)
{
	const struct cut_goal goal = {.horizon = recent_revision(m, 100),
				      .budget = (uint64_t)1 << draw_between(12, 20),
				      .shortage = one_in(4) ? 1 + draw_below(100000) : 0};
	struct writer list = {0};
	const int error = cuts_for_goal(store_mvcc(m->store), &goal, &list);

	if (error == 0 && cuts_until(span_of_writer(&list)) > goal.horizon)
		violated("machine %u has chosen cuts beyond their horizon", m->number);
	if (error == 0)
		propose(m, &list);
	writer_free(&list);
}

static bool is_in_path(struct span path, struct span key)
{
	return tree_has(path, key) ||
	       (key.size == path.size + 1 && memcmp(key.data, path.data, path.size) == 0 &&
		((const char *)key.data)[path.size] == '~');
}

struct inodes {
	uint64_t *all;
	size_t count, capacity;
};

static bool inodes_have(const struct inodes *s, uint64_t ino)
{
	return is_among(ino, s->all, (uint32_t)s->count);
}

static void inodes_add(struct inodes *s, uint64_t ino)
{
	if (inodes_have(s, ino))
		return;
	s->all = checks_reach(s->all, &s->capacity, s->count, sizeof(*s->all));
	s->all[s->count++] = ino;
}

static bool is_related(const struct inodes *s, const struct key_history *h)
{
	for (const struct key_version *v = h->newest; v; v = v->older)
		if (v->hash == VERSION_UNREADABLE || (v->mode != 0 && inodes_have(s, v->ino)))
			return true;
	return false;
}

/* Returns true for f~, if f has had one of the files. */
static bool is_related_backup(const struct inodes *s, struct span key)
{
	if (key.size < 2 || ((const char *)key.data)[key.size - 1] != '~')
		return false;
	for (const struct key_history *h = revisions_keys(); h; h = h->next)
		if (span_equal(h->key, (struct span){key.data, key.size - 1}))
			return is_related(s, h);
	return false;
}

/* Finds the files that an erasure may take: those of the path, those that one of them has directly
 * replaced under any name, and the backups of such names. */
static struct inodes find_files(struct span path)
{
	struct inodes s = {0};
	for (size_t before = SIZE_MAX; before != s.count;) {
		before = s.count;
		for (const struct key_history *h = revisions_keys(); h; h = h->next) {
			const bool own = is_in_path(path, h->key) || is_related_backup(&s, h->key);
			bool replaced = false;
			for (const struct key_version *v = h->newest; v; v = v->older) {
				replaced = v->mode != 0 &&
					   (replaced || own || inodes_have(&s, v->ino));
				if (replaced)
					inodes_add(&s, v->ino);
			}
		}
	}
	return s;
}

static bool list_deletes(struct span list, struct span key, uint64_t revision, uint64_t end)
{
	struct cut c;
	for (struct reader r = reader_over(list.data, list.size); cut_next(&r, &c);)
		if (span_compare(c.start, key) <= 0 && span_compare(key, c.end) < 0 &&
		    c.from <= revision && end <= c.until)
			return true;
	return false;
}

static void check_choice(struct machine *m, struct span path, uint64_t revision, struct span list)
{
	const struct position p = position_of(store_mvcc(m->store));
	const struct inodes taken = find_files(path);

	for (const struct key_history *h = revisions_keys(); h; h = h->next) {
		const bool inside = is_in_path(path, h->key), related = is_related(&taken, h);
		uint64_t end = UINT64_MAX;
		for (const struct key_version *v = h->newest; v; end = v->revision, v = v->older) {
			if (!S_ISREG(v->mode) || cut_model_deletes(p, h, v, end))
				continue;
			const bool goes = list_deletes(list, h->key, v->revision, end);
			if (goes ? !related || end > revision : inside && end <= revision)
				violated(
					"machine %u's cut of %.*s at %llu %s %.*s of revision %llu",
					m->number, (int)path.size, (const char *)path.data,
					(unsigned long long)revision, goes ? "takes" : "leaves",
					(int)h->key.size, (const char *)h->key.data,
					(unsigned long long)v->revision);
		}
	}
	heap_free(taken.all);
}

static struct span any_key(void)
{
	struct span key = any_file();
	uint64_t count = 0;
	for (const struct key_history *h = revisions_keys(); h; h = h->next)
		if (one_in(++count))
			key = h->key;
	return key;
}

static void erase_path(struct machine *m, struct span path, uint64_t revision)
{
	struct writer list = {0};

	if (cuts_for_path(store_mvcc(m->store),
			  &(struct cut_target){.path = path, .revision = revision}, &list, NULL,
			  NULL) == 0 &&
	    !m->damaged) {
		check_choice(m, path, revision, span_of_writer(&list));
		propose(m, &list);
	}
	writer_free(&list);
}

static void cut_for_path(struct machine *m)
{
	const struct span path = one_in(2) ? any_file() : any_key();

	erase_path(m, path, recent_revision(m, one_in(2) ? 1 : 100));
}

/* Random changes seldom meet a paused writer's file. This removes or replaces it, and then erases
 * its history or that of any file. */
static void remove_and_erase(struct machine *m, const char *name)
{
	const struct span key = span_of_string(name);

	if (one_in(2))
		run(m, (struct command){.type = COMMAND_UNLINK, .key = key});
	else
		run(m, (struct command){.type = COMMAND_RENAME, .key = any_file(), .key2 = key});
	if (!m->stopping)
		erase_path(m, one_in(3) ? any_file() : key, recent_revision(m, 1));
}

/* --- rollbacks and undos, for which apply reads the past --- */

static int send_step(struct machine *m, uint64_t lease, struct draft_step step,
		     struct command_result *result)
{
	struct writer value = {0};
	draft_step_encode(&value, &step);
	const int error = submit(m,
				 (struct command){.type = COMMAND_DRAFT,
						  .lease.id = lease,
						  .value = span_of_writer(&value)},
				 result);
	writer_free(&value);
	return error;
}

static int send_and_forget(struct machine *m, uint64_t lease, struct draft_step step)
{
	struct command_result result;
	const int error = send_step(m, lease, step, &result);
	writer_free(&result.reply);
	return error;
}

/* Lists a key after its ancestors, as `tallyctl undo` does. Returns the number of names. */
static uint32_t encode_names(struct machine *m, struct span key, uint64_t revision,
			     struct writer *out)
{
	const uint32_t before = key.size > 0 ? encode_names(m, key_parent(key), revision, out) : 0;
	struct record now = {0};

	mvcc_get(store_mvcc(m->store), key, MVCC_NEWEST, &now);
	draft_name_encode(out, &(struct draft_name){key, revision, now.modified.main});
	record_done(&now);
	return before + 1;
}

static int begin_undo(struct machine *m, uint64_t lease, struct span path, uint64_t revision)
{
	struct writer names = {0};
	const uint32_t count = encode_names(m, path, revision, &names);
	int error = send_and_forget(
		m, lease,
		(struct draft_step){.verb = DRAFT_REVERT, .revision = revision, .count = count});

	if (error == 0)
		error = send_and_forget(
			m, lease,
			(struct draft_step){.verb = DRAFT_NAMES, .data = span_of_writer(&names)});
	writer_free(&names);
	return error;
}

/* Returns the revision after the commit, or 0 if it has failed. */
static uint64_t commit(struct machine *m, uint64_t lease)
{
	struct draft_outcome outcome;
	struct command_result result;
	int error;

	do {
		error = send_step(m, lease, (struct draft_step){.verb = DRAFT_COMMIT}, &result);
		struct reader reply = reader_over(result.reply.data, result.reply.size);
		draft_outcome_decode(&reply, &outcome);
		writer_free(&result.reply);
	} while (error == 0 && outcome.left_bytes > 0);
	return error == 0 ? result.revision : 0;
}

static uint64_t content_at(const struct key_history *h, uint64_t revision)
{
	const struct key_version *v = revisions_version_at(h, revision);
	return v && v->hash == VERSION_UNREADABLE ? VERSION_UNREADABLE
	       : v && S_ISREG(v->mode)            ? v->content_hash | 1
						  : VERSION_ABSENT;
}

static void check_restored(struct machine *m, struct span path, uint64_t old, uint64_t made)
{
	for (const struct key_history *h = revisions_keys(); h; h = h->next) {
		const uint64_t wanted = content_at(h, old), found = content_at(h, made);
		if (tree_has(path, h->key) && found != wanted && found != VERSION_UNREADABLE &&
		    wanted != VERSION_UNREADABLE)
			violated("revision %llu does not restore %.*s of revision %llu",
				 (unsigned long long)made, (int)h->key.size,
				 (const char *)h->key.data, (unsigned long long)old);
	}
	const uint64_t whole = mvcc_whole_revision(store_mvcc(m->store));
	if (old < whole)
		happened(HAPPENED_past_restored, m->number, old, whole);
}

static void restore(struct machine *m)
{
	const bool undoes = one_in(2);
	const struct span path = undoes || one_in(2)
					 ? any_file()
					 : span_of_string(one_in(3) ? "c" : ANY(directories));
	const uint64_t lease = FIRST_LEASE + cuts.leases++, revision = recent_revision(m, 200);
	const struct draft_step rollback = {
		.verb = DRAFT_ROLLBACK, .revision = revision, .path = path};

	if ((undoes ? begin_undo(m, lease, path, revision) : send_and_forget(m, lease, rollback)) !=
	    0)
		return;
	if (one_in(4)) /* A cut may try to pass the draft. */
		fiber_sleep(draw_between(0, 500) * MS);
	const uint64_t made = commit(m, lease);
	if (made != 0)
		check_restored(m, path, revision, made);
	else
		run(m, (struct command){.type = COMMAND_LEASE_REVOKE, .lease.id = lease});
}

void cuts_change(struct machine *m)
{
	if (one_in(cuts.cut_every))
		(one_in(cuts.erase_every) ? cut_for_path : cut_for_goal)(m);
	else if (machine_settings.paused_saves && one_in(6))
		paused_saves_run(m, ANY(files), remove_and_erase);
	else if (one_in(10))
		restore(m);
	else if (one_in(3))
		edit_otherwise(m);
	else
		edit_content(m);
}

void cuts_read(struct machine *m)
{
	if (one_in(8))
		past_reads_open_file(m);
	else if (one_in(16))
		remains_check_erasure(m);
	else
		past_reads_random(m);
}
