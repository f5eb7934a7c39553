/* The thread that follows an upstream. Each turn sends one request, and acts on its answer.
 *
 *   no copy, other paths, reset, repair ---> jump ---> follow <---> check
 *                                             ^          |            |
 *                                             +--compacted, differs---+ */
#include "base/clock.h"
#include "base/log.h"
#include "store/cluster/identity.h"
#include "store/datadir.h"
#include "store/feed/feed.h"
#include "store/mirror/check.h"
#include "store/mirror/jump.h"
#include "store/mirror/replay.h"
#include "store/mirror/source.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <string.h>
#include <sys/param.h>

#define POLL_MS 3000u
/* An upstream counts as failed if it is this late with the answer to a long poll. */
#define GRACE_NS (2000 * MS)
#define BULK_PATIENCE_NS (FEED_WAIT_NS_MAX + GRACE_NS)
/* A mirror that has caught up sends at most one request in this time. */
#define PACE_NS (100 * MS)
#define CHECK_NS (3600000 * MS)
#define FIRST_CHECK_NS (2000 * MS)
#define CHECK_AGAIN_NS (60000 * MS)
/* No check follows a repair this soon, in case two upstreams disagree. */
#define AFTER_REPAIR_NS (600000 * MS)
#define DISK_PAUSE_NS (1000 * MS)
/* After a failure of the disk, the pause is at least this many times the work that was lost. */
#define DISK_PAUSES 3

/* Why a mirror jumps. Each reason but the first needs all files from the upstream. */
enum jump_reason { JUMP_NONE, JUMP_BEHIND, JUMP_COPY, JUMP_REPAIR, JUMP_RESET };

/* The place at which an answer has ended. */
struct place {
	struct feed_cursor cursor;
	char key[MVCC_KEY_MAX];
};

struct follower {
	struct mirror *m;
	struct source source;
	struct grant grant;
	bool ended;                /* The store in DATA is no longer the open one. */
	bool behind;               /* The last answer has announced more. */
	struct place revision;     /* The place within a revision that takes several answers. */
	uint64_t compact_revision; /* The upstream's compact revision that the store has adopted. */
	int64_t work_began_ns;     /* The time at which the journal or the jump was begun. */

	enum jump_reason reason;
	int64_t reset_ns;  /* A reset that has no jump yet lapses at this time. */
	struct jump *jump; /* The jump, from its first answer on. */
	struct feed_position jump_to;
	struct place jump_place;
	uint64_t jump_bytes;
	struct labels jump_labels; /* The table of a cluster that the store does not belong to. */

	bool checks;
	bool check_is_next;
	int64_t check_ns;
	struct check check;
	struct feed_position check_position;
	struct place check_place;
};

static void place_set(struct place *p, const struct feed_cursor *cursor)
{
	p->cursor = *cursor;
	if (cursor->key.size > 0)
		p->cursor.key.data = memcpy(p->key, cursor->key.data, cursor->key.size);
}

static int64_t random_ns(int64_t around_ns)
{
	return clock_mono_ns() + around_ns / 2 + (int64_t)(identity_draw() % (uint64_t)around_ns);
}

/* Adds 1 to a counter in the mirror's status. */
static void count(struct mirror *m, uint64_t *counter)
{
	pthread_mutex_lock(&m->lock);
	++*counter;
	pthread_mutex_unlock(&m->lock);
}

static void end_writing(struct mirror *m)
{
	m->events.applied(m->events.ctx);
	pthread_mutex_unlock(&m->writing);
	barrier_settle(m);
}

/* --- failures --- */

static void drop_partial_revision(struct follower *f)
{
	if (f->m->journal.size > 0 && !f->m->journal.sealed)
		journal_clear(&f->m->journal, false);
	f->revision.cursor = (struct feed_cursor){0};
}

static void drop_jump(struct follower *f)
{
	jump_free(f->jump);
	f->jump = NULL;
	f->jump_place.cursor = (struct feed_cursor){0};
	f->jump_bytes = 0;
	labels_done(&f->jump_labels);
}

/* Begins a jump anew. A reason that asks for more stays in force. */
static void want_jump(struct follower *f, enum jump_reason reason)
{
	drop_partial_revision(f);
	drop_jump(f);
	f->reason = MAX(f->reason, reason);
	f->checks = false;
	source_offer_route(&f->source, 0);
}

