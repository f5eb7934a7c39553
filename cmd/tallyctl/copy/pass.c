/* A pass updates a copy (local files kept in sync with the shared ones in the cluster): it plans
 * the changes, tests them in a private mount namespace, writes a rollback journal, installs them,
 * and runs the test, the reload ("load") and the verification. A failure rolls back to `good`, the
 * files that last passed all steps. "News" means that the shared files differ from those. `origin`
 * is 0 until the first successful pass. A step that returns false has ended the pass. */
#include "cmd/tallyctl/copy/pass_internal.h"

#include "cmd/tallyctl/copy/hold.h"

#include <inttypes.h>
#include <stdarg.h>

/* A pass continues after this many rollbacks of --confirm. The next pass loads any others. */
#define UNDOS_MAX 4

static struct copy_file root = {.path = (char *)"/"};
const struct copy_files pass_all_files = {.items = &root, .count = 1};

bool pass_end(struct pass *p, enum copy_outcome outcome, const char *format, ...)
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

bool pass_read(struct pass *p, int status)
{
	p->read_status = status;
	if (status != CTL_DONE)
		p->result->outcome = COPY_UNREAD;
	return status == CTL_DONE;
}

void pass_report(const struct pass *p, const struct copy_files *files, const char *shared,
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

void pass_run(struct pass *p)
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

void pass_free(struct pass *p)
{
	copy_plan_free(&p->plan);
	copy_source_free(&p->source);
	copy_files_free(&p->undone);
	writer_free(&p->units);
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
