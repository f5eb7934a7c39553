/* links.h: finds the symlinks below /etc that lead into a mount. */
#ifndef TALLY_EXT_SETUP_CTL_LINKS_H
#define TALLY_EXT_SETUP_CTL_LINKS_H

/* Warns of each link whose target is at or below `mountpoint`, which `leave` has unmounted. The
 * search touches no mount below /etc, because a mount may hang. */
void links_warn(const char *mountpoint);

#endif
