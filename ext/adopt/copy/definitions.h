/* definitions.h: reads and changes the cluster's definitions of copies (definition.h).
 *
 * Nothing here runs a command or writes an options file. A function that returns an int returns an
 * enum ctl_exit, and has printed any error. */
#ifndef TALLY_EXT_ADOPT_COPY_DEFINITIONS_H
#define TALLY_EXT_ADOPT_COPY_DEFINITIONS_H

#include "ext/adopt/copy/definition.h"
#include "cmd/tallyctl/tree/listing.h"

/* The definitions at one revision. It starts zeroed, and always needs definitions_free. */
struct definitions {
	/* The name of this machine's node. It is empty for a mirror or a remote node, where a copy
	 * can take options from a definition, but is never listed in one. */
	char member[STORE_NAME_MAX];
	/* False without a `member`, or if that is older than 0.9.0. Changes are dropped then. */
	bool writable;
	struct definition *items;
	size_t count;
	size_t capacity;
	bool changed; /* True if definitions_update has changed one, or would without --dry-run. */
	struct listing listing;
};

/* Replaces `all` by the definition of the copy `name`, if it has one, or with NULL by all. */
int definitions_fetch(struct ctl *ctl, const char *name, struct definitions *all);
void definitions_free(struct definitions *all);
/* Returns the definition of the copy `name`, or NULL. */
struct definition *definitions_find(const struct definitions *all, const char *name);
/* Adds the result of definition_create. Earlier pointers to items become invalid. */
struct definition *definitions_add(struct definitions *all, const struct copy_options *common);

/* Fetches all definitions, lets `edit` change their texts, and commits them as one revision with
 * `message`. Starts again if another machine has changed one in between. */
int definitions_update(struct ctl *ctl, const char *message, struct definitions *all,
		       int (*edit)(struct definitions *all, void *ctx), void *ctx);
/* Lists this member for a copy that it has adopted without a definition, and creates that if it is
 * missing. The caller holds the copy's lock, so that `unadopt` can't come in between. */
int definitions_enlist(struct ctl *ctl, const struct copy_options *o);

/* Asks the node, without a quorum, for the revision in which the definition of the copy `name` has
 * last changed. Prints nothing. Returns false if it does not answer; *out is 0 if there is none. */
bool definitions_revision(struct ctl *ctl, const char *name, uint64_t *out);

#endif
