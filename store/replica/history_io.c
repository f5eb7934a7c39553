/* history_io.c: describes the history for the health text, the metrics and doctor. */
#include "store/replica/history_io.h"

#include "base/clock.h"
#include "base/escape.h"
#include "base/numbers.h"
#include "store/mvcc/cost.h"
#include "store/mvcc/cut.h"
#include "store/mvcc/leap.h"
#include "store/tables/draft.h"
#include "store/replica/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* writer_line cuts a line at 511 bytes, so a longer path is shortened visibly. */
#define PATH_BYTES_MAX 440u
/* An erasure usually takes a few seconds, and is not worth a warning until then. */
#define ERASURE_PATIENCE_NS (20 * NS_PER_S)

int64_t history_age_ns(struct mvcc *m)
{
	/* Revision 1 is the empty tree, and has no time. */
	const uint64_t oldest = MAX(mvcc_compact_revision(m), 2);
	struct mvcc_commit commit;

	if (oldest > mvcc_revision(m) || mvcc_commit_of(m, oldest, &commit) != 0)
		return 0;
	const int64_t now_ns = clock_wall_ns();
	return commit.time_ns > 0 && commit.time_ns < now_ns ? now_ns - commit.time_ns : 0;
}

/* Returns the revision before which history is older than retain=, but kept by default, or 0. It
 * advances every ten minutes, because each step costs every mirror a compaction. */
uint64_t store_extra_history_end(struct store *s)
{
	const int64_t now_ns = clock_wall_ns() - atomic_load(&s->monitors.clocks.error_ns);
	const int64_t due_ns = now_ns - now_ns % (600 * NS_PER_S) - s->config.retain_ns;

	return s->config.retain_extra ? mvcc_revision_by(s->mvcc, due_ns) : 0;
}

/* Writes "ok", or a warning if lack of space keeps the history shorter than retain=. */
enum health_code history_health(struct store *s, char out[STORE_HEALTH_BYTES])
{
	const struct retention_rules rules = {s->config.retain_ns, s->config.retain_revisions,
					      s->config.quota, s->config.retain_extra};
	struct retention_history h = {.compact_rev = mvcc_compact_revision(s->mvcc),
				      .revision = mvcc_revision(s->mvcc),
				      .capacity = atomic_load(&s->monitors.disks.capacity),
				      .wall_ns = clock_wall_ns()};

	snprintf(out, STORE_HEALTH_BYTES, "ok");
	if (s->mirror || h.compact_rev == 0 || early_compaction_get(s->mvcc, &h.early) != 0 ||
	    h.early.revision < h.compact_rev)
		return HEALTH_OK;
	h.age_ns = history_age_ns(s->mvcc);
	/* The rules count revisions, so leave out the numbers that a restore skipped. */
	h.revision = mvcc_without_gaps(s->mvcc, h.revision);
	h.compact_rev = mvcc_without_gaps(s->mvcc, h.compact_rev);
	h.early.revision = mvcc_without_gaps(s->mvcc, h.early.revision);
	if (!retention_falls_short(&rules, &h))
		return HEALTH_OK;
	snprintf(out, STORE_HEALTH_BYTES,
		 STORE_WARNING "the history is shorter than retain= because %s was full; "
			       "tallyctl doctor names what fills it",
		 h.early.limit == h.early.quota ? "the quota" : "a member's disk");
	return h.early.limit == h.early.quota ? HEALTH_HISTORY_QUOTA : HEALTH_HISTORY_DISK;
}

void history_watch_erasure(struct store *s, int64_t now_ns)
{
	const enum erasure_state state = mvcc_erasure(s->mvcc).state;

	if (state == ERASURE_DONE || s->health.erasure_began_ns == 0)
		s->health.erasure_began_ns = now_ns;
	const bool overdue = state == ERASURE_PINNED ||
			     now_ns - s->health.erasure_began_ns > ERASURE_PATIENCE_NS;
	atomic_store(&s->health.erasure_overdue, overdue ? (int)state : ERASURE_DONE);
}

