/* save.c: reads revisions backwards, groups each quick run of revisions by one user into a "save",
 * and collects the paths that it changed. "Work" counts the reads of a request, so that its cost
 * can be limited. A revision whose author has `own_save` is never grouped. */
#include "store/history/save.h"

#include "base/alloc.h"
#include "store/command/tree.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A revision's changes are read in batches, and the first batch is small. Most revisions change few
 * keys, and a large batch would read on into later revisions. */
#define FIRST_RECORDS 4u
#define MORE_RECORDS 256u
#define CHANGE_BYTES 128u
/* If a directory has at most this many keys below it, its previous change is found in the key
 * index. For a larger directory, revisions are read until that has cost as much as a search. */
#define INDEX_KEYS_MAX 4096u
#define INDEX_KEYS_PER_MISS 128u
#define INDEX_KEYS_PER_WORK 32u

/* The state of reading one revision, whose changes may be added to the current run of revisions (a
 * save). */
struct reading {
	struct save_walk *walk;
	struct save *save;
	uint64_t revision;
	struct mvcc_commit commit;
	struct author author;
	/* True if this revision's author and time let it join the current run of revisions (a
	 * save). */
	bool joins;
	/* True if the revision has changed a key at or below the path whose history is being
	 * read. */
	bool relevant;
};

static int save_name_by_key(const void *a, const void *b)
{
	return span_compare(((const struct save_name *)a)->key, ((const struct save_name *)b)->key);
}

static struct save_name *save_name_new(struct save *s, struct span key)
{
	struct save_name *n = xcalloc(1, sizeof(*n) + key.size);

	ARRAY_RESERVE(s->names, s->capacity, s->count + 1);
	n->key = (struct span){memcpy(n + 1, key.data, key.size), key.size};
	alloc_check(tsearch(n, &s->by_key, save_name_by_key));
	return s->names[s->count++] = n;
}

enum touch { KEY_CHANGED, KEY_RENAMED_AWAY };

/* Notes that the revision changed `key`, and adds the key to the save if the revision joins it. */
static void save_touch(struct reading *r, struct span key, enum touch how)
{
	struct save *s = r->save;

	if (!tree_has(r->walk->path, key))
		return;
	r->relevant = true;
	if (!r->joins)
		return;
	struct save_name **found =
		tfind(&(struct save_name){.key = key}, &s->by_key, save_name_by_key);
	struct save_name *n = found ? *found : save_name_new(s, key);
	if (!found) {
		n->last = r->revision;
		n->time_ns = r->commit.time_ns;
		n->renamed_away = how == KEY_RENAMED_AWAY;
	}
	s->repeats_too_often |= ++n->repeats >= SAVE_REPEATS_MAX;
	s->bytes += CHANGE_BYTES + key.size;
}

static void save_add_event(void *ctx, const struct mvcc_event *e)
{
	struct reading *r = ctx;

	if (e->rev.main != r->revision)
		return;
	save_touch(r, e->key, e->type == MVCC_EVENT_RENAME ? KEY_RENAMED_AWAY : KEY_CHANGED);
	if (e->type == MVCC_EVENT_RENAME)
		save_touch(r, e->to, KEY_CHANGED);
}

/* Reads one revision's changes from w->at on, and advances that position. It stops early if the
 * revision does not belong to the save, or if the save has reached its size limit. */
static int save_add_revision(struct reading *r)
{
	struct save_walk *w = r->walk;
	struct rev at = w->at;
	int error = 0;

	while (!error && at.main == r->revision && r->save->bytes < w->bytes_max) {
		uint32_t batch = at.sub == 0 ? FIRST_RECORDS : MORE_RECORDS;
		error = mvcc_past_events(w->m, &at, batch, save_add_event, r);
		w->work += batch / 2; /* An estimate of the records read. */
		if (r->relevant && !r->joins)
			return error;
	}
	w->at = at.main == r->revision ? at : (struct rev){r->revision - 1, 0};
	return error;
}

/* Uses the key index to move w->at back to the last revision that changed w->path or a key below
 * it, if that is cheap. Returns true if it did, and the path has no keys below it. */
bool save_seek(struct save_walk *w)
{
	size_t keys_max = INDEX_KEYS_MAX + w->misses * INDEX_KEYS_PER_MISS;

	/* After a search has hit its key limit, retry only once the limit has doubled. */
	if (w->at.sub > 0 || w->path.size == 0 || w->misses < w->patience ||
	    (w->keys > INDEX_KEYS_MAX && keys_max < 2 * w->keys))
		return false;
	uint64_t found = mvcc_last_change(w->m, w->path, w->at.main, keys_max, &w->keys);
	const uint64_t cost = w->keys / INDEX_KEYS_PER_WORK;
	w->work += cost;
	if (w->keys > keys_max)
		return false;
	/* Searches that save fewer reads than they cost, as in a busy directory, become rarer. */
	w->patience = w->at.main - found >= cost ? 0 : MAX(2 * w->patience, cost);
	w->at.main = found;
	w->misses = 0;
	return w->keys == 0;
}

