/* burst.h: finds bursts in the requests of one caller, for consistency=leased.
 *
 * A burst is a run of requests without a gap. The time for which the caller waits for a reply is no
 * gap. A zeroed struct has no burst. The owner serializes all calls, and passes monotonic times. */
#ifndef TALLY_BASE_BURST_H
#define TALLY_BASE_BURST_H

#include <stdbool.h>
#include <stdint.h>

#define BURST_GAP_NS INT64_C(5000000)
#define BURST_READS 8u /* A burst with fewer reads is not worth a read lease. */
/* On a busy machine, a wait for a processor splits a burst. So a burst that follows one of
 * BURST_READS within this time is worth a new lease at once. */
#define BURST_RESUME_NS INT64_C(100000000)

struct burst {
	int64_t began_ns; /* This time alone is from clock_boot_ns, as those of a lease are. */
	int64_t last_ns;
	uint32_t reads;
	bool resumes;
};

/* Notes that the caller has waited for a request from `arrived_ns` until `now_ns`. */
void burst_note(struct burst *b, int64_t arrived_ns, int64_t now_ns);
/* Works like burst_note, and counts a read. Returns began_ns, or 0 while the burst is too short. */
int64_t burst_read(struct burst *b, int64_t arrived_ns, int64_t now_ns);

#endif
