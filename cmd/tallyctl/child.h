/* child.h: runs a child process of tallyctl unattended, without a terminal or input. */
#ifndef TALLY_CMD_TALLYCTL_CHILD_H
#define TALLY_CMD_TALLYCTL_CHILD_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define CHILD_NOT_FOUND 127

struct ctl_options;

/* Runs argv in a new session with stdin from /dev/null, and returns its exit status as a shell
 * does. With --json, the child's stdout goes to stderr. If tallyctl is interrupted, the child's
 * process group gets the same signal, and SIGKILL after --timeout. After `limit_ns`, unless it is
 * 0, the group gets SIGTERM in the same way. The status is then 124, as from timeout(1). */
int child_run(const struct ctl_options *o, char *const argv[], int64_t limit_ns);
/* Returns the beginning of the output of the last child_run, as one line. It is not escaped. */
const char *child_last_output(void);

#endif
