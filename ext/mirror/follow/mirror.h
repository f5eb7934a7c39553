/* mirror.h: keeps a local store in sync with selected paths of a cluster, without joining Raft.
 *
 * The mirror's `follow` thread fetches changes from one upstream (a member or another mirror) at a
 * time, and is the only writer of files. The caller provides a second thread for read barriers, so
 * that they time out punctually even during a slow write or a long download. Any thread may call
 * the other functions. Times are monotonic. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_MIRROR_H
#define TALLY_EXT_MIRROR_FOLLOW_MIRROR_H

#include "base/error.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/feed/message.h"
#include "store/observer.h"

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
	/* A new store is in DATA, but can't replace the open one, because the mount notices only
	 * higher revisions. The mirror has stopped following. The owner must close and reopen
	 * it. */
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
/* Stops the `follow` thread. Does nothing for NULL, or if the thread does not run. */
void mirror_stop(struct mirror *m);
/* Stops the mirror, which may be NULL, and closes its store. All records must have been
 * released. */
void mirror_close(struct mirror *m);
struct mvcc *mirror_mvcc(struct mirror *m);
/* Announces all later changes to `observer`, which is borrowed until mirror_stop. Any change that
 * is in progress when this returns has been announced. */
void mirror_observe(struct mirror *m, const struct mirror_observer *observer);

/* Makes the mirror refetch its whole store from the next upstream that answers, even if that
 * belongs to another cluster or has a different history. The reset is abandoned if no upstream
 * answers within `wait_ms`. */
void mirror_reset(struct mirror *m, uint32_t wait_ms);

/* Advances the read barrier for all reads up to `read_id`, which must have begun before this call.
 * Pass 0 if no read is waiting. Blocks at most until `wake_fd` is readable or `until_ns` is
 * reached. Only one thread may call it. */
void mirror_run_barrier(struct mirror *m, uint64_t read_id, int wake_fd, int64_t until_ns);

/* Returns true if the store holds all paths that the mirror's secret grants, or has done so since
 * mirror_open. */
bool mirror_complete(struct mirror *m);

struct mirror_status {
	uint64_t id;
	char name[STORE_NAME_MAX];
	char label[LABEL_BYTES];
	struct mirror_paths paths;        /* The paths that the store holds. */
	char upstream[STORE_ADDRESS_MAX]; /* The upstream that is being followed, or "none". */
	char health[STORE_HEALTH_BYTES];  /* The text "ok", or a description of the problem. */
	enum health_code health_code;
	/* True if this mirror may serve as an upstream. It is false before the initial sync, and
	 * during a repair. */
	bool may_feed;
	bool cut_off; /* Every upstream has failed since the last good answer. */
	/* The monotonic time at which the store last had every completed write to its paths. The
	 * value may be negative. */
	int64_t current_ns;
	uint64_t received_bytes; /* These four count from the start of the daemon. */
	uint64_t jumps;
	uint64_t checks;
	uint64_t repairs;
};
void mirror_status(struct mirror *m, struct mirror_status *out);

#endif
