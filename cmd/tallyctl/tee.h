/* tee.h: passes on what a child process prints, and keeps its beginning. */
#ifndef TALLY_CMD_TALLYCTL_TEE_H
#define TALLY_CMD_TALLYCTL_TEE_H

#include <poll.h>
#include <stddef.h>

/* In each array, the first element is for stdout, and the second for stderr. */
struct tee {
	int child[2]; /* The descriptors that the child must write to. */
	int to[2];
	struct pollfd pipes[2];
	char text[256]; /* The beginning of the output, as one line. */
	size_t size;
};

/* The child's stdout will go to `output`. If no pipe can be made, it goes there directly. */
void tee_open(struct tee *t, int output);
/* Waits at most `ms` milliseconds for output, and passes it on. */
void tee_pass(struct tee *t, int ms);
/* Passes on the rest, after the child has exited. Its background processes can still print. */
void tee_close(struct tee *t);

#endif
