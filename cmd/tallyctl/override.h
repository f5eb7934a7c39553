/* override.h: the owner, group and modes that `publish --chown` and `--chmod` give to all files.
 * The syntax and the results are those of rsync(1). */
#ifndef TALLY_CMD_TALLYCTL_OVERRIDE_H
#define TALLY_CMD_TALLYCTL_OVERRIDE_H

#include "base/error.h"
#include "store/command/tree.h"

#define OVERRIDE_CLAUSES_MAX 32

/* A clause is an item between the commas of --chmod, such as "Fgo-w". */
struct mode_clause {
	char only;        /* 'D' for directories, 'F' for other files, or 0 for both. */
	char source;      /* The class 'u', 'g' or 'o' whose permissions are copied, or 0. */
	bool removes;     /* True if `bits` are removed, and false if they are added. */
	bool conditional; /* True if only directories and executables get the x bits ("X"). */
	uint32_t cleared; /* The bits that are cleared first. */
	uint32_t bits;
};

/* A zeroed override changes nothing. */
struct override {
	bool has_uid;
	bool has_gid;
	uint32_t uid;
	uint32_t gid;
	struct mode_clause clauses[OVERRIDE_CLAUSES_MAX];
	unsigned clauses_count;
};

/* Adds "USER", "USER:GROUP" or ":GROUP". Each is a number, or a name that this machine knows.
 * Returns 0 or -EINVAL. */
int override_add_owner(struct override *o, const char *text, struct error *why);
/* Appends modes such as "D755,Fgo-w". A clause without a class, such as "+w", leaves out the bits
 * of `umask_bits`. Returns 0 or -EINVAL. */
int override_add_modes(struct override *o, const char *text, uint32_t umask_bits,
		       struct error *why);
/* Changes the owner, group and mode of `e`. A symlink keeps its mode. */
void override_apply(const struct override *o, struct tree_entry *e);

#endif
