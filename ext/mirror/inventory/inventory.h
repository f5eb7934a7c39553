/* inventory.h: collects each member's table of mirrors (ext/mirror/fleet), and merges the
 * tables into one list, the inventory.
 *
 * All requests go to one node, which relays them. So tallyctl need not reach the other members. */
#ifndef TALLY_EXT_MIRROR_INVENTORY_INVENTORY_H
#define TALLY_EXT_MIRROR_INVENTORY_INVENTORY_H

#include "cmd/tallyctl/ctl.h"
#include "ext/mirror/fleet/fleet.h"
#include "ext/mirror/fleet/roster.h"
#include "store/health/report.h"

struct inventory_member {
	char name[STORE_NAME_MAX];
	bool up;       /* The node that was asked has heard from this member lately. */
	bool answered; /* The member's whole table has arrived. */
};

struct inventory {
	/* The revision of the node that was asked, when the inventory began. The lag of each mirror
	 * is counted from this revision. */
	uint64_t revision;
	/* This array has one row for each mirror, sorted by label and name. */
	struct fleet_row *rows;
	size_t count;
	size_t capacity;
	/* The other members. There are none on a mirror, or in a cluster without mirrors. */
	struct inventory_member members[STORE_MEMBERS_MAX + 1];
	unsigned members_count;
	bool of_mirror;           /* The node that was asked is a mirror. */
	struct overview overview; /* The members, or the mirror that was asked. */
	/* The pages, duplicated here because the `copies` of the rows point into them. */
	void **pages;
	size_t pages_count;
	/* If these are set, a copy's revision is the last that changed its path (copy_walk.c). */
	struct ctl *ctl;
	json_t *changes;
};

/* Takes an inventory through call->endpoint, or through another endpoint if that one fails. Returns
 * false if no node has answered, and `call` then holds the error. The caller must always call
 * inventory_done and client_call_done. */
bool inventory_fetch(struct ctl *ctl, struct client_call *call, struct inventory *out);
/* Prints why inventory_fetch has failed, and returns the exit status. */
int inventory_report_failure(struct ctl *ctl, const struct client_call *call);
void inventory_done(struct inventory *c);

/* Adds the rows of a page. inventory_merge then leaves the newest row of each mirror, and sorts. */
void inventory_add(struct inventory *c, struct span rows);
void inventory_merge(struct inventory *c);
/* Completes a merged inventory from the registry's records. It adds the mirrors that no table has,
 * and drops the silent rows of mirrors that were forgotten, or whose name a live mirror has
 * taken. */
void inventory_apply_roster(struct inventory *c, struct span records);

#endif
