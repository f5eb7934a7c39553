/* plan.h: decides what a pass changes, from LOCAL, the state and SHARED. This header is private to
 * the folder. */
#ifndef TALLY_CMD_TALLYCTL_COPY_PLAN_H
#define TALLY_CMD_TALLYCTL_COPY_PLAN_H

#include "cmd/tallyctl/copy/source.h"

struct copy_plan {
	struct copy_files have;       /* What LOCAL has under each shared or remembered name. */
	struct copy_files edits;      /* The local files that differ from both `base` and SHARED. */
	struct copy_files changes;    /* What to install. */
	struct copy_files conflicts;  /* The local files that only --force may change. */
	struct copy_files in_the_way; /* The local trees whose place a shared file takes. */
	/* The lists for the journal. They have the changes, and what this machine has published. */
	struct copy_files before;
	struct copy_files after;
	bool foreign; /* True if the state comes from another cluster, node name or key. */
	bool runs;    /* True if anything is new, so that the commands must run. */
};

/* Fills a zeroed plan. Returns an enum ctl_exit, and has printed any error. */
int copy_plan_make(const struct copy *c, const struct copy_source *s, bool force,
		   struct copy_plan *p);
void copy_plan_free(struct copy_plan *p);

#endif
