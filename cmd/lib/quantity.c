/* Parses and formats sizes such as 64M, in powers of 1024. A size below 10 prints one decimal. */
#include "cmd/lib/quantity.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int quantity_size(const char *text, uint64_t *bytes)
{
	static const char *const units[] = {"", "K", "M", "G"};
	char *end;

	if (*text < '0' || *text > '9')
		return -EINVAL;
	const uint64_t n = strtoull(text, &end, 10);
	for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++) {
		if (strcmp(end, units[i]) != 0)
			continue;
		if (n > (uint64_t)INT64_MAX >> (10 * i))
			return -ERANGE;
		*bytes = n << (10 * i);
		return 0;
	}
	return -EINVAL;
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
