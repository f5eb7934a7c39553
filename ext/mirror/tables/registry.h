/* registry.h: small named records in which the cluster remembers its join tokens and its mirrors.
 *
 * The records make no revision, and no mount shows them. They are stored in pages of bounded size,
 * each of which is a metadata value. Tokens have a page of their own, so mirrors can't crowd them
 * out. Only members have a registry. Any thread may read it. */
#ifndef TALLY_EXT_MIRROR_TABLES_REGISTRY_H
#define TALLY_EXT_MIRROR_TABLES_REGISTRY_H

#include "ext/mirror/tables/labels.h"

#define REGISTRY_TOKEN_PREFIX "token/"
#define REGISTRY_TOKEN_PAGE 0u
#define REGISTRY_PAGES 129u
#define REGISTRY_PAGE_BYTES_MAX (64u << 10)
#define REGISTRY_NAME_BYTES 256u

struct registry_record {
	struct span name;
	/* The first change of the page after this wall-clock time drops the record. 0 means
	 * never. */
	uint64_t expires_ns;
	struct span value; /* The value is not empty. In a change, an empty one deletes. */
};

/* Appends the encoded records of a page to `out`. Returns 0 or an error of mvcc.h. */
int registry_load(struct mvcc *m, unsigned page, struct writer *out);
void registry_encode(struct writer *w, const struct registry_record *record);
/* Decodes the next record, which borrows from `r`. Returns false at the end, or after an error. */
bool registry_next(struct reader *r, struct registry_record *out);
/* Finds a record, which borrows from the empty `page`. Returns -ENOENT if there is none. */
int registry_find(struct mvcc *m, struct span name, struct writer *page,
		  struct registry_record *out);

/* The value of a mirror's record begins with the label of its key, in this encoding. */
void registry_encode_label(struct writer *w, const struct label *label);
/* Decodes a label's name and the revocation stamp of each component. Returns false if malformed. */
bool registry_decode_label(struct reader *r, struct label *out);

/* Makes the command that stores or deletes a record. The command borrows from the record. */
void registry_command(struct command *c, const struct registry_record *change);
/* Computes in the empty `page` the new content of the page that holds `change`, without storing it.
 * An empty value deletes the record. Expired records and revoked mirrors are dropped too. Returns
 * -ENOENT if there is nothing to delete, and -ENOSPC if the page is full. */
int registry_plan(struct mvcc *m, const struct registry_record *change, const struct labels *labels,
		  uint64_t now_ns, struct writer *page);
/* Stores the planned page of the record `name`. Call it between mvcc_begin and mvcc_end. */
void registry_store(struct mvcc *m, struct span name, const struct writer *page);

#endif
