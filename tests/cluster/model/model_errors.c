/* model_errors.c: judges the calls that have failed. It has all errors that the model allows. */
#include "tests/cluster/model/model.h"

#include <fcntl.h>
#include <stddef.h>

/* Returns true if another program opens the same file during this open, or has it open. */
static bool file_is_busy(const struct call *open)
{
	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		if (c != open && call_is_on_file(c) && file_compare(c->file, open->file) == 0 &&
		    c->open->begin < open->end && c->end > open->begin)
			return true;
	}
	return false;
}

/* Returns true if a call took over a second, as it can on a busy disk. A restart is no
 * excuse. */
static bool is_slow(const struct call *c)
{
	return c->end - c->begin > 1 && !model_fault_during(OP_HAND_OVER, -1, c->begin, c->end) &&
	       !model_fault_during(OP_KILL, c->machine, c->begin, c->end);
}

/* The kernel walks a path only twice. docs/semantics.md also allows ESTALE for the open
 * of a busy file in a directory that has just moved. The daemon may take half a second to expire
 * the old name, and the limit lasts for a second after that. It also allows ESTALE for a slow
 * call. */
static bool may_be_stale(const struct call *c)
{
	if (c->op == OP_FIND)
		return model_rename_during(c->begin, c->end);
	if (is_slow(c) && c->file.directory != 0 && model_rename_during(c->begin, c->end))
		return c->op == OP_OPEN || c->op == OP_LIST || c->op == OP_IDENTIFY;
	if (c->op != OP_OPEN || c->file.directory == 0)
		return false;
	return model_rename_during(c->begin - 1.5, c->end) && file_is_busy(c);
}

/* Load alone can exhaust a short timeout=, so the model allows that at any time. */
static bool may_time_out(const struct call *c)
{
	return history_is_harsh && c->machine != PATIENT_MACHINE;
}

/* All members refuse new changes once a write has waited for the leader's timeout=, until the next
 * commit (docs/troubleshooting.md, "A disk that hangs"). So the end of an outage can reach
 * PATIENT_MACHINE through a leader with a short timeout=. That costs it no accepted write. */
static bool may_be_refused(const struct call *c)
{
	return (c->op == OP_REPLACE || call_opens_for_writing(c)) &&
	       model_fault_during(OP_OUTAGE, -1, c->begin - 1, c->end);
}

static bool may_lack_room(const struct call *open, double end)
{
	return model_fault_during(OP_FULL, -1, open->begin, end);
}

/* Without keep_mount=, lock_ttl= is short. So a slow machine can lose its lock at any time. */
static bool may_lose_lock(const struct call *open)
{
	return !history_mounts_are_kept && open->file.kind == KIND_LOCKED &&
	       call_opens_for_writing(open);
}

bool model_may_lose(const struct call *open)
{
	return may_time_out(open) || may_lack_room(open, call_last(open)->end) ||
	       may_lose_lock(open);
}

/* Returns true if the reader's machine may have dropped a save while the file was open. */
static bool reads_lost_bytes(const struct call *read)
{
	for (int i = 0; history_is_harsh && i < history_count(); i++) {
		const struct call *open = history_call(i);
		if (call_opens_for_writing(open) && open->machine == read->machine &&
		    file_compare(open->file, read->file) == 0 && open->begin < read->end &&
		    !call_succeeded(call_last(open)) && model_may_lose(open))
			return true;
	}
	return false;
}

/* What is left of a dropped save can be neither read, nor opened read-only. */
static bool needs_content(const struct call *c)
{
	return c->op == OP_READ || (c->op == OP_OPEN && !call_opens_for_writing(c));
}

/* Returns true for the errors that the manual allows. Other parts judge some of them. */
static bool error_is_expected(const struct call *c)
{
	switch (-c->result) {
	case ENOENT:
		return c->op == OP_FIND || c->op == OP_LIST ||
		       (c->op == OP_OPEN && !call_opens_for_writing(c));
	case EEXIST:
		return c->op == OP_OPEN && (c->flags & O_EXCL);
	case EAGAIN:
		return c->op == OP_LOCK;
	case EIO:
		return may_lose_lock(c->open) || (needs_content(c) && reads_lost_bytes(c));
	case ETIMEDOUT:
		return may_time_out(c) || may_be_refused(c);
	case ENOSPC:
		return may_lack_room(c->op == OP_REPLACE ? c->source : c->open, c->end);
	case -UNSEEN:
		return true;
	case ESTALE:
		return may_be_stale(c);
	default:
		return false;
	}
}

void model_check_error(const struct call *c)
{
	if (call_succeeded(c) || c->cut || error_is_expected(c))
		return;
	const bool gone = c->result == -ENOENT || c->result == -ESTALE;
	const struct call *kill = model_fault_during(OP_KILL, c->machine, c->open->begin, c->end);
	if (kill && history_mounts_are_kept)
		verdict_broken(KILL_IS_A_STOP, c, kill, c->source);
	else if (!gone || c->file.directory == 0)
		verdict_broken(AVAILABLE, c, c->source, NULL);
	else if (c->op == OP_RENAME)
		verdict_broken(PATH_UP_TO_DATE, c, NULL, NULL);
	else if (c->op == OP_CLOSE || c->op == OP_FSYNC)
		verdict_broken(NEW_FILE_FOLLOWS, c, NULL, NULL);
	else
		verdict_broken(DIRECTORY_STAYS, c, NULL, NULL);
}
