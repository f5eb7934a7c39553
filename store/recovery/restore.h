/* restore.h: creates a data directory from a snapshot file. */
#ifndef TALLY_STORE_RECOVERY_RESTORE_H
#define TALLY_STORE_RECOVERY_RESTORE_H

#include "base/error.h"
#include "store/datadir.h"
#include "store/command/op.h"
#include "store/config.h"

struct backup_file;

struct restored {
	uint64_t cluster_id; /* The random id of the new cluster that the restore has created. */
	uint64_t revision;
	uint64_t keys;
	bool kept_original; /* A recovery has dropped something, and kept the data as it was. */
	char kept[DATADIR_KEPT_BYTES]; /* The name of that data in DATA. */
};

/* Creates DATA, which must be missing or empty, with all keys and all history of the snapshot. The
 * result is a new single-node cluster, whose node gets its name at the first start. The old
 * members, their locks and the records that detect duplicate commands are not restored. Neither are
 * O_EXCL name reservations, nor writes that wait for a last close (held saves). The revision
 * leaps ahead (store/mvcc/leap.h).
 *
 * DATA appears complete and durable, or not at all. `progress` is called for each chunk, with an
 * estimated total. On failure, the function returns a negative errno and writes one line to
 * `why`. `file` must be open, with no chunk read yet. The caller closes it. */
int store_restore(struct backup_file *file, const char *data,
		  void (*progress)(uint64_t done_bytes, uint64_t total_bytes), struct restored *out,
		  struct error *why);

/* Creates DATA like store_restore, but lets `fill` make the store in the directory `store`. That
 * store must count as loaded from a snapshot (mvcc_origin), and belong to out->cluster_id. `fill`
 * sets the other fields of `out`. */
int store_create(const char *data,
		 int (*fill)(void *ctx, const char *store, struct restored *out, struct error *why),
		 void *ctx, struct restored *out, struct error *why);

struct mvcc;
/* Deletes the list of members from the store of a new cluster, and notes their number for the
 * conversion of owners. The caller flushes the store. */
void store_forget_members(struct mvcc *m);

#endif
