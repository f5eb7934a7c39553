/* force_new_cluster.h: makes a new cluster from one member's data after a permanent quorum loss. */
#ifndef TALLY_STORE_RECOVERY_FORCE_NEW_CLUSTER_H
#define TALLY_STORE_RECOVERY_FORCE_NEW_CLUSTER_H

#include "base/error.h"
#include "store/command/command.h"
#include "store/recovery/restore.h"

struct recover_options {
	const char *address; /* The node's new address (HOST:PORT), or NULL to keep the old one. */
	uint64_t before;     /* The index of the first log entry to leave out, or 0 for none. */
	bool force;          /* Accept a node that has handed its vote over, or is joining. */
	/* Reports each entry that `before` leaves out. `command` is NULL if the entry holds
	 * none. */
	void (*dropped)(uint64_t index, const struct command *command);
	/* If this is set, damaged data is dropped and reported (salvage.h) instead of refused. */
	const struct mvcc_salvage_events *salvage;
};

/* Makes the stopped node in DATA the only member of a new cluster. The node keeps its name, all
 * keys and all history. Log entries that are not known to be committed are applied too, because
 * some may have been acknowledged.
 *
 * The recovery is atomic: after a crash, the node starts with its old data or as the new cluster.
 * On failure, the function returns a negative errno, writes one line to `why`, and has changed
 * nothing. -EBUSY means that a daemon is running, -ERANGE that `before` is not possible,
 * and -EINPROGRESS that the node was still joining. */
int store_recover(const char *data, const struct recover_options *options, struct restored *out,
		  struct error *why);

#endif
