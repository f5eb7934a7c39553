/* convert.h: finds the local numbers that members stored before they went by names, and makes the
 * commands that replace them by cluster IDs.
 *
 * The value of COMMAND_CONVERT_OWNERS has, for each file: u64 ino, u32 convert_checksum, and the
 * new u32 uid, u32 gid, bytes xattrs. */
#ifndef TALLY_STORE_OWNERS_CONVERT_H
#define TALLY_STORE_OWNERS_CONVERT_H

#include "store/command/command.h"
#include "store/owners/accounts.h"

/* Covers all that a conversion replaces, so that it can't overwrite a simultaneous chown. */
uint32_t convert_checksum(const struct record *r);

struct convert_counts {
	uint64_t files;
	uint64_t undecided; /* The IDs that became ID_UNDECIDED. */
};
/* Applies a command, and returns its error. */
typedef int convert_submit(void *ctx, struct command *c);
/* Makes one pass over all files. Repeat it until it finds none, because apply skips a file that has
 * changed meanwhile. Several members may do this at once. Returns 0 or a negative errno. */
int convert_files(struct mvcc *m, const struct accounts *table, convert_submit *submit, void *ctx,
		  struct convert_counts *out);

#endif
