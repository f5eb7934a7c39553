/* Plans an update of a copy by a three-way comparison. For each path, `have` is the local file,
 * `want` the cluster's, `base` the one last installed or published here, and `good` the last that
 * loaded successfully. A file that changed on both sides is a conflict unless it is forced, that
 * is, overwritten by --force, by `--edits revert`, or by the rollback of a `publish --confirm`
 * (`undone`). */
#include "ext/adopt/copy/plan.h"

#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/replaced.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

struct planner {
	const struct copy *copy;
	const struct copy_source *source;
	/* False in the first pass and after a restore, when `base` says nothing about the shared
	 * files. Each difference is then a change, and each local file that it touches an edit. */
	bool related;
	struct copy_plan *plan;
	struct copy_files exempt; /* The local files and directories that even force leaves. */
};

/* Returns true if the shared file is forced over a local edit. That includes missing directories
 * above the forced path, which must be created first. */
static bool is_forced(const struct copy_plan *p, const struct copy_file *have)
{
	for (size_t i = 0; p->force && i < p->force->count; i++) {
		const char *force = p->force->items[i].path;
		if (path_below(force, have->path) || (!have->mode && path_below(have->path, force)))
			return true;
	}
	for (size_t i = 0; p->undone && i < p->undone->count; i++) {
		const struct copy_file *f = &p->undone->items[i];
		const char *below = path_below(f->path, have->path);
		/* The rollback of a directory's mode must not displace the edits inside it. */
		if (below ? !below[0] || !S_ISDIR(f->mode)
			  : f->mode && !S_ISDIR(have->mode) && path_below(have->path, f->path))
			return true;
	}
	return false;
}

/* Returns true if `want` applies: it is forced, differs from `base`, or no valid base exists. */
static bool should_install_shared(const struct planner *planner, const struct copy_file *have,
				  const struct copy_file *want)
{
	return !planner->related || is_forced(planner->plan, have) ||
	       !copy_file_same(want, copy_files_find(&planner->copy->base, have->path));
}

/* Returns true if the directory of `path` will exist after the changes that are planned so far. */
static bool will_have_parent(const struct planner *planner, const char *path)
{
	const struct copy_file *f = copy_files_parent(&planner->plan->changes, path);

	return copy_is_top(&planner->copy->options, path) ||
	       copy_file_is_directory(f ? f : copy_files_parent(&planner->plan->have, path));
}

/* Adds a path to the journal's lists: a rollback restores `old` in place of `want`. A special file
 * can't be restored, so it counts as missing. An unknown owner is taken from the local file. */
static void plan_rollback(struct copy_plan *p, const struct copy_file *have,
			  const struct copy_file *old, const struct copy_file *want)
{
	struct copy_file *f = copy_files_add(&p->before, have->path, old);

	if (!S_ISDIR(f->mode) && !copy_has_content(f->mode))
		f->mode = 0;
	if (f->uid == COPY_UNKNOWN_ID && (f->mode & S_IFMT) == (have->mode & S_IFMT)) {
		f->uid = have->uid;
		f->gid = have->gid;
	}
	copy_files_add(&p->after, have->path, want);
}

/* Classifies one path, and adds it to the plan's lists of edits, changes and conflicts. It is
 * `in_the_way` inside a directory that a file replaces, and `stays` if even force must leave it.
 * p->runs becomes true if the test and reload commands have to run. */
