/* pairs.h: runs with two members, in which either may continue alone.
 *
 * pairs.c adds outages and an operator to the random faults, and checks the invariants of a pair.
 * pair_endings.c then plays the cases whose outcome is only certain without other faults. */
#ifndef TALLY_TESTS_SIM_PAIRS_H
#define TALLY_TESTS_SIM_PAIRS_H

#include "tests/sim/machine.h"

/* Stops machines, cuts their power and forces them to continue alone, until `until_ns`. */
void pairs_begin(int64_t until_ns);
/* Checks the invariants, and may schedule a power cut if `ready` changes the configuration. */
void pairs_note_ready(struct machine *m, const struct raft *r, const struct raft_ready *ready);
/* Plays a reboot, and then a removal, a rollback, a split brain, or a force after a rollback. The
 * run must have converged. */
void pairs_play_ending(void);

struct machine *pairs_partner(const struct machine *m);
/* Returns true if both members run, and know that their votes are committed. */
bool pairs_both_vote(void);
/* Runs `member down --force` on a thread of the machine, and returns its error. */
int pairs_force(struct machine *m);
/* Notes that the machine has the only vote without its partner's consent. */
void pairs_note_usurper(struct machine *m);
/* Reports that `m` sets its data aside, because its forced partner lacks its last entries. */
void pairs_note_overruled(struct machine *m);

#endif
