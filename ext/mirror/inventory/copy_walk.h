/* copy_walk.h: walks and shows the reports of copies in an inventory. */
#ifndef TALLY_EXT_MIRROR_INVENTORY_COPY_WALK_H
#define TALLY_EXT_MIRROR_INVENTORY_COPY_WALK_H

#include "ext/mirror/inventory/inventory.h"

/* `status` and doctor name at most this many problems. */
#define COPIES_NAMED_MAX 20u

/* A position among the copies of all members and mirrors. Start with {.inventory = c}. */
struct copy_walk {
	const struct inventory *inventory;
	struct copy_report copy;
	const char *machine;
	bool is_mirror;
	bool silent; /* The machine does not answer, so the report is old. */
	size_t next_machine;
	struct reader rest;
	char text[2048];
};

/* Returns true if `key` is `path`, is below it, or is a per-node variant of it (PATH##NODE). */
bool copy_path_covers(struct span path, struct span key);
/* Returns true if a member is up, but its first report has not arrived yet. */
bool overview_lacks_report(const struct overview *v);
/* Moves to the next copy. Returns false at the end. */
bool copy_walk_next(struct copy_walk *at);
/* Moves to the next copy that has a problem, on a machine that answers. */
bool copy_walk_next_problem(struct copy_walk *at);
/* Returns true if the current copy has a problem, or a remark such as that its unit is down. */
bool copy_walk_is_notable(const struct copy_walk *at);
/* Returns one printable line about the current copy. It is valid until the next call. */
const char *copy_walk_describe(struct copy_walk *at);
json_t *copy_walk_json(const struct copy_walk *at);

/* Prints the table of copies, and then their problems, for `tallyctl status`. */
void copies_print(const struct inventory *c, const struct ctl_options *o);
/* Adds the copies of one machine to its JSON object, as "copies". */
void copies_add_json(json_t *object, const struct inventory *c, struct span copies);

#endif
