/* methods.h: the methods of the services KV, Watch, Lease, Lock and Election, and what they share.
 * The table in methods.c lists them. Private to ext/etcd/api/. */
#ifndef TALLY_EXT_ETCD_API_METHODS_H
#define TALLY_EXT_ETCD_API_METHODS_H

#include "ext/etcd/api/guard.h"
#include "ext/etcd/keys/query.h"

/* The state that the methods share, in service->methods. */
struct etcd_shared {
	size_t result_bytes_left; /* The memory that the results of all KV calls may still take. */
	struct kv_bookmarks bookmarks;
	struct etcd_watches *watches;
	struct etcd_auths *auths;
	struct auth_view view; /* Only guard_view refreshes this. */
	struct auth_token_uses token_uses;
	struct etcd_snapshots *snapshots;
};

static inline struct span etcd_span(ProtobufCBinaryData bytes)
{
	return (struct span){bytes.data, bytes.len};
}

static inline ProtobufCBinaryData etcd_bytes(struct span span)
{
	return (ProtobufCBinaryData){span.size, (uint8_t *)span.data};
}

static inline Etcd__ResponseHeader etcd_current_header(const struct etcd_service *service)
{
	return etcd_header(service, mvcc_revision(store_mvcc(service->store)));
}

/* Returns a command whose author is the client of the call. */
struct command etcd_command(const struct etcd_call *call, enum command_type type);
/* Returns a message that borrows the bytes of the pair. */
Etcd__KeyValue etcd_key_value(const struct kv_pair *pair);

/* --- KV. Range, Put, DeleteRange and Txn are all run as a transaction. --- */

struct etcd_kv_step {
	/* The protobuf message of this operation of the transaction. */
	const ProtobufCMessage *request;
	struct kv_result result; /* The pairs of a range, or the previous pairs of a write. */
};

struct etcd_kv {
	struct kv_txn txn;
	struct etcd_kv_step *steps; /* One element for each step of `txn`. */
	bool writes;                /* True if any branch has a put or a deletion. */
	bool linearizable;          /* True unless all steps are serializable ranges. */
	struct kv_space space;
	uint64_t before; /* The revision before the transaction. */
	uint64_t after;
	/* The index of the transaction's operation whose result is being read from the store. */
	uint32_t reading;
	/* True while `query` is reading the result of one operation of the transaction. */
	bool querying;
	struct kv_query *query;
};

/* Validates a request as etcd does, and fills in txn, steps, writes and linearizable. */
enum etcd_error etcd_kv_translate(const ProtobufCMessage *request, struct etcd_kv *kv);
/* Sends the response of a transaction whose results have all been read. */
void etcd_kv_respond(struct etcd_call *call, const struct etcd_kv *kv);
/* Starts a KV call. A serializable read skips the barrier, unless local state may be too stale. */
void etcd_kv_request(struct etcd_call *call);
void etcd_kv_release(struct etcd_call *call);
/* Submits a compaction. A negative revision counts as already compacted. */
void etcd_compact(struct etcd_call *call);
/* Translates an error of a transaction or a query. */
enum etcd_error kv_error(int error);
/* Returns the uid whose quota a write counts against: the owner of etcd_root=. If that is root or
 * the daemon's user, who have no per-user limits, a client without the role root gets a uid derived
 * from its name. */
uint32_t kv_payer(const struct etcd_call *call);

/* --- Watch --- */

struct etcd_watch_stream {
	/* The gRPC call of this watch stream. It is NULL before the first request. */
	struct etcd_call *call;
	LIST_ENTRY(etcd_watch_stream) link;
	struct etcd_watcher **watchers;
	size_t count;
	size_t turn; /* The index of the watcher that is served next. */
	int64_t next_id;
	int64_t highest_id; /* No watcher of the stream has a higher id. */
	/* The number of the client's progress requests that are not answered yet. */
	uint32_t progress_requests;
	/* A progress request is answered only once all watchers of the stream have reached this
	 * revision. A client resumes each watcher from the answer's revision, so no event that was
	 * sent may be newer. */
	uint64_t progress_revision;
	uint64_t auth_version; /* The auth_view.version by which the watchers were last checked. */
	/* The next two fields serve etcd_watch_once. */
	void (*wake)(struct etcd_call *call);
	uint64_t woken_at;
};

struct etcd_watches *etcd_watches_new(struct etcd_service *service);
/* Sends idle watchers their periodic progress notification, and reacts to changed permissions. */
void etcd_watches_tick(struct etcd_watches *all, int64_t now_ns);
void etcd_watches_free(struct etcd_watches *all);
/* Handles a create, cancel or progress request. A create first waits for a read barrier if this
 * node has never caught up with the cluster, or needs current permissions. */
void etcd_watch_request(struct etcd_call *call);
void etcd_watch_drained(struct etcd_call *call);
void etcd_watch_release(struct etcd_call *call);
/* Lets a call of another service wait for the first event in a range, from a revision on. The
 * call's state must begin with a struct etcd_watch_stream, and needs etcd_watch_release. `then`
 * finds the event's revision in `woken_at`, or 0 if the history is gone. Beyond the limit on
 * watchers, the call is finished with an error. */
void etcd_watch_once(struct etcd_call *call, const struct kv_range *range, uint64_t from,
		     void (*then)(struct etcd_call *call));

/* --- Lease --- */

/* The renewals of one stream that wait for the leader together. */
#define ETCD_RENEWALS_MAX 64u
struct etcd_renewals {
	int64_t ids[ETCD_RENEWALS_MAX];
	uint32_t count;
	uint32_t answered;
};

void etcd_lease_grant(struct etcd_call *call);
void etcd_lease_revoke(struct etcd_call *call);
void etcd_lease_keep_alive(struct etcd_call *call);
void etcd_lease_keep_alive_end(struct etcd_call *call);
void etcd_lease_time_to_live(struct etcd_call *call);
void etcd_lease_leases(struct etcd_call *call);
/* Grants a lease as a step of the call. The id 0 asks for a random one. */
void etcd_lease_submit_grant(struct etcd_call *call, int64_t id, uint32_t ttl_s,
			     void (*then)(struct etcd_call *call,
					  const struct command_result *result));

/* --- Lock and Election. The state of each call is a struct etcd_queue (queue.h). --- */

void etcd_lock(struct etcd_call *call);
void etcd_unlock(struct etcd_call *call);
void etcd_campaign(struct etcd_call *call);
void etcd_proclaim(struct etcd_call *call);
void etcd_resign(struct etcd_call *call);
void etcd_leader(struct etcd_call *call);
void etcd_observe(struct etcd_call *call);
void etcd_observe_end(struct etcd_call *call);
/* Frees the state of a lock or election call. A candidate that still waits leaves the queue. */
void etcd_queue_release(struct etcd_call *call);

#endif
