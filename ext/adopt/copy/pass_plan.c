/* The first half of a pass (one update of a copy), which changes no local file: it fetches the
 * shared files, makes the plan, and decides whether to carry it out. A step that returns false has
 * ended the pass. `good` lists the files that were last loaded successfully, and `base` adds what
 * was published here since. `origin` identifies the cluster that they came from, and is 0 before
 * the first sync. To force a file is to overwrite its local edit. */
#include "ext/adopt/copy/pass_internal.h"

#include "base/shell_word.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "ext/adopt/copy/hold.h"
#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/merge.h"
#include "ext/adopt/copy/unconfirmed.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The paths in a suggested command take about this much. The next pass names the others. */
#define ADVICE_BYTES 400

static struct copy_file root = {.path = (char *)"/"};
const struct copy_files pass_all_files = {.items = &root, .count = 1};

bool pass_fetch(struct pass *p)
{
	const struct copy *c = p->copy;
	struct copy_pass *r = p->result;

	/* Use `good`, not `base`: what was published since may be the cause of the failure. */
	if (r->mode == PASS_REVERT) {
		for (size_t i = 0; i < c->good.count; i++) {
			const struct copy_file *f = &c->good.items[i];
			if (!copy_excludes(&c->options, f->path))
				copy_files_add(&p->source.files, f->path, f);
		}
		p->source.origin = c->origin;
		return true;
	}
	if (!pass_read(p, copy_source_fetch_settled(p->ctl, p->copy, r->revision, &p->source)))
		return false;
	r->revision = p->source.revision;
	/* The edits may be the remedy, such as deleting the files of a deleted user. */
	r->has_edits = p->source.only_lacks_account && c->origin == p->source.origin;
	return !p->source.refusal[0] || pass_end(p, COPY_REFUSED, "%s", p->source.refusal);
}

/* Returns true if the shared files differ from the last good ones, ignoring excluded names. */
static bool pass_shared_files_changed(const struct pass *p)
{
	const struct copy_files *good = &p->copy->good, *shared = &p->source.files;

	for (size_t i = 0; i < shared->count; i++)
		if (!copy_file_same(&shared->items[i],
				    copy_files_find(good, shared->items[i].path)))
			return true;
	for (size_t i = 0; i < good->count; i++)
		if (!copy_files_find(shared, good->items[i].path) &&
		    !copy_excludes(&p->copy->options, good->items[i].path))
			return true;
	return false;
}

/* Decides which local edits the pass overwrites. With `--edits revert`, new shared files are
 * installed even while local files keep changing, or one busy file would block it. Edits of the
 * other files are then reverted later. */
static void pass_choose_force(struct pass *p)
{
	const struct copy *c = p->copy;
	const struct copy_pass *r = p->result;
	const bool reverts = c->options.edits == EDITS_REVERT && c->origin;
	const bool automatic = r->mode == PASS_REVERT && !r->force;

	p->plan.force = automatic || (reverts && (!r->keeps_edits || r->has_changes))
				? &pass_all_files
				: r->force;
	p->plan.limits_kept = automatic;
	p->plan.keeps_edits = r->keeps_edits && r->mode != PASS_REVERT && !r->force;
}

/* Refuses the pass unless the adopted path `top` exists in the cluster, is no link, has the same
 * type on both sides, and has a local parent directory. */
static bool pass_check_top(struct pass *p, const char *top)
{
	const struct copy_options *o = &p->copy->options;
	const struct copy_file *want = copy_files_find(&p->source.files, top);
	const struct copy_file *have = copy_files_find(&p->plan.have, top);
	char key[COPY_KEY_BYTES], shared[COPY_KEY_BYTES];

	copy_shown_key(
		o, copy_source_key(o, &p->source, &(struct copy_file){.path = (char *)top}, key),
		shared);
	if (!want)
		return pass_end(p, COPY_REFUSED, "%s is missing, so %s was left unchanged", shared,
				top);
	if (S_ISLNK(want->mode) || (have && S_ISLNK(have->mode)))
		return pass_end(p, COPY_REFUSED, "%s is a link: adopt its target instead",
				S_ISLNK(want->mode) ? shared : top);
	if (have && (have->mode & S_IFMT) != (want->mode & S_IFMT))
		return pass_end(p, COPY_REFUSED,
				"%s and %s must both be files or both be directories", shared, top);
	const int dir = copy_local_parent(top, NULL);
	if (dir < 0)
		return pass_end(p, COPY_REFUSED,
				"the directory above %s is missing, or is a link: create it", top);
	close(dir);
	return true;
}

