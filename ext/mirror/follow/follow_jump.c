/* Runs a jump: a mirror that can't catch up revision by revision fetches a snapshot of its paths
 * page by page, builds a new store from it, and replaces the old store. */
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "store/datadir.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/follow/subscriber.h"

#include <errno.h>
#include <inttypes.h>

/* Empties the journal durably, because its revisions build on the old store. That store is flushed
 * first, because a crash before the switch brings it back. A repair or reset skips the flush if the
 * old store has failed, because it could otherwise never be replaced. */
static int empty_journal(struct subscriber *f)
{
	struct mirror *m = f->m;
	struct mvcc_stats stats;

	mvcc_stats(m->mvcc, &stats);
	return stats.error && f->reason >= JUMP_REPAIR
		       ? journal_clear(&m->journal, JOURNAL_SYNC)
		       : journal_retire(&m->journal, m->mvcc, JOURNAL_SYNC);
}

/* Installs the new store in DATA, and swaps it for the open store if possible. The mount learns of
 * changes only through new revisions. So after a reset, or if the revision does not grow, this sets
 * f->ended to restart the node instead. */
static int switch_stores(struct subscriber *f, struct mvcc *next)
{
	struct mirror *m = f->m;
	const uint64_t from = mvcc_revision(m->mvcc), to = mvcc_revision(next);
	const bool replaces = m->complete ? to > from && f->reason != JUMP_RESET : to >= from;
	int error = to < from && !subscriber_accepts_any(f) ? -ERANGE : empty_journal(f);

	/* If the daemon is killed before it restarts, the new store must not inherit the mount. */
	if (!error && !replaces)
		datadir_forget_mount(m->config->data);
	if (!error) {
		error = datadir_switch(m->config->data);
		f->ended = error || !replaces;
	}
	if (error || !replaces) {
		mvcc_close(next);
		return error;
	}
	ASSERT(m->journal.start == 0 && m->journal.size == 0);
	mvcc_replace(m->mvcc, next);
	datadir_drop_old(m->config->data);
	return 0;
}

/* Updates the mirror's state once the new store is in use, so that it follows changes again. */
static void adopt_jump(struct subscriber *f, const struct copy_note *note)
{
	struct mirror *m = f->m;

	if (subscriber_accepts_any(f)) { /* An initial sync or reset adopts the revocations. */
		labels_done(&m->labels);
		m->labels = f->jump_labels;
		f->jump_labels = (struct labels){0};
	}
	ASSERT(m->labels.birth == f->jump_to.birth);
	m->note = *note;
	pthread_mutex_lock(&m->lock);
	m->status.paths = note->paths;
	m->status.may_feed = true;
	m->status.jumps++;
	pthread_mutex_unlock(&m->lock);
	m->complete = true;
	f->reason = JUMP_NONE;
	f->behind = true;
	f->check_ns = subscriber_jittered_time(CHECK_NS);
	source_succeeded(&f->source);
}

/* After the last page, completes the new store and switches to it, notifying the mount (the
 * observer). The revoked labels stored with it must be from the same cluster (`birth`). */
static int finish_jump(struct subscriber *f)
{
	struct mirror *m = f->m;
	const struct copy_note note = {.exists = true,
				       .paths = f->grant.paths,
				       .repaired_ns =
					       f->reason == JUMP_REPAIR ? clock_wall_ns() : 0};
	const struct labels *labels = subscriber_accepts_any(f) ? &f->jump_labels : &m->labels;
	struct mvcc *next;
	int error = labels->birth != f->jump_to.birth ? -EPROTO : jump_finish(f->jump, &next);

	if (error)
		return error;
	subscriber_store_accounts(f, next);
	if ((error = mirror_write_meta(next, &note, labels))) {
		mvcc_close(next);
		return error;
	}
	pthread_mutex_lock(&m->writing);
	if (m->observer)
		m->observer->before(m->observer->ctx, MIRROR_JUMP);
	error = switch_stores(f, next);
	if (m->observer)
		m->observer->after(m->observer->ctx);
	subscriber_end_writing(m);
	if (!error)
		log_info("copied a snapshot at revision %" PRIu64 " (%" PRIu64 " bytes received)",
			 f->jump_to.revision, f->jump_bytes);
	if (!error)
		follow_drop_old_store(f);
	if (!error && !f->ended)
		adopt_jump(f, &note);
	return error;
}

