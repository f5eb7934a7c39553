/* service.h: the contract between the methods of etcd's API and the server that carries them.
 *
 * A method gets decoded requests and sends messages. It does not know whether the client speaks
 * gRPC or JSON. The table in methods.c lists all methods.
 *
 * One thread, `etcd`, runs the network and all methods, so methods need no locks and must not
 * block. Only etcd_post may be called from another thread. No function of this header calls back
 * into a method before it returns. Responses are written to the sockets after all work that is
 * ready has run, so responses to one connection share a system call. */
#ifndef TALLY_EXT_ETCD_API_SERVICE_H
#define TALLY_EXT_ETCD_API_SERVICE_H

#include "ext/etcd/login/token.h"
#include "ext/etcd/api/error.h"
#include "ext/etcd/api/etcd.pb-c.h"
#include "store/store.h"

/* The server refuses a request beyond these limits before the method sees it. */
#define ETCD_REQUEST_BYTES_MAX (3u << 19)
#define ETCD_REQUEST_DEPTH_MAX 40u       /* The nesting of messages. A nested Txn adds two. */
#define ETCD_REQUEST_MESSAGES_MAX 32768u /* The number of messages within one request. */
/* A larger response ends its call with ETCD_RESPONSE_TOO_LARGE. A method should stop collecting
 * data at this size. */
#define ETCD_RESPONSE_BYTES_MAX (128u << 20)

/* The state that all calls share. */
struct etcd_service {
	struct store *store;
	/* The path of the directory that holds the keys (etcd_root=), without a slash at either
	 * end. It is empty for the whole mount. The directory need not exist. */
	struct span root;
	void *methods; /* The methods keep their shared state here (etcd_methods_start). */
};

/* One unary call, or one stream. The server owns the memory, which lives until method->release has
 * returned. */
struct etcd_call {
	struct etcd_service *service;
	const struct etcd_method *method;
	/* The common name of the client's certificate, or "etcd" without TLS. The name fits
	 * author.user. */
	const char *user;
	/* The exact common name of the client's verified certificate, or "" without one. */
	const char *common_name;
	const char *host;               /* The client's IP address. */
	const struct auth_token *token; /* The token that the client has sent, or NULL. */
	/* The next two fields belong to guard.c. */
	bool token_verified;
	void (*admitted)(struct etcd_call *call);
	bool serializable; /* True if the URL of a probe says that it needs no quorum. */
	/* The decoded request. That of a unary call lives as long as the call. That of a stream
	 * lives until the next request is delivered. */
	const ProtobufCMessage *request;
	/* The method's own state for this call: method->state_size bytes, zeroed at first. */
	void *state;
};

/* What a client needs while authentication is on, before the method gets a request. The strictest
 * value is the default. A method without a request_type needs nothing. */
enum etcd_need {
	ETCD_NEEDS_ROOT,    /* The role root, which is checked after a barrier. */
	ETCD_NEEDS_USER,    /* Any user. The method checks further rights. */
	ETCD_NEEDS_NOTHING, /* The method is open to all, or checks the client by itself. */
};

struct etcd_method {
	const char *name; /* The label in metrics and logs, such as "etcd_range". */
	/* The method's gRPC path, such as "/etcdserverpb.KV/Range". */
	const char *grpc_path;
	/* The method's path in the JSON gateway: "kv/range" means POST /v3/kv/range, and "/health"
	 * means GET /health. */
	const char *json_paths[2];
	const ProtobufCMessageDescriptor *request_type; /* NULL if the request is only a path. */
	enum etcd_need needs;
	bool stream; /* True if the call carries any number of requests and responses. */
	/* True for a stream that has exactly one request, as a unary call has. */
	bool one_request;
	/* True for a unary call that may wait for other clients indefinitely. It is counted as a
	 * stream, so that waiting calls can't use up the slots needed by the call that would
	 * release them. */
	bool waits;
	bool uncounted; /* True if the hooks, and so the metrics, do not see its calls. */
	size_t state_size;
	/* Handles call->request. A unary method must finish the call, here or in a later step. A
	 * stream gets no further request while it is congested or waits for a step. */
	void (*request)(struct etcd_call *call);
	/* The remaining callbacks may be NULL. */
	/* The client has closed its side of a stream, and all requests and steps have run. The
	 * stream stays open until the method finishes it. */
	void (*input_closed)(struct etcd_call *call);
	/* A stream for which etcd_call_congested has returned true can take responses again. */
	void (*drained)(struct etcd_call *call);
	/* Frees what call->state refers to. The server calls this exactly once, after the call was
	 * finished or its client has left. No step is pending then. The state is still
	 * zeroed if no request was delivered. */
	void (*release)(struct etcd_call *call);
};

static inline bool etcd_takes_many_requests(const struct etcd_method *method)
{
	return method->stream && !method->one_request;
}

