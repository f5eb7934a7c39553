/* store.h: the replicated store, as the file system and the client endpoint use it.
 *
 * Two rules make both kinds of reading out of one: reads (store_get and its kin) are answered at
 * once from this node's applied state; a linearizable reader first passes a store_barrier, after
 * which they include every write that had completed anywhere before it began. A write is a command
 * that is proposed (store_submit) and done once this node has applied it, so it includes one's own.
 *
 * Operations are asynchronous: nothing here waits for the cluster. Threads of the store call
 * op->done exactly once; it must not wait for anything, but may read. Errors are negative
 * errnos. */
#ifndef TALLY_STORE_STORE_H
#define TALLY_STORE_STORE_H

#include "store/command/command.h"
#include "store/command/op.h"
#include "store/config.h"
#include "store/mvcc/mvcc.h"

struct store;
struct leases;
struct watch_hub;

/* Locks DATA, opens the log and the store, recovers, starts the threads. Does not wait for a
 * leader. On failure a negative errno and one line in `why`: what is wrong, where, what to do. Call
 * after the process's last fork. */
int store_open(const struct store_config *config, struct store **out, char *why, size_t why_size);
/* A cluster of one: waits, at most timeout=, until it has applied all of its log, so that after a
 * crash the first read, a serial one too, finds what was there before. With others it returns at
 * once: what they have done meanwhile nobody can wait for. Not on a thread of the store. */
void store_settle(struct store *s);
/* Hands leadership over, fails what is pending with -ESHUTDOWN, ends the threads: done is called
 * for nothing any more. What was read and not ended yet (record_done) may still be. No op may be
 * submitted any more. */
void store_stop(struct store *s);
/* store_stop, if it was not called; then syncs and closes. Nothing that was read may be left. */
void store_close(struct store *s);

/* done(op) once reads here include all that had completed in the cluster when this was called.
 * -ETIMEDOUT without a quorum. Any thread. */
void store_barrier(struct store *s, struct store_op *op);
/* The same for a mount's reads. With degraded_serial it is done without a quorum, too, while this
 * node hears none: at once, or as soon as that is known. Reads are then of this node's own state,
 * which never goes back. With `leased`, the caller's thread may call done before this returns. */
void store_read(struct store *s, struct store_op *op);
/* Does this node hear no quorum? Then whatever needs one waits, and may do so in vain. A recent
 * picture. Any thread. */
bool store_cut_off(struct store *s);
/* Proposes a command; done(op) once it is applied here. Everything is copied. The store stamps id,
 * time_ns and clock_ns. A WRITE or PUT whose content is too large for one entry is staged by the
 * store itself. It is applied at most once, however often leaders change. -ETIMEDOUT: it may still
 * take effect, but enters no log later than half a timeout after that. Any thread. */
void store_submit(struct store *s, const struct command *c, struct store_op *op);
/* A command that is `deferred` waits no longer. Any thread. */
void store_hurry(struct store *s);
/* `op` waits for the command of an heir, with a timeout of its own, and leaves it to the heir again
 * if that passes. False, and nothing happens, if the heir does not wait: somebody else does, or the
 * outcome is on its way. `heir` must not be ended yet. Any thread. */
bool store_join(struct store *s, struct store_op *heir, struct store_op *op);
/* A call that began at `began_ns` was told that the command of `heir` timed out. The command then
 * enters a log within one and a half timeouts from `began_ns`, or it ends with -ECANCELED and has
 * no effect. Without this call it is sent until it is decided. Only the first call counts. `heir`
 * must have been zeroed before store_submit, and must not be ended yet. Any thread. */
void store_expire(struct store *s, struct store_op *heir, int64_t began_ns);
/* The caller was interrupted: done(op) comes soon, with -EINTR unless it was too late. `op` must
 * not be done yet: the caller's lock sees to that. Any thread. */
void store_cancel(struct store *s, struct store_op *op);
/* The same as soon as it is at_ns (clock_mono_ns), if the operation is not done by then. It may be
 * done already, if its memory is still there. */
void store_interrupt(struct store *s, struct store_op *op, int64_t at_ns);

/* Another operation needs to know which of this node's held saves are of files that are still open.
 * The store calls `ask`, which must not wait. Then it expects one call of store_answer_holds, from
 * any thread. A file counts as open only if no last close(2) of it had returned when `ask` was
 * called. The cluster publishes the other holds after a second. NULL ends the calls. */
void store_on_hold_question(struct store *s, void (*ask)(void *ctx), void *ctx);
void store_answer_holds(struct store *s, const uint64_t *open, size_t count);

