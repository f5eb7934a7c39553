/* import.h: stores the history of another server of etcd's API, under that server's numbers.
 *
 * The changes follow the rules of COMMAND_KV, but come from no log entry. So only an offline tool
 * may call these functions, on a store that is opened with mvcc_config.sparse and has no node yet.
 * A call that fails has stored no change. -EIO means that the disk has failed. */
#ifndef TALLY_EXT_ETCD_APPLY_IMPORT_H
#define TALLY_EXT_ETCD_APPLY_IMPORT_H

#include "store/apply/apply.h"

/* The imported changes count as log entries of this term. */
#define APPLY_IMPORT_TERM 1u

/* The put or the deletion of one key. A deletion sets only `key` and `deletes`. */
struct import_change {
	struct span key;
	struct span value;
	uint64_t create_revision;
	uint64_t lease; /* The key is attached to this lease only if the lease exists. */
	uint32_t version;
	bool deletes;
};

struct import_revision {
	uint64_t number;                     /* The number must exceed the store's revision. */
	const struct import_change *changes; /* No two changes may have the same key. */
	size_t count;
};

/* Stores one revision. `like` supplies the root in `key`, the time, the owner and the author.
 * Deleting a missing key does nothing. A revision without effect still gets a record.
 *
 * Returns -ENAMETOOLONG if a path does not fit, and -E2BIG if the revision has too many changes.
 * *failed is then the index of the change. On success, returns a rough count of records. */
int64_t apply_import(struct apply *a, const struct command *like, const struct import_revision *r,
		     size_t *failed);
/* Grants a lease. Errors are those of COMMAND_LEASE_GRANT. */
int apply_import_lease(struct apply *a, const struct command_lease *lease);

#endif
