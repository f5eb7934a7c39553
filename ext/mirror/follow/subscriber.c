/* Sends the requests of a mirror's `follow` thread (the subscriber), and handles failures of the
 * upstream and the disk. A jump is a download of the full state at one revision, and a place is a
 * cursor that owns its key. */
#include "ext/mirror/follow/subscriber.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/random.h"
#include "ext/mirror/feed/feed.h"
#include "ext/mirror/follow/room.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#define DISK_PAUSE_NS (1000 * MS)
/* After a disk error, the mirror pauses for this many times the duration of the download that was
 * lost. The pause has a limit, because a frozen disk can make a download last for hours. */
#define DISK_PAUSES 3
#define DISK_PAUSE_NS_MAX (300000 * MS)

void subscriber_set_place(struct place *p, const struct feed_cursor *cursor)
{
	ASSERT(cursor->key.size <= sizeof(p->key));
	p->cursor = *cursor;
	if (cursor->key.size > 0)
		p->cursor.key.data = memcpy(p->key, cursor->key.data, cursor->key.size);
}

int64_t subscriber_jittered_time(int64_t around_ns)
{
	return clock_mono_ns() + around_ns / 2 + (int64_t)(random_nonzero() % (uint64_t)around_ns);
}

void subscriber_end_writing(struct mirror *m)
{
	m->events.applied(m->events.ctx);
	pthread_mutex_unlock(&m->writing);
	barrier_settle(m);
}

/* --- failures --- */

void subscriber_drop_revision(struct subscriber *f)
{
	if (f->m->journal.size > 0 && !f->m->journal.sealed)
		journal_drop(&f->m->journal);
	f->revision.cursor = (struct feed_cursor){0};
}

void subscriber_drop_jump(struct subscriber *f)
{
	jump_free(f->jump);
	f->jump = NULL;
	f->jump_place.cursor = (struct feed_cursor){0};
	f->jump_bytes = 0;
	labels_done(&f->jump_labels);
}

void subscriber_want_jump(struct subscriber *f, enum jump_reason reason)
{
	subscriber_drop_revision(f);
	subscriber_drop_jump(f);
	f->reason = MAX(f->reason, reason);
	f->checks = false;
	source_offer_route(&f->source, 0);
}

void subscriber_upstream_failed(struct subscriber *f, int error, uint8_t status)
{
	subscriber_drop_revision(f);
	if (error == -EINTR)
		source_close(&f->source);
	else
		source_failed(&f->source, error, status);
}

void subscriber_disk_failed(struct subscriber *f, int error)
{
	const int64_t now_ns = clock_mono_ns();
	const bool full = error == -ENOSPC || error == -EDQUOT;
	/* A complete batch stays in the journal. Other work is lost, so the pause is longer. */
	const bool kept = f->reason == JUMP_NONE && f->m->journal.sealed;
	const int64_t download_ns = f->source.answered_ns - f->work_began_ns;
	const int64_t pause_ns = kept ? 0 : MIN(DISK_PAUSES * download_ns, DISK_PAUSE_NS_MAX);

	subscriber_drop_revision(f);
	source_close(&f->source);
	if (full)
		source_set_health(&f->source, HEALTH_DISK_FULL,
				  "not following: the disk of %s is full; free some space",
				  f->m->config->data);
	else
		source_set_health(
			&f->source, HEALTH_DISK_FAILED,
			"not following: the disk of %s has failed: %s; repair it, and restart",
			f->m->config->data, strerror(-error));
	if (full)
		room_free_all(f->m);
	source_sleep(&f->source, now_ns + MAX(DISK_PAUSE_NS, pause_ns), SLEEP_FULL_TIME);
	f->work_began_ns = clock_mono_ns();
}

/* --- requests --- */

/* Returns true during the initial sync or a reset, when the mirror may adopt any cluster. */
bool subscriber_accepts_any(const struct subscriber *f)
{
	return f->reason == JUMP_RESET || !f->m->note.exists;
}

static bool is_same_cluster(const struct feed_position *a, const struct feed_position *b)
{
	return a->cluster_id == b->cluster_id && a->birth == b->birth;
}

