/* copy_wait.h: judges the reports of copies and `on-change` commands for wait.h. */
#ifndef TALLY_EXT_ADOPT_WAIT_COPY_WAIT_H
#define TALLY_EXT_ADOPT_WAIT_COPY_WAIT_H

#include "ext/mirror/inventory/inventory.h"
#include "cmd/tallyctl/ext.h"

struct copy_wait {
	struct ctl *ctl;
	const struct awaited_change *published;
	json_t *needed; /* The caller's object, which caches a revision for each watched path. */
	/* The answers to the last copy_wait_ask (FLEET_CURSOR_FRESH), by the member's name. */
	json_t *answers;
	/* True while machines that are unknown to the node are awaited, as it may have
	 * restarted. */
	bool awaits_absent;
	bool is_at_work; /* copy_wait_list sets this if a copy is handling the change. */
};

/* The machines on which all copies have handled a change, as the keys of two objects. */
struct reached {
	json_t *loaded;    /* A command or a reload has run. */
	json_t *installed; /* The files are there, but no service was reloaded. */
};

/* Asks each member that is up for a fresh status report, which the next inventory then has. Members
 * with late copies answer as soon as those change, or after a fraction of a second. */
void copy_wait_ask(struct copy_wait *w, const struct inventory *c, int endpoint);
/* Returns true if no copy that has just started can be missing, or be shown as stopped. */
bool copy_wait_knows_all(struct copy_wait *w, const struct inventory *c);

/* Adds the machines whose affected copies can still report to `awaited`, as keys. */
void copy_wait_list(struct copy_wait *w, const struct inventory *c, json_t *awaited);
/* Names the copies that have not handled the change, and returns false if one of them makes the
 * command fail. Fills in `reached`. The counts go into `result` unless that is NULL, and are
 * printed with --verbose. */
bool copy_wait_print(struct copy_wait *w, const struct inventory *c, struct reached *reached,
		     json_t *result);

#endif
