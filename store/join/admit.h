/* admit.h: the changes of the membership that a member makes for a new machine.
 *
 * The functions wait for the cluster, so no thread of the store may call them. */
#ifndef TALLY_STORE_JOIN_ADMIT_H
#define TALLY_STORE_JOIN_ADMIT_H

#include "store/join/message.h"
#include "store/store.h"

/* What admit_learner has changed. */
struct admission {
	/* True if a learner was added. Otherwise the new node takes over the member of its name, as
	 * after a lost disk. */
	bool added;
	bool displaced; /* True if the member to replace had to give up its address. */
};

/* Gives the machine a place in the cluster, and writes the voters into out->voters. Removes no
 * member. On failure, returns a negative errno with one line in out->refusal. */
int admit_learner(struct store *s, const struct admit_request *q, struct admission *done,
		  struct admit_reply *out);
/* Takes back an admission. Returns 0 if the learner is gone. Never removes a voter. */
int admit_undo(struct store *s, const struct admit_request *q, const struct admission *done);

#endif
