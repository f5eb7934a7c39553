/* mirror_io.c: runs a struct store as a mirror: a read-only copy that follows another node, its
 * upstream (ext/mirror/follow). Raft, the log and the apply thread are not started. */
#include "base/clock.h"
#include "base/thread.h"
#include "store/replica/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* While reads wait, their timeouts are checked this often. */
#define TICK_NS INT64_C(20000000)

static void on_applied(void *ctx)
{
	struct store *s = ctx;

	watch_hub_applied(s->watch);
}

/* Completes the reads that the upstream has confirmed. Without a log, index 1 is a dummy. */
static void on_confirmed(void *ctx, uint64_t read_id)
{
	struct store *s = ctx;

	inflight_confirm_reads(s->pending, read_id, 1);
	inflight_finish(inflight_take_reads(s->pending, 1));
}

static void on_wake(void *ctx)
{
	struct store *s = ctx;

	waker_wake(&s->waker);
}

static void on_restart(void *ctx)
{
	struct store *s = ctx;

	if (s->config.went_back)
		s->config.went_back(s->config.went_back_ctx);
}

/* Ends the pending reads that have timed out. While no upstream is usable, it also ends those that
 * accept stale data. `cut_off_ns` is the time since which no upstream has been usable, or 0. */
static void end_reads(struct store *s, int64_t *cut_off_ns)
{
	const int64_t now_ns = clock_mono_ns();
	struct store_status status;
	uint64_t received;
	const bool cut_off = mirror_describe(s->mirror, &status, &received);

	atomic_store(&s->monitors.liveness.cut_off, cut_off);
	*cut_off_ns = !cut_off ? 0 : *cut_off_ns != 0 ? *cut_off_ns : now_ns;
	if (cut_off)
		inflight_finish(inflight_take_stale_reads(s->pending));
	if (cut_off && now_ns - *cut_off_ns > s->config.timeout_ns)
		inflight_time_out(s->pending, TIME_OUT_READS); /* A mirror has no writes. */
	inflight_finish(inflight_take_overdue(s->pending, now_ns));
}

/* The mirror's loop thread. It has the upstream confirm waiting reads, and times them out. */
static void *run_barriers(void *ctx)
{
	struct store *s = ctx;
	int64_t cut_off_ns = 0;

	for (uint64_t read_id = 0;;) {
		waker_reset(&s->waker);
		atomic_store(&s->loop.gather.count, 0); /* So the next read wakes this thread. */
		if (atomic_load(&s->loop.stopping))
			return NULL;
		end_reads(s, &cut_off_ns);
		if (inflight_has_new_reads(s->pending))
			inflight_assign_read_id(s->pending, ++read_id);
		const bool idle = inflight_empty(s->pending);
		mirror_run_barrier(s->mirror, idle ? 0 : read_id, s->waker.fd,
				   idle ? INT64_MAX : clock_mono_ns() + TICK_NS);
	}
}

int mirror_io_open(struct store *s, struct error *why)
{
	const struct mirror_events events = {s, on_applied, on_confirmed, on_wake, on_restart};
	int error = mirror_open(&s->config, &events, &s->mirror, why);

	if (error)
		return error;
	s->mvcc = mirror_mvcc(s->mirror);
	store_note_opening(s);
	s->watch = watch_hub_new(s->mvcc);
	/* A mirror issues no commands, so it needs no node id or boot epoch. */
	s->pending = inflight_new(0, 0, s->config.timeout_ns, chunked_write_numbered);
	monitors_init(&s->monitors, &s->config, s->mvcc, NULL, &s->status.mutex);
	error = thread_start(&s->loop.thread, "barrier", run_barriers, s);
	s->loop.runs = !error;
	if (error || (error = mirror_start(s->mirror)))
		error_set(why, "cannot start threads: %s", strerror(-error));
	return error;
}

bool store_read_name(const char *data, char name[STORE_NAME_MAX])
{
	return mirror_read_name(data, name) || identity_read_name(data, name);
}

struct mirror *store_mirror(struct store *s)
{
	return s->mirror;
}

void mirror_io_status(struct store *s, struct store_status *out)
{
	mirror_describe(s->mirror, out, &(uint64_t){0});
	out->cluster_id = store_complete(s) ? mvcc_cluster_id(s->mvcc) : 0;
}

void mirror_io_progress(struct store *s, struct store_progress *out)
{
	struct store_status m;

	*out = (struct store_progress){.complete = store_complete(s), .joins = true, .heard = true};
	mirror_describe(s->mirror, &m, &out->moved);
	memcpy(out->health, m.health, sizeof(out->health));
}
