/* messages.h: the set of revisions whose messages (`publish -m`) an operator has erased. Private to
 * store/mvcc.
 *
 * A message is stored in its revision's first record, which may be of any key, and may stay. So the
 * ranges of cuts can't describe it. An encoded set follows the last cut of a list:
 *
 *   u32  0, which is the length of no cut's first key
 *   u64  floor: all revisions up to this one are in the set
 *   u64  each further revision, in rising order
 *
 * An empty span is an empty set. */
#ifndef TALLY_STORE_MVCC_CUT_MESSAGES_H
#define TALLY_STORE_MVCC_CUT_MESSAGES_H

#include "base/codec.h"

/* A set that would list more revisions gets a higher floor instead. */
#define MESSAGES_LISTED_MAX 8192u

bool messages_are_valid(struct span set);
/* The other functions need valid sets. */
bool messages_have(struct span set, uint64_t revision);
/* Returns the highest revision in the set, or 0. */
uint64_t messages_last(struct span set);
/* Appends the union of two sets and of all revisions up to `floor`. */
void messages_unite(struct span a, struct span b, uint64_t floor, struct writer *out);
/* Adds a revision to the set in `w`, which may be empty, unless that has a higher one. Only
 * messages_unite limits the size. */
void messages_add(struct writer *w, uint64_t revision);

#endif
