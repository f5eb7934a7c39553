/* setup_child.h: reaps the process that completes `tallyctl init` or `join` with --foreground. */
#ifndef TALLY_CMD_TALLYFS_SETUP_CHILD_H
#define TALLY_CMD_TALLYFS_SETUP_CHILD_H

#include <stdbool.h>
#include <sys/types.h>

/* Starts a thread that waits for the child process `pid`, unless that is 0. If the child refuses
 * the set-up, the thread sends SIGTERM to the daemon. Call it once, with that signal blocked. */
void setup_child_watch(pid_t pid);
/* Returns true if the child has refused the set-up. */
bool setup_child_refused(void);

#endif
