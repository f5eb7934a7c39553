/* Runs read barriers on a mirror, so that its reads see all completed writes. The upstream runs a
 * barrier, and names the last revision that concerns the mirror's paths (the target). Once the
 * mirror has that revision, it adopts the upstream's revision number, and the reads proceed. One
 * barrier runs at a time, on its own connection; reads that arrive meanwhile share the next.
 * The route is the upstream that the `follow` thread uses; its serial changes with each switch. */
#include "base/assertion.h"
#include "base/clock.h"
#include "ext/mirror/feed/feed.h"
#include "ext/mirror/follow/internal.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <poll.h>
#include <sys/param.h>

#define PATIENCE_NS (FEED_BARRIER_NS + 1000 * MS)
/* If the revision that the reads need has not arrived after this time, ask again. */
#define TARGET_NS (3000 * MS)

/* Returns true if reads wait for a revision that this mirror has not fetched yet. */
bool barrier_waits(struct mirror *m)
{
	pthread_mutex_lock(&m->lock);
	const bool waits = m->target.read_id != 0 && m->target.needs > mvcc_revision(m->mvcc);
	pthread_mutex_unlock(&m->lock);
	return waits;
}

static bool get_reached_target(struct mirror *m, struct target *out)
{
	pthread_mutex_lock(&m->lock);
	*out = m->target;
	pthread_mutex_unlock(&m->lock);
	return out->read_id != 0 && out->needs <= mvcc_revision(m->mvcc);
}

/* Releases the waiting reads if the store has reached the target. It only tries to lock `writing`,
 * because whoever holds that mutex calls this function again after releasing it. */
void barrier_settle(struct mirror *m)
{
	for (struct target t; get_reached_target(m, &t) && !pthread_mutex_trylock(&m->writing);) {
		if (t.position.revision > mvcc_revision(m->mvcc)) {
			mvcc_skip(m->mvcc, t.position.revision, t.position.time_ns);
			m->events.applied(m->events.ctx);
		}
		ASSERT(mvcc_revision(m->mvcc) >= MAX(t.needs, t.position.revision));
		m->events.confirmed(m->events.ctx, t.read_id);
		pthread_mutex_lock(&m->lock);
		m->confirmed_id = MAX(m->confirmed_id, t.read_id);
		if (m->target.read_id == t.read_id)
			m->target.read_id = 0;
		pthread_mutex_unlock(&m->lock);
		pthread_mutex_unlock(&m->writing);
		m->events.wake(m->events.ctx);
	}
}

/* Handles a failed barrier request by making the `follow` thread switch upstreams. If a reused
 * connection was closed, perhaps for being idle, the request is first retried on a new one. */
static void give_up(struct mirror *m, int error)
{
	struct barrier_state *b = &m->barrier;

	link_close(&b->upstream.link);
	b->asked_id = 0;
	if (b->reused && (error == -ECONNRESET || error == -EPIPE))
		return;
	pthread_mutex_lock(&m->lock);
	m->failed_serial = b->route.serial;
	pthread_mutex_unlock(&m->lock);
	mirror_wake_subscriber(m);
}

/* Sends a barrier request for the reads up to `read_id`, connecting first if needed. */
static void send_barrier(struct mirror *m, uint64_t read_id)
{
	struct barrier_state *b = &m->barrier;

	ASSERT(read_id != 0 && b->asked_id == 0);
	/* The route must name a connected upstream, and the cluster's random id (`birth`). */
	ASSERT(b->route.serial != 0 && b->route.birth != 0);
	b->reused = b->upstream.link.is_open;
	int error = b->reused ? 0 : link_open(&b->upstream.link, b->route.address);
	if (error) {
		give_up(m, error);
		return;
	}
	const struct feed_request r = mirror_request(m, FEED_BARRIER, b->route.birth);
	b->upstream.second_secret = b->route.second_secret;
	upstream_send(&b->upstream, m->config->keyring, &r, PATIENCE_NS);
	b->asked_id = read_id;
}

/* Receives the upstream's answer, and makes it the target, unless a reloaded secret has changed the
 * mirror's paths. Wakes the `follow` thread if it must fetch the target revision first. */
static void await_answer(struct mirror *m, int wake_fd, int64_t until_ns)
{
	struct barrier_state *b = &m->barrier;
	struct mirror_status status;
	struct feed_answer a;
	int error = upstream_receive(&b->upstream, wake_fd, until_ns, &a);

	if (error == -EAGAIN)
		return;
	mirror_status(m, &status);
	if (error || a.status != FEED_OK || !mirror_secret_has_paths(m, &status.paths)) {
		give_up(m, error);
		return;
	}
	pthread_mutex_lock(&m->lock);
	m->target = (struct target){b->asked_id, a.needs, a.position, clock_mono_ns()};
	pthread_mutex_unlock(&m->lock);
	b->asked_id = 0;
	barrier_settle(m);
	if (barrier_waits(m))
		mirror_wake_subscriber(m);
}

/* Makes reads on a mirror linearizable, although it is not part of Raft. The `barrier` thread
 * (mirror_io.c) calls this in a loop, and each call sends a request, waits for its answer, or
 * sleeps. It always asks the upstream that the subscriber is using, and starts over when that
 * changes. An answer only sets a target revision: if the store has not reached it yet, the reads
 * are released later by barrier_settle, usually on the `follow` thread. */
void mirror_run_barrier(struct mirror *m, uint64_t read_id, int wake_fd, int64_t until_ns)
{
	struct barrier_state *b = &m->barrier;
	const int64_t now_ns = clock_mono_ns();

	pthread_mutex_lock(&m->lock);
	if (now_ns - m->target.set_ns > TARGET_NS)
		m->target.read_id = 0;
	const struct route route = m->route;
	const bool may_ask = read_id > m->confirmed_id && m->target.read_id == 0 &&
			     route.serial != 0 && route.serial != m->failed_serial;
	pthread_mutex_unlock(&m->lock);
	if (route.serial != b->route.serial) {
		link_close(&b->upstream.link);
		b->asked_id = 0;
		b->route = route;
	}
	if (may_ask && b->asked_id == 0)
		send_barrier(m, read_id);
	if (b->asked_id != 0)
		await_answer(m, wake_fd, until_ns);
	else
		poll(&(struct pollfd){.fd = wake_fd, .events = POLLIN}, 1,
		     until_ns == INT64_MAX ? -1 : (int)(MAX(0, until_ns - now_ns) / MS) + 1);
}