/* Responses. Each function encodes its message before it returns. Once a call is finished or its
 * client has left, these functions do nothing. */

/* Sends a response. The response finishes a unary call. */
void etcd_call_send(struct etcd_call *call, const ProtobufCMessage *response);
/* Works like etcd_call_send, for a message of `type` that is already in protobuf's encoding. */
void etcd_call_send_packed(struct etcd_call *call, const ProtobufCMessageDescriptor *type,
			   struct span packed);
#define PLAIN_TEXT_TYPE "text/plain; charset=utf-8"
#define JSON_TYPE "application/json"
/* Answers a GET with an HTTP status and a text. */
void etcd_call_send_page(struct etcd_call *call, unsigned status, const char *content_type,
			 const char *text);
/* Finishes a call with an error, or a stream with ETCD_OK. Earlier responses are still sent. */
void etcd_call_finish(struct etcd_call *call, enum etcd_error error);
/* Returns true if the client has not read enough of the earlier responses. A stream should then
 * send no events until method->drained. Sending still works, but the server closes the connections
 * with the most unread data when memory is short. */
bool etcd_call_congested(struct etcd_call *call);
/* Returns true if the calls use a quarter of ETCD_MEMORY_MAX. Responses should then be small. */
bool etcd_memory_is_short(const struct etcd_service *service);
/* Returns true if the call is finished, or its client has left. Long work can then stop. */
bool etcd_call_closed(const struct etcd_call *call);
/* Writes the IP address at which the client has reached this node, or returns false. */
bool etcd_call_local_host(const struct etcd_call *call, char *host, size_t host_size);
/* Returns a header with the ids of cluster and member, the Raft term, and `revision`. */
Etcd__ResponseHeader etcd_header(const struct etcd_service *service, uint64_t revision);

/* The next functions make a call wait for a read barrier, a command, or the next turn of the event
 * loop. Such a wait is a "step", and a call has at most one at a time. `then` runs on the etcd
 * thread. */

/* Calls `then` once this node has applied all writes that completed before this call. All calls of
 * one turn of the loop share one store_leased_barrier. If it fails or the store is not readable,
 * the server finishes the call with the error instead. `then` is skipped for a closed call. */
void etcd_call_barrier(struct etcd_call *call, void (*then)(struct etcd_call *call));
/* Passes a command to store_submit, and calls `then` with its result, also if the call has been
 * closed meanwhile. The server frees result->reply afterwards. */
void etcd_call_submit(struct etcd_call *call, const struct command *command,
		      void (*then)(struct etcd_call *call, const struct command_result *result));
/* Submits several independent commands at once. When all are done, it calls `then` for each result
 * in order. `count` must not be 0. */
void etcd_call_submit_all(struct etcd_call *call, const struct command *commands, uint32_t count,
			  void (*then)(struct etcd_call *call,
				       const struct command_result *result));
/* Offers `takes` the stream's next request, if that had arrived before call->request was delivered.
 * If it returns true, so does this function, and the method does not get that request again. */
bool etcd_call_take_request(struct etcd_call *call,
			    bool (*takes)(struct etcd_call *call, const ProtobufCMessage *request));
/* Works like etcd_call_submit for any operation of the store. The caller must start the returned
 * operation immediately. */
struct store_op *etcd_call_await(struct etcd_call *call,
				 void (*then)(struct etcd_call *call,
					      const struct command_result *result));
/* Calls `then` after the other calls have had a turn. Long work uses this to proceed in parts.
 * `then` is skipped for a closed call. */
void etcd_call_yield(struct etcd_call *call, void (*then)(struct etcd_call *call));

/* A callback that a method schedules on the etcd thread, for example when a watch event arrives or
 * a store operation ends. */

struct etcd_task {
	/* The function to run. The task's owner sets this field, and zeroes the others. */
	void (*run)(struct etcd_task *task);
	struct etcd_task *next;
	bool queued;
};
/* Makes the etcd thread run a task, unless the task is queued already. Any thread may call this,
 * also a callback of the store. A task that posts itself runs again in the next turn of the loop.
 * The task's memory must stay valid until it has run, or until etcd_methods_stop. */
void etcd_post(struct etcd_service *service, struct etcd_task *task);

/* methods.c defines the rest. */

/* The table of methods. The last row has no name. */
extern const struct etcd_method etcd_methods[];
/* Sets up service->methods before the first call. */
void etcd_methods_start(struct etcd_service *service);
/* Passes call->request to the method, if the client has what the method needs (guard.c). */
void etcd_methods_request(struct etcd_call *call);
/* Runs about once a second, with the monotonic time. */
void etcd_methods_tick(struct etcd_service *service, int64_t now_ns);
/* Frees service->methods after the last call was released. No task runs afterwards. */
void etcd_methods_stop(struct etcd_service *service);

#endif
