/* Parses and formats sizes such as 64M, in powers of 1024. A size below 10 prints one decimal. */
#include "cmd/lib/quantity.h"

#include "base/decimal.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#define UNITS "BKMGTPE"

int quantity_size(const char *text, uint64_t *bytes)
{
	struct decimal number;
	int64_t size;

	if (!decimal_take(&text, &number) ||
	    fnmatch("*( )?(b|[kmgtpe]?(i|ib))", text, FNM_EXTMATCH | FNM_CASEFOLD) != 0)
		return -EINVAL;
	text += strspn(text, " ");
	const int power = *text ? (int)strcspn(UNITS, (char[]){(char)toupper(*text), '\0'}) : 0;
	if (power == 0 && number.billionths > 0)
		return -EINVAL;
	if (!decimal_scale(number, INT64_C(1) << (10 * power), &size))
		return -ERANGE;
	*bytes = (uint64_t)size;
	return 0;
}

const char *quantity_size_advice(const char *text)
{
	return fnmatch("*[0-9]*( )[kmgtpe]b", text, FNM_EXTMATCH | FNM_CASEFOLD) == 0
		       ? ": that unit could be a power of 1000 or of 1024, so leave out the B"
		       : "";
}

const char *quantity_size_text(uint64_t bytes, char text[QUANTITY_TEXT_BYTES])
{
	const char *unit = UNITS;
	double size = (double)bytes;

	for (; size >= 1024; unit++)
		size /= 1024;
	snprintf(text, QUANTITY_TEXT_BYTES, "%.*f%c", size < 10 && *unit != 'B', size, *unit);
	return text;
}
