/* mirror_secret.h: derives a mirror's secret key from its parent's, and converts it to and from
 * text.
 *
 * The secrets form a tree, so a mirror can issue secrets to the mirrors that it feeds. The root
 * comes from the cluster's secret, and has no label and no ticket. Each step down adds one
 * component to the label, and one ticket (see keyring.h). The same parent, component, stamp and
 * paths always give the same secret. The functions are pure. Wipe a secret after use. */
#ifndef TALLY_EXT_MIRROR_FEED_MIRROR_SECRET_H
#define TALLY_EXT_MIRROR_FEED_MIRROR_SECRET_H

#include "store/command/paths.h"
#include "ext/mirror/tables/labels.h"

#define MIRROR_SECRET_BYTES 32u
/* The largest size of all tickets of one secret. */
#define MIRROR_TICKETS_BYTES (LABEL_DEPTH_MAX * (MIRROR_PATHS_BYTES + 128u))

/* The label and the paths that a mirror's secret gives access to. */
struct grant {
	struct label label;
	struct mirror_paths paths;
};

struct mirror_secret {
	uint8_t secret[MIRROR_SECRET_BYTES];
	struct grant grant;
	size_t tickets_size;
	uint8_t tickets[MIRROR_TICKETS_BYTES]; /* The chain of tickets, from the root down. */
};

/* Replaces *k by its child with the label component `component`. Returns -EINVAL if the longer
 * label is not valid, and -EACCES if the paths of *k do not cover `paths`. */
int mirror_secret_derive(struct mirror_secret *k, const char *component, uint64_t stamp,
			 const struct mirror_paths *paths);
/* Replaces *k by the secret that `tickets` lead to. Returns -EACCES unless that is *k itself, or a
 * descendant that mirror_secret_derive can make. *k is then undefined. */
int mirror_secret_descend(struct mirror_secret *k, struct span tickets);
/* Replaces *k by the descendant that `tickets` lead to, or returns -EACCES. The tickets must begin
 * with those of *k. `twin`, unless NULL, is the other secret during a rotation, and is replaced by
 * its own descendant with the same label and paths. */
int mirror_secret_descend_twin(struct mirror_secret *k, struct mirror_secret *twin,
			       struct span tickets);
void mirror_secret_wipe(struct mirror_secret *k);

/* Appends the secret as one printable line, with its newline. */
void mirror_secret_format(const struct mirror_secret *k, struct writer *out);
/* Parses a line without its newline. Returns -ENOKEY if the line does not begin like a mirror's
 * secret, and -EBADMSG if it is truncated or mistyped. */
int mirror_secret_parse(struct span line, struct mirror_secret *out);

#endif
