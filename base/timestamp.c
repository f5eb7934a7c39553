/* Parses and formats times and ages. Each take function consumes one element at the cursor in its
 * first argument, and advances the cursor only if it returns true. */
#include "base/timestamp.h"

#include "base/clock.h"
#include "base/decimal.h"
#include "base/duration.h"

#include <ctype.h>
#include <fnmatch.h>
#include <langinfo.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define DIGITS "0123456789"
#define DAY_S 86400

enum part { YEAR, MONTH, DAY, WEEKDAY, DAYS_AHEAD, CLOCK, HALF_DAY, ZONE, PARTS };

/* The parts of a time as they were typed, before any check against the calendar. */
struct typed_time {
	unsigned count[PARTS]; /* How often the text has each part. */
	int value[PARTS];      /* CLOCK is the hour, and ZONE is in seconds east of UTC. */
	int minute, second;
	int64_t fraction_ns;
	bool has_fraction;
	bool last;              /* True after the word "last". */
	const char *local_name; /* The abbreviation of the local zone, if the text has it. */
};

static bool set_part(struct typed_time *t, enum part part, int value)
{
	t->count[part]++;
	t->value[part] = value;
	return true;
}

static bool take_char(const char **at, const char *set)
{
	const bool found = **at && strchr(set, **at);

	*at += found;
	return found;
}

/* Takes a word of at least `fewest` letters with which `name` begins. */
static bool take_abbreviation(const char **at, const char *name, size_t fewest)
{
	size_t size = 0;

	while (isalpha((unsigned char)(*at)[size]))
		size++;
	if (size == 0 || size < fewest || strncasecmp(*at, name, size) != 0)
		return false;
	*at += size;
	return true;
}

static bool take_word(const char **at, const char *word)
{
	return take_abbreviation(at, word, strlen(word));
}

/* Takes at least `fewest` digits, and leaves those beyond `most`. */
static bool take_number(const char **at, size_t fewest, size_t most, int *out)
{
	if (strspn(*at, DIGITS) < fewest)
		return false;
	for (*out = 0; most > 0 && isdigit((unsigned char)**at); most--)
		*out = *out * 10 + *(*at)++ - '0';
	return true;
}

/* Takes 2026-11-22 or 2026/11/22, or 20261122 if a "T" follows. */
static bool take_date(const char **text, struct typed_time *t)
{
	const char *at = *text;
	const bool packed = strspn(at, DIGITS) == 8 && at[8] == 'T';
	int year, month, day;

	if (!take_number(&at, 4, 4, &year) || !(packed || take_char(&at, "-/")) ||
	    !take_number(&at, 1, 2, &month) || !(packed || take_char(&at, "-/")) ||
	    !take_number(&at, 1, 2, &day) || isdigit((unsigned char)*at))
		return false;
	*text = at;
	return set_part(t, YEAR, year) && set_part(t, MONTH, month - 1) && set_part(t, DAY, day);
}

/* Takes HH:MM[:SS[.FRACTION]]. After a "T", the colons or the minutes may be missing. */
static bool take_clock(const char **text, struct typed_time *t)
{
	const char *at = *text;
	const size_t digits = t->count[DAY] && take_char(&at, "Tt") ? strspn(at, DIGITS) : 0;
	const bool packed = digits == 6;
	int hour, minute = 0, digit;

	if (!take_number(&at, 1, 2, &hour) ||
	    (packed || take_char(&at, ":") ? !take_number(&at, 2, 2, &minute) : digits != 2))
		return false;
	const bool seconds = packed || take_char(&at, ":");
	if (seconds && !take_number(&at, 2, 2, &t->second))
		return false;
	t->has_fraction = seconds && *at && isdigit((unsigned char)at[1]) && take_char(&at, ".,");
	for (int unit = NS_PER_S / 10; t->has_fraction && take_number(&at, 1, 1, &digit);
	     unit /= 10)
		t->fraction_ns += digit * unit;
	if (isdigit((unsigned char)*at))
		return false;
	t->minute = minute;
	*text = at;
	return set_part(t, CLOCK, hour);
}

/* Takes an offset such as +01:00. It needs a time of day before it, because 2026-11-22-01 is more
 * likely a file's name. */
static bool take_offset(const char **at, struct typed_time *t)
{
	struct tm tm;
	const char *end = t->count[CLOCK] && strchr("+-", **at) ? strptime(*at, "%z", &tm) : NULL;

	if (!end || end[-1] == ':' || labs(tm.tm_gmtoff) >= DAY_S)
		return false;
	*at = end;
	return set_part(t, ZONE, (int)tm.tm_gmtoff);
}

