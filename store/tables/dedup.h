/* dedup.h: one dedup window per node records which of its operations were applied. So each
 * operation is applied only once (Raft dissertation, 6.3).
 *
 * Only the apply thread uses these functions. Private to store/. */
#ifndef TALLY_STORE_TABLES_DEDUP_H
#define TALLY_STORE_TABLES_DEDUP_H

#include "store/command/command.h"

#include <stdbool.h>

/* The number of 64-bit words in a dedup window's bitmap. There is one extra word, because the
 * window's lowest sequence number can fall in the middle of a word. */
#define DEDUP_WORDS (COMMAND_WINDOW / 64u + 1u)
#define DEDUP_NAME_BYTES 32

/* The size of a range of inode numbers that is allocated to a node for its new files. */
#define DEDUP_RANGE_INOS COMMAND_NUMBERS_COUNT
#define DEDUP_RANGES 2u
struct dedup_ino_range {
	uint64_t first; /* The first inode number of the range, or 0 if the range is unused. */
	uint64_t used[DEDUP_RANGE_INOS / 64u];
};

struct dedup_window {
	uint64_t origin;
	uint64_t epoch;
	/* The low-water mark: all lower sequence numbers were applied or abandoned. */
	uint64_t low_water;
	uint64_t end; /* One past the highest sequence number that was applied. */
	/* A ring bitmap of applied operations. Sequence s is bit s % 64 of word s / 64 %
	 * DEDUP_WORDS. */
	uint64_t seen[DEDUP_WORDS];
	/* The inode number ranges allocated to the node, newest first. */
	struct dedup_ino_range numbers[DEDUP_RANGES];
	/* True if the store may hold chunks of large writes from the node whose commands this dedup
	 * window tracks. */
	bool stages;
	/* All writes that the node has sent in chunks since its last start have sequence numbers
	 * below this value. */
	uint64_t stages_end;
	char name[DEDUP_NAME_BYTES];
};

struct dedup_table {
	struct dedup_window **items;
	size_t count;
};

/* Loads all dedup windows from the store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int dedup_table_load(struct dedup_table *s, struct mvcc *m);
void dedup_table_done(struct dedup_table *s);
/* Returns a node's dedup window, and creates it if needed. `s` owns the window. */
struct dedup_window *dedup_table_get(struct dedup_table *s, uint64_t origin);
/* Returns a node's dedup window, or NULL. Unlike dedup_table_get it never creates a window, so it
 * is safe to call on only some replicas. */
struct dedup_window *dedup_table_find(const struct dedup_table *s, uint64_t origin);

/* Deletes the dedup windows and staged writes of nodes that are no longer members. Call it
 * between mvcc_begin and mvcc_end. */
struct raft_members;
void dedup_table_retain(struct dedup_table *s, struct mvcc *m, const struct raft_members *members);

/* Marks a command as applied and returns true, unless it is a duplicate or its node has abandoned
 * it. Either way, the dedup window advances to the low-water mark in `id`, below which the node has
 * finished all commands. Sets *moved if that mark or the node's boot epoch advanced. */
bool dedup_admit(struct dedup_window *s, const struct command_id *id, bool *moved);
/* Returns true if the operation was already applied, or was abandoned by its node. Changes
 * nothing. */
bool dedup_has_seen(const struct dedup_window *s, uint64_t epoch, uint64_t sequence);
/* Preallocates a range of inode numbers, starting at `first`, to the node for its new files. The
 * range is valid until the node has two newer ranges. */
void dedup_allocate_inos(struct dedup_window *s, uint64_t first);
bool dedup_ino_available(const struct dedup_window *s, uint64_t ino);
void dedup_use_ino(struct dedup_window *s, uint64_t ino);
/* Encodes a dedup window for the store. The size depends on the number of operations in flight. */
void dedup_encode(const struct dedup_window *s, struct writer *w);
/* Decodes a window into `s`, keeping its node id and name. Returns -EBADMSG if it is malformed. */
int dedup_decode(struct span bytes, struct dedup_window *s);

#endif
