/* admit.h: the membership changes that a member makes for a new machine.
 *
 * The functions wait for the cluster, so no thread of the store may call them. */
#ifndef TALLY_EXT_SETUP_JOIN_ADMIT_H
#define TALLY_EXT_SETUP_JOIN_ADMIT_H

#include "ext/setup/join/message.h"
#include "ext/setup/join/token.h"
#include "store/store.h"

/* The membership changes that were made for a joining machine, recorded so that they can be
 * undone. */
struct join_changes {
	/* True if a learner was added for the joining machine. Otherwise the machine takes over the
	 * existing member with the same name, as after a lost disk. */
	bool added;
	/* True if the member that `join --replace` names was moved to an unused port, because the
	 * joining machine has its address. */
	bool displaced;
};

/* Adds a joining machine as a learner, or lets it take over a dead member of the same name. Writes
 * the cluster's voters into out->voters. Removes no member. On failure, returns a negative errno
 * with one line in out->refusal. */
int admit_learner(struct store *s, const struct token_terms *terms, const struct admit_request *q,
		  struct join_changes *done, struct admit_reply *out);
/* Undoes the membership changes for a machine whose join has failed. Returns 0 if its learner is
 * gone. Never removes a voter. */
int admit_undo(struct store *s, const struct admit_request *q, const struct join_changes *done);
/* Consumes a single-use token by deleting its record. Returns -ENOENT if another machine has
 * already used it. */
int admit_use_token(struct store *s, const struct token_terms *terms, char why[JOIN_WHY_BYTES]);

#endif
