/* Parses durations. Months and years have the lengths that systemd gives them. */
#include "base/duration.h"

#include "base/clock.h"
#include "base/decimal.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#define NUMBER "0123456789."
#define BLANKS " \t\r\n"

/* Returns the length of the unit with this name, or 0 if there is none. */
static int64_t unit_ns(const char *name, size_t size)
{
	static const struct {
		const char *names;
		int64_t ms;
	} units[] = {{" ms msec ", 1},
		     {" s sec secs second seconds ", 1000},
		     {" m min mins minute minutes ", 60000},
		     {" h hr hrs hour hours ", 3600000},
		     {" d day days ", 86400000},
		     {" w wk week weeks ", 604800000},
		     {" month months ", 2629800000},
		     {" y yr year years ", 31557600000}};
	char word[16];

	/* M is a month to systemd, and a minute to others. */
	if ((size == 1 && *name == 'M') ||
	    snprintf(word, sizeof(word), " %.*s ", (int)size, name) >= (int)sizeof(word))
		return 0;
	for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++)
		if (strcasestr(units[i].names, word))
			return units[i].ms * NS_PER_MS;
	return 0;
}

const char *duration_advice(const char *text)
{
	return fnmatch("*[0-9]*( )M?([ .0-9]*)", text, FNM_EXTMATCH) == 0
		       ? ": M could be minutes or months, so write min or month"
		       : "";
}

bool duration_has_unit(const char *text)
{
	return text[strspn(text, NUMBER BLANKS)] != '\0';
}

int duration_parse(const char *text, int64_t *ns)
{
	const bool bare = !duration_has_unit(text); /* A bare number is seconds. */
	bool overflows = false;
	int64_t sum_ns = 0;

	text += strspn(text, BLANKS);
	do {
		struct decimal number;
		if (!decimal_take(&text, &number))
			return -EINVAL;
		text += strspn(text, BLANKS);
		const size_t size = strcspn(text, NUMBER BLANKS);
		int64_t part_ns = bare ? NS_PER_S : unit_ns(text, size);
		if (part_ns == 0 || (bare && *text) || text[size] == '.')
			return -EINVAL;
		overflows |= !decimal_scale(number, part_ns, &part_ns) ||
			     __builtin_add_overflow(sum_ns, part_ns, &sum_ns);
		text += size + strspn(text + size, BLANKS);
	} while (*text);
	if (overflows)
		return -ERANGE;
	*ns = sum_ns;
	return 0;
}
