/* ledger.h: accounts for the bytes that all commands have stored, and for the history that each
 * user has recently created.
 *
 * The ledger is replicated state, which the apply thread owns. Only commands with `checks` change
 * it. Private to store/. */
#ifndef TALLY_STORE_TABLES_LEDGER_H
#define TALLY_STORE_TABLES_LEDGER_H

#include "store/mvcc/mvcc.h"

/* The maximum number of per-user history accounts. Further users share the last account. */
#define LEDGER_ACCOUNTS_MAX 64u
/* The old file versions (history) that are charged to a user are forgiven over time. In each period
 * of this length, the charge falls by half of the total space for history. */
#define LEDGER_PERIOD_S 3600

struct ledger_account {
	uint32_t uid;
	/* The bytes of history that the user has created, less the decay over time. */
	uint64_t bytes;
	uint64_t revision; /* The last revision whose history was charged to this user. */
};

/* The history accounts of all users. A new store has a zeroed ledger. */
struct ledger {
	uint64_t written; /* The total bytes that commands have ever stored. */
	/* The cluster time at which each user's charge for history was last reduced
	 * (ledger_decay). */
	int64_t decayed_ns;
	/* The last revision that replaced or deleted a file, and the user who made that
	 * revision. */
	uint64_t replaced_revision;
	uint32_t replaced_uid;
	/* The last revision in which a user other than replaced_uid replaced or deleted a file. */
	uint64_t other_revision;
	uint32_t count;
	struct ledger_account accounts[LEDGER_ACCOUNTS_MAX];
};

/* Loads the ledger from the store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int ledger_load(struct mvcc *m, struct ledger *out);
/* Stores the ledger. Call it between mvcc_begin and mvcc_end. */
void ledger_save(struct mvcc *m, const struct ledger *l);

/* Reduces the history charged to each user by half of `capacity`, the space for history, per
 * LEDGER_PERIOD_S elapsed. An account is removed once it is empty, or once its last revision has
 * been compacted (`compact_rev`). */
void ledger_decay(struct ledger *l, int64_t now_ns, uint64_t capacity, uint64_t compact_rev);
/* Adds `bytes` to the user's history account, which is capped at `most`. */
void ledger_charge(struct ledger *l, uint32_t uid, uint64_t bytes, uint64_t most,
		   uint64_t revision);

/* Records that the user replaced or deleted a file in this revision. */
void ledger_note_replaced(struct ledger *l, uint32_t uid, uint64_t revision);

/* The state of the store, by which a user's history is judged. */
struct ledger_state {
	uint64_t capacity; /* The limit for live data plus history in bytes, or 0 for none. */
	uint64_t live;     /* The size of the live data. */
	int64_t now_ns;
	uint64_t compact_rev;
};
/* Returns the bytes of history that all users together may create. */
uint64_t ledger_history_bytes(uint64_t capacity, uint64_t live);
/* Returns true if the user may create `bytes` more history in a nearly full store. There is no
 * limit if the capacity is 0, or if only this user's own history would be pushed out. */
bool ledger_admits(const struct ledger *l, uint32_t uid, uint64_t bytes, struct ledger_state state);

#endif
