/* numbers.h: small pure functions on unsigned numbers. */
#ifndef TALLY_BASE_NUMBERS_H
#define TALLY_BASE_NUMBERS_H

#include <stdbool.h>
#include <stdint.h>

/* Returns value - taken, but at least 0. */
static inline uint64_t sub_or_zero(uint64_t value, uint64_t taken)
{
	return value > taken ? value - taken : 0;
}

static inline bool is_among(uint64_t id, const uint64_t *ids, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

#endif
