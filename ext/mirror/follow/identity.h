/* identity.h: the text file DATA/mirror, which marks a data directory as a mirror's.
 *
 *   tallyfs-mirror 1
 *   id 81c0...          a random number in 16 hex digits, drawn when DATA was new or cloned
 *   name web7
 *   machine 5e07...     the value of store_config.machine */
#ifndef TALLY_EXT_MIRROR_FOLLOW_IDENTITY_H
#define TALLY_EXT_MIRROR_FOLLOW_IDENTITY_H

#include "base/error.h"
#include "store/config.h"

struct mirror_identity {
	uint64_t id;
	char name[STORE_NAME_MAX];
	uint64_t machine;
};

/* Reads DATA/mirror without locking DATA. Returns false if the file is missing or malformed. */
bool mirror_identity_read(const char *data, struct mirror_identity *out);
/* Reads DATA/mirror, and writes it if it is missing or out of date. If the name or machine differs,
 * DATA must have been cloned, and gets a new id. The caller has locked DATA. On failure, returns a
 * negative errno and writes one line to `why`. */
int mirror_identity_open(const struct store_config *config, struct mirror_identity *out,
			 struct error *why);

#endif
