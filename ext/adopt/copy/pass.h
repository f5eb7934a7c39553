/* pass.h: compares the local files with the shared ones, and tests, installs and loads what is new.
 * All functions take a locked copy, and print what they do. */
#ifndef TALLY_EXT_ADOPT_COPY_PASS_H
#define TALLY_EXT_ADOPT_COPY_PASS_H

#include "ext/adopt/copy/state.h"

enum copy_outcome {
	COPY_OK,       /* The local files have the revision. */
	COPY_DRIFT,    /* They have the revision, except for local edits. */
	COPY_PENDING,  /* With PASS_LOOK: there is something to test, install or load. */
	COPY_CONFLICT, /* A local edit holds back the revision. */
	COPY_REFUSED,  /* A shared or local file is missing or unfit. Nothing has run. */
	COPY_FAILED,   /* The install or a command has failed. */
	COPY_UNREAD    /* The node has not delivered the shared files. */
};

/* Returns true if the local files have the revision, apart from any local edits. */
static inline bool copy_is_up_to_date(enum copy_outcome outcome)
{
	return outcome == COPY_OK || outcome == COPY_DRIFT;
}

enum copy_pass_mode {
	PASS_UPDATE,
	PASS_LOOK,  /* Stop with COPY_PENDING before any command or install. */
	PASS_REVERT /* Return to the last good files, or just those of `force`, without a node. */
};

/* The steps of a pass. STEP_INSTALL includes the tests. */
enum copy_step { STEP_INSTALL, STEP_LOAD, STEP_VERIFY, STEP_RECONNECT, STEP_COMMIT };

struct copy_pass {
	/* The caller sets these fields, and zeroes the others. */
	enum copy_pass_mode mode;
	const struct copy_files *force; /* The shared files win at and below these, if any. */
	/* With `--edits revert`, leave local edits alone unless the shared files have changed. */
	bool keeps_edits;
	bool skips_rejected; /* Do not try files again that were rejected (state.h). */
	bool quiet;          /* Do not print the outcome. */
	uint64_t revision; /* The revision to install, or 0 for the newest. The pass fills it in. */

	enum copy_outcome outcome;
	enum copy_retry retry; /* When the service tries again after a failure. */
	bool overwrites;       /* True if the pass has tried to overwrite local edits. */
	bool has_changes;      /* False if the shared files are known to be the last good ones. */
	bool has_edits;        /* True if there may be local edits to publish automatically. */
	bool defies_force; /* True if a forced edit stays, because it is too large to back up. */
	size_t installed;  /* The number of local files that have changed. */
	char message[512]; /* The reason for the outcome, or the failed command's output. */
};

/* Makes one pass, and saves the state after a success. It begins with copy_recover. Returns an enum
 * ctl_exit. */
int copy_pass(struct ctl *ctl, struct copy *c, struct copy_pass *p);
/* Predicts copy_pass for a copy from copy_read. It writes nothing, and runs no command. */
int copy_preview(struct ctl *ctl, struct copy *c, struct copy_pass *p);
/* Restores and loads the last good files if an install did not finish. It needs no node. Returns an
 * enum ctl_exit. */
int copy_recover(const struct ctl_options *o, struct copy *c);
/* Works like copy_recover, but leaves the commands to the next pass, because early in the boot they
 * could wait for a service. It also works if the options have a problem. */
int copy_repair(const struct copy *c);

#endif
