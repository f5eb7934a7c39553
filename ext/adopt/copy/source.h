/* source.h: the shared files of a copy at one revision, as this node is to install them. */
#ifndef TALLY_EXT_ADOPT_COPY_SOURCE_H
#define TALLY_EXT_ADOPT_COPY_SOURCE_H

#include "ext/adopt/copy/owners.h"
#include "ext/adopt/copy/state.h"
#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/listing.h"
#include "store/config.h"
#include "store/tables/draft.h"

struct copy_source {
	uint64_t revision;
	uint64_t origin; /* See struct copy. */
	char node[STORE_NAME_MAX];
	bool mirror;
	/* The revisions that the cluster will undo unless they are confirmed, separated by spaces.
	 * They can belong to any path. Each takes up to 20 digits. */
	char unconfirmed[DRAFTS_MAX * 21];
	/* The files with this node's variants in place, and without excluded names and special
	 * files. Those without a stored owner have unknown IDs until copy_source_compare. */
	struct copy_files files;
	/* All keys at and below NAME. The variants of a single file are not among them. */
	struct listing listing;
	struct listing beside; /* This node's variant of a single file. */
	struct copy_owners owners;
	char refusal[512];       /* Why a pass must not install these files, or an empty string. */
	bool unsafe;             /* True if that is also a reason to publish nothing there. */
	bool only_lacks_account; /* True if unknown owners are the only reason. */
};

/* Reads the shared files at `revision`, where 0 means now. Returns an enum ctl_exit, and has
 * printed any error. Always call copy_source_free. */
int copy_source_fetch(struct ctl *ctl, const struct copy_options *o, uint64_t revision,
		      struct copy_source *out);
/* Works like copy_source_fetch for the locked copy `c`, but first settles a publish that is in
 * doubt. It makes sure that this publish can no longer commit, fetches the newest revision instead
 * of `revision`, and records the edits that have arrived as this machine's own. They would
 * otherwise look like another machine's change, and could overwrite a later local edit. */
int copy_source_fetch_settled(struct ctl *ctl, struct copy *c, uint64_t revision,
			      struct copy_source *out);
/* Lists the local files into the empty `local`, and decides the owners that s->files still lack.
 * Such a file keeps the owner that it had on this machine, and a new one takes its directory's.
 * Prints nothing, and returns 0 or a negative errno. */
int copy_source_compare(const struct copy *c, struct copy_source *s, struct copy_files *local,
			struct error *why);
void copy_source_free(struct copy_source *s);
/* Returns the key of `f`, which is that of this node's variant if f->variant. It lives in `out`. */
struct span copy_source_key(const struct copy_options *o, const struct copy_source *s,
			    const struct copy_file *f, char out[COPY_KEY_BYTES]);
/* Returns the borrowed "USER:GROUP" of a key, or an empty span. A deleted key may still have a
 * line in the record. */
struct span copy_source_owner(const struct copy_source *s, struct span key);
/* Calls changes_describe_last for the shared file of a local path, which may have been deleted. */
bool copy_source_describe_change(struct ctl *ctl, const struct copy *c, const struct copy_source *s,
				 const char *path, char out[CHANGES_DESCRIPTION_BYTES]);
/* Returns the first PATH that the cluster lacks, or NULL. */
const char *copy_source_missing(const struct copy_options *o, const struct copy_source *s);

#endif
