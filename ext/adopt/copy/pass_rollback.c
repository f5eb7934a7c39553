/* What follows a failed or interrupted install: the rollback, and the record of the failure. A pass
 * is one update of a copy. `good` lists the files that were last loaded successfully, and `base`
 * adds what was published here since (`sent`). */
#include "ext/adopt/copy/pass_internal.h"

#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/policy.h"
#include "ext/adopt/copy/rollback_journal.h"

#include <errno.h>

enum whose_install { INSTALL_OF_THIS_PASS, INSTALL_OF_EARLIER_PASS };

/* Loads the old files. After a signal the commands still run, but each only for --timeout. */
static bool load_old(const struct ctl_options *o, const struct copy *c, const struct writer *units,
		     struct error *why)
{
	const bool stopping = ctl_interrupted();
	const struct copy_runner runner = {o, &c->options,
					   stopping ? o->timeout_ns : c->options.max_time_ns};

	if (!stopping)
		return copy_load(&runner, units, why);
	ctl_defer_interrupts();
	const bool loaded = copy_load(&runner, units, why);
	ctl_resume_interrupts();
	return loaded;
}

/* Undoes an unfinished install, if any. If it had begun the reload, reloads the old files,
 * and clears *loaded if that fails. The journal stays after an error or a signal, for a retry. */
static int roll_back(const struct ctl_options *o, struct copy *c, enum whose_install whose,
		     bool *loaded)
{
	struct writer units = {0};
	struct error why;
	bool reload_began = false, restored;
	const int error = copy_journal_undo(c, &reload_began, &restored, &units);

	if (whose == INSTALL_OF_EARLIER_PASS)
		copy_drop_standby_units(&units);
	/* Reload even if syncing the old files has failed, so that no bad change stays loaded. */
	if (restored && reload_began)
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
	bool loaded = true;

	return roll_back(o, c, INSTALL_OF_EARLIER_PASS, &loaded);
}

/* Restores the files of an unfinished install, but runs no command, because it is used at boot. */
int copy_repair(const struct copy *c)
{
	struct writer units = {0};
	bool ran, restored;
	const int error = copy_journal_undo(c, &ran, &restored, &units);

	writer_free(&units);
	return !error || error == -ENOENT ? CTL_DONE : CTL_REFUSED;
}

void pass_note_failure(struct pass *p)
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
	const int status = roll_back(p->ctl->options, c, INSTALL_OF_THIS_PASS, &p->old_files_load);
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
bool pass_fail(struct pass *p)
{
	/* Only new shared files get a second chance, because only their failure is recorded. */
	const bool failed_before =
		!p->result->has_changes ||
		copy_read_failure(p->copy, &p->source.files, NULL) != RETRY_LATER;

	p->result->retry = policy_retry(&(struct failure_facts){
		.step = p->step, .interrupted = ctl_interrupted(), .failed_before = failed_before});
	p->old_files_load = true;
	const int status = pass_roll_back(p);
	pass_note_failure(p);
	return status == CTL_DONE;
}
