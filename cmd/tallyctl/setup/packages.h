/* packages.h: asks dpkg and rpm which files they own. The functions print nothing. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_PACKAGES_H
#define TALLY_CMD_TALLYCTL_SETUP_PACKAGES_H

#include "base/codec.h"

/* A list starts zeroed, and always needs packages_free. */
struct packages {
	struct writer files; /* For each file: its package and its path, each with a NUL. */
};

/* Lists the files that packages own below the absolute `directory`. Returns NULL, or the name of a
 * package manager that is installed but has failed. */
const char *packages_read(const char *directory, struct packages *out);
/* Returns a package that owns something below `directory`, or NULL. The directory itself does not
 * count. The string belongs to the list. */
const char *packages_owner_below(const struct packages *p, const char *directory);
void packages_free(struct packages *p);

#endif
