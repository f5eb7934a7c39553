/* tallyctl publish for a copy: finds the local edits, tests them, and commits them, with retries if
 * another writer commits first. An edit is a difference from `base`, the files last installed or
 * published here. An unattended publish is one by the copy's service. A top (or PATH) is an adopted
 * path, and an import uploads those that the cluster lacks. The origin identifies the cluster that
 * the copy was last in sync with. */
#include "ext/adopt/copy/send_internal.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/random.h"
#include "base/shell_word.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/diff.h"
#include "ext/adopt/copy/hold.h"
#include "ext/adopt/copy/load.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "store/history/change.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* A commit that another writer has overtaken is repeated after a random pause. */
#define ATTEMPTS_MAX 30
#define PAUSE_MS_MAX 100

/* Reads the newest shared files into s->source, and the local ones into s->local. */
static int send_fetch(struct sending *s)
{
	struct error why;

	copy_source_free(&s->source);
	copy_files_free(&s->local);
	const int status = copy_source_fetch_settled(s->ctl, s->copy, 0, &s->source);
	if (status != CTL_DONE)
		return status;
	s->request->result.revision = s->source.revision;
	if (copy_source_compare(s->copy, &s->source, &s->local, &why) < 0)
		return send_refuse(s, "%s", why.text);
	return CTL_DONE;
}

/* --- finding the edits --- */

static bool cluster_lacks_top(const struct sending *s, const char *path)
{
	return !copy_files_find(&s->source.files, copy_top(s->options, path));
}

/* Returns true if an edit of `path` is among those that the caller wants to send. */
static bool is_requested(const struct sending *s, const char *path)
{
	if (s->request->import)
		return cluster_lacks_top(s, path);
	for (size_t i = 0; i < s->request->below.count; i++)
		if (path_below(s->request->below.items[i].path, path))
			return true;
	return s->request->below.count == 0;
}

/* Returns true if the caller wants to send `top`, or anything below it. */
static bool is_top_requested(const struct sending *s, const char *top)
{
	for (size_t i = 0; i < s->request->below.count; i++)
		if (path_below(top, s->request->below.items[i].path))
			return true;
	return is_requested(s, top);
}

/* Refuses a top that is to be sent if it is missing, is neither a file nor a directory, or has
 * another type in the cluster. */
static int send_check_top(const struct sending *s, const char *top)
{
	const struct copy_file *here = copy_files_find(&s->local, top);
	const struct copy_file *there = copy_files_find(&s->source.files, top);

	if (!is_top_requested(s, top))
		return CTL_DONE;
	if (!here && s->request->import)
		return send_refuse(s, "%s: %s, both locally and in the cluster; check the path",
				   top, strerror(ENOENT));
	if (!here || !(S_ISREG(here->mode) || S_ISDIR(here->mode)))
		return send_refuse(s, "%s is %s", top,
				   here ? "a link or a special file" : "missing");
	if (there && S_ISDIR(here->mode) != S_ISDIR(there->mode))
		return send_refuse(
			s, "%s and its shared file must both be files or both be directories", top);
	return CTL_DONE;
}

/* Refuses on a mirror (a read-only node), or if the shared files are unsafe. Also refuses if `base`
 * is unusable (another origin, or a missing top), except for an import or a full --force. */
static int send_check_origin(const struct sending *s)
{
	const char *missing = copy_source_missing(s->options, &s->source);
	const char *top = s->options->paths[0],
		   *why = "one of the copy's paths is missing in the cluster";

	if (s->source.mirror)
		return send_refuse(s, "a mirror can't write: %s",
				   s->request->import ? "adopt the path on a member first, and "
							"check that this mirror has it"
						      : "make this edit on a member");
	if (s->source.unsafe)
		return send_refuse(s, "%s", s->source.refusal);
	if (s->request->import || (!missing && s->copy->origin == s->source.origin) ||
	    (s->ctl->options->publish.force && s->request->below.count == 0))
		return CTL_DONE;
	if (!missing)
		why = s->copy->origin ? "the cluster was restored, or this node was renamed"
				      : "the copy has never been in sync";
	return send_refuse(s,
			   "%s; to send all local files that differ: tallyctl publish %s --force",
			   why, shell_word(top).text);
}

