/* labels.h: what the cluster remembers about mirrors: the issued and the revoked labels, and the
 * cluster's birth number.
 *
 * A label names a group of mirrors that share a key, such as "web". The holder of a key can derive
 * keys for labels below its own, such as "site/web" from "site".
 *
 * Each key carries a stamp for its label, and for each label above it. A stamp is the time of the
 * label's last revocation before the key was made, or 0. A key is revoked once one of these labels
 * has a later stamp. So a label can get a new key after a revocation.
 *
 * The table is a metadata value of the store. A mirror stores the part that concerns its label. */
#ifndef TALLY_EXT_MIRROR_TABLES_LABELS_H
#define TALLY_EXT_MIRROR_TABLES_LABELS_H

#include "store/command/command.h"

#define LABEL_DEPTH_MAX 4u
#define LABEL_BYTES 128u /* The buffer size for a whole label, with its slashes and its NUL. */
#define LABEL_COMPONENT_MAX 63u
#define LABEL_PATHS_BYTES_MAX 2048u /* The limit on the encoded paths of an issued label. */
#define LABELS_ISSUED_MAX 2048u
#define LABELS_REVOKED_MAX 4096u

/* Returns true if `name` has 1 to LABEL_DEPTH_MAX components, with slashes between them. A
 * component consists of letters, digits, `.`, `_` and `-`, and does not begin with `.` or `-`. */
bool label_valid(const char *name);
/* Returns the number of components, which is 0 for the empty string. */
unsigned label_depth(const char *name);
/* Returns true if `name` is the label `above` with further components. */
bool label_is_below(const char *name, const char *above);
/* Copies the first `depth` components of a label. */
void label_prefix(const char *name, unsigned depth, char out[LABEL_BYTES]);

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
	/* A random number that distinguishes this cluster from one that was wiped and recreated
	 * with the same members. It is 0 until the first mirror connects. */
	uint64_t birth;
	uint64_t version; /* This number grows with each change of the table. */
	uint32_t count;
	struct revocation *revoked; /* The revocations, sorted by name. */
};

/* Reads the table from the store. A store without one gives a zeroed table. Any thread may call
 * this. Free the table with labels_done. */
int labels_load(struct mvcc *m, struct labels *out);
/* Frees a table, and zeroes it. A zeroed table is allowed. */
void labels_done(struct labels *l);
/* Writes the table into the store. Call it between mvcc_begin and mvcc_end. */
void labels_store(struct mvcc *m, const struct labels *l);
/* Returns true if the label or one of its ancestors was revoked after this key was issued. */
bool labels_revoked(const struct labels *l, const struct label *label);
/* Returns the stamp that a new key for the label `name` gets. */
uint64_t labels_stamp(const struct labels *l, const char *name);
/* Revokes a label's existing keys by raising its stamp to at least `time_ns`. */
void labels_revoke(struct labels *l, const char *name, uint64_t time_ns);

/* Encodes the table with only the revocations of `name`, and of the labels above and below it. An
 * empty name selects all revocations. */
void labels_encode_for(struct writer *w, const struct labels *l, const char *name);
/* Decodes the table of revoked labels. Returns -EBADMSG if it is malformed. */
int labels_decode(struct span bytes, struct labels *out);

/* A label is issued once a member has made a key for it. Only members keep these records. */
/* Appends the encoded paths of the label's newest key to `paths`, which may be NULL. Returns
 * -ENOENT if the label is not issued. */
int label_issued_load(struct mvcc *m, const char *label, struct writer *paths);
/* Records a label as issued. `paths` is not empty. Call it between mvcc_begin and mvcc_end. */
void label_issued_store(struct mvcc *m, const char *label, struct span paths);
/* Writes all issued labels to the empty `names`, each with its NUL. Returns their number, or a
 * negative errno. */
int labels_issued(struct mvcc *m, struct writer *names);

/* Makes the command that sets the cluster's birth number to `random`, unless it has one. */
void label_command_birth(struct command *c, uint64_t random);

#endif
