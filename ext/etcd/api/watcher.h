/* watcher.h: sends the events of one watcher. Private to ext/etcd/api/.
 *
 * A watcher is a range of keys and the next revision to send. It has no queue, so a client that
 * does not read costs no memory, and catches up from the store later. */
#ifndef TALLY_EXT_ETCD_API_WATCHER_H
#define TALLY_EXT_ETCD_API_WATCHER_H

#include "ext/etcd/api/methods.h"
#include "ext/etcd/keys/events.h"

struct etcd_watcher {
	int64_t id;
	uint64_t next;
	struct kv_range range; /* The range points into `keys`. */
	bool prev_kv;
	bool no_puts;
	bool no_deletions;
	bool progress_notify;
	bool fragment; /* True if the client accepts a response in several messages. */
	/* True while a watcher that started at a past revision has not reached the current one. */
	bool catching_up;
	bool active; /* True if events were sent since the last periodic progress notification. */
	bool wide;   /* True if the range has proved too large to catch up from the index. */
	char keys[];
};

/* A round is one pass that serves each watcher once. It reads at most this many batches of events.
 * Its watchers share the batches, and the encoding of each event. */
#define WATCH_ROUND_BATCHES 4u
/* A watcher that lags far gets a batch with only its range. The last few are shared too. */
#define WATCH_ROUND_RANGES 8u
struct watch_round {
	struct kv_space space;
	uint64_t revision; /* The store's revision at the start of the round. */
	struct etcd_service *service;
	/* The auth_view.version at the start of the round. No event of the round is newer. */
	uint64_t auth_version;
	struct watch_round_batch {
		struct kv_batch batch;
		/* Each event's encodings without and with prev_kv, made on demand. */
		struct writer (*encoded)[2];
	} batches[WATCH_ROUND_BATCHES];
	uint32_t batches_count;
	struct watch_round_range {
		struct watch_round_batch b;
		struct writer key, end;
		bool wide; /* True if the range was too large, so that there is no batch. */
	} ranges[WATCH_ROUND_RANGES];
	size_t ranges_count; /* The number read so far. The slots are reused in turn. */
	size_t index_steps;  /* The work of reading them. */
	size_t encoded_bytes;
	struct writer response;
	struct writer cuts; /* The offsets in `response` at which fragments begin, as u64. */
};

/* Begins one pass over all watchers. *head is the next revision of the up-to-date watchers. Its
 * batch of events is read first, so that lagging watchers can't use up the round's batches, and
 * *head advances past it. After a read error, *head skips to the end: the watchers retry the
 * read. */
void watch_round_begin(struct watch_round *r, struct etcd_service *service, uint64_t *head);
/* Sends a watcher a bounded number of events, and advances the watcher, which may still lag.
 * Returns -ENODATA if its next revision is compacted, -EMSGSIZE if one revision does not fit into a
 * response, or -EIO. */
int watch_round_serve(struct watch_round *r, struct etcd_call *call, struct etcd_watcher *w);
/* Advances w->next to the watcher's next event, without sending it. Returns 1 if there is one, 0 if
 * none was found in this round, -ENODATA if w->next is compacted, or another negative errno. */
int watch_round_seek(struct watch_round *r, struct etcd_watcher *w);
void watch_round_end(struct watch_round *r);

#endif
