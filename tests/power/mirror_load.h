/* mirror_load.h: the workload that a recorded mirror follows, and what must survive of it.
 *
 * The test changes a few files on a member, and notes their checksum at each revision. A reader on
 * the mirror marks in the journal each revision that it sees. */
#ifndef TALLY_TESTS_POWER_MIRROR_LOAD_H
#define TALLY_TESTS_POWER_MIRROR_LOAD_H

#include "tests/lib/cluster.h"

#include <pthread.h>
#include <stdatomic.h>

#define MIRROR_LOAD_REVISIONS_MAX 4096u
/* The mirror's key opens this directory, which has all files of the workload. */
#define MIRROR_LOAD_PATH "web"

/* Node 0 of the cluster is the member, and node 1 is the mirror. */
struct mirror_load {
	struct cluster *cluster;
	const char *key_file;
	int log_fd; /* The file descriptor of the journal. */
	uint32_t steps;
	uint64_t revision; /* The member's revision after the last step. */
	uint32_t checksums[MIRROR_LOAD_REVISIONS_MAX];

	pthread_t reader;
	atomic_bool reads; /* True while the reader must go on. */
};

enum load_pace { WITHOUT_WAITING, AWAIT_MIRROR_AFTER_EACH };
/* Makes `count` more changes on the member. */
void mirror_load_run(struct mirror_load *l, uint32_t count, enum load_pace pace);
/* Makes one change on the member, with a shell script that runs in its mount. */
void mirror_load_change(struct mirror_load *l, const char *script);
/* The reader runs between these two calls. The second does nothing if no reader runs. */
void mirror_load_start_reader(struct mirror_load *l);
void mirror_load_end_reader(struct mirror_load *l);

/* Computes the checksum of the workload's files. `load` returns the malloc'ed content of a key, or
 * NULL if it can't be read. */
uint32_t mirror_load_checksum(void *(*load)(void *ctx, const char *key, size_t *size), void *ctx);

#endif
