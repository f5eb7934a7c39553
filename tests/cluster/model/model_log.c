/* model_log.c: judges what programs read from files that writers only append to. An append need not
 * be whole, so each record counts alone. */
#include "tests/cluster/model/model.h"

#include <math.h>
#include <stddef.h>

/* The value of writeback_idle=, with a margin. */
#define IDLE_SECONDS 0.9

/* Returns how much of a write's record the first `count` pieces of a read have. */
static int bytes_of(const struct call *read, int count, const struct call *write)
{
	int bytes = 0;
	for (int i = 0; i < count; i++)
		if (read->pieces[i].write == call_number(write))
			bytes = read->pieces[i].to;
	return bytes;
}

static bool has_record(const struct call *read, const struct call *write)
{
	return bytes_of(read, read->piece_count, write) == write->size;
}

/* The kernel splits a long write. A signal or an error can come between its parts, and so can a
 * reader on the same machine, or the idle timer. */
static bool may_be_split(const struct call *write, const struct call *read)
{
	return !call_succeeded(write) || write->end - write->begin > IDLE_SECONDS ||
	       (write->machine == read->machine && write->end > read->open->begin);
}

/* Returns true if the record of `first` must come before that of `second`. */
static bool precedes(const struct call *first, const struct call *second)
{
	if (first->open == second->open)
		return call_number(first) < call_number(second);
	return model_acknowledged(first->open) < second->open->begin;
}

/* Returns true if unpublished appends on the reader's machine can move while the reader has the
 * file open. They move back when another machine's append lands before them. */
static bool tail_may_move(struct uses file, const struct call *read)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *open = file.calls[i];
		if (call_opens_for_writing(open) && open->machine == read->machine &&
		    open->begin < read->end && model_acknowledged(open) > read->open->begin &&
		    model_has_rival(file, open, read->open->begin, read->end))
			return true;
	}
	return false;
}

static void check_order(struct uses file, const struct call *read)
{
	const struct call *writes[PIECES_MAX];
	const bool moves = tail_may_move(file, read);
	for (int i = 0; i < read->piece_count; i++) {
		const struct piece *p = &read->pieces[i];
		writes[i] = model_write_of(p, read->file);
		if (moves && writes[i] && model_acknowledged(writes[i]->open) > read->open->begin)
			continue;
		if (!writes[i] || p->from != bytes_of(read, i, writes[i]) ||
		    (p->to != writes[i]->size && !may_be_split(writes[i], read))) {
			verdict_broken(APPENDS_IN_ORDER, read, writes[i], NULL);
			return;
		}
		for (int k = 0; k < i; k++) {
			if (precedes(writes[i], writes[k])) {
				verdict_broken(APPENDS_IN_ORDER, read, writes[k], writes[i]);
				return;
			}
		}
	}
}

/* Returns a write through `open` that the sight must have, but lacks. The writer's machine sees
 * each write at once, unless its save fails. But another machine makes a newer version if it
 * changes the file or moves its directory. An open can then get that one, without those writes. */
static const struct call *missed_write(struct uses file, const struct sight *s,
				       const struct call *open)
{
	const double acknowledged = model_acknowledged(open);
	const bool local =
		open->machine == s->call->machine && acknowledged < INFINITY &&
		!model_has_rival(file, open, open->begin, s->call->end) &&
		(open->file.directory == 0 || !model_rename_during(open->begin, s->call->end));

	for (const struct call *c = open; c; c = c->next)
		if (c->op == OP_WRITE && call_succeeded(c) &&
		    (local ? c->end : acknowledged) < s->begin && !has_record(s->call, c))
			return c;
	return NULL;
}

/* Returns a write that an earlier read got from another machine, and that the sight lacks. */
static const struct call *vanished_write(const struct sight *s, const struct call *use)
{
	struct sight earlier;
	if (!model_sight(use, &earlier) || earlier.call->end >= s->begin)
		return NULL;
	for (int i = 0; i < earlier.call->piece_count; i++) {
		const struct piece *p = &earlier.call->pieces[i];
		const struct call *write = model_write_of(p, use->file);
		if (write && write->machine != use->machine &&
		    bytes_of(s->call, s->call->piece_count, write) < p->to)
			return write;
	}
	return NULL;
}

static void check_nothing_is_missing(struct uses file, const struct sight *s)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *use = file.calls[i];
		const struct call *write = call_opens_for_writing(use) ? missed_write(file, s, use)
								       : vanished_write(s, use);
		if (write) {
			model_save_missed(s, write->open, use);
			return;
		}
	}
}

void model_check_log(struct uses file)
{
	struct sight s;
	for (int i = 0; i < file.count; i++) {
		if (!model_sight(file.calls[i], &s))
			continue;
		if (!s.absent)
			check_order(file, s.call);
		check_nothing_is_missing(file, &s);
	}
}
