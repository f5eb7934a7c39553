/* quorum.h: the arithmetic of majorities: pure functions over small arrays. */
#ifndef TALLY_RAFT_CORE_QUORUM_H
#define TALLY_RAFT_CORE_QUORUM_H

#include <stdint.h>

enum quorum_vote { VOTE_NONE = 0, VOTE_GRANTED, VOTE_REJECTED };
enum quorum_outcome { QUORUM_PENDING = 0, QUORUM_WON, QUORUM_LOST };

/* Returns the size of a majority of `count` members. */
uint32_t quorum_size(uint32_t count);
/* Takes one value per voter, such as its match index, and returns the largest value that a majority
 * has reached. `count` is 1 to RAFT_MEMBERS_MAX. */
uint64_t quorum_reached(const uint64_t *values, uint32_t count);
/* Counts votes. A majority of grants wins the election. It is lost once a majority has become
 * impossible. */
enum quorum_outcome quorum_count_votes(const enum quorum_vote *votes, uint32_t count);

#endif
