/* Parses durations and sizes, and formats sizes. */
#include "cmd/lib/quantity.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A unit suffix, such as "ms" or "K", and the factor by which it multiplies a number. The empty
 * suffix stands for a number without a unit. */
struct unit {
	const char *name;
	uint64_t factor;
};

/* Parses digits followed by one of `units`. Returns -EINVAL, or -ERANGE if the product exceeds
 * `max`. */
static int number_with_unit(const char *text, const struct unit *units, uint64_t max, uint64_t *out)
{
	char *end;

	if (*text < '0' || *text > '9')
		return -EINVAL;
	errno = 0;
	unsigned long long n = strtoull(text, &end, 10);
	if (errno)
		return -ERANGE;
	for (; units->name; units++) {
		if (strcmp(end, units->name) != 0)
			continue;
		if (n > max / units->factor)
			return -ERANGE;
		*out = n * units->factor;
		return 0;
	}
	return -EINVAL;
}

int quantity_duration(const char *text, int64_t *ns)
{
	static const struct unit units[] = {
		{"ms", 1000000},      {"s", 1000000000},     {"", 1000000000}, {"m", 60000000000},
		{"h", 3600000000000}, {"d", 86400000000000}, {NULL, 0}};
	uint64_t value;
	int error = number_with_unit(text, units, INT64_MAX, &value);

	if (!error)
		*ns = (int64_t)value;
	return error;
}

int quantity_size(const char *text, uint64_t *bytes)
{
	static const struct unit units[] = {
		{"", 1}, {"K", 1u << 10}, {"M", 1u << 20}, {"G", 1u << 30}, {NULL, 0}};

	return number_with_unit(text, units, INT64_MAX, bytes);
}

const char *quantity_size_text(uint64_t bytes, char text[QUANTITY_TEXT_BYTES])
{
	const char *unit = "BKMGTPE";
	double size = (double)bytes;

	for (; size >= 1024; unit++)
		size /= 1024;
	snprintf(text, QUANTITY_TEXT_BYTES, "%.*f%c", size < 10 && *unit != 'B', size, *unit);
	return text;
}
