/* feed_store.h: a member's store with a short history, for the fuzz targets of the feed.
 *
 * Files cross the border of the mirror's paths in both directions. Each name and each byte that the
 * mirror must not learn contains FEED_STORE_HIDDEN. */
#ifndef TALLY_TESTS_FUZZ_FEED_STORE_H
#define TALLY_TESTS_FUZZ_FEED_STORE_H

#include "ext/mirror/feed/message.h"
#include "store/command/paths.h"

#define FEED_STORE_HIDDEN "HIDDEN"
/* Older revisions are compacted. fuzz_mirror.c begins with a copy of this revision. */
#define FEED_STORE_FIRST 8u

/* The first byte of each step in an input of fuzz_feed.c. */
enum feed_step {
	FEED_STEP_REQUEST, /* The step's bytes are encrypted with a valid key, and sent. */
	FEED_STEP_RAW,     /* The step's bytes are sent as they are. */
	FEED_STEP_BARRIER, /* The barrier ends, with an error unless the step has no bytes. */
	FEED_STEP_WAIT,    /* A tenth of a second passes for each byte of the step. */
	FEED_STEPS
};

/* The first byte of each step in an input of fuzz_mirror.c. It names the request that the step's
 * bytes answer. */
enum mirror_step {
	MIRROR_STEP_FOLLOW,
	MIRROR_STEP_JUMP,
	MIRROR_STEP_COPY,
	MIRROR_STEP_CHECK,
	MIRROR_STEPS
};

/* Builds the store in the temporary directory. The caller may close it with mvcc_close. */
struct mvcc *feed_store_open(void);
struct mirror_paths feed_store_paths(void);
struct feed_position feed_store_position(struct mvcc *m, uint64_t revision);

#endif
