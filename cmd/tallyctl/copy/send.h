/* send.h: publishes the local edits of a copy. */
#ifndef TALLY_CMD_TALLYCTL_COPY_SEND_H
#define TALLY_CMD_TALLYCTL_COPY_SEND_H

#include "cmd/tallyctl/copy/state.h"
#include "cmd/tallyctl/tree/publish.h"

/* The struct points into itself, so it must not be copied. */
struct copy_send {
	/* The caller sets these fields, and zeroes the others. */
	const char *below; /* Only edits at or below this path are sent. NULL means all. */
	bool import;       /* Send the PATHs that the cluster lacks, and leave the state alone. */
	bool unattended;   /* Ask no question, and ignore --yes. */
	json_t *list;      /* If it is not NULL, the files go into this array and not to stdout. */

	size_t count;            /* The number of files that were, or would be, sent. */
	struct published result; /* Its path is `key`. */
	char key[COPY_KEY_BYTES];
	char message[490]; /* The reason for a refusal, or an empty string. */
	bool test_failed;  /* True if that reason is the test of the copy. */
};

/* Lists and tests the edits of a locked copy, and sends them as one revision. It honours --force,
 * --dry-run and --confirm. Prints any error but no result, and returns an enum ctl_exit. */
int copy_send(struct ctl *ctl, struct copy *c, struct copy_send *request);

#endif
