/* tallyctl hold: keeps FILE@lease@TTL open while a command runs. The daemon does the rest. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/programs/in_mount.h"
#include "cmd/tallyctl/programs/supervise.h"
#include "fs/inode/path.h"
#include "fs/leased/leased_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define RETRY_MS 200

static uint64_t ttl_s = 10;

/* Returns the mount's rev_mark=, which is the character with which DIR/@watch exists. A caller that
 * may not watch gets EACCES for that name. */
static char find_mark(const char *dir)
{
	char path[PATH_MAX + 8];

	for (const char *mark = "@!\"#$%&'()*+,;<=>?[\\]^_`{|}~"; *mark; mark++) {
		snprintf(path, sizeof(path), "%s/%cwatch", dir, *mark);
		if (access(path, F_OK) == 0 || errno != ENOENT)
			return *mark;
	}
	return PATH_MARK;
}

/* Makes one attempt, and leaves the descriptor open on success. Returns 0 or a negative errno. */
static int create(const char *path, const char *special, const char *line)
{
	struct stat st;

	/* Looking is cheaper than a write that the cluster must refuse. */
	if (lstat(path, &st) == 0)
		return S_ISDIR(st.st_mode) ? -EISDIR : -EEXIST;
	const int fd = open(special, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
	const int error = fd < 0 || write(fd, line, strlen(line)) < 0 ? -errno : 0;
	if (error && fd >= 0)
		close(fd);
	return error;
}

/* Creates the file as soon as its name is free and the cluster answers. */
static int await_turn(const char *path, const char *special, const char *line)
{
	for (int error, told = 0; (error = create(path, special, line)); told = error) {
		if (error == -EOPNOTSUPP)
			return ctl_refuse("cannot hold %s until all members are upgraded", path);
		if (error != -EEXIST && error != -ETIMEDOUT)
			return ctl_refuse("cannot hold %s: %s", path, strerror(-error));
		if (error != told)
			ctl_message("waiting for %s: %s", path, strerror(-error));
		ctl_pause(RETRY_MS);
	}
	return CTL_DONE;
}

static int ctl_hold(struct ctl *ctl)
{
	const char *path = ctl->args[0];
	char dir[PATH_MAX], special[PATH_MAX + 32], line[LEASED_CONTENT_MAX + 1];

	if (!ctl->options->child)
		return ctl_usage(ctl->options);
	if (ttl_s < LEASED_TTL_S_MIN || ttl_s > LEASED_TTL_S_MAX)
		return ctl_misuse("--ttl must be from %u to %u seconds", LEASED_TTL_S_MIN,
				  LEASED_TTL_S_MAX);
	if ((size_t)snprintf(line, sizeof(line), "%s\n", ctl->args[1]) >= sizeof(line))
		return ctl_misuse("TEXT must be shorter than %u bytes", LEASED_CONTENT_MAX);
	int status = in_mount_check(path, dir);
	if (status != CTL_DONE)
		return status;
	const char mark = find_mark(dir);
	snprintf(special, sizeof(special), "%s%clease%c%" PRIu64, path, mark, mark, ttl_s);
	status = await_turn(path, special, line);
	return status == CTL_DONE ? supervise(ctl->options->child, NULL) : status;
}

static const struct ctl_option hold_options[] = {
	{"ttl", "T", "how long FILE outlives a dead machine: 5s to 1h (default: 10s)",
	 OWN_AS(ttl_s, seconds)},
	{0},
};
const struct ctl_command hold_command = {
	.name = "hold",
	.arguments = "FILE TEXT -- COMMAND...",
	.arguments_min = 2,
	.arguments_max = 2,
	.options = hold_options,
	.run = ctl_hold,
	.child = CHILD_AFTER_DASHES,
	.offline = true,
	.summary = "keep an ephemeral file while a command runs",
	.help = "Waits until FILE does not exist in the mount, creates it with the line TEXT, and\n"
		"runs COMMAND. FILE vanishes when COMMAND or its machine dies, and returns after\n"
		"an outage. hold passes on signals and the exit status, and never stops COMMAND.\n"
		"It needs only the permission to create FILE.\n",
	.example = "  tallyctl hold /etc/shared/web/$(hostname) 10.0.0.5:80 -- run-server\n",
};
