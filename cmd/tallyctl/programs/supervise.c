/* supervise.c: the command runs in a process group of its own. A second child, the reaper, kills
 * that group if tallyctl dies first. */
#include "cmd/tallyctl/programs/supervise.h"

#include "base/clock.h"
#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/ctl.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK_MS 50
#define NOT_EXECUTABLE 126
#define BY_SIGNAL 128

/* Becomes the command, once the reaper has sent a byte to `gate`. */
static _Noreturn void command_main(char *const argv[], int gate, pid_t parent, const sigset_t *mask)
{
	if (setsid() < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != parent ||
	    read(gate, &(char){0}, 1) != 1)
		_exit(NOT_EXECUTABLE);
	sigprocmask(SIG_SETMASK, mask, NULL);
	execvp(argv[0], argv);
	const int error = errno;
	ctl_message("%s: %s", argv[0], strerror(error));
	_exit(error == ENOENT ? CHILD_NOT_FOUND : NOT_EXECUTABLE);
}

/* Lets the command start, and kills its group when tallyctl has closed the other end of `gate`. Its
 * own session and name keep it out of a kill that is meant for tallyctl. It asks `may_run` too,
 * because a killed tallyctl closes nothing while it waits for a frozen daemon. */
static _Noreturn void reaper_main(int gate, pid_t group, bool (*may_run)(void))
{
	struct pollfd closed = {.fd = gate, .events = POLLIN};

	setsid();
	prctl(PR_SET_NAME, "tally-reaper");
	if (write(gate, "", 1) == 1)
		while (poll(&closed, 1, may_run ? CHECK_MS : -1) <= 0 && (!may_run || may_run()))
			;
	kill(-group, SIGKILL);
	_exit(0);
}

/* Reaps orphans, and returns the command's status if it has exited, or else SUPERVISE_KILLED. The
 * command stays a zombie, so that no other group can get its id. */
static int poll_status(pid_t command)
{
	for (;;) {
		siginfo_t end = {0};
		if (waitid(P_ALL, 0, &end, WEXITED | WNOHANG | WNOWAIT) < 0 || !end.si_pid)
			return SUPERVISE_KILLED;
		if (end.si_pid == command)
			return end.si_status + (end.si_code == CLD_EXITED ? 0 : BY_SIGNAL);
		waitpid(end.si_pid, NULL, 0);
	}
}

static int await_status(pid_t command, const sigset_t *signals, bool (*may_run)(void))
{
	int status = SUPERVISE_KILLED;

	while (status == SUPERVISE_KILLED && (!may_run || may_run())) {
		const struct timespec check = {.tv_nsec = CHECK_MS * NS_PER_MS};
		siginfo_t got;
		/* A terminal sends Ctrl-C to the whole job, but kill(1) names one process. */
		if (sigtimedwait(signals, &got, may_run ? &check : NULL) > 0 &&
		    got.si_signo != SIGCHLD)
			kill(got.si_code == SI_KERNEL ? -command : command, got.si_signo);
		status = poll_status(command);
	}
	/* The reaper may have been the first to see that the time is up. */
	return status == BY_SIGNAL + SIGKILL && may_run && !may_run() ? SUPERVISE_KILLED : status;
}

int supervise(char *const argv[], bool (*may_run)(void))
{
	const pid_t self = getpid();
	sigset_t signals, before;
	int gate[2];

	sigfillset(&signals);
	signal(SIGCHLD, SIG_DFL);
	pthread_sigmask(SIG_BLOCK, &signals, &before);
	prctl(PR_SET_CHILD_SUBREAPER, 1); /* To wait for the whole group below. */
	const pid_t command =
		socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, gate) == 0 ? fork() : -1;
	if (command == 0)
		command_main(argv, gate[0], self, &before);
	const pid_t reaper = command > 0 ? fork() : -1;
	if (reaper == 0) {
		close(gate[0]);
		reaper_main(gate[1], command, may_run);
	}
	const int status = reaper < 0 ? ctl_refuse("cannot start %s: %s", argv[0], strerror(errno))
				      : await_status(command, &signals, may_run);
	if (command < 0)
		return status;
	kill(command, SIGKILL); /* It may not have its own group yet. */
	kill(-command, SIGKILL);
	shutdown(gate[0], SHUT_WR);
	if (status == SUPERVISE_KILLED)
		return status; /* The children's exits may have to wait for the mount. */
	if (reaper > 0)
		waitpid(reaper, NULL, 0);
	while (waitpid(-command, NULL, 0) > 0)
		;
	return status;
}
