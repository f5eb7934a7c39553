/* summary.h: turns the changes that `tallyctl log` receives into rows. A small save gets one row
 * per path. A large one gets a single row, so that it does not bury the rest of the history. A
 * function that returns an int returns the status of `row`. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_SUMMARY_H
#define TALLY_CMD_TALLYCTL_HISTORY_SUMMARY_H

#include "store/history/change.h"

/* A save of up to this many paths fits on a screen, and is listed in full. */
#define SUMMARY_LISTED_MAX 20u

/* The caller sets the first two fields, and zeroes the rest. */
struct summary {
	/* Receives each row, and returns an enum ctl_exit. If `paths` is above 1, `c` has their
	 * common directory and all of their aspects. */
	int (*row)(void *ctx, const struct name_change *c, uint64_t paths);
	void *ctx;
	uint64_t paths;                           /* The number of paths in the current save. */
	struct writer listed[SUMMARY_LISTED_MAX]; /* Its first changes, encoded. */
	struct name_change whole; /* Its single row. The key points into listed[0]. */
};

/* Adds the next change of a listing. If it begins another save, flushes the current one. */
int summary_add(struct summary *s, const struct name_change *c);
/* Passes the rows of the current save, if there is one, to `row`. */
int summary_flush(struct summary *s);
void summary_free(struct summary *s);

#endif
