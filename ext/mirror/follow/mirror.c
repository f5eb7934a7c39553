/* Opens and closes a mirror, a read-only node outside Raft, and holds the state that its threads
 * share. The note is a metadata value that marks the store as complete, and names its paths. The
 * labels are the names of mirror secrets that have been revoked. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "store/datadir.h"
#include "ext/mirror/follow/internal.h"
#include "ext/mirror/follow/replay.h"
#include "ext/mirror/follow/room.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* The name of the metadata value with the struct copy_note: the paths, and i64 repaired_ns. */
static const struct span note_name = {"mirror", sizeof("mirror") - 1};

int mirror_write_meta(struct mvcc *store, const struct copy_note *note, const struct labels *labels)
{
	struct writer w = {0};

	/* The next start takes any stored note as proof of a complete store. */
	ASSERT(note->exists);
	paths_encode(&w, &note->paths);
	writer_u64(&w, (uint64_t)note->repaired_ns);
	mvcc_begin(store, mvcc_applied(store) + 1, 0);
	mvcc_put_meta(store, note_name, span_of_writer(&w));
	labels_store(store, labels);
	mvcc_end(store, 0);
	writer_free(&w);
	return mvcc_flush(store);
}

/* Loads the note and the revoked labels. A missing note is no error: the store is incomplete. */
static int read_meta(struct mirror *m)
{
	void *value;
	size_t size;
	int error = mvcc_get_meta(m->mvcc, note_name, &value, &size);

	if (error)
		return error == -ENOENT ? 0 : error;
	struct reader r = reader_over(value, size);
	paths_decode(&r, &m->note.paths);
	m->note.repaired_ns = (int64_t)reader_u64(&r);
	m->note.exists = reader_done(&r);
	free(value);
	return labels_load(m->mvcc, &m->labels);
}

static int disk_failure(const struct mirror *m, int error, struct error *why)
{
	if (error)
		error_set(why, "%s: %s", m->config->data, strerror(-error));
	return error;
}

/* Opens the store. A damaged one stays in place until an upstream answers (follow_old_store.c),
 * because it may be the last copy. Meanwhile the mirror uses an empty one. */
static int open_store(struct mirror *m, struct error *why)
{
	const char *data = m->config->data;
	char dir[DATADIR_PATH_BYTES];
	const struct mvcc_config config = {.dir = dir, .sparse = true};
	int error = disk_failure(m, datadir_settle(data), why);

	if (error)
		return error;
	datadir_remove(data, DATADIR_NEW);
	datadir_path(data, DATADIR_STORE, dir);
	error = mvcc_open(&config, &m->mvcc, why);
	if (error == -EBADMSG) {
		log_error("the store in %s is damaged, so this mirror fetches a new copy", data);
		datadir_path(data, DATADIR_EMPTY, dir);
		error = mvcc_open(&config, &m->mvcc, why);
	} else if (error == -EUCLEAN) {
		error_append(why, "; to fetch a new copy, move %s away", dir);
	}
	return error ? error : disk_failure(m, read_meta(m), why);
}

/* Opens the journal of received changes, and applies its complete (sealed) batches, which readers
 * may have seen before a crash. Errors in applying are ignored, because the `follow` thread replays
 * that batch again and handles them. */
static int open_journal(struct mirror *m)
{
	int error = journal_open(&m->journal, m->config->data);

	if (m->note.exists)
		m->held_until_ns = clock_mono_ns() + m->config->mirror_hold_ns;
	if (error || !m->journal.sealed)
		return error;
	if (!m->note.exists)
		return journal_clear(&m->journal, JOURNAL_SYNC);
	/* A surviving mount may have negative dentries for names that the last batch creates. Wait
	 * for them to expire, unless the previous process already applied that batch. */
	const int64_t until_ns = m->journal.found_applied ? 0 : m->held_until_ns;
	for (int64_t left_ns; (left_ns = until_ns - clock_mono_ns()) > 0;)
		poll(NULL, 0, (int)(left_ns / MS) + 1);
	/* Trim history now (0: no quota), as that fails once the replay has filled the disk. */
	room_limit_history(m, 0);
	while (m->journal.sealed && replay_journal(m->mvcc, &m->note.paths, &m->journal) == 0 &&
	       journal_next(&m->journal, m->mvcc) == 0)
		continue;
	return 0;
}

/* Sets the status that is shown until an upstream answers, and whether the store may be served. */
static void set_first_status(struct mirror *m)
{
	struct mirror_status *s = &m->status;
	struct grant grant;

	keyring_grant(m->config->keyring, &grant);
	/* Don't serve a store that was fetched for other paths. It may hold files that the current
	 * secret no longer grants. */
	m->complete = m->note.exists && paths_equal(&m->note.paths, &grant.paths);
	*s = (struct mirror_status){.id = m->identity.id,
				    .paths = grant.paths,
				    .upstream = "none",
				    .may_feed = m->complete};
	memcpy(s->name, m->identity.name, sizeof(s->name));
	memcpy(s->label, grant.label.name, sizeof(s->label));
	snprintf(s->health, sizeof(s->health), "%s",
		 m->complete ? "ok" : "fetching the first copy");
	s->health_code = m->complete ? HEALTH_OK : HEALTH_CATCHING_UP;
	/* Until an upstream answers, the store counts as current as of its last revision. The
	 * absolute value keeps a clock that is set too early from making the store look fresh. */
	s->current_ns = clock_mono_ns() - llabs(clock_wall_ns() - mvcc_last_time(m->mvcc));
}

