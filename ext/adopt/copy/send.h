/* send.h: publishes the local edits of a copy. */
#ifndef TALLY_EXT_ADOPT_COPY_SEND_H
#define TALLY_EXT_ADOPT_COPY_SEND_H

#include "ext/adopt/copy/state.h"
#include "cmd/tallyctl/tree/publish.h"

/* The struct points into itself, so it must not be copied. */
struct copy_send {
	/* The caller sets these fields, and zeroes the others. */
	/* Only edits at or below these paths are sent. An empty list means all. */
	struct copy_files below;
	bool import;     /* Send the PATHs that the cluster lacks, and leave the state alone. */
	bool unattended; /* Ask no question, and ignore --yes. */
	json_t *list;    /* If it is not NULL, the files go into this array and not to stdout. */

	size_t count;            /* The number of files that were, or would be, sent. */
	struct published result; /* Its path is `key`. */
	char key[COPY_KEY_BYTES];
	char message[490]; /* The reason for a refusal, or an empty string. */
	bool test_failed;  /* True if that reason is the test of the copy. */
	struct sending
		*sending; /* It is private, and exists from copy_send_test to copy_send_end. */
};

/* Lists and tests the edits of a locked copy, and sends them as one revision. It honours --force,
 * --dry-run and --confirm. Prints any error but no result, and returns an enum ctl_exit. */
int copy_send(struct ctl *ctl, struct copy *c, struct copy_send *request);

/* These are the steps of copy_send, so that several copies can all be tested before any commits.
 * The copy stays locked throughout. Always call copy_send_end after copy_send_test. */
int copy_send_test(struct ctl *ctl, struct copy *c, struct copy_send *request);
int copy_send_commit(struct copy_send *request);
void copy_send_end(struct copy_send *request);

#endif
