/* admission.c: turns quota= and the state of the disks into limits for one command.
 *
 * Apply compares the limits with what the command really costs (store/apply/budget.c). The checks
 * here only tell a caller early, and stand in for apply until all members know format 4.
 * docs/internals/room.md has the rules and their reasons. Any thread, unless it says otherwise. */
#include "base/log.h"
#include "store/mvcc/cost.h"
#include "store/server/internal.h"
#include "store/state/draft.h"
#include "store/state/user_share.h"

#include <errno.h>
#include <sys/param.h>

/* The records of one revision are in memory several times over. */
#define REVISION_BYTES_USER (UINT64_C(32) << 20)
#define REVISION_BYTES_ROOT (UINT64_C(256) << 20)
/* Until history has made room, the store may exceed quota= by these parts of it. */
#define EXCESS_PART_USER 8u
#define EXCESS_PART_ROOT 6u
/* LMDB's own pages must not use up a tiny quota. */
#define OVERHEAD_BYTES (256u << 10)
/* Root can change attributes and names on a full disk, one file at a time. */
#define ROOT_BYTES_MIN (128u << 10)
/* It is not worth waiting for less history than this part of the capacity. */
#define WAIT_PART 16u
/* Users keep old versions open up to this part of the capacity, however full the store is. */
#define HELD_PART 8u

static uint64_t beyond(uint64_t value, uint64_t taken)
{
	return value > taken ? value - taken : 0;
}

/* The user who runs the node has no share to keep to, and may do what root does to history. */
static bool quota_trusts(const struct store *s, uint32_t uid)
{
	return uid == 0 || uid == s->own_uid;
}

/* --- live data --- */

/* What a write of this user must leave free. */
static uint64_t quota_reserve(const struct store *s, uint32_t uid)
{
	return uid == 0 ? 0 : store_quota(s, uid) / STORE_RESERVE;
}

/* Old versions that are open count as live data, but those of users never stop root. */
static uint64_t quota_held(struct store *s, const struct mvcc_stats *stats, uint32_t uid)
{
	return uid == 0 && stats->pinned_bytes > 0 ? mvcc_pinned_bytes(s->mvcc, 0)
						   : stats->pinned_bytes;
}

/* 0 means any amount, so the least limit is 1. */
static uint64_t quota_live_max(struct store *s, const struct mvcc_stats *stats, uint32_t uid)
{
	uint64_t taken = quota_reserve(s, uid) + quota_held(s, stats, uid);
	return s->config.quota == 0 ? 0 : MAX(beyond(s->config.quota, taken), 1);
}

/* History yields to live data, so it counts as free here. The user's own held bytes are taken off
 * twice: user_share_allows counts what a user has both as its own and as used. */
static uint64_t quota_shared(struct store *s, const struct mvcc_stats *stats, uint32_t uid)
{
	uint64_t total = store_quota(s, uid);
	if (total == 0 || quota_trusts(s, uid))
		return 0;
	total += beyond(stats->used_bytes, stats->live_bytes);
	if (s->config.quota > 0)
		total = MIN(total, s->config.quota);
	uint64_t own = stats->pinned_bytes > 0 ? mvcc_pinned_bytes(s->mvcc, uid) : 0;
	return MAX(beyond(total, quota_reserve(s, uid) + stats->pinned_bytes + own), 1);
}

static bool quota_fits(struct store *s, const struct mvcc_stats *stats, uint64_t bytes,
		       uint32_t uid)
{
	uint64_t quota = store_quota(s, uid), live = stats->live_bytes;
	if (quota > 0 && (live > quota || bytes + quota_reserve(s, uid) > quota - live))
		return false;
	return s->config.quota == 0 || live + bytes <= quota_live_max(s, stats, uid);
}

int store_admit(struct store *s, uint64_t bytes, uint32_t uid)
{
	struct mvcc_stats stats;
	mvcc_stats(s->mvcc, &stats);
	if (!quota_fits(s, &stats, bytes, uid)) {
		/* One file that is far too large says little about the others. */
		uint64_t most = store_quota(s, uid) / 8;
		atomic_store(&s->refused_bytes, MIN(bytes, most) + quota_reserve(s, uid));
		return -ENOSPC;
	}
	uint64_t shared = quota_shared(s, &stats, uid);
	if (shared == 0)
		return 0;
	uint64_t own = mvcc_owned_bytes(s->mvcc, uid);
	return user_share_allows(uid, own, stats.live_bytes, shared, bytes) ? 0 : -ENOSPC;
}

