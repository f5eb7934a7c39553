/* compactor.c: asks retention.c how much history to delete, and proposes the compaction. */
#include "store/node/server/compactor.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "store/machine/mvcc/leap.h"
#include "store/machine/state/draft.h"

#include <errno.h>
#include <string.h>

static void on_compaction_done(struct store_op *op)
{
	struct compactor *compactor = (struct compactor *)op;
	int error = op->result.error;
	/* These errors are expected if another node compacts first or leads. The next tick
	 * retries. */
	if (error < 0 && error != -ENODATA && error != -EALREADY && error != -ETIMEDOUT &&
	    error != -ESHUTDOWN && error != -EIO)
		log_warn("automatic compaction failed: %s", strerror(-error));
	writer_free(&op->result.reply);
	ASSERT(atomic_load(&compactor->compacting));
	atomic_store(&compactor->compacting, false);
}

/* Proposes a compaction to `revision`. `limit` is the size limit that forces it early, or 0. */
static void propose_compaction(struct compactor *compactor, uint64_t revision, uint64_t limit)
{
	struct command c = {.type = COMMAND_COMPACT,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .compact.revision = revision};
	if (limit > 0) {
		c.type = COMMAND_COMPACT_EARLY;
		c.space = (struct command_space){.quota = compactor->config->quota, .room = limit};
	}
	atomic_store(&compactor->compacting, true);
	compactor->op = (struct store_op){.done = on_compaction_done};
	compactor->submitter.submit(compactor->submitter.ctx, &c, &compactor->op);
}

void compactor_tick(struct compactor *compactor)
{
	struct mvcc_stats stats;
	int64_t least_ns, most_ns;
	if (atomic_load(&compactor->compacting))
		return;
	mvcc_stats(compactor->mvcc, &stats);
	const struct store_config *config = compactor->config;
	/* Compacting by age needs a time that a majority's clocks have reached (least_ns). */
	bool ages = config->retain_ns > 0 &&
		    clock_monitor_agree(compactor->clocks, &least_ns, &most_ns);
	int64_t now_ns = clock_mono_ns();
	const struct retention_rules rules = {
		config->retain_ns, config->retain_revisions,
		disk_monitor_history_limit(compactor->disks, &stats, now_ns)};
	struct mvcc *m = compactor->mvcc;
	const uint64_t compact_rev = mvcc_compact_revision(m);
	const uint64_t by_age = ages ? mvcc_revision_by(m, least_ns - rules.retain_ns) : 0;
	/* The rules count revisions, so they must not see the numbers that a restore skipped. */
	const struct retention_view view = {
		.now_ns = now_ns,
		.revision = mvcc_without_gaps(m, mvcc_revision(m)),
		.compact_rev = mvcc_without_gaps(m, compact_rev),
		.compacted = mvcc_without_gaps(m, stats.compacted),
		.by_age = mvcc_without_gaps(m, by_age),
		.used_bytes = disk_used_by_store(&stats),
	};
	uint64_t upto = mvcc_with_gaps(m, retention_due(&compactor->retention, &rules, &view));
	/* A pending `tallyctl publish` or `rollback` (a draft) still reads this old revision. */
	uint64_t needed = draft_cache_oldest(apply_drafts(compactor->apply));
	if (needed < upto)
		upto = needed;
	if (upto > compact_rev)
		propose_compaction(compactor, upto,
				   retention_is_tight(&rules, &view) ? rules.quota : 0);
}
