/* internal.h: the server, its connections and their calls, as the files of this folder share them.
 *
 * Only the server's thread uses these structs, except for the fields under http_server.lock. */
#ifndef TALLY_EXT_ETCD_HTTP_INTERNAL_H
#define TALLY_EXT_ETCD_HTTP_INTERNAL_H

#include "base/burst.h"
#include "base/busy_poll.h"
#include "base/host_port.h"
#include "base/listen_port.h"
#include "ext/etcd/http/queue.h"
#include "ext/etcd/http/server.h"
#include "ext/etcd/http/tls.h"
#include "ext/etcd/api/service.h"

#include <pthread.h>
#include <sys/queue.h>

#define CONTAINER_OF(pointer, type, field) ((type *)((char *)(pointer)-offsetof(type, field)))

/* gRPC puts a flag for compression and a big-endian u32 size before each message. */
#define GRPC_PREFIX_BYTES 5u
/* gRPC or the JSON gateway produces about this many bytes for each write to a socket. */
#define CONNECTION_WRITE_BYTES (256u << 10)
#define HOST_BUCKETS 1024u

struct call;
struct conn;
TAILQ_HEAD(call_list, call);
TAILQ_HEAD(conn_list, conn);

/* A method's response. It is the struct `message`, or if that is NULL, the already encoded bytes in
 * `packed`. */
struct outgoing {
	const ProtobufCMessageDescriptor *type;
	const ProtobufCMessage *message;
	struct span packed;
	size_t size; /* The size in protobuf's encoding. */
};

/* The operations that gRPC and the JSON gateway each implement for a connection. If one returns
 * false, the connection is closed. */
struct protocol {
	void (*open)(struct conn *c); /* Sets c->session. */
	bool (*receive)(struct conn *c, struct span bytes);
	/* Appends bytes that are ready for the client to `out`. */
	bool (*produce)(struct conn *c, struct writer *out);
	/* Appends a response to call->output. A unary call is already marked as finished. */
	void (*send)(struct call *call, const struct outgoing *response);
	/* Ends a call with call->status. A unary call that has sent its response needs no end. */
	void (*finish)(struct call *call);
	/* Tells the client to send its next calls elsewhere. NULL if the responses say that. */
	void (*drain)(struct conn *c);
	void (*close)(struct conn *c); /* Frees c->session. */
};
extern const struct protocol grpc_protocol, gateway_protocol;

struct call {
	/* The part of a call that methods see. Its `method` is NULL if no method has the requested
	 * path. */
	struct etcd_call public;
	struct http_server *server;
	struct conn *connection;
	TAILQ_ENTRY(call) connection_link;
	TAILQ_ENTRY(call) ready_link;
	TAILQ_ENTRY(call) barrier_link;
	int32_t stream_id;       /* The HTTP/2 stream. */
	struct byte_queue input; /* The requests that wait for the method, in gRPC's framing. */
	struct byte_queue output;
	size_t request_memory; /* An estimate for public.request, in bytes. */
	size_t memory;         /* The bytes that this call has added to connection->memory. */
	enum etcd_error status;
	/* True while gRPC or the JSON gateway still refers to the call. */
	bool attached;
	/* True while the call is queued to run in the event loop (server->ready). */
	bool ready;
	/* True once gRPC or the JSON gateway has begun to send the response. */
	bool responded;
	bool finished;    /* The call takes no more responses, and `status` is final. */
	bool input_ended; /* The client has sent its last request. */
	/* True once no more requests, and no end of input, will be delivered to the call's
	 * method. */
	bool input_done;
	/* True if the method was told that its client reads too slowly. It must then be told when
	 * the output has drained. */
	bool congested;
	/* True if the client has asked for an error, instead of a wait, while this node has no
	 * leader. */
	bool needs_leader;
	/* True once the call has entered the hooks that count and limit requests
	 * (store/endpoint/hooks.h). */
	bool hooked;
	struct hook_call hook;
	enum { STEP_NONE, STEP_BARRIER, STEP_COMMAND, STEP_YIELD } step;
	int64_t step_began_ns;
	void (*then)(struct etcd_call *call);
	void (*then_result)(struct etcd_call *call, const struct command_result *result);
	struct etcd_task step_task;
	struct store_op op;
	/* The operations of etcd_call_submit_all, in place of `op`, and how many are not done. */
	struct batch_op *batch;
	uint32_t batch_count;
	_Atomic uint32_t batch_left;
	size_t input_seen; /* The bytes of `input` that had arrived at the last delivery. */
	/* The storage for the method's own state of this call, to which public.state points. */
	max_align_t state[];
};

