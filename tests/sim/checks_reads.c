/* Checks that a read index covers all that any machine had committed when the read began. The
 * clients' history shows a stale read only if it happens to concern the same key. */
#include "tests/sim/checks_view.h"

uint64_t __real_raft_read(struct raft *r);
uint64_t __wrap_raft_read(struct raft *r);

uint64_t __wrap_raft_read(struct raft *r)
{
	uint64_t id = __real_raft_read(r);
	checks_view_now()->reads[id % READS_KEPT] = (struct begun_read){id, checks.committed_last};
	return id;
}

void checks_read_index(const struct machine *m, const struct raft_ready *ready)
{
	const struct begun_read *read = &checks_view(m)->reads[ready->read_id % READS_KEPT];
	if (ready->read_ready && read->id == ready->read_id && ready->read_index < read->committed)
		violated("machine %u reads at entry %llu, but %llu was committed before", m->number,
			 (unsigned long long)ready->read_index,
			 (unsigned long long)read->committed);
}
