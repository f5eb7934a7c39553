/* compactor.c: asks retention.c how much history to delete, and proposes the compaction. */
#include "store/node/server/compactor.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/numbers.h"
#include "store/machine/mvcc/cost.h"
#include "store/machine/mvcc/leap.h"
#include "store/machine/state/draft.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#define YEAR_NS (365 * 86400 * NS_PER_S)
/* Ordinary compaction is never this late, so older history was kept on purpose. */
#define OVERDUE_NS (3600 * NS_PER_S)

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

void compactor_step(struct compactor *compactor, const struct compactor_input *in)
{
	const struct store_config *config = compactor->config;
	const struct mvcc_stats *stats = &in->stats;
	const struct retention_rules rules = {config->retain_ns, config->retain_revisions,
					      in->limit, config->retain_extra};
	struct mvcc *m = compactor->mvcc;
	const uint64_t compact_rev = mvcc_compact_revision(m);
	const int64_t due_ns = in->agreed_ns - rules.retain_ns;
	/* The rules count revisions, so they must not see the numbers that a restore skipped. */
	struct retention_view view = {
		.now_ns = in->now_ns,
		.revision = mvcc_without_gaps(m, mvcc_revision(m)),
		.compact_rev = mvcc_without_gaps(m, compact_rev),
		.compacted = mvcc_without_gaps(m, stats->compacted),
		.by_age = mvcc_without_gaps(m, mvcc_revision_by(m, due_ns)),
		.used_bytes = disk_used_by_store(stats),
		.has_extra = mvcc_revision_by(m, due_ns - OVERDUE_NS) > compact_rev,
		.by_year = mvcc_without_gaps(m, mvcc_revision_by(m, in->agreed_ns - YEAR_NS)),
		.delete_bytes = stats->delete_bytes,
		.disk_is_short = in->disk_is_short,
	};
	/* live_bytes is too high for holes and tiny files, but each revision takes a record. */
	view.history_bytes =
		MAX(sub_or_zero(view.used_bytes, stats->live_bytes + stats->pinned_bytes),
		    (view.revision - view.compact_rev) * cost_of_record(0));
	uint64_t upto = mvcc_with_gaps(m, retention_due(&compactor->retention, &rules, &view));
	/* A pending `tallyctl publish` or `rollback` (a draft) still reads this old revision. */
	uint64_t needed = draft_cache_oldest(apply_drafts(compactor->apply));
	if (needed < upto)
		upto = needed;
	if (upto > compact_rev)
		propose_compaction(compactor, upto,
				   retention_is_tight(&rules, &view) ? rules.quota : 0);
}

void compactor_tick(struct compactor *compactor)
{
	struct compactor_input in = {.now_ns = clock_mono_ns()};
	int64_t least_ns, most_ns;
	if (atomic_load(&compactor->compacting))
		return;
	mvcc_stats(compactor->mvcc, &in.stats);
	if (clock_monitor_agree(compactor->clocks, &least_ns, &most_ns))
		in.agreed_ns = least_ns;
	in.limit = disk_monitor_history_limit(compactor->disks, &in.stats, in.now_ns);
	in.disk_is_short = disk_table_any_is_short(&compactor->disks->room, in.now_ns);
	compactor_step(compactor, &in);
}
