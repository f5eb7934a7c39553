/* A pass updates a copy (local files kept in sync with the shared ones in the cluster): it plans
 * the changes, tests them in a private mount namespace, writes a rollback journal, installs them,
 * and runs the test, the reload ("load") and the verification. A failure rolls back to `good`, the
 * files that last passed all steps. A "rollback of --confirm" (an undo) is the cluster's own revert
 * of a `publish --confirm` that nobody confirmed. It may end a lockout, so nothing may hold it
 * back. `origin` is 0 until the first successful pass. A step that returns false has ended the
 * pass. */
#include "ext/adopt/copy/pass_internal.h"

#include "base/shell_word.h"
#include "ext/adopt/copy/hold.h"
#include "ext/adopt/copy/unconfirmed.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* A pass continues after this many rollbacks of --confirm. The next pass loads any others. */
#define UNDOS_MAX 4

/* Makes a pass, from the recovery of an earlier one to its own commit or rollback. */
static void pass_run(struct pass *p)
{
	const struct copy_options *o = &p->copy->options;

	p->runner = (struct copy_runner){
		.ctl = p->ctl->options, .options = o, .limit_ns = o->max_time_ns};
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
static bool pass_rescue(struct pass *p, bool lost_cluster)
{
	struct copy *c = p->copy;
	struct copy_pass *r = p->result, result = {.mode = PASS_REVERT, .revision = r->revision};
	struct pass rescue = {
		.ctl = p->ctl, .copy = c, .result = &result, .checks_cluster = lost_cluster};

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
			c->directory, shell_word(c->options.paths[0]).text);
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
	if (can_rescue)
		ctl_defer_interrupts();
	const bool lost_cluster = p->checks_cluster && !copy_reaches_cluster(p->ctl, RECONNECT_NS);
	const bool works = p->old_files_load && !lost_cluster &&
			   (p->step != STEP_VERIFY || r->retry == RETRY_LATER ||
			    copy_run_script(&p->runner, "", p->copy->options.verify, NULL));
	if (!works && !(can_rescue && pass_rescue(p, lost_cluster)) && !ctl_interrupted()) {
		memcpy(cause, r->message, sizeof(cause));
		pass_end(p, COPY_FAILED, "the rollback did not help: %s", cause);
		if (r->has_changes)
			mknodat(p->copy->fd, COPY_RELOAD_DUE, S_IFREG | 0600, 0);
		pass_note_failure(p);
	}
	ctl_resume_interrupts();
}

/* After the failed pass `p`, makes one that installs only the rollback of --confirm. */
static bool pass_load_undo(const struct pass *p, const struct copy_files *force)
{
	struct copy_pass result = {.revision = p->result->revision, .force = force};
	struct pass undo = {.ctl = p->ctl, .copy = p->copy, .result = &result, .only_undoes = true};

	writer_raw(&undo.units, p->units.data, p->units.size);
	pass_run(&undo);
	pass_free(&undo);
	return copy_is_up_to_date(result.outcome);
}

/* If the failed pass `p` included a rollback of --confirm, loads that alone, because a later
 * revision may be at fault. If that fails too, it also displaces all local edits. */
static bool pass_insist_on_undo(struct pass *p)
{
	struct copy *c = p->copy;

	if (p->result->outcome != COPY_FAILED || p->result->mode != PASS_UPDATE ||
	    p->step >= STEP_RECONNECT || ctl_interrupted() || c->origin != p->source.origin ||
	    p->plan.after.count == 0 ||
	    (p->result->skips_rejected && p->step == STEP_INSTALL &&
	     copy_read_failure(c, &p->source.files, NULL) == RETRY_NEVER))
		return false;
	if (p->undone.count == 0 &&
	    !copy_find_undone(p->ctl, c, &p->source, &p->plan.after, &p->undone))
		return false;
	const bool loaded = pass_load_undo(p, NULL) ||
			    (p->plan.edits.count > 0 && pass_load_undo(p, &pass_all_files));
	if (!loaded)
		pass_note_failure(p); /* These attempts may have replaced its record. */
	return loaded;
}

/* Runs a pass, and then what its failure calls for: loading a rollback of --confirm by itself, and
 * checking that the machine works again with the previous files. */
int copy_pass(struct ctl *ctl, struct copy *c, struct copy_pass *result)
{
	struct pass p = {.ctl = ctl, .copy = c, .result = result};

	copy_hold_update(c);
	pass_run(&p);
	/* After a rollback of --confirm alone, continue with the whole revision. */
	for (int i = 0; i < UNDOS_MAX; i++) {
		if (!(p.only_undoes && copy_is_up_to_date(result->outcome)) &&
		    !pass_insist_on_undo(&p))
			break;
		pass_free(&p);
		p = (struct pass){.ctl = ctl, .copy = c, .result = result};
		result->outcome = COPY_OK;
		result->retry = RETRY_LATER;
		result->message[0] = '\0';
		pass_run(&p);
	}
	if (p.only_undoes && copy_is_up_to_date(result->outcome))
		pass_end(&p, COPY_CONFLICT, "held back by a conflict; see tallyctl diff %s",
			 shell_word(c->options.paths[0]).text);
	if (p.step != STEP_INSTALL && p.step != STEP_COMMIT && c->good.count > 0 &&
	    result->mode != PASS_REVERT)
		pass_check_rollback(&p);
	copy_hold_update(c);
	pass_free(&p);
	if (result->outcome == COPY_UNREAD)
		return p.read_status;
	return result->outcome <= COPY_PENDING ? CTL_DONE : CTL_REFUSED;
}

/* Prints what copy_pass would do, for --dry-run. It writes nothing, and runs no command. */
int copy_preview(struct ctl *ctl, struct copy *c, struct copy_pass *result)
{
	struct pass p = {.ctl = ctl, .copy = c, .result = result};

	if (faccessat(c->fd, COPY_JOURNAL, F_OK, 0) == 0 || c->in_doubt.count > 0)
		ctl_message("warning: an install or publish is unfinished; a real run may differ");
	if (pass_fetch(&p) && pass_plan(&p) && pass_plan_undo(&p)) {
		const bool installs_forced_only = result->force && p.plan.conflicts.count > 0 &&
						  copy_plan_keep_forced(&p.plan);
		const bool proceeds = pass_should_proceed(&p);
		result->installed = proceeds || installs_forced_only ? p.plan.changes.count : 0;
		if (result->installed > 0)
			pass_report(&p, &p.plan.changes, "would be installed", "would be removed");
		if (proceeds && p.plan.runs)
			ctl_note("would run the test and the reload, if the copy has them");
	}
	pass_free(&p);
	if (result->outcome == COPY_UNREAD)
		return p.read_status;
	return copy_is_up_to_date(result->outcome) ? CTL_DONE : CTL_REFUSED;
}
