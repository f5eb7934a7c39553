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

/* Returns the lock of a writer that kept it to the end, or NULL. A writer that has lost its lock
 * gets no acknowledgement. */
static const struct call *kept_lock(const struct call *open)
{
	const struct call *lock = call_find(open, OP_LOCK);
	return call_succeeded(lock) && model_acknowledged(open) < INFINITY ? lock : NULL;
}

void model_check_locks(struct uses file)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *held = kept_lock(file.calls[i]);
		for (int k = 0; held && k < file.count; k++) {
			/* The idle timer can publish the write, and the lock can be lost after that.
			 * So the lock is only known to last until the write. */
			const struct call *other = call_find(file.calls[k], OP_LOCK);
			if (call_succeeded(other) && other->begin > held->end &&
			    other->end < call_find(held, OP_WRITE)->begin)
				verdict_broken(ONE_LOCK_HOLDER, other, held, NULL);
		}
	}
}
