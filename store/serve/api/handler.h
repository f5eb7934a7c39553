/*
 * handler.h: turns client requests into responses from the applied state of this node, or into
 * commands for the log. The handlers know nothing of sockets.
 */
#ifndef TALLY_STORE_SERVE_API_HANDLER_H
#define TALLY_STORE_SERVE_API_HANDLER_H

#include "store/wire/rpc/protocol.h"
#include "store/store.h"

/*
 * A response that is being built. A zeroed struct is empty. answer_clear keeps the buffers for
 * reuse.
 */
struct answer {
	/* The header of the response. Its variable-length fields point into the buffers `text` and
	 * `next` of this struct. */
	struct response head;
	struct writer kvs;
	struct writer text;
	char next[PROTOCOL_KEY_MAX];
};

void answer_clear(struct answer *a);
void answer_free(struct answer *a);
/* Replaces the whole response with an error code and one line of text. */
void answer_refuse(struct answer *a, int error, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Returns true if this node is a mirror, and only a member can serve the request. `out` then holds
 * the error. */
bool handler_mirror_refuses(struct store *s, const struct rpc_request *r, struct answer *out);
/* On a mirror with consistency=serial, lets a read of files or history skip the read barrier,
 * unless the request asks for a barrier. So tallyctl works without an upstream, as the mount
 * does. */
void handler_mirror_consistency(struct store *s, struct rpc_request *r);
/* Returns true if the request must pass a read barrier before handler_read. */
bool handler_needs_barrier(const struct rpc_request *r);
/*
 * Returns true if this node must not serve the read, because its data differs from that of the
 * other members, or it has not caught up yet. `out` then holds the error.
 */
bool handler_read_blocked(struct store *s, const struct rpc_request *r, struct answer *out);
/* Answers any read request except WATCH. The work is bounded: a response holds at most one page. */
void handler_read(struct store *s, const struct rpc_request *r, struct answer *out);
/*
 * Answers a SNAPSHOT request for handler_read. The request that starts a snapshot download waits
 * for a disk commit.
 */
void handler_snapshot(struct store *s, const struct rpc_request *r, struct answer *out);
/* Answers with a token for a mirror with the key `mirror`, or for a member if `mirror` is NULL. */
struct mirror_key;
void handler_token(struct store *s, const struct rpc_request *r, const struct mirror_key *mirror,
		   struct answer *out);
/* Answers a MIRROR_KEY request for handler_read. */
void handler_mirror_key(struct store *s, const struct rpc_request *r, struct answer *out);
/* These functions handle the requests that record or revoke a label of mirrors.
 * handler_label_written builds their responses, in place of handler_written. */
int handler_label_command(const struct rpc_request *r, struct command *c, struct answer *out);
void handler_label_written(struct store *s, const struct rpc_request *r,
			   const struct command_result *result, struct answer *out);
static inline bool handler_changes_labels(uint8_t type)
{
	return type == REQUEST_MIRROR_ISSUE || type == REQUEST_MIRROR_REVOKE ||
	       type == REQUEST_REGISTER;
}
/* These functions build the command for a REGISTER request, and answer a REGISTRY request. */
int handler_register_command(struct store *s, const struct rpc_request *r, struct command *c,
			     struct answer *out);
void handler_registry(struct store *s, const struct rpc_request *r, struct answer *out);
/* handler_fleet answers a FLEET request for this node's own table, for handler_read.
 * handler_fleet_relayed builds the response from the result of store_fleet_ask. */
void handler_fleet(struct store *s, const struct rpc_request *r, struct answer *out);
void handler_fleet_relayed(const struct command_result *result, struct answer *out);
/*
 * Builds the command for a write request. The spans of the command are borrowed from `r`. On
 * failure, returns a negative errno and puts the reason into `out`.
 */
int handler_command(struct store *s, const struct rpc_request *r, struct command *c,
		    struct answer *out);
/*
 * These functions handle membership changes and leadership transfer. handler_member_request builds
 * the request for the store, with `fresh_id` as the member ID if a member is added. On failure it
 * returns a negative errno and puts the reason into `out`. handler_member_done builds the final
 * response.
 */
struct member_request;
bool handler_changes_members(uint8_t type);
int handler_member_request(const struct rpc_request *r, uint64_t fresh_id, struct member_request *q,
			   struct answer *out);
void handler_member_done(const struct rpc_request *r, struct command_result *result,
			 struct answer *out);
/* Builds the response to a write that the store has finished. */
void handler_written(const struct rpc_request *r, const struct command_result *result,
		     struct answer *out);
/* Returns the message for an errno with which the store has rejected a write. */
const char *handler_error_text(int error);
/*
 * These functions handle lease requests: they build the command, build the response to a write, and
 * answer reads. handler_command, handler_written and handler_read call them.
 */
int handler_lease_command(const struct rpc_request *r, struct command *c, struct answer *out);
void handler_lease_written(const struct rpc_request *r, int error,
			   const struct command_result *result, struct answer *out);
void handler_lease_read(struct store *s, const struct rpc_request *r, struct answer *out);
static inline bool handler_is_lease(uint8_t type)
{
	return type >= REQUEST_LEASE_GRANT && type <= REQUEST_LEASE_LIST;
}
/*
 * These functions handle DRAFT requests, the steps of `tallyctl publish` and `rollback`.
 * handler_draft_written builds their responses, in place of handler_written.
 */
int handler_draft_command(struct store *s, const struct rpc_request *r, struct command *c,
			  struct answer *out);
void handler_draft_written(struct store *s, const struct rpc_request *r,
			   const struct command_result *result, struct answer *out);
/* Answers a SAVES request, which lists past changes for `tallyctl log`, `show`, `blame` and `undo`.
 * Returns 0, or a negative errno for which the caller must still build the error response. */
int handler_saves(struct mvcc *m, const struct rpc_request *r, struct answer *out);
/* Answers SAVES, LOG, TREE and REVISION requests for handler_read. */
void handler_history(struct store *s, const struct rpc_request *r, struct answer *out);
static inline bool handler_is_history(uint8_t type)
{
	return (type >= REQUEST_LOG && type <= REQUEST_REVISION) || type == REQUEST_SAVES;
}
/* Builds the error response for a key or revision that the MVCC store could not read. */
void handler_refuse_read(struct store *s, struct span key, uint64_t rev, int error,
			 struct answer *out);
/* Builds the error response for a read whose read barrier has failed. */
void handler_unreadable(struct store *s, const struct rpc_request *r, int error,
			struct answer *out);

#endif
