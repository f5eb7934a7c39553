/* delay.h: the median of the last samples of a delay. Unlike a mean, it ignores a single pause. */
#ifndef TALLY_STORE_HEALTH_DELAY_H
#define TALLY_STORE_HEALTH_DELAY_H

#include <stdint.h>

#define DELAY_SAMPLES 19

/* A zeroed struct is ready for use. One thread adds samples, and any thread may read the median. */
struct delay {
	uint32_t samples_ms[DELAY_SAMPLES];
	uint32_t next;
	_Atomic uint32_t median_ms;
};

void delay_add(struct delay *d, int64_t delay_ns);

#endif
