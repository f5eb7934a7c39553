/* model.c: judges the result of each call, and hands each file to the other parts of the model. */
#include "tests/cluster/model/model.h"
#include "base/alloc.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <stdlib.h>

#define RELEASE_WAIT_SECONDS 0.5

bool model_sight(const struct call *use, struct sight *s)
{
	const struct call *read = call_find(use, OP_READ), *lock = call_find(use, OP_LOCK);
	if (use->result == -ENOENT && !call_opens_for_writing(use))
		*s = (struct sight){use, use->begin, .absent = true};
	else if (call_succeeded(read))
		*s = (struct sight){read, lock ? lock->begin : use->begin, .absent = false};
	else
		return false;
	return !s->call->cut;
}

const struct call *model_daemon_end(const struct call *open)
{
	for (int i = 0; call_last(open)->cut && i < history_count(); i++) {
		const struct call *c = history_call(i);
		if ((c->op == OP_STOP || c->op == OP_KILL) && c->machine == open->machine &&
		    c->end > open->begin)
			return c;
	}
	return NULL;
}

/* A daemon that stops takes a file for open if the kernel reports its last close too late. */
static bool closed_too_late(const struct call *c)
{
	const struct call *end = c->op == OP_CLOSE ? model_daemon_end(c->open) : NULL;
	return end && end->op == OP_STOP && c->end - end->begin > RELEASE_WAIT_SECONDS;
}

double model_acknowledged(const struct call *open)
{
	for (const struct call *c = open; c; c = c->next) {
		const bool changes = c->op == OP_OPEN || c->op == OP_WRITE || c->op == OP_TRUNCATE;
		const bool publishes = c->op == OP_FSYNC || c->op == OP_UNLOCK || !c->next;
		/* After an unlock has reported a lost lock, the close has nothing left to write. */
		if (!call_succeeded(c) && (changes || c->op == OP_UNLOCK))
			break;
		if (call_succeeded(c) && publishes && !closed_too_late(c))
			return c->end;
	}
	return INFINITY;
}

const struct call *model_write_of(int record, struct file file)
{
	if (record < 0 || record >= history_count())
		return NULL;
	const struct call *c = history_call(record);
	return c->op == OP_WRITE && file_compare(c->file, file) == 0 ? c : NULL;
}

void model_save_missed(const struct sight *s, const struct call *open, const struct call *stale)
{
	const bool moved = s->absent && open->file.directory != 0 &&
			   model_rename_during(open->begin, s->call->end);
	verdict_broken(moved ? NEW_FILE_FOLLOWS : UP_TO_DATE, s->call, open, stale);
}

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

/* Returns true if another machine has written the file since this machine last opened it. */
static bool file_has_new_version(const struct call *open)
{
	double saved = 0, opened = 0;

	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		if (!call_is_on_file(c) || file_compare(c->file, open->file) != 0 ||
		    c->end >= open->begin)
			continue;
		if (c->machine != open->machine && call_succeeded(c->open) &&
		    (c->open->flags & O_TRUNC || call_find(c->open, OP_WRITE) ||
		     call_find(c->open, OP_TRUNCATE)))
			saved = fmax(saved, c->end);
		else if (c->machine == open->machine && c->op == OP_OPEN && call_succeeded(c))
			opened = fmax(opened, c->begin);
	}
	return opened > 0 && saved > opened;
}

/* Returns true if a call took over a second, as it can on a busy disk. A stop is no excuse. */
static bool is_slow(const struct call *c)
{
	for (int i = 0; i < history_count(); i++) {
		const struct call *stop = history_call(i);
		if (stop->op == OP_HAND_OVER && stop->begin < c->end && stop->end > c->begin)
			return false;
	}
	return c->end - c->begin > 1;
}

/* The kernel walks a path only twice. docs/semantics.md also allows ESTALE for the open of a busy
 * file in a directory that has just moved. The daemon may take half a second to expire the old
 * name, and the limit lasts for a second after that. It also allows ESTALE for a slow call.
 * A new version of the file costs an open a second LOOKUP, and a move can fall between the two. */
