/* move_in.h: creates a data directory from a snapshot of etcd 3.4 or 3.5.
 *
 * The file may also be the database of a stopped member. It is not trusted, and is never changed.
 * On failure, functions return a negative errno and write one line to `why`. -EBADMSG means damage,
 * and -EINTR that `progress` has asked to stop. */
#ifndef TALLY_EXT_ETCD_IMPORT_MOVE_IN_H
#define TALLY_EXT_ETCD_IMPORT_MOVE_IN_H

#include "store/recovery/restore.h"

struct move_in {
	const char *file;
	struct span root; /* The value of etcd_root=, without a slash at either end. */
	uint64_t quota;   /* The quota= that the node will have, or 0 for none. */
	/* The option that error messages suggest for raising the quota, such as "--quota ". */
	const char *quota_option;
	/* This optional callback runs often. `step` is a constant. It returns false to stop. */
	bool (*progress)(const char *step, uint64_t done_bytes, uint64_t total_bytes);
};

struct move_in_summary {
	uint64_t revision;
	uint64_t compact_revision;
	uint64_t changes; /* The number of puts and deletions that the file holds. */
	uint64_t leases;
	uint32_t users;
	uint32_t roles;
	bool auth_enabled;
	bool has_digest; /* True if the file ends with a SHA-256, which then matches. */
	uint64_t size;
};

/* Checks and describes the file. Only `file` and `progress` of the request matter. */
int move_in_inspect(const struct move_in *request, struct move_in_summary *out, struct error *why);

/* Creates DATA as store_restore does. The keys go under the root, and belong to the calling user.
 * out->keys counts etcd's keys and their directories.
 *
 * Returns -EDQUOT or -ENOSPC if the node would delete history immediately, because of the quota or
 * the disk. */
int move_in(const struct move_in *request, const char *data, struct restored *out,
	    struct error *why);

#endif