static void upstream_failed(struct follower *f, int error, uint8_t status)
{
	drop_partial_revision(f);
	if (error == -EINTR)
		source_close(&f->source);
	else
		source_failed(&f->source, error, status);
}

static void disk_failed(struct follower *f, int error)
{
	const int64_t now_ns = clock_mono_ns();

	drop_partial_revision(f);
	source_close(&f->source);
	if (error == -ENOSPC || error == -EDQUOT)
		source_set_health(&f->source, true,
				  "not following: the disk of %s is full; free some space",
				  f->m->config->data);
	else
		source_set_health(
			&f->source, true,
			"not following: the disk of %s has failed: %s; mend it, and restart",
			f->m->config->data, strerror(-error));
	source_sleep(&f->source,
		     now_ns + MAX(DISK_PAUSE_NS, DISK_PAUSES * (now_ns - f->work_began_ns)), false);
	f->work_began_ns = clock_mono_ns();
}

/* --- requests --- */

/* Returns true if the next store may belong to any cluster. */
static bool accepts_any(const struct follower *f)
{
	return f->reason == JUMP_RESET || !f->m->note.exists;
}

static bool is_same_cluster(const struct feed_position *a, const struct feed_position *b)
{
	return a->cluster_id == b->cluster_id && a->birth == b->birth;
}

/* Adopts the upstream's table of revoked labels, unless it is older than the mirror's. Another
 * label gets another part of the same version. */
static int take_labels(struct follower *f, const struct feed_answer *a)
{
	struct mirror *m = f->m;
	struct labels *own = accepts_any(f) ? &f->jump_labels : &m->labels, got;

	if (labels_decode(a->labels, &got) != 0)
		return -EPROTO;
	if (got.birth != a->position.birth || got.version < own->version ||
	    (got.version == own->version && got.count == own->count)) {
		labels_done(&got);
		return 0;
	}
	labels_done(own);
	*own = got;
	if (own == &m->labels) {
		/* If the disk is full, the table holds in memory, and the store retries the
		 * commit. */
		pthread_mutex_lock(&m->writing);
		mirror_write_meta(m->mvcc, &m->note, own);
		end_writing(m);
	}
	return 0;
}

/* Asks the upstream. An answer from another cluster gets that status, whatever the upstream
 * says. */
static int ask(struct follower *f, struct feed_request *r, struct feed_answer *a)
{
	const struct labels *labels = accepts_any(f) ? &f->jump_labels : &f->m->labels;
	const struct feed_position expected = f->jump ? f->jump_to : r->position;
	const int64_t patience_ns = r->wait_ms ? r->wait_ms * MS + GRACE_NS : BULK_PATIENCE_NS;

	r->labels_version = f->source.answers > 0 ? labels->version : 0;
	if (accepts_any(f))
		r->position = (struct feed_position){0};
	int error = source_ask(&f->source, r, patience_ns, a);
	if (error)
		return error;
	if ((accepts_any(f) && !f->jump) || is_same_cluster(&a->position, &expected))
		return a->labels.size > 0 && (a->status == FEED_OK || !accepts_any(f))
			       ? take_labels(f, a)
			       : 0;
	if (a->status == FEED_OK)
		a->status = FEED_OTHER_CLUSTER;
	return 0;
}

/* --- following --- */

/* Applies the sealed journal, and empties it. Returns false if the turn is over. */
static bool apply_journal(struct follower *f)
{
	struct mirror *m = f->m;

	pthread_mutex_lock(&m->writing);
	int error = replay_journal(m->mvcc, &m->note.paths, &m->journal);
	end_writing(m);
	if (!error)
		error = mvcc_flush(m->mvcc);
	if (error == -EIO && journal_each(&m->journal, NULL, NULL) != 0)
		error = -EILSEQ;
	if (!error || error == -EPROTO || error == -E2BIG || error == -EILSEQ)
		journal_clear(&m->journal, false);
	if (error == -EPROTO)
		upstream_failed(f, error, 0);
	else if (error == -E2BIG || error == -EILSEQ)
		want_jump(f, error == -E2BIG ? JUMP_BEHIND : JUMP_REPAIR);
	else if (error)
		disk_failed(f, error);
	return !error;
}

/* Takes over the upstream's revision and compact revision. The store's compact revision is always
 * one that has a record, and so a time. */
