/* adopt.h: the part of `tallyctl adopt` that `join` uses. */
#ifndef TALLY_EXT_ADOPT_ADOPT_H
#define TALLY_EXT_ADOPT_ADOPT_H

#include "ext/adopt/copy/options.h"

/* Adopts a copy with the options `shown`, which are from its definition, and which root has agreed
 * to. Imports nothing, and moves local files that differ to replaced/. `join` is that command's
 * context. Returns an enum ctl_exit, and has printed any error. */
int adopt_as_shown(struct ctl *join, const struct copy_options *shown);

#endif
