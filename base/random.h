/* random.h: random numbers from the kernel, for identifiers and for spreading timers. */
#ifndef TALLY_BASE_RANDOM_H
#define TALLY_BASE_RANDOM_H

#include <stdint.h>

/* Returns a random number that is not 0. Any thread may call it. Early in a boot it waits until the
 * kernel has gathered entropy (getrandom(2)). It aborts if the kernel gives no number. */
uint64_t random_nonzero(void);

#endif
