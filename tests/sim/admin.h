/* admin.h: changes the membership of a running cluster. Machines lose their disks and rejoin, or
 * are added and removed. Leadership is transferred. */
#ifndef TALLY_TESTS_SIM_ADMIN_H
#define TALLY_TESTS_SIM_ADMIN_H

#include "store/members/member_request.h"
#include "tests/sim/machine.h"

enum admin_mode {
	ADMIN_NOTHING,
	ADMIN_WIPES,  /* Machines lose their disks, one at a time. */
	ADMIN_CHANGES /* Members are added and removed. */
};

void admin_begin(enum admin_mode mode, int64_t until_ns);
/* Returns true if this machine may lose its data now. A majority must always keep its data. */
bool admin_may_lose(const struct machine *m);
/* Kills the machine and wipes its data, sometimes except for DATA/node. At its next start, the
 * machine asks to rejoin. Call this outside all simulated threads. */
void admin_replace(struct machine *m);
/* Submits a request on a thread of the machine, waits for it, and returns its error. */
int admin_ask(struct machine *m, const struct member_request *q);
/* Notes which wiped machines have become voters again. */
void admin_look(void);
/* Returns true if the leader lists the machine as a member, with the machine's current id. */
bool admin_is_member(const struct machine *m);

#endif
