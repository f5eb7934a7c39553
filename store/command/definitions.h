/* definitions.h: where and how the store keeps the definitions of copies.
 *
 * A definition records the options of `tallyctl adopt` for one copy, and the members that should
 * follow it. It is the file DEFINITIONS_DIR/ID, in the format of a copy's options file:
 *
 *	path = /srv/shop	the common options
 *	name = srv/shop
 *	[n1]			a member that should follow the copy
 *	[n2]
 *	edits = revert		an option in which n2 differs on purpose
 *
 * The further lines of a value begin with a tab, so no value can forge a member's line. A file
 * counts only if it has TREE_OWNER, which nobody could set before the directory was protected.
 *
 * Any thread may call the functions. */
#ifndef TALLY_STORE_COMMAND_DEFINITIONS_H
#define TALLY_STORE_COMMAND_DEFINITIONS_H

#include "store/mvcc/mvcc.h"

#define DEFINITIONS_DIR "@copies"
#define COPY_ID_BYTES 128
/* From this format on, a foreign DEFINITIONS_DIR can be renamed, and adopt can't replace it. */
#define FORMAT_RENAMES_OLD_COPIES MVCC_FORMAT_11

/* Returns true for the key DEFINITIONS_DIR, and for the keys below it. */
bool key_is_definition(struct span key);
/* Returns the lines of a definition before the first member's line. They are borrowed. */
struct span definition_common_lines(const char *text);
/* Finds the borrowed lines that follow "[member]". Returns false if the member is not listed. */
bool definition_member_lines(const char *text, const char *member, struct span *out);
/* Copies the first value of `option` in some lines. Returns false if none is there, or fits. */
bool definition_value(struct span lines, const char *option, char *out, size_t size);
/* Derives the ID of a copy from its first PATH, as "etc-nginx" from /etc/nginx, and returns `out`.
 * The ID of a definition is that of "/NAME". */
const char *copy_id_of_path(const char *path, char out[COPY_ID_BYTES]);

/* Returns true if the key is for definitions only, and listings must omit it. Before format 10,
 * DEFINITIONS_DIR is an ordinary name. A mirror can't know the format, and always hides it. */
bool definitions_hide(struct mvcc *m, struct span key);
/* Returns 1 if DEFINITIONS_DIR is foreign at a revision or MVCC_NEWEST: a user's file or directory
 * from before format 10. Otherwise returns 0, or an error of mvcc_get. */
int definitions_dir_is_foreign(struct mvcc *m, uint64_t revision);
/* Returns the malloc'ed text of a record in DEFINITIONS_DIR, or NULL if it is no definition. */
char *definition_read(struct mvcc *m, const struct record *r);

#endif
