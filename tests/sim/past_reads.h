/* past_reads.h: reads of old revisions, in runs with cuts.
 *
 * Each read must give what the cluster had at that revision (revisions.h), or -ENODATA exactly
 * where cuts or compaction call for it (cut_model.h). How far a member has swept must not show. */
#ifndef TALLY_TESTS_SIM_PAST_READS_H
#define TALLY_TESTS_SIM_PAST_READS_H

#include "tests/sim/machine.h"

/* Makes a few random reads, which race with apply and the sweep. Call it on a thread of a
 * member. */
void past_reads_random(struct machine *m);
/* Makes the reads that the log index selects. All members must get the same answers, and have the
 * same hash. Call it on the apply thread, after mvcc_end. */
void past_reads_after_entry(struct mvcc *store);
/* Reads each version of each key. Call it on a thread of a member. */
void past_reads_all(struct machine *m);
/* Opens an old version of a large file, and reads it after a while. */
void past_reads_open_file(struct machine *m);

#endif
