/* unconfirmed.h: finds the files of a copy that the cluster has rolled back, because a `publish
 * --confirm` was not confirmed. This header is private to the folder. */
#ifndef TALLY_EXT_ADOPT_COPY_UNCONFIRMED_H
#define TALLY_EXT_ADOPT_COPY_UNCONFIRMED_H

#include "ext/adopt/copy/source.h"

/* Finds the newest such rollback that has changed some of `changes` since the cluster last had
 * their version in c->base. Lists them in the empty `out`, as it has left them, and returns its
 * revision, or the end of a cut that covers it. Returns 0 if the history has none, or after an
 * error, which it prints. `s` must have the copy's origin. */
uint64_t copy_find_undone(struct ctl *ctl, const struct copy *c, const struct copy_source *s,
			  const struct copy_files *changes, struct copy_files *out);

#endif
