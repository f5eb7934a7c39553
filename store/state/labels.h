/* labels.h: what the cluster remembers about mirrors: its birth number, and the revoked labels.
 *
 * A label names a group of mirrors that share a key, such as "web". The holder of a key can derive
 * keys for labels below its own, such as "site/web" from "site".
 *
 * Each key carries a stamp for its label, and for each label above it. A stamp is the time of the
 * label's last revocation before the key was made, or 0. A key is revoked once one of these labels
 * has a later stamp. So a label can get a new key after a revocation.
 *
 * The table is a metadata value of the store. A mirror stores the part that concerns its label. */
#ifndef TALLY_STORE_STATE_LABELS_H
#define TALLY_STORE_STATE_LABELS_H

#include "store/mvcc/mvcc.h"

#define LABEL_DEPTH_MAX 4u
#define LABEL_BYTES 128u /* The buffer size for a whole label, with its slashes and its NUL. */

/* A label, and the stamps that one of its keys carries. */
struct label {
	char name[LABEL_BYTES];
	uint64_t stamps[LABEL_DEPTH_MAX]; /* The stamp for each component of the name. */
};

struct revocation {
	char name[LABEL_BYTES];
	uint64_t stamp;
};

struct labels {
	/* A random number that tells this cluster from a wiped one with the same members. It is 0
	 * until the first COMMAND_LABEL. */
	uint64_t birth;
	uint64_t version; /* This number grows with each change of the table. */
	uint32_t count;
	struct revocation *revoked;
};

/* Reads the table from the store. A store without one gives a zeroed table. Any thread may call
 * this. Free the table with labels_done. */
int labels_load(struct mvcc *m, struct labels *out);
/* Frees a table, and zeroes it. A zeroed table is allowed. */
void labels_done(struct labels *l);
/* Writes the table into the store. Call it between mvcc_begin and mvcc_end. */
void labels_store(struct mvcc *m, const struct labels *l);
bool labels_revoked(const struct labels *l, const struct label *label);

/* Encodes the table with only the revocations of `name`, and of the labels above and below it. */
void labels_encode_for(struct writer *w, const struct labels *l, const char *name);
/* Returns -EBADMSG if the bytes are no valid table. */
int labels_decode(struct span bytes, struct labels *out);

#endif
