/* pass.h: compares LOCAL with SHARED, and tests, installs and loads what is new. All functions take
 * a copy from copy_open, and print what they do. */
#ifndef TALLY_CMD_TALLYCTL_COPY_PASS_H
#define TALLY_CMD_TALLYCTL_COPY_PASS_H

#include "cmd/tallyctl/copy/state.h"

enum copy_outcome {
	COPY_OK,       /* LOCAL has the revision. */
	COPY_DRIFT,    /* LOCAL has the revision, except for local edits. */
	COPY_PENDING,  /* With `only_look`: there is something to install or to load. */
	COPY_CONFLICT, /* A local edit holds back the revision. */
	COPY_REFUSED,  /* SHARED or LOCAL is missing or unfit. Nothing has run. */
	COPY_FAILED,   /* The install or a command has failed. */
	COPY_UNREAD    /* The node has not delivered SHARED. */
};

struct copy_pass {
	/* The caller sets these fields, and zeroes the others. */
	bool force;
	bool unasked;      /* Do not install files again that have failed their verification. */
	bool only_look;    /* Only find the outcome. Name no files, and install nothing. */
	uint64_t revision; /* The revision to install, or 0 for the newest. The pass fills it in. */

	enum copy_outcome outcome;
	bool final;        /* True if the failure must not be retried unasked. */
	size_t installed;  /* The number of names that have changed in LOCAL. */
	char message[512]; /* The reason for the outcome, or the failed command's output. */
};

/* Makes one pass with c->options, and saves the state after a success. It begins with
 * copy_recover. Returns an enum ctl_exit. */
int copy_pass(struct ctl *ctl, struct copy *c, struct copy_pass *p);
/* Brings the last good files back if an install did not finish. It needs no node. Returns an enum
 * ctl_exit. */
int copy_recover(const struct ctl_options *o, struct copy *c);
/* Works like copy_recover, but leaves COMMAND to the next pass. Early in the boot, it could wait
 * for a service. */
int copy_repair(const struct copy *c);
/* Runs the copy's test on LOCAL as it is. Returns true if it passes, or if there is none. */
bool copy_test(const struct ctl_options *o, const struct copy *c);
/* Records and saves that `edits` are now in the cluster. An item with mode 0 is a deletion.
 * `origin` is that of the copy_source. After the first import, the next pass runs nothing. Returns
 * an enum ctl_exit. */
int copy_note_sent(struct copy *c, const struct copy_files *edits, uint64_t origin);

#endif