static void plan_path(const struct planner *planner, const struct copy_file *have)
{
	const struct copy *c = planner->copy;
	struct copy_plan *p = planner->plan;
	const char *path = have->path;
	const struct copy_file *want = copy_files_find(&planner->source->files, path);
	const struct copy_file *base = copy_files_find(&c->base, path);
	const struct copy_file *good = copy_files_find(&c->good, path);
	const bool differs = !copy_file_same(have, want);
	const bool unedited = copy_file_same(have, base);
	const bool edited =
		differs && (!unedited || !planner->related) && (c->origin || have->mode);
	const bool in_the_way = copy_files_find(&p->in_the_way, path);
	const bool stays = !in_the_way && copy_files_find(&planner->exempt, path);
	const bool changes =
		differs && !stays && (in_the_way || should_install_shared(planner, have, want));
	const bool shared_wins = !stays && is_forced(p, have);
	/* Published but never loaded here. It may be faulty, so a rollback restores `good`. */
	const bool published =
		c->good.count > 0 && !copy_file_same(have, good) && (!differs || unedited);

	if (!want && !in_the_way && copy_excludes(&c->options, path))
		return;
	p->runs |= changes || (c->good.count > 0 && !copy_file_same(want, good));
	if (edited)
		copy_files_add(shared_wins ? &p->replaced : &p->edits, path, have);
	if (changes || published)
		plan_rollback(p, have, published ? good : have, want);
	if (!changes)
		return;
	if ((!shared_wins && (edited || copy_local_is_locked(have))) ||
	    (want && !will_have_parent(planner, path)))
		copy_files_add(&p->conflicts, path, have);
	copy_files_add(&p->changes, path, want);
}

/* Lists the contents of local directories that a shared file or link replaces. Such a directory
 * must be emptied first, even of its excluded files. */
static int find_obstructing_files(const struct planner *planner, struct error *why)
{
	struct copy_plan *p = planner->plan;
	int error = 0;

	for (size_t i = 0; i < p->have.count && !error; i++) {
		const struct copy_file *have = &p->have.items[i];
		const struct copy_file *want = copy_files_find(&planner->source->files, have->path);
		if (S_ISDIR(have->mode) && want && !S_ISDIR(want->mode) &&
		    should_install_shared(planner, have, want))
			error = copy_local_scan_all(have->path, &p->in_the_way, why);
	}
	copy_files_merge(&p->have, &p->in_the_way);
	return error;
}

/* Lists the local edits that even force leaves in place: those too large to back up, and with
 * `keeps_edits` all that the cluster has not changed. Their unshared parent directories stay too,
 * or each update would try again to remove them. Unshared files also have a total size limit, if
 * `limits_kept`. `keeps_edits` needs a valid base, or it would hide the conflicts of a first pass
 * or a restore, and the next pass would treat them as ordinary edits. */
static void find_protected_edits(struct planner *planner)
{
	const struct copy_files *local = &planner->plan->have, *shared = &planner->source->files;
	uint64_t bytes_left = planner->plan->limits_kept ? COPY_KEPT_BYTES_MAX : UINT64_MAX;

	for (size_t i = 0; i < local->count; i++) {
		const struct copy_file *f = &local->items[i];
		const struct copy_file *want = copy_files_find(shared, f->path);
		const bool cluster_changed =
			!copy_file_same(want, copy_files_find(&planner->copy->base, f->path));
		const bool fits = f->size <= PROTOCOL_VALUE_MAX && (want || f->size <= bytes_left);
		if (fits && !want)
			bytes_left -= f->size;
		if ((fits || (want && cluster_changed)) &&
		    (!planner->plan->keeps_edits || !planner->related || cluster_changed ||
		     !copy_has_content(f->mode)))
			continue;
		do
			copy_files_add(&planner->exempt, f->path, NULL);
		while ((f = copy_files_parent(local, f->path)) &&
		       !copy_files_find(shared, f->path));
	}
	copy_files_sort(&planner->exempt);
}

/* Returns true if an untrusted user may be able to write to the directory that holds `path`. */
static bool user_can_replace(const char *path)
{
	const int dir = copy_local_parent(path, NULL);
	struct stat st;

	if (dir < 0)
		return false;
	const bool closed = fstat(dir, &st) == 0 && owner_trusted(st.st_uid) &&
			    !(st.st_mode & (S_IWGRP | S_IWOTH));
	close(dir);
	return !closed;
}

/* Refuses to give more users access to a directory with files that the pass leaves in it, if a user
 * can write its parent. That user could have renamed one of root's private directories to this
 * path, in order to get it with the owner and mode of the shared one. */