/* Takes a number that stands alone: a year, a day of the month, or the hour in "3pm". */
static bool take_lone_number(const char **at, struct typed_time *t)
{
	const size_t digits = strspn(*at, DIGITS);
	const bool hour = fnmatch("?( )[ap]m?( *)", *at + digits, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
	int number;

	return digits != 3 && digits <= 4 && (hour || strchr(" ,", (*at)[digits])) &&
	       take_number(at, 1, 4, &number) &&
	       set_part(t, hour ? CLOCK : (digits == 4 ? YEAR : DAY), number);
}

static bool take_name(const char **at, struct typed_time *t)
{
	static const struct {
		const char *word;
		enum part part;
		int value;
	} words[] = {{"today", DAYS_AHEAD, 0},
		     {"yesterday", DAYS_AHEAD, -1},
		     {"tomorrow", DAYS_AHEAD, 1},
		     {"midnight", CLOCK, 0},
		     {"noon", CLOCK, 12},
		     {"am", HALF_DAY, 0},
		     {"pm", HALF_DAY, 12},
		     {"z", ZONE, 0},
		     {"utc", ZONE, 0},
		     {"gmt", ZONE, 0}};

	/* Neither program sets a locale, so the names are in English. */
	for (int i = 0; i < 12; i++)
		if (take_abbreviation(at, nl_langinfo(MON_1 + i), /*fewest=*/3))
			return strchr(" ,", **at) && set_part(t, MONTH, i);
	for (int i = 0; i < 7; i++)
		if (take_abbreviation(at, nl_langinfo(DAY_1 + i), /*fewest=*/3))
			return set_part(t, WEEKDAY, i);
	for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++)
		if (take_word(at, words[i].word))
			return set_part(t, words[i].part, words[i].value);
	return false;
}

static bool take_local_name(const char **at, struct typed_time *t)
{
	tzset();
	for (int i = 0; i < 2 && !t->local_name; i++)
		if (take_word(at, tzname[i]))
			return (t->local_name = tzname[i]) != NULL;
	return false;
}

/* Splits the text into parts. Returns true if they make up a day, a time of day, or both. */
static bool read_parts(const char *at, enum timestamp_zone zone, struct typed_time *t)
{
	const unsigned *has = t->count;

	t->last = take_word(&at, "last");
	while (*(at += strspn(at, " ,\t\r\n")))
		if (!take_date(&at, t) && !take_clock(&at, t) && !take_offset(&at, t) &&
		    !take_lone_number(&at, t) && !take_name(&at, t) &&
		    !(zone == TIMESTAMP_LOCAL && take_local_name(&at, t)))
			return false;
	for (enum part part = 0; part < PARTS; part++)
		if (has[part] > 1)
			return false;
	const unsigned days = has[DAY] + has[DAYS_AHEAD] + (has[WEEKDAY] && !has[DAY]);
	return has[MONTH] == has[DAY] && has[YEAR] <= has[DAY] && has[HALF_DAY] <= has[CLOCK] &&
	       !(has[ZONE] && t->local_name) && days <= 1 && days + has[CLOCK] > 0 &&
	       (!t->last || (has[WEEKDAY] && !has[DAY]));
}

/* Sets *wall_s to the day and time as if they were in UTC. Returns what is wrong, or NULL. */
static const char *find_wall_time(const struct typed_time *t, const struct tm *today,
				  int64_t *wall_s)
{
	const int *v = t->value, hour = t->count[HALF_DAY] ? v[CLOCK] % 12 + v[HALF_DAY] : v[CLOCK];
	/* On a Monday, "monday" is today, and "last monday" is a week ago. */
	const int back =
		t->count[WEEKDAY] ? (today->tm_wday - v[WEEKDAY] + 7 - t->last) % 7 + t->last : 0;
	struct tm day = {.tm_year = today->tm_year,
			 .tm_mon = t->count[DAY] ? v[MONTH] : today->tm_mon,
			 .tm_mday = t->count[DAY] ? v[DAY] : today->tm_mday + v[DAYS_AHEAD] - back};

	/* Logs leave out the year, so in January, "Dec 31" is in the past. */
	day.tm_year = t->count[YEAR] ? v[YEAR] - 1900 : day.tm_year - (day.tm_mon > today->tm_mon);
	/* A leap second counts as the next second, as in POSIX. */
	*wall_s = (int64_t)timegm(&day) + (hour * 60 + t->minute) * 60 + t->second;
	/* timegm(3) normalizes an impossible date, which moves it into another month. */
	if (t->count[DAY] && day.tm_mon != v[MONTH])
		return "there is no such date";
	if (t->count[WEEKDAY] && day.tm_wday != v[WEEKDAY])
		return "that date is another day of the week";
	if (v[CLOCK] > (t->count[HALF_DAY] ? 12 : 23) || t->minute > 59 || t->second > 60)
		return "there is no such time of day";
	return NULL;
}

