/* pins.h: pins the versions of large files that are being read, so that compaction does not delete
 * their blocks. Any thread may call these functions.
 *
 * A version is identified by inode number and main revision. A record that was read pins its
 * version until record_done. Once a newer version supersedes pinned blocks, they are charged to the
 * pin's user. */
#ifndef TALLY_STORE_MVCC_PINS_H
#define TALLY_STORE_MVCC_PINS_H

#include "store/mvcc/usage.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#define PINS_BUCKETS 1024u

struct pin;

/* Says how much of a file version that a reader has open was replaced by newer versions. */
enum pin_part {
	PIN_NOTHING,
	PIN_TAIL, /* Only the last block is superseded, because the file was appended to. */
	PIN_WHOLE /* All blocks are superseded, because the file was rewritten or deleted. */
};

struct pins {
	pthread_mutex_t lock;
	/* The hash table of the pins, keyed by inode number. */
	LIST_HEAD(pin_list, pin) buckets[PINS_BUCKETS];
	atomic_size_t count;
	/* The total size of the old file blocks that compaction retains only because readers still
	 * have them open. */
	_Atomic uint64_t bytes;
	/* For each user, the size of the old file blocks that compaction retains because the user
	 * still has them open. */
	struct usage usage;
	void (*released)(void *ctx);
	void *ctx;
};

/* Initializes the table of pinned file versions. The callback `released` runs, without the table's
 * lock, when a pin that compaction waits for (pins_await) is released. */
void pins_init(struct pins *t, void (*released)(void *ctx), void *ctx);
/* Destroys the table of pins. All pins must have been released. */
void pins_done(struct pins *t);

/* After a snapshot has replaced the store, revokes the pin of each file version that `gone` reports
 * as missing. The callback must not use the table of pins. */
void pins_revoke_if(struct pins *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main),
		    void *ctx);
bool pin_is_revoked(const struct pin *h);

/* Pins a file version, so that compaction does not delete its blocks. Pins are reference-counted,
 * so each call needs one pin_release. */
struct pin *pins_acquire(struct pins *t, uint64_t ino, uint64_t main, uint64_t size);
void pin_release(struct pin *h);
/* Returns the `ctx` that was passed to pins_init for this pin's table. */
void *pin_context(const struct pin *h);
bool pins_any(const struct pins *t);

/* Records that a file has changed while readers have older versions of it open. `part` says whether
 * the last block or all blocks were replaced. The replaced blocks then count towards the quota of
 * each such reader's user. */
void pins_supersede(struct pins *t, uint64_t ino, enum pin_part part);
/* Makes a pinned file version count towards the quota of the user `uid`. Also records that newer
 * versions have replaced at least `part` of it. Until this call, a pin is charged to root. */
void pin_assign(struct pin *h, uint32_t uid, enum pin_part part);
uint64_t pins_bytes(const struct pins *t);
uint64_t pins_bytes_of(struct pins *t, uint32_t uid);
/* Revokes the pins on old file versions of the non-root user who pins the most space, so that
 * compaction may delete their blocks. Returns that uid, or 0 if there is no such user. */
uint32_t pins_revoke(struct pins *t);

/* Returns true if a version of the file with a revision in [from, end) is pinned. */
bool pins_between(struct pins *t, uint64_t ino, uint64_t from, uint64_t end);
/* Asks for the `released` callback when any current pin of the file is released, so that compaction
 * can retry. Returns false if the file has no pins. */
bool pins_await(struct pins *t, uint64_t ino);

/* Lists the inode number of each pinned version below the revision `end`. The caller frees the
 * result. */
uint64_t *pins_before(struct pins *t, uint64_t end, size_t *count);
/* Asks for the `released` callback when any pin of the file below the revision `end` is released,
 * so that compaction can retry. Returns the number of such pins. */
size_t pins_await_before(struct pins *t, uint64_t ino, uint64_t end);

#endif
