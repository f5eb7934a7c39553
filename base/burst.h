/* burst.h: detects bursts of reads by one caller, which make a read lease worth its cost.
 *
 * A burst ends when the caller pauses for BURST_GAP_NS, not counting its waits for replies. A
 * zeroed struct has no burst. The owner serializes all calls, and passes monotonic times. */
#ifndef TALLY_BASE_BURST_H
#define TALLY_BASE_BURST_H

#include <stdbool.h>
#include <stdint.h>

#define BURST_GAP_NS INT64_C(5000000)
#define BURST_READS 8u /* A burst with fewer reads is not worth a read lease. */
/* On a busy machine, scheduling delays can split a burst. So one that starts within this time after
 * a burst of BURST_READS qualifies for a lease immediately. */
#define BURST_RESUME_NS INT64_C(100000000)

struct burst {
	int64_t began_ns; /* Unlike the other times, this is from clock_boot_ns, as for leases. */
	int64_t last_ns;
	uint32_t reads;
	bool resumes;
};

/* Records a request that arrived at `arrived_ns` and was answered at `now_ns`. After a pause, it
 * starts a new burst, which `resumes` the last one if that was long enough and is recent. */
void burst_note(struct burst *b, int64_t arrived_ns, int64_t now_ns);
/* Like burst_note, and counts a read. Returns began_ns if the burst merits a lease, or else 0. */
int64_t burst_read(struct burst *b, int64_t arrived_ns, int64_t now_ns);

#endif
