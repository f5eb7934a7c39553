/* A pass updates a copy (local files kept in sync with the shared ones in the cluster): it plans
 * the changes, tests them in a private mount namespace, writes a rollback journal, installs them,
 * and runs the test, the reload ("load") and the verification. A failure rolls back to `good`, the
 * files that last passed all steps. "News" means that the shared files differ from those. `origin`
 * is 0 until the first successful pass. A step that returns false has ended the pass. */
#include "cmd/tallyctl/copy/pass.h"

#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/copy/content.h"
#include "cmd/tallyctl/copy/hold.h"
#include "cmd/tallyctl/copy/install.h"
#include "cmd/tallyctl/copy/rollback_journal.h"
#include "cmd/tallyctl/copy/load.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/copy/plan.h"
#include "cmd/tallyctl/copy/policy.h"
#include "cmd/tallyctl/copy/replaced.h"
#include "cmd/tallyctl/copy/unconfirmed.h"
#include "cmd/tallyctl/copy/view.h"
#include "cmd/tallyctl/tree/diff.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* After its commands, a machine must reach the cluster again within this time. */
#define RECONNECT_NS INT64_C(15000000000)
/* The paths in a suggested command take about this much. The next pass names the others. */
#define ADVICE_BYTES 400
/* A pass continues after this many rollbacks of --confirm. The next pass loads any others. */
#define UNDOS_MAX 4

/* A function that takes this and returns false has ended the pass, and has set its outcome. */
struct pass {
	struct ctl *ctl;
	struct copy *copy;
	struct copy_pass *result;
	struct copy_source source;
	struct copy_plan plan;
	struct copy_files undone; /* The files that a rollback of --confirm has changed. */
	bool only_undoes;         /* True if `source` is reduced to `base` with these files. */
	struct copy_runner runner;
	struct writer units; /* The units to reload. A rescue inherits them. */
	bool checks_cluster; /* True if the cluster must still be reachable after the commands. */
	enum copy_step step; /* The last step that has begun. */
	bool old_files_load; /* False if the reload of a rollback has failed. */
	int read_status;     /* The enum ctl_exit of the last request to the node. */
};

static struct copy_file root = {.path = (char *)"/"};
static const struct copy_files all = {.items = &root, .count = 1};

/* Records the outcome and its message, and prints it unless quiet. Always returns false. */
static __attribute__((format(printf, 3, 4))) bool
pass_end(struct pass *p, enum copy_outcome outcome, const char *format, ...)
{
	struct copy_pass *r = p->result;
	va_list args;

	va_start(args, format);
	vsnprintf(r->message, sizeof(r->message), format, args);
	va_end(args);
	r->outcome = outcome;
	if (!r->quiet)
		ctl_message("revision %" PRIu64 ": %s", r->revision, r->message);
	return false;
}

/* Returns true if `error`, from a write to the state directory, is 0. Otherwise ends the pass. */
static bool pass_check_state_write(struct pass *p, int error)
{
	if (error == -ESTALE)
		return pass_end(p, COPY_CONFLICT, "a local file was edited during the update");
	return !error || pass_end(p, COPY_FAILED, "%s: %s", p->copy->directory, strerror(-error));
}

static bool pass_save(struct pass *p)
{
	return copy_save(p->copy) == CTL_DONE ||
	       pass_end(p, COPY_FAILED, "cannot write to %s", p->copy->directory);
}

/* Ends the pass as failed, and adds the command's last output to the stored message. */
static bool pass_command_failed(struct pass *p, const struct error *why)
{
	pass_end(p, COPY_FAILED, "%s", why->text);
	/* The output was printed already, so only the report repeats it. */
	const size_t used = strlen(p->result->message);
	if (*child_last_output())
		snprintf(p->result->message + used, sizeof(p->result->message) - used, ": %s",
			 child_last_output());
	return false;
}

static bool pass_test(void *ctx)
{
	struct pass *p = ctx;
	struct error why;

	return copy_run_script(&p->runner, "the test", p->copy->options.test, &why) ||
	       pass_command_failed(p, &why);
}

