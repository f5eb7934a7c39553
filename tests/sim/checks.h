/* checks.h: what must always hold, looked at wherever the production code passes by (the linker
 * sends its calls through __wrap_... here): election safety, log matching, leader completeness,
 * state-machine safety (equal hashes of what each entry put), applied <= committed <= durable on a
 * quorum, and that what was made durable is found again. */
#ifndef TALLY_TESTS_SIM_CHECKS_H
#define TALLY_TESTS_SIM_CHECKS_H

#include "tests/sim/machine.h"

void checks_begin(void);
void checks_machine_died(struct machine *m);
/* Its disk is new. */
void checks_forget(struct machine *m);
/* The disk of `to` is a copy of the disk of `from`, and has made the same promises. */
void checks_copy(struct machine *to, const struct machine *from);
/* Every machine that runs begins to read all of its store. */
void checks_audit(void);
/* Was an entry committed while they read? Then the results can't be compared. */
bool checks_audit_met_a_commit(void);
/* Has every member applied all that is committed? */
bool checks_at_rest(void);
/* Some time after the audit: every member has applied all entries, and holds the same data. */
void checks_converged(void);
/* Does it believe that it leads? */
bool checks_leads(const struct machine *m);
/* The highest entry that any machine knew to be committed. */
uint64_t checks_committed(void);

#endif
