/* foreground.h: what tallyctl and the daemon share for a node that runs in the foreground. */
#ifndef TALLY_CMD_LIB_FOREGROUND_H
#define TALLY_CMD_LIB_FOREGROUND_H

#include <stdbool.h>

/* `tallyctl init` and `join` give the daemon this mount option when they become the daemon. Its
 * value is the child process that completes the set-up. */
#define SETUP_PID_OPTION "x-setup-pid"

/* Waits up to 30 seconds until the node's own HOST:PORT resolves, because a container can start
 * before its name is published. Reports the wait on stderr. Returns false as soon as `cancelled`
 * returns true. A timeout returns true, like success. */
bool foreground_await_name(const char *address, bool (*cancelled)(void *ctx), void *ctx);

#endif