/* Loads the old files. After a signal the commands still run, but each only for --timeout. */
static bool load_old(const struct ctl_options *o, const struct copy *c, const struct writer *units,
		     struct error *why)
{
	const bool stopping = ctl_interrupted();
	const struct copy_runner runner = {o, &c->options,
					   stopping ? o->timeout_ns : c->options.max_time_ns};

	if (!stopping)
		return copy_load(&runner, units, why);
	ctl_defer_interrupts(true);
	const bool loaded = copy_load(&runner, units, why);
	ctl_defer_interrupts(false);
	return loaded;
}

/* Undoes an unfinished install, if any. If it had begun the reload, reloads the old files,
 * and clears *loaded if that fails. The journal stays after an error or a signal, for a retry.
 * `recovers` is true if the install is that of an earlier pass. */
static int roll_back(const struct ctl_options *o, struct copy *c, bool recovers, bool *loaded)
{
	struct writer units = {0};
	struct error why;
	bool ran = false, restored;
	const int error = copy_journal_undo(c, &ran, &restored, &units);

	if (recovers)
		copy_drop_standby_units(&units);
	/* Reload even if syncing the old files has failed, so that no bad change stays loaded. */
	if (restored && ran)
		*loaded = load_old(o, c, &units, &why);
	writer_free(&units);
	if (error)
		return error == -ENOENT ? CTL_DONE : CTL_REFUSED;
	if (!*loaded && ctl_interrupted())
		return CTL_REFUSED;
	if (!*loaded)
		ctl_message("even with the previous files, %s", why.text);
	if (c->good.count > 0)
		copy_files_assign(&c->base, &c->good);
	int status = copy_save(c);
	if (status == CTL_DONE)
		copy_journal_remove(c);
	else
		copy_journal_note_reloaded(c);
	return status;
}

int copy_recover(const struct ctl_options *o, struct copy *c)
{
	return roll_back(o, c, true, &(bool){true});
}

int copy_repair(const struct copy *c)
{
	struct writer units = {0};
	const int error = copy_journal_undo(c, &(bool){false}, &(bool){false}, &units);

	writer_free(&units);
	return !error || error == -ENOENT ? CTL_DONE : CTL_REFUSED;
}

static bool pass_read(struct pass *p, int status)
{
	p->read_status = status;
	if (status != CTL_DONE)
		p->result->outcome = COPY_UNREAD;
	return status == CTL_DONE;
}

/* Fills p->source with the files to install: the cluster's, or for a revert the last good ones. */
static bool pass_fetch(struct pass *p)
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

/* Decides which local edits the pass overwrites. With `--edits revert`, news is installed even
 * while local files keep changing, or one busy file would block it. Edits of the other files are
 * then reverted later. */
static void pass_choose_force(struct pass *p)
{
	const struct copy *c = p->copy;
	const struct copy_pass *r = p->result;
	const bool reverts = c->options.edits == EDITS_REVERT && c->origin;
	const bool keeps = r->keeps_edits;

	p->plan.force =
		r->mode == PASS_REVERT || (reverts && (!keeps || r->has_changes)) ? &all : r->force;
	p->plan.limits_kept = r->mode == PASS_REVERT;
	p->plan.keeps_edits = keeps && r->mode != PASS_REVERT && !r->force;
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
	const int dir = copy_local_parent(top, &(const char *){NULL});
	if (dir < 0)
		return pass_end(p, COPY_REFUSED,
				"the directory above %s is missing, or is a link: create it", top);
	close(dir);
	return true;
}

static bool pass_reload_is_due(const struct pass *p)
{
	return p->result->mode != PASS_REVERT &&
	       faccessat(p->copy->fd, COPY_RELOAD_DUE, F_OK, 0) == 0;
}

static bool pass_plan(struct pass *p)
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

/* Lets the rollback of an unconfirmed publish overcome conflicts, because the operator may be
 * locked out. If other files still conflict, the pass installs and loads only that rollback. */
static bool pass_plan_undo(struct pass *p)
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

