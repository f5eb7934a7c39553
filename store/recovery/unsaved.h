/* unsaved.h: the entries of DATA/unsaved, which keep files that the cluster could not store.
 *
 * An entry is a directory, named by its id, with the files `content` and `about`. Only the owner of
 * DATA can read it. The daemon adds entries (store/replica/unsaved_writer.h), and tallyctl reads
 * them. Both may remove one. The functions wait for the disk, and return negative errno values. */
#ifndef TALLY_STORE_RECOVERY_UNSAVED_H
#define TALLY_STORE_RECOVERY_UNSAVED_H

#include "store/datadir.h"
#include "store/mvcc/cut.h"

#define UNSAVED_ID_BYTES 9u

struct unsaved {
	char id[UNSAVED_ID_BYTES];  /* Eight random hexadecimal digits. */
	char key[MVCC_KEY_MAX + 1]; /* This is empty if `about` is damaged. */
	char reason[16];            /* A label of tallyfs_dropped_saves_total. */
	int64_t time_ns;
	uint64_t size;
	uint32_t writer; /* This user made the last change, and is charged for the entry. */
	uint32_t uid, gid, mode;
	/* The three IDs above are the cluster's. These are the same as this machine showed them. */
	uint32_t local_writer, local_uid, local_gid;
	bool is_partial; /* The writer may not have finished, or some of its bytes are missing. */
	/* The revision of the version that the writer has changed, or 0 for a new file. */
	uint64_t version;
	/* The first revision after the save was sent or dropped, or an earlier one that replaced
	 * `version`. An erasure that ends before it spares the entry. */
	uint64_t revision;
	/* The node's log index and the key's mvcc_key_floor at the time. They tell a later erasure
	 * from an earlier one. */
	uint64_t applied, floor;
	/* If this is not 0, the changes were also left to the next daemon of this kept mount. */
	uint64_t kept_mount;
};

/* Adds an entry, or replaces the one with its id, durably. Only one thread may call this. */
int unsaved_write(const char *data, const struct unsaved *u, struct span content);
/* Reads all entries into the malloc'ed array *out, oldest first. Returns their count. */
int unsaved_list(const char *data, struct unsaved **out);
/* Returns the number of entries, without reading them. */
int unsaved_count(const char *data);
/* Removes an entry durably. It is no error if it is gone already. */
int unsaved_remove(const char *data, const struct unsaved *u);
void unsaved_content_path(const char *data, const struct unsaved *u, char path[DATADIR_PATH_BYTES]);
/* Returns whether an operator's erasure with these cuts is meant for the entry. A cut that ends
 * before the revision `until_min` does not count. This function is pure. */
bool unsaved_is_erased_by(const struct unsaved *u, struct span cuts, uint64_t until_min);

#endif
