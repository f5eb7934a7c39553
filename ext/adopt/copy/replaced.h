/* replaced.h: keeps the local edits that a pass overwrites, in the state directory. Those of
 * --force go to "replaced", and those of `--edits revert` to "reverted". This header is private to
 * the folder. */
#ifndef TALLY_EXT_ADOPT_COPY_REPLACED_H
#define TALLY_EXT_ADOPT_COPY_REPLACED_H

#include "ext/adopt/copy/plan.h"

/* The limit for files that are displaced without a command from the operator. */
#define COPY_KEPT_BYTES_MAX (INT64_C(64) << 20)

/* Durably saves p->replaced from its stored contents (content.h), and prints where. `automatic`
 * means `--edits revert` rather than --force. Returns 0 or a negative errno. */
int copy_replaced_keep(const struct copy *c, const struct copy_plan *p, bool automatic);

#endif
