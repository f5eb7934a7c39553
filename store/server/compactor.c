/* What the loop looks after now and then besides raft: how much history there is, and whether this
 * node still holds what the others do. */
#include "base/clock.h"
#include "base/log.h"
#include "store/server/internal.h"
#include "store/state/draft.h"

#include <errno.h>
#include <stdlib.h>

#define POINTS_OF_A_KIND 4u

/* --- history --- */

static void compacted(struct store_op *op)
{
	struct store *s = (struct store *)((char *)op - offsetof(struct store, compact_op));
	int error = op->result.error;
	/* Somebody else was quicker, or leads now: the next look tells. */
	if (error < 0 && error != -ENODATA && error != -EALREADY && error != -ETIMEDOUT &&
	    error != -ESHUTDOWN && error != -EIO)
		log_warn("compaction by itself was refused: %d", error);
	writer_free(&op->result.reply);
	atomic_store(&s->compacting, false);
}

static void propose(struct store *s, uint64_t revision)
{
	struct command c = {
		.type = COMMAND_COMPACT, .truncate_to = COMMAND_NO_TRUNCATE, .revision = revision};
	atomic_store(&s->compacting, true);
	s->compact_op = (struct store_op){.done = compacted};
	store_submit(s, &c, &s->compact_op);
}

void housekeeping_history(struct store *s)
{
	struct mvcc_stats stats;
	int64_t least_ns, most_ns;
	if (atomic_load(&s->compacting))
		return;
	mvcc_stats(s->mvcc, &stats);
	const struct store_config *config = &s->config;
	bool ages = config->retain_ns > 0 && timekeeping_agree(s, &least_ns, &most_ns);
	int64_t now_ns = clock_mono_ns();
	const struct retention_rules rules = {config->retain_ns, config->retain_revisions,
					      room_history(s, &stats, now_ns)};
	const struct retention_view view = {
		.now_ns = now_ns,
		.revision = mvcc_revision(s->mvcc),
		.floor = mvcc_compact_revision(s->mvcc),
		.compacted = stats.compacted,
		.by_age = ages ? mvcc_revision_by(s->mvcc, least_ns - rules.retain_ns) : 0,
		.used_bytes = room_used(&stats),
	};
	uint64_t upto = retention_due(&s->retention, &rules, &view);
	uint64_t needed = draft_cache_oldest(apply_drafts(s->apply));
	if (needed < upto)
		upto = needed;
	if (upto > view.floor)
		propose(s, upto);
}

/* --- divergence --- */

static int own_hash(void *ctx, uint64_t index, uint64_t *hash)
{
	struct store *s = ctx;
	return mvcc_hash_at(s->mvcc, index, hash);
}

/* The last few multiples of `step` that are known. */
static uint32_t add_points(struct store *s, uint64_t applied, uint64_t step,
			   struct divergence_point *points, uint32_t count)
{
	uint64_t index = applied - applied % step;
	for (uint32_t i = 0; i < POINTS_OF_A_KIND && index > 0; i++, index -= step) {
		points[count].index = index;
		if (mvcc_hash_at(s->mvcc, index, &points[count].hash) == 0)
			count++;
	}
	return count;
}

/* Where it stands now, which others share while nothing is written, and places that others pass
 * too, whatever the pace. */
static uint32_t own_points(struct store *s, struct divergence_point points[DIVERGENCE_POINTS_MAX])
{
	struct mvcc_hash now;
	uint32_t count = 0;
	mvcc_hash_now(s->mvcc, &now);
	if (now.index > 0)
		points[count++] = (struct divergence_point){now.index, now.hash};
	count = add_points(s, now.index, MVCC_HASH_STEP, points, count);
	return add_points(s, now.index, MVCC_HASH_STRIDE, points, count);
}

static void tell_hashes(struct store *s, const struct raft_members *members)
{
	struct divergence_point points[DIVERGENCE_POINTS_MAX];
	struct writer w = {0};
	uint32_t count = own_points(s, points);
	/* Without any it still tells that this node lives (liveness.h). */
	divergence_encode(&w, points, count);
	for (uint32_t i = 0; i < members->voters_count + members->learners_count; i++) {
		uint64_t id = i < members->voters_count
				      ? members->voters[i]
				      : members->learners[i - members->voters_count];
		if (id != s->identity.id)
			peer_net_send(s->net, id, PEER_HASH, (struct span){w.data, w.size});
	}
	writer_free(&w);
}

void housekeeping_heard(struct store *s, uint64_t from, struct span payload)
{
	struct divergence_point points[DIVERGENCE_POINTS_MAX];
	uint32_t count;
	if (divergence_decode(payload, points, &count) < 0)
		return;
	for (uint32_t i = 0; i < count; i++)
		divergence_hear(&s->divergence, from, &points[i]);
}

void housekeeping_hashes(struct store *s)
{
	const struct raft_members *members = raft_members_now(s->raft);
	if (!s->net || atomic_load(&s->diverged) != 0)
		return;
	divergence_keep(&s->divergence, members->voters, members->voters_count);
	tell_hashes(s, members);
	uint64_t index = divergence_find(&s->divergence, members->voters, members->voters_count,
					 own_hash, s);
	if (index == 0)
		return;
	atomic_store(&s->diverged, index);
	int none = 0;
	atomic_compare_exchange_strong(&s->disk_error, &none, -EIO);
	watch_hub_stir(s->watch);
	log_error("diverged at index %llu: a majority of the members agrees on what was applied up "
		  "to there, and this node holds something "
		  "else; it "
		  "takes no more part",
		  (unsigned long long)index);
}

int store_readable(struct store *s)
{
	return atomic_load(&s->diverged) != 0 || atomic_load(&s->boot_verdict) != BOOTS_OK ? -EIO
											   : 0;
}
