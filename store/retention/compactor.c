/* compactor.c: decides which history to delete, and proposes the command. A compaction deletes the
 * history of all paths (retention.c), and a cut that of some, which a search thread chooses. By
 * default (retain.extra), history older than retain= stays while it fits a "budget" of bytes.
 * "Excess" is history well beyond that budget. Cuts need format 10. */
#include "store/retention/compactor.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/numbers.h"
#include "base/thread.h"
#include "store/command/author.h"
#include "store/mvcc/leap.h"
#include "store/tables/draft.h"
#include "store/retention/retain_longest.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

/* A search for the budget is followed by this pause, plus a multiple of its duration. */
#define BUDGET_PAUSE_NS (5 * NS_PER_S)
#define BUDGET_PAUSES 1000
/* Writes may be waiting for a search for space, so that pauses only if it has found nothing. */
#define SPACE_PAUSE_NS NS_PER_S
#define SPACE_PAUSES 10
/* The first of these searches may have begun before the excess, or have met outdated sizes. */
#define EMPTY_SEARCHES_MIN 2u
#define LOGGED_CUTS_MAX 8u

static void log_cuts(struct span cuts)
{
	struct reader r = reader_over(cuts.data, cuts.size);
	char names[CUT_TEXT_BYTES];
	unsigned count = 0;
	for (struct cut c; cut_next(&r, &c);) {
		if (++count > LOGGED_CUTS_MAX)
			continue;
		cut_describe(&c, names);
		escape_message(names);
		log_info("deleting the history of %s before revision %" PRIu64 ", because %s",
			 names, c.until,
			 c.reason == CUT_BUDGET ? "old history has exceeded its budget"
						: "the store is nearly full");
	}
	if (count > LOGGED_CUTS_MAX)
		log_info("deleting old history of %u more paths; tallyctl doctor names them",
			 count - LOGGED_CUTS_MAX);
}

static void on_command_done(struct store_op *op)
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

static void propose(struct compactor *compactor, struct command c)
{
	c.write.truncate_to = COMMAND_NO_TRUNCATE;
	atomic_store(&compactor->compacting, true);
	compactor->op = (struct store_op){.done = on_command_done};
	compactor->submitter.submit(compactor->submitter.ctx, &c, &compactor->op);
}

/* --- Cuts --- */

static uint32_t author_of(const struct mvcc_commit *commit)
{
	struct reader r = reader_over(commit->author, commit->author_size);
	struct author author;
	author_decode(&r, &author);
	return author.uid;
}

static void *search_main(void *ctx)
{
	struct compactor *compactor = ctx;
	struct cut_search *s = &compactor->search;
	const int64_t began_ns = clock_mono_ns();
	uint64_t old = s->goal.horizon;
	s->error = s->horizon_ns ? mvcc_revision_at(compactor->mvcc, s->horizon_ns, &old) : 0;
	s->goal.horizon = MIN(s->goal.horizon, old);
	if (!s->error && (s->goal.horizon != s->met.horizon || s->goal.budget != s->met.budget))
		s->error = cuts_for_goal(compactor->mvcc, &s->goal, &s->cuts);
	s->took_ns = clock_mono_ns() - began_ns;
	atomic_store(&s->done, true);
	return NULL;
}

static void start_search(struct compactor *compactor, struct cut_goal goal, int64_t horizon_ns)
{
	struct cut_search *s = &compactor->search;
	s->goal = goal;
	s->goal.author_of = author_of;
	s->goal.cancelled = &s->cancelled;
	s->horizon_ns = horizon_ns;
	atomic_store(&s->done, false);
	atomic_store(&s->cancelled, false);
	s->running = thread_start(&s->thread, "cut-search", search_main, compactor) == 0;
}

static void end_search(struct cut_search *s)
{
	if (!s->running)
		return;
	atomic_store(&s->cancelled, true);
	pthread_join(s->thread, NULL);
	s->running = false;
	writer_free(&s->cuts);
}

void compactor_stop(struct compactor *compactor)
{
	end_search(&compactor->search);
	compactor->empty_searches = 0;
}

/* Proposes the cuts of a search that has ended, and schedules the next one. */
static void finish_search(struct compactor *compactor, int64_t now_ns)
{
	struct cut_search *s = &compactor->search;
	const bool found = s->cuts.size > 0;
	s->met = found || s->error ? (struct cut_goal){0} : s->goal;
	if (s->goal.shortage > 0) {
		const bool empty = !found && (s->error == 0 || s->error == -E2BIG);
		compactor->empty_searches = empty ? compactor->empty_searches + 1 : 0;
		compactor->space_search_ns =
			now_ns + (found ? 0 : SPACE_PAUSE_NS + SPACE_PAUSES * s->took_ns);
	} else {
		compactor->budget_search_ns = now_ns + BUDGET_PAUSE_NS + BUDGET_PAUSES * s->took_ns;
	}
	if (s->error == -E2BIG && !compactor->warned_of_table)
		log_warn("history is growing beyond its budget, because too many separate paths "
			 "lack history; delete old history with tallyctl compact REV");
	compactor->warned_of_table = s->error == -E2BIG;
	if (found) {
		log_cuts(span_of_writer(&s->cuts));
		propose(compactor,
			(struct command){.type = COMMAND_CUT, .value = span_of_writer(&s->cuts)});
	}
	end_search(s);
}