bool pass_reload_is_due(const struct pass *p)
{
	return p->result->mode != PASS_REVERT &&
	       faccessat(p->copy->fd, COPY_RELOAD_DUE, F_OK, 0) == 0;
}

bool pass_plan(struct pass *p)
{
	const struct copy *c = p->copy;
	struct error why;

	copy_plan_free(&p->plan);
	p->plan = (struct copy_plan){.undone = &p->undone, .runs = pass_reload_is_due(p)};
	if (copy_source_compare(c, &p->source, &p->plan.have, &why) < 0)
		return pass_end(p, COPY_REFUSED, "%s", why.text);
	for (const char *const *top = c->options.paths; *top; top++)
		if (!pass_check_top(p, *top))
			return false;
	p->result->has_changes = pass_shared_files_changed(p);
	pass_choose_force(p);
	return copy_plan_make(c, &p->source, &p->plan, &why) == 0 ||
	       pass_end(p, COPY_REFUSED, "%s", why.text);
}

/* Lets the cluster's rollback of an unconfirmed `publish --confirm` override conflicts, because the
 * operator may be locked out. If other files still conflict, plans only that rollback. */
bool pass_plan_undo(struct pass *p)
{
	const struct copy *c = p->copy;

	if ((p->plan.conflicts.count == 0 && !p->only_undoes) || c->origin != p->source.origin ||
	    p->result->mode == PASS_REVERT)
		return true;
	const uint64_t revision =
		copy_find_undone(p->ctl, c, &p->source, &p->plan.after, &p->undone);
	if (revision && !pass_plan(p))
		return false;
	if (!revision)
		return !p->only_undoes || pass_end(p, COPY_FAILED, "cannot read the history");
	if (p->plan.conflicts.count == 0 && !p->only_undoes)
		return true;
	p->only_undoes = true;
	p->source.revision = revision;
	copy_files_assign(&p->source.files, &c->base);
	copy_files_update(&p->source.files, &p->undone);
	return pass_plan(p);
}

/* Prints the conflicts. Files that only this machine has are listed separately, because `pull
 * --force` would remove them. */
static void pass_print_conflicts(const struct pass *p)
{
	const struct copy *c = p->copy;
	const char *why = "changed both here and in the cluster";

	if (copy_local_is_locked(&p->plan.conflicts.items[0]))
		why = "another program has locked it, and the cluster has changed it";
	else if (c->origin != p->source.origin)
		why = c->origin ? "differs, and the cluster was restored or this node was renamed"
				: "differs from the shared file";
	pass_report(p, &p->plan.conflicts, why,
		    "not in the cluster, so pull --force would remove it");
}

/* Prints a command that forces the first `count` files, or as many as fit into a line. */
static void advise_force(const char *purpose, const char *verb, const struct copy_file *files,
			 size_t count)
{
	struct writer words = {0};

	for (size_t i = 0; i < count; i++) {
		if (i > 0 && words.size + strlen(files[i].path) > ADVICE_BYTES)
			break;
		copy_quote_words((const char *[]){files[i].path, NULL}, &words);
		words.data[words.size - 1] = ' ';
	}
	ctl_message("%s: tallyctl %s %.*s--force", purpose, verb, (int)words.size,
		    (const char *)words.data);
	writer_free(&words);
}

