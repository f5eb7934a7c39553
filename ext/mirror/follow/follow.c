/* The main loop of a mirror's `follow` thread (the subscriber). It long-polls the upstream, writes
 * each batch of revisions to a journal, and then applies it to the store. A jump instead fetches
 * the full state at one revision, and a check compares all checksums with the upstream's.
 *
 *   no data, other paths, reset, repair ---> jump ---> follow <---> check
 *                                             ^          |            |
 *                                             +--compacted, differs---+ */
#include "base/assertion.h"
#include "base/clock.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/follow/subscriber.h"
#include "ext/mirror/follow/replay.h"
#include "ext/mirror/follow/room.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>

#define POLL_MS 3000u
/* A mirror that has caught up sends at most one request in this time. */
#define PACE_NS (100 * MS)
#define HOLD_STEP_MS 20
#define FIRST_CHECK_NS (2000 * MS)

/* --- following --- */

/* Returns true, after a pause, while the kernel may still cache lookups from before a restart. */
static bool is_held(struct subscriber *f)
{
	if (clock_mono_ns() >= f->m->held_until_ns)
		return false;
	f->behind = true;
	poll(NULL, 0, HOLD_STEP_MS);
	return true;
}

/* Applies the journal's complete (sealed) batch to the store. Returns false if it must be retried
 * later, or after handling an error: invalid data (-EPROTO) switches upstreams, a batch that can't
 * be replayed starts a jump, and a damaged store or journal (FEED_DATA_MISMATCH) a full repair. */
static bool apply_journal(struct subscriber *f)
{
	struct mirror *m = f->m;
	struct mvcc_stats stats;

	if (is_held(f))
		return false;
	/* While commits fail, each replay would only grow the write buffer. The flags describe the
	 * last attempt, so flush again to see whether the disk is still full. */
	mvcc_stats(m->mvcc, &stats);
	int error = stats.full || stats.error ? mvcc_flush(m->mvcc) : 0;
	if (error) {
		subscriber_disk_failed(f, error);
		return false;
	}
	pthread_mutex_lock(&m->writing);
	error = replay_journal_observed(m->mvcc, &m->note.paths, &m->journal, m->observer);
	subscriber_end_writing(m);
	const bool differs = error == FEED_DATA_MISMATCH;
	if (error == -EIO && journal_each(&m->journal, NULL, NULL) != 0)
		error = FEED_DATA_MISMATCH;
	const bool jumps = error == -E2BIG || error == -ENODATA || error == FEED_DATA_MISMATCH;
	int disk_error = error ? error : journal_next(&m->journal, m->mvcc);
	/* Drop a rejected batch, but flush the store first: readers may have seen the batches
	 * before it, and also its own revisions up to a delta that failed to apply. */
	if (error == -EPROTO || jumps)
		disk_error = journal_retire(&m->journal, m->mvcc, JOURNAL_NO_SYNC);
	if (disk_error)
		subscriber_disk_failed(f, disk_error);
	else if (error == -EPROTO)
		subscriber_upstream_failed(f, error, 0);
	else if (differs)
		follow_check_repair(f);
	else if (jumps)
		subscriber_want_jump(f, error == FEED_DATA_MISMATCH ? JUMP_REPAIR : JUMP_BEHIND);
	return !error && !disk_error;
}

/* Removes compacted history from the disk, after the upstream has erased some. `id` identifies that
 * erasure. The journal goes first, because nothing repeats these steps once the store has the id.
 * After an error or an earlier crash, the next answer from the upstream repeats them. */
static void erase(struct mirror *m, uint64_t id)
{
	if (journal_retire(&m->journal, m->mvcc, JOURNAL_SYNC) != 0)
		return;
	pthread_mutex_lock(&m->writing);
	mvcc_begin(m->mvcc, mvcc_applied(m->mvcc) + 1, 0);
	mvcc_erase(m->mvcc, id);
	mvcc_end(m->mvcc, 0);
	subscriber_end_writing(m);
}

/* Skips to the upstream's revision, past changes outside the mirror's paths. Compacts at least as
 * far as the upstream has, and sets disk space aside for later compactions. */
static void advance(struct subscriber *f, const struct feed_answer *a)
{
	struct mirror *m = f->m;
	const uint64_t wanted = MIN(a->compact_revision, a->position.revision);

	/* A skip over revisions that wait in the journal would lose them. */
	ASSERT(m->journal.size == 0 && !m->journal.sealed);
	pthread_mutex_lock(&m->writing);
	if (a->position.revision > mvcc_revision(m->mvcc))
		mvcc_skip(m->mvcc, a->position.revision, a->position.time_ns);
	subscriber_end_writing(m);
	if (wanted != f->compact_revision)
		room_compact(m, wanted);
	f->compact_revision = wanted;
	if (wanted == a->compact_revision && a->erasure_id > mvcc_erasure(m->mvcc).id)
		erase(m, a->erasure_id);
	room_reserve(m);
}

