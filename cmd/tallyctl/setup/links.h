/* links.h: finds the symlinks below /etc that lead into a mount. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_LINKS_H
#define TALLY_CMD_TALLYCTL_SETUP_LINKS_H

#define LINKS_TOP "/etc"

/* Calls `fn` for each link whose target is at or below `mountpoint`. The search touches no mount
 * below /etc, because a mount may hang. */
void links_each(const char *mountpoint, void (*fn)(void *ctx, const char *link, const char *target),
		void *ctx);

#endif
