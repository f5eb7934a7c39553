/* daemonize.h: moves the daemon into the background. The parent process waits until the daemon is
 * ready, or prints why the start has failed. */
#ifndef TALLY_CMD_TALLYFS_DAEMONIZE_H
#define TALLY_CMD_TALLYFS_DAEMONIZE_H

#include <stdbool.h>

struct daemonize {
	int pipe; /* The pipe to the waiting parent process, or -1 if no parent waits. */
};

/* Forks, unless `foreground` is set. Call this before any thread is created. Only the child
 * returns. After daemonize_ready, the parent calls last(ctx) and exits with 0. After
 * daemonize_failed, or if the fork fails, the parent exits with 1. */
void daemonize_start(struct daemonize *d, bool foreground, void (*last)(const void *ctx),
		     const void *ctx);
/* Returns true if the parent process still waits for the start. In the foreground it is always
 * true. */
bool daemonize_parent_waits(const struct daemonize *d);
/* Tells the parent that the daemon is ready, starts a new session, and redirects the standard
 * streams to /dev/null. Any thread may call this. */
void daemonize_ready(struct daemonize *d);
/* Prints "tallyfs: " and `line` for the user who started the daemon. The parent then exits with 1.
 * After daemonize_ready, the line is lost. */
void daemonize_failed(struct daemonize *d, const char *line);

#endif
