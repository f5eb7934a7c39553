/* A store next to a plain model of it: every record and block that was ever put, so that what any revision shows, and what compaction has to
 * leave, can be told by looking through lists. */
#ifndef TALLY_TESTS_UNIT_TEST_COMPACT_H
#define TALLY_TESTS_UNIT_TEST_COMPACT_H

#include "test_mvcc.h"

#include "base/clock.h"
#include "store/mvcc/inside.h"
#include "tests/lib/intern.h"

#include <poll.h>

#define KEYS 12
#define BLOCKS 4

struct version {
	int key;
	uint64_t main;
	uint64_t ino; /* 0: a tombstone */
	size_t size;
	char content[BLOCKS]; /* of each block, or of the whole if it is small; 0: zeros */
	bool touch;
};

struct piece {
	uint64_t ino;
	uint32_t block;
	uint64_t main;
	bool hole;
};

struct model {
	struct fixture *f;
	struct version *versions;
	size_t versions_count;
	struct piece *pieces;
	size_t pieces_count;
	uint64_t dice;
	uint64_t floor;
};

uint64_t throw_dice(struct model *m, uint64_t sides);

/* One command with one change or a few. */
void model_step(struct model *m);

/* From the floor on every revision shows what it always did; below it none does. */
void check_revisions(struct model *m, uint64_t stride);
size_t records_to_stay(const struct model *m);
size_t blocks_to_stay(const struct model *m);
void count_stored(struct fixture *f, uint64_t *records, uint64_t *blocks);

/* What is left in LMDB, and in the index, is what has to be. */
void check_left(struct model *m);

/* Within 20 s, or it fails. */
void await_compacted(struct fixture *f, uint64_t floor);
void raise_floor(struct fixture *f, uint64_t revision);
void compact_to(struct fixture *f, uint64_t revision);
void model_free(struct model *m);

#endif
