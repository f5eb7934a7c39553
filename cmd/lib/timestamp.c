/* Parses and formats times and ages. Each take function consumes one element at the cursor in its
 * first argument, and advances the cursor only if it returns true. */
#include "cmd/lib/timestamp.h"

#include "base/clock.h"
#include "base/duration.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define DIGITS "0123456789"

static bool take(const char **at, const char *word)
{
	const bool found = strncmp(*at, word, strlen(word)) == 0;

	*at += found ? strlen(word) : 0;
	return found;
}

static bool take_number(const char **at, size_t digits, int max, int *out)
{
	int number = 0;

	if (strspn(*at, DIGITS) < digits)
		return false;
	for (size_t i = 0; i < digits; i++)
		number = number * 10 + (*at)[i] - '0';
	if (number > max)
		return false;
	*at += digits;
	*out = number;
	return true;
}

/* Parses a duration with a unit. "-1h" and "1h ago" mean the same as "1h". */
static bool timestamp_parse_age(const char *at, int64_t *age_ns)
{
	char text[256];

	take(&at, "-");
	const size_t size = (size_t)snprintf(text, sizeof(text), "%s", at), ago = strlen(" ago");
	if (size >= sizeof(text))
		return false;
	if (size > ago && strcmp(text + size - ago, " ago") == 0)
		text[size - ago] = '\0';
	return text[strspn(text, DIGITS)] && duration_parse(text, age_ns) == 0;
}

static bool take_date(const char **text, struct tm *tm)
{
	const char *at = *text;

	if (!take_number(&at, 4, 9999, &tm->tm_year) || !take(&at, "-") ||
	    !take_number(&at, 2, 12, &tm->tm_mon) || !take(&at, "-") ||
	    !take_number(&at, 2, 31, &tm->tm_mday))
		return false;
	tm->tm_year -= 1900;
	tm->tm_mon--;
	*text = at;
	return true;
}

/* Takes HH:MM[:SS[.FRACTION]], which follows a "T" or a space if `after_day`. */
static bool take_clock(const char **text, bool after_day, struct tm *tm, int64_t *ns)
{
	const char *at = *text;

	if ((after_day && !take(&at, "T") && !take(&at, " ")) ||
	    !take_number(&at, strspn(at, DIGITS) == 1 ? 1 : 2, 23, &tm->tm_hour) ||
	    !take(&at, ":") || !take_number(&at, 2, 59, &tm->tm_min))
		return false;
	const bool seconds = take(&at, ":");
	if (seconds && !take_number(&at, 2, 59, &tm->tm_sec))
		return false;
	if (seconds && (take(&at, ".") || take(&at, ",")))
		for (int unit = NS_PER_S / 10, digit; take_number(&at, 1, 9, &digit); unit /= 10)
			*ns += digit * unit;
	*text = at;
	return true;
}

/* Parses "UTC", "Z" or an offset such as "+01:00". An offset needs a time of day before it, because
 * 2026-11-22-01 is more likely a file's name. */
static bool timestamp_parse_zone(const char *at, bool after_clock, int *utc_offset_s)
{
	int hours, minutes = 0;

	take(&at, " ");
	if (strcmp(at, "UTC") == 0 || (after_clock && strcmp(at, "Z") == 0))
		return true;
	const bool west = take(&at, "-");
	if (!after_clock || (!west && !take(&at, "+")) || !take_number(&at, 2, 23, &hours) ||
	    ((take(&at, ":") || *at) && !take_number(&at, 2, 59, &minutes)))
		return false;
	*utc_offset_s = (west ? -60 : 60) * (hours * 60 + minutes);
	return *at == '\0';
}

/* Sets the date in *tm to `days_back` days before the day of `now`. */
static void timestamp_set_day(struct tm *tm, time_t now, bool local, int days_back)
{
	struct tm today;

	(local ? localtime_r : gmtime_r)(&now, &today);
	tm->tm_year = today.tm_year;
	tm->tm_mon = today.tm_mon;
	tm->tm_mday = today.tm_mday - days_back;
	timegm(tm); /* Only normalizes the date, because tm_mday may now be 0. */
}

/* Parses an age ("1h ago") or [DAY] [HH:MM[:SS]] [ZONE] into nanoseconds since 1970. */
bool timestamp_parse(const char *text, int64_t now_ns, int64_t *out_ns)
{
	struct tm typed = {0};
	int64_t ns, fraction_ns = 0;
	int utc_offset_s = 0;

	if (timestamp_parse_age(text, &ns)) {
		*out_ns = now_ns - ns;
		return true;
	}
	const bool has_date = take_date(&text, &typed),
		   yesterday = !has_date && take(&text, "yesterday");
	const bool has_day = has_date || yesterday || take(&text, "today");
	const bool has_clock = take_clock(&text, has_day, &typed, &fraction_ns),
		   local = *text == '\0';
	if ((!has_day && !has_clock) ||
	    (!local && !timestamp_parse_zone(text, has_clock, &utc_offset_s)))
		return false;
	tzset();
	if (!has_date)
		timestamp_set_day(&typed, now_ns / NS_PER_S + utc_offset_s, local, yesterday);
	struct tm tm = typed;
	tm.tm_isdst = -1;
	const time_t seconds = local ? mktime(&tm) : timegm(&tm) - utc_offset_s;
	/* Both calls normalize times that don't exist, such as February 30 or an hour that daylight
	 * saving time skips. Reject those. */
	if (tm.tm_mon != typed.tm_mon || (has_clock && tm.tm_hour != typed.tm_hour) ||
	    __builtin_mul_overflow(seconds, NS_PER_S, &ns) ||
	    __builtin_add_overflow(ns, fraction_ns, &ns))
		return false;
	*out_ns = ns;
	return true;
}

void timestamp_format(int64_t time_ns, enum timestamp_zone zone, char out[TIMESTAMP_BYTES])
{
	const time_t seconds = time_ns / NS_PER_S;
	struct tm tm = {0};

	(zone == TIMESTAMP_LOCAL ? localtime_r : gmtime_r)(&seconds, &tm);
	const size_t z_offset = strftime(out, TIMESTAMP_BYTES, "%Y-%m-%dT%H:%M:%SZ", &tm) - 1;
	const int minutes = abs((int)tm.tm_gmtoff) / 60;
	if (minutes != 0)
		snprintf(out + z_offset, TIMESTAMP_BYTES - z_offset, "%c%02d:%02d",
			 tm.tm_gmtoff < 0 ? '-' : '+', minutes / 60, minutes % 60);
}
