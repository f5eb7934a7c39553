/* tee.h: passes on what a child process prints, and keeps its beginning. */
#ifndef TALLY_CMD_TALLYCTL_TEE_H
#define TALLY_CMD_TALLYCTL_TEE_H

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>

/* In each array, the first element is for stdout, and the second for stderr. */
struct tee {
	int child[2]; /* The descriptors that the child must write to. */
	int to[2];
	struct pollfd pipes[2];
	char text[256]; /* The beginning of the output, as one line. */
	size_t size;
	bool mid_line; /* The output so far does not end with a newline. */
};

/* Creates pipes to relay stdout to `output`, and stderr. If that fails, the child writes
 * directly. */
void tee_open(struct tee *t, int output);
/* Waits at most `ms` milliseconds for output, and passes it on. The wait also ends once `wake_fd`
 * is readable, which may be -1. */
void tee_pass(struct tee *t, int wake_fd, int ms);
/* Forwards the rest and closes the pipes, after the child exits. Its daemons can still print. */
void tee_close(struct tee *t);

#endif
