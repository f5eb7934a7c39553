/* mirror.h: keeps a local store equal to some paths of a cluster, from outside Raft.
 *
 * A thread of the mirror follows one upstream at a time, and is the only writer of files. The owner
 * lends a second thread for read barriers, so that a slow disk or a long download delays none of
 * their timeouts. Any thread may call the other functions. Times are monotonic. */
#ifndef TALLY_STORE_MIRRORING_MIRROR_MIRROR_H
#define TALLY_STORE_MIRRORING_MIRROR_MIRROR_H

#include "base/error.h"
#include "store/mirroring/feed/keyring.h"
#include "store/mirroring/feed/message.h"
#include "store/mirroring/mirror/observer.h"

/* None of these callbacks may block. They run on the `follow` thread, or within
 * mirror_run_barrier. */
struct mirror_events {
	void *ctx;
	/* The store's revision has grown. */
	void (*applied)(void *ctx);
	/* The reads up to this id have passed their barrier. The store does not change during the
	 * call. */
	void (*confirmed)(void *ctx, uint64_t read_id);
	/* The owner must call mirror_run_barrier again soon. */
	void (*wake)(void *ctx);
	/* A new store is in DATA, but can't replace the open one, because the revision does not
	 * grow. The mirror has stopped following. The owner closes it, and opens it again. */
	void (*restart)(void *ctx);
};

struct mirror;

/* Locks DATA, opens the store, and applies the journal. It does not wait for any upstream. `config`
 * is borrowed until mirror_close, and has `mirror` and `keyring` set. On failure, returns a
 * negative errno and writes one line to `why`. */
int mirror_open(const struct store_config *config, const struct mirror_events *events,
		struct mirror **out, struct error *why);
/* Starts the `follow` thread. Returns 0 or a negative errno. */
int mirror_start(struct mirror *m);
/* Ends the `follow` thread. Does nothing for NULL, or if the thread does not run. */
void mirror_stop(struct mirror *m);
/* Stops the mirror, which may be NULL, and closes its store. All records must have been
 * released. */
void mirror_close(struct mirror *m);
struct mvcc *mirror_mvcc(struct mirror *m);
/* Announces all later changes to `observer`, which is borrowed until mirror_stop. No change is
 * under way when the call returns, unless it was announced. */
void mirror_observe(struct mirror *m, const struct mirror_observer *observer);

/* Makes the mirror replace its copy by that of the next upstream that answers, whatever cluster and
 * history that has. The reset is abandoned if no upstream answers within `wait_ms`. */
void mirror_reset(struct mirror *m, uint32_t wait_ms);

/* Works on the barrier for all reads up to `read_id`, which have begun before this call. 0 means
 * that no read waits. Returns once `wake_fd` is readable, or `until_ns` has come, or earlier. Only
 * one thread may call it. */
void mirror_run_barrier(struct mirror *m, uint64_t read_id, int wake_fd, int64_t until_ns);

/* Returns true if the store holds a whole copy of the key's paths, or has done so in this run. */
bool mirror_complete(struct mirror *m);

struct mirror_status {
	uint64_t id;
	char name[STORE_NAME_MAX];
	char label[LABEL_BYTES];
	struct mirror_paths paths;        /* The paths that the store holds. */
	char upstream[STORE_ADDRESS_MAX]; /* The upstream that is being followed, or "none". */
	char health[STORE_HEALTH_BYTES];  /* The text "ok", or a description of the problem. */
	/* True if other mirrors may copy from this store. It is false before the first copy, and
	 * during a repair. */
	bool may_feed;
	bool cut_off; /* Every upstream has failed since the last good answer. */
	/* The monotonic time at which the store last had every completed write to its paths. The
	 * value may be negative. */
	int64_t current_ns;
	uint64_t received_bytes; /* These four fields count since the daemon has started. */
	uint64_t jumps;
	uint64_t checks;
	uint64_t repairs;
};
void mirror_status(struct mirror *m, struct mirror_status *out);

#endif