int mirror_open(const struct store_config *config, const struct mirror_events *events,
		struct mirror **out, struct error *why)
{
	struct mirror *m = xmalloc(sizeof(*m));

	*m = (struct mirror){.config = config,
			     .events = *events,
			     .lock_fd = -1,
			     .sequence = (uint64_t)clock_wall_ns(),
			     .wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
			     .journal.fd = -1};
	int error = disk_failure(m, m->wake_fd < 0 ? -errno : 0, why);
	pthread_mutex_init(&m->writing, NULL);
	pthread_mutex_init(&m->lock, NULL);
	if (!error)
		error = datadir_lock(config->data, &m->lock_fd, why);
	if (!error)
		error = mirror_identity_open(config, &m->identity, why);
	if (!error)
		error = open_store(m, why);
	if (!error)
		error = disk_failure(m, open_journal(m), why);
	if (error) {
		mirror_close(m);
		return error;
	}
	set_first_status(m);
	*out = m;
	return 0;
}

int mirror_start(struct mirror *m)
{
	int error = thread_start(&m->thread, "follow", follow_run, m);

	m->runs = !error;
	return error;
}

void mirror_wake_subscriber(struct mirror *m)
{
	(void)!write(m->wake_fd, &(uint64_t){1}, sizeof(uint64_t));
}

void mirror_stop(struct mirror *m)
{
	if (!m || !m->runs)
		return;
	m->stopping = true;
	mirror_wake_subscriber(m);
	mvcc_stop_waiting(m->mvcc);
	pthread_join(m->thread, NULL);
	m->runs = false;
}

void mirror_close(struct mirror *m)
{
	if (!m)
		return;
	mirror_stop(m);
	/* mvcc_skip raises the revision only in memory. An empty command makes the final commit
	 * write that revision to disk. */
	if (m->mvcc && m->complete) {
		mvcc_begin(m->mvcc, mvcc_applied(m->mvcc), 0);
		mvcc_end(m->mvcc, 0);
		/* After an error the journal stays, and the next start replays it. */
		if (!m->journal.sealed)
			journal_retire(&m->journal, m->mvcc, JOURNAL_NO_SYNC);
	}
	if (m->mvcc)
		mvcc_close(m->mvcc);
	link_close(&m->barrier.upstream.link);
	journal_close(&m->journal);
	labels_done(&m->labels);
	if (m->wake_fd >= 0)
		close(m->wake_fd);
	if (m->lock_fd >= 0)
		close(m->lock_fd);
	pthread_mutex_destroy(&m->writing);
	pthread_mutex_destroy(&m->lock);
	free(m);
}

struct mvcc *mirror_mvcc(struct mirror *m)
{
	return m->mvcc;
}

void mirror_observe(struct mirror *m, const struct mirror_observer *observer)
{
	pthread_mutex_lock(&m->writing);
	m->observer = observer;
	pthread_mutex_unlock(&m->writing);
}

bool mirror_complete(struct mirror *m)
{
	return m->complete;
}

void mirror_reset(struct mirror *m, uint32_t wait_ms)
{
	pthread_mutex_lock(&m->lock);
	m->reset_ns = clock_mono_ns() + wait_ms * MS;
	pthread_mutex_unlock(&m->lock);
	mirror_wake_subscriber(m);
}

void mirror_status(struct mirror *m, struct mirror_status *out)
{
	pthread_mutex_lock(&m->lock);
	*out = m->status;
	pthread_mutex_unlock(&m->lock);
}

bool mirror_secret_has_paths(struct mirror *m, const struct mirror_paths *paths)
{
	struct grant grant;

	keyring_grant(m->config->keyring, &grant);
	return paths_equal(&grant.paths, paths);
}

/* Returns a request with this mirror's identity and revision. `birth` tells the cluster from a
 * recreated one. labels_version is set so high that the upstream sends no revocations. */
struct feed_request mirror_request(struct mirror *m, uint8_t type, uint64_t birth)
{
	struct feed_request r = {
		.type = type,
		.sender = {.id = m->identity.id,
			   .sequence = ++m->sequence,
			   .version = TALLYFS_VERSION},
		.position = {.cluster_id = mvcc_cluster_id(m->mvcc), .birth = birth},
		.labels_version = UINT64_MAX};

	memcpy(r.sender.name, m->identity.name, sizeof(r.sender.name));
	mvcc_now(m->mvcc, &r.position.revision, &r.position.time_ns);
	r.sender.revision = m->complete ? r.position.revision : 0;
	return r;
}
