/* caller.c: reads a caller's process and supplementary groups from /proc. */
#include "fs/fuse/caller.h"

#include "base/alloc.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void caller_init(struct credentials *c, const struct fs *fs, uint32_t uid, uint32_t gid)
{
	c->uid = uid;
	c->acl = fs->config.acl;
	c->complete = false;
	c->groups[0] = gid;
	c->groups_count = 1;
}

pid_t caller_process(pid_t thread)
{
	char name[64], line[128];
	int process = 0;

	snprintf(name, sizeof(name), "/proc/%d/status", (int)thread);
	FILE *f = thread > 0 ? fopen(name, "re") : NULL;
	if (!f)
		return 0;
	while (fgets(line, sizeof(line), f) && sscanf(line, "Tgid: %d", &process) != 1)
		;
	fclose(f);
	return process;
}

/* Returns the malloc'ed rest of the line "Groups:" in /proc/PID/status. Returns NULL if the thread
 * does not run as `uid`. */
static char *caller_read_groups(pid_t thread, uint32_t uid)
{
	char name[64], *line = NULL, *groups = NULL;
	size_t size = 0;
	uint32_t fsuid = 0;

	snprintf(name, sizeof(name), "/proc/%d/status", (int)thread);
	FILE *f = thread > 0 ? fopen(name, "re") : NULL;
	if (!f)
		return NULL;
	while (!groups && getline(&line, &size, f) > 0) {
		if (strncmp(line, "Groups:", 7) == 0 && fsuid == uid)
			groups = strdup(line + 7);
		else
			sscanf(line, "Uid: %*u %*u %*u %" SCNu32, &fsuid);
	}
	free(line);
	fclose(f);
	return groups;
}

static bool caller_next_group(char **at, uint32_t *gid)
{
	char *from = *at;

	*gid = from ? (uint32_t)strtoul(from, at, 10) : 0;
	return *at != from;
}

void caller_complete(struct credentials *c, pid_t thread)
{
	char *groups = c->complete ? NULL : caller_read_groups(thread, c->uid), *at = groups;
	uint32_t gid;

	if (!groups)
		return;
	c->groups_count = 1;
	while (c->groups_count < RIGHTS_GROUPS_MAX && caller_next_group(&at, &gid))
		c->groups[c->groups_count++] = gid;
	c->complete = !caller_next_group(&at, &gid);
	free(groups);
}

struct acl_user caller_user(uint32_t uid, uint32_t gid, pid_t thread)
{
	char *groups = uid ? caller_read_groups(thread, uid) : NULL, *at = groups;
	struct acl_user user = {.uid = uid, .more_groups = !groups};

	/* Each group takes at least two characters of the line. */
	user.groups = xcalloc(groups ? strlen(groups) / 2 + 2 : 1, sizeof(*user.groups));
	do
		user.groups[user.groups_count++] = gid;
	while (caller_next_group(&at, &gid));
	free(groups);
	return user;
}

bool caller_in_group(const struct fuse_ctx *caller, uint32_t gid)
{
	bool found = caller->uid == 0 || caller->gid == gid;
	char *groups = found ? NULL : caller_read_groups(caller->pid, caller->uid), *at = groups;
	uint32_t other;

	while (!found && caller_next_group(&at, &other))
		found = other == gid;
	free(groups);
	return found;
}