/* A connection is a newcomer until it has finished the TLS handshake and named its protocol. */
enum conn_state { CONNECTION_NEWCOMER, CONNECTION_ESTABLISHED, CONNECTION_CLOSED };

struct conn {
	struct http_server *server;
	enum conn_state state;
	TAILQ_ENTRY(conn) state_link;
	TAILQ_ENTRY(conn) flush_link;
	int fd;
	/* The connection's TLS session, or NULL without TLS. */
	struct tls_session *tls;
	/* gRPC or the JSON gateway. It is NULL until the client's first bytes have shown which one
	 * it speaks. */
	const struct protocol *protocol;
	/* The state that gRPC or the JSON gateway keeps for this connection. */
	void *session;
	/* The client's first bytes, collected until they show whether it speaks gRPC or HTTP/1. */
	struct writer greeting;
	struct byte_queue output; /* The bytes that the socket has not taken yet. */
	struct call_list calls;   /* The calls that are not released yet. */
	unsigned calls_count;
	size_t memory; /* The bytes of the calls and buffers of this connection. */
	/* The part of the connection's memory that is in its output queue and its protocol's
	 * buffers, as opposed to its calls. */
	size_t buffer_memory;
	/* The size of the buffers that gRPC or the JSON gateway holds for this connection. */
	size_t session_memory;
	/* The time of the connection's last traffic. Until its handshake is complete, this is the
	 * time of accept(2). */
	int64_t active_ns;
	struct burst burst;
	unsigned host_bucket; /* A hash of the client's address, below HOST_BUCKETS. */
	/* True while the connection is queued to have its output written (server->flushing). */
	bool flushing;
	bool blocked;     /* The socket is full. The connection reads nothing meanwhile. */
	bool input_ended; /* The client has closed its side, and still waits for a page. */
	bool closing;     /* The connection closes once `output` is written. */
	/* With `closing`: the client may still be sending, so only this side is shut down. A close
	 * would reset the connection, and the client could miss the response. Input is dropped
	 * until the client closes, or for a few seconds. */
	bool lingers;
	char host[HOST_PORT_NUMERIC_BYTES];
	char common_name[TLS_NAME_BYTES]; /* See etcd_call.common_name. */
	char user[USERS_NAME_BYTES];
};

/* All connections in the same state: in their handshake, established, or closed. */
struct conn_set {
	struct conn_list list;
	unsigned count;
	unsigned max;
	unsigned per_host[HOST_BUCKETS];
};

/* One store_barrier, and the calls that wait for it. */
struct shared_barrier {
	struct store_op op;
	struct etcd_task task;
	struct http_server *server;
	struct call_list calls;
	LIST_ENTRY(shared_barrier) link;
};

struct http_server {
	struct etcd_service service;
	const char *name; /* The name of the option and of the thread: "etcd" or "metrics". */
	const struct etcd_method *pages;
	bool pages_only;
	pthread_t thread;
	int epoll_fd;
	/* A second epoll instance, for the listening socket and the connections that are still in
	 * their handshake. */
	int newcomers_fd;
	struct listen_port port;
	int listen_fd; /* It is -1 while the port waits for its name. */
	int wake_fd;
	/* The server's certificates and secret key, or NULL without TLS. */
	struct tls_credentials *tls;
	struct hooks hooks;
	struct hook_limit limit;
	struct conn_set connections[CONNECTION_CLOSED + 1];
	struct conn_list flushing; /* The connections that may have something to write. */
	/* The calls that may have a request or event to handle in the next turn of the event
	 * loop. */
	struct call_list ready;
	/* The calls that wait for a read barrier which has not started yet. They will share one. */
	struct call_list barrier_wanted;
	LIST_HEAD(, shared_barrier) barriers; /* The barriers in flight. */
	bool in_burst; /* A burst of leased reads has run since the thread was last idle. */
	struct busy_poll polling;
	/* The memory that all connections and their calls use, in bytes. */
	size_t memory;
	/* The monotonic time at which this turn of the event loop began. */
	int64_t now_ns;
	int64_t tick_due_ns;
	/* Each tick since this time has found the node without a leader. It is 0 with a leader. */
	int64_t leaderless_ns;
	/* Accepting connections and TLS handshakes have used up their share of the CPU, and pause
	 * until this time. */
	int64_t newcomers_due_ns;
	bool newcomers_paused;
	int64_t warn_due_ns;
	struct writer decrypted; /* Scratch buffers for TLS. */
	struct writer to_encrypt;
	struct etcd_task stop_task;
	/* The time at which a stop began, or 0. The port then only answers its remaining calls. */
	int64_t draining_ns;
	bool stopping; /* All connections are closed. */

