/* decimal.h: reads the number in front of a unit, as in 1.5G or 0.5s, in any locale. */
#ifndef TALLY_BASE_DECIMAL_H
#define TALLY_BASE_DECIMAL_H

#include <stdbool.h>
#include <stdint.h>

struct decimal {
	uint64_t whole; /* Clamped to UINT64_MAX. */
	int64_t billionths;
};

/* Reads DIGITS[.DIGITS] or .DIGITS, and advances *at. Returns false if there is no such number. */
bool decimal_take(const char **at, struct decimal *out);
/* Multiplies a number by a positive unit, and rounds down. Returns false if that overflows. */
bool decimal_scale(struct decimal number, int64_t unit, int64_t *out);

#endif
