/* admit.h: the changes of the membership that a member makes for a new machine.
 *
 * The functions wait for the cluster, so no thread of the store may call them. */
#ifndef TALLY_STORE_JOIN_ADMIT_H
#define TALLY_STORE_JOIN_ADMIT_H

#include "store/join/message.h"
#include "store/store.h"

/* Adds the machine as a learner, and writes the voters into out->voters. The member to replace is
 * removed first only if it has the same name or address. On failure, returns a negative errno with
 * one line in out->refusal. */
int admit_learner(struct store *s, const struct admit_request *q, struct admit_reply *out);
/* Removes the learner again. Returns 0 if it is gone. Never removes a voter. */
int admit_undo(struct store *s, const struct admit_request *q);

#endif