void history_describe_erasure(struct store *s, struct store_status *out)
{
	const int state = atomic_load(&s->health.erasure_overdue);

	if (state == ERASURE_DONE || out->health_code != HEALTH_OK)
		return;
	out->health_code = HEALTH_ERASING;
	snprintf(out->health, sizeof(out->health),
		 STORE_WARNING "erased versions are still on this node's disk: %s",
		 state == ERASURE_PINNED ? "a program has one of them open"
					 : "removing them takes time, and as much free space as "
					   "the store uses");
}

/* Returns the revision after which a cut for lack of space is worth a warning: it has deleted what
 * retain= asks for, and the store is still large. Such a cut is made near the capacity, so doubling
 * that ends the warning. */
static uint64_t history_warning_horizon(struct store *s)
{
	const uint64_t capacity = atomic_load(&s->monitors.disks.capacity);
	struct mvcc_stats stats;

	mvcc_stats(s->mvcc, &stats);
	if (capacity == 0 || disk_used_by_store(&stats) <= capacity / 2)
		return mvcc_revision(s->mvcc);
	if (s->config.retain_revisions > 0)
		return sub_or_zero(mvcc_revision(s->mvcc), s->config.retain_revisions);
	return mvcc_revision_by(s->mvcc, clock_wall_ns() - s->config.retain_ns);
}

struct space_lines {
	struct writer *out;
	unsigned files;
	unsigned directories;
};

/* Writes one line for doctor, with the space that a file or directory takes. */
static void history_write_share(void *ctx, const struct cost_share *share)
{
	struct space_lines *l = ctx;
	struct writer path = {0};

	escape_name(&path, share->key);
	writer_line(l->out, "space_%s_%u: %" PRIu64 " %.*s%s",
		    share->directory ? "directory" : "file",
		    share->directory ? l->directories++ : l->files++, share->bytes,
		    (int)MIN(path.size, PATH_BYTES_MAX), path.size ? (const char *)path.data : "",
		    path.size > PATH_BYTES_MAX ? "..." : "");
	writer_free(&path);
}

void history_space_text(struct store *s, struct writer *out)
{
	char text[STORE_HEALTH_BYTES];
	const enum health_code code = history_health(s, text);
	struct early_compaction early;

	if (early_compaction_get(s->mvcc, &early) == 0 &&
	    early.revision >= mvcc_compact_revision(s->mvcc))
		writer_line(out, "early_revision: %" PRIu64, early.revision);
	writer_line(out, "warning_horizon: %" PRIu64, history_warning_horizon(s));
	writer_line(out, "history: %s", text);
	writer_line(out, "history_code: %s", health_name(code));
	if (code == HEALTH_OK)
		return;
	writer_line(out, "history_seconds: %" PRId64, history_age_ns(s->mvcc) / NS_PER_S);
	cost_survey(s->mvcc, history_write_share, &(struct space_lines){.out = out});
}

/* Lists each unconfirmed `publish --confirm`: its revision, the time of its undo, and its path. */
void history_rollbacks_text(struct store *s, struct writer *out)
{
	struct drafts drafts;
	char path[MVCC_KEY_MAX + 1];

	/* Read the store only if necessary, because status must work while the disk hangs. */
	if (s->mirror || draft_cache_oldest(apply_drafts(s->apply)) == UINT64_MAX)
		return;
	drafts_load(s->mvcc, &drafts); /* After an error, there are none. */
	for (const struct draft *d = drafts.all; d < drafts.all + drafts.count; d++) {
		if (d->undo_ns == 0)
			continue;
		snprintf(path, sizeof(path), "%.*s", (int)d->path.size,
			 d->path.size ? (const char *)d->path.data : "");
		escape_message(path);
		writer_line(out, "rollback_%" PRIu64 ": %" PRId64 " %s", d->revision + 1,
			    d->undo_ns, path);
	}
	drafts_done(&drafts);
}