/* Prints the files that the cluster has with the text `shared`, and then the others. */
static void pass_report(const struct pass *p, const struct copy_files *files, const char *shared,
			const char *unshared)
{
	struct copy_files lists[2] = {0};

	for (size_t i = 0; i < files->count; i++) {
		const char *path = files->items[i].path;
		copy_files_add(&lists[!copy_files_find(&p->source.files, path)], path, NULL);
	}
	copy_files_report(&lists[0], shared);
	copy_files_report(&lists[1], unshared);
	copy_files_free(&lists[0]);
	copy_files_free(&lists[1]);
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
	struct error why;

	/* A reinstall needs other advice. Without the shared files, no file counts as emptied. */
	if (copy_hold_find(p->copy, &(struct copy_files){0}, &p->plan.conflicts, NULL, &why) > 0)
		return pass_end(p, COPY_CONFLICT, "%s", why.text);
	if (!p->result->quiet)
		pass_print_conflicts(p);
	pass_end(p, COPY_CONFLICT, "held back by a conflict in %s; see tallyctl diff %s",
		 first->path, top);
	if (p->result->quiet)
		return false;
	/* Without a common base, each edit is a conflict, and only the whole copy can be sent. */
	const bool related = p->copy->origin == p->source.origin;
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
		ctl_message("to exclude a file: tallyctl adopt %s --exclude NAME", top);
	return false;
}

/* Holds changes back while certbot could undo them, because that would look like a local edit. */
static bool pass_check_certbot(struct pass *p)
{
	return p->plan.changes.count == 0 || p->plan.force ||
	       !copy_local_certbot_is_running(&p->copy->options) ||
	       pass_end(p, COPY_CONFLICT, "%s is held back until certbot has finished",
			p->plan.changes.items[0].path);
}

/* Decides whether to carry out the plan. It stops at a conflict, at files that have failed before,
 * and if the caller only wants to look. Local edits without a conflict are reported as drift. */
static bool pass_should_proceed(struct pass *p)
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
				    c->options.paths[0]);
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
		 "%.250s%s unpublished edits; see tallyctl diff %.100s", edits->items[0].path,
		 edits->count > 1 ? " and others have" : " has", c->options.paths[0]);
	if (!r->quiet)
		copy_files_report(edits, "edited here, and not published");
	if (hold.text[0])
		pass_end(p, COPY_DRIFT, "not published: %s", hold.text);
	return true;
}

static bool pass_download(struct pass *p, const struct copy_file *f)
{
	struct writer bytes = {0};
	char text[COPY_KEY_BYTES];
	const struct span key = copy_source_key(&p->copy->options, &p->source, f, text);
	bool done = pass_read(p, diff_download(p->ctl, key, p->source.revision, &bytes)) &&
		    pass_check_state_write(p, copy_content_put(p->copy, f, &bytes));

	writer_free(&bytes);
	return done;
}

/* Saves the contents of the new files, and of those that they replace, in the state directory. The
 * install and a rollback then work without the cluster. */
static bool pass_store_contents(struct pass *p)
{
	struct copy *c = p->copy;

	for (size_t i = 0; i < p->plan.have.count; i++) {
		const struct copy_file *have = &p->plan.have.items[i];
		const struct copy_file *want = copy_files_find(&p->source.files, have->path);
		const bool changes = copy_files_find(&p->plan.changes, have->path);
		const bool same = copy_file_same_content(have, want);
		if (!changes && copy_file_same(want, copy_files_find(&c->good, have->path)))
			continue;
		if (changes && have->size > PROTOCOL_VALUE_MAX)
			return pass_end(p, COPY_CONFLICT,
					"%s is too large to back up before it is replaced: move it "
					"elsewhere",
					have->path);
		if ((changes || same) &&
		    !pass_check_state_write(p, copy_content_put_local(c, have)))
			return false;
		/* The state already has the contents of `good` and `base`. */
		const bool stored = p->result->mode == PASS_REVERT ||
				    (p->only_undoes && !copy_files_find(&p->undone, have->path));
		if (!same && want && copy_has_content(want->mode) && !stored &&
		    !pass_download(p, want))
			return false;
	}
	return pass_check_state_write(p, copy_content_sync(c));
}

