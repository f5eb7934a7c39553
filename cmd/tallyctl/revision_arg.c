/* Parses the revisions, times and paths in the arguments of tallyctl. */
#include "cmd/tallyctl/revision_arg.h"

#include "base/clock.h"
#include "base/duration.h"
#include "base/timestamp.h"
#include "fs/inode/path.h"
#include "store/command/command.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* Parses a revision, a time, an age such as "10m", or "now". A leading "@" (PATH_MARK) is allowed.
 * out->informal marks forms such as "today" or "1w", which could also be the name of a file. */
bool revision_arg_parse(const char *text, struct revision_arg *out)
{
	const char *bare = text + (text[0] == PATH_MARK);
	const int64_t now_ns = clock_wall_ns();
	const struct path_name p = path_parse_revision(bare, now_ns);
	const bool as_path = bare != text && path_is_date(bare);
	struct timestamp t;

	*out = (struct revision_arg){.revision = p.shape == PATH_REVISION ? p.number : 0};
	if (p.shape == PATH_REVISION)
		return out->revision > 0;
	if (strcasecmp(bare, "now") == 0)
		return true;
	/* Only the path's reader knows an age that is out of range. */
	if (!timestamp_parse(bare, now_ns, as_path ? TIMESTAMP_UTC : TIMESTAMP_LOCAL, &t) &&
	    p.shape == PATH_PLAIN)
		return false;
	out->informal = duration_parse(bare, &(int64_t){0}) == 0
				? fnmatch("+([0-9])@(ms|[smhd])", bare, FNM_EXTMATCH) != 0
				: p.shape == PATH_PLAIN;
	out->problem = t.problem;
	out->time_ns = MAX(t.ns, 1); /* 0 would mean "now". */
	out->end_ns = MAX(t.end_ns, 1);
	return true;
}

const char *revision_arg_advice(const char *text)
{
	if (fnmatch("?([0-9])[0-9][-./]?([0-9])[0-9][-./][0-9][0-9]*", text, FNM_EXTMATCH) == 0)
		return "the order of day and month is ambiguous: write the date as 2026-11-22";
	if (fnmatch("*:[0-9][0-9]* [A-Z][A-Z][A-Z]*", text, 0) == 0)
		return "the only zone names are UTC and your own: give an offset such as +01:00";
	if (*duration_advice(text))
		return duration_advice(text) + strlen(": ");
	return "write " REVISION_ARG_EXAMPLES;
}

static int ask_revision(struct ctl *ctl, uint64_t wanted, int64_t time_ns, uint64_t *revision)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {
		.type = REQUEST_REVISION, .rev = wanted, .time_ns = (uint64_t)time_ns};
	const int status = ctl_call(ctl, &call, &r);

	*revision = call.response.revision;
	client_call_done(&call);
	return status;
}

/* Rewrites a number as a time, if it could be a date (20261122) or seconds since 1970. */
static bool number_as_time(uint64_t number, char out[TIMESTAMP_BYTES])
{
	const bool is_date = number >= 20000101 && number <= 20991231;
	const bool is_seconds = number >= 1000000000 && number <= UINT32_MAX;

	if (is_date)
		snprintf(out, TIMESTAMP_BYTES, "%" PRIu64 "T000000", number);
	else if (is_seconds)
		timestamp_format((int64_t)number * NS_PER_S, TIMESTAMP_UTC, out);
	return is_date || is_seconds;
}

int revision_arg_read(struct ctl *ctl, const char *text, struct revision_arg *out)
{
	char time[TIMESTAMP_BYTES];
	uint64_t newest;

	if (!revision_arg_parse(text, out))
		return ctl_misuse("%s: not a revision or a time: %s", text,
				  revision_arg_advice(text));
	if (number_as_time(out->revision, time)) {
		const int status = ask_revision(ctl, 0, 0, &newest);
		if (status != CTL_DONE)
			return status;
		/* A script may ask for what comes after the newest revision. */
		if (out->revision > newest + 1)
			revision_arg_parse(time, out);
	}
	return out->problem ? ctl_misuse("%s: not a revision or a time: %s", text, out->problem)
			    : CTL_DONE;
}

enum second_edge { SECOND_START, SECOND_END };

