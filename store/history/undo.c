/* undo.c: lists what `tallyctl undo` reverts: the last "save" (a quick run of revisions by one
 * user), or one revision. Each path gets a role, such as changed, temporary, or in conflict with a
 * later change. */
#include "store/history/undo.h"

#include "store/command/acl.h"
#include "store/command/definitions.h"
#include "store/history/content.h"
#include "store/mvcc/cut.h"

#include <sys/stat.h>

/* The limit on the changes that one undo can take back. Each change counts as its key plus 128
 * bytes. */
#define SAVE_BYTES_MAX (16u << 20)
/* The limit on the records that are read to list the changes to undo. The search for the first of
 * these changes has its own limit. */
#define SAVE_WORK_MAX (4 * HISTORY_WORK_MAX)
/* An undo reports at most this many temporary files that it has left out. */
#define TEMPORARY_MAX 16u
/* An undo reports at most this many changes of keys with leases. */
#define LEASED_MAX 256u

struct undo {
	struct mvcc *m;
	const struct change_sink *out;
	uint64_t now;
	uint64_t work;
	uint32_t changed;
	uint32_t temporary;
	uint64_t leased;
	/* True if the search must end at the present save, although it may have nothing to undo. */
	bool found;
	bool whole; /* True if the present save can be undone without knowing its beginning. */
	/* The directories that the present save has added or deleted, as an array of struct
	 * name_change. They wait until its files are known. */
	struct writer directories;
	/* The directory of the last restored file. Its ancestors are already listed, and are not
	 * listed again for the next file. */
	struct writer directory;
	/* The revision to which the last listed file goes back. The directories above it were
	 * checked against that revision. */
	uint64_t directory_revision;
};

/* If a file had several contents between the two revisions of the change `c`, narrows `c` to the
 * last step. An undo then restores the previous content, not the oldest. */
static int change_stop_at_previous_content(struct mvcc *m, struct name_change *c, uint64_t *work)
{
	struct content_walk w = {.m = m, .key = c->key, .floor = c->revision[OLD]};
	int error = content_walk_begin(&w, c->revision[NEW]);

	if (!error && !(error = content_walk_step(&w)) && w.revision > c->revision[OLD] &&
	    !S_ISDIR(w.record.mode)) {
		c->revision[OLD] = w.revision;
		error = change_compare(m, c, work);
	}
	*work += w.work;
	content_walk_done(&w);
	return error == -ENOENT || error == -ENODATA ? 0 : error; /* No older content is known. */
}

/* Returns UNDO_START_COMPACTED if the save `s`, which `w` has just read, may have begun in
 * compacted revisions. An undo would then restore a state from the middle of the save, such as the
 * moment at which an editor had moved the file away. Only the time of the last compacted revision
 * is still known. The same goes for a save before the end of a cut, which may not be the last. */
static int check_beginning(const struct save_walk *w, const struct save *s)
{
	const uint64_t floor = mvcc_tree_floor(w->m, w->path);
	const bool is_cut = floor > mvcc_compact_revision(w->m);
	struct mvcc_commit before;

	if ((!w->ended && !is_cut) || s->count == 0 || floor < 2)
		return 0;
	if (s->author.own_save)
		return s->first <= floor ? UNDO_START_COMPACTED : 0;
	const int error = mvcc_commit_of(w->m, floor, &before);
	/* The gap that a restore leaves has no author, and belongs to no save. */
	if (error || (before.author_size == 0 && !is_cut))
		return error;
	const int64_t began_ns = s->names[0]->time_ns - s->duration_ns;
	return began_ns - before.time_ns < SAVE_PAUSE_NS ? UNDO_START_COMPACTED : 0;
}

/* Returns true if undoing `c` gives a single file its previous content. It then does not matter how
 * the save began. */
static bool restores_previous_content(const struct name_change *c)
{
	return c->aspects & ASPECT_CONTENT && c->entry[OLD].size > 0;
}

enum purpose { FOR_DISPLAY, FOR_UNDO };

/* Fills *out with the change of the path `n` in the single revision `s`. An editor may take several
 * revisions to save a file, so the old side is the file before that save, but no older than its
 * previous content. With FOR_UNDO, returns UNDO_START_COMPACTED if the save's start may be
 * compacted. */