/* Records when this mirror last had every completed write. The answer gives that time relative to
 * the request's arrival. Counting from the time of sending instead can only make the store look
 * older. */
static void note_current(struct subscriber *f, const struct feed_answer *a)
{
	const int64_t sent_ns = f->source.upstream.link.sent_ns;
	struct mirror *m = f->m;

	pthread_mutex_lock(&m->lock);
	if (a->current_ns > m->status.current_ns - sent_ns)
		m->status.current_ns = sent_ns + MIN(a->current_ns, clock_mono_ns() - sent_ns);
	pthread_mutex_unlock(&m->lock);
}

/* Journals an answer's changes, and applies them once they end with a complete revision. A mirror
 * that has caught up then pauses briefly, or turns to another upstream if this one is stale. */
static void take_changes(struct subscriber *f, const struct feed_answer *a)
{
	struct journal *journal = &f->m->journal;
	const bool whole = a->cursor.rev.main == 0;

	if (journal->size == 0)
		f->work_began_ns = clock_mono_ns();
	int error = a->items.size > 0 || journal->size > 0
			    ? journal_append(journal, a->items, whole ? JOURNAL_LAST : JOURNAL_MORE)
			    : 0;
	/* On a full disk, free the journal's applied batches, and request the changes again. */
	if ((error == -ENOSPC || error == -EDQUOT) && journal->start > 0) {
		subscriber_drop_revision(f);
		if (!(error = journal_retire(journal, f->m->mvcc, JOURNAL_NO_SYNC)))
			return;
	}
	if (error) {
		subscriber_disk_failed(f, error);
		return;
	}
	subscriber_set_place(&f->revision, &a->cursor);
	f->behind = a->more || !whole;
	if (!whole || (journal->sealed && !apply_journal(f)))
		return;
	advance(f, a);
	if (a->more)
		return;
	note_current(f, a);
	if (a->stale) {
		subscriber_upstream_failed(f, 0, FEED_OK);
		return;
	}
	source_succeeded(&f->source);
	if (!f->checks)
		source_sleep(&f->source, f->source.upstream.link.sent_ns + PACE_NS,
			     SLEEP_UNTIL_BARRIER);
}

/* Returns false if an answer would take the mirror back to an older revision, or make it ask again
 * without any progress. replay_journal can't detect old revisions: it must skip them, because a
 * crash can leave some in the journal. A nonzero cursor marks a split revision. */
static bool makes_progress(const struct subscriber *f, const struct feed_request *r,
			   const struct feed_answer *a)
{
	struct reader items = reader_over(a->items.data, a->items.size);
	const uint64_t from = r->position.revision;
	struct item first;

	if (a->position.revision < from)
		return false;
	if (a->cursor.rev.main != 0 ? a->items.size == 0 : a->more && a->position.revision == from)
		return false;
	return r->cursor.rev.main != 0 || a->items.size == 0 ||
	       (item_decode(&items, &f->m->note.paths, &first) && first.revision > from);
}

/* Requests and handles the next changes. Starts a jump if the upstream has compacted them. */
static void follow_turn(struct subscriber *f)
{
	struct feed_request r = mirror_request(f->m, FEED_FOLLOW, f->m->labels.birth);
	/* The first request on a connection does not wait, so that the mirror learns immediately
	 * whether the upstream is usable. */
	const bool hurries =
		f->source.answers == 0 || f->behind || f->checks || barrier_waits(f->m);
	struct feed_answer a = {0};

	/* The batch holds a part of a revision if, and only if, the cursor asks for the rest. */
	ASSERT(!f->m->journal.sealed);
	ASSERT((f->m->journal.size > 0) == (f->revision.cursor.rev.main != 0));
	r.wait_ms = hurries ? 0 : POLL_MS;
	r.cursor = f->revision.cursor;
	int error = subscriber_ask(f, &r, &a);
	if (!error && a.status == FEED_COMPACTED) {
		subscriber_want_jump(f, JUMP_BEHIND);
	} else if (error || a.status != FEED_OK) {
		subscriber_upstream_failed(f, error, a.status);
	} else if (!makes_progress(f, &r, &a)) {
		subscriber_upstream_failed(f, -EPROTO, 0);
	} else {
		/* This upstream works, so let read barriers use it too. */
		source_offer_route(&f->source, f->m->labels.birth);
		take_changes(f, &a);
	}
}

