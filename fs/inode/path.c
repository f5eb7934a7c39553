/* path.c: parses the suffix of special file names, such as NAME@120 (an old revision) and @status
 * (a control file). `mark` is the @, and base_len the length of the name before it. */
#include "fs/inode/path.h"

#include "base/duration.h"
#include "base/timestamp.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#define PAIR "[0-9][0-9]"
#define DATE PAIR PAIR "-" PAIR "-" PAIR

/* Parses a string that has only decimal digits. A value that overflows becomes UINT64_MAX. */
static bool parse_number(const char *s, uint64_t *number)
{
	if (!*s || s[strspn(s, "0123456789")])
		return false;
	*number = strtoull(s, NULL, 10);
	return true;
}

/* Returns whether `s` is an RFC 3339 time in UTC, with up to nine fractional digits. */
static bool is_time(const char *s)
{
	return strlen(s) <= strlen("2026-11-22T10:00:00.123456789Z") &&
	       fnmatch(DATE "T" PAIR ":" PAIR ":" PAIR "?(.+([0-9]))Z", s, FNM_EXTMATCH) == 0;
}

/* Fills in the time of `p`, and returns true if the text has a year and a zone. */
static bool read_time(const char *s, struct path_name *p)
{
	struct timestamp t;
	const bool valid = timestamp_parse(s, /*now_ns=*/0, TIMESTAMP_UTC, &t);

	p->no_date = t.problem != NULL;
	p->time_ns = t.ns;
	p->end_ns = t.end_ns;
	return valid && t.absolute;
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

/* If the base of the name ends in the mark and `word`, shortens it by them and returns true. */
static bool take_word(const char *name, char mark, const char *word, struct path_name *p)
{
	const size_t size = strlen(word);

	if (p->base_len < size + 2 || name[p->base_len - size - 1] != mark ||
	    memcmp(name + p->base_len - size, word, size) != 0)
		return false;
	p->base_len -= size + 1;
	return true;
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
	if (p.shape == PATH_REVISION && take_word(name, mark, "if", &p))
		p.shape = PATH_IF;
	else if (p.shape == PATH_REVISION && take_word(name, mark, "lease", &p))
		p.shape = PATH_LEASE;
	return p;
}

struct path_name path_parse_revision(const char *text, int64_t now_ns)
{
	struct path_name p = {.shape = PATH_TIME};
	int64_t age_ns = INT64_MAX; /* This remains if the age is out of range. */

	if (parse_number(text, &p.number))
		p.shape = PATH_REVISION;
	else if (path_is_date(text))
		read_time(text, &p);
	else if (duration_has_unit(text) && duration_parse(text, &age_ns) != -EINVAL)
		p.time_ns = p.end_ns = now_ns - age_ns;
	else if (strcmp(text, "now") == 0)
		p.now = true;
	/* A time needs a zone, because the daemon doesn't know the caller's. Without a colon or
	 * minutes, as in dump@20261122T100000Z, it is most likely meant as a file's name. */
	else if (!strchr(text, ':') || fnmatch("*[Tt]" PAIR "[!0-9:]*", text, 0) == 0 ||
		 !read_time(text, &p))
		return (struct path_name){.shape = PATH_PLAIN};
	return p;
}

bool path_is_date(const char *text)
{
	return fnmatch(DATE, text, 0) == 0;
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
