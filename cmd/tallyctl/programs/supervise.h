/* supervise.h: runs the command of `hold` or `lock`, so that it never outlives tallyctl. */
#ifndef TALLY_CMD_TALLYCTL_PROGRAMS_SUPERVISE_H
#define TALLY_CMD_TALLYCTL_PROGRAMS_SUPERVISE_H

#include <stdbool.h>

#define SUPERVISE_KILLED (-1)

/* Runs argv in a new session, and passes signals on to it. When it exits, or tallyctl dies, its
 * process group is killed. tallyctl's descriptors stay open until then. Returns the exit status as
 * a shell does. Other threads must block all signals, and this one blocks them from now on.
 *
 * `may_run` is called many times per second, unless it is NULL, and also in a child process. It
 * must not block. If it returns false, the command is killed, and SUPERVISE_KILLED is returned. */
int supervise(char *const argv[], bool (*may_run)(void));

#endif
