/* cut_model.h: the cuts that the cluster has applied, and what they hide.
 *
 * This is a plain list of the cuts in the commands. It shares no code with the store's table, which
 * merges and forgets them. */
#ifndef TALLY_TESTS_SIM_CUT_MODEL_H
#define TALLY_TESTS_SIM_CUT_MODEL_H

#include "store/mvcc/cut.h"
#include "tests/sim/revisions.h"

/* How far a store has got. The past that can be read depends on nothing else. */
struct position {
	uint64_t applied;
	uint64_t compact_rev;
};

/* Forgets the last run. */
void cut_model_begin(void);
struct position position_of(const struct mvcc *store);
/* Returns the position after the erasure that has this log index. */
struct position position_of_erasure(uint64_t index);

/* Returns the revisions [from, until) in which cuts hide a key. Both are 0 if there are none. */
struct cut cut_model_of_key(struct position p, struct span key);
/* Returns true if a read of the key must give -ENODATA. */
bool cut_model_hides(struct position p, const struct key_history *h, uint64_t revision);
/* Returns true if it may. A cut can also hide the time before the key was created. */
bool cut_model_may_hide(struct position p, const struct key_history *h, uint64_t revision);
/* Returns true if a read of the keys in [start, end) may give -ENODATA. An empty `end` means no
 * limit. */
bool cut_model_meets(struct position p, struct span start, struct span end, uint64_t revision);
/* Returns true if no revision can read the version `v`, which was replaced at `end`. */
bool cut_model_deletes(struct position p, const struct key_history *h, const struct key_version *v,
		       uint64_t end);

#endif
