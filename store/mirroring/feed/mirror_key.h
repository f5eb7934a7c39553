/* mirror_key.h: one key of a mirror: how it is derived from its parent's key, and its text form.
 *
 * The keys form a tree. Its root comes from the cluster's secret, and has no label and no ticket.
 * Each step down adds one component to the label, and one ticket. The same parent, component, stamp
 * and paths always give the same key. The functions are pure. Wipe a key after use. */
#ifndef TALLY_STORE_MIRRORING_FEED_MIRROR_KEY_H
#define TALLY_STORE_MIRRORING_FEED_MIRROR_KEY_H

#include "store/mirroring/feed/paths.h"
#include "store/machine/state/labels.h"

#define MIRROR_KEY_BYTES 32u
/* The largest size of all tickets of one key. */
#define MIRROR_TICKETS_BYTES (LABEL_DEPTH_MAX * (MIRROR_PATHS_BYTES + 128u))

/* What a mirror's key allows. */
struct grant {
	struct label label;
	struct mirror_paths paths;
};

struct mirror_key {
	uint8_t secret[MIRROR_KEY_BYTES];
	struct grant grant;
	size_t tickets_size;
	uint8_t tickets[MIRROR_TICKETS_BYTES]; /* The tickets from the root down to this key. */
};

/* Replaces *k by its child with the label component `component`. Returns -EINVAL if the longer
 * label is not valid, and -EACCES if the paths of *k do not cover `paths`. */
int mirror_key_derive(struct mirror_key *k, const char *component, uint64_t stamp,
		      const struct mirror_paths *paths);
/* Replaces *k by the key that has `tickets`. Returns -EACCES unless that is *k itself, or a key
 * below it that mirror_key_derive can make. *k is then undefined. */
int mirror_key_descend(struct mirror_key *k, struct span tickets);
/* Works like mirror_key_descend. Unless `twin` is NULL, it also derives the key with the same label
 * and paths from `twin`. So while the cluster has an old and a new key, a mirror gets a key under
 * each. */
int mirror_key_descend_twin(struct mirror_key *k, struct mirror_key *twin, struct span tickets);
void mirror_key_wipe(struct mirror_key *k);

/* Appends the key as one printable line, with its newline. */
void mirror_key_format(const struct mirror_key *k, struct writer *out);
/* Parses a line without its newline. Returns -ENOKEY if the line does not begin like a mirror's
 * key, and -EBADMSG if it is truncated or mistyped. */
int mirror_key_parse(struct span line, struct mirror_key *out);

#endif
