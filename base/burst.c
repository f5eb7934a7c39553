/* burst.c: detects a burst, a quick series of reads, for which a read lease is worth requesting. */
#include "base/burst.h"

#include "base/clock.h"

void burst_note(struct burst *b, int64_t arrived_ns, int64_t now_ns)
{
	int64_t gap_ns = arrived_ns - b->last_ns;

	if (b->began_ns == 0 || gap_ns > BURST_GAP_NS) {
		b->resumes = b->reads == BURST_READS && gap_ns < BURST_RESUME_NS;
		b->reads = 0;
		b->began_ns = clock_boot_ns();
	}
	b->last_ns = now_ns;
}

/* Counts a read. Returns when its burst began, or 0 if that is still too short for a lease. */
int64_t burst_read(struct burst *b, int64_t arrived_ns, int64_t now_ns)
{
	burst_note(b, arrived_ns, now_ns);
	if (b->reads < BURST_READS)
		b->reads++;
	return b->reads == BURST_READS || b->resumes ? b->began_ns : 0;
}
