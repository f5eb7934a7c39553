/*
 * endpoint.h: serves the clients of this node, such as tallyctl and the benchmarks.
 *
 * One thread receives requests from the unix socket DATA/ctl and, optionally, from TCP. Each
 * request passes a chain of hooks (count, trace, limit). The thread answers serial reads
 * immediately from local state. It answers other requests when the store has finished their read
 * barrier or command. The threads of the store only signal completion, so a long listing never
 * delays them.
 *
 * Requests over TCP must be encrypted with the secret of the cluster (replay_guard.h). The unix
 * socket is protected by its mode 0600.
 *
 * A request gets -EBUSY if it exceeds a limit, or arrives during shutdown. Such a request was
 * certainly not applied.
 */
#ifndef TALLY_STORE_ENDPOINT_ENDPOINT_H
#define TALLY_STORE_ENDPOINT_ENDPOINT_H

#include "base/error.h"
#include "base/histogram.h"
#include "store/endpoint/hooks.h"
#include "store/store.h"

#define ENDPOINT_IN_FLIGHT_MAX 1024u
/* The limit on waiting WATCH requests. They do not count towards ENDPOINT_IN_FLIGHT_MAX. */
#define ENDPOINT_WATCHES_MAX 4096u
#define ENDPOINT_IN_FLIGHT_BYTES_MAX (256u << 20)
/*
 * The limit on TCP connections from clients. base/conn_limit.h describes which connections are
 * closed when there are more.
 */
#define ENDPOINT_CONNECTIONS_MAX 4096u

struct endpoint;

/* Binds DATA/ctl and, unless it is NULL, `client_address` (HOST:PORT). Then starts the thread. The
 * caller must hold the lock on DATA, because a stale socket is removed. The strings are borrowed
 * for the call. On failure, returns a negative errno and writes one line into `why`. -EADDRINUSE
 * means that the port is taken. A late address is no failure (base/listen_port.h).
 *
 * ":PORT" takes its host from listen= or the member address. `tallyctl init` and `join` write this
 * form, so it must survive a change of address. A port that can't be bound is then only logged. */
int endpoint_start(struct store *s, const char *data_dir, const char *client_address,
		   struct endpoint **out, struct error *why);
/* Cancels the requests in flight, removes the socket, and frees the endpoint, which may be NULL.
 * The store must still be open. The call waits at most for the timeout of the store. */
void endpoint_stop(struct endpoint *e);
/* Tells the endpoint that the node has finished starting. From now on, the endpoint thread calls
 * `present` to check whether the mount still exists, and `losses` for the lines of
 * STATUS_LOSSES. Call this function once, from any thread. */
void endpoint_show_mount(struct endpoint *e, bool (*present)(void *ctx),
			 void (*losses)(void *ctx, struct writer *out), void *ctx);
/* Returns the endpoint's request counters, so that the server for etcd's API can count its calls in
 * them too. */
struct hook_counters *endpoint_counters(struct endpoint *e);
/* The metrics of the endpoint for one type of request. */
struct endpoint_metrics {
	const char *type;
	uint64_t requests;
	uint64_t errors;
	uint64_t request_bytes;
	uint64_t response_bytes;
	struct histogram_snapshot durations;
};
/* Reads the metrics of one request type, or returns false if `type` is too large. Type 0 counts
 * malformed requests. Any thread may call this until endpoint_stop. */
bool endpoint_metrics(const struct endpoint *e, unsigned type, struct endpoint_metrics *out);

#endif
