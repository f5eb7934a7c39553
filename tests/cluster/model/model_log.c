/* model_log.c: judges what programs read from files that writers only append to. An append need not
 * be whole, so each record counts alone. */
#include "tests/cluster/model/model.h"

#include <stddef.h>

static bool has_record(const struct call *read, int record)
{
	for (int i = 0; i < read->record_count; i++)
		if (read->records[i] == record)
			return true;
	return false;
}

/* Returns true if the record of `first` must come before that of `second`. */
static bool precedes(const struct call *first, const struct call *second)
{
	if (first->open == second->open)
		return call_number(first) < call_number(second);
	return model_acknowledged(first->open) < second->open->begin;
}

static void check_order(const struct call *read)
{
	const struct call *writes[RECORDS_MAX];
	for (int i = 0; i < read->record_count; i++) {
		writes[i] = model_write_of(read->records[i], read->file);
		if (!writes[i]) {
			verdict_broken(APPENDS_IN_ORDER, read, NULL, NULL);
			return;
		}
		for (int k = 0; k < i; k++) {
			if (writes[k] == writes[i] || precedes(writes[i], writes[k])) {
				verdict_broken(APPENDS_IN_ORDER, read, writes[k], writes[i]);
				return;
			}
		}
	}
}

/* Returns a write that was acknowledged through `open` before the sight, and that the sight
 * lacks. */
static const struct call *missed_write(const struct sight *s, const struct call *open)
{
	if (model_acknowledged(open) >= s->begin)
		return NULL;
	for (const struct call *c = open; c; c = c->next)
		if (c->op == OP_WRITE && !has_record(s->call, call_number(c)))
			return c;
	return NULL;
}

/* Returns a write that an earlier read got from another machine, and that the sight lacks. */
static const struct call *vanished_write(const struct sight *s, const struct call *use)
{
	struct sight earlier;
	if (!model_sight(use, &earlier) || earlier.call->end >= s->begin)
		return NULL;
	for (int i = 0; i < earlier.call->record_count; i++) {
		const struct call *write = model_write_of(earlier.call->records[i], use->file);
		if (write && write->machine != use->machine &&
		    !has_record(s->call, call_number(write)))
			return write;
	}
	return NULL;
}

static void check_nothing_is_missing(struct uses file, const struct sight *s)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *use = file.calls[i];
		const struct call *write =
			call_opens_for_writing(use) ? missed_write(s, use) : vanished_write(s, use);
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
		check_order(s.call);
		check_nothing_is_missing(file, &s);
	}
}
