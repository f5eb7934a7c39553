/* mixed_actor.h: an actor is one thread of the mixed load. It runs operations and records their
 * outcomes. Private to tests/lib/mixed_*.c. */
#ifndef TALLY_TESTS_LIB_MIXED_ACTOR_H
#define TALLY_TESTS_LIB_MIXED_ACTOR_H

#include "store/client/client.h"
#include "tests/lib/lincheck.h"
#include "tests/lib/mixed_load.h"

#include <pthread.h>
#include <stdatomic.h>

/* The number of shared files of each kind. Node i never writes a file whose number modulo the node
 * count is i. */
#define MIXED_SHARED 6
#define MIXED_ACTORS_MAX 64
#define MIXED_NAME_MAX 32
#define MIXED_IDS_MAX 16384 /* The most ids in one file. */

/* Packs a file's kind, number and generation into a key for the linearizability checker. */
#define MIXED_KEY(kind, number, generation)                                                        \
	((uint64_t)(kind) << 48 | (uint64_t)(number) << 32 | (uint64_t)(generation))

/* An actor's current counter, as its readers see it. `acked` is (generation << 32 | value) of the
 * last acknowledged write, or 0 if this generation has none. */
struct mixed_counter {
	_Atomic uint64_t acked;
};

struct mixed_unique {
	uint64_t id;
	bool acked;
};

struct actor {
	struct mixed_load *load;
	int number;
	int node;
	/* True if this actor writes the w, x and y files. Only one thread per node does, because a
	 * machine sees its own writes before their writeback. */
	bool exclusive;
	pthread_t thread;
	/* The round's directory on the node's mount. Unlike a path, a descriptor never leads to the
	 * directory underneath a dead mount. */
	int dir_fd;
	uint32_t random;
	uint64_t last_id;

	struct lin_op *ops;
	uint32_t ops_count, ops_capacity;
	struct mixed_unique *uniques;
	uint32_t uniques_count, uniques_capacity;
	uint32_t generation; /* The generation of this actor's counter file. */
	uint64_t counted;    /* The last acknowledged id in that file, or 0. */
	uint64_t published;  /* The last of these ids that is known to be published, or 0. */

	struct client *client; /* A client of the node's local endpoint. */
	unsigned boot;
	uint64_t serial_revision;

	_Atomic uint64_t writes, reads;
	uint64_t serial_reads, unknown, failed, stale, serial_broken;
	_Atomic int64_t acknowledged_ns; /* The time of the last acknowledgment. */
	int64_t longest_gap_ns;
	char first[512];
};

struct mixed_load {
	struct cluster *cluster;
	struct mixed_config config;
	int round;
	int count;
	struct actor *actors;
	struct mixed_counter counters[MIXED_ACTORS_MAX];
	atomic_uint boots[CLUSTER_NODES_MAX];
	atomic_uint writing_nodes; /* With config.bursts, one bit for each node that may write. */
	atomic_bool stop;
	_Atomic int64_t acknowledged_ns; /* The time of the last acknowledgment to any actor. */
	_Atomic int64_t longest_gap_ns;
	int64_t begin_ns;
};

void *actor_run(void *ctx);
/* Records the actor's first violation, and ignores later ones. */
void actor_complains(struct actor *a, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Reads a file with one id per line into ids[MIXED_IDS_MAX], and returns the count. Errors are
 * -EBADMSG for any other content, -EFBIG, or the negative errno of open or read. */
int mixed_read(int dir_fd, const char *name, uint64_t *ids);

#endif
