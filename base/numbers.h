/* numbers.h: small pure functions on unsigned numbers. */
#ifndef TALLY_BASE_NUMBERS_H
#define TALLY_BASE_NUMBERS_H

#include <stdbool.h>
#include <stddef.h>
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

/* Orders two uint64_t, for qsort(3) and bsearch(3). */
static inline int compare_u64(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

/* Binary search: returns the first index `i` below `count` for which the expression `is_before` is
 * false, or `count`. It must be false for all later indexes too. The macro declares `i`:
 *
 *	size_t at = BISECT(i, list->count, list->ids[i] < id); */
#define BISECT(i, count, is_before)                                                                \
	({                                                                                         \
		size_t low_ = 0, high_ = (count);                                                  \
		while (low_ < high_) {                                                             \
			const size_t i = low_ + (high_ - low_) / 2;                                \
			if (is_before)                                                             \
				low_ = i + 1;                                                      \
			else                                                                       \
				high_ = i;                                                         \
		}                                                                                  \
		low_;                                                                              \
	})

#endif
