/* subscriber.h: the subscriber is the part of a mirror that pulls changes from the upstream, on the
 * `follow` thread. This header has its state, and the steps shared by following, jumping and
 * checking. Only subscriber.c and follow*.c include it. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_SUBSCRIBER_H
#define TALLY_EXT_MIRROR_FOLLOW_SUBSCRIBER_H

#include "ext/mirror/feed/feed.h"
#include "ext/mirror/follow/check.h"
#include "ext/mirror/follow/jump.h"
#include "ext/mirror/follow/source.h"

/* An upstream counts as failed if it is this late with an answer. */
#define GRACE_NS (2000 * MS)
#define BULK_PATIENCE_NS (FEED_WAIT_NS_MAX + GRACE_NS)

#define CHECK_NS (3600000 * MS)

/* Why a mirror fetches a snapshot of its paths (a jump). JUMP_BEHIND reuses the unchanged files of
 * the old store. The later reasons fetch all files. */
enum jump_reason { JUMP_NONE, JUMP_BEHIND, JUMP_COPY, JUMP_REPAIR, JUMP_RESET };

/* A cursor from the upstream's last answer, with a buffer that keeps its key valid. */
struct place {
	struct feed_cursor cursor;
	char key[MVCC_KEY_MAX];
};

struct subscriber {
	struct mirror *m;
	struct source source;
	struct grant grant;
	/* True if a new store in DATA needs a restart of the node. The thread then exits. */
	bool ended;
	/* True if the upstream has more changes than its last answer held. */
	bool behind;
	struct place revision;     /* The cursor in a revision that spans several answers. */
	uint64_t compact_revision; /* The compact revision that was last wanted for the store. */
	int64_t work_began_ns;     /* The time at which the batch or the jump was begun. */

	enum jump_reason reason;
	/* A requested reset is abandoned at this time, unless an upstream has answered. */
	int64_t reset_ns;
	struct jump *jump; /* The jump in progress, or NULL before its first answer. */
	struct feed_position jump_to;
	struct place jump_place;
	uint64_t jump_bytes;
	/* During the initial sync or a reset, the revoked labels of the new cluster. */
	struct labels jump_labels;
	/* The last table of accounts that an upstream has sent, for the store of the next jump. */
	struct writer accounts;
	uint64_t accounts_stamp;

	bool checks;
	bool check_is_next;
	int64_t check_ns;
	struct check check;
	struct feed_position check_position;
	struct place check_place;
};

/* Copies a cursor out of an answer. */
void subscriber_set_place(struct place *p, const struct feed_cursor *cursor);
/* Returns a random monotonic time between 0.5 and 1.5 times `around_ns` from now. */
int64_t subscriber_jittered_time(int64_t around_ns);
/* Wakes the watchers, releases the mutex `writing`, and completes waiting read barriers. */
void subscriber_end_writing(struct mirror *m);

/* Writes f->accounts to a store, without a flush. The caller must be that store's writer. */
void subscriber_store_accounts(struct subscriber *f, struct mvcc *store);

/* Discards a partly received revision. */
void subscriber_drop_revision(struct subscriber *f);
/* Discards a partly received jump. The jump remains pending, and starts over. */
void subscriber_drop_jump(struct subscriber *f);
/* Starts a jump from the beginning. A pending jump keeps its reason if that comes later in enum
 * jump_reason. */
void subscriber_want_jump(struct subscriber *f, enum jump_reason reason);
/* Fails over to another upstream. The arguments are those of source_failed. */
void subscriber_upstream_failed(struct subscriber *f, int error, uint8_t status);
/* Reports an error of this machine's disk in the health text, and pauses. If the disk is full, also
 * deletes the history (room_free_all). */
void subscriber_disk_failed(struct subscriber *f, int error);

/* Returns true during the initial sync and during a reset, when the mirror accepts any cluster. */
bool subscriber_accepts_any(const struct subscriber *f);
/* Sends a request and waits for the answer, like source_ask. If the answer is from the expected
 * cluster, adopts its member list and its revoked secrets (labels). Otherwise FEED_OK becomes
 * FEED_OTHER_CLUSTER. Returns -EINTR if a reloaded secret has changed the mirrored paths. */
int subscriber_ask(struct subscriber *f, struct feed_request *r, struct feed_answer *a);

/* These functions replace a damaged store (follow_old_store.c). The first returns true if the
 * upstream, whose position is `head`, has yet to be asked about that store, and then asks it. */
bool follow_judge_old_store(struct subscriber *f, const struct feed_position *head);
/* Deletes the damaged store if the cluster has all its changes. Returns true if there was one. */
bool follow_drop_old_store(struct subscriber *f);

/* Fetches one page of a jump, and switches to the new store after the last (follow_jump.c). */
void follow_jump_turn(struct subscriber *f);

/* These functions compare the store's checksums with the upstream's (follow_check.c). They decide
 * whether a check is due, begin it, and compare one page. */
bool follow_check_is_due(struct subscriber *f);
void follow_check_begin(struct subscriber *f);
void follow_check_turn(struct subscriber *f);
/* Reports that the store differs from the upstream's, and begins to fetch all files again. */
void follow_check_repair(struct subscriber *f);

#endif
