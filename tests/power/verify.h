/* verify.h: starts a node on a disk image, in this process, and checks its content. */
#ifndef TALLY_TESTS_POWER_VERIFY_H
#define TALLY_TESTS_POWER_VERIFY_H

#include "base/error.h"
#include "tests/power/disk.h"
#include "tests/power/load.h"

struct mirror_load;

/* The progress of each worker at one point of the journal. */
struct progress {
	const struct load *load;
	uint32_t begun[LOAD_WORKERS_MAX];
	uint32_t done[LOAD_WORKERS_MAX];
	struct load_state states[LOAD_WORKERS_MAX]; /* The files after the completed operations. */
	const char *data;                           /* The image that verify_image is checking. */
	/* For a mirror, these two fields take the place of all others. */
	const struct mirror_load *mirror;
	uint64_t seen; /* The last revision that a reader has seen, or 0. */
};

void progress_feed(struct progress *p, const struct event *e);

/* Returns false, with one line in `why`, if the node fails to start on `data`. The same applies if
 * the node has lost a completed operation, or shows data that was never written. Only the
 * versions that a worker has erased may be missing from its history.
 *
 * A mirror must start without its upstream, and show the files of one revision. No change that a
 * reader has seen may be missing. It must then catch up with the member, which must be running. */
bool verify_image(struct progress *p, const char *data, struct error *why);
/* Returns true if the LMDB file in `data` has the first bytes of this save, even in a free page. */
bool verify_file_has(const char *data, const struct load_file *f);

#endif
