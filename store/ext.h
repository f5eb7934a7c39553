/* ext.h: all calls from the store into ext/. Times are monotonic. */
#ifndef TALLY_STORE_EXT_H
#define TALLY_STORE_EXT_H

#include "store/config.h"
#include "store/observer.h"

struct command;
struct handler;
struct listener;
struct listener_route;
struct member_report;
struct plan;
struct rpc_request;
struct store;
struct store_op;
struct store_status;

/* --- The state machine ---
 *
 * These functions run on the apply thread, unless their comment says otherwise. Their results must
 * depend only on the store and the command. */

/* Returns the replicated tables of ext/, which are empty until ext_tables_load. */
struct ext_tables *ext_tables_new(void);
void ext_tables_free(struct ext_tables *t);
/* Reads the tables from `m`. Returns 0 or a negative errno. */
int ext_tables_load(struct ext_tables *t, struct mvcc *m);
/* May refuse any command before it is planned, with a negative errno. */
int ext_check_command(struct plan *p, const struct command *c);
/* Plans a command for whose type store/apply has no function. */
int ext_plan_command(struct plan *p, const struct command *c);
/* These store and forget what was planned, as parts of plan_commit and plan_reset. */
void ext_plan_commit(struct plan *p);
void ext_plan_reset(struct plan *p);
/* Returns the bytes of content in a COMMAND_KV. Any thread may call this. */
size_t ext_content_bytes(const struct command *c);
/* Returns what a salvage stores in place of lost tables. Only the salvage's thread calls this. */
const struct mvcc_stand_in *ext_stand_in(void);

/* --- The replica loop, which offers store/replica/ext_io.h in return --- */

/* Returns the state of ext/ in the node `s`, which is not open yet. */
struct ext_node *ext_node_new(struct store *s);
void ext_node_free(struct ext_node *x);
/* Takes a PEER_FLEET frame from another member. */
void ext_node_frame(struct ext_node *x, uint64_t from, struct span payload);
/* Does what is due. Returns when to call it again, or INT64_MAX. */
int64_t ext_node_run(struct ext_node *x, int64_t now_ns);
/* Adds this machine's copies to its status report. Any thread may call this. */
void ext_node_report(struct ext_node *x, struct member_report *r);

/* Finds a known mirror that last ran 0.9.0, which can't translate IDs. Any thread may call this. */
bool ext_find_old_mirror(struct store *s, char name[STORE_NAME_MAX]);

/* --- The endpoint --- */

struct ext_endpoint;
/* Starts the threads of ext/. `tcp` is the port of client=, or NULL. It sets *out even if it
 * returns a negative errno. */
int ext_endpoint_start(struct store *s, const char *data_dir, struct listener *tcp,
		       struct ext_endpoint **out);
void ext_endpoint_stop(struct ext_endpoint *x); /* `x` may be NULL. */
/* Returns true if ext/ answers this message from TCP, which is then no request. */
bool ext_endpoint_takes(struct ext_endpoint *x, const struct listener_route *route,
			struct span message);
/* Returns the handler of a request type for which store/endpoint has none. */
const struct handler *ext_handler(const struct rpc_request *r);
/* Returns true if a read must wait for ext_ask instead of a barrier. */
bool ext_must_ask(struct store *s, const struct rpc_request *r);
/* Starts that wait, which ends with op->done. */
void ext_ask(struct store *s, const struct rpc_request *r, struct store_op *op);

/* --- A mirror: a node that follows an upstream, in place of Raft and the state machine --- */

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

/* Advances the read barrier for all reads up to `read_id`, which must have begun before this call.
 * Pass 0 if no read is waiting. Blocks at most until `wake_fd` is readable or `until_ns` is
 * reached. Only one thread may call it. */
void mirror_run_barrier(struct mirror *m, uint64_t read_id, int wake_fd, int64_t until_ns);

/* Returns true if the store holds all paths that the mirror's secret grants, or has done so since
 * mirror_open. */
bool mirror_complete(struct mirror *m);

/* Sets the id, name, role and health, and *received to the bytes from upstreams. Returns true if
 * every upstream has failed since the last good answer. */
bool mirror_describe(struct mirror *m, struct store_status *out, uint64_t *received);
/* Appends a mirror's own lines of @status. */
void mirror_status_text(struct mirror *m, struct writer *out);
/* Returns false unless DATA belongs to a mirror. */
bool mirror_read_name(const char *data, char name[STORE_NAME_MAX]);

#endif