/* Checks that the files to replace are still those that the plan has seen. */
static bool pass_recheck_files(struct pass *p)
{
	struct error why;

	for (size_t i = 0; i < p->plan.changes.count; i++) {
		struct copy_file now = {.path = p->plan.changes.items[i].path};
		if (copy_local_look(&now, &why) < 0)
			return pass_end(p, COPY_REFUSED, "%s", why.text);
		if (!copy_file_same(&now, copy_files_find(&p->plan.have, now.path)))
			return pass_end(p, COPY_CONFLICT, "%s was edited during the update",
					now.path);
	}
	return true;
}

/* Does everything before the first local file changes: tests the new files in a private view, backs
 * up the edits that will be overwritten, and writes the journal. */
static bool pass_prepare(struct pass *p)
{
	struct copy *c = p->copy;

	/* Require the cluster after the reload only if it is reachable now. On a member, the fetch
	 * has proved that, but a mirror (a read-only replica) answers on its own. */
	if (p->result->mode != PASS_REVERT)
		p->checks_cluster = (c->options.command || c->options.reloads[0]) &&
				    (!p->source.mirror || copy_reaches_cluster(p->ctl, 0));
	if (c->options.test && p->plan.changes.count > 0 &&
	    !copy_view_test(c, &p->plan.changes, pass_test, p)) {
		ctl_message("nothing was installed in %s", c->options.paths[0]);
		return false;
	}
	const bool automatic = c->options.edits == EDITS_REVERT && !p->result->force;
	if (!pass_check_state_write(p, copy_replaced_keep(c, &p->plan, automatic)) ||
	    !pass_save(p) ||
	    !pass_check_state_write(p, copy_journal_write(c, &p->plan.before, &p->plan.after)))
		return false;
	copy_install_await(&p->plan.changes);
	return pass_recheck_files(p) && pass_check_certbot(p);
}

/* Runs the user's command and reloads the units. It first notes in the journal that a rollback must
 * do so too. If there is nothing to run, the connection to the cluster needs no check. */
static bool pass_load(struct pass *p)
{
	const struct copy *c = p->copy;
	struct error why;

	if (p->units.size == 0 && !copy_select_units(&c->options, &p->units, &why))
		return pass_end(p, COPY_FAILED, "%s", why.text);
	if (!c->options.command && p->units.size == 0) {
		p->checks_cluster = false;
		return true;
	}
	if (!pass_check_state_write(p, copy_journal_note_commands(c, &p->units)))
		return false;
	p->step = STEP_LOAD;
	return copy_load(&p->runner, &p->units, &why) || pass_command_failed(p, &why);
}

/* Runs --verify, and checks that the reload has not cut this machine off from the cluster, as a bad
 * firewall rule would. */
static bool pass_verify(struct pass *p)
{
	struct error why;

	p->step = STEP_VERIFY;
	if (!copy_run_script(&p->runner, "the verification", p->copy->options.verify, &why))
		return pass_command_failed(p, &why);
	p->step = STEP_RECONNECT;
	return !p->checks_cluster || copy_reaches_cluster(p->ctl, RECONNECT_NS) ||
	       pass_end(p, COPY_FAILED,
			"after the reload, this machine could no longer reach the cluster");
}

static bool pass_write_files(struct pass *p)
{
	struct error why;
	int error = copy_install(p->copy, &p->plan.changes, &p->plan.have, false, &why);

	if (!error)
		error = copy_install_sync(&p->plan.changes, false, &why);
	return !error ||
	       pass_end(p, error == -ESTALE ? COPY_CONFLICT : COPY_FAILED, "%s", why.text);
}

/* Installs, tests, loads and verifies the files. */
static bool pass_install(struct pass *p)
{
	return pass_write_files(p) && pass_test(p) && pass_load(p) && pass_verify(p);
}

/* Saves the shared files as the last good ones. Incrementing `installs` marks the journal as
 * obsolete, so even after a failed save the next pass can tell whether to roll back. */
