/* tallyctl lock and elect: both commands acquire a distributed mutex, and hold it. */
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/mutex.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define TTL_S 60
#define CHECK_MS 50
/* These exit statuses follow the shell: 127 for a missing command, and 128 plus a signal number. */
#define NOT_FOUND 127
#define BY_SIGNAL 128

extern char **environ;

static uint64_t lock_ttl_seconds(const struct ctl *ctl)
{
	return ctl->options->ttl_s ? ctl->options->ttl_s : TTL_S;
}

/* Holds the lock until a signal arrives or the lease is lost. */
static int hold_until_interrupted(struct ctl_mutex *c, const char *name)
{
	while (!ctl_interrupted() && !keepalive_lost(c->keepalive))
		ctl_pause(CHECK_MS);
	if (!keepalive_lost(c->keepalive))
		return CTL_DONE;
	ctl_message("%s: lost: its lease was not renewed in time", name);
	return CTL_REFUSED;
}

/*
 * Waits for the child process, and forwards signals to it. If the lock is lost, the child gets
 * SIGTERM, because another process may hold the lock by then.
 */
static int wait_for_command(struct ctl_mutex *c, pid_t pid, const char *name)
{
	int status = 0;
	int passed = 0;
	bool lost = false;
	int fd = pidfd_open(pid, 0);
	while (waitpid(pid, &status, WNOHANG) == 0) {
		struct pollfd ended = {.fd = fd, .events = POLLIN};
		poll(&ended, 1, CHECK_MS);
		if (ctl_interrupted() != passed)
			kill(pid, passed = ctl_interrupted());
		if (keepalive_lost(c->keepalive) && !lost) {
			lost = true;
			ctl_message(
				"%s: lost: its lease was not renewed in time; the command is ended",
				name);
			kill(pid, SIGTERM);
		}
	}
	if (fd >= 0)
		close(fd);
	if (lost)
		return CTL_REFUSED;
	return WIFSIGNALED(status) ? BY_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
}

static int run_locked_command(struct ctl *ctl, struct ctl_mutex *c)
{
	char revision[24];
	pid_t pid;
	snprintf(revision, sizeof(revision), "%" PRIu64, c->revision);
	setenv("TALLYCTL_LOCK_KEY", c->key, 1);
	setenv("TALLYCTL_LOCK_REV", revision, 1);
	int rc = posix_spawnp(&pid, ctl->args[1], NULL, NULL, &ctl->args[1], environ);
	if (rc) {
		ctl_message("%s: %s", ctl->args[1], strerror(rc));
		return NOT_FOUND;
	}
	return wait_for_command(c, pid, ctl->args[0]);
}

static void print_lock_owner(const struct ctl *ctl, const struct ctl_mutex *c, const char *value)
{
	if (ctl->options->json) {
		json_t *owner = json_pack("{s:o, s:o}", "key", ctl_json_string_or_null(c->key),
					  "revision", ctl_json_u64(c->revision));
		if (value)
			ctl_json_set_bytes(owner, "value", (struct span){value, strlen(value)});
		ctl_json_print_line(owner);
	} else {
		printf("%s\n", c->key);
		if (value)
			printf("%s\n", value);
	}
	fflush(stdout);
}

int ctl_lock(struct ctl *ctl)
{
	struct ctl_mutex c;

	ctl_catch_interrupts();
	int status = ctl_mutex_lock(ctl, ctl->args[0], "", lock_ttl_seconds(ctl), &c);
	if (status != CTL_DONE)
		return status;
	if (ctl->args_count > 1) {
		status = run_locked_command(ctl, &c);
	} else {
		print_lock_owner(ctl, &c, NULL);
		status = hold_until_interrupted(&c, ctl->args[0]);
	}
	ctl_mutex_unlock(&c);
	return status;
}

int ctl_elect(struct ctl *ctl)
{
	struct ctl_mutex c;

	ctl_catch_interrupts();
	int status = ctl_mutex_lock(ctl, ctl->args[0], ctl->args[1], lock_ttl_seconds(ctl), &c);
	if (status != CTL_DONE)
		return status;
	print_lock_owner(ctl, &c, ctl->args[1]);
	status = hold_until_interrupted(&c, ctl->args[0]);
	ctl_mutex_unlock(&c);
	return status;
}
