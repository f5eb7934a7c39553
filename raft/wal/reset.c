/* Resets the write-ahead log after a snapshot has replaced its entries.
 *
 * The reset creates a segment whose header marks all earlier segments as obsolete. It takes effect
 * when that file gets its final name. After a crash, wal_open removes any older segments that
 * remain. The chain of CRCs continues across the reset, so those segments can still be verified. */
#include "raft/wal/internal.h"

#include <errno.h>

void wal_set_base(struct wal *w, uint64_t index, uint64_t term)
{
	w->last = index;
	w->last_term = term;
	wal_index_reset(&w->index, index + 1);
}

int wal_drop_obsolete(struct wal *w)
{
	uint32_t first = w->segments_count - 1;

	while (first > 0 && !w->segments[first].resets_log)
		first--;
	return wal_drop_segments(w, first);
}

/* Raises the term in the hard state to the snapshot's term. Raft writes that term only after the
 * log reset. A crash in between must not leave the log with a higher term than the hard state. */
static void raise_hard_term(struct wal *w, uint64_t term)
{
	if (w->hard.term < term)
		w->hard = (struct raft_hard_state){.term = term, .commit = w->hard.commit};
}

int wal_reset(struct wal *w, uint64_t index, uint64_t term)
{
	if (w->error != 0)
		return w->error;
	raise_hard_term(w, term);
	int rc = wal_begin_reset_segment(w, index, term);
	if (rc == -ENOSPC)
		return rc;
	w->error = rc;
	if (rc != 0)
		return rc;
	wal_set_base(w, index, term);
	w->error = wal_drop_obsolete(w);
	return w->error;
}