/* Starts a search if one is due. No cut may end after the revision `needed`. */
static void search_if_due(struct compactor *compactor, const struct compactor_input *in,
			  uint64_t needed)
{
	const struct store_config *config = compactor->config;
	const uint64_t used = disk_used_by_store(&in->stats);
	struct cut_goal goal = {.horizon = MIN(mvcc_revision(compactor->mvcc), needed)};
	if (in->limit > 0 && used > retention_tight_bytes(in->limit)) {
		goal.budget = retention_safe_bytes(config->quota, in->disk_size);
		goal.shortage = retention_shortage_bytes(in->limit, used);
		if (in->now_ns >= compactor->space_search_ns)
			start_search(compactor, goal, 0);
		return;
	}
	compactor->empty_searches = 0;
	goal.budget = retention_budget_bytes(config->quota);
	if (in->retain.extra && used > in->stats.live_bytes + goal.budget &&
	    in->agreed_ns > in->retain.ns && in->now_ns >= compactor->budget_search_ns)
		start_search(compactor, goal, in->agreed_ns - in->retain.ns);
}

/* --- Compactions --- */

static bool has_excess(const struct compactor *compactor, const struct compactor_input *in)
{
	return retention_has_excess(&in->stats, compactor->config->quota, in->disk_size);
}

/* Returns true if a lack of space may delete the history of all paths. That is the last resort. */
static bool may_compact_early(const struct compactor *compactor, const struct compactor_input *in)
{
	return has_excess(compactor, in) && compactor->empty_searches >= EMPTY_SEARCHES_MIN;
}

/* Proposes a compaction if one is due, and returns true then. */
static bool compact_if_due(struct compactor *compactor, const struct compactor_input *in,
			   uint64_t needed)
{
	const struct store_config *config = compactor->config;
	const struct retention_rules rules = {in->retain.ns, in->retain.revisions,
					      may_compact_early(compactor, in) ? in->limit : 0,
					      in->retain.extra};
	struct mvcc *m = compactor->mvcc;
	const uint64_t compact_rev = mvcc_compact_revision(m);
	/* The rules count revisions, so they must not see the numbers that a restore skipped. */
	const struct retention_view view = {
		.now_ns = in->now_ns,
		.revision = mvcc_without_gaps(m, mvcc_revision(m)),
		.compact_rev = mvcc_without_gaps(m, compact_rev),
		.compacted = mvcc_without_gaps(m, in->stats.compacted),
		.by_age =
			mvcc_without_gaps(m, mvcc_revision_by(m, in->agreed_ns - rules.retain_ns)),
		.used_bytes = disk_used_by_store(&in->stats),
	};
	const uint64_t due = mvcc_with_gaps(m, retention_due(&compactor->retention, &rules, &view));
	struct command c = {.type = COMMAND_COMPACT, .compact.revision = MIN(due, needed)};
	if (c.compact.revision <= compact_rev)
		return false;
	if (retention_is_tight(&rules, &view)) {
		compactor->empty_searches = EMPTY_SEARCHES_MIN - 1; /* Search before each step. */
		c.type = COMMAND_COMPACT_EARLY;
		c.space = (struct command_space){.quota = config->quota, .room = rules.quota};
		log_warn("deleting the history of all paths before revision %" PRIu64
			 ", because the store is nearly full",
			 c.compact.revision);
	}
	propose(compactor, c);
	return true;
}

void compactor_step(struct compactor *compactor, const struct compactor_input *in)
{
	/* A pending `tallyctl publish` or `rollback` (a draft) still reads this old revision. */
	const uint64_t needed = draft_cache_oldest(apply_drafts(compactor->apply));
	/* Until the last command has freed its space, that space would be cut a second time. */
	const bool reclaimed = in->stats.reclaimed >= mvcc_whole_revision(compactor->mvcc);
	/* An empty search proves nothing about an excess that is newer, or that a draft holds. */
	if (needed != UINT64_MAX || !has_excess(compactor, in))
		compactor->empty_searches = 0;
	if (compactor->search.running && atomic_load(&compactor->search.done))
		finish_search(compactor, in->now_ns);
	else if (!compact_if_due(compactor, in, needed) && !compactor->search.running && reclaimed)
		search_if_due(compactor, in, needed);
}

/* Gathers the input for compactor_step on the leader. */
void compactor_tick(struct compactor *compactor)
{
	const struct disk_monitor *disks = compactor->disks;
	const struct store_config *config = compactor->config;
	const struct retain_option own = {config->retain_ns, config->retain_revisions,
					  config->retain_extra};
	struct compactor_input in = {.now_ns = clock_mono_ns(),
				     .disk_size = atomic_load(&disks->fullest_size)};
	int64_t least_ns, most_ns;
	if (atomic_load(&compactor->compacting))
		return;
	mvcc_stats(compactor->mvcc, &in.stats);
	if (clock_monitor_agree(compactor->clocks, &least_ns, &most_ns))
		in.agreed_ns = least_ns;
	in.retain = retain_longest(own, compactor->reports, compactor->mvcc, in.agreed_ns,
				   in.now_ns - compactor->started_ns);
	in.limit = disk_monitor_history_limit(disks, &in.stats, in.now_ns);
	compactor_step(compactor, &in);
}
