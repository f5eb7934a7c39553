/* mirror_poll.h: polls the status of a mirror, for `tallyctl join` and `tallyctl mirror reset`. */
#ifndef TALLY_EXT_MIRROR_CTL_MIRROR_POLL_H
#define TALLY_EXT_MIRROR_CTL_MIRROR_POLL_H

#include "cmd/tallyctl/ctl.h"
#include "store/config.h"
#include "store/command/paths.h"

/* What a mirror has last said about itself. */
struct mirror_poll {
	uint64_t cluster_id; /* The cluster of the mirror's copy, or 0. */
	/* The ID changes with each start of the daemon. It is PROTOCOL_UNMOUNTED until the mount is
	 * up. */
	uint64_t mount_id;
	uint64_t revision;
	uint64_t received_bytes;
	bool has_copy;
	bool follows; /* True if the mirror is healthy, and has an upstream. */
	char health[STORE_HEALTH_BYTES];
	enum health_code health_code;
	char paths[4 * MIRROR_PATHS_BYTES]; /* The paths of the copy, as paths_print writes them. */
};

/* Asks the first endpoint for its status. *out stays unchanged if the mirror does not answer. */
void mirror_poll_once(struct ctl *ctl, struct mirror_poll *out);

/* Waits until the mirror follows an upstream, with `paths` unless that is NULL. Returns false after
 * a signal, or if the mirror has received nothing for twice --timeout. Prints nothing. *now holds
 * the last answer. */
bool mirror_poll_until_following(struct ctl *ctl, const struct mirror_paths *paths,
				 struct mirror_poll *now);
/* Polls the status into *now until the mirror follows, or says why not, or the time is up. */
void mirror_poll_until_verdict(struct ctl *ctl, struct mirror_poll *now);

#endif