static int check_opened_directory(const struct planner *planner, const struct copy_file *want,
				  struct error *why)
{
	const struct copy_file *have = copy_files_find(&planner->plan->have, want->path);
	struct copy_files all = {0};

	if (!S_ISDIR(want->mode) || !S_ISDIR(have->mode) ||
	    (want->uid == have->uid && want->gid == have->gid && !(want->mode & ~have->mode)) ||
	    !user_can_replace(want->path))
		return 0;
	int error = copy_local_scan_all(want->path, &all, why);
	for (size_t i = 0; i < all.count && !error; i++) {
		const char *path = all.items[i].path;
		if (!copy_files_find(&planner->source->files, path) &&
		    !copy_files_find(&planner->plan->changes, path))
			error = error_fail(why, -EPERM,
					   "%.200s contains unshared files, and another user could "
					   "have moved it there: set its owner and mode by hand",
					   want->path);
	}
	copy_files_free(&all);
	return error;
}

/* Adds each path of `others` that `have` lacks, as a missing file. */
static void add_missing(struct copy_files *have, const struct copy_files *others)
{
	struct copy_files missing = {0};

	for (size_t i = 0; i < others->count; i++)
		if (!copy_files_find(have, others->items[i].path))
			copy_files_add(&missing, others->items[i].path, NULL);
	copy_files_merge(have, &missing);
	copy_files_free(&missing);
}

int copy_plan_make(const struct copy *c, const struct copy_source *s, struct copy_plan *p,
		   struct error *why)
{
	struct planner planner = {
		.copy = c, .source = s, .related = c->origin == s->origin, .plan = p};

	find_protected_edits(&planner);
	add_missing(&p->have, &c->good);
	add_missing(&p->have, &c->base);
	add_missing(&p->have, &s->files);
	int error = find_obstructing_files(&planner, why);
	for (size_t i = 0; i < p->have.count && !error; i++)
		plan_path(&planner, &p->have.items[i]);
	for (size_t i = 0; i < p->changes.count && !error; i++)
		error = check_opened_directory(&planner, &p->changes.items[i], why);
	/* Files published before the first successful update still need their reload. */
	p->runs |= c->good.count == 0 && c->sent.count > 0;
	copy_files_free(&planner.exempt);
	return error;
}

/* Removes the files that neither --force nor a rollback of --confirm covers from one list of
 * `p`. */
static void drop_unforced(const struct copy_plan *p, struct copy_files *l)
{
	struct copy_files all = *l;

	*l = (struct copy_files){0};
	for (size_t i = 0; i < all.count; i++)
		if (is_forced(p, copy_files_find(&p->have, all.items[i].path)))
			copy_files_add(l, all.items[i].path, &all.items[i]);
	copy_files_free(&all);
}

/* Reduces the plan to its forced changes. Fails if there are none, or they need the others. */
bool copy_plan_keep_forced(struct copy_plan *p)
{
	for (size_t i = 0; i < p->changes.count; i++) {
		const struct copy_file *f = &p->changes.items[i];
		const bool forced = is_forced(p, copy_files_find(&p->have, f->path));
		if (forced && copy_files_find(&p->conflicts, f->path))
			return false;
		/* The new mode of a directory may be all that keeps a forced file private. */
		if (!forced && f->mode && is_forced(p, &(struct copy_file){.path = f->path}))
			return false;
	}
	drop_unforced(p, &p->changes);
	drop_unforced(p, &p->replaced);
	drop_unforced(p, &p->before);
	drop_unforced(p, &p->after);
	return p->changes.count > 0;
}

void copy_plan_free(struct copy_plan *p)
{
	copy_files_free(&p->have);
	copy_files_free(&p->edits);
	copy_files_free(&p->changes);
	copy_files_free(&p->conflicts);
	copy_files_free(&p->replaced);
	copy_files_free(&p->in_the_way);
	copy_files_free(&p->before);
	copy_files_free(&p->after);
}