static bool is_encoding_of(struct span bytes, const struct labels *l)
{
	struct writer w = {0};

	labels_encode_for(&w, l, "");
	const bool equal = span_equal(bytes, span_of_writer(&w));
	writer_free(&w);
	return equal;
}

/* Adopts the upstream's table of revoked secrets (labels), unless it is older, identical, or from a
 * recreated cluster (another `birth`). Equal versions can differ, because a mirror gets only the
 * part for its own label, which SIGHUP can change. During the initial sync or a reset, the table is
 * kept for the new store instead. */
static int take_labels(struct subscriber *f, const struct feed_answer *a)
{
	struct mirror *m = f->m;
	struct labels *own = subscriber_accepts_any(f) ? &f->jump_labels : &m->labels, got;

	if (labels_decode(a->labels, &got) != 0)
		return -EPROTO;
	if (got.birth != a->position.birth || got.version < own->version ||
	    is_encoding_of(a->labels, own)) {
		labels_done(&got);
		return 0;
	}
	labels_done(own);
	*own = got;
	if (own == &m->labels) {
		/* An error is ignored. If the disk is full, the new table still takes effect in
		 * memory, and the store retries the commit. */
		pthread_mutex_lock(&m->writing);
		mirror_write_meta(m->mvcc, &m->note, own);
		subscriber_end_writing(m);
	}
	return 0;
}

void subscriber_store_accounts(struct subscriber *f, struct mvcc *store)
{
	mvcc_begin(store, mvcc_applied(store) + 1, 0);
	accounts_store(store, span_of_writer(&f->accounts));
	mvcc_end(store, 0);
}

/* Stores the table of accounts before the records that use it. An upstream answers only if it has
 * the mirror's revision, so even an older table covers all that the mirror has. */
static int take_accounts(struct subscriber *f, struct span bytes)
{
	struct accounts *table = accounts_decode(bytes);
	struct mirror *m = f->m;

	if (!table)
		return -EPROTO;
	accounts_free(table);
	writer_set(&f->accounts, bytes.data, bytes.size);
	f->accounts_stamp = accounts_stamp_of(bytes);
	if (subscriber_accepts_any(f))
		return 0;
	pthread_mutex_lock(&m->writing);
	subscriber_store_accounts(f, m->mvcc);
	mvcc_flush(m->mvcc); /* As in take_labels, an error is ignored. */
	subscriber_end_writing(m);
	/* A lookup that waits for the records would otherwise show a new account's wrong ID. */
	ids_await_follower(f->accounts_stamp);
	return 0;
}

/* Sends a request, and adopts the members and revocations in an answer from the right cluster.
 * Returns -EINTR if a reloaded secret has changed the mirror's paths. */
int subscriber_ask(struct subscriber *f, struct feed_request *r, struct feed_answer *a)
{
	const struct labels *labels = subscriber_accepts_any(f) ? &f->jump_labels : &f->m->labels;
	const struct feed_position expected = f->jump ? f->jump_to : r->position;
	const int64_t patience_ns = r->wait_ms ? r->wait_ms * MS + GRACE_NS : BULK_PATIENCE_NS;

	/* On a new connection, 0 asks for the member list and the revoked labels. */
	r->labels_version = f->source.answers > 0 ? labels->version : 0;
	if (subscriber_accepts_any(f))
		r->position = (struct feed_position){0};
	r->wants_accounts = true;
	r->accounts_stamp = f->accounts_stamp;
	int error = source_ask(&f->source, r, patience_ns, a);
	if (error)
		return error;
	if (!mirror_secret_has_paths(f->m, &f->grant.paths))
		return -EINTR;
	/* Any cluster will do for the first answer of an initial sync or a reset. */
	const bool fits =
		(subscriber_accepts_any(f) && !f->jump) || is_same_cluster(&a->position, &expected);
	if (fits && a->members.size > 0)
		source_learn(&f->source, a->members);
	if (fits && a->has_accounts && (error = take_accounts(f, a->accounts)))
		return error;
	if (fits)
		return a->labels.size > 0 && (a->status == FEED_OK || !subscriber_accepts_any(f))
			       ? take_labels(f, a)
			       : 0;
	if (a->status == FEED_OK)
		a->status = FEED_OTHER_CLUSTER;
	return 0;
}