int store_admit_value(struct store *s, struct span key, uint64_t size, uint32_t uid)
{
	struct record r = {0};
	struct mvcc_stats stats;
	mvcc_stats(s->mvcc, &stats);
	if (quota_trusts(s, uid) && quota_fits(s, &stats, size, uid))
		return 0;
	int error = mvcc_get(s->mvcc, key, 0, &r);
	uint64_t was = error ? 0 : r.size;
	record_done(&r);
	return !error && size <= was ? 0 : store_admit(s, size - was, uid);
}

bool quota_is_reached(struct store *s, const struct mvcc_stats *stats)
{
	uint64_t wanted = stats->live_bytes + stats->pinned_bytes + atomic_load(&s->refused_bytes);
	return s->config.quota > 0 && wanted > s->config.quota;
}

/* --- live data and history --- */

/* Chunks of large writes go with the next command, so they do not count here. */
static uint64_t quota_kept(const struct mvcc_stats *stats)
{
	return beyond(stats->used_bytes, stats->staged_bytes + OVERHEAD_BYTES) +
	       stats->buffered_bytes;
}

/* The most that a command of this user may leave in the store. */
static uint64_t quota_store_max(const struct store *s, uint32_t uid)
{
	uint64_t quota = s->config.quota;
	uint64_t excess = quota / (quota_trusts(s, uid) ? EXCESS_PART_ROOT : EXCESS_PART_USER);
	return quota == 0 || quota > INT64_MAX / 2 ? INT64_MAX : quota + excess + OVERHEAD_BYTES;
}

/* A draft is checked against quota= by its live data alone, because it holds the old tree too. */
static bool quota_swaps_trees(const struct command *c)
{
	return c->type == COMMAND_DRAFT || c->type == COMMAND_LEASE_REVOKE;
}

static uint64_t quota_written_max(struct store *s, const struct command *c, uint64_t written,
				  uint64_t kept)
{
	uint64_t disks = room_written_max(s, command_payer(c));
	if (quota_swaps_trees(c))
		return disks;
	if (command_payer(c) == 0)
		disks = MAX(disks, written + ROOT_BYTES_MIN);
	/* History makes room for root, unless a draft keeps it. */
	if (quota_trusts(s, command_payer(c)) &&
	    draft_cache_oldest(apply_drafts(s->apply)) == UINT64_MAX)
		return disks;
	return MIN(disks, written + beyond(quota_store_max(s, command_payer(c)), kept));
}

static uint64_t quota_revision_max(struct store *s, const struct command *c, uint64_t live)
{
	uint64_t memory =
		quota_trusts(s, command_payer(c)) ? REVISION_BYTES_ROOT : REVISION_BYTES_USER;
	uint64_t room = MAX(beyond(quota_store_max(s, command_payer(c)), live), ROOT_BYTES_MIN);
	return quota_swaps_trees(c) ? 0 : MIN(memory, room);
}

void quota_stamp_budget(struct store *s, struct command *c)
{
	struct mvcc_stats stats;
	/* In this order, a command that is applied in between counts twice rather than never. */
	uint64_t written = apply_written(s->apply);
	mvcc_stats(s->mvcc, &stats);
	uint64_t kept = quota_kept(&stats), capacity = atomic_load(&s->room_capacity);
	c->quota = store_quota(s, 0);
	c->room = atomic_load(&s->room_known) ? atomic_load(&s->room_spare) : UINT64_MAX;
	c->budget = (struct command_budget){
		.live_max = c->type == COMMAND_LEASE_REVOKE
				    ? 0
				    : quota_live_max(s, &stats, command_payer(c)),
		.shared = quota_shared(s, &stats, command_payer(c)),
		.revision_max = quota_revision_max(s, c, stats.live_bytes),
		.written_max = MAX(quota_written_max(s, c, written, kept), 1),
	};
	if (quota_trusts(s, command_payer(c)))
		return;
	c->budget.capacity = retention_tight_bytes(capacity);
	c->budget.written_free = written + beyond(capacity / 4 * 3, kept + 2 * stats.delete_bytes);
}

