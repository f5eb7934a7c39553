/* wait_watchers.h: judges the reports of copies and `on-change` commands for wait.h. */
#ifndef TALLY_CMD_TALLYCTL_MIRROR_WAIT_WATCHERS_H
#define TALLY_CMD_TALLYCTL_MIRROR_WAIT_WATCHERS_H

#include "cmd/tallyctl/mirror/inventory.h"
#include "cmd/tallyctl/mirror/wait.h"

struct watcher_wait {
	struct ctl *ctl;
	const struct awaited_change *published;
	json_t *needed; /* The caller's object, which caches a revision for each watched path. */
	/* The answers to the last watcher_wait_ask (FLEET_CURSOR_FRESH), by the member's name. */
	json_t *answers;
	/* True while machines that are unknown to the node are awaited, as it may have
	 * restarted. */
	bool awaits_absent;
	bool is_at_work; /* watcher_wait_list sets this if a watcher is handling the change. */
};

/* Asks each member that is up for a fresh status report, which the next inventory then has. Members
 * with late watchers answer as soon as those change, or after a fraction of a second. */
void watcher_wait_ask(struct watcher_wait *w, const struct inventory *c, int endpoint);
/* Returns true if no watcher that has just started can be missing, or be shown as stopped. */
bool watcher_wait_knows_all(struct watcher_wait *w, const struct inventory *c);

/* Adds the machines whose affected watchers can still report to `awaited`, as keys. */
void watcher_wait_list(struct watcher_wait *w, const struct inventory *c, json_t *awaited);
/* Names the watchers that have not handled the change, and returns false if one of them makes the
 * command fail. Adds the machines on which all have handled it to `loaded`, as keys. The counts go
 * into `result` unless that is NULL, and are printed with --verbose. */
bool watcher_wait_print(struct watcher_wait *w, const struct inventory *c, json_t *loaded,
			json_t *result);

#endif
