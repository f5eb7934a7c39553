/* The second half of a pass, which is one update of a copy: it stores, tests, installs, loads and
 * verifies the planned changes, and commits them to the state. `have` is a local file and `want`
 * the shared one. `good` lists the files that last passed all steps, and `base` adds what was
 * published here since (`sent`). A step that returns false has ended the pass. */
#include "ext/adopt/copy/pass_internal.h"

#include "cmd/tallyctl/child.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/install.h"
#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/replaced.h"
#include "ext/adopt/copy/rollback_journal.h"
#include "ext/adopt/copy/view.h"
#include "cmd/tallyctl/tree/diff.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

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

/* Runs the copy's test. The pass is a void pointer, because copy_view_test calls this too. */
static bool pass_test(void *ctx)
{
	struct pass *p = ctx;
	struct error why;

	return copy_run_script(&p->runner, "the test", p->copy->options.test, &why) ||
	       pass_command_failed(p, &why);
}

/* Fetches the content of the shared file `f` into the state directory. */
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
			return pass_end(p, COPY_CONFLICT, "%s " TOO_LARGE_TO_BACK_UP, have->path);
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

/* Does everything before the first local file changes: tests the new files in a private mount
 * namespace, backs up the edits that will be overwritten, and writes the rollback journal. */
static bool pass_prepare(struct pass *p)
{
	struct copy *c = p->copy;
	struct error no_view = {0};

	/* Require the cluster after the reload only if it is reachable now. On a member, the fetch
	 * has proved that, but a mirror (a read-only replica) answers on its own. */
	if (p->result->mode != PASS_REVERT)
		p->checks_cluster = (c->options.command || copy_options_unit(&c->options, 0)) &&
				    (!p->source.mirror || copy_reaches_cluster(p->ctl, 0));
	if (c->options.test && p->plan.changes.count > 0 &&
	    !copy_view_test(c, &p->plan.changes, pass_test, p, &no_view)) {
		ctl_message("nothing was installed in %s", c->options.paths[0]);
		return false;
	}
	if (no_view.text[0])
		ctl_message("warning: %s can't be tested in a private mount namespace (%s), so the "
			    "test runs only after the install",
			    c->options.paths[0], no_view.text);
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
	p->checks_cluster &= c->options.command || p->units.size > 0;
	if (!c->options.command && !copy_options_unit(&c->options, 0))
		return true;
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
	int error = copy_install(p->copy, &p->plan.changes, &p->plan.have, &why);

	if (!error)
		error = copy_install_sync(&p->plan.changes, &why);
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

/* The first pass of a copy lists its files only with --verbose, because it installs them all. */
static void pass_print_installed(const struct pass *p, bool is_first)
{
	const struct copy_pass *r = p->result;
	const char *const *paths = p->copy->options.paths;

	if (p->ctl->options->verbose || !is_first)
		pass_report(p, &p->plan.changes, "installed", "removed");
	if (r->mode == PASS_REVERT)
		ctl_note("reverted the local edits in %s", paths[0]);
	else if (p->only_undoes)
		ctl_note("rolled back an unconfirmed change in %s", paths[0]);
	else if (r->installed == 0)
		ctl_note("revision %" PRIu64 ": loaded what was already installed in %s",
			 r->revision, paths[0]);
	else
		ctl_note("revision %" PRIu64 ": installed %zu change%s in %s%s", r->revision,
			 r->installed, r->installed == 1 ? "" : "s", paths[0],
			 paths[1] ? " and the copy's other paths" : "");
}

/* Carries out the plan, and commits or rolls back. Without plan.runs, nothing is new to install or
 * load, so only the state is saved. A failed rollback or save keeps all stored contents. */
void pass_execute_plan(struct pass *p)
{
	struct copy *c = p->copy;
	struct copy_pass *r = p->result;
	const bool is_first = !c->origin;

	r->overwrites = p->plan.replaced.count > 0;
	/* With nothing to install, a first pass still tests the files that are here. */
	const bool ready = pass_store_contents(p) &&
			   (p->plan.runs ? pass_prepare(p) : !is_first || pass_test(p));
	if (!ready) {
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
		pass_print_installed(p, is_first);
	}
	copy_content_prune(c);
}

/* If conflicts elsewhere hold the revision back, installs only the files named by `pull --force`.
 * Part of a revision must not be loaded, so COPY_RELOAD_DUE leaves the reload to a later pass. */
bool pass_settle_forced(struct pass *p)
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
	/* After an error the journal stays, so the next pass rolls these files back. */
	if (mknodat(c->fd, COPY_RELOAD_DUE, S_IFREG | 0600, 0) < 0 && errno != EEXIST)
		return pass_check_state_write(p, -errno);
	copy_files_update(&c->base, &p->plan.changes);
	c->installs++;
	if (!pass_save(p))
		return false;
	copy_journal_remove(c);
	p->result->installed = p->plan.changes.count;
	pass_report(p, &p->plan.changes, "installed", "removed");
	return true;
}
