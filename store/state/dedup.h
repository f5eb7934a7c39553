/* dedup.h: one dedup window per node records which of its operations were applied. So each
 * operation is applied only once (Raft dissertation, 6.3).
 *
 * Only the apply thread uses these functions. Private to store/. */
#ifndef TALLY_STORE_STATE_DEDUP_H
#define TALLY_STORE_STATE_DEDUP_H

#include "store/command/command.h"

#include <stdbool.h>

/* The size of a dedup window's bitmap. The extra word allows a low-water mark in the middle of a
 * word. */
#define SESSION_WORDS (COMMAND_WINDOW / 64u + 1u)
#define SESSION_NAME_BYTES 32

/* The size of a range of inode numbers that is allocated to a node for its new files. */
#define SESSION_NUMBERS COMMAND_NUMBERS_COUNT
#define SESSION_RANGES 2u
struct session_numbers {
	uint64_t first; /* The first inode number of the range, or 0 if the range is unused. */
	uint64_t used[SESSION_NUMBERS / 64u];
};

struct session {
	uint64_t origin;
	uint64_t epoch;
	/* The low-water mark: all lower sequence numbers were applied or abandoned. */
	uint64_t floor;
	uint64_t end; /* One past the highest sequence number that was applied. */
	/* A ring bitmap of applied operations. Sequence s is bit s % 64 of word s / 64 %
	 * SESSION_WORDS. */
	uint64_t seen[SESSION_WORDS];
	/* The inode number ranges allocated to the node in this boot, newest first. */
	struct session_numbers numbers[SESSION_RANGES];
	/* True if the store may hold chunks of staged writes from this node. */
	bool stages;
	/* All staged writes of the node's current boot have numbers below this one. */
	uint64_t stages_end;
	char name[SESSION_NAME_BYTES];
};

struct sessions {
	struct session **items;
	size_t count;
};

/* Loads all dedup windows from the store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int sessions_load(struct sessions *s, struct mvcc *m);
void sessions_done(struct sessions *s);
/* Returns a node's dedup window, and creates it if needed. `s` owns the window. */
struct session *sessions_of(struct sessions *s, uint64_t origin);
/* Returns a node's dedup window, or NULL. It creates none, so a lookup cannot make replicas
 * diverge. */
struct session *sessions_find(const struct sessions *s, uint64_t origin);

/* Deletes the dedup windows and staged writes of nodes that are no longer members. Call it
 * between mvcc_begin and mvcc_end. */
struct raft_members;
void sessions_keep(struct sessions *s, struct mvcc *m, const struct raft_members *members);

/* Returns true and marks the operation as applied, unless it was applied or abandoned before. In
 * both cases the window adopts the id's low-water mark. Sets *moved if that mark or the boot
 * epoch advanced. */
bool session_admit(struct session *s, const struct command_id *id, bool *moved);
/* Returns true if the operation was already applied, or was abandoned by its node. Changes
 * nothing. */
bool session_has_seen(const struct session *s, uint64_t epoch, uint64_t sequence);
/* Allocates the inode numbers from `first` on to the node, for its current boot. Only the two
 * newest ranges stay valid. */
void session_give(struct session *s, uint64_t first);
bool session_may_use(const struct session *s, uint64_t ino);
void session_use(struct session *s, uint64_t ino);
/* Encodes a dedup window for the store. The size depends on the number of operations in flight. */
void session_encode(const struct session *s, struct writer *w);
int session_decode(struct span bytes, struct session *s);

#endif
