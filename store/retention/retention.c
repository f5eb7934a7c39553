/* retention.c: chooses the revision up to which history is deleted (compacted). Revisions go when
 * they exceed retain=, or early when the store is "tight": above 7/8 of its quota. By default
 * (`extra`), history older than retain= stays while it fits a "budget" of bytes. The "safe" bytes
 * are the part of that budget that stays even when space is short. */
#include "store/retention/retention.h"

#include <sys/param.h>

/* Each compaction costs a log entry, a commit and a pass over the store, which write as much as a
 * dozen saves. So it waits until it can delete enough revisions, or for PATIENCE_NS. */
#define STEP_REVISIONS 1000u
#define STEP_SHARE 100u
#define PATIENCE_NS INT64_C(600000000000)
/* That would be too lax for a short history. If an eighth of it is overdue, it is compacted once
 * the writes pause for SHORT_PATIENCE_NS, or after that time and SHORT_STEP_REVISIONS. */
#define SHORT_SHARE 8u
#define SHORT_STEP_REVISIONS 100u
#define SHORT_PATIENCE_NS INT64_C(5000000000)
/* Above 7/8 of the quota, each compaction deletes an eighth of the history. Above the quota, it
 * deletes half. */
#define TIGHT_SHARE 8u
#define OVER_SHARE 2u
/* A steady load needs an early compaction whenever the history has grown by a seventh. So the load
 * has ended if a quarter of the history, and at least QUIET_NS, has passed without one. */
#define QUIET_SHARE 4
#define QUIET_NS INT64_C(86400000000000)
/* Free space varies, so the limit counts as raised once it has grown by a quarter. */
#define RAISED_SHARE 4u
#define BUDGET_BYTES_MAX (UINT64_C(128) << 20)
#define BUDGET_SHARE 16u
/* On a small disk, more than this share could keep deleted files from making room for new ones. */
#define SAFE_DISK_SHARE 128u

uint64_t retention_budget_bytes(uint64_t quota)
{
	return quota > 0 ? MIN(quota / BUDGET_SHARE, BUDGET_BYTES_MAX) : BUDGET_BYTES_MAX;
}

uint64_t retention_safe_bytes(uint64_t quota, uint64_t disk_size)
{
	const uint64_t budget = retention_budget_bytes(quota);
	return disk_size > 0 ? MIN(budget, disk_size / SAFE_DISK_SHARE) : budget;
}

/* Returns true if history takes over twice the safe bytes. The margin is for the unused parts of
 * pages, which the store's size includes, but a search for cuts does not count. */
bool retention_has_excess(const struct mvcc_stats *stats, uint64_t quota, uint64_t disk_size)
{
	const uint64_t current = stats->live_bytes + stats->pinned_bytes + stats->staged_bytes;
	return stats->used_bytes + stats->buffered_bytes - stats->buffered_staged_bytes >
	       current + 2 * retention_safe_bytes(quota, disk_size);
}

/* Returns the revision up to which retain= allows compaction, by count or by age. */
static uint64_t due_by_count_or_age(const struct retention_rules *rules,
				    const struct retention_view *v)
{
	uint64_t by_number = 0;
	if (rules->retain_revisions > 0 && v->revision > rules->retain_revisions)
		by_number = v->revision - rules->retain_revisions;
	uint64_t by_age = rules->retain_ns > 0 && !rules->extra ? v->by_age : 0;
	return by_number > by_age ? by_number : by_age;
}

uint64_t retention_tight_bytes(uint64_t quota)
{
	return quota - quota / 8;
}

/* Returns how much a cut must free. At the limit it is more, because writes wait only briefly. */
uint64_t retention_shortage_bytes(uint64_t quota, uint64_t used_bytes)
{
	return used_bytes - (used_bytes >= quota ? quota / 2 : quota - quota / 4);
}

bool retention_is_tight(const struct retention_rules *rules, const struct retention_view *v)
{
	return rules->quota > 0 && v->used_bytes > retention_tight_bytes(rules->quota);
}

/* Returns the revision to compact to because the store is near its quota, or 0. Returns 0 while the
 * previous compaction is still deleting, because the space that it will free still looks used. */
static uint64_t due_by_size(const struct retention_rules *rules, const struct retention_view *v)
{
	uint64_t window = v->revision - v->compact_rev;
	if (!retention_is_tight(rules, v) || v->compacted < v->compact_rev)
		return 0;
	uint64_t step = window / (v->used_bytes > rules->quota ? OVER_SHARE : TIGHT_SHARE);
	return v->compact_rev + (step > 0 ? step : window > 0); /* At least one, if any is left. */
}

/* Returns true if compacting to `upto` deletes enough, or has waited long enough, for its cost. A
 * short history needs only an eighth overdue, but a small gain waits for a pause in the writes. */
static bool is_worth_compacting(const struct retention *r, const struct retention_view *v,
				uint64_t upto)
{
	const uint64_t gain = upto - v->compact_rev, window = v->revision - v->compact_rev;
	if (gain >= MAX(window / STEP_SHARE, STEP_REVISIONS) || r->last_ns == 0 ||
	    v->now_ns - r->last_ns >= PATIENCE_NS)
		return true;
	const int64_t since_ns =
		gain >= SHORT_STEP_REVISIONS ? r->last_ns : MAX(r->last_ns, r->written_ns);
	return gain >= window / SHORT_SHARE && v->now_ns - since_ns >= SHORT_PATIENCE_NS;
}

/* Returns the revision to compact to now, or 0 if no compaction is due. */
uint64_t retention_due(struct retention *r, const struct retention_rules *rules,
		       const struct retention_view *v)
{
	uint64_t upto = due_by_size(rules, v);
	uint64_t old = due_by_count_or_age(rules, v);
	bool due = upto > v->compact_rev;
	if (v->revision != r->revision) {
		r->revision = v->revision;
		r->written_ns = v->now_ns;
	}
	if (old > upto && old > 1) {
		upto = old;
		due = due || (old > v->compact_rev && is_worth_compacting(r, v, old));
	}
	if (!due)
		return 0;
	r->last_ns = v->now_ns;
	return upto;
}

/* Returns whether the limit that forced the last early compaction, quota= or a disk, has grown. */
static bool limit_is_raised(const struct retention_rules *rules, const struct retention_history *h)
{
	if (h->early.limit == h->early.quota)
		return rules->quota == 0 || rules->quota > h->early.quota;
	return h->capacity == 0 || h->capacity > h->early.limit + h->early.limit / RAISED_SHARE;
}

/* Returns true if lack of space has made the history shorter than retain=, and still does. */
bool retention_falls_short(const struct retention_rules *rules, const struct retention_history *h)
{
	const int64_t quiet_ns = h->wall_ns - h->early.time_ns;
	if (h->early.revision < h->compact_rev || limit_is_raised(rules, h) ||
	    (quiet_ns > QUIET_NS && quiet_ns > h->age_ns / QUIET_SHARE))
		return false;
	if (rules->retain_revisions > 0 && h->revision - h->compact_rev >= rules->retain_revisions)
		return false;
	return rules->retain_ns == 0 || h->age_ns < rules->retain_ns;
}