static bool may_be_stale(const struct call *c)
{
	if (c->op == OP_FIND)
		return model_rename_during(c->begin, c->end);
	if (is_slow(c) && c->file.directory != 0 && model_rename_during(c->begin, c->end))
		return c->op == OP_OPEN || c->op == OP_LIST || c->op == OP_IDENTIFY;
	if (c->op != OP_OPEN || c->file.directory == 0)
		return false;
	return (model_rename_during(c->begin - 1.5, c->end) && file_is_busy(c)) ||
	       (model_rename_during(c->begin, c->end) && file_has_new_version(c));
}

/* Returns true if a read wanted unpublished bytes that a kill of its own daemon has lost. */
static bool reads_lost_bytes(const struct call *read)
{
	for (int i = 0; read->op == OP_READ && i < history_count(); i++) {
		const struct call *c = history_call(i);
		if (c->cut && c->machine == read->machine &&
		    file_compare(c->file, read->file) == 0 && c->open->begin < read->open->end &&
		    c->end > read->open->begin)
			return true;
	}
	return false;
}

/* Returns true for the errors that a healthy mount may give. Other parts judge some of them. */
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
	case EIO: /* A slow machine can lose its lock at any time. */
		if (history_mounts_are_kept)
			return reads_lost_bytes(c);
		return c->file.kind == KIND_LOCKED && call_opens_for_writing(c->open);
	case ESTALE:
		return may_be_stale(c);
	default:
		return false;
	}
}

static void check_error(const struct call *c)
{
	if (call_succeeded(c) || c->cut || error_is_expected(c))
		return;
	const bool gone = c->result == -ENOENT || c->result == -ESTALE;
	if (!gone || c->file.directory == 0)
		verdict_broken(AVAILABLE, c, NULL, NULL);
	else if (c->op == OP_RENAME)
		verdict_broken(PATH_UP_TO_DATE, c, NULL, NULL);
	else if (c->op == OP_CLOSE || c->op == OP_FSYNC)
		verdict_broken(NEW_FILE_FOLLOWS, c, NULL, NULL);
	else
		verdict_broken(DIRECTORY_STAYS, c, NULL, NULL);
}

/* No majority can get what an isolated machine writes. So nothing may acknowledge that write. */
static void check_isolation(const struct call *fault)
{
	for (int i = call_number(fault); i < history_count(); i++) {
		const struct call *write = history_call(i);
		if (write->op != OP_WRITE || !call_succeeded(write) || write->begin <= fault->begin)
			continue;
		const struct call *c = write->next;
		if (c->op != OP_WRITE && call_succeeded(c) && c->end < fault->end)
			verdict_broken(DURABLE, c, fault, NULL);
	}
}

static int use_compare(const void *a, const void *b)
{
	const struct call *x = *(const struct call *const *)a, *y = *(const struct call *const *)b;
	const int order = file_compare(x->file, y->file);
	return order != 0 ? order : call_number(x) - call_number(y);
}

static void check_file(struct uses file)
{
	const enum kind kind = file.calls[0]->file.kind;
	if (kind == KIND_LOG)
		model_check_log(file);
	else
		model_check_content(file);
	if (kind == KIND_EXCLUSIVE)
		model_check_creators(file);
	if (kind == KIND_LOCKED)
		model_check_locks(file);
}

void model_check(void)
{
	const struct call **uses = xcalloc((size_t)history_count(), sizeof(*uses));
	int count = 0;

	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		check_error(c);
		if (c->op == OP_ISOLATE)
			check_isolation(c);
		if (c->op == OP_OPEN || c->op == OP_LIST)
			uses[count++] = c;
	}
	qsort(uses, (size_t)count, sizeof(*uses), use_compare);
	for (int first = 0, next = 0; first < count; first = next) {
		while (next < count && file_compare(uses[first]->file, uses[next]->file) == 0)
			next++;
		check_file((struct uses){uses + first, next - first});
	}
	free(uses);
	model_check_directories();
}