/* Converts a local time to UTC, by trying the offsets of the day before and the day after. Unlike
 * mktime(3), this finds out whether a change of the clocks has skipped or repeated it. */
static const char *subtract_local_offset(const struct typed_time *t, int64_t *seconds)
{
	time_t moments[2];
	bool fits[2];
	struct tm near, then;

	for (int i = 0; i < 2; i++) {
		localtime_r(&(time_t){*seconds + (i ? DAY_S : -DAY_S)}, &near);
		moments[i] = *seconds - near.tm_gmtoff;
		localtime_r(&moments[i], &then);
		fits[i] = then.tm_gmtoff == near.tm_gmtoff &&
			  (!t->local_name || strcmp(then.tm_zone, t->local_name) == 0);
	}
	*seconds = moments[!fits[0] && fits[1]];
	if (!t->count[CLOCK]) /* A day begins at its first moment, even if that is not 00:00. */
		return NULL;
	if (fits[0] && fits[1] && moments[0] != moments[1])
		return "that hour is repeated when daylight saving time ends, so it is ambiguous: "
		       "add an offset such as +01:00";
	if (fits[0] || fits[1])
		return NULL;
	return t->local_name
		       ? "that zone was not in use then: give an offset such as +01:00"
		       : "that hour is skipped when daylight saving time begins: give another";
}

/* Parses a duration with a unit. "-1h", "1h ago", "1.hour.ago" and "an hour ago" all mean "1h". */
static bool parse_age(const char *at, int64_t *age_ns)
{
	char text[256];
	const bool one = take_word(&at, "last") || take_word(&at, "a") || take_word(&at, "an");

	take_char(&at, "-");
	if ((one && fnmatch(" [a-z]*", at, FNM_CASEFOLD) != 0) ||
	    (size_t)snprintf(text, sizeof(text), "%s%s", one ? "1" : "", at) >= sizeof(text))
		return false;
	/* git separates words by dots. */
	for (char *dot = text; (dot = strchr(dot, '.')); dot++)
		if (dot > text && strspn(dot + 1, DIGITS) == 0 && strlen(dot + 1) > 2)
			*dot = ' ';
	if (fnmatch("* ago", text, FNM_CASEFOLD) == 0)
		*strrchr(text, ' ') = '\0';
	return duration_has_unit(text) && duration_parse(text, age_ns) == 0;
}

/* Parses seconds since 1970. git's offset after them only says where the author was. */
static bool parse_seconds(const char *at, struct timestamp *out)
{
	const bool has_fraction = strchr(at, '.');
	struct decimal seconds;

	if (strspn(at, DIGITS) != 10 || !decimal_take(&at, &seconds) ||
	    seconds.whole > UINT32_MAX || (*at && fnmatch(" [+-][0-9][0-9][0-9][0-9]", at, 0) != 0))
		return false;
	decimal_scale(seconds, NS_PER_S, &out->ns);
	out->end_ns = out->ns + (has_fraction ? 0 : NS_PER_S - 1);
	return true;
}

bool timestamp_parse(const char *text, int64_t now_ns, enum timestamp_zone zone,
		     struct timestamp *out)
{
	struct typed_time t = {0};
	struct tm today;
	int64_t seconds, ns;

	*out = (struct timestamp){0};
	if (parse_age(text, &ns)) {
		out->ns = out->end_ns = now_ns - ns;
		return true;
	}
	if (!read_parts(text, zone, &t))
		return parse_seconds(text, out);
	const bool local = zone == TIMESTAMP_LOCAL && !t.count[ZONE];
	if (local)
		tzset();
	(local ? localtime_r : gmtime_r)(&(time_t){now_ns / NS_PER_S + t.value[ZONE]}, &today);
	out->absolute = t.count[YEAR] && t.count[ZONE];
	if ((out->problem = find_wall_time(&t, &today, &seconds)) ||
	    (local && (out->problem = subtract_local_offset(&t, &seconds))))
		return true;
	if (__builtin_mul_overflow(seconds - t.value[ZONE], NS_PER_S, &out->ns) ||
	    __builtin_add_overflow(out->ns, t.fraction_ns, &out->ns))
		out->ns = seconds < 0 ? INT64_MIN : INT64_MAX;
	if (__builtin_add_overflow(out->ns, t.count[CLOCK] && !t.has_fraction ? NS_PER_S - 1 : 0,
				   &out->end_ns))
		out->end_ns = INT64_MAX;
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
