/* delta.h: stores a block of bytes as its difference from a similar block, the base.
 *
 * A delta is a zstd frame (RFC 8878) whose raw dictionary is the base. It has no checksum. A wrong
 * base or a damaged delta can give wrong bytes, so the caller must check the result.
 *
 * Any thread may call these functions. Each such thread keeps its zstd contexts until it exits. */
#ifndef TALLY_BASE_DELTA_H
#define TALLY_BASE_DELTA_H

#include "base/codec.h"

#include <sys/types.h>

/* Writes the delta of `data` to `out`, and returns its size. Returns 0 if it needs more than `room`
 * bytes. The base may be empty, and the delta is then a plain compression. */
size_t delta_make(struct span data, struct span base, void *out, size_t room);
/* Reconstructs the original block in `out`, and returns its size. Returns -EBADMSG if the
 * delta is malformed, or gives more than `room` bytes. `delta` need not be trusted. `out` must not
 * overlap the base. */
ssize_t delta_apply(struct span delta, struct span base, void *out, size_t room);

#endif
