/* model_winners.c: judges the guarantee "one winner", for O_EXCL and for locks. */
#include "tests/cluster/model/model.h"

#include <errno.h>
#include <math.h>
#include <stddef.h>

/* Returns true if a creator may have had the name before `loser` was refused. */
static bool has_rival(struct uses file, const struct call *loser)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *open = file.calls[i];
		if (call_opens_for_writing(open) && open != loser && open->begin < loser->end &&
		    (call_succeeded(open) || open->cut))
			return true;
	}
	return false;
}

void model_check_creators(struct uses file)
{
	const struct call *winner = NULL;
	for (int i = 0; i < file.count; i++) {
		const struct call *open = file.calls[i];
		if (!call_opens_for_writing(open))
			continue;
		if (open->result == -EEXIST && !has_rival(file, open))
			verdict_broken(ONE_CREATOR, open, NULL, NULL);
		/* A creator whose daemon ends before the close may lose the name again. */
		if (!call_succeeded(open) ||
		    (call_last(open)->cut && !call_succeeded(call_last(open))))
			continue;
		if (winner)
			verdict_broken(ONE_CREATOR, open, winner, NULL);
		winner = open;
	}
}

/* Returns what a writer has read under its lock, or NULL unless its update was acknowledged. */
static const struct call *read_before_update(const struct call *open)
{
	const struct call *read = call_find(call_find(open, OP_LOCK), OP_READ);
	return call_succeeded(read) && model_acknowledged(open) < INFINITY ? read : NULL;
}

/* A machine can lose a lock at any time, so the model can't tell how long one was held. But each
 * acknowledged update must have read another record than all others. */
void model_check_locks(struct uses file)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *read = read_before_update(file.calls[i]);
		for (int k = 0; read && k < i; k++) {
			const struct call *other = read_before_update(file.calls[k]);
			if (other && other->piece_count == read->piece_count &&
			    other->pieces[0].write == read->pieces[0].write)
				verdict_broken(ONE_LOCK_HOLDER, read, other, NULL);
		}
	}
}