/* Chooses the files to compare with. If the origin differs, those are the cluster's, so each
 * difference is an edit. But a copy that was never in sync has not deleted the files it lacks. */
static void send_choose_base(struct sending *s)
{
	const struct copy *c = s->copy;
	const struct copy_files *from = c->origin == s->source.origin ? &c->base : &s->source.files;

	for (size_t i = 0; i < from->count; i++) {
		const struct copy_file *f = &from->items[i];
		if (!cluster_lacks_top(s, f->path) &&
		    (c->origin || copy_files_find(&s->local, f->path)))
			copy_files_add(&s->base, f->path, f);
	}
}

/* Adds `path` to the edits if the local file `here` (NULL if deleted) differs from both the base
 * and the cluster, and may be shared. */
static void send_consider(struct sending *s, const char *path, const struct copy_file *here)
{
	const struct copy_file *there = copy_files_find(&s->source.files, path);
	const struct copy_file *installed = copy_files_find(&s->copy->base, path);

	if (!is_requested(s, path) || copy_file_same(here, copy_files_find(&s->base, path)) ||
	    copy_file_same(here, there) || copy_excludes(s->options, path) ||
	    (here && !S_ISDIR(here->mode) && !copy_has_content(here->mode)))
		return;
	/* A file from this node's variant (KEY##NODE) is sent there, even if that key is gone. */
	copy_files_add(&s->edits, path, here)->variant =
		!copy_file_is_directory(here) &&
		((there && there->variant) || (installed && installed->variant));
}

/* Adds the directories that an edit needs, and that the cluster lacks. */
static void send_add_parents(struct sending *s)
{
	struct copy_files parents = {0};

	for (size_t i = 0; i < s->edits.count; i++) {
		const struct copy_file *f = s->edits.items[i].mode ? &s->edits.items[i] : NULL;
		while (f && (f = copy_files_parent(&s->local, f->path)) &&
		       !copy_file_is_directory(copy_files_find(&s->source.files, f->path)) &&
		       !copy_files_find(&s->edits, f->path) &&
		       !copy_files_find(&parents, f->path)) {
			copy_files_add(&parents, f->path, f);
			copy_files_sort(&parents);
		}
	}
	copy_files_merge(&s->edits, &parents);
	copy_files_free(&parents);
}

/* Removes the edits that look like accidents (hold.h), because nobody has reviewed them. */
static void send_drop_held(struct sending *s)
{
	struct copy_files held = {0}, all = s->edits;

	copy_hold_find(s->copy, &s->source.files, &all, &held, &s->hold);
	s->edits = (struct copy_files){0};
	for (size_t i = 0; i < all.count; i++)
		if (!copy_files_find(&held, all.items[i].path))
			copy_files_add(&s->edits, all.items[i].path, &all.items[i]);
	copy_files_free(&held);
	copy_files_free(&all);
}

/* Fills s->edits, and refuses if any of them must not be published. */
static int send_find_edits(struct sending *s)
{
	int status = send_check_origin(s);

	for (const char *const *top = s->options->paths; *top && status == CTL_DONE; top++)
		status = send_check_top(s, *top);
	if (status != CTL_DONE)
		return status;
	send_choose_base(s);
	for (size_t i = 0; i < s->local.count; i++)
		send_consider(s, s->local.items[i].path, &s->local.items[i]);
	for (size_t i = 0; i < s->base.count; i++)
		if (!copy_files_find(&s->local, s->base.items[i].path))
			send_consider(s, s->base.items[i].path, NULL);
	copy_files_sort(&s->edits);
	if (s->request->unattended)
		send_drop_held(s);
	send_add_parents(s);
	status = send_check_edits(s);
	return status == CTL_DONE ? send_check_conflicts(s) : status;
}

