/* wait_watchers.h: judges the reports of `on-change` for `publish --wait`. */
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
};

/* Asks each member that is up for a fresh status report, which the next inventory then has. Members
 * with late watchers answer as soon as those change, or after a fraction of a second. */
void watcher_wait_ask(struct watcher_wait *w, const struct inventory *c, int endpoint);
/* Returns true if no watcher that has just started can be missing, or be shown as stopped. */
bool watcher_wait_knows_all(struct watcher_wait *w, const struct inventory *c);

/* Adds the machines whose affected watchers can still report to `awaited`, as keys. A member that
 * is down and has never reported is awaited for FLEET_SILENT_NS, because this node may have just
 * restarted. */
void watcher_wait_list(struct watcher_wait *w, const struct inventory *c, int64_t waited_ns,
		       json_t *awaited);
/* Names the watchers that have not handled the change, and returns the exit status. The counts go
 * into `result`, or to stdout if it is NULL. */
int watcher_wait_print(struct watcher_wait *w, const struct inventory *c, json_t *result);

#endif
