/* plan.h: decides what a pass changes, from the local files, the state and the shared files. This
 * header is private to the folder. */
#ifndef TALLY_CMD_TALLYCTL_COPY_PLAN_H
#define TALLY_CMD_TALLYCTL_COPY_PLAN_H

#include "cmd/tallyctl/copy/source.h"

struct copy_plan {
	struct copy_files have;       /* The local file at each local, shared or remembered path. */
	struct copy_files edits;      /* The local edits that the pass leaves in place. */
	struct copy_files changes;    /* What to install. */
	struct copy_files conflicts;  /* The local files that hold the revision back. */
	struct copy_files replaced;   /* The local edits that are overwritten by force. */
	struct copy_files in_the_way; /* The local trees whose place a shared file takes. */
	/* The lists for the journal. They have the changes, and what this machine has published. */
	struct copy_files before;
	struct copy_files after;
	bool runs; /* True if anything is new, so that the commands must run. */
};

/* Fills a plan whose `have` comes from copy_source_compare, and is otherwise zeroed. The shared
 * files win at and below the path `force`, unless it is NULL. Returns 0 or a negative errno. */
int copy_plan_make(const struct copy *c, const struct copy_source *s, const char *force,
		   struct copy_plan *p, struct error *why);
void copy_plan_free(struct copy_plan *p);

#endif
