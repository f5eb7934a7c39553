/* budget.c: refuses a command whose planned changes exceed the space limits (the budget) that it
 * carries. "Live" data is the current version of all files, and "growth" is its change in bytes.
 * The ledger counts the bytes ever stored ("written"), and each user's recent history.
 *
 * The decision depends only on the command, the index and the ledger, so all nodes decide alike.
 * store/space/DESIGN.md has the rules and their reasons. */
#include "store/apply/commands.h"
#include "store/tables/draft.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <sys/param.h>

/* A deletion is exempt from the space limits if it stores at most this many bytes more than it
 * frees. That is enough to update the link count under a few other hard links. */
#define DELETION_EXTRA_BYTES (16u << 10)

static uint64_t budget_stored_bytes(const struct plan_cost *cost)
{
	return cost->records + cost->blocks + cost->holes;
}

/* Returns the space for the tombstones that will one day delete the keys that the command adds. */
static uint64_t budget_tombstones(const struct plan_cost *cost)
{
	return (uint64_t)MAX(cost->tombstones, 0);
}

/* Returns the bytes of history (old versions and tombstones) to charge for a command. A deletion is
 * not refused for lack of space. So creating a key pays in advance for deleting it: for its
 * tombstone, and for the update of its directory.
 *
 * A client of etcd's API also pays in advance for its values. The end of a lease can turn any of
 * them into history, and no user pays for that command. */
static uint64_t budget_history_made(const struct plan_cost *cost, const struct command *c)
{
	bool in_advance = c->type == COMMAND_KV && c->format >= MVCC_FORMAT_7;
	int64_t made = (int64_t)budget_stored_bytes(cost) - (in_advance ? 0 : cost->growth);
	return (uint64_t)MAX(made, 0) + 2 * budget_tombstones(cost);
}

/* Returns true if the command only frees space, and so is exempt from the limits: disk space for
 * all tombstones is reserved. Emptying a file or shrinking its attributes counts as deleting. A
 * partial truncation does not, because it can be repeated many times. */
static bool budget_only_deletes(const struct plan *p)
{
	const struct plan_cost *cost = &p->cost;
	bool deletes = cost->freed_names > 0 ||
		       (p->target && (p->target->record.size == 0 || p->target->attributes));
	bool small = cost->records - cost->touches <= cost->freed_names + DELETION_EXTRA_BYTES;
	return deletes && cost->growth < 0 && cost->blocks == 0 && !cost->moves && small;
}

/* A limit of 0 means no limit. */
static bool budget_is_within(uint64_t bytes, uint64_t most)
{
	return most == 0 || bytes <= most;
}

/* Returns true if the plan's growth plus `more` fits the quota and the user's share of it. */
static bool budget_allows_growth(struct plan *p, uint32_t uid, uint64_t live, uint64_t more)
{
	const struct command_budget *b = p->budget;
	uint64_t growth = (uint64_t)MAX(p->cost.growth, 0) + more;
	if (growth == 0)
		return true;
	const struct hold_usage held = plan_hold_usage(p, uid);
	live += held.all.growth;
	if (!budget_is_within(live + growth, b->live_max))
		return false;
	return b->shared == 0 ||
	       user_share_allows(uid, mvcc_owned_bytes(p->m, uid) + held.own.growth, live,
				 b->shared, growth);
}

/* Returns true if the command publishes a held save whose space is reserved (hold_room.c). A new
 * file can merge into another file that has taken its name. A user's save is then checked like a
 * new write if it stores more than it has reserved. */
static bool budget_is_reserved(const struct plan *p, const struct command *c)
{
	if (c->type != COMMAND_WRITE || !plan_hold_was_checked(p, c))
		return false;
	return c->uid == 0 || write_by_ino(c) || p->target->created ||
	       budget_stored_bytes(&p->cost) <= p->hold.entry->cost;
}

