/* With --foreground, `tallyctl init` and `join` exec the daemon, and leave a child process to
 * finish the setup. A thread here reaps that child, and stops the daemon if the setup fails. */
#include "cmd/tallyfs/setup_child.h"

#include "base/log.h"
#include "base/thread.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

/* tallyctl's exit status for a timeout. */
#define EXIT_TIMEOUT 3

static atomic_bool refused;

/* A child that timed out or was killed is tolerated: the cluster may need this node's vote. */
static void *setup_child_reap(void *pid)
{
	int status = 0;

	while (waitpid((pid_t)(intptr_t)pid, &status, 0) < 0 && errno == EINTR)
		;
	if (!WIFEXITED(status) || WEXITSTATUS(status) == 0 || WEXITSTATUS(status) == EXIT_TIMEOUT)
		return NULL;
	refused = true;
	kill(getpid(), SIGTERM);
	return NULL;
}

void setup_child_watch(pid_t pid)
{
	pthread_t thread;

	if (pid <= 0)
		return;
	if (thread_start(&thread, "setup_child", setup_child_reap, (void *)(intptr_t)pid) == 0)
		pthread_detach(thread);
	else
		log_warn("cannot start a thread: a failed set-up will not stop this node");
}

bool setup_child_refused(void)
{
	return refused;
}