/* --- one turn --- */

/* Handles a reloaded secret file. A new label needs a new connection, and new paths a jump. */
static void handle_secret_reload(struct subscriber *f)
{
	struct mirror *m = f->m;
	struct grant grant;

	keyring_grant(m->config->keyring, &grant);
	if (strcmp(grant.label.name, f->grant.label.name) != 0) {
		subscriber_drop_revision(f);
		source_close(&f->source);
		pthread_mutex_lock(&m->lock);
		memcpy(m->status.label, grant.label.name, sizeof(m->status.label));
		pthread_mutex_unlock(&m->lock);
	}
	if (!paths_equal(&grant.paths, &f->grant.paths))
		subscriber_want_jump(f, JUMP_COPY);
	f->grant = grant;
}

/* Starts the jump that `tallyctl mirror reset` asks for, or cancels it if it has not begun by its
 * deadline. */
static void notice_reset(struct subscriber *f)
{
	struct mirror *m = f->m;

	pthread_mutex_lock(&m->lock);
	const int64_t wanted_ns = m->reset_ns;
	m->reset_ns = 0;
	pthread_mutex_unlock(&m->lock);
	if (wanted_ns != 0) {
		subscriber_want_jump(f, JUMP_RESET);
		source_close(&f->source);
		f->reset_ns = wanted_ns;
	} else if (f->reason == JUMP_RESET && !f->jump && clock_mono_ns() > f->reset_ns) {
		const bool fits = m->note.exists && paths_equal(&m->note.paths, &f->grant.paths);
		f->reason = fits && m->complete ? JUMP_NONE : JUMP_COPY;
	}
}

/* Runs one step of the subscriber; follow_run calls it in a loop on the `follow` thread. A step
 * sends at most one request, so a reloaded secret, a reset or a shutdown takes effect even in the
 * middle of a long download. A pending jump has priority, followed by a batch that is in the
 * journal but not yet applied. The pages of a check alternate with requests for changes, so that
 * verifying a large store does not make the mirror fall behind. */
static void subscriber_step(struct subscriber *f)
{
	struct mirror *m = f->m;

	handle_secret_reload(f);
	notice_reset(f);
	/* A check reads an old revision. So quota= is not enforced then, but disk space is. */
	room_limit_history(m, f->checks ? 0 : m->config->quota);
	f->checks = f->checks && f->check.revision >= mvcc_compact_revision(m->mvcc);
	/* An incomplete store always has a jump pending, and a jump excludes a check. */
	ASSERT(f->reason > JUMP_BEHIND ||
	       (m->complete && paths_equal(&m->note.paths, &f->grant.paths)));
	ASSERT(f->reason == JUMP_NONE ? !f->jump : !f->checks);
	if (!subscriber_accepts_any(f) && labels_revoked(&m->labels, &f->grant.label)) {
		source_close(&f->source);
		source_set_health(
			&f->source, HEALTH_KEY_REFUSED,
			"not following: the key of '%s' is revoked; get a new one with `tallyctl "
			"mirror key LABEL`",
			f->grant.label.name);
		source_sleep(&f->source, clock_mono_ns() + 1000 * MS, SLEEP_FULL_TIME);
	} else if (f->reason != JUMP_NONE) {
		if (!is_held(f))
			follow_jump_turn(f);
	} else if (m->journal.sealed) {
		apply_journal(f);
	} else if (f->checks && f->check_is_next && !f->behind) {
		follow_check_turn(f);
	} else if (!f->checks && follow_check_is_due(f)) {
		follow_check_begin(f);
	} else {
		follow_turn(f);
	}
	f->check_is_next = !f->check_is_next;
}

void *follow_run(void *mirror)
{
	struct mirror *m = mirror;
	struct subscriber f = {.m = m,
			       .reason = m->complete ? JUMP_NONE : JUMP_COPY,
			       .work_began_ns = clock_mono_ns(),
			       .check_ns = subscriber_jittered_time(FIRST_CHECK_NS)};

	source_open(&f.source, m);
	memcpy(f.grant.label.name, m->status.label, sizeof(f.grant.label.name));
	f.grant.paths = m->status.paths;
	if (m->complete) /* A crash may have followed the jump. */
		follow_drop_old_store(&f);
	while (!m->stopping && !f.ended)
		subscriber_step(&f);
	source_close(&f.source);
	subscriber_drop_jump(&f);
	writer_free(&f.accounts);
	if (f.ended)
		m->events.restart(m->events.ctx);
	return NULL;
}
