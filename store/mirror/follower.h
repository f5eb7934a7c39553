/* follower.h: the state of the thread that follows, and the steps that its three activities share.
 * Only follower.c and the follow files include it. */
#ifndef TALLY_STORE_MIRROR_FOLLOWER_H
#define TALLY_STORE_MIRROR_FOLLOWER_H

#include "store/mirror/check.h"
#include "store/mirror/jump.h"
#include "store/mirror/source.h"

#define CHECK_NS (3600000 * MS)

/* Why a mirror jumps. Each reason but the first needs all files from the upstream. */
enum jump_reason { JUMP_NONE, JUMP_BEHIND, JUMP_COPY, JUMP_REPAIR, JUMP_RESET };

/* The place at which an answer has ended. */
struct place {
	struct feed_cursor cursor;
	char key[MVCC_KEY_MAX];
};

struct follower {
	struct mirror *m;
	struct source source;
	struct grant grant;
	bool ended;                /* The store in DATA is no longer the open one. */
	bool behind;               /* The last answer has announced more. */
	struct place revision;     /* The place within a revision that takes several answers. */
	uint64_t compact_revision; /* The upstream's compact revision that the store has adopted. */
	int64_t work_began_ns;     /* The time at which the journal or the jump was begun. */

	enum jump_reason reason;
	int64_t reset_ns;  /* A reset that has no jump yet lapses at this time. */
	struct jump *jump; /* The jump, from its first answer on. */
	struct feed_position jump_to;
	struct place jump_place;
	uint64_t jump_bytes;
	struct labels jump_labels; /* The table of a cluster that the store does not belong to. */

	bool checks;
	bool check_is_next;
	int64_t check_ns;
	struct check check;
	struct feed_position check_position;
	struct place check_place;
};

/* Copies a cursor out of an answer. */
void follower_set_place(struct place *p, const struct feed_cursor *cursor);
/* Returns a random monotonic time between 0.5 and 1.5 times `around_ns` from now. */
int64_t follower_time_around(int64_t around_ns);
/* Wakes the watchers, releases the mutex `writing`, and lets waiting reads pass. */
void follower_end_writing(struct mirror *m);

/* Forgets the part of a revision that has arrived so far. */
void follower_drop_revision(struct follower *f);
/* Forgets the part of a jump that has arrived so far. The reason for the jump stays. */
void follower_drop_jump(struct follower *f);
/* Begins a jump anew. An earlier reason that asks for more stays in force. */
void follower_want_jump(struct follower *f, enum jump_reason reason);
/* Turns to another upstream. The arguments are those of source_failed. */
void follower_upstream_failed(struct follower *f, int error, uint8_t status);
/* Reports an error of this machine's disk in the health text, and pauses. */
void follower_disk_failed(struct follower *f, int error);

/* Returns true if the next store may belong to any cluster. */
bool follower_accepts_any(const struct follower *f);
/* Works like source_ask, and adopts the revoked labels in the answer. An answer from another
 * cluster gets FEED_OTHER_CLUSTER, whatever the upstream says. */
int follower_ask(struct follower *f, struct feed_request *r, struct feed_answer *a);

/* Fetches one page of a jump, and switches to the new store after the last (follow_jump.c). */
void follow_jump_turn(struct follower *f);

/* These functions decide about a check, begin it, and compare one page (follow_check.c). */
bool follow_check_is_due(struct follower *f);
void follow_check_begin(struct follower *f);
void follow_check_turn(struct follower *f);

#endif
