/* round_trip.c: keeps the recent round-trip times to a member, with their minimum and median. */
#include "store/health/round_trip.h"

#include <stdlib.h>
#include <string.h>

static int quicker_first(const void *a, const void *b)
{
	const uint32_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

void round_trip_add(struct round_trip *t, int64_t sample_ns)
{
	uint32_t sorted[ROUND_TRIP_SAMPLES];

	if (sample_ns < 0 || sample_ns / 1000 > UINT32_MAX)
		return;
	t->samples_us[t->next] = sample_ns < 1000 ? 1 : (uint32_t)(sample_ns / 1000);
	t->next = (t->next + 1) % ROUND_TRIP_SAMPLES;
	t->count += t->count < ROUND_TRIP_SAMPLES;
	memcpy(sorted, t->samples_us, sizeof(sorted));
	qsort(sorted, t->count, sizeof(sorted[0]), quicker_first);
	t->median_us = sorted[(t->count - 1) / 2];
	t->shortest_us = t->count == ROUND_TRIP_SAMPLES ? sorted[0] : 0;
}

uint32_t round_trip_to_majority(uint32_t *trips_us, uint32_t count, uint32_t voters)
{
	qsort(trips_us, count, sizeof(trips_us[0]), quicker_first);
	return count > voters / 2 ? trips_us[voters / 2] : 0;
}
