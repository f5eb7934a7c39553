/* model.c: hands each call and each file to the parts of the model, and has what they share. */
#include "tests/cluster/model/model.h"
#include "base/alloc.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <stdlib.h>

#define RELEASE_WAIT_SECONDS 0.5

static const struct call *faults[HISTORY_CALLS_MAX];
static int fault_count;

bool model_sight(const struct call *use, struct sight *s)
{
	const struct call *read = call_find(use, OP_READ), *lock = call_find(use, OP_LOCK);
	if (use->result == -ENOENT && !call_opens_for_writing(use) && use->op != OP_REPLACE)
		*s = (struct sight){use, use->begin, .absent = true};
	else if (call_succeeded(read))
		*s = (struct sight){read, lock ? lock->begin : use->begin, .absent = false};
	else
		return false;
	return !s->call->cut;
}

const struct call *model_fault_during(enum op fault, int machine, double begin, double end)
{
	for (int i = 0; i < fault_count; i++) {
		const struct call *c = faults[i];
		if (c->op == fault && (machine < 0 || c->machine == machine) && c->begin < end &&
		    c->end > begin)
			return c;
	}
	return NULL;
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
		/* A write that a signal has ended takes nothing from the earlier ones. */
		if (c->op == OP_WRITE && c->result == UNSEEN)
			continue;
		/* After an unlock has reported a lost lock, the close has nothing left to write. */
		if (!call_succeeded(c) && (changes || c->op == OP_UNLOCK))
			break;
		if (call_succeeded(c) && publishes && !closed_too_late(c))
			return c->end;
	}
	return INFINITY;
}

const struct call *model_write_of(const struct piece *p, struct file file)
{
	if (p->write < 0 || p->write >= history_count())
		return NULL;
	const struct call *c = history_call(p->write);
	return c->op == OP_WRITE && file_compare(c->file, file) == 0 ? c : NULL;
}

bool model_has_rival(struct uses file, const struct call *open, double begin, double end)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *other = file.calls[i], *close = call_last(other);
		if (other->machine != open->machine && call_opens_for_writing(other) &&
		    other->begin < end && (close->end > begin || !call_succeeded(close)))
			return true;
	}
	return false;
}

void model_save_missed(const struct sight *s, const struct call *open, const struct call *stale)
{
	const bool moved = s->absent && open->file.directory != 0 &&
			   model_rename_during(open->begin, s->call->end);
	enum guarantee g = moved ? NEW_FILE_FOLLOWS : UP_TO_DATE;

	if (call_last(open)->at_exit)
		g = EXIT_KEEPS_BYTES;
	else if (open->machine == s->call->machine && !s->absent && !s->call->piece_count)
		g = READS_ALL;
	verdict_broken(g, s->call, open, stale);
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
	else if (kind == KIND_TEMPORARY)
		model_check_temporary(file);
	else
		model_check_content(file);
	if (kind == KIND_EXCLUSIVE)
		model_check_creators(file);
	if (kind == KIND_LOCKED)
		model_check_locks(file);
}

static void find_faults(void)
{
	fault_count = 0;
	for (int i = 0; i < history_count(); i++)
		if (call_is_fault(history_call(i)))
			faults[fault_count++] = history_call(i);
}

/* Gives the closes that nobody has looked at the result that they must have had. */
static void assume_closes(void)
{
	for (int i = 0; i < history_count(); i++) {
		struct call *c = history_call(i);
		if (c->at_exit && !c->cut && !model_may_lose(c->open))
			c->result = 0;
	}
}

void model_check(void)
{
	const struct call **uses = xcalloc((size_t)history_count(), sizeof(*uses));
	int count = 0;

	find_faults();
	assume_closes();
	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		model_check_error(c);
		if (c->op == OP_ISOLATE || c->op == OP_OUTAGE)
			check_isolation(c);
		if (c->op == OP_OPEN || c->op == OP_LIST || c->op == OP_REPLACE)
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
