/* inflight.h: the table of operations that this node's callers wait for. README.md draws their
 * states.
 *
 * One mutex protects the table. Callers add and cancel operations, the loop sends and expires them,
 * and the applier completes them. The thread that removes an operation owns it, and calls op->done
 * outside the mutex.
 *
 * Writes get their sequence number here. At most COMMAND_WINDOW numbers are open at a time, because
 * the dedup table remembers that many. Further writes wait in order. Reads form a queue along which
 * read ids, read indexes and deadlines all increase.
 *
 * Writes with content also wait for their turn under a limit on the bytes in flight (send_limit.h),
 * so later commands can overtake them. All other writes are sent in the order of their arrival. The
 * exception is a user whose changes are paced, because a large write keeps the window from moving.
 * With op->caller_waits, the timeout of a waiting write restarts whenever content of this node is
 * applied. */
#ifndef TALLY_STORE_REPLICA_INFLIGHT_H
#define TALLY_STORE_REPLICA_INFLIGHT_H

#include "store/store.h"

/* To learn the outcome of an expired command, a node sends a no-op with the same id. The no-op has
 * this type, and releases a name reservation that does not exist, so all versions fail it with
 * -ENOENT. A command that op->successor takes over never has this type. */
#define INFLIGHT_WITHDRAWAL COMMAND_RESERVE

/* The chunks of a write and its final command must fit into a part of the dedup window. */
#define INFLIGHT_CHUNKS_MAX (COMMAND_WINDOW / 2 + 64)

struct inflight;

/* How much content a write has, and which user's share of the link it takes. */
struct inflight_content {
	uint64_t bytes;
	uint32_t uid;
};

/* Creates the table of operations in flight. Sequence numbers start at 1 each time the node starts.
 * The callback `numbered` tells a large write its sequence number (inflight_add_chunked), and runs
 * without the table's mutex. */
struct inflight *inflight_new(uint64_t origin, uint64_t epoch, int64_t timeout_ns,
			      void (*numbered)(void *staging, uint64_t sequence));
/* Sets the node's id in a table that was created with origin 0. Writes wait until this call. */
void inflight_adopt(struct inflight *p, uint64_t origin, uint64_t epoch);
void inflight_free(struct inflight *p); /* Frees the table, which must be empty. */

/* Adds a read barrier to the table. The loop thread requests its Raft read index later. */
void inflight_add_read(struct inflight *p, struct store_op *op, int64_t now_ns);

/* What a read does when there is no quorum: it fails, or it succeeds with local data. */
enum read_mode { READ_NEEDS_QUORUM, READ_MAY_BE_STALE };
enum lease_question { LEASE_ASK_TTL, LEASE_ASK_RENEWAL };

/* Adds a read barrier after which the operation does not complete, but waits for the leader's
 * answer about `lease` (inflight_take_lease_ops). */
void inflight_add_lease(struct inflight *p, struct store_op *op, uint64_t lease,
			enum lease_question question, int64_t now_ns);
/* Returns whether an operation from inflight_add_lease has passed its barrier, and still waits. */
bool inflight_has_lease_ops(struct inflight *p);
/* Adds a write whose encoded command is in op->bytes. The command gets its id once a sequence
 * number is free in the dedup window. */
void inflight_add_write(struct inflight *p, struct store_op *op, int64_t now_ns);
/* Works like inflight_add_write, but the write first waits for its turn, unless it is small. */
void inflight_add_content(struct inflight *p, struct store_op *op, struct inflight_content content,
			  int64_t now_ns);
/* Returns whether a write waits for its turn, which a later inflight_send will give it. */
bool inflight_awaits_turn(struct inflight *p);
/* These return the current limit on the content in flight, and send_limit_is_tight. */
uint64_t inflight_bytes_max(struct inflight *p);
bool inflight_is_tight(struct inflight *p);
/* Adds the final command of a write that is sent in chunks. The command is withheld until
 * inflight_release. `chunks_count` more sequence numbers are reserved, so the chunks never wait for
 * a number. The table's `numbered` callback later gets `staging` and the command's sequence number,
 * or 0 if the write ends before it has one. */
void inflight_add_chunked(struct inflight *p, struct store_op *op, uint32_t chunks_count,
			  void *staging, struct inflight_content content, int64_t now_ns);
/* Adds one chunk of a large write to the table. `sequence` identifies that write, and `chunk`
 * counts its chunks from 0. Each chunk has its own deadline. */
void inflight_add_chunk(struct inflight *p, struct store_op *op, uint64_t sequence, uint32_t chunk,
			int64_t now_ns);
/* Gives a write from inflight_add_chunked its encoded command and a new deadline, and lets it be
 * sent. The function takes ownership of `bytes`, even if the write has ended. */
void inflight_release(struct inflight *p, uint64_t sequence, struct writer *bytes, int64_t now_ns);
/* Restarts the timeout of a write that has op->caller_waits or more than 1 MiB of content. Returns
 * false if the write has ended. */
bool inflight_extend(struct inflight *p, uint64_t sequence, int64_t now_ns);
/* Makes `op` wait for the command that `successor` took over from a timed-out operation. Returns
 * false if that command is no longer in flight. See store_join in store.h. */
bool inflight_join(struct inflight *p, struct store_op *successor, struct store_op *op,
		   int64_t now_ns);
/* Limits how long a command is resent after its caller has timed out. `successor` is the operation
 * that holds the command. store_expire in store.h has the contract. */
