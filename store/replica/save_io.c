/* save_io.c: connects save_outcome.h to this node's name, and to the table of held saves. */
#include "store/replica/save_io.h"

#include "store/tables/hold.h"
#include "store/replica/internal.h"

bool store_holds_save(struct store *s, uint64_t number)
{
	struct hold_table *holds = apply_holds(s->apply);

	pthread_mutex_lock(&holds->mutex);
	const struct hold_entry *h =
		hold_find(holds, &(struct hold_id){s->identity.id, s->epoch, number});
	const bool has_data = h && h->parts > 0;
	pthread_mutex_unlock(&holds->mutex);
	return has_data;
}

enum save_outcome store_save_outcome(struct store *s, const struct save_trace *trace,
				     struct record *version)
{
	/* A save leaves the table when it makes its version, so this check must come first. */
	if (trace->hold && store_holds_save(s, trace->hold))
		return SAVE_STILL_HELD;
	return save_outcome_find(s->mvcc, s->author_node, trace, version);
}
