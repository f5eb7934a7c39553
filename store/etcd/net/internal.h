/* internal.h: the server, its connections and their calls, as the files of this folder share them.
 *
 * Only the etcd thread uses these structs, except for the fields under etcd_server.lock. */
#ifndef TALLY_STORE_ETCD_NET_INTERNAL_H
#define TALLY_STORE_ETCD_NET_INTERNAL_H

#include "base/host_port.h"
#include "store/etcd/net/queue.h"
#include "store/etcd/server.h"
#include "store/etcd/service.h"

#include <pthread.h>
#include <sys/queue.h>

#define CONTAINER_OF(pointer, type, field) ((type *)((char *)(pointer)-offsetof(type, field)))

/* gRPC puts a flag for compression and a big-endian u32 size before each message. */
#define GRPC_PREFIX_BYTES 5u
/* A protocol hands a connection about this many bytes for one write. */
#define CONNECTION_WRITE_BYTES (256u << 10)
#define HOST_BUCKETS 1024u

struct call;
struct conn;
TAILQ_HEAD(call_list, call);
TAILQ_HEAD(conn_list, conn);

/* A response as a method passes it: as `message`, or if that is NULL, as `packed`. */
struct outgoing {
	const ProtobufCMessageDescriptor *type;
	const ProtobufCMessage *message;
	struct span packed;
	size_t size; /* The size in protobuf's encoding. */
};

/* What gRPC and the JSON gateway each do for a connection. A result of false closes it. */
struct protocol {
	void (*open)(struct conn *c); /* Sets c->session. */
	bool (*receive)(struct conn *c, struct span bytes);
	/* Appends bytes that are ready for the client to `out`. */
	bool (*produce)(struct conn *c, struct writer *out);
	/* Appends a response to call->output. A unary call is already marked as finished. */
	void (*send)(struct call *call, const struct outgoing *response);
	/* Ends a call with call->status. A unary call that has sent its response needs no end. */
	void (*finish)(struct call *call);
	void (*close)(struct conn *c); /* Frees c->session. */
};
extern const struct protocol grpc_protocol, gateway_protocol;

struct call {
	struct etcd_call public; /* public.method is NULL if no method has the requested path. */
	struct etcd_server *server;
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
	unsigned holds;
	bool attached;     /* The protocol still refers to the call. */
	bool ready;        /* The call is in server->ready. */
	bool responded;    /* The protocol has begun the response. */
	bool finished;     /* The call takes no more responses, and `status` is final. */
	bool input_ended;  /* The client has sent its last request. */
	bool input_done;   /* The method has got all input that it will get. */
	bool congested;    /* etcd_call_congested has returned true since `output` was empty. */
	bool needs_leader; /* The client wants an error while this node is cut off. */
	bool hooked;       /* The call has entered the chain of hooks. */
	struct hook_call hook;
	enum { STEP_NONE, STEP_BARRIER, STEP_COMMAND, STEP_YIELD } step;
	void (*then)(struct etcd_call *call);
	void (*then_result)(struct etcd_call *call, const struct command_result *result);
	struct etcd_task step_task;
	struct store_op op;
	max_align_t state[]; /* The memory of public.state. */
};

/* A connection is a newcomer until it has finished the TLS handshake and named its protocol. */
enum conn_state { CONNECTION_NEWCOMER, CONNECTION_ESTABLISHED, CONNECTION_CLOSED };

struct conn {
	struct etcd_server *server;
	enum conn_state state;
	TAILQ_ENTRY(conn) state_link;
	TAILQ_ENTRY(conn) flush_link;
	int fd;
	struct tls_session *tls;         /* NULL without TLS. */
	const struct protocol *protocol; /* NULL for a newcomer. */
	void *session;                   /* The state of the protocol. */
	struct writer greeting;          /* The first bytes, until they tell the protocol. */
	struct byte_queue output;        /* The bytes that the socket has not taken yet. */
	struct call_list calls;          /* The calls that are not released yet. */
	unsigned calls_count;
	size_t memory;         /* The bytes of the calls and buffers of this connection. */
	size_t buffer_memory;  /* The part of `memory` that is in `output` and the session. */
	size_t session_memory; /* The protocol keeps the size of its own buffers here. */
	int64_t active_ns;    /* The time of the accept, and once established, of the last input. */
	unsigned host_bucket; /* A hash of the client's address, below HOST_BUCKETS. */
	bool flushing;        /* The connection is in server->flushing. */
	bool blocked;         /* The socket is full. The connection reads nothing meanwhile. */
	bool closing;         /* The connection closes once `output` is written. */
	char host[HOST_PORT_NUMERIC_BYTES];
	char user[USERS_NAME_BYTES];
};

