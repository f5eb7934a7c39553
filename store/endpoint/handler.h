/*
 * handler.h: turns client requests into responses from the applied state of this node, or into
 * commands for the log. The handlers know nothing of sockets.
 */
#ifndef TALLY_STORE_ENDPOINT_HANDLER_H
#define TALLY_STORE_ENDPOINT_HANDLER_H

#include "store/protocol/protocol.h"
#include "store/store.h"

/*
 * A response that is being built. A zeroed struct is empty. answer_clear keeps the buffers for
 * reuse.
 */
struct answer {
	/* The header of the response. Its variable-length fields point into the buffers `text` and
	 * `extra` of this struct. */
	struct response head;
	struct writer kvs;
	struct writer text;
	char extra[PROTOCOL_KEY_MAX]; /* For head.next, head.warning and the like. */
};

void answer_clear(struct answer *a);
void answer_free(struct answer *a);
/* Replaces the whole response with an error code and one line of text. */
void answer_refuse(struct answer *a, int error, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* --- what the endpoint calls (handler.c) --- */

/* Returns true if this node is a mirror and only a member can serve the request. `out` then
 * holds the error. */
bool handler_refuses(struct store *s, const struct rpc_request *r, struct answer *out);
/* On a mirror with consistency=serial, lets a read of files or history skip the read barrier, so
 * that tallyctl works without an upstream, as the mount does. A GET can still ask for the barrier
 * with `needs_quorum`. */
void handler_mirror_consistency(struct store *s, struct rpc_request *r);
/* Returns true if the request must pass a read barrier before handler_read. */
bool handler_needs_barrier(struct store *s, const struct rpc_request *r);
/* Returns true if this node must not serve the read, because it has diverged from the other
 * members, or it has not caught up yet. `out` then holds the error. */
bool handler_read_blocked(struct store *s, const struct rpc_request *r, struct answer *out);
/* Answers any read request except WATCH. The work is bounded: a response holds at most one page. */
void handler_read(struct store *s, const struct rpc_request *r, struct answer *out);
/* Adds the cuts at or below `path` to the response to a STATUS request. */
void handler_add_cuts(struct store *s, struct span path, struct answer *out);
/* Builds the command for a request with WRITES_FILES or WRITES_STORE. The spans of the command are
 * borrowed from `r`. On failure, returns a negative errno and puts the reason into `out`. */
int handler_command(struct store *s, const struct rpc_request *r, struct command *c,
		    struct answer *out);
struct member_request;
/* Converts a request with WRITES_MEMBERS for the store. `fresh_id` is random: it becomes the ID of
 * a new member, or of the probe that tests a changed address. On failure, returns a negative errno
 * and puts the reason into `out`. */
int handler_member_request(const struct rpc_request *r, uint64_t fresh_id, struct member_request *q,
			   struct answer *out);
/* Answers a request that has waited for the store: reports the result of a write or of a query to
 * another member, or performs a read whose barrier (or wait for local writes) has finished. */
void handler_done(struct store *s, const struct rpc_request *r, const struct command_result *result,
		  struct answer *out);

/* --- the handlers of the types, which only handler.c calls --- */

/* These are the parts of handler_read, handler_command and handler_done that depend on the type.
 * Each gets an empty `out`. handler.c points out->head.text at out->text afterwards. */
typedef void handler_read_fn(struct store *s, const struct rpc_request *r, struct answer *out);
typedef int handler_command_fn(struct store *s, const struct rpc_request *r, struct command *c,
			       struct answer *out);
typedef void handler_done_fn(struct store *s, const struct rpc_request *r,
			     const struct command_result *result, struct answer *out);

/* A read has `read`. A write has `done`, and `command` unless it changes the membership. The
 * endpoint itself serves WATCH. */
struct handler {
	handler_read_fn *read;
	handler_command_fn *command;
	handler_done_fn *done;
};

handler_read_fn handler_get, handler_history, handler_lease_list, handler_locks, handler_status,
	handler_health, handler_hash, handler_member_list, handler_cut_plan, handler_accounts,
	handler_owner_survey, handler_versions;
/* Returns true, and tells the client to retry, if a new cluster is about to go by names. */
bool handler_refuses_numbers(struct store *s, struct answer *out);
/* Appends `kv` with the content of `r`, or with the part that the GET `q` asks for. */
int handler_encode_value(struct mvcc *m, const struct record *r, const struct kv *kv,
			 const struct rpc_request *q, struct writer *w);
/* The request that starts a snapshot download waits for a disk commit. */
handler_read_fn handler_snapshot;
handler_command_fn handler_put_command, handler_delete_command, handler_compact_command,
	handler_draft_command, handler_grant_command, handler_lease_command, handler_cut_command,
	handler_bind_command;
handler_done_fn handler_key_done, handler_compact_done, handler_draft_done, handler_lease_done,
	handler_member_done, handler_cut_done, handler_bind_done;

/* --- what several handlers share --- */

/* Answers a SAVES request, which lists past changes for `tallyctl log`, `show`, `blame` and `undo`.
 * Returns 0, or a negative errno for which the caller must still build the error response. */
int handler_saves(struct mvcc *m, const struct rpc_request *r, struct answer *out);
/* Returns the message for an errno with which the store has rejected a write. */
const char *handler_error_text(int error);
/* Returns true if a restore or a recovery has lost `rev`. `out` then holds the error -ENODATA. */
bool handler_refuses_lost(struct store *s, uint64_t rev, struct answer *out);
/* Returns true if a running or unconfirmed publish needs history before `revision`. The empty
 * response `out` then holds the error -EALREADY, and names that publish. */
bool handler_refuses_draft(struct store *s, uint64_t revision, struct answer *out);
/* Explains why reading `path` at `rev`, or just before, gave -ENODATA, and returns true. Returns
 * false if no cut (store/mvcc/cut.h) can be the reason. */
bool handler_refuses_cut(struct mvcc *m, struct span path, uint64_t rev, struct answer *out);
/* Builds the error response for a key or revision that the MVCC store could not read. */
void handler_refuse_read(struct store *s, struct span key, uint64_t rev, int error,
			 struct answer *out);

#endif