/* Prints a line for each edit, or adds it to the JSON list. An import lists nothing. */
static void send_list(const struct sending *s)
{
	for (size_t i = 0; i < s->edits.count && !s->request->import; i++) {
		const struct copy_file *edit = &s->edits.items[i];
		const struct copy_file *there = copy_files_find(&s->source.files, edit->path);
		copy_diff_name(there, edit, s->request->list);
	}
	fflush(stdout);
}

/* --- sending them --- */

/* Returns true if the local file has changed since the edit was found. */
static bool is_outdated(const struct sending *s, const struct copy_file *edit)
{
	return !copy_file_same(edit, copy_files_find(&s->local, edit->path));
}

/* Runs the copy's test, and refuses edits that changed meanwhile, because they are untested. */
static int send_test(struct sending *s)
{
	const struct copy_runner runner = {s->ctl->options, s->options, s->options->max_time_ns};
	struct error why;

	ctl_catch_interrupts();
	copy_files_free(&s->local);
	s->request->test_failed = !copy_run_script(&runner, "the test", s->options->test, &why);
	if (s->request->test_failed ||
	    copy_local_scan(s->options, &s->source.files, &s->local, &why) < 0)
		return send_refuse(s, "%s%s%s", why.text, *s->hold.text ? "; " : "", s->hold.text);
	return send_check(s, is_outdated, "edited during the test",
			  "try again, or use adopt --exclude if the test writes it");
}

/* Puts the contents of `files` into the state, from where they are uploaded, diffed or restored. */
static int send_keep_contents(const struct sending *s, const struct copy_files *files)
{
	for (size_t i = 0; i < files->count; i++) {
		const int error = copy_content_put_local(s->copy, &files->items[i]);
		if (error == -ESTALE || error == -EFBIG)
			return send_refuse(s, "%s: %s", files->items[i].path,
					   error == -ESTALE ? "it changed while it was being read"
							    : ctl_read_error(error));
		if (error)
			return send_refuse(s, "%s: %s", s->copy->directory, strerror(-error));
	}
	const int error = copy_content_sync(s->copy);
	return error ? send_refuse(s, "%s: %s", s->copy->directory, strerror(-error)) : CTL_DONE;
}

/* Drops the files of each top that another machine has just imported. The first pull then compares
 * them with the cluster's. */
static void send_drop_imported(struct sending *s)
{
	for (size_t i = 0; i < s->edits.count; i++)
		if (!cluster_lacks_top(s, s->edits.items[i].path))
			s->edits.items[i].mode = 0;
	copy_files_drop_missing(&s->edits);
}

/* Commits the edits, or sets *stale if another writer was first. They are first saved as in doubt,
 * because the commit can succeed without being recorded: the answer may time out, the process may
 * die, or the disk may fill up. An import has no state to save them in, and is simply repeated. */
static int send_attempt(struct sending *s, bool *stale)
{
	struct copy *c = s->copy;
	const uint64_t lease = random_nonzero();

	if (s->request->import)
		return send_commit(s, lease, stale);
	ASSERT(c->in_doubt.count == 0);
	copy_files_merge(&c->in_doubt, &s->edits);
	c->in_doubt_lease = lease;
	c->in_doubt_confirms = s->ctl->options->publish.confirm_s > 0;
	const int error = copy_write_index(c);
	const int status = error ? send_refuse(s, "%s: %s", c->directory, strerror(-error))
				 : send_commit(s, lease, stale);
	if (status == CTL_REFUSED)
		copy_clear_in_doubt(c);
	return status;
}

/* Commits the edits. If another writer was first, fetches and checks again, and retries. */
static int send_until_committed(struct sending *s)
{
	const uint64_t origin = s->source.origin;

	for (int i = 0; i < ATTEMPTS_MAX && s->source.origin == origin; i++) {
		bool stale = false;
		int status = s->edits.count > 0 ? send_attempt(s, &stale) : CTL_DONE;
		if (!stale)
			return status;
		ctl_pause((int64_t)(random_nonzero() % PAUSE_MS_MAX));
		if ((status = send_fetch(s)) != CTL_DONE)
			return status;
		if (s->request->import)
			send_drop_imported(s);
		if ((status = send_check_origin(s)) != CTL_DONE ||
		    (status = send_check_conflicts(s)) != CTL_DONE)
			return status;
	}
	if (s->source.origin != origin)
		return send_refuse(s, "the cluster was restored, or this node was renamed");
	return send_refuse(
		s, "the shared files keep changing; `tallyctl log` shows who is writing them");
}

