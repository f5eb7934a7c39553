/* sighting.h: polls the status of a mirror, for `tallyctl join` and `tallyctl mirror reset`. A
 * sighting is the result of one poll. */
#ifndef TALLY_CMD_TALLYCTL_MIRROR_SIGHTING_H
#define TALLY_CMD_TALLYCTL_MIRROR_SIGHTING_H

#include "cmd/tallyctl/ctl.h"
#include "store/config.h"
#include "store/mirroring/feed/paths.h"

/* What a mirror has last said about itself. */
struct sighting {
	uint64_t cluster_id; /* The cluster of the mirror's copy, or 0. */
	/* The ID changes with each start of the daemon. It is PROTOCOL_UNMOUNTED until the mount is
	 * up. */
	uint64_t mount_id;
	uint64_t revision;
	uint64_t received_bytes;
	bool has_copy;
	bool follows; /* True if the mirror is healthy, and has an upstream. */
	char health[STORE_HEALTH_BYTES];
	char paths[4 * MIRROR_PATHS_BYTES]; /* The paths of the copy, as paths_print writes them. */
};

/* Asks the first endpoint for its status. *out stays unchanged if the mirror does not answer. */
void sighting_take(struct ctl *ctl, struct sighting *out);

/* Waits until the mirror follows an upstream, with `paths` unless that is NULL. Returns false after
 * a signal, or if the mirror has received nothing for twice --timeout. Prints nothing. *now holds
 * the last answer. */
bool sighting_await_following(struct ctl *ctl, const struct mirror_paths *paths,
			      struct sighting *now);
/* Polls the status into *now until the mirror follows, or says why not, or the time is up. */
void sighting_await_verdict(struct ctl *ctl, struct sighting *now);
/* Returns true if an upstream refuses the mirror's copy, so that only a reset helps. */
bool sighting_has_other_history(const struct sighting *s);

#endif
