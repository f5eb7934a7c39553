/* line_diff.h: finds the lines in which two texts differ. Any thread may call these functions. */
#ifndef TALLY_CMD_LIB_LINE_DIFF_H
#define TALLY_CMD_LIB_LINE_DIFF_H

#include "base/codec.h"

#include <stdbool.h>

struct diff_text {
	struct span *lines; /* Each line includes its newline, if it has one. */
	/* True for each deleted or added line. changed[count] exists, and is false. */
	bool *changed;
	int count;
};

/* The unchanged lines of both texts are the same, in the same order. */
struct line_diff {
	struct diff_text from, to;
};

/* Compares two texts of less than 256 MiB, which the result borrows. As few lines as possible count
 * as changed. The work is bounded, so more may count if thousands of lines have moved. */
struct line_diff line_diff_compare(struct span from, struct span to);
/* Appends the hunks in the format of `diff -u`, without the two lines that name the files. */
void line_diff_unified(const struct line_diff *d, struct writer *out);
void line_diff_free(struct line_diff *d);

#endif