bool quota_allows_stage(struct store *s, uint64_t bytes, uint32_t uid)
{
	struct mvcc_stats stats;
	uint64_t others = atomic_load(&s->room_staged);
	if (quota_trusts(s, uid))
		return true;
	mvcc_stats(s->mvcc, &stats);
	return quota_kept(&stats) + others + 2 * bytes <= quota_store_max(s, uid);
}

bool quota_needs_compaction(struct store *s, const struct mvcc_stats *stats)
{
	uint64_t capacity = atomic_load(&s->room_capacity), kept = quota_kept(stats);
	uint64_t history = beyond(kept, stats->live_bytes + stats->pinned_bytes);
	if (capacity == 0 || history <= capacity / WAIT_PART)
		return false;
	uint64_t floor = mvcc_compact_revision(s->mvcc);
	uint64_t upto = MIN(mvcc_revision(s->mvcc), draft_cache_oldest(apply_drafts(s->apply)));
	bool tight = kept > retention_tight_bytes(capacity);
	return tight && (stats->compacted < floor || upto > floor);
}

bool quota_awaits_compaction(struct store *s, uint64_t bytes, uint32_t uid)
{
	struct mvcc_stats stats;
	uint64_t capacity = atomic_load(&s->room_capacity);
	uint64_t written = apply_written(s->apply),
		 on_disks = beyond(room_written_max(s, uid), written);
	mvcc_stats(s->mvcc, &stats);
	/* A large write is in the store twice for a moment. */
	bytes = 2 * bytes + atomic_load(&s->room_staged);
	/* After a burst, only the next look at the disks tells whether history can make room. */
	if (bytes > on_disks && written != atomic_load(&s->room_written_last))
		return true;
	bool fits =
		quota_kept(&stats) + bytes <= capacity && bytes + capacity / WAIT_PART <= on_disks;
	return !fits && quota_needs_compaction(s, &stats);
}

void quota_limit_holds(struct store *s, const struct mvcc_stats *stats)
{
	uint64_t capacity = atomic_load(&s->room_capacity), tight = retention_tight_bytes(capacity);
	uint64_t of_users = beyond(stats->pinned_bytes, mvcc_pinned_bytes(s->mvcc, 0));
	uint64_t needed = MIN(stats->live_bytes + stats->pinned_bytes, stats->used_bytes);
	if (capacity == 0 || of_users <= capacity / HELD_PART || needed <= tight)
		return;
	uint32_t uid = mvcc_revoke_pins(s->mvcc);
	if (uid != 0)
		log_warn("the store is full: user %u loses its open files that were deleted or "
			 "replaced",
			 uid);
}

/* --- estimates --- */

uint64_t quota_estimate(struct store *s, const struct command *c)
{
	uint64_t most = c->budget.revision_max;
	struct cost_live file =
		c->ino ? cost_at_inode(s->mvcc, c->ino) : cost_at_key(s->mvcc, c->key);
	if (c->type == COMMAND_RENAME && (file.directory || c->rename_flags != 0))
		return 2 * (cost_below(s->mvcc, c->key, most) + cost_below(s->mvcc, c->key2, most));
	/* Before format 4, each name has all extended attributes in its record. */
	bool copies = c->type == COMMAND_SETXATTR && !c->checked;
	return file.names * (file.name + (copies ? c->value.size : 0));
}

int quota_admit_unchecked(struct store *s, const struct command *c)
{
	const struct command_budget *b = &c->budget;
	bool deletes =
		c->type == COMMAND_UNLINK || c->type == COMMAND_RMDIR || c->type == COMMAND_DELETE;
	if (deletes || (c->ino == 0 && c->key.size == 0))
		return 0;
	uint64_t most = MIN(b->revision_max, beyond(b->written_max, apply_written(s->apply)));
	uint64_t bytes = quota_estimate(s, c);
	if (bytes > most || (most == 0 && command_payer(c) != 0))
		return -ENOSPC;
	return c->type == COMMAND_SETXATTR && command_payer(c) != 0
		       ? store_admit(s, bytes, command_payer(c))
		       : 0;
}
