/* Draws random numbers with getrandom(2). */
#include "base/random.h"

#include "base/assertion.h"

#include <sys/random.h>

uint64_t random_nonzero(void)
{
	uint64_t drawn = 0;

	while (drawn == 0)
		if (getrandom(&drawn, sizeof(drawn), 0) != sizeof(drawn))
			abort_because("cannot get random numbers from the kernel");
	return drawn;
}