static void advance(struct follower *f, const struct feed_answer *a)
{
	struct mirror *m = f->m;
	const uint64_t wanted = MIN(a->compact_revision, a->position.revision);

	pthread_mutex_lock(&m->writing);
	if (a->position.revision > mvcc_revision(m->mvcc))
		mvcc_skip(m->mvcc, a->position.revision, a->position.time_ns);
	const uint64_t oldest =
		wanted != f->compact_revision ? mvcc_last_stored(m->mvcc, wanted) : 0;
	f->compact_revision = wanted;
	if (oldest > mvcc_compact_revision(m->mvcc)) {
		mvcc_begin(m->mvcc, mvcc_applied(m->mvcc) + 1, 0);
		mvcc_compact(m->mvcc, oldest);
		mvcc_end(m->mvcc, 0);
	}
	end_writing(m);
}

/* The request has arrived after it was sent, so the time that results is never too late. */
static void note_current(struct follower *f, const struct feed_answer *a)
{
	const int64_t sent_ns = f->source.upstream.link.sent_ns;
	struct mirror *m = f->m;

	pthread_mutex_lock(&m->lock);
	if (a->current_ns > m->status.current_ns - sent_ns)
		m->status.current_ns = sent_ns + MIN(a->current_ns, clock_mono_ns() - sent_ns);
	pthread_mutex_unlock(&m->lock);
}

static void take_changes(struct follower *f, const struct feed_answer *a)
{
	struct journal *journal = &f->m->journal;
	const bool whole = a->cursor.rev.main == 0;

	if (journal->size == 0)
		f->work_began_ns = clock_mono_ns();
	int error = a->items.size > 0 || journal->size > 0
			    ? journal_append(journal, a->items, whole)
			    : 0;
	if (error) {
		disk_failed(f, error);
		return;
	}
	place_set(&f->revision, &a->cursor);
	f->behind = a->more || !whole;
	if (!whole || (journal->sealed && !apply_journal(f)))
		return;
	advance(f, a);
	if (a->more)
		return;
	note_current(f, a);
	if (a->stale) {
		upstream_failed(f, 0, FEED_OK);
		return;
	}
	source_succeeded(&f->source);
	if (!f->checks)
		source_sleep(&f->source, f->source.upstream.link.sent_ns + PACE_NS, true);
}

static void follow_turn(struct follower *f)
{
	struct feed_request r = mirror_request(f->m, FEED_FOLLOW, f->m->labels.birth);
	/* The first answer on a connection comes at once, and shows that the upstream is usable. */
	const bool hurries =
		f->source.answers == 0 || f->behind || f->checks || barrier_waits(f->m);
	struct feed_answer a = {0};

	r.wait_ms = hurries ? 0 : POLL_MS;
	r.cursor = f->revision.cursor;
	int error = ask(f, &r, &a);
	if (!error && a.status == FEED_COMPACTED) {
		want_jump(f, JUMP_BEHIND);
	} else if (error || a.status != FEED_OK) {
		upstream_failed(f, error, a.status);
	} else {
		source_offer_route(&f->source, f->m->labels.birth);
		take_changes(f, &a);
	}
}

/* --- jumping --- */

/* Puts the new store into DATA, and in the place of the open one if that is possible. The mount
 * learns of changes through new revisions, so it can't go on with a store whose revision is no
 * greater. */
static int switch_stores(struct follower *f, struct mvcc *next)
{
	struct mirror *m = f->m;
	const uint64_t from = mvcc_revision(m->mvcc), to = mvcc_revision(next);
	const bool replaces = m->complete ? to > from && f->reason != JUMP_RESET : to >= from;
	int error = to < from && !accepts_any(f) ? -ERANGE : journal_clear(&m->journal, true);

	if (!error) {
		error = datadir_switch(m->config->data);
		f->ended = error || !replaces;
	}
	if (error || !replaces) {
		mvcc_close(next);
		return error;
	}
	mvcc_replace(m->mvcc, next);
	datadir_drop_old(m->config->data);
	return 0;
}

static void adopt_jump(struct follower *f, const struct copy_note *note)
{
	struct mirror *m = f->m;

	if (accepts_any(f)) {
		labels_done(&m->labels);
		m->labels = f->jump_labels;
		f->jump_labels = (struct labels){0};
	}
	m->note = *note;
	pthread_mutex_lock(&m->lock);
	m->status.paths = note->paths;
	m->status.may_feed = true;
	m->status.jumps++;
	pthread_mutex_unlock(&m->lock);
	m->complete = true;
	f->reason = JUMP_NONE;
	f->behind = true;
	f->check_ns = random_ns(CHECK_NS);
	source_succeeded(&f->source);
}