/* Asks for the revision at the start or the end of the argument's second. */
static int resolve(struct ctl *ctl, const char *text, enum second_edge edge, uint64_t *revision)
{
	struct revision_arg parsed;
	const int status = revision_arg_read(ctl, text, &parsed);

	if (status != CTL_DONE)
		return status;
	/* A time in the future probably means that the user gave local time instead of UTC. One
	 * second is allowed for rounding. */
	if (parsed.time_ns > clock_wall_ns() + NS_PER_S) {
		char now[TIMESTAMP_BYTES];
		timestamp_format(clock_wall_ns(),
				 strchr(text, 'Z') ? TIMESTAMP_UTC : TIMESTAMP_LOCAL, now);
		return ctl_refuse("%s is in the future: it is now %s", text, now);
	}
	return ask_revision(ctl, parsed.revision,
			    edge == SECOND_END ? parsed.end_ns : parsed.time_ns, revision);
}

int revision_arg_resolve(struct ctl *ctl, const char *text, uint64_t *revision)
{
	return resolve(ctl, text, SECOND_END, revision);
}

int revision_arg_first(struct ctl *ctl, const char *text, uint64_t *revision)
{
	if (ctl_number_parse(text + (text[0] == PATH_MARK), revision))
		return CTL_DONE;
	const int status = resolve(ctl, text, SECOND_START, revision);
	++*revision;
	return status;
}

uint64_t revision_arg_steps(const char *text)
{
	uint64_t steps;

	text += text[0] == PATH_MARK;
	return text[0] == '-' && ctl_number_parse(text + 1, &steps) ? steps : 0;
}

int revision_arg_number(struct ctl *ctl, const char *text, uint64_t *revision)
{
	char time[TIMESTAMP_BYTES];

	return ctl_number_parse(text + (text[0] == PATH_MARK), revision) &&
			       !number_as_time(*revision, time)
		       ? CTL_DONE
		       : revision_arg_resolve(ctl, text, revision);
}

int revision_arg_condition(struct ctl *ctl, const char *text, uint64_t *revision)
{
	return ctl_number_parse(text + (text[0] == PATH_MARK), revision)
		       ? CTL_DONE
		       : revision_arg_resolve(ctl, text, revision);
}

int ctl_tree_path(const char *text, struct span *out)
{
	const char *key = text + (strcmp(text, ".") == 0 || strncmp(text, "./", 2) == 0);
	size_t slashes = strspn(key, "/"), size = strlen(key + slashes);

	while (size > 0 && key[slashes + size - 1] == '/')
		size--;
	*out = (struct span){key + slashes, size};
	/* Reject an empty path, which is probably an unset shell variable. ctl_locate has already
	 * turned each valid absolute path into a key. */
	if (size == 0 ? text[0] != '\0'
		      : text[0] != '/' && command_key_valid(*out) && !ctl_key_reserved(*out))
		return CTL_DONE;
	return ctl_refuse("\"%.300s\": not a valid key: give the path below the mount point, or / "
			  "for everything",
			  text);
}

bool ctl_number_parse(const char *text, uint64_t *out)
{
	char *end;

	if (text[0] < '0' || text[0] > '9')
		return false;
	errno = 0;
	unsigned long long n = strtoull(text, &end, 10);
	if (errno || *end)
		return false;
	*out = n;
	return true;
}

bool ctl_name_matches(const char *const *patterns, const char *name)
{
	while (*patterns && fnmatch(*patterns, name, 0) != 0)
		patterns++;
	return *patterns;
}

/* Returns true if a component of `key` is a virtual name, such as app@-1 or @status. */
bool ctl_key_reserved(struct span key)
{
	char name[256];
	bool in_root = true;
	const char *at = key.data;
	const char *end = at + key.size;

	for (; at < end; in_root = false) {
		const char *slash = memchr(at, '/', (size_t)(end - at));
		size_t size = (size_t)((slash ? slash : end) - at);
		if (size > 0 && size < sizeof(name)) {
			snprintf(name, sizeof(name), "%.*s", (int)size, at);
			if (path_parse(name, in_root ? IN_ROOT : IN_SUBDIR, PATH_MARK).shape !=
			    PATH_PLAIN)
				return true;
		}
		at += size + 1;
	}
	return false;
}
