/* Runs user-supplied commands, such as tests and reloads, for `tallyctl on-change` and `adopt`. */
#include "base/clock.h"
#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/tee.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK_MS 10
#define STATUS_TIMED_OUT 124
#define STATUS_SIGNAL_BASE 128

static struct tee last_run;

static int child_spawn(char *const argv[], int output, int errors, pid_t *pid)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;

	/* If SIGCHLD is ignored, the kernel discards the exit status of the child. */
	signal(SIGCHLD, SIG_DFL);
	/* A publish in the child must not wait for this process, which is waiting for the child. */
	if (!getenv("TALLYCTL_NO_WAIT"))
		setenv("TALLYCTL_NO_WAIT", "1", 1);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	if (output != STDOUT_FILENO)
		posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&files, errors, STDERR_FILENO);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
	int rc = -posix_spawnp(pid, argv[0], &files, &attributes, argv, environ);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&files);
	return rc;
}

/* Relays the child's output until it exits. On a timeout or interrupt, signals its process group,
 * and kills it after `grace_ns`. Returns the exit status, or -1 after a timeout. */
static int child_wait(pid_t pid, struct tee *output, int64_t limit_ns, int64_t grace_ns)
{
	const int64_t began_ns = clock_mono_ns();
	const int64_t end_ns = limit_ns ? began_ns + limit_ns : INT64_MAX;
	bool timed_out = false;
	int64_t kill_ns = INT64_MAX;
	int status = 0;
	const int exit_fd = (int)syscall(SYS_pidfd_open, pid, 0); /* It fails before Linux 5.3. */

	while (waitpid(pid, &status, WNOHANG) == 0) {
		timed_out = clock_mono_ns() > end_ns;
		if ((timed_out || ctl_interrupted()) && kill_ns == INT64_MAX) {
			kill(-pid, timed_out ? SIGTERM : ctl_interrupted());
			kill_ns = clock_mono_ns() + grace_ns;
		}
		if (clock_mono_ns() > kill_ns)
			kill(-pid, SIGKILL);
		if (!output->mid_line)
			progress_wait("a command to end", began_ns);
		tee_pass(output, exit_fd, CHECK_MS);
	}
	progress_wait_end();
	if (exit_fd >= 0)
		close(exit_fd);
	if (timed_out)
		return -1;
	return WIFSIGNALED(status) ? STATUS_SIGNAL_BASE + WTERMSIG(status) : WEXITSTATUS(status);
}

int child_run(const struct ctl_options *o, char *const argv[], int64_t limit_ns)
{
	pid_t pid;

	tee_open(&last_run, o->json ? STDERR_FILENO : STDOUT_FILENO);
	int rc = child_spawn(argv, last_run.child[0], last_run.child[1], &pid);
	int status = rc < 0 ? 0 : child_wait(pid, &last_run, limit_ns, o->timeout_ns);
	tee_close(&last_run);
	if (rc < 0) {
		ctl_message("%s: %s", argv[0], strerror(-rc));
		return CHILD_NOT_FOUND;
	}
	if (status >= 0)
		return status;
	ctl_message("%s: timed out after %.3g s (--max-time)", argv[0], (double)limit_ns / 1e9);
	return STATUS_TIMED_OUT;
}

const char *child_last_output(void)
{
	return last_run.text;
}