static bool pass_commit(struct pass *p)
{
	struct copy *c = p->copy;

	p->step = STEP_COMMIT;
	copy_files_assign(&c->good, &p->source.files);
	copy_files_assign(&c->base, &p->source.files);
	if (p->result->mode != PASS_REVERT && !p->only_undoes)
		copy_files_free(&c->sent);
	c->origin = p->source.origin;
	c->installs += p->plan.runs;
	return pass_save(p);
}

/* Records the failure of new shared files, so that it outlasts this process. */
static void pass_note_failure(struct pass *p)
{
	struct copy_pass *r = p->result;

	/* Without the record, each failure would look like the first, and be retried forever. */
	if (r->retry != RETRY_LATER && (r->has_changes || pass_reload_is_due(p)) &&
	    r->mode != PASS_REVERT &&
	    !copy_note_failure(p->copy, &p->source.files, r->retry == RETRY_NEVER, r->message))
		r->retry = RETRY_NEVER;
}

/* Returns true if the local file exists, and has neither the content of `base` nor the good one. */
static bool is_edited_again(const struct copy *c, const struct copy_file *base)
{
	struct copy_file now = {.path = base->path};

	return copy_local_look(&now, NULL) == 0 && now.mode &&
	       !copy_file_same_content(&now, base) &&
	       !copy_file_same_content(&now, copy_files_find(&c->good, now.path));
}

/* A rollback leaves a file alone that was edited again after its publish. Such a file keeps its
 * base, or the second edit would conflict with the first, which it contains. */
static int pass_roll_back(struct pass *p)
{
	struct copy *c = p->copy;
	struct copy_files bases = {0};

	for (size_t i = 0; i < c->sent.count; i++) {
		const struct copy_file *base = copy_files_find(&c->base, c->sent.items[i].path);
		if (base && !copy_files_find(&p->plan.changes, base->path) &&
		    is_edited_again(c, base))
			copy_files_add(&bases, base->path, base);
	}
	const int status = roll_back(p->ctl->options, c, false, &p->old_files_load);
	bool keeps = status == CTL_DONE;
	for (size_t i = 0; i < bases.count && keeps; i++)
		keeps = is_edited_again(c, &bases.items[i]);
	if (keeps) {
		copy_files_update(&c->base, &bases);
		copy_save(c); /* If this fails, a conflict is reported. */
	}
	copy_files_free(&bases);
	return status;
}

/* Rolls a failed install back, and decides on a retry. Returns false if that is incomplete. */
static bool pass_fail(struct pass *p)
{
	/* Only new shared files get a second chance, because only their failure is recorded. */
	const bool failed_before =
		!p->result->has_changes ||
		copy_read_failure(p->copy, &p->source.files, NULL) != RETRY_LATER;

	p->result->retry = policy_retry(p->step, ctl_interrupted(), failed_before);
	p->old_files_load = true;
	const int status = pass_roll_back(p);
	pass_note_failure(p);
	return status == CTL_DONE;
}

static void pass_print_installed(const struct pass *p)
{
	const struct copy_pass *r = p->result;
	const char *const *paths = p->copy->options.paths;

	pass_report(p, &p->plan.changes, "installed", "removed");
	if (r->mode == PASS_REVERT)
		ctl_message("reverted the local edits in %s", paths[0]);
	else if (p->only_undoes)
		ctl_message("rolled back an unconfirmed change in %s", paths[0]);
	else if (r->installed == 0)
		ctl_message("revision %" PRIu64 ": loaded what was already installed in %s",
			    r->revision, paths[0]);
	else
		ctl_message("revision %" PRIu64 ": installed %zu change%s in %s%s", r->revision,
			    r->installed, r->installed == 1 ? "" : "s", paths[0],
			    paths[1] ? " and the copy's other paths" : "");
}

/* Prepares, installs, and commits or rolls back. If nothing is new (!plan.runs), it only saves the
 * state, after the test in a first pass. A failed save or rollback keeps the stored contents. */
