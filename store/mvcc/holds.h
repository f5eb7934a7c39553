/* holds.h: pins the versions of large files that are being read, so that compaction does not delete
 * their blocks. Any thread may call these functions.
 *
 * A version is identified by inode number and main revision. A record that was read pins its
 * version until record_done. Once a newer version supersedes pinned blocks, they are charged to the
 * pin's user. */
#ifndef TALLY_STORE_MVCC_HOLDS_H
#define TALLY_STORE_MVCC_HOLDS_H

#include "store/mvcc/usage.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define HOLDS_BUCKETS 1024u

struct hold;

/* Says how much of a pinned file version has been superseded. */
enum hold_part {
	HOLD_NOTHING,
	HOLD_TAIL, /* Only the last block is superseded, because the file was appended to. */
	HOLD_WHOLE /* All blocks are superseded, because the file was rewritten or deleted. */
};

struct holds {
	pthread_mutex_t lock;
	/* The hash table of the pins, keyed by inode number. */
	struct hold *buckets[HOLDS_BUCKETS];
	atomic_size_t count;
	/* The total size of the superseded blocks that only pins keep alive. */
	_Atomic uint64_t bytes;
	struct usage usage; /* The size of the superseded, pinned blocks for each user. */
	void (*released)(void *ctx);
	void *ctx;
};

/* Initializes the table of pins. `released` is called, without the table's lock, when a pin that
 * holds_await marked is released. */
void holds_init(struct holds *t, void (*released)(void *ctx), void *ctx);
/* Destroys the table of pins. All pins must have been released. */
void holds_done(struct holds *t);

/* Revokes each pin for which `gone` returns true, after a snapshot has replaced the store. The
 * callback must not use the table of pins. */
void holds_judge(struct holds *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main), void *ctx);
bool hold_is_gone(const struct hold *h);

/* Pins a file version. Pins are reference-counted, so each call needs one hold_release. */
struct hold *holds_take(struct holds *t, uint64_t ino, uint64_t main, uint64_t size);
void hold_release(struct hold *h);
/* Returns the `ctx` with which the pin's table was initialized. */
void *hold_context(const struct hold *h);
bool holds_any(const struct holds *t);

/* Records that at least `part` of each pinned version of the file is superseded, and charges the
 * pins' users. */
void holds_outdate(struct holds *t, uint64_t ino, enum hold_part part);
/* Charges a pin to the user `uid`, and records that at least `part` of its version is superseded. A
 * new pin is charged to root. */
void hold_assign(struct hold *h, uint32_t uid, enum hold_part part);
uint64_t holds_bytes(const struct holds *t);
uint64_t holds_bytes_of(struct holds *t, uint32_t uid);
/* Implements mvcc_revoke_holds. A revoked pin no longer protects any block. */
uint32_t holds_revoke(struct holds *t);

/* Returns true if a version of the file with a revision in [from, end) is pinned. */
bool holds_between(struct holds *t, uint64_t ino, uint64_t from, uint64_t end);
/* Requests the `released` callback for all current pins of a file. Returns false if the file has no
 * pins. */
bool holds_await(struct holds *t, uint64_t ino);

#endif