static int find_change(struct mvcc *m, const struct save *s, const struct save_name *n,
		       enum purpose purpose, struct name_change *out, uint64_t *work)
{
	struct save_walk w = {.m = m, .path = n->key, .at = {n->last, 0}, .bytes_max = SIZE_MAX};
	struct save own = {0};
	int error = change_of(m, s, n, out, work);

	if (error || s->author.own_save || S_ISDIR(out->entry[OLD].mode) ||
	    S_ISDIR(out->entry[NEW].mode))
		return error;
	/* A revision that renames a file and touches more than two paths has moved a directory. Its
	 * paths are all compared with the revision just before, so that an undo moves them all
	 * back. */
	if (n->renamed_away && s->count > 2)
		return 0;
	/* Once a very large revision has used up the limit on reads, its remaining paths are simply
	 * compared with the revision just before. */
	if (*work > SAVE_WORK_MAX)
		return 0;
	w.work_max = HISTORY_WORK_MAX;
	error = save_read(&w, &own);
	*work += w.work;
	if (!error && own.count > 0 && own.first < s->first) {
		out->revision[OLD] = own.first - 1;
		error = change_compare(m, out, work);
		/* A file that was new or empty, then filled, and then renamed away was a temporary
		 * file. An undo does not restore its intermediate content. */
		if (!error && !(n->renamed_away && out->entry[OLD].size == 0))
			error = change_stop_at_previous_content(m, out, work);
	}
	if (!error && purpose == FOR_UNDO && !restores_previous_content(out))
		error = check_beginning(&w, &own);
	save_done(&own);
	return error;
}

int change_in_revision(struct mvcc *m, const struct save *s, const struct save_name *n,
		       struct name_change *out, uint64_t *work)
{
	return find_change(m, s, n, FOR_DISPLAY, out, work);
}

/* Records in c->expected the revision that last changed the path, so that the undo can detect a
 * concurrent change. *mode gets the path's present mode, or 0 if it does not exist. */
static int undo_note_last_revision(struct undo *u, struct name_change *c, uint32_t *mode)
{
	struct record now = {0};
	int error = mvcc_get(u->m, c->key, u->now, &now);

	c->expected = now.modified.main;
	*mode = now.mode;
	record_done(&now);
	return error == -ENOENT ? 0 : error;
}

/* Returns true if the directory `now` may admit a user whom the directory `then` kept out. */
static bool directory_admits_more(const struct record *then, const struct record *now)
{
	return (now->uid != 0 && now->uid != then->uid) ||
	       now->mode & ~then->mode & (S_IRWXG | S_IRWXO) ||
	       (now->gid != then->gid && now->mode & S_IRWXG) ||
	       !span_equal(acl_access(now->xattrs), acl_access(then->xattrs));
}

/* Marks a directory that has replaced one with stricter permissions since `revision`. A file that
 * an undo restored below it would lose the protection of the old directory. */
static int undo_check_replaced(struct undo *u, struct name_change *c, uint64_t revision)
{
	struct record then = {0}, now = {0};
	int error = mvcc_get(u->m, c->key, revision, &then);

	if (!error && !(error = mvcc_get(u->m, c->key, u->now, &now)) && S_ISDIR(then.mode) &&
	    now.ino != then.ino && directory_admits_more(&then, &now))
		c->role = ROLE_REPLACED;
	record_done(&then);
	record_done(&now);
	return error == -ENOENT ? 0 : error;
}

/* Adds a directory above a restored file to the undo's list. If the directory has been deleted, it
 * is restored with the file. */
static int undo_add_ancestor(struct undo *u, const struct name_change *child, struct span key)
{
	struct name_change c = {.key = key, .role = ROLE_ANCESTOR, .revision = {u->now, u->now}};
	uint32_t mode;
	int error = undo_note_last_revision(u, &c, &mode);

	if (!error && mode == 0 && child->entry[OLD].mode != 0) {
		c.revision[OLD] = child->revision[OLD];
		error = change_compare(u->m, &c, &u->work);
	} else if (!error && S_ISDIR(mode)) {
		error = undo_check_replaced(u, &c, child->revision[OLD]);
	}
	if (!error)
		u->out->add(u->out->ctx, &c);
	return error;
}