/* The reads of store/mvcc/mvcc.h on this node's store: mvcc_get(store_mvcc(s), ...). */
struct mvcc *store_mvcc(struct store *s);
/* Pictures of it for clients. */
struct dumps *store_dumps(struct store *s);
/* The leases as this node has applied them (lease.h): to look at. */
struct leases *store_leases(struct store *s);
/* The locks as this node has applied them (lock.h): to look at. */
struct locks *store_locks(struct store *s);
/* What changes on this node's store, as it is applied (watch.h). */
struct watch_hub *store_watch(struct store *s);
/* as in force; strings owned by the store */
const struct store_config *store_settings(const struct store *s);
/* quota=, or less if the disk of a member has no room for that much; 0: none. Root may use a part
 * of what is held back on the disks. Any thread. */
uint64_t store_quota(const struct store *s, uint32_t uid);
/* -ENOSPC if this node's live data would pass store_quota with `bytes` more; or with a value of
 * this size under the key, in place of what is there. Users other than root must leave the reserve,
 * and keep to their share (store/state/user_share.h). */
int store_admit(struct store *s, uint64_t bytes, uint32_t uid);
int store_admit_value(struct store *s, struct span key, uint64_t size, uint32_t uid);
#define STORE_RESERVE 20u /* the twentieth part of store_quota is for root alone, as on ext4 */
/* May a read be answered from this node's state without asking the others? -EIO once it is known to
 * have diverged from theirs. */
int store_readable(struct store *s);

/* The newest format whose commands all members can apply. It never falls. Any thread.
 * Below MVCC_FORMAT_AUTHORS, commands have no author, and a COMMAND_DRAFT is -EPROTONOSUPPORT.
 * Below MVCC_FORMAT_CHECKS, commands are not `checked`. */
uint32_t store_format(struct store *s);

/* -EIO while this node's clock is wrong: nothing that it would date is written then. Any thread. */
int store_writable(struct store *s);

/* A client's request over TCP was refused for its seal, or dropped because it was seen before:
 * @status tells how many. Any thread. */
void store_count_refused(struct store *s, bool replayed);

/* Something in the store fails its checks, and nobody knows which file it belongs to: health says
 * so from now on, and the log once. Any thread. */
void store_note_damage(struct store *s);

/* Has this node had, at any time, all that was committed until then? Before that its own state
 * shows nothing, or a part: whoever reads passes a store_barrier first, whatever the consistency.
 * Any thread. */
bool store_complete(struct store *s);

struct store_progress {
	bool complete;  /* store_complete */
	bool begins;    /* it is new, and has heard of no cluster that runs */
	bool unchecked; /* The other members have not yet confirmed that its data is its latest. */
	bool joins;     /* it is a member of one, and had nothing of it when it was opened */
	bool heard;     /* another node has answered */
	bool elects;    /* it takes part and knows no leader; never with `joins` */
	uint64_t moved; /* another number whenever it has come further */
	char health[STORE_HEALTH_BYTES];
};
/* How far this node is from that. Any thread. */
void store_progress(struct store *s, struct store_progress *out);

/* What users ask about members (member_request.h). done(op) once it is carried out, or refused:
 * result.reply is one line then. The encoded request is the store's. Any thread. */
struct member_request;
void store_member_request(struct store *s, const struct member_request *q, struct store_op *op);
/* The text of @members: a line a member. Any thread. */
void store_members_text(struct store *s, struct writer *out);

struct store_status {
	char name[STORE_NAME_MAX];
	uint64_t id;
	char role[16];
	char leader[STORE_NAME_MAX]; /* "none" when unknown */
	uint64_t term;
	uint64_t revision;
	uint64_t compact_revision;
	uint64_t raft_index; /* last entry of the log */
	uint64_t commit_index;
	uint64_t applied_index;
	uint64_t keys;
	uint64_t db_bytes;
	uint64_t used_bytes; /* of it: the rest is free pages, which will be used again */
	/* what was below this one has been deleted: compact_revision, or on its way there */
	uint64_t deleted_revision;
	uint64_t wal_bytes;
	uint64_t cluster_id;
	char health[STORE_HEALTH_BYTES]; /* "ok", or why not */
	uint64_t frames_foreign;
	uint64_t frames_malformed;
	uint64_t frames_unsealed;
	uint64_t frames_forged;
	uint64_t frames_replayed;
	uint64_t requests_refused;
	uint64_t requests_replayed;
	/* the names of members that this node does not hear; "none" */
	char silent[STORE_HEALTH_BYTES];
};
/* A recent picture, got without waiting for the cluster or the disk. Any thread. */
void store_status(struct store *s, struct store_status *out);
/* The text of @status: lines "key: value", in the order of the interface. */
void store_status_text(struct store *s, struct writer *out);
/* The value of consistency=, as a static string. */
const char *store_consistency(const struct store_config *config);

#define TALLYFS_VERSION "0.3.0"

#endif