bool save_same_author(const struct author *a, const struct author *b)
{
	return !a->own_save && !b->own_save && a->uid == b->uid && a->login_uid == b->login_uid &&
	       strcmp(a->node, b->node) == 0;
}

/* Passes over a revision that would begin an unwanted save, without reading its changes. The other
 * saves stay the same, because they have another author or, with a message, stand alone. */
static bool save_skip_unwanted(const struct reading *r)
{
	struct save_walk *w = r->walk;

	if (!w->filter || r->save->count > 0 || r->revision <= w->filter_floor ||
	    w->work >= w->filter_work_max || w->may_match(w->filter, &r->author, r->commit.message))
		return false;
	w->at = (struct rev){r->revision - 1, 0};
	w->misses++;
	return true;
}

/* Reads the time and author of the revision at w->at, and decides whether it joins the save. */
static int save_begin_revision(struct reading *r, int64_t previous_ns)
{
	struct save_walk *w = r->walk;
	int error = mvcc_commit_of(w->m, r->revision, &r->commit);

	if (error)
		return error;
	struct reader author = reader_over(r->commit.author, r->commit.author_size);
	author_decode_all(&author, &r->author);
	/* An etcd request is complete in itself, so it is never grouped with other revisions. */
	r->author.own_save |= author_is_etcd_client(&r->author);
	w->work++;
	w->ended = r->commit.time_ns < w->since_ns;
	r->joins = r->save->count == 0 || (previous_ns - r->commit.time_ns < SAVE_PAUSE_NS &&
					   save_same_author(&r->save->author, &r->author));
	return 0;
}

/* Adds the revision at w->at to the current run of revisions (a save). The revision is known to
 * have changed the requested path itself, and nothing below it. */
static void save_add_own_key(struct reading *r)
{
	save_touch(r, r->walk->path, KEY_CHANGED);
	r->walk->at.main -= r->joins; /* Otherwise the revision is left for the next save. */
}

enum extent { WHOLE_SAVE, ONE_REVISION };

/* Reads the next older save, or just one revision. Sets s->cut if a limit stopped it. */
static int save_read_some(struct save_walk *w, struct save *s, enum extent extent)
{
	const bool single = extent == ONE_REVISION;
	int64_t previous_ns = 0;
	bool seeks = !single;

	*s = (struct save){0};
	while (!s->repeats_too_often) {
		/* A mirror stores only some paths, so skip the revisions that it lacks. */
		if (!single)
			w->at.main = mvcc_last_stored(w->m, w->at.main);
		bool own_key = seeks && save_seek(w);
		struct reading r = {.walk = w, .save = s, .revision = w->at.main};
		s->cut = s->bytes >= w->bytes_max || (w->work_max && w->work >= w->work_max);
		w->ended |= r.revision < 2 || r.revision < w->since ||
			    r.revision <= mvcc_compact_revision(w->m);
		if (w->ended || s->cut)
			break;
		int error = save_begin_revision(&r, previous_ns);
		if (error || w->ended ||
		    (s->count && previous_ns - r.commit.time_ns >= SAVE_PAUSE_NS))
			return error;
		if (save_skip_unwanted(&r))
			continue;
		if (own_key)
			save_add_own_key(&r);
		else if ((error = save_add_revision(&r)))
			return error;
		w->misses = r.relevant ? 0 : w->misses + 1;
		if (r.relevant && !r.joins)
			break;
		if (r.relevant) {
			s->author = s->last ? s->author : r.author;
			s->last = s->last ? s->last : r.revision;
			s->first = r.revision;
			s->duration_ns = s->names[0]->time_ns - (previous_ns = r.commit.time_ns);
		}
		if (single) {
			s->cut = w->at.main == r.revision;
			break;
		}
		/* If this revision changed something below the path, the previous revision probably
		 * did too. So it is read directly, without a search in the key index. */
		seeks = own_key || !r.relevant;
	}
	s->cut &= !w->ended;
	return 0;
}

int save_read(struct save_walk *w, struct save *out)
{
	int error = save_read_some(w, out, WHOLE_SAVE);

	/* If compaction has removed the next older revision, the history simply ends here. */
	w->ended |= error == -ENODATA;
	return error == -ENODATA ? 0 : error;
}

int save_read_revision(struct save_walk *w, struct save *out)
{
	return save_read_some(w, out, ONE_REVISION);
}

void save_done(struct save *s)
{
	tdestroy(s->by_key, free);
	free(s->names);
	*s = (struct save){0};
}
