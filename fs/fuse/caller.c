/* caller.c: reads a caller's process, supplementary groups and capabilities from /proc, because a
 * FUSE request carries only a thread id, a uid and a gid. */
#include "fs/fuse/caller.h"

#include "base/alloc.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* What /proc/PID/status says of the thread that has sent a request. */
struct caller_status {
	/* The malloc'ed rest of the line "Groups:", or NULL if the groups are unknown. */
	char *groups;
	uint64_t capabilities; /* The effective set, or 0 if it is unknown. */
	bool hidden;           /* See caller_is_hidden. */
};

FILE *caller_open(pid_t thread, const char *file)
{
	char name[64];

	snprintf(name, sizeof(name), "/proc/%d/%s", (int)thread, file);
	return fopen(name, "re");
}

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
	FILE *f = caller_open(thread, "status");
	char line[128];
	int process = 0;

	if (!f)
		return 0;
	while (fgets(line, sizeof(line), f) && sscanf(line, "Tgid: %d", &process) != 1)
		;
	fclose(f);
	return process;
}

struct caller_family caller_family(pid_t thread)
{
	FILE *f = caller_open(thread, "status");
	struct caller_family c = {0};
	char line[128];

	if (!f)
		return c;
	while (!c.has_memory && fgets(line, sizeof(line), f)) {
		if (strncmp(line, "Name:\t", 6) == 0)
			snprintf(c.name, sizeof(c.name), "%.*s", (int)strcspn(line + 6, "\n"),
				 line + 6);
		else if (strncmp(line, "State:\t", 7) == 0)
			c.runs = line[7] != 'Z' && line[7] != 'X';
		else if (strncmp(line, "Tgid:", 5) == 0)
			c.process = (pid_t)strtol(line + 5, NULL, 10);
		else if (strncmp(line, "PPid:", 5) == 0)
			c.parent = (pid_t)strtol(line + 5, NULL, 10);
		else if (strncmp(line, "NStgid:", 7) == 0)
			c.is_init = strstr(line, "\t1\n") != NULL;
		else if (strncmp(line, "NSpgid:", 7) == 0)
			c.group = (pid_t)strtol(line + 7, NULL, 10);
		else if (strncmp(line, "NSsid:", 6) == 0)
			c.session = (pid_t)strtol(line + 6, NULL, 10);
		c.has_memory = strncmp(line, "VmPeak:", 7) == 0;
	}
	fclose(f);
	return c;
}

bool caller_is_kernel_thread(pid_t thread)
{
	if (thread <= 0 || getpgid(thread) != 0)
		return false;
	const struct caller_family c = caller_family(thread);
	return c.runs && !c.has_memory;
}

/* Parses /proc/PID/status. Groups and capabilities count only if the thread runs as `uid`. They are
 * `hidden` if the file is unreadable, or a thread of root acts for `uid`, as in an NFS server. */
static struct caller_status caller_read_status(pid_t thread, uint32_t uid)
{
	FILE *f = caller_open(thread, "status");
	uint32_t real = UINT32_MAX, fsuid = UINT32_MAX;
	struct caller_status status = {0};
	char *line = NULL;
	size_t size = 0;

	if (!f) {
		status.hidden = errno == ENOENT || errno == EPERM || errno == EACCES;
		return status;
	}
	uid = uid_to_local(uid);
	while (getline(&line, &size, f) > 0) {
		/* The real uid counts too, because access(2) checks as the real user. */
		if (strncmp(line, "Groups:", 7) == 0 && (fsuid == uid || real == uid))
			status.groups = strdup(line + 7);
		else if (strncmp(line, "CapEff:", 7) == 0 && fsuid == uid)
			status.capabilities = strtoull(line + 7, NULL, 16);
		else if (strncmp(line, "Uid:", 4) == 0)
			sscanf(line + 4, "%" SCNu32 " %*u %*u %" SCNu32, &real, &fsuid);
	}
	status.hidden = real == 0 && fsuid == 0;
	free(line);
	fclose(f);
	return status;
}

static char *caller_read_groups(pid_t thread, uint32_t uid)
{
	return caller_read_status(thread, uid).groups;
}

static bool caller_next_group(char **at, uint32_t *gid)
{
	char *from = *at;

	*gid = from ? gid_to_cluster((uint32_t)strtoul(from, at, 10)) : 0;
	return *at != from;
}

/* Adds the thread's supplementary groups to `c`, if it lacks them and they can be read. */
void caller_complete(struct credentials *c, pid_t thread)
{
	char *groups = c->complete ? NULL : caller_read_groups(thread, c->uid), *at = groups;
	uint32_t gid;

	if (!groups)
		return;
	c->groups_count = 1;
	while (c->groups_count < RIGHTS_GROUPS_MAX && caller_next_group(&at, &gid))
		c->groups[c->groups_count++] = gid;
	c->complete = !caller_next_group(&at, &gid); /* False if more groups exist than fit. */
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

bool caller_has_group(uint32_t uid, pid_t thread, uint32_t gid)
{
	char *groups = caller_read_groups(thread, uid), *at = groups;
	bool found = false;
	uint32_t other;

	while (!found && caller_next_group(&at, &other))
		found = other == gid;
	free(groups);
	return found;
}

bool caller_in_group(const struct fuse_ctx *caller, uint32_t gid)
{
	return caller->uid == 0 || caller->gid == gid ||
	       caller_has_group(caller->uid, caller->pid, gid);
}

bool caller_is_hidden(uint32_t uid, pid_t thread)
{
	const struct caller_status status = caller_read_status(thread, uid);

	free(status.groups);
	return status.hidden;
}

static bool caller_shares_user_namespace(pid_t thread)
{
	struct stat theirs, ours;
	char name[64];

	snprintf(name, sizeof(name), "/proc/%d/ns/user", (int)thread);
	return stat(name, &theirs) == 0 && stat("/proc/self/ns/user", &ours) == 0 &&
	       theirs.st_ino == ours.st_ino;
}

/* Returns whether `id` is mapped in the thread's user namespace. `map` is uid_map or gid_map. */
static bool namespace_has_id(pid_t thread, const char *map, uint32_t id)
{
	FILE *f = caller_open(thread, map);
	uint32_t first, count;
	bool found = false;

	if (!f)
		return false;
	while (!found && fscanf(f, "%*u %" SCNu32 " %" SCNu32, &first, &count) == 2)
		found = id >= first && id - first < count;
	fclose(f);
	return found;
}

/* Returns whether a capability grants the access `want` to `r`, as in Linux's
 * generic_permission. */
bool caller_is_capable(uint32_t uid, pid_t thread, const struct record *r, unsigned want)
{
	const struct caller_status status = caller_read_status(thread, uid);
	bool dir = S_ISDIR(r->mode);
	uint64_t enough = 0;

	free(status.groups);
	if (dir ? !(want & W_OK) : want == R_OK)
		enough |= 1u << CAP_DAC_READ_SEARCH;
	if (dir || !(want & X_OK) || r->mode & 0111)
		enough |= 1u << CAP_DAC_OVERRIDE;
	if (!(status.capabilities & enough))
		return false;
	return caller_shares_user_namespace(thread) ||
	       (namespace_has_id(thread, "uid_map", uid_to_local(r->uid)) &&
		namespace_has_id(thread, "gid_map", gid_to_local(r->gid)));
}
