/* Reads decimal fractions with integers only, so that 0.1s is exactly 100ms. */
#include "base/decimal.h"

#include <ctype.h>
#include <stdlib.h>

#define BILLION 1000000000

bool decimal_take(const char **at, struct decimal *out)
{
	char *end = (char *)*at;

	*out = (struct decimal){.whole =
					isdigit((unsigned char)*end) ? strtoull(end, &end, 10) : 0};
	if (*end == '.' && isdigit((unsigned char)end[1]))
		for (int64_t unit = BILLION / 10; isdigit((unsigned char)*++end); unit /= 10)
			out->billionths += (*end - '0') * unit;
	const bool found = end != *at;
	*at = end;
	return found;
}

bool decimal_scale(struct decimal number, int64_t unit, int64_t *out)
{
	const int64_t part =
		unit / BILLION * number.billionths + unit % BILLION * number.billionths / BILLION;

	return !__builtin_mul_overflow(number.whole, unit, out) &&
	       !__builtin_add_overflow(*out, part, out);
}
