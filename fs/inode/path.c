/* path.c: parses the suffix of special file names, such as NAME@120 (an old revision) and @status
 * (a control file). `mark` is the @, and base_len the length of the name before it. */
#include "fs/inode/path.h"

#include "base/duration.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Parses a string that has only decimal digits. A value that overflows becomes UINT64_MAX. */
static bool parse_number(const char *s, uint64_t *number)
{
	if (!*s)
		return false;
	uint64_t n = 0;
	for (; *s; s++) {
		if (*s < '0' || *s > '9')
			return false;
		uint64_t d = (uint64_t)(*s - '0');
		n = n > (UINT64_MAX - d) / 10 ? UINT64_MAX : n * 10 + d;
	}
	*number = n;
	return true;
}

/* Returns whether `s` is an RFC 3339 time in UTC, with up to nine fractional digits. */
static bool is_time(const char *s)
{
	static const char shape[] = "dddd-dd-ddTdd:dd:dd";

	for (size_t i = 0; i < sizeof(shape) - 1; i++) {
		bool digit = s[i] >= '0' && s[i] <= '9';
		if (shape[i] == 'd' ? !digit : s[i] != shape[i])
			return false;
	}
	s += sizeof(shape) - 1;
	if (*s == '.') {
		size_t fraction = strspn(s + 1, "0123456789");
		if (fraction < 1 || fraction > 9)
			return false;
		s += 1 + fraction;
	}
	return strcmp(s, "Z") == 0;
}

static int number_at(const char *s, size_t digits_count)
{
	int n = 0;

	for (size_t i = 0; i < digits_count; i++)
		n = n * 10 + (s[i] - '0');
	return n;
}

/* Converts the optional fraction that ends a valid time, such as ".25Z", to nanoseconds. */
static int64_t fraction_ns(const char *s)
{
	int64_t ns = 0;

	if (*s != '.')
		return 0;
	for (int64_t unit = 100000000; *++s != 'Z'; unit /= 10)
		ns += (*s - '0') * unit;
	return ns;
}

/* Parses a time that is_time has accepted. A leap second counts as the next second, as in POSIX. */
static void read_time(const char *s, struct path_name *p)
{
	const int month = number_at(s + 5, 2) - 1;
	struct tm date = {
		.tm_year = number_at(s, 4) - 1900, .tm_mon = month, .tm_mday = number_at(s + 8, 2)};
	int64_t hour = number_at(s + 11, 2), minute = number_at(s + 14, 2);
	int64_t second = number_at(s + 17, 2);
	int64_t midnight = timegm(&date);

	/* timegm(3) normalizes an impossible date, which moves it into another month. */
	p->no_date = date.tm_mon != month || hour > 23 || minute > 59 || second > 60;
	if (p->no_date)
		return;
	int64_t seconds = midnight + (hour * 60 + minute) * 60 + second;
	if (__builtin_mul_overflow(seconds, INT64_C(1000000000), &p->time_ns) ||
	    __builtin_add_overflow(p->time_ns, fraction_ns(s + 19), &p->time_ns))
		p->time_ns = seconds < 0 ? INT64_MIN : INT64_MAX;
}

/* Identifies a control file by the text `after` the @. Only @watch exists outside the root. */
static enum path_shape control_shape(const char *after, size_t base_len, bool in_root)
{
	if (strcmp(after, "watch") == 0)
		return PATH_WATCH;
	if (!in_root || base_len != 0)
		return PATH_PLAIN;
	if (strcmp(after, "status") == 0)
		return PATH_STATUS;
	if (strcmp(after, "members") == 0)
		return PATH_MEMBERS;
	return strcmp(after, "metrics") == 0 ? PATH_METRICS : PATH_PLAIN;
}

struct path_name path_parse(const char *name, enum name_parent parent, char mark)
{
	struct path_name p = {.shape = PATH_PLAIN, .base_len = strlen(name)};
	const char *last = strrchr(name, mark);

	if (!last)
		return p;
	const char *after = last + 1;
	size_t base_len = (size_t)(last - name);
	if (!*after)
		p.shape = PATH_VERSIONS;
	else if (parse_number(after, &p.number))
		p.shape = PATH_REVISION;
	else if (*after == '-' && parse_number(after + 1, &p.number))
		p.shape = PATH_BACK;
	else if (is_time(after))
		p.shape = PATH_TIME;
	else
		p.shape = control_shape(after, base_len, parent == IN_ROOT);
	if (p.shape == PATH_TIME)
		read_time(after, &p);
	if (p.shape != PATH_PLAIN)
		p.base_len = base_len;
	return p;
}

struct path_name path_parse_revision(const char *text, int64_t now_ns)
{
	struct path_name p = {.shape = PATH_TIME};
	char midnight[sizeof("2026-11-22T00:00:00Z") + 1];
	int64_t age_ns = INT64_MAX; /* This remains if the age is out of range. */

	/* Try `text` as a date. An 11th character is copied so that longer text fails is_time. */
	snprintf(midnight, sizeof(midnight), "%.11sT00:00:00Z", text);
	if (parse_number(text, &p.number))
		p.shape = PATH_REVISION;
	else if (is_time(text) || is_time(midnight))
		read_time(is_time(text) ? text : midnight, &p);
	else if (duration_parse(text, &age_ns) != -EINVAL)
		p.time_ns = now_ns - age_ns;
	else if (strcmp(text, "now") == 0)
		p.now = true;
	else
		p.shape = PATH_PLAIN;
	return p;
}

/* Parses a suffix such as @10m, which is not reserved: a real file may have such a name. */
struct path_name path_parse_unreserved(const char *name, char mark, int64_t now_ns)
{
	const char *last = strrchr(name, mark);
	struct path_name p = path_parse_revision(last ? last + 1 : "", now_ns);

	p.base_len = p.shape == PATH_PLAIN ? strlen(name) : (size_t)(last - name);
	return p;
}

bool path_mark_valid(char mark)
{
	return mark > ' ' && mark <= '~' && strchr("!\"#$%&'()*+;<=>?@[\\]^_`{|}~", mark) != NULL;
}
