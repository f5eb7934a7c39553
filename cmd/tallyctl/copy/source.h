/* source.h: SHARED at one revision, as this node is to install it. */
#ifndef TALLY_CMD_TALLYCTL_COPY_SOURCE_H
#define TALLY_CMD_TALLYCTL_COPY_SOURCE_H

#include "cmd/tallyctl/copy/state.h"
#include "cmd/tallyctl/tree/listing.h"
#include "store/config.h"

struct copy_source {
	uint64_t revision;
	uint64_t origin; /* See struct copy. */
	char node[STORE_NAME_MAX];
	bool mirror;
	/* The files with this node's variants in place, and without excluded names and special
	 * files. The list is empty if SHARED is missing. */
	struct copy_files files;
	/* All keys at and below SHARED. The variants of a single file are not among them. */
	struct listing listing;
	char refusal[512]; /* Why a pass must not install these files, or an empty string. */
};

/* Reads SHARED at `revision`, where 0 means now. Returns an enum ctl_exit, and has printed any
 * error. Always call copy_source_free. */
int copy_source_fetch(struct ctl *ctl, const struct copy *c, uint64_t revision,
		      struct copy_source *out);
void copy_source_free(struct copy_source *s);
/* Returns the key that holds `name` for this node: its variant, if it has one. The caller frees
 * the key. */
char *copy_source_key(const struct copy *c, const struct copy_source *s, const char *name);

#endif
