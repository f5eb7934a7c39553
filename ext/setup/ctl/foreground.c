/* Turns the process of `init` or `join` into the daemon, while a child completes the set-up. */
#include "cmd/lib/foreground.h"

#include "cmd/lib/pidfile.h"
#include "ext/mirror/ctl/mirror_poll.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/setup/ctl/setup.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define RETRY_MS 20

/* Frees the data directory: stops a background daemon, or waits for any other to exit. */
int setup_take_over(const struct setup *s)
{
	const char *data = s->config.data;

	if (daemon_runs(data) && daemon_is_detached(data))
		return daemon_stop_for_restart(data);
	for (int tries = 0; daemon_runs(data);) {
		if (ctl_interrupted())
			return CTL_REFUSED;
		if (!pidfile_wait_for_exit(&tries))
			return ctl_refuse("another daemon uses %s: stop its service or container",
					  data);
	}
	return CTL_DONE;
}

/* Execs the daemon, passing it the PID of `child`. Returns only on failure, and kills the child. */
static int exec_daemon(const struct setup *s, pid_t child)
{
	struct service_conf c = s->config;
	char option[STORE_ADDRESS_MAX + 32];

	snprintf(option, sizeof(option), SETUP_PID_OPTION "=%d", (int)child);
	option_list_append(c.options, option, strlen(option));
	/* If the address changes, listen on the new one: the old name in DATA may be gone. */
	snprintf(option, sizeof(option), "listen=%s", s->who.address);
	if (s->moves && !option_list_has(c.options, "listen"))
		option_list_append(c.options, option, strlen(option));
	const int status = daemon_exec(&c);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	return status;
}

/* Waits until the daemon has mounted. The daemon bounds this wait, because it gives up if it makes
 * no progress, and its exit kills this process. */
static int await_start(struct setup *s)
{
	struct mirror_poll node = {0};
	char socket[PATH_MAX + 8];

	snprintf(socket, sizeof(socket), "%s/ctl", s->config.data);
	while (pidfile_read_pid(s->config.data) != getppid() || access(socket, F_OK) != 0)
		ctl_pause(RETRY_MS);
	if (setup_connect(s) != CTL_DONE)
		return CTL_REFUSED;
	for (mirror_poll_once(&s->ctl, &node);
	     !node.mount_id || node.mount_id == PROTOCOL_UNMOUNTED;
	     mirror_poll_once(&s->ctl, &node))
		ctl_pause(RETRY_MS);
	return CTL_DONE;
}

/* Runs in the forked child: arranges to die with the daemon, and waits until that has started. */
static int continue_as_child(struct setup *s, pid_t daemon, const sigset_t *mask)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != daemon)
		_exit(0);
	/* A signal to the whole process group is for the daemon. */
	signal(SIGINT, SIG_IGN);
	signal(SIGTERM, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	sigprocmask(SIG_SETMASK, mask, NULL);
	s->is_child = s->changed = true;
	return await_start(s);
}

/* Forks, and execs the daemon in the parent. On success, only the child returns. */
int setup_become_daemon(struct setup *s)
{
	const pid_t daemon = getpid();
	sigset_t stop_signals, before;
	int status = CTL_REFUSED;

	/* The kernel drops a signal for which process 1 has no handler. A blocked signal stays
	 * pending across the exec, until the daemon waits for it. */
	sigemptyset(&stop_signals);
	sigaddset(&stop_signals, SIGTERM);
	sigaddset(&stop_signals, SIGINT);
	sigprocmask(SIG_BLOCK, &stop_signals, &before);
	signal(SIGCHLD, SIG_DFL);
	fflush(NULL);
	const pid_t child = ctl_interrupted() ? -1 : fork();
	if (child == 0)
		return continue_as_child(s, daemon, &before);
	if (child > 0)
		status = exec_daemon(s, child);
	else if (!ctl_interrupted())
		ctl_message("cannot fork: %s", strerror(errno));
	sigprocmask(SIG_SETMASK, &before, NULL);
	return status;
}
