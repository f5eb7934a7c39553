/* holds.h: which versions of large files somebody is reading, so that compaction leaves their blocks alone. Any thread.
 *
 * A version is (ino, main): the file as of that revision. A record that was read holds its version
 * until record_done. Once the file has given blocks of a held version up, they count for the user
 * of the hold. */
#ifndef TALLY_STORE_MVCC_HOLDS_H
#define TALLY_STORE_MVCC_HOLDS_H

#include "store/mvcc/usage.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define HOLDS_BUCKETS 1024u

struct hold;

/* How much of a version its file has given up. */
enum hold_part {
	HOLD_NOTHING,
	HOLD_TAIL, /* its last block: the file was appended to */
	HOLD_WHOLE /* the file was rewritten or deleted */
};

struct holds {
	pthread_mutex_t lock;
	struct hold *buckets[HOLDS_BUCKETS]; /* by ino */
	atomic_size_t count;
	_Atomic uint64_t bytes; /* that the holds keep for themselves */
	struct usage usage;     /* the same by user */
	void (*released)(void *ctx);
	void *ctx;
};

/* `released` is called, with no lock held, when a hold has gone that holds_await was told to tell of. */
void holds_init(struct holds *t, void (*released)(void *ctx), void *ctx);
/* None may be left. */
void holds_done(struct holds *t);

/* Another store has taken the place of this one: `gone` says which versions it has not, and must not use the table. */
void holds_judge(struct holds *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main), void *ctx);
bool hold_is_gone(const struct hold *h);

/* Counts: each is to be released. */
struct hold *holds_take(struct holds *t, uint64_t ino, uint64_t main, uint64_t size);
void hold_release(struct hold *h);
/* The `ctx` of its table. */
void *hold_context(const struct hold *h);
bool holds_any(const struct holds *t);

/* The file has given up at least this part of each version that is held now. */
void holds_outdate(struct holds *t, uint64_t ino, enum hold_part part);
/* The same for one hold, which counts for this user from now on. A new hold counts for root. */
void hold_assign(struct hold *h, uint32_t uid, enum hold_part part);
uint64_t holds_bytes(const struct holds *t);
uint64_t holds_bytes_of(struct holds *t, uint32_t uid);
/* As mvcc_revoke_holds. A hold that is gone keeps no blocks. */
uint32_t holds_revoke(struct holds *t);

/* Is a version held with from <= main < end? */
bool holds_between(struct holds *t, uint64_t ino, uint64_t from, uint64_t end);
/* Tell when a version of this file is released. False: none is held any more. */
bool holds_await(struct holds *t, uint64_t ino);

#endif
