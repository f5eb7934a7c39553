/* members.h: pure functions that validate, query and compare Raft configurations. */
#ifndef TALLY_RAFT_CORE_MEMBERS_H
#define TALLY_RAFT_CORE_MEMBERS_H

#include "raft/raft.h"

/* Returns true if the configuration follows the rules listed at struct raft_members. */
bool members_valid(const struct raft_members *m);
bool members_has_voter(const struct raft_members *m, uint64_t id);
/* Like members_has_voter, but an outgoing voter does not count. */
bool members_has_new_voter(const struct raft_members *m, uint64_t id);
bool members_has_learner(const struct raft_members *m, uint64_t id);
static inline bool members_joint(const struct raft_members *m)
{
	return m->outgoing_count > 0;
}
/* Returns true if two non-joint configurations have the same voters, learners and opaque context
 * data. The order of ids is ignored. */
bool members_same(const struct raft_members *a, const struct raft_members *b);
/* Writes all distinct member ids to `out`, and returns their number. `out` needs 3 *
 * RAFT_MEMBERS_MAX slots. */
uint32_t members_ids(const struct raft_members *m, uint64_t *out);
/* Returns the number of voters that are in only one of the two configurations. */
uint32_t members_voters_changed(const struct raft_members *a, const struct raft_members *b);

#endif