static int finish_jump(struct follower *f)
{
	struct mirror *m = f->m;
	const struct copy_note note = {true, f->grant.paths,
				       f->reason == JUMP_REPAIR ? clock_wall_ns() : 0};
	const struct labels *labels = accepts_any(f) ? &f->jump_labels : &m->labels;
	struct mvcc *next;
	int error = labels->birth != f->jump_to.birth ? -EPROTO : jump_finish(f->jump, &next);

	if (error)
		return error;
	if ((error = mirror_write_meta(next, &note, labels))) {
		mvcc_close(next);
		return error;
	}
	pthread_mutex_lock(&m->writing);
	error = switch_stores(f, next);
	end_writing(m);
	if (!error)
		log_info("has copied revision %" PRIu64 ", and received %" PRIu64 " bytes for it",
			 f->jump_to.revision, f->jump_bytes);
	if (!error && !f->ended)
		adopt_jump(f, &note);
	return error;
}

static int take_jump_items(struct follower *f, const struct feed_request *r,
			   const struct feed_answer *a)
{
	struct mirror *m = f->m;
	int error = 0;

	if (!f->jump) {
		/* A jump that takes files from the store must lead beyond the store's revision. */
		if (a->position.revision < r->position.revision + !r->everything ||
		    a->position.revision == 0)
			return -ERANGE;
		f->jump_to = a->position;
		f->work_began_ns = clock_mono_ns();
		error = jump_begin(m->mvcc, m->config->data, &f->grant.paths, &f->jump_to,
				   r->everything, &f->jump);
	}
	if (!error)
		error = a->more && a->cursor.rev.main != f->jump_to.revision
				? -EPROTO
				: jump_add(f->jump, a->items);
	f->jump_bytes += a->items.size;
	place_set(&f->jump_place, &a->cursor);
	return error || a->more ? error : finish_jump(f);
}

static void jump_failed(struct follower *f, int error)
{
	if (error == -EILSEQ) {
		want_jump(f, JUMP_COPY);
	} else if (error == -ERANGE) {
		f->reason = f->reason == JUMP_BEHIND ? JUMP_NONE : f->reason;
		upstream_failed(f, 0, FEED_BEHIND);
	} else if (error == -EPROTO) {
		upstream_failed(f, error, 0);
	} else {
		disk_failed(f, error);
	}
}

static void jump_turn(struct follower *f)
{
	struct feed_request r = mirror_request(f->m, FEED_JUMP, f->m->labels.birth);
	struct feed_answer a = {0};

	r.everything = f->reason != JUMP_BEHIND;
	r.cursor = f->jump_place.cursor;
	int error = ask(f, &r, &a);
	if (error || a.status != FEED_OK) {
		/* After other failures, the jump goes on at the next upstream. */
		if (!error && (a.status == FEED_COMPACTED || a.status == FEED_OTHER_CLUSTER))
			drop_jump(f);
		upstream_failed(f, error, a.status);
		return;
	}
	error = take_jump_items(f, &r, &a);
	if (!error && a.more) {
		source_set_health(&f->source, false, "catching up: %.1f MB copied",
				  (double)f->jump_bytes / 1e6);
		return;
	}
	/* If the stores were switched only in part, the next start needs DATA/store.new. */
	if (!f->ended || !error)
		drop_jump(f);
	malloc_trim(0);
	if (error && !f->ended)
		jump_failed(f, error);
}

/* --- checking --- */

static bool check_is_due(struct follower *f)
{
	const int64_t since_repair_ns = clock_wall_ns() - f->m->note.repaired_ns;
	char key[MVCC_DAMAGED_BYTES];

	return f->source.answers > 0 && !f->behind &&
	       (since_repair_ns < 0 || since_repair_ns > AFTER_REPAIR_NS) &&
	       (clock_mono_ns() >= f->check_ns ||
		(f->check_ns > clock_mono_ns() + 2 * CHECK_AGAIN_NS &&
		 mvcc_damaged(f->m->mvcc, key)));
}

static void begin_check(struct follower *f)
{
	f->check_position = mirror_request(f->m, FEED_JUMP, f->m->labels.birth).position;
	check_begin(&f->check, f->m->mvcc, f->check_position.revision);
	f->check_place.cursor = (struct feed_cursor){.rev.main = f->check_position.revision};
	f->checks = true;
	f->check_ns = random_ns(CHECK_AGAIN_NS);
}

