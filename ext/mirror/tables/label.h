/* label.h: COMMAND_LABEL in the state machine. store/apply/commands.h has the rules. */
#ifndef TALLY_EXT_MIRROR_TABLES_LABEL_H
#define TALLY_EXT_MIRROR_TABLES_LABEL_H

#include "ext/mirror/tables/labels.h"
#include "ext/tables.h"
#include "store/apply/commands.h"

struct plan_label {
	const struct command *command; /* The command, if it is a COMMAND_LABEL; else NULL. */
	char name[LABEL_BYTES];
	struct labels table; /* The table of revoked labels, as the command leaves it. */
	struct writer page;  /* The page of the registry, as the command leaves it. */
};

int apply_label(struct plan *p, const struct command *c);
/* Stores the planned COMMAND_LABEL, if any: an issued label, a registry page or the table. */
void plan_commit_label(struct plan *p);
void plan_reset_label(struct plan *p);

#endif
