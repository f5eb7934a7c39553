/* Finds the processes that watch the mount with inotify(7), while the option inotify is off.
 *
 * /proc/PID/fdinfo has the device of each watch, in any namespace. The kernel answers without the
 * daemon. The check follows no link in /proc/PID/fd, and reads no /proc/PID/cmdline, because both
 * can wait for a mount that hangs. */
#include "base/clock.h"
#include "ext/doctor/checks.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define WATCHERS_SHOWN 10u
/* fdinfo shows a device in the kernel's own encoding, which has this many bits for the minor. */
#define MINOR_BITS 20

static bool has_watch_on(int pid, const char *fd, dev_t device)
{
	char path[64 + NAME_MAX], line[512];
	unsigned shown;
	bool found = false;

	snprintf(path, sizeof(path), "/proc/%d/fdinfo/%s", pid, fd);
	FILE *f = fopen(path, "re");
	while (f && !found && fgets(line, sizeof(line), f))
		found = sscanf(line, "inotify wd:%*x ino:%*x sdev:%x", &shown) == 1 &&
			shown == (major(device) << MINOR_BITS | minor(device));
	if (f)
		fclose(f);
	return found;
}

/* Returns 1 if the process watches a file on the device, -EACCES if it is private, and else 0.
 * Returns -ETIMEDOUT once this thread's CPU time has passed `end_ns`. */
static int process_watches(int pid, dev_t device, int64_t end_ns)
{
	static const char inotify[] = "anon_inode:inotify";
	char path[64], link[sizeof(inotify)];
	int result = 0;

	snprintf(path, sizeof(path), "/proc/%d/fd", pid);
	DIR *fds = opendir(path);
	if (!fds)
		return errno == EACCES ? -EACCES : 0;
	for (const struct dirent *e; result == 0 && (e = readdir(fds));) {
		ssize_t size = readlinkat(dirfd(fds), e->d_name, link, sizeof(link));
		if (size < 0 && errno == EACCES)
			result = -EACCES;
		else if (clock_thread_ns() > end_ns)
			result = -ETIMEDOUT;
		else if (size == sizeof(inotify) - 1 && memcmp(link, inotify, (size_t)size) == 0)
			result = has_watch_on(pid, e->d_name, device);
	}
	closedir(fds);
	return result;
}

static void append_process(struct writer *names, int pid)
{
	char path[64], name[64] = "", text[128];

	snprintf(path, sizeof(path), "/proc/%d/comm", pid);
	FILE *f = fopen(path, "re");
	if (f && fgets(name, sizeof(name), f))
		name[strcspn(name, "\n")] = '\0';
	if (f)
		fclose(f);
	snprintf(text, sizeof(text), "%s%s (pid %d%s)", names->size ? ", " : "", name, pid,
		 strcmp(name, "systemd") == 0 ? ", for a path unit" : "");
	writer_raw(names, text, strlen(text));
}

static void report_watchers(struct findings *f, const struct node_config *c,
			    const struct writer *names, unsigned count)
{
	findings_add(f, FINDING_WARNING, "inotify",
		     "the mount option inotify is off, so these programs watch %s, but miss "
		     "changes made on other machines: %.*s%s",
		     c->mountpoint[0] ? c->mountpoint : "the mount", (int)names->size,
		     (const char *)names->data, count > WATCHERS_SHOWN ? ", ..." : "");
	findings_remedy(f, "add inotify to OPTIONS= in the node's file in /etc/tallyfs, and "
			   "restart the node; this remounts, so also restart all programs that use "
			   "the mount; tallyctl help reload shows another way");
}

void check_inotify(struct findings *f, const struct node_config *c, int64_t timeout_ns)
{
	/* Any user can make the search take hours, with many descriptors and watches. */
	const int64_t end_ns = clock_thread_ns() + timeout_ns;
	struct writer names = {0};
	unsigned count = 0, private = 0;
	int stopped_at = 0;

	if (!c->device || !c->options_known) {
		findings_skip(f, "inotify", "found no mount with known options on this machine");
		return;
	}
	if (c->inotify) {
		findings_pass(f, "inotify", "the mount has the option inotify");
		return;
	}
	DIR *processes = opendir("/proc");
	for (const struct dirent *e; processes && !stopped_at && (e = readdir(processes));) {
		const int pid = (int)strtol(e->d_name, NULL, 10);
		const int result = pid > 0 ? process_watches(pid, c->device, end_ns) : 0;
		private += result == -EACCES;
		stopped_at = result == -ETIMEDOUT ? pid : 0;
		if (result > 0 && count++ < WATCHERS_SHOWN)
			append_process(&names, pid);
	}
	if (processes)
		closedir(processes);
	if (count > 0)
		report_watchers(f, c, &names, count);
	if (stopped_at)
		findings_add(f, FINDING_SKIPPED, "inotify",
			     "the search exceeded --timeout at pid %d, so later processes were not "
			     "checked",
			     stopped_at);
	if (private > 0)
		findings_add(f, FINDING_SKIPPED, "inotify",
			     "doctor lacks the privilege to examine %u of the processes", private);
	findings_pass(f, "inotify", "no process visible to doctor watches the mount with inotify");
	writer_free(&names);
}
