/* checks.h: the invariants that the simulator checks while the production code runs.
 *
 * The linker routes the production code's calls through the __wrap_ functions in checks*.c. They
 * check election safety, log matching and leader completeness. They check state machine safety by
 * hashing what each entry writes. An applied entry must be committed, and a committed entry must be
 * durable on a quorum. Durable data must still be there after a restart. */
#ifndef TALLY_TESTS_SIM_CHECKS_H
#define TALLY_TESTS_SIM_CHECKS_H

#include "tests/sim/machine.h"

void checks_begin(void);
void checks_machine_died(struct machine *m);
/* Forgets the machine's state, because it has a new disk. */
void checks_forget(struct machine *m);
/* Notes that the disk of `to` is now a copy of the disk of `from`, with the same entries and
 * votes. */
void checks_copy(struct machine *to, const struct machine *from);
/* Notes that `m` was rolled back, and that all machines restart. It may then lead a term once more,
 * if that term has left no entry anywhere. The entries of such terms no longer bind later ones. */
void checks_erase_lost_terms(const struct machine *m);
/* Starts the audit, in which every running machine reads its whole store. */
void checks_audit(void);
/* Returns true if an entry was committed during the audit. Its results cannot be compared then. */
bool checks_audit_met_a_commit(void);
/* Returns true if every member has applied all committed entries. */
bool checks_at_rest(void);
/* Checks that every member has applied all entries and holds the same data. Call it some time after
 * the audit. */
void checks_converged(void);
/* Returns true if the machine believes that it is the leader. */
bool checks_leads(const struct machine *m);
/* Returns the highest index that any machine has seen committed. */
uint64_t checks_committed(void);

#endif
