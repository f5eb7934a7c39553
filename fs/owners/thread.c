/* thread.c: the thread `owners` updates the map. Once a member has bound all its names, other nodes
 * can't change its map, so the thread then wakes only when the accounts change. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/owners/internal.h"
#include "fs/owners/witness.h"
#include "store/owners/passwd.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/param.h>
#include <unistd.h>

#define WAITING_MS 20
#define RETRY_MS 200
#define TIMER_MS 1000

/* A file that is being rewritten must not make all its accounts nameless. */
static void read_accounts(struct owners *o)
{
	bool whole;

	account_files_watch(o);
	struct accounts *local = passwd_read(passwd_paths, &whole);
	if (whole || !o->local) {
		o->is_recorded &= o->local && span_equal(span_of_writer(&local->bytes),
							 span_of_writer(&o->local->bytes));
		accounts_free(o->local);
		o->local = local;
	} else {
		accounts_free(local);
	}
}

/* The thread's read of a file on this mount could wait for a queued request, which has locked the
 * file's directory. So nothing is queued meanwhile. */
static void read_remote_accounts(struct fs *fs)
{
	struct owners *o = fs->owners;

	o->refusal = -EAGAIN;
	owners_enter(fs, o->state, 0);
	read_accounts(o);
	o->refusal = 0;
}

/* Brings the map up to date. Returns 0, -EINPROGRESS, or the error for the requests that can't
 * proceed. */
static int refresh(struct fs *fs)
{
	struct owners *o = fs->owners;
	bool outdated = true;

	if (!o->table && !store_complete(fs->store)) /* Its table may be partial. */
		return -EINPROGRESS;
	if (o->watch == WATCH_TIMER && !o->mixed_ns) {
		read_remote_accounts(fs);
	} else if (!o->local || account_files_changed(o)) {
		o->state = MAX(o->state, OWNERS_READING);
		read_accounts(o);
	} else {
		outdated = o->state != OWNERS_CURRENT || owners_table_changed(fs);
	}
	const int error = outdated ? owners_install(fs) : 0;
	return error ? error : owners_update(fs);
}

/* A node that has not served yet must not begin to go by numbers only because it has no quorum. If
 * its reads need one anyway, it stays closed, and later waits for the others' records. */
static bool stays_closed(struct fs *fs)
{
	const struct owners *o = fs->owners;

	return o->state == OWNERS_CLOSED && o->table && !o->table->start && owners_may_start(fs) &&
	       fs->config.linearizable && !fs->settings->degraded_serial;
}

/* Lets the queued requests proceed, wait or fail, according to the result of `refresh`. */
static void serve_queue(struct fs *fs, int error)
{
	struct owners *o = fs->owners;
	const bool is_silent = error == -ETIMEDOUT || error == -EINTR;

	if (error == -EINPROGRESS) { /* They wait as for a read barrier, and for the members. */
		const int64_t patience_ns =
			fs->settings->timeout_ns + (o->table ? OWNERS_MEMBERS_NS : 0);
		owners_end_waiting(fs, store_cut_off(fs->store) ? 0 : patience_ns);
		return;
	}
	if (error && error != o->logged_error && !is_silent)
		log_warn("cannot record this machine's accounts in the cluster, so creating files "
			 "and changing owners can fail: %s",
			 strerror(-error));
	o->logged_error = error;
	if (!error)
		owners_enter(fs, OWNERS_CURRENT, 0);
	else if (is_silent && stays_closed(fs))
		owners_enter(fs, OWNERS_CLOSED, -ETIMEDOUT);
	else
		owners_enter(fs, o->table && !o->mixed_ns ? OWNERS_BINDING : OWNERS_CLOSED,
			     error == -ETIMEDOUT ? error : -EIO);
}

static int sleep_ms(struct fs *fs, int error)
{
	const struct owners *o = fs->owners;

	if (error == -EINPROGRESS)
		return WAITING_MS;
	if (error || o->invalidate_ns || (!o->table->start && owners_may_start(fs)))
		return RETRY_MS;
	return o->follows_table || o->watch != WATCH_INOTIFY ? TIMER_MS : -1;
}

static void *run(void *ctx)
{
	struct fs *fs = ctx;
	struct owners *o = fs->owners;
	struct pollfd fds[] = {{.fd = o->wake_fd, .events = POLLIN}, {.events = POLLIN}};

	o->tid = gettid();
	while (!o->stopping) {
		const int error = refresh(fs);
		if (o->stopping || (error == -EINTR && !store_cut_off(fs->store)))
			continue;
		ids_set_follower(o->table ? o->wake_fd : -1, o->table_stamp);
		serve_queue(fs, error);
		/* A reply from the old map may have passed the first invalidation. */
		if (o->invalidate_ns && clock_mono_ns() >= o->invalidate_ns) {
			owners_invalidate(fs);
			o->invalidate_ns = 0;
		}
		fds[1].fd = o->table && o->watch == WATCH_INOTIFY ? o->inotify_fd : -1;
		if (poll(fds, 2, sleep_ms(fs, error)) > 0 && fds[0].revents)
			eventfd_read(o->wake_fd, &(eventfd_t){0});
	}
	ids_set_follower(/*wake_fd=*/-1, /*stamp=*/0);
	return NULL;
}

void owners_init(struct fs *fs)
{
	struct owners *o = fs->owners = xcalloc(1, sizeof(*o));

	o->state = OWNERS_CLOSED;
	o->tid = -1;
	pthread_mutex_init(&o->lock, NULL);
	STAILQ_INIT(&o->waiters);
	o->inotify_fd = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	o->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (account_files_may_block(fs))
		return;
	read_accounts(o);
	if (store_complete(fs->store))
		owners_install(fs);
}

int owners_start(struct fs *fs)
{
	struct owners *o = fs->owners;
	const int error = o->wake_fd < 0 ? -EMFILE : thread_start(&o->thread, "owners", run, fs);

	o->runs = !error;
	return error;
}

void owners_stop(struct fs *fs)
{
	struct owners *o = fs->owners;

	if (!o->runs)
		return;
	o->stopping = true;
	eventfd_write(o->wake_fd, 1);
	pthread_join(o->thread, NULL);
	o->runs = false;
}

/* This struct fs has no session, so it gets no requests and has no inodes. */
int owners_witness_start(struct store *s, struct fs **out)
{
	struct fs *fs = *out = xcalloc(1, sizeof(*fs));

	fs->store = s;
	fs->mvcc = store_mvcc(s);
	fs->settings = store_settings(s);
	fs->config.mountpoint = "";
	owners_init(fs);
	return owners_start(fs);
}

void owners_witness_stop(struct fs *fs)
{
	owners_stop(fs);
	owners_free(fs);
	free(fs);
}
