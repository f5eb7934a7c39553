/* Serves `etcdctl snapshot save`. A worker thread writes an etcd database to an unlinked file. The
 * etcd thread then streams it, and pauses while the client reads too slowly (is congested). */
#include "ext/etcd/api/snapshot/snapshot.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "ext/etcd/api/methods.h"
#include "ext/etcd/api/snapshot/export.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <semaphore.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLOB_BYTES (32u << 10) /* etcd's responses have this size too. */

enum snapshot_phase { SNAPSHOT_UNUSED, SNAPSHOT_WRITING, SNAPSHOT_WRITTEN, SNAPSHOT_CLOSED };

struct etcd_snapshot {
	struct etcd_snapshots *all;
	/* The snapshot's thread sets the phases WRITTEN and CLOSED. `job` and `error` belong to
	 * that thread while the phase is WRITING. */
	_Atomic enum snapshot_phase phase;
	struct export_job job;
	int error;
	pthread_t thread;
	sem_t abandoned; /* This semaphore is posted once no call needs the file. */
	/* The remaining fields belong to the etcd thread. */
	struct etcd_call *call; /* The call that gets the file, or NULL once that call has ended. */
	bool sending;
	uint64_t sent;
	int64_t sent_ns; /* The time of the last response. */
	crypto_hash_sha256_state digest;
};

struct etcd_snapshots {
	struct etcd_task task; /* The threads post this task after each change of a phase. */
	struct etcd_service *service;
	struct etcd_snapshot slots[ETCD_SNAPSHOTS_MAX];
};

/* Opens an unlinked temporary file, or returns a negative errno. It is in the data directory, which
 * already holds the same secrets, and is unlinked before anything is written to it. */
static int snapshot_open_file(const char *data)
{
	char path[PATH_MAX];
	if (snprintf(path, sizeof(path), "%s/etcd-snapshot.XXXXXX", data) >= (int)sizeof(path))
		return -ENAMETOOLONG;
	int fd = mkostemp(path, O_CLOEXEC);
	if (fd >= 0 && unlink(path) == 0)
		return fd;
	int error = -errno;
	if (fd >= 0)
		close(fd);
	return error;
}

static void snapshot_set_phase(struct etcd_snapshot *s, enum snapshot_phase phase)
{
	struct etcd_snapshots *all = s->all;
	atomic_store(&s->phase, phase);
	etcd_post(all->service, &all->task);
}

/* The worker thread: writes the file, waits until the call no longer needs it, and closes it.
 * Closing happens here because freeing a large file would stall the etcd thread. */
static void *snapshot_run(void *ctx)
{
	struct etcd_snapshot *s = ctx;
	s->job.fd = snapshot_open_file(store_settings(s->all->service->store)->data);
	s->error = s->job.fd < 0 ? s->job.fd : export_database(&s->job);
	snapshot_set_phase(s, SNAPSHOT_WRITTEN);
	while (sem_wait(&s->abandoned) != 0)
		continue;
	if (s->job.fd >= 0)
		close(s->job.fd);
	snapshot_set_phase(s, SNAPSHOT_CLOSED);
	return NULL;
}

static struct etcd_snapshot *snapshot_of(const struct etcd_call *call)
{
	return ((struct etcd_snapshot_call *)call->state)->snapshot;
}

void etcd_snapshot_release(struct etcd_call *call)
{
	struct etcd_snapshot *s = snapshot_of(call);
	if (!s)
		return;
	((struct etcd_snapshot_call *)call->state)->snapshot = NULL;
	s->call = NULL;
	atomic_store(&s->job.canceled, true);
	sem_post(&s->abandoned);
}

/* Finishes the call and frees the file now, because a slow client can delay the call's release. */
static void snapshot_finish(struct etcd_call *call, enum etcd_error error)
{
	etcd_call_finish(call, error);
	etcd_snapshot_release(call);
}

static void snapshot_fail(struct etcd_call *call, int error)
{
	log_warn("a snapshot for a client of etcd's API has failed: %s", strerror(-error));
	snapshot_finish(call, error == -EFBIG                        ? ETCD_SNAPSHOT_TOO_LARGE
			      : error == -ENOSPC || error == -EDQUOT ? ETCD_SNAPSHOT_NO_SPACE
			      : error == -EBUSY                      ? ETCD_TOO_MANY_REQUESTS
			      : error == -ENODATA                    ? ETCD_COMPACTED
								     : ETCD_INTERNAL);
}

static void snapshot_send_blob(struct etcd_snapshot *s, struct span blob)
{
	Etcd__ResponseHeader header = etcd_header(s->call->service, s->job.revision);
	Etcd__SnapshotResponse response = ETCD__SNAPSHOT_RESPONSE__INIT;
	response.header = &header;
	response.remaining_bytes = s->job.size - s->sent;
	response.blob = etcd_bytes(blob);
	s->sent_ns = clock_mono_ns();
	etcd_call_send(s->call, &response.base);
}