static void begin_repair(struct follower *f)
{
	struct mirror *m = f->m;

	log_error("this mirror's copy differs from that of its upstream, so it fetches a new one");
	pthread_mutex_lock(&m->lock);
	m->status.may_feed = false;
	m->status.repairs++;
	pthread_mutex_unlock(&m->lock);
	want_jump(f, JUMP_REPAIR);
}

/* A check that fails for any reason but a difference is tried again later. */
static void check_turn(struct follower *f)
{
	struct mirror *m = f->m;
	struct feed_request r = mirror_request(m, FEED_JUMP, m->labels.birth);
	struct feed_answer a = {0};

	r.position = f->check_position;
	r.cursor = f->check_place.cursor;
	int error = ask(f, &r, &a);
	if (!error)
		error = a.status != FEED_OK
				? -ENODATA
				: check_add(&f->check, m->mvcc, &m->note.paths, a.items, a.more);
	f->checks = !error && a.more;
	if (f->checks) {
		place_set(&f->check_place, &a.cursor);
	} else if (error == -EILSEQ) {
		begin_repair(f);
	} else if (error && error != -ENODATA) {
		upstream_failed(f, error, 0);
	} else if (!error) {
		count(m, &m->status.checks);
		f->check_ns = random_ns(CHECK_NS);
		/* Mirrors gather on the upstreams that have never failed, so they spread out
		 * again. */
		source_choose_anew(&f->source);
	}
}

/* --- one turn --- */

/* Acts on a key file that was read again. */
static void notice_key(struct follower *f)
{
	struct mirror *m = f->m;
	struct grant grant;

	keyring_grant(m->config->keyring, &grant);
	if (strcmp(grant.label.name, f->grant.label.name) != 0) {
		drop_partial_revision(f);
		source_close(&f->source);
		pthread_mutex_lock(&m->lock);
		memcpy(m->status.label, grant.label.name, sizeof(m->status.label));
		pthread_mutex_unlock(&m->lock);
	}
	if (!paths_equal(&grant.paths, &f->grant.paths))
		want_jump(f, JUMP_COPY);
	f->grant = grant;
}

static void notice_reset(struct follower *f)
{
	struct mirror *m = f->m;

	pthread_mutex_lock(&m->lock);
	const int64_t wanted_ns = m->reset_ns;
	m->reset_ns = 0;
	pthread_mutex_unlock(&m->lock);
	if (wanted_ns != 0) {
		want_jump(f, JUMP_RESET);
		source_close(&f->source);
		f->reset_ns = wanted_ns;
	} else if (f->reason == JUMP_RESET && !f->jump && clock_mono_ns() > f->reset_ns) {
		const bool fits = m->note.exists && paths_equal(&m->note.paths, &f->grant.paths);
		f->reason = fits && m->complete ? JUMP_NONE : JUMP_COPY;
	}
}

static void turn(struct follower *f)
{
	struct mirror *m = f->m;

	notice_key(f);
	notice_reset(f);
	if (!accepts_any(f) && labels_revoked(&m->labels, &f->grant.label)) {
		source_close(&f->source);
		source_set_health(
			&f->source, true,
			"not following: the key of '%s' is revoked; get a new one with `tallyctl "
			"mirror key`",
			f->grant.label.name);
		source_sleep(&f->source, clock_mono_ns() + 1000 * MS, false);
	} else if (f->reason != JUMP_NONE) {
		jump_turn(f);
	} else if (m->journal.sealed) {
		apply_journal(f);
	} else if (f->checks && f->check_is_next && !f->behind) {
		check_turn(f);
	} else if (!f->checks && check_is_due(f)) {
		begin_check(f);
	} else {
		follow_turn(f);
	}
	f->check_is_next = !f->check_is_next;
}

void *follow_run(void *mirror)
{
	struct mirror *m = mirror;
	struct follower f = {.m = m,
			     .reason = m->complete ? JUMP_NONE : JUMP_COPY,
			     .work_began_ns = clock_mono_ns(),
			     .check_ns = random_ns(FIRST_CHECK_NS)};

	source_open(&f.source, m);
	memcpy(f.grant.label.name, m->status.label, sizeof(f.grant.label.name));
	f.grant.paths = m->status.paths;
	while (!m->stopping && !f.ended)
		turn(&f);
	source_close(&f.source);
	drop_jump(&f);
	if (f.ended)
		m->events.restart(m->events.ctx);
	return NULL;
}