/* Ends the pass because of a conflict, and prints the commands that can resolve it. */
static bool pass_end_in_conflict(struct pass *p)
{
	const struct copy_file *first = &p->plan.conflicts.items[0];
	const char *top = copy_top(&p->copy->options, first->path);
	const bool related = p->copy->origin == p->source.origin;
	char other[CHANGES_DESCRIPTION_BYTES];
	struct error why;

	/* A reinstall needs other advice. Without the shared files, no file counts as emptied. */
	if (copy_hold_find(p->copy, &(struct copy_files){0}, &p->plan.conflicts, NULL, &why) > 0)
		return pass_end(p, COPY_CONFLICT, "%s", why.text);
	if (!p->result->quiet)
		pass_print_conflicts(p);
	if (related && p->result->mode != PASS_REVERT &&
	    copy_source_describe_change(p->ctl, p->copy, &p->source, first->path, other))
		pass_end(p, COPY_CONFLICT,
			 "held back by a conflict in %s with %s, and tallyctl diff %s", first->path,
			 other, shell_word(top).text);
	else if (p->copy->origin)
		pass_end(p, COPY_CONFLICT, "held back by a conflict in %s; see tallyctl diff %s",
			 first->path, shell_word(top).text);
	else
		pass_end(p, COPY_CONFLICT,
			 "held back by a conflict in %s; see tallyctl diff %s, or take the shared "
			 "files: tallyctl pull %s --force",
			 first->path, shell_word(top).text, shell_word(top).text);
	if (p->result->quiet)
		return false;
	if (related && p->result->mode != PASS_REVERT && !p->source.mirror)
		merge_advise(p->copy, &p->source.files, first);
	/* Without a common base, each edit is a conflict, and only the whole copy can be sent. */
	const struct copy_file whole = {.path = (char *)top}, *named = related ? first : &whole;
	advise_force("to take the shared files", "pull", named,
		     related ? p->plan.conflicts.count : 1);
	/* If the edit has removed a directory above the file, that is the path to publish. */
	for (const struct copy_file *up;
	     (up = copy_files_parent(&p->plan.have, named->path)) && !S_ISDIR(up->mode);)
		named = up;
	if (!p->source.mirror)
		advise_force("to send yours to all machines", "publish", named, 1);
	if (strcmp(top, first->path) != 0)
		ctl_message("to exclude a file: tallyctl adopt %s --exclude NAME",
			    shell_word(top).text);
	return false;
}

/* Holds changes back while certbot runs. If it undid them, that would look like a local edit. */
bool pass_check_certbot(struct pass *p)
{
	return p->plan.changes.count == 0 || p->plan.force ||
	       !copy_local_certbot_is_running(&p->copy->options) ||
	       pass_end(p, COPY_CONFLICT, "%s is held back until certbot has finished",
			p->plan.changes.items[0].path);
}

/* Reports a forced edit that the plan leaves in place because of its size. */
static void pass_note_large_edits(struct pass *p)
{
	struct copy_pass *r = p->result;

	for (size_t i = 0; r->force && i < p->plan.edits.count && !r->defies_force; i++) {
		const struct copy_file *f =
			copy_files_find(&p->plan.have, p->plan.edits.items[i].path);
		for (size_t j = 0; f && f->size > PROTOCOL_VALUE_MAX && j < r->force->count; j++)
			r->defies_force |= path_below(r->force->items[j].path, f->path) != NULL;
		if (r->defies_force)
			pass_end(p, COPY_DRIFT, "%s " TOO_LARGE_TO_BACK_UP, f->path);
	}
}

/* Stops at a conflict, at files that were rejected before, and if the caller only looks for
 * changes. Other local edits are reported as drift. `held` counts those that look like accidents
 * (hold.h). */
bool pass_should_proceed(struct pass *p)
{
	const struct copy *c = p->copy;
	struct copy_pass *r = p->result;
	const struct copy_files *edits = &p->plan.edits;
	struct error rejection, hold = {0};
	const size_t held = copy_hold_find(c, &p->source.files, edits, NULL, &hold);

	r->has_edits = edits->count > held && c->origin == p->source.origin;
	if (!pass_check_certbot(p))
		return false;
	if (p->plan.conflicts.count > 0)
		return pass_end_in_conflict(p);
	if (r->skips_rejected && p->plan.runs &&
	    copy_read_failure(c, &p->source.files, &rejection) == RETRY_NEVER) {
		pass_end(p, COPY_FAILED, "%s", rejection.text);
		if (!r->quiet)
			ctl_message("this failure is from an earlier attempt; to try again: "
				    "tallyctl pull %s",
				    shell_word(c->options.paths[0]).text);
		return false;
	}
	if (r->mode == PASS_LOOK && (p->plan.runs || (!c->origin && c->options.test))) {
		r->outcome = COPY_PENDING;
		return false;
	}
	if (edits->count == 0)
		return true;
	r->outcome = COPY_DRIFT;
	snprintf(r->message, sizeof(r->message),
		 "%.200s%s unpublished edits; see tallyctl diff %.250s", edits->items[0].path,
		 edits->count > 1 ? " and others have" : " has",
		 shell_word(c->options.paths[0]).text);
	if (!r->quiet)
		copy_files_report(edits, "edited here, and not published");
	if (hold.text[0])
		pass_end(p, COPY_DRIFT, "not published: %s", hold.text);
	pass_note_large_edits(p);
	return true;
}
