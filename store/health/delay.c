/* delay.c: keeps recent delays of the timer or the disk, and their median. */
#include "store/health/delay.h"

#include <stdlib.h>
#include <string.h>

static int shorter_first(const void *a, const void *b)
{
	const uint32_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

void delay_add(struct delay *d, int64_t delay_ns)
{
	uint32_t sorted[DELAY_SAMPLES];

	d->samples_ms[d->next] = (uint32_t)(delay_ns / 1000000);
	d->next = (d->next + 1) % DELAY_SAMPLES;
	memcpy(sorted, d->samples_ms, sizeof(sorted));
	qsort(sorted, DELAY_SAMPLES, sizeof(sorted[0]), shorter_first);
	d->median_ms = sorted[DELAY_SAMPLES / 2];
}