/* Returns the bytes that held saves may store beyond this plan, for all users and for the command's
 * user. Both sums include `more`, the bytes that the command newly reserves. The sums are 0 for
 * root, so that no user's held saves can stop root. */
static struct hold_usage budget_held(const struct plan *p, const struct command *c, uint64_t more)
{
	if (c->uid == 0)
		return (struct hold_usage){0};
	struct hold_usage held = plan_hold_usage(p, c->uid);
	held.all.cost += more;
	held.own.cost += more;
	return held;
}

/* Returns true if space is still plentiful, or else if the history that the command creates fits
 * its user's allowance. Each new key counts twice: for its tombstone and its directory's update. */
static bool budget_allows_history(struct plan *p, const struct command *c, uint64_t live,
				  const struct hold_usage *held)
{
	const struct command_budget *b = p->budget;
	const struct ledger_state state = {b->capacity, live, p->time_ns,
					   mvcc_compact_revision(p->m)};
	uint64_t written = p->ledger->written + held->all.cost + budget_stored_bytes(&p->cost) +
			   2 * budget_tombstones(&p->cost);
	return written <= b->written_free ||
	       ledger_admits(p->ledger, c->uid, held->own.cost + budget_history_made(&p->cost, c),
			     state);
}

/* Returns true if the plan, plus the bytes in `more`, stays within the limits on the bytes ever
 * stored, on the size of one revision, on live data, and on the user's history. */
bool plan_budget_allows(struct plan *p, const struct command *c, struct hold_room more)
{
	const struct plan_cost *cost = &p->cost;
	struct mvcc_stats stats;
	const struct hold_usage held = budget_held(p, c, more.cost);
	uint64_t written = p->ledger->written + held.all.cost + budget_stored_bytes(cost) +
			   budget_tombstones(cost);
	if (!budget_is_within(written, p->budget->written_max) ||
	    !budget_is_within(cost->records + cost->read, p->budget->revision_max))
		return false;
	mvcc_stats(p->m, &stats);
	return budget_allows_growth(p, c->uid, stats.live_bytes, more.growth) &&
	       budget_allows_history(p, c, stats.live_bytes, &held);
}

int plan_check_budget(struct plan *p, const struct command *c)
{
	if (plan_is_empty(p) || c->bare)
		return 0;
	plan_each_change(p, plan_cost_change);
	if (budget_is_reserved(p, c))
		return 0;
	if (budget_only_deletes(p)) {
		/* Revoking a lease deletes all its keys, and can't be split into smaller commands.
		 * So it has no size limit. */
		bool fits = p->cost.records <= DRAFT_RECORDS_BYTES_MAX;
		return fits || command_may_revoke(c->type) ? 0 : -ENOSPC;
	}
	return plan_budget_allows(p, c, (struct hold_room){0}) ? 0 : -ENOSPC;
}

/* Adds the plan's bytes to the ledger. Unless history is unlimited (capacity 0), also lets old
 * charges fade, and charges the user for the history that the command creates. */
void plan_commit_budget(struct plan *p, const struct command *c)
{
	const struct command_budget *b = p->budget;
	struct ledger *l = p->ledger;
	struct mvcc_stats stats;
	if (budget_stored_bytes(&p->cost) == 0 || c->bare)
		return;
	l->written += budget_stored_bytes(&p->cost) + budget_tombstones(&p->cost);
	if (p->cost.replaces)
		ledger_note_replaced(l, c->uid, mvcc_next_revision(p->m));
	if (b->capacity > 0) {
		mvcc_stats(p->m, &stats);
		uint64_t room = ledger_history_bytes(b->capacity, stats.live_bytes);
		ledger_decay(l, p->time_ns, room, mvcc_compact_revision(p->m));
		uint64_t made = budget_history_made(&p->cost, c);
		ledger_charge(l, c->uid, made, b->capacity, mvcc_next_revision(p->m));
	}
	ledger_save(p->m, l);
}
