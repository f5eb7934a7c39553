/* plan.h: decides what a pass changes, from the local files, the state and the shared files. This
 * header is private to the folder. */
#ifndef TALLY_EXT_ADOPT_COPY_PLAN_H
#define TALLY_EXT_ADOPT_COPY_PLAN_H

#include "ext/adopt/copy/source.h"

struct copy_plan {
	/* The caller sets these five fields, may set `runs`, and zeroes the others. */
	const struct copy_files *force;  /* The shared files win at and below these, if any. */
	const struct copy_files *undone; /* They also win for just these (unconfirmed.h), if any. */
	bool keeps_edits; /* True to leave the edits of files that the cluster has not changed. */
	bool limits_kept; /* True to displace no more than 64 MiB of files that are not shared. */
	/* The local files from copy_source_compare. The plan adds each missing one. */
	struct copy_files have;

	struct copy_files edits;      /* The local edits that the pass leaves in place. */
	struct copy_files changes;    /* What to install. */
	struct copy_files conflicts;  /* The local files that hold the revision back. */
	struct copy_files replaced;   /* The local edits that are overwritten by force. */
	struct copy_files in_the_way; /* The local trees whose place a shared file takes. */
	/* The lists for the journal. They have the changes, and each shared file that is already
	 * here but has not been loaded, such as what this machine has published. */
	struct copy_files before;
	struct copy_files after;
	bool runs; /* True if anything is new, so that the commands must run. */
};

/* Fills the plan. Returns 0 or a negative errno. */
int copy_plan_make(const struct copy *c, const struct copy_source *s, struct copy_plan *p,
		   struct error *why);
/* Reduces a plan with conflicts to its forced changes. Returns false if there are none, or if they
 * depend on the others. */
bool copy_plan_keep_forced(struct copy_plan *p);
void copy_plan_free(struct copy_plan *p);

#endif
