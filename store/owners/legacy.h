/* legacy.h: finds the IDs in a record, and tells who set them. Records from before the cluster went
 * by names have the local numbers of that member. */
#ifndef TALLY_STORE_OWNERS_LEGACY_H
#define TALLY_STORE_OWNERS_LEGACY_H

#include "store/command/author.h"
#include "store/owners/accounts.h"

/* The message of the revisions that convert such numbers. */
#define LEGACY_MESSAGE "upgrade: owners, groups and ACLs now go by name on every machine"

enum id_part { PART_NONE, PART_OWNER, PART_GROUP, PART_ACCESS_ACL, PART_DEFAULT_ACL };

/* One ID in a record. To visit all, start with a zeroed place. */
struct id_place {
	enum id_part part;
	size_t offset; /* The position of the ID within its ACL. */
	enum account_kind kind;
	uint32_t id;
};

/* These advance to the next ID, and return false after the last. */
bool id_place_next(const struct record *r, struct id_place *at);
bool id_place_next_in_acl(struct span acl, struct id_place *at);
/* Returns the ACL of a part, which is borrowed from the record, or an empty span. */
struct span id_part_acl(const struct record *r, enum id_part part);

bool legacy_has_any(const struct record *r, const struct id_set *ids);
/* Returns true if the whole history is short, and no change has an ID that a map translates. */
bool legacy_is_absent(struct mvcc *m);
/* Returns 0 if the conversion, which ended at the revision `settled`, has seen the same file with
 * the same IDs, and kept them. Otherwise returns 1, or an error of mvcc.h. */
int legacy_is_ambiguous(struct mvcc *m, const struct record *r, uint64_t settled);

struct id_origin {
	uint64_t revision; /* The oldest revision since which the file is known to have the ID. */
	bool converted;    /* True if that revision is a conversion. */
	char node[AUTHOR_NODE_BYTES]; /* Who set the ID, or "" if the history does not tell. */
};
/* Follows an ID of `r` back through the history and across renames. Returns 0, or an error of
 * mvcc.h other than -ENOENT and -ENODATA. */
int legacy_trace(struct mvcc *m, const struct record *r, const struct id_place *at,
		 struct id_origin *out);

#endif
