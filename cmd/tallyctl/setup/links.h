/* links.h: finds the symlinks below /etc that lead into a mount, such as those of adopt. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_LINKS_H
#define TALLY_CMD_TALLYCTL_SETUP_LINKS_H

#define LINKS_TOP "/etc"
/* adopt keeps the original directory beside the link, under a name with this suffix. */
#define LINKS_ORIGINAL_SUFFIX ".before-tallyfs"

/* Calls `fn` for each link whose target is at or below `mountpoint`. The search touches no mount
 * below /etc, because a mount may hang. */
void links_each(const char *mountpoint, void (*fn)(void *ctx, const char *link, const char *target),
		void *ctx);
/* Calls `fn` for each original directory that adopt has kept below /etc, with the path that the
 * link had. This search touches no mount either. */
void links_each_original(void (*fn)(void *ctx, const char *link, const char *original), void *ctx);

#endif