/* Lists the directories above a restored path, except those listed for the previous path. */
static int undo_add_ancestors(struct undo *u, const struct name_change *c)
{
	const char *key = c->key.data;
	const struct span listed = {u->directory.data, u->directory_revision == c->revision[OLD]
							       ? u->directory.size
							       : 0};
	/* The root directory (the empty key) is listed once, with the first restored path. */
	int error = u->changed == 1 ? undo_add_ancestor(u, c, (struct span){key, 0}) : 0;
	size_t size = 0;

	for (size_t i = 0; i < c->key.size && !error; i++)
		if (key[i] == '/' && !tree_has((struct span){key, size = i}, listed))
			error = undo_add_ancestor(u, c, (struct span){key, i});
	writer_set(&u->directory, key, size);
	u->directory_revision = c->revision[OLD];
	return error;
}

/* Lists a path to restore, as a conflict if it has changed again since the save. */
static int undo_add(struct undo *u, struct name_change *c)
{
	struct name_change since = {.key = c->key, .revision = {c->revision[NEW], u->now}};
	uint32_t mode;
	int error = change_compare(u->m, &since, &u->work);

	if (error || (error = undo_note_last_revision(u, c, &mode)))
		return error;
	c->role = since.aspects ? ROLE_CONFLICT : ROLE_CHANGED;
	u->changed++;
	u->out->add(u->out->ctx, c);
	return undo_add_ancestors(u, c);
}

/* Reports a key that had a lease, which an undo skips. The search for a save continues past it,
 * unless (u->found) the key had no lease before or after, or is the path that the user named. */
static void undo_skip_leased(struct undo *u, struct span path, struct name_change *c)
{
	for (int side = OLD; side < SIDES; side++)
		u->found |= c->entry[side].mode != 0 && !c->leased[side];
	u->found |= span_equal(path, c->key);
	c->role = ROLE_LEASED;
	if (u->leased++ < LEASED_MAX)
		u->out->add(u->out->ctx, c);
}

/* Lists the directories that a save added or deleted. An undo skips keys with leases, so it also
 * skips directories that came or went only with such keys. `leased_before` is u->leased at the
 * start of the save. */
static int undo_add_directories(struct undo *u, uint64_t leased_before)
{
	struct name_change *all = (struct name_change *)u->directories.data;
	bool only_leased = u->changed == 0 && u->leased > leased_before;
	int error = 0;

	for (size_t i = 0; i < u->directories.size / sizeof(*all) && !only_leased && !error; i++)
		error = undo_add(u, &all[i]);
	writer_clear(&u->directories);
	return error;
}

/* Lists a change under the role that it has for the undo. */
static int undo_classify(struct undo *u, struct span path, const struct save_name *n,
			 struct name_change *c)
{
	if (c->aspects == 0)
		return 0;
	if (c->leased[OLD] || c->leased[NEW]) {
		undo_skip_leased(u, path, c);
		return 0;
	}
	if (c->aspects & (ASPECT_ADDED | ASPECT_DELETED) &&
	    S_ISDIR(c->entry[OLD].mode | c->entry[NEW].mode)) {
		writer_raw(&u->directories, c, sizeof(*c)); /* Listed after the save's files. */
		return 0;
	}
	int result = change_is_temporary(u->m, path, n, c);
	if (result <= 0)
		return result < 0 ? result : undo_add(u, c);
	c->role = ROLE_TEMPORARY;
	if (u->temporary++ < TEMPORARY_MAX)
		u->out->add(u->out->ctx, c);
	return 0;
}

/* Lists one path of a save. If the save changed only the file that the user named, the undo goes
 * back by one content. u->whole is then set, because it does not matter how the save began. */
static int undo_add_name(struct undo *u, const struct save_walk *w, const struct save *s,
			 const struct save_name *n)
{
	const bool single = s->count == 1 && span_equal(w->path, n->key);
	struct name_change c;

	if (w->path.size == 0 && definitions_hide(u->m, n->key))
		return 0;
	int result = change_of(u->m, s, n, &c, &u->work);
	if (!result && single)
		result = change_stop_at_previous_content(u->m, &c, &u->work);
	if (!result)
		result = undo_classify(u, w->path, n, &c);
	u->whole = !result && single && restores_previous_content(&c);
	return result;
}