/* Saves the published edits in the copy's state, so that they no longer count as edits. */
static int send_record(struct sending *s)
{
	struct copy *c = s->copy;

	copy_files_assign(&c->base, &s->base);
	copy_files_update(&c->base, &s->edits);
	copy_files_merge(&c->sent, &s->edits);
	c->origin = s->source.origin;
	const int status = copy_clear_in_doubt(c);
	if (status != CTL_DONE)
		ctl_message("the edits were published, but this machine could not record that");
	copy_hold_update(c);
	return status == CTL_DONE || s->edits.count == 0 ? status : CTL_INCOMPLETE;
}

/* `publish --confirm` is undone by a timer, and an interrupted one may have sent all edits. Someone
 * who repeats it has never seen its revision, and would take "nothing to change" as final. The
 * warning picks no revision, because confirming a colleague's could lock them out. */
static void send_warn_of_timer(const struct sending *s)
{
	if (s->source.unconfirmed[0] && s->edits.count == 0 && !s->request->unattended)
		ctl_message("warning: unconfirmed revisions will be undone (%s); if `tallyctl show "
			    "REVISION` shows your change, run: tallyctl confirm REVISION",
			    s->source.unconfirmed);
}

/* Does everything before the commit: finds, checks, lists and tests the edits, and stores their
 * contents. s->is_ready stays false in a dry run, and if an import has nothing to do. */
static int send_prepare(struct sending *s)
{
	const bool import = s->request->import;
	int status = send_fetch(s);

	if (status != CTL_DONE || (import && !copy_source_missing(s->options, &s->source)) ||
	    (status = send_find_edits(s)) != CTL_DONE ||
	    (status = send_warn_of_variants(s)) != CTL_DONE)
		return status;
	send_warn_of_timer(s);
	send_list(s);
	s->request->count = s->ctl->options->dry_run ? s->edits.count : 0;
	if (s->ctl->options->dry_run && import)
		copy_files_print(&s->edits, "", "would be imported");
	if (s->ctl->options->dry_run || (status = send_check_deletions(s)) != CTL_DONE)
		return status;
	if (s->options->test && (s->edits.count > 0 || !s->copy->origin))
		status = send_test(s);
	if (status == CTL_DONE)
		/* Without an origin, unedited files enter `base` too, so store them all. */
		status = send_keep_contents(s, s->copy->origin || import ? &s->edits : &s->local);
	s->is_ready = status == CTL_DONE;
	return status;
}

int copy_send_test(struct ctl *ctl, struct copy *c, struct copy_send *request)
{
	struct sending *s = request->sending = xmalloc(sizeof(*s));

	*s = (struct sending){.ctl = ctl, .copy = c, .options = &c->options, .request = request};
	snprintf(request->key, sizeof(request->key), "%s", c->options.name);
	request->result.path = span_of_string(request->key);
	return send_prepare(s);
}

int copy_send_commit(struct copy_send *request)
{
	struct sending *s = request->sending;
	const int status = s->is_ready ? send_until_committed(s) : CTL_DONE;

	if (status != CTL_DONE || !s->is_ready)
		return status;
	request->count = s->edits.count;
	send_name_conflicts(s, "overwrote");
	return request->import ? CTL_DONE : send_record(s);
}

void copy_send_end(struct copy_send *request)
{
	struct sending *s = request->sending;

	if (!s)
		return;
	copy_source_free(&s->source);
	copy_files_free(&s->local);
	copy_files_free(&s->base);
	copy_files_free(&s->edits);
	writer_free(&s->owners);
	free(s);
	request->sending = NULL;
}

int copy_send(struct ctl *ctl, struct copy *c, struct copy_send *request)
{
	int status = copy_send_test(ctl, c, request);

	if (status == CTL_DONE)
		status = copy_send_commit(request);
	copy_send_end(request);
	return status;
}
