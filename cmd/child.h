/* child.h: a command that tallyctl runs unattended. */
#ifndef TALLY_CMD_CHILD_H
#define TALLY_CMD_CHILD_H

#include <stdbool.h>
#include <stdint.h>

/* Runs argv in a session of its own, without input, and returns its status as a shell does. With `to_stderr` its output stays off
 * stdout. Once ctl_interrupted is true, its process group gets that signal, and SIGKILL if it still runs after `grace_ns`. */
int child_run(char *const argv[], bool to_stderr, int64_t grace_ns);

#endif