static void pass_execute_plan(struct pass *p)
{
	struct copy *c = p->copy;
	struct copy_pass *r = p->result;

	r->overwrites = p->plan.replaced.count > 0;
	if (!pass_store_contents(p) ||
	    (p->plan.runs ? !pass_prepare(p) : !c->origin && !pass_test(p))) {
		copy_journal_remove(c);
	} else if (p->plan.runs && !pass_install(p)) {
		if (!pass_fail(p))
			return;
	} else if (!pass_commit(p) || !p->plan.runs) {
		return;
	} else {
		copy_journal_remove(c);
		unlinkat(c->fd, COPY_RELOAD_DUE, 0);
		if (r->mode != PASS_REVERT)
			copy_forget_rejection(c);
		r->installed = p->plan.changes.count;
		pass_print_installed(p);
	}
	copy_content_prune(c);
}

/* Tests and installs the forced files, if conflicts in others hold the revision back. The service
 * must not load a part of a revision, so like published files, they wait for the next full pass. */
static bool pass_settle_forced(struct pass *p)
{
	struct copy *c = p->copy;

	if (!p->result->force || p->plan.conflicts.count == 0 || !copy_plan_keep_forced(&p->plan))
		return true;
	if (!pass_store_contents(p) || !pass_prepare(p)) {
		copy_journal_remove(c);
		return false;
	}
	if (!pass_write_files(p) || !pass_test(p)) {
		copy_recover(p->ctl->options, c);
		return false;
	}
	copy_files_update(&c->base, &p->plan.changes);
	if (c->good.count == 0)
		copy_files_merge(&c->sent, &p->plan.changes); /* Makes the first pass reload. */
	c->installs++;
	if (!pass_save(p))
		return false;
	copy_journal_remove(c);
	p->result->installed = p->plan.changes.count;
	pass_report(p, &p->plan.changes, "installed", "removed");
	return true;
}

static void pass_run(struct pass *p)
{
	const struct copy_options *o = &p->copy->options;

	p->runner = (struct copy_runner){p->ctl->options, o, o->max_time_ns};
	p->result->has_changes = true; /* Assumed until pass_plan has compared the files. */
	if (copy_recover(p->ctl->options, p->copy) != CTL_DONE)
		pass_end(p, COPY_FAILED,
			 "the rollback in %s can't be finished: check for a full disk",
			 o->paths[0]);
	else if (pass_fetch(p) && pass_plan(p) && pass_plan_undo(p) && pass_settle_forced(p) &&
		 pass_should_proceed(p))
		pass_execute_plan(p);
}

static void pass_free(struct pass *p)
{
	copy_plan_free(&p->plan);
	copy_source_free(&p->source);
	copy_files_free(&p->undone);
	writer_free(&p->units);
}

/* If the machine is still broken after a rollback, tries the last good files without the local
 * edits. A reload also loads those edits and a rollback keeps them, so an unpublished edit could
 * keep sshd down or the firewall closed. If this attempt fails too, the edits are put back. */
static bool pass_rescue(struct pass *p, bool cut_off)
{
	struct copy *c = p->copy;
	struct copy_pass *r = p->result, result = {.mode = PASS_REVERT, .revision = r->revision};
	struct pass rescue = {
		.ctl = p->ctl, .copy = c, .result = &result, .checks_cluster = cut_off};

	writer_raw(&rescue.units, p->units.data, p->units.size);
	pass_run(&rescue);
	pass_free(&rescue);
	if (result.installed == 0)
		return false;
	if (c->options.edits != EDITS_REVERT) {
		/* Still report a failure, so that the author learns that the edits were removed. */
		pass_end(
			p, COPY_FAILED,
			"local edits broke the reload, and were moved to %s/replaced; to continue: "
			"tallyctl pull %s",
			c->directory, c->options.paths[0]);
		r->retry = RETRY_NEVER;
		pass_note_failure(p);
	} else if (p->plan.edits.count > 0) {
		/* The shared files have not been tried without those edits yet. */
		r->retry = RETRY_LATER;
		copy_forget_rejection(c);
	}
	return true;
}

