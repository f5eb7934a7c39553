/* mirror_keys.h: the real keyrings of the simulated members and mirrors. They are made once in a
 * process, and all runs share them. */
#ifndef TALLY_TESTS_SIM_MIRROR_KEYS_H
#define TALLY_TESTS_SIM_MIRROR_KEYS_H

#include "ext/mirror/feed/keyring.h"

/* The keyrings of a site's mirror, and of a mirror with fewer paths that the first can feed. */
struct site_keys {
	struct keyring *site;
	struct keyring *leaf;
};

struct mirror_keys {
	struct keyring *member;
	struct site_keys whole_tree; /* The site's key opens all paths. */
	struct site_keys most_paths; /* The site's key opens only some, so its history has gaps. */
};
extern struct mirror_keys mirror_keys;

/* Fills in mirror_keys. Call it outside all simulated threads. */
void mirror_keys_setup(void);

#endif
