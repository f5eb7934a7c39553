/* internal.h: the fields of struct mirror, and the functions that the files of
 * ext/mirror/follow share.
 *
 * Take `writing` before `lock`. No thread waits for the disk or the network while holding
 * `lock`. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_INTERNAL_H
#define TALLY_EXT_MIRROR_FOLLOW_INTERNAL_H

#include "base/host_port.h"
#include "ext/mirror/follow/identity.h"
#include "ext/mirror/follow/journal.h"
#include "ext/mirror/follow/mirror.h"
#include "ext/mirror/follow/upstream.h"

#include <pthread.h>
#include <stdatomic.h>

#define MS INT64_C(1000000)

/* Describes what a mirror's store holds. Each jump writes it into the new store's metadata. */
struct copy_note {
	bool exists;
	struct mirror_paths paths;
	int64_t repaired_ns; /* The wall-clock time of the repair that has built the store, or 0. */
};

/* The upstream from which the mirror is following changes. Read barriers and reports go to the same
 * upstream. */
struct route {
	uint64_t serial; /* This number changes with each new connection. It is 0 without one. */
	char address[HOST_PORT_NUMERIC_BYTES];
	bool second_secret;
	uint64_t birth;
};

/* A read barrier that the upstream has answered. Its reads wait until the store has the revision
 * `needs`. */
struct target {
	uint64_t read_id; /* The id of the last of these reads, or 0 if there is no target. */
	uint64_t needs;
	struct feed_position position;
	int64_t set_ns;
};

/* The state of mirror_run_barrier. Only the thread that calls it uses these fields. */
struct barrier_state {
	struct upstream upstream;
	struct route route; /* The route to which `upstream` is connected. */
	uint64_t asked_id;  /* The read id of the request that is under way, or 0. */
	/* True if the request under way uses a connection that was already open. */
	bool reused;
};

struct mirror {
	const struct store_config *config;
	struct mirror_events events;
	struct mirror_identity identity;
	int lock_fd;
	struct mvcc *mvcc;
	_Atomic uint64_t sequence;
	atomic_bool complete;

	/* The `follow` thread, and the fields that only this thread uses once it runs. */
	pthread_t thread;
	bool runs;
	atomic_bool stopping;
	int wake_fd;
	struct journal journal;
	struct copy_note note;
	struct labels labels;
	int64_t held_until_ns; /* No file changes before this time (config->mirror_hold_ns). */

	struct barrier_state barrier;
	const struct mirror_observer *observer; /* `writing` guards this pointer. It may be NULL. */

	pthread_mutex_t writing; /* The thread that changes the store holds this mutex. */
	pthread_mutex_t lock;    /* This mutex guards the fields below. */
	struct mirror_status status;
	struct route route;
	/* The route.serial of the last connection whose upstream has failed a read barrier. */
	uint64_t failed_serial;
	struct target target;
	uint64_t confirmed_id; /* All reads up to this id have passed their barrier. */
	/* If a reset was requested, the deadline for an upstream to answer. Otherwise 0. */
	int64_t reset_ns;
};

/* Wakes the `follow` thread. */
void mirror_wake_subscriber(struct mirror *m);
/* Returns a request with the mirror's identity and current revision. `birth` tells the cluster from
 * a recreated one. By default, labels_version is too high for the upstream to send its labels. */
struct feed_request mirror_request(struct mirror *m, uint8_t type, uint64_t birth);
/* Returns true if the mirror's current secret grants these paths. Call it after each answer: SIGHUP
 * may have replaced the secret since the request, and the answer covers only the old secret's
 * paths. */
bool mirror_secret_has_paths(struct mirror *m, const struct mirror_paths *paths);
/* Stores the note and the table of labels in a store, and flushes it. The caller must be that
 * store's only writer. */
int mirror_write_meta(struct mvcc *store, const struct copy_note *note,
		      const struct labels *labels);

/* The main function of the `follow` thread (follow.c). */
void *follow_run(void *mirror);

/* Returns true if reads wait for a revision that the store does not have yet (barrier.c). */
bool barrier_waits(struct mirror *m);
/* Completes the barrier of the waiting reads if the store has reached their revision. Call it after
 * each release of `writing`. */
void barrier_settle(struct mirror *m);

#endif
