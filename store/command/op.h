/* op.h: an asynchronous operation of the store, such as a read barrier or a command. */
#ifndef TALLY_STORE_COMMAND_OP_H
#define TALLY_STORE_COMMAND_OP_H

#include "store/command/command.h"

#include <sys/queue.h>

/* Names what a mount is about to read after a read barrier: the file `ino`, or if `ino` is 0, the
 * path `key` and its directory entries. */
struct store_scope {
	uint64_t ino;
	/* True if the path may resolve to a different inode than the one with this mount's own held
	 * save. The read then waits for that save, as it would for another node's. */
	bool may_miss_own_save;
	size_t key_size;
	char key[MVCC_KEY_MAX + 1];
};

/* A write's place under the node's limit on content in flight (store/replica/send_limit.h). */
struct store_turn {
	TAILQ_ENTRY(store_op) link;
	bool waits;
	uint64_t flow;          /* 0 for a command that is not limited. */
	uint64_t content_bytes; /* The content of the whole write, or 0 if it is not limited. */
	uint16_t account;       /* Whose sequence numbers the write counts as, or 0 (inflight.c). */
	/* The positions, in bytes of its flow, at which this command starts and its write ends. */
	uint64_t start;
	uint64_t end;
	uint64_t bytes;           /* What the command counts against the limit. */
	uint64_t bytes_in_flight; /* What all commands counted when this one got its turn. */
};

/* An operation in flight. The caller owns the memory, and keeps it valid until `done` is called. */
struct store_op {
	void (*done)(struct store_op *op); /* The caller sets this completion callback. */
	/* The callback `done` must free result.reply. result.error is 0, -ETIMEDOUT,
	 * -EINTR, -EIO, -ESHUTDOWN, or the error from apply. */
	struct command_result result;
	/* The sequence number of a completed command, or 0 if it was never proposed. */
	uint64_t sequence;
	/* The caller of a read may set this to the result of burst_read (base/burst.h). With 0, the
	 * read neither uses a read lease nor asks for one. */
	int64_t burst_ns;
	/* The fields from here to hold_sync_question are private to the store. */
	struct store_op *next;
	struct store_op *prev;
	int64_t deadline_ns;
	int64_t resend_ns;    /* When to repeat a membership request or a question about a lease. */
	int64_t sent_ns;      /* When the command was last proposed or forwarded. */
	int64_t submitted_ns; /* The time when a membership request was made. */
	/* After `successor` (below) has taken over a command, the command is not sent from this
	 * time on. 0 means no limit. */
	int64_t expires_ns;
	/* True if the command has expired before its outcome was known. `bytes` then holds a no-op
	 * with the same id, which is sent instead. */
	bool withdrawn;
	uint64_t request_id; /* The id of the read index request, or of the membership request. */
	uint64_t read_index; /* A confirmed read completes once this log index is applied. */
	/* The leader requires this nonce in a membership request, against replays. It is 0 until
	 * the leader has sent the nonce. */
	uint64_t challenge;
	int refusal; /* The negative errno of a command that was refused before it was proposed. */
	/* For a write that is sent in chunks: how many sequence numbers are set aside for those
	 * chunks. */
	uint32_t chunks_count;
	void *staging;
	struct store_turn turn;
	uint8_t kind;
	uint8_t state;
	bool interrupted;
	struct writer bytes;
	bool allow_stale; /* The read may succeed without a quorum. */
	/* Apply has skipped the command, because it conflicts with a write that is stored but not
	 * applied yet (a held save). */
	bool blocked;
	/* After its barrier, the operation asks the leader about this lease, unless the id is 0. */
	uint64_t lease;
	bool renews; /* The leader is asked to restart the timer of `lease`. */
	uint64_t hold_sync_index;
	uint64_t hold_sync_question;
	/* A mount may set this callback to name the file or directory that it reads after a read
	 * barrier. The barrier then waits only for the stored but unapplied writes (held saves)
	 * that affect it, except those that the mount already shows to its readers. If the callback
	 * returns false, all held saves count. A thread of the store may call it several times, but
	 * only while saves are held. */
	bool (*scope)(struct store_op *op, struct store_scope *out);
	/* The store sets this if a store_await_readable succeeded without a quorum, so the data may
	 * be stale. */
	bool unconfirmed;
	/* An optional second operation that takes over the command if this one fails with
	 * -ETIMEDOUT or -EINTR. Such a detached command keeps its id. successor->done is called
	 * once the outcome is known, or with -ESHUTDOWN. It may run before this operation's
	 * `done`. */
	struct store_op *successor;
	/* The caller of store_submit sets this to let the command wait up to STORE_DEFER_NS. It can
	 * then share a Raft round trip and an fsync with the next command. */
	bool deferred;
	/* The caller of store_submit sets this if it waits for the result however long that takes.
	 * The timeout then restarts while the write waits behind others that make progress. It must
	 * not be set for a client, which may have given up, and relies on the time limit. */
	bool caller_waits;
	/* The leader may set this to its Raft term before store_submit. The command then enters the
	 * log in this term or never, and a later term fails the operation with -EINTR. */
	uint64_t only_in_term;
	/* The store sets this if the operation has timed out or was cancelled, but its command
	 * stays in flight. The operation `successor` then receives the outcome. */
	bool inherited;
	/* The store sets this with -ETIMEDOUT if the command was applied, but this node cannot know
	 * its result. */
	bool decided;
};

/* What a file's pending changes would take if they were written back now. Sizes are in bytes. */
struct store_save {
	uint32_t uid;
	bool is_new;    /* True if the file is not in the store yet. */
	uint64_t bytes; /* The content that is to be sent. */
	uint64_t cost;  /* The space for the new records and blocks (mvcc/cost.h). */
	int64_t growth; /* The change in the cost of the live data. */
};

#endif