/* The connections in one state. */
struct conn_set {
	struct conn_list list;
	unsigned count;
	unsigned max;
	unsigned per_host[HOST_BUCKETS];
};

/* One store_barrier, and the calls that wait for it. */
struct barrier {
	struct store_op op;
	struct etcd_task task;
	struct etcd_server *server;
	struct call_list calls;
	LIST_ENTRY(barrier) link;
};

struct etcd_server {
	struct etcd_service service;
	pthread_t thread;
	int epoll_fd;
	int newcomers_fd; /* A second epoll instance, for the listener and the newcomers. */
	int listen_fd;
	int wake_fd;
	struct tls_credentials *tls; /* NULL without TLS. */
	struct hooks hooks;
	struct hook_limit limit;
	struct conn_set connections[CONNECTION_CLOSED + 1];
	struct conn_list flushing;       /* The connections that may have something to write. */
	struct call_list ready;          /* The calls that may have something to do. */
	struct call_list barrier_wanted; /* The calls for the next barrier. */
	LIST_HEAD(, barrier) barriers;   /* The barriers in flight. */
	size_t memory;                   /* The sum over all connections. */
	int64_t now_ns;                  /* The monotonic time at which this turn began. */
	int64_t tick_due_ns;
	int64_t newcomers_due_ns; /* Newcomers have used up their share of the CPU until then. */
	bool newcomers_paused;
	int64_t warn_due_ns;
	struct writer decrypted; /* Scratch buffers for TLS. */
	struct writer to_encrypt;
	struct etcd_task stop_task;
	bool stopping;

	pthread_mutex_t lock; /* Guards the next three fields, and the private fields of tasks. */
	struct etcd_task *tasks;
	struct etcd_task **tasks_end;
	bool asleep;
	atomic_uint wakers; /* The threads that are about to write to wake_fd. */
};

/* loop.c */

void *etcd_loop_run(void *server);
/* Makes the loop close all connections, and end when all calls are released. Any thread may call
 * this, once. */
void etcd_loop_stop(struct etcd_server *s);

/* conn.c */

/* Takes over a non-blocking socket as a newcomer. `host` is the client's address, as text. */
void conn_open(struct etcd_server *s, int fd, const char *host);
/* Reads from the socket or writes to it, whichever the connection waits for. */
void conn_handle_event(struct conn *c);
/* Makes this turn of the loop call conn_flush. */
void conn_want_flush(struct conn *c);
void conn_flush(struct conn *c);
/* Closes the socket and detaches all calls. A protocol must not call this. The struct lives until
 * the end of a turn in which it has no calls. */
void conn_close(struct conn *c);
void conn_free_closed(struct etcd_server *s);

/* limits.c */

void limits_init(struct etcd_server *s);
/* Closes a connection in `state` if there is no room for another. */
void limits_make_room(struct etcd_server *s, enum conn_state state);
/* Closes connections until the memory is within ETCD_MEMORY_MAX. */
void limits_enforce_memory(struct etcd_server *s);
void limits_expire_newcomers(struct etcd_server *s);
/* Logs why a connection is closed, but at most one line in ten seconds for the whole server. */
void limits_warn(struct conn *c, const char *reason);

/* call.c. Only call_run calls into methods, so protocols may call the other functions freely. */

/* Creates a call. Without a method, the caller must finish the call. */
struct call *call_open(struct conn *c, const struct etcd_method *method);
/* Adds bytes to call->input. */
void call_receive(struct call *call, struct span bytes);
void call_end_input(struct call *call);
/* Removes bytes that the protocol has taken from call->output. */
void call_take_output(struct call *call, size_t size);
/* Tells that the protocol is done with the call, which finishes it if necessary. */
void call_detach(struct call *call);
/* Adds the call to server->ready. */
void call_wake(struct call *call);
/* Delivers the next request or event to the method, or releases the call. */
void call_run(struct call *call);

/* step.c */

/* Starts one barrier for all calls in server->barrier_wanted. */
void step_start_barrier(struct etcd_server *s);
/* Cancels all barriers and commands in flight. */
void step_cancel_all(struct etcd_server *s);

static inline struct call *call_of(const struct etcd_call *call)
{
	return CONTAINER_OF(call, struct call, public);
}

#endif
