/* Runs the pager as a child process. */
#include "cmd/tallyctl/pager.h"

#include "cmd/tallyctl/table.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static pid_t pager;

/* Closes the pager's input and waits for it to exit, so the shell does not get the terminal
 * early. */
static void pager_wait(void)
{
	close(STDOUT_FILENO);
	close(STDERR_FILENO);
	waitpid(pager, NULL, 0);
}

static void pager_at_exit(void)
{
	fflush(stdout);
	pager_wait();
}

/* Waits for the pager before exiting. SIGPIPE only means that the user has quit the pager. */
static void pager_at_signal(int number)
{
	pager_wait();
	if (number == SIGPIPE)
		_exit(CTL_DONE);
	signal(number, SIG_DFL);
	raise(number);
}

/* Starts `command`, or less(1) if it is NULL, with `input` as its stdin. */
static bool pager_spawn(char *command, int input)
{
	char *const less[] = {"less", "-R", NULL}, *const shell[] = {"sh", "-c", command, NULL};
	char *const *argv = !command ? less : strchr(command, ' ') ? shell : shell + 2;
	posix_spawn_file_actions_t actions;

	/* Unless LESS is set: quit on short output or ^C, show colours, do not clear the screen. */
	setenv("LESS", "FRXK", 0);
	/* A user who may run tallyctl through sudo must not get a root shell from the pager. */
	setenv("LESSSECURE", "1", 1);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
	/* The working directory may be in a mount that does not answer. */
	posix_spawn_file_actions_addchdir_np(&actions, "/");
	unsetenv("PWD");
	unsetenv("OLDPWD");
	const int error = posix_spawnp(&pager, argv[0], &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	return error == 0;
}

void pager_start(const struct ctl_options *o)
{
	char *command = getenv("PAGER");
	int ends[2];

	if (o->no_pager || o->json || !terminal_capable(STDOUT_FILENO) ||
	    tcgetpgrp(STDIN_FILENO) != getpgrp() || /* We are not the foreground job. */
	    (command && (!*command || strcmp(command, "cat") == 0)) || pipe2(ends, O_CLOEXEC) != 0)
		return;
	/* Under sudo, ignore $PAGER: only less(1) is kept from starting a root shell. */
	if (pager_spawn(getenv("SUDO_UID") ? NULL : command, ends[0])) {
		setvbuf(stdout, NULL, _IOLBF, 0);
		dup2(ends[1], STDOUT_FILENO);
		if (isatty(STDERR_FILENO))
			dup2(ends[1], STDERR_FILENO);
		signal(SIGPIPE, pager_at_signal);
		signal(SIGINT, pager_at_signal);
		atexit(pager_at_exit);
	}
	close(ends[0]);
	close(ends[1]);
}
