/* diff.h: shows the local edits of a copy. */
#ifndef TALLY_EXT_ADOPT_COPY_DIFF_H
#define TALLY_EXT_ADOPT_COPY_DIFF_H

#include "cmd/tallyctl/ext.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/files.h"

/* Runs `tallyctl diff` without arguments, and without a node. Returns an exit status. */
int copy_diff_all(struct ctl *ctl, const struct copy_list *all);
/* Counts the unpublished edits of a copy at or below a path. One that has had no good pass has
 * none. It may wait for the copy's lock, so the caller must not hold that. Returns an exit status,
 * and has printed any error. */
int copy_count_edits(const char *id, const char *below, size_t *out);
/* Prints the line of `tallyctl diff` for a change of one file. With a `list`, it appends the change
 * to that JSON array instead. `from` may be NULL. */
void copy_diff_name(const struct copy_file *from, const struct copy_file *to, json_t *list);

#endif
