/* ledger.h: how much all commands have stored, and how much history each user has made lately.
 *
 * The ledger is replicated state. Only commands that are `checked` change it, so it is the same on
 * all nodes. Apply owns it. docs/internals/room.md tells what it is for. Private to store/. */
#ifndef TALLY_STORE_STATE_LEDGER_H
#define TALLY_STORE_STATE_LEDGER_H

#include "store/mvcc/mvcc.h"

/* If more users than this make history at a time, the further ones share the last account. */
#define LEDGER_ACCOUNTS_MAX 64u
/* An account falls by half of the room for history in this time. */
#define LEDGER_PERIOD_S 3600

struct ledger_account {
	uint32_t uid;
	uint64_t bytes;    /* of history, less what has been forgiven */
	uint64_t revision; /* the last one that was charged */
};

/* A zeroed ledger is that of a new store. */
struct ledger {
	uint64_t written;    /* bytes that commands have stored; it only grows */
	int64_t forgiven_ns; /* the accounts are up to date as of this time of the cluster */
	/* The last revision that replaced or deleted a file, and its user. */
	uint64_t replaced_revision;
	uint32_t replaced_uid;
	uint64_t other_revision; /* the last such revision of any other user */
	uint32_t count;
	struct ledger_account accounts[LEDGER_ACCOUNTS_MAX];
};

/* -EBADMSG, or an error of store/mvcc/mvcc.h. */
int ledger_load(struct mvcc *m, struct ledger *out);
/* Between mvcc_begin and mvcc_end. */
void ledger_save(struct mvcc *m, const struct ledger *l);

/* Lowers the accounts for the time that has passed, where history has `room` bytes. An account
 * ends when compaction to `floor` has taken all its history. */
void ledger_forgive(struct ledger *l, int64_t now_ns, uint64_t room, uint64_t floor);
/* May the user make so much more history? The accounts share `room` as store/state/user_share.h
 * says. */
bool ledger_allows(const struct ledger *l, uint32_t uid, uint64_t bytes, uint64_t room);
/* The user's account rises by `bytes`, to `most` at most. */
void ledger_charge(struct ledger *l, uint32_t uid, uint64_t bytes, uint64_t most,
		   uint64_t revision);

/* The user has replaced or deleted a file in this revision. */
void ledger_note_replaced(struct ledger *l, uint32_t uid, uint64_t revision);
/* Has any other user done so after `floor`? */
bool ledger_others_have_history(const struct ledger *l, uint32_t uid, uint64_t floor);

#endif