/* Sends one part of the file in each turn of the loop, and then the file's SHA-256. */
static void snapshot_send(struct etcd_call *call)
{
	struct etcd_snapshot *s = snapshot_of(call);
	uint8_t blob[BLOB_BYTES];
	if (!s || etcd_call_congested(call))
		return;
	if (s->sent == s->job.size) {
		crypto_hash_sha256_final(&s->digest, blob);
		snapshot_send_blob(s, (struct span){blob, crypto_hash_sha256_BYTES});
		log_info("sent a snapshot of revision %" PRIu64
			 " to a client of etcd's API: %" PRIu64 " bytes",
			 s->job.revision, s->job.size);
		snapshot_finish(call, ETCD_OK);
		return;
	}
	ssize_t count = pread(s->job.fd, blob, sizeof(blob), (off_t)s->sent);
	if (count <= 0) {
		snapshot_fail(call, count < 0 ? -errno : -EIO);
		return;
	}
	s->sent += (uint64_t)count;
	crypto_hash_sha256_update(&s->digest, blob, (size_t)count);
	snapshot_send_blob(s, (struct span){blob, (size_t)count});
	/* A congested call does not yield, but continues in etcd_snapshot_drained. */
	if (!etcd_call_closed(call) && !etcd_call_congested(call))
		etcd_call_yield(call, snapshot_send);
}

void etcd_snapshot_drained(struct etcd_call *call)
{
	if (snapshot_of(call) && snapshot_of(call)->sending)
		snapshot_send(call);
}

static void snapshot_join_thread(struct etcd_snapshot *s)
{
	pthread_join(s->thread, NULL);
	sem_destroy(&s->abandoned);
	atomic_store(&s->phase, SNAPSHOT_UNUSED);
}

/* Runs after a worker changes its phase: starts sending finished files, and joins ended threads. */
static void snapshots_advance(struct etcd_task *task)
{
	struct etcd_snapshots *all = (struct etcd_snapshots *)task;
	for (struct etcd_snapshot *s = all->slots; s < all->slots + ETCD_SNAPSHOTS_MAX; s++) {
		const enum snapshot_phase phase = atomic_load(&s->phase);
		if (phase == SNAPSHOT_CLOSED)
			snapshot_join_thread(s);
		if (phase != SNAPSHOT_WRITTEN || !s->call || s->sending)
			continue;
		s->sending = true;
		s->sent_ns = clock_mono_ns();
		if (s->error)
			snapshot_fail(s->call, s->error);
		else
			snapshot_send(s->call);
	}
}

/* Starts a worker thread in a free slot, or refuses the call if there is none. */
static void snapshot_begin(struct etcd_call *call)
{
	struct etcd_service *service = call->service;
	struct etcd_snapshots *all = ((struct etcd_shared *)service->methods)->snapshots;
	struct etcd_snapshot *s = all->slots;
	while (s < all->slots + ETCD_SNAPSHOTS_MAX && atomic_load(&s->phase) != SNAPSHOT_UNUSED)
		s++;
	if (s == all->slots + ETCD_SNAPSHOTS_MAX) {
		etcd_call_finish(call, ETCD_TOO_MANY_REQUESTS);
		return;
	}
	*s = (struct etcd_snapshot){.all = all,
				    .phase = SNAPSHOT_WRITING,
				    .job = {.mvcc = store_mvcc(service->store),
					    .leases = store_leases(service->store),
					    .root = service->root},
				    .call = call};
	crypto_hash_sha256_init(&s->digest);
	sem_init(&s->abandoned, 0, 0);
	int error = thread_start(&s->thread, "etcd-snapshot", snapshot_run, s);
	if (!error) {
		((struct etcd_snapshot_call *)call->state)->snapshot = s;
		return;
	}
	sem_destroy(&s->abandoned);
	*s = (struct etcd_snapshot){0};
	snapshot_fail(call, error);
}

void etcd_snapshot_request(struct etcd_call *call)
{
	etcd_call_barrier(call, snapshot_begin);
}

struct etcd_snapshots *etcd_snapshots_new(struct etcd_service *service)
{
	struct etcd_snapshots *all = xcalloc(1, sizeof(*all));
	all->task.run = snapshots_advance;
	all->service = service;
	return all;
}

void etcd_snapshots_tick(struct etcd_snapshots *all, int64_t now_ns)
{
	for (struct etcd_snapshot *s = all->slots; s < all->slots + ETCD_SNAPSHOTS_MAX; s++)
		if (s->call && s->sending && now_ns - s->sent_ns > ETCD_SNAPSHOT_STALL_S * NS_PER_S)
			snapshot_finish(s->call, ETCD_TIMEOUT);
}

void etcd_snapshots_stop(struct etcd_snapshots *all)
{
	for (struct etcd_snapshot *s = all->slots; s < all->slots + ETCD_SNAPSHOTS_MAX; s++)
		if (atomic_load(&s->phase) != SNAPSHOT_UNUSED)
			snapshot_join_thread(s);
}

void etcd_snapshots_free(struct etcd_snapshots *all)
{
	free(all);
}
