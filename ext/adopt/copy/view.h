/* view.h: shows new files at their real paths to a test, and to no other process. This header is
 * private to the folder. */
#ifndef TALLY_EXT_ADOPT_COPY_VIEW_H
#define TALLY_EXT_ADOPT_COPY_VIEW_H

#include "ext/adopt/copy/state.h"

/* Calls `test` on a thread that sees the copy with `changes`, and returns its result. The children
 * of that thread see the same. If no view can be made, sets `no_view` and returns true. */
bool copy_view_test(const struct copy *c, const struct copy_files *changes, bool (*test)(void *ctx),
		    void *ctx, struct error *no_view);

#endif
