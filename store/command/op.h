/* op.h: an asynchronous operation of the store, such as a read barrier or a command. */
#ifndef TALLY_STORE_COMMAND_OP_H
#define TALLY_STORE_COMMAND_OP_H

#include "store/command/command.h"

/* What a mount reads after a barrier: the file `ino`, or if that is 0, the key and the names in
 * it. */
struct store_scope {
	uint64_t ino;
	size_t key_size;
	char key[MVCC_KEY_MAX + 1];
};

/* An operation on its way: memory of the caller's, kept until done is called. */
struct store_op {
	void (*done)(struct store_op *op); /* set by the caller */
	struct command_result
		/* its reply is done's to free. result.error: 0, -ETIMEDOUT, -EINTR, -EIO,
		 * -ESHUTDOWN, or what apply said */
		result;
	/* of a command that is done: its id.sequence; 0 if it was never proposed */
	uint64_t sequence;
	/* private to the store */
	struct store_op *next;
	struct store_op *prev;
	int64_t deadline_ns;
	int64_t resend_ns;
	int64_t expires_ns; /* An heir's command is not sent from this time on; 0 means no limit. */
	bool withdrawn;     /* The command has expired, and `bytes` holds its withdrawal. */
	uint64_t ticket; /* The id of the read index request, or of the membership request. */
	uint64_t read_index; /* A confirmed read completes once this log index is applied. */
	int refusal; /* The negative errno of a command that was refused before it was proposed. */
	uint32_t reserve; /* sequences for its parts */
	void *staging;
	uint8_t kind;
	uint8_t state;
	bool interrupted;
	struct writer bytes;
	bool lenient;
	bool blocked;
	uint64_t settle_index;
	uint64_t settle_ticket;
	/* Set by a mount before a barrier, or NULL. The barrier then waits only for the held saves
	 * in the scope, and not for those that the mount shows itself. It returns false for all
	 * saves. A thread of the store may call it several times, and only while saves are held. */
	bool (*scope)(struct store_op *op, struct store_scope *out);
	/* set by the store */
	bool unconfirmed; /* of a store_read that went on without a quorum: others may know more */
	/* Set by the caller of store_submit, or NULL: waits on for a command whose caller is let go
	 * with -ETIMEDOUT or -EINTR though it may still take effect. The command keeps its id, and
	 * heir->done is called once its outcome is known, or with -ESHUTDOWN. It may be called
	 * before `done` of the caller's. */
	struct store_op *heir;
	/* Set by the caller of store_submit: the command may wait for STORE_DEFER_NS, so that it
	 * shares a round and a sync with the next one. */
	bool deferred;
	bool inherited; /* told to done: the heir waits on */
	/* told to done with -ETIMEDOUT: the command was applied or refused, and this node cannot
	 * know which */
	bool decided;
};

#endif