/* Adds one page to the new store. The first page begins the jump, and the last finishes it. */
static int take_jump_items(struct subscriber *f, const struct feed_request *r,
			   const struct feed_answer *a)
{
	struct mirror *m = f->m;
	int error = 0;

	if (!f->jump) {
		/* A jump must not lead to an older revision. If it reuses files of the old store,
		 * it must lead to a newer one. */
		if (a->position.revision < r->position.revision + !r->everything ||
		    a->position.revision == 0)
			return -ERANGE;
		f->jump_to = a->position;
		f->work_began_ns = clock_mono_ns();
		error = jump_begin(m->mvcc, m->config->data, &f->grant.paths, &f->jump_to,
				   r->everything ? JUMP_FETCH_ALL : JUMP_REUSE_OLD, &f->jump);
	}
	if (!error)
		error = a->more && a->cursor.rev.main != f->jump_to.revision
				? -EPROTO
				: jump_add(f->jump, a->items);
	f->jump_bytes += a->items.size;
	subscriber_set_place(&f->jump_place, &a->cursor);
	return error || a->more ? error : finish_jump(f);
}

/* Recovers according to the cause: the old store's files can't be reused (FEED_DATA_MISMATCH), the
 * upstream is behind (-ERANGE) or sent invalid data (-EPROTO), or the local disk has failed. */
static void jump_failed(struct subscriber *f, int error)
{
	if (error == FEED_DATA_MISMATCH) {
		log_info("this mirror cannot reuse its old copy, and is fetching all files again");
		subscriber_want_jump(f, JUMP_COPY);
	} else if (error == -ERANGE) {
		f->reason = f->reason == JUMP_BEHIND ? JUMP_NONE : f->reason;
		subscriber_upstream_failed(f, 0, FEED_BEHIND);
	} else if (error == -EPROTO) {
		subscriber_upstream_failed(f, error, 0);
	} else if ((error != -ENOSPC && error != -EDQUOT) || !follow_drop_old_store(f)) {
		subscriber_disk_failed(f, error);
	}
}

/* Fetches one page, and switches stores after the last. Only JUMP_BEHIND reuses old files. */
void follow_jump_turn(struct subscriber *f)
{
	struct feed_request r = mirror_request(f->m, FEED_JUMP, f->m->labels.birth);
	struct feed_answer a = {0};

	/* All pages of a jump come from one revision, and a new jump starts at the root. */
	ASSERT(f->jump_place.cursor.rev.main == (f->jump ? f->jump_to.revision : 0));
	r.everything = f->reason != JUMP_BEHIND;
	r.cursor = f->jump_place.cursor;
	int error = subscriber_ask(f, &r, &a);
	if (error || a.status != FEED_OK) {
		/* These two refusals make the jump start over. After any other failure, the jump
		 * continues at the next upstream. */
		if (!error && (a.status == FEED_COMPACTED || a.status == FEED_OTHER_CLUSTER))
			subscriber_drop_jump(f);
		subscriber_upstream_failed(f, error, a.status);
		return;
	}
	if (!f->jump && follow_judge_old_store(f, &a.position))
		return;
	error = take_jump_items(f, &r, &a);
	if (!error && a.more) {
		source_set_health(&f->source, HEALTH_CATCHING_UP, "catching up: %.1f MB copied",
				  (double)f->jump_bytes / 1e6);
		return;
	}
	/* Dropping the jump removes DATA/store.new. If the switch of stores has failed halfway, the
	 * next start needs that directory. */
	if (!f->ended || !error)
		subscriber_drop_jump(f);
	if (error && !f->ended)
		jump_failed(f, error);
}
