/* round_trip.h: the last round trips to one member, and the round trip to a majority.
 *
 * Times are microseconds, and 0 means unknown. A zeroed struct is ready for use. */
#ifndef TALLY_STORE_HEALTH_ROUND_TRIP_H
#define TALLY_STORE_HEALTH_ROUND_TRIP_H

#include <stdint.h>

#define ROUND_TRIP_SAMPLES 7

struct round_trip {
	uint32_t samples_us[ROUND_TRIP_SAMPLES];
	uint32_t next;
	uint32_t count;
	uint32_t median_us;
	/* The shortest sample. Load only adds time, so this is the best estimate of the distance.
	 * It is unknown until all samples are taken. */
	uint32_t shortest_us;
};

/* Adds a sample, unless it is negative or absurdly long, and updates the median. The minimum is set
 * only once all slots are filled. Samples are at least 1 us, because 0 means unknown. */
void round_trip_add(struct round_trip *t, int64_t sample_ns);
/* Returns the time in which a majority of `voters` answers, or 0 if too few answer. `trips_us` has
 * the round trips to the `count` voters that do. The function sorts them. */
uint32_t round_trip_to_majority(uint32_t *trips_us, uint32_t count, uint32_t voters);

#endif