/* Checks that the machine works again after a rollback. If not, rescues it or reports that. Signals
 * must wait for a rescue, because a machine that is left cut off could not repeat it. */
static void pass_check_rollback(struct pass *p)
{
	struct copy_pass *r = p->result;
	const bool can_rescue = p->plan.edits.count + p->plan.replaced.count > 0;
	char cause[sizeof(r->message)];

	if (!can_rescue && ctl_interrupted())
		return;
	ctl_defer_interrupts(can_rescue);
	const bool cut_off = p->checks_cluster && !copy_reaches_cluster(p->ctl, RECONNECT_NS);
	const bool works = p->old_files_load && !cut_off &&
			   (p->step != STEP_VERIFY || r->retry == RETRY_LATER ||
			    copy_run_script(&p->runner, "", p->copy->options.verify, NULL));
	if (!works && !(can_rescue && pass_rescue(p, cut_off)) && !ctl_interrupted()) {
		memcpy(cause, r->message, sizeof(cause));
		pass_end(p, COPY_FAILED, "the rollback did not help: %s", cause);
		if (r->has_changes)
			mknodat(p->copy->fd, COPY_RELOAD_DUE, S_IFREG | 0600, 0);
		pass_note_failure(p);
	}
	ctl_defer_interrupts(false);
}

/* If the failed pass `p` included a rollback of --confirm, loads that alone, because a later
 * revision may be at fault. If that fails too, it also displaces all local edits. */
static bool pass_insist_on_undo(struct pass *p)
{
	struct copy *c = p->copy;
	bool loaded = false;

	if (p->result->outcome != COPY_FAILED || p->result->mode != PASS_UPDATE ||
	    p->step >= STEP_RECONNECT || ctl_interrupted() || c->origin != p->source.origin ||
	    p->plan.after.count == 0 ||
	    (p->result->skips_rejected && p->step == STEP_INSTALL &&
	     copy_read_failure(c, &p->source.files, NULL) == RETRY_NEVER))
		return false;
	if (p->undone.count == 0 &&
	    !copy_find_undone(p->ctl, c, &p->source, &p->plan.after, &p->undone))
		return false;
	for (int forces = 0; forces <= (p->plan.edits.count > 0) && !loaded; forces++) {
		struct copy_pass r = {.revision = p->result->revision,
				      .force = forces ? &all : NULL};
		struct pass undo = {.ctl = p->ctl, .copy = c, .result = &r, .only_undoes = true};
		writer_raw(&undo.units, p->units.data, p->units.size);
		pass_run(&undo);
		pass_free(&undo);
		loaded = r.outcome <= COPY_DRIFT;
	}
	if (!loaded)
		pass_note_failure(p); /* These attempts may have replaced its record. */
	return loaded;
}

int copy_pass(struct ctl *ctl, struct copy *c, struct copy_pass *result)
{
	struct pass p = {.ctl = ctl, .copy = c, .result = result};

	copy_hold_update(c);
	pass_run(&p);
	/* After a rollback of --confirm alone, continue with the whole revision. */
	for (int i = 0; i < UNDOS_MAX; i++) {
		if (!(p.only_undoes && result->outcome <= COPY_DRIFT) && !pass_insist_on_undo(&p))
			break;
		pass_free(&p);
		p = (struct pass){.ctl = ctl, .copy = c, .result = result};
		result->outcome = COPY_OK;
		result->retry = RETRY_LATER;
		result->message[0] = '\0';
		pass_run(&p);
	}
	if (p.only_undoes && result->outcome <= COPY_DRIFT)
		pass_end(&p, COPY_CONFLICT, "held back by a conflict; see tallyctl diff %s",
			 c->options.paths[0]);
	if (p.step != STEP_INSTALL && p.step != STEP_COMMIT && c->good.count > 0 &&
	    result->mode != PASS_REVERT)
		pass_check_rollback(&p);
	copy_hold_update(c);
	pass_free(&p);
	if (result->outcome == COPY_UNREAD)
		return p.read_status;
	return result->outcome <= COPY_PENDING ? CTL_DONE : CTL_REFUSED;
}