void inflight_expire(struct inflight *p, struct store_op *successor, int64_t began_ns);
/* Adds a write that admission refused. inflight_take_overdue returns it with `error`. */
void inflight_add_failed(struct inflight *p, struct store_op *op, int error);
/* Marks the operation to be returned by inflight_take_overdue with -EINTR. */
void inflight_cancel(struct inflight *p, struct store_op *op);
/* Cancels the operation at the time `at_ns`, unless its own deadline comes first. */
void inflight_interrupt(struct inflight *p, struct store_op *op, int64_t at_ns);
enum time_out_scope { TIME_OUT_READS, TIME_OUT_READS_AND_WRITES };
/* Expires all reads that need a quorum, and if asked also all writes that have a deadline.
 * Returns whether any operation is overdue now. */
bool inflight_time_out(struct inflight *p, enum time_out_scope scope);

/* Passes the unsent writes to `send` in order, until it returns false. A command must not enter a
 * log at or after its `expires_ns`. */
void inflight_send(struct inflight *p, int64_t now_ns,
		   bool (*send)(void *ctx, struct span command, int64_t expires_ns), void *ctx);
/* A write with op->deferred waits to share a Raft round with the next write. Returns the time at
 * which that wait ends, or 0 if no write waits. */
int64_t inflight_deferred_ns(struct inflight *p);
/* Lets a write that was submitted with op->deferred be sent now. Returns false if there is none. */
bool inflight_hurry(struct inflight *p);
/* Marks the writes that were sent before `before_ns` as unsent, because they may have been lost. */
void inflight_resend(struct inflight *p, int64_t before_ns);
/* Cancels the writes whose op->only_in_term names a term before `term`. */
void inflight_begin_term(struct inflight *p, uint64_t term);
/* Returns whether any pending write was last sent before `before_ns`. */
bool inflight_has_sent(struct inflight *p, int64_t before_ns);

bool inflight_has_new_reads(struct inflight *p);
/* Gives all new reads the id of the Raft read index request that covers them. */
void inflight_assign_read_id(struct inflight *p, uint64_t read_id);
/* Gives the read index to all reads with an id up to `read_id`. Returns whether there were any. */
bool inflight_confirm_reads(struct inflight *p, uint64_t read_id, uint64_t index);

/* Sets aside an operation that is blocked by a stored but unapplied write (a held save), until its
 * deadline or inflight_take_parked. Returns true if the operation has been cancelled meanwhile. */
bool inflight_park(struct inflight *p, struct store_op *op);
/* Records that apply has skipped a write, because it conflicts with another write that is stored
 * but not applied yet (a held save). Returns false if the write has ended or is already marked. */
bool inflight_block(struct inflight *p, uint64_t sequence);
/* Ends the wait of a write that apply has skipped (inflight_block). If `settled`, the conflict with
 * the held save is over, and the write is resent with a flag that forbids skipping it again. */
void inflight_unblock(struct inflight *p, uint64_t sequence, bool settled);

/* The take functions remove operations, and return them as a list linked by op->next, or NULL, with
 * result.error set. This one takes the reads whose read index is applied. Lease operations among
 * them stay, to wait for the leader's answer. */
struct store_op *inflight_take_reads(struct inflight *p, uint64_t applied);
struct store_op *inflight_take_parked(struct inflight *p);
/* Calls `ends`, under the table's mutex, for each lease renewal or lease query that has passed its
 * read barrier. Removes and returns the operations for which `ends` has set a result and returned
 * true. If `ends` encodes a command into op->bytes instead, the operation becomes that write. */
struct store_op *inflight_take_lease_ops(struct inflight *p,
					 bool (*ends)(void *ctx, struct store_op *op), void *ctx);
/* Removes and returns the reads that accept stale data when there is no quorum. Each is marked as
 * possibly stale (op->unconfirmed). */
struct store_op *inflight_take_stale_reads(struct inflight *p);
/* Removes and returns the reads that accept no stale data, with `error` as their result. */
struct store_op *inflight_take_fresh_reads(struct inflight *p, int error);
struct store_op *inflight_take_write(struct inflight *p, uint64_t sequence);
/* Works like inflight_take_write, for a write that was applied. The send limit learns from
 * the two times (send_limit_measure). */
struct store_op *inflight_complete_write(struct inflight *p, uint64_t sequence, int64_t now_ns,
					 int64_t content_ns);
/* Returns whether this boot of the node has assigned the sequence number. */
bool inflight_has_issued(struct inflight *p, uint64_t sequence);
/* Removes and returns the writes in flight that a newly installed snapshot already contains,
 * according to the callback `applied`. Their results are unknown, so they end with -ETIMEDOUT. The
 * chunks of a large write cannot fail, so they end with 0. */
struct store_op *inflight_take_applied(struct inflight *p,
				       bool (*applied)(void *ctx, uint64_t sequence), void *ctx);
/* Takes the operations that timed out (-ETIMEDOUT) or were cancelled (-EINTR). If a write may have
 * been sent, op->successor stays in the table to receive the outcome. */
struct store_op *inflight_take_overdue(struct inflight *p, int64_t now_ns);
struct store_op *inflight_take_all(struct inflight *p, int error);
/* Takes all operations of a failed node, with -EIO. If the store is still `readable`, the reads
 * that accept stale data succeed instead. */
struct store_op *inflight_take_after_failure(struct inflight *p, bool readable);
/* Returns whether a cancelled operation still waits for inflight_take_overdue. */
bool inflight_overdue(struct inflight *p);
bool inflight_empty(struct inflight *p);
/* Counts the reads and writes in flight. Any thread may call it. */
void inflight_counts(struct inflight *p, size_t *reads, size_t *writes);
/* Returns the read id of the oldest waiting read, or 0 if that read has none. Raft need not retry
 * older requests. */
uint64_t inflight_oldest_read_id(struct inflight *p);

/* Calls op->done for each operation in a list that a take function returned. */
void inflight_finish(struct store_op *list);

#endif