/* Skips the newest saves of a file that changed only its timestamps, as touch(1) does. This reads
 * each version and its time, which is much cheaper than listing each revision's changes. The walk
 * moves only to the end of a save, because `tallyctl log` shows that revision. An editor such as
 * vim ends its save with a chmod(2) that changes nothing. */
static int undo_skip_equal_versions(struct undo *u, struct save_walk *w)
{
	struct record now = {0}, older = {0};
	struct mvcc_commit commit;
	int64_t newer_ns = INT64_MAX;
	unsigned repeats = 0;
	int aspects = mvcc_get(u->m, w->path, u->now, &now);

	for (uint64_t at = now.modified.main; aspects == 0 && !S_ISDIR(now.mode);) {
		const bool known = at > mvcc_key_floor(u->m, w->path) &&
				   mvcc_commit_of(u->m, at, &commit) == 0;
		if (!known || commit.time_ns <= newer_ns - SAVE_PAUSE_NS ||
		    ++repeats == SAVE_REPEATS_MAX) {
			w->at.main = at;
			repeats = 0;
		}
		newer_ns = known ? commit.time_ns : INT64_MAX;
		if (at <= 1 || ++u->work > HISTORY_WORK_MAX ||
		    mvcc_get(u->m, w->path, at - 1, &older) != 0)
			break;
		aspects = change_aspects(u->m, &older, &now, &u->work);
		at = older.modified.main;
		record_done(&older);
	}
	record_done(&now);
	return aspects < 0 && aspects != -ENOENT ? aspects : 0;
}

/* Lists to `out` the newest save at or below `path` that has something to undo. Returns 0, an
 * UNDO_* result, or a negative errno. s.cut means that a limit stopped the reading of a save. */
int undo_last_save(struct mvcc *m, struct span path, const struct change_sink *out)
{
	struct undo u = {.m = m, .out = out, .now = mvcc_revision(m)};
	struct save_walk w = {.m = m, .path = path, .at = {u.now, 0}, .bytes_max = SAVE_BYTES_MAX};
	int error = undo_skip_equal_versions(&u, &w);

	while (!error && u.changed == 0 && !u.found) {
		const uint64_t leased_before = u.leased;
		struct save s = {0};
		w.work_max = w.work + SAVE_WORK_MAX;
		if (w.ended || w.work + u.work > HISTORY_WORK_MAX)
			error = w.ended ? UNDO_NO_CHANGES : UNDO_SEARCH_LIMIT;
		else if (!(error = save_read(&w, &s)) && s.cut)
			error = s.count > 0 ? UNDO_TOO_LARGE : UNDO_SEARCH_LIMIT;
		for (size_t i = 0; i < s.count && !error; i++)
			error = undo_add_name(&u, &w, &s, s.names[i]);
		if (!error)
			error = undo_add_directories(&u, leased_before);
		if (!error && u.changed > 0 && !u.whole)
			error = check_beginning(&w, &s);
		save_done(&s);
	}
	writer_free(&u.directory);
	writer_free(&u.directories);
	return !error && u.changed == 0 ? UNDO_NO_CHANGES : error;
}

int undo_revision(struct mvcc *m, uint64_t revision, const struct change_sink *out)
{
	struct undo u = {.m = m, .out = out, .now = mvcc_revision(m)};
	struct save_walk w = {.m = m, .at = {revision, 0}, .bytes_max = SAVE_BYTES_MAX};
	struct save s;
	int error = save_read_revision(&w, &s);

	if (!error && s.cut)
		error = UNDO_TOO_LARGE;
	for (size_t i = 0; i < s.count && !error; i++) {
		struct name_change c;
		if (!(error = find_change(m, &s, s.names[i], FOR_UNDO, &c, &u.work)))
			error = undo_classify(&u, s.count == 1 ? c.key : w.path, s.names[i], &c);
	}
	if (!error)
		error = undo_add_directories(&u, 0);
	save_done(&s);
	writer_free(&u.directory);
	writer_free(&u.directories);
	return !error && u.changed == 0 ? UNDO_NO_CHANGES : error;
}
