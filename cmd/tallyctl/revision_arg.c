/* Parses the revisions, times and paths in the arguments of tallyctl. */
#include "cmd/tallyctl/revision_arg.h"

#include "base/clock.h"
#include "base/duration.h"
#include "cmd/lib/timestamp.h"
#include "fs/inode/path.h"
#include "store/command/command.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>

/* Parses a revision, a time, an age such as "10m", or "now". A leading "@" (PATH_MARK) is allowed.
 * out->informal marks forms such as "today" or "1w", which could also be the name of a file. */
bool revision_arg_parse(const char *text, struct revision_arg *out)
{
	const char *bare = text + (text[0] == PATH_MARK);
	struct path_name p = path_parse_revision(bare, clock_wall_ns());

	*out = (struct revision_arg){.revision = p.shape == PATH_REVISION ? p.number : 0};
	out->informal = p.shape == PATH_PLAIN && timestamp_parse(bare, clock_wall_ns(), &p.time_ns);
	if (out->informal)
		p.shape = PATH_TIME;
	else if (duration_parse(bare, &(int64_t){0}) == 0)
		out->informal = fnmatch("+([0-9])?(ms|[smhd])", bare, FNM_EXTMATCH) != 0;
	if (p.shape == PATH_TIME && !p.now)
		out->time_ns = p.time_ns < 1 ? 1 : p.time_ns; /* 0 would mean "now". */
	return p.shape == PATH_TIME ? !p.no_date : out->revision > 0;
}

int revision_arg_resolve(struct ctl *ctl, const char *text, uint64_t *revision)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct revision_arg parsed;

	if (!revision_arg_parse(text, &parsed))
		return ctl_misuse("%s: not a revision or a time: write " REVISION_ARG_EXAMPLES,
				  text);
	/* A time in the future probably means that the user gave local time instead of UTC. One
	 * second is allowed for rounding. */
	if (parsed.time_ns > clock_wall_ns() + NS_PER_S) {
		char now[TIMESTAMP_BYTES];
		timestamp_format(clock_wall_ns(), parsed.informal ? TIMESTAMP_LOCAL : TIMESTAMP_UTC,
				 now);
		return ctl_refuse("%s is in the future: it is now %s", text, now);
	}
	int status = ctl_call(ctl, &call,
			      &(struct rpc_request){.type = REQUEST_REVISION,
						    .rev = parsed.revision,
						    .time_ns = (uint64_t)parsed.time_ns});
	*revision = call.response.revision;
	client_call_done(&call);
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