	pthread_mutex_t lock; /* Guards the next three fields, and the private fields of tasks. */
	struct etcd_task *tasks;
	struct etcd_task **tasks_end;
	bool asleep;
	atomic_uint wakers; /* The threads that are about to write to wake_fd. */
};

/* loop.c */

void *http_loop_run(void *server);
/* Makes the loop drain and close all connections, and end when all calls are released. Any thread
 * may call this, once. */
void http_loop_stop(struct http_server *s);

/* conn.c */

/* Takes over a newly accepted, non-blocking socket. `host` is the client's address, as text. It is
 * hashed for the connection counts per host. */
void conn_open(struct http_server *s, int fd, const char *host);
/* Reads from the socket or writes to it, whichever the connection waits for. */
void conn_handle_event(struct conn *c);
/* Queues the connection, so that its output is written at the end of this turn of the loop. */
void conn_want_flush(struct conn *c);
void conn_flush(struct conn *c);
/* Tells the client of an established connection that the server stops. */
void conn_drain(struct conn *c);
/* Closes the socket and detaches all calls. gRPC and the JSON gateway must not call this. The
 * struct is freed later, by conn_free_closed. */
void conn_close(struct conn *c);
/* Frees the closed connections whose calls have all been released. */
void conn_free_closed(struct http_server *s);

/* limits.c */

/* Sets the connection limits. The etcd= port may use a quarter of the process's descriptors. */
void limits_init(struct http_server *s);
/* If the limit on connections in `state` is reached, closes one of them to admit another. */
void limits_make_room(struct http_server *s, enum conn_state state);
/* Closes connections until the memory is within ETCD_MEMORY_MAX. */
void limits_enforce_memory(struct http_server *s);
/* Closes the connections whose handshake takes too long, and idle ones of metrics=. */
void limits_expire(struct http_server *s);
/* Logs why a connection is closed, but at most one line in ten seconds for the whole server. */
void limits_warn(struct conn *c, const char *reason);

/* call.c. Only call_run calls into methods, so protocols may call the other functions freely. */

/* Creates a call on a connection. `method` is NULL for an unknown path; the caller must then finish
 * the call. `hook` is the call's record for the metrics and the request limits. */
struct call *call_open(struct conn *c, const struct etcd_method *method);
/* Gives a new call the token from its headers. An empty text is no token. */
void call_set_token(struct call *call, struct span text);
/* Queues request bytes and wakes the call. Fails the call if too much input is waiting. */
void call_receive(struct call *call, struct span bytes);
void call_end_input(struct call *call);
/* Removes bytes that the protocol has taken from call->output. */
void call_take_output(struct call *call, size_t size);
/* Records that gRPC or the JSON gateway no longer refers to the call. An unfinished call is
 * finished. */
void call_detach(struct call *call);
/* Queues the call to run in the event loop. */
void call_wake(struct call *call);
/* Runs a woken call: frees it if it is detached and waits for nothing, or else delivers its next
 * request. A congested call, whose client reads too slowly, waits until its output has drained. */
void call_run(struct call *call);

/* step.c */

/* Starts one read barrier for all calls that are waiting for one. If read leases are enabled, the
 * calls of connections in a burst get a separate barrier, which may use the lease. */
void step_start_barrier(struct http_server *s);
/* At shutdown, when all connections are closed, cancels the barriers and commands in flight. */
void step_cancel_all(struct http_server *s);

static inline struct call *call_of(const struct etcd_call *call)
{
	return CONTAINER_OF(call, struct call, public);
}

#endif
