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

/* Says how much of a pinned file version has been superseded. */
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
	/* The total size of the superseded blocks that only pins keep alive. */
	_Atomic uint64_t bytes;
	struct usage usage; /* The size of the superseded, pinned blocks for each user. */
	void (*released)(void *ctx);
	void *ctx;
};

/* Initializes the table of pins. `released` is called, without the table's lock, when a pin that
 * pins_await marked is released. */
void pins_init(struct pins *t, void (*released)(void *ctx), void *ctx);
/* Destroys the table of pins. All pins must have been released. */
void pins_done(struct pins *t);

/* Revokes each pin for which `gone` returns true, after a snapshot has replaced the store. The
 * callback must not use the table of pins. */
void pins_revoke_if(struct pins *t, bool (*gone)(void *ctx, uint64_t ino, uint64_t main),
		    void *ctx);
bool pin_is_revoked(const struct pin *h);

/* Pins a file version. Pins are reference-counted, so each call needs one pin_release. */
struct pin *pins_acquire(struct pins *t, uint64_t ino, uint64_t main, uint64_t size);
void pin_release(struct pin *h);
/* Returns the `ctx` with which the pin's table was initialized. */
void *pin_context(const struct pin *h);
bool pins_any(const struct pins *t);

/* Records that at least `part` of each pinned version of the file is superseded, and charges the
 * pins' users. */
void pins_supersede(struct pins *t, uint64_t ino, enum pin_part part);
/* Charges a pin to the user `uid`, and records that at least `part` of its version is superseded. A
 * new pin is charged to root. */
void pin_assign(struct pin *h, uint32_t uid, enum pin_part part);
uint64_t pins_bytes(const struct pins *t);
uint64_t pins_bytes_of(struct pins *t, uint32_t uid);
/* Implements mvcc_revoke_pins. A revoked pin no longer protects any block. */
uint32_t pins_revoke(struct pins *t);

/* Returns true if a version of the file with a revision in [from, end) is pinned. */
bool pins_between(struct pins *t, uint64_t ino, uint64_t from, uint64_t end);
/* Requests the `released` callback for all current pins of a file. Returns false if the file has no
 * pins. */
bool pins_await(struct pins *t, uint64_t ino);

#endif
