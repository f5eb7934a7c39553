/* Parses durations. Months and years have the lengths that systemd gives them. */
#include "base/duration.h"

#include "base/clock.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS "0123456789"

/* Returns the length of the unit with this name, or 0 if there is none. */
static int64_t unit_ns(const char *name, size_t size)
{
	static const struct {
		const char *names;
		int64_t ms;
	} units[] = {{" ms ", 1},
		     {" s sec second seconds ", 1000},
		     {" m min minute minutes ", 60000},
		     {" h hr hour hours ", 3600000},
		     {" d day days ", 86400000},
		     {" w week weeks ", 604800000},
		     {" month months ", 2629800000},
		     {" y year years ", 31557600000}};
	char word[16];

	if (snprintf(word, sizeof(word), " %.*s ", (int)size, name) >= (int)sizeof(word))
		return 0;
	for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++)
		if (strstr(units[i].names, word))
			return units[i].ms * NS_PER_MS;
	return 0;
}

int duration_parse(const char *text, int64_t *ns)
{
	const bool bare = text[strspn(text, DIGITS)] == '\0'; /* A bare number is seconds. */
	bool overflows = false;
	int64_t sum_ns = 0;

	do {
		const size_t digits = strspn(text, DIGITS);
		const char *unit = text + digits + (text[digits] == ' ');
		const size_t size = strcspn(unit, DIGITS " ");
		int64_t part_ns = NS_PER_S;
		if (digits == 0 || (!bare && (part_ns = unit_ns(unit, size)) == 0))
			return -EINVAL;
		overflows |= __builtin_mul_overflow(strtoull(text, NULL, 10), part_ns, &part_ns) ||
			     __builtin_add_overflow(sum_ns, part_ns, &sum_ns);
		text = unit + size + (unit[size] == ' ');
	} while (*text);
	if (overflows)
		return -ERANGE;
	*ns = sum_ns;
	return 0;
}
