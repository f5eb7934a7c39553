/* stop.c: drains the mount when the daemon stops, so that the next daemon can continue without a
 * failed call. New requests are postponed to that daemon; parked ones wait for a lock or @watch. A
 * held save is content of an open file that the cluster would commit once this node stops. */
#include "ext/keep_mount/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/event_thread.h"
#include "fs/fuse/connection.h"
#include "fs/locks/lock_lease.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>

/* A notification may wait behind a postponed request. So the daemon waits only this long for it. */
#define CALLS_WAIT_NS INT64_C(50000000)

struct stop {
	struct fs *fs;
	int64_t end_ns;
	struct fuse_buf request;
	/* The ids of the handles that have a postponed request, and so are known to be open. */
	struct writer open;
};

/* Returns whether a request is served during the stop. Requests in flight may wait for a RELEASE,
 * or for the READ or WRITE of a locked page. Also served are the daemon's own inotify calls,
 * requests too large to be stored in a slot, and those that need no reply. */
static bool is_served(struct fs *fs, const struct fuse_in_header *in)
{
	const struct fuse_read_in *read = (const void *)(in + 1);

	if (in->opcode == FUSE_READ)
		return inode_of(fs, in->nodeid)->kind != INODE_CONTROL && !(read->flags & O_DIRECT);
	return in->opcode == FUSE_WRITE || in->opcode == FUSE_RELEASE ||
	       (pid_t)in->pid == fs->replay_tid ||
	       in->len > sizeof(((struct request_slot *)NULL)->body) || !handover_needs_reply(in);
}

/* Serves or postpones the kernel's next request. Returns false if there is none. */
static bool stop_take_request(struct stop *s)
{
	if (keep_receive(s->fs, &s->request) <= 0)
		return false;
	const struct fuse_in_header *in = s->request.mem;
	/* The next daemon makes the kernel send each INTERRUPT again. */
	if (in->opcode == FUSE_INTERRUPT)
		return true;
	if (is_served(s->fs, in)) {
		keep_process(s->fs, &s->request);
	} else {
		writer_u64(&s->open, handover_handle_of(in));
		kept_request_postpone();
	}
	return true;
}

static bool only_parked_left(struct fs *fs)
{
	uint64_t parked = requests_parked(fs);

	return requests_in_flight(fs) == parked && requests_parked(fs) == parked;
}

/* Returns whether a FLUSH is in flight. A stop postpones all later ones. */
static bool flush_is_in_flight(const struct handover *memory)
{
	for (uint32_t i = 0; i < memory->slots_count; i++)
		if (memory->slots[i].revision && memory->slots[i].in.opcode == FUSE_FLUSH)
			return true;
	return false;
}

static bool is_known_open(const struct stop *s, const struct handle *h)
{
	struct reader in = reader_over(s->open.data, s->open.size);

	while (reader_left(&in))
		if (reader_u64(&in) == h->id)
			return true;
	return false;
}

/* Returns whether a held save may have had its last close, and so must not be withdrawn yet. */
static bool may_be_closed(struct stop *s, struct inode *n)
{
	const struct handle *h = held_save_handle(n);

	return h && held_save_is_current(n) && !is_known_open(s, h);
}

/* If the cluster no longer had the held save, it may have committed it while this node was silent.
 * The next daemon must then look for it in the history. */
static void withdrawal_done(struct request *rq, int error)
{
	if (error) {
		rq->fs->keep->withdrawal_failed = true;
	} else if (rq->op.result.count > 0) {
		pthread_mutex_lock(&rq->inode->file.lock);
		kept_file_withdrawn(rq->fs, rq->inode);
		pthread_mutex_unlock(&rq->inode->file.lock);
	}
	request_reply(rq, error);
}

/* Cancels an open file's held save. Returns true if it did, or if a writeback is in flight. */
static bool withdraw_held_save(struct stop *s, struct inode *n)
{
	bool holds = held_save_handle(n);

	if (writeback_in_flight(n))
		return true;
	if (holds) {
		const struct command discard = held_save_take(s->fs, n, SAVE_DISCARD);
		request_submit(request_for_inode(s->fs, n), &discard, withdrawal_done);
	}
	return holds;
}

/* Calls `visit` for each dirty file, with its lock. Returns whether any call has returned true. */
static bool stop_each_dirty(struct stop *s, bool (*visit)(struct stop *s, struct inode *n))
{
	struct inode **dirty;
	size_t count = inodes_changed(&s->fs->inodes, &dirty);
	bool any = false;

	for (size_t i = 0; i < count; i++) {
		pthread_mutex_lock(&dirty[i]->file.lock);
		any |= visit(s, dirty[i]);
		pthread_mutex_unlock(&dirty[i]->file.lock);
		inode_put(&s->fs->inodes, dirty[i]);
	}
	free(dirty);
	return any;
}

/* Serves requests until only parked ones are in flight (the mount is idle). It then waits briefly
 * for notifications and late RELEASEs, and withdraws the held saves. Returns false at end_ns. */
static bool stop_drain(struct stop *s)
{
	struct fs *fs = s->fs;
	struct pollfd device = {.fd = fuse_session_fd(fs->session), .events = POLLIN};
	int64_t begun_ns = clock_mono_ns(), idle_ns = 0, flushed_ns = 0;

	for (int64_t now_ns = begun_ns; now_ns < s->end_ns; now_ns = clock_mono_ns()) {
		/* Programs that keep writing mapped pages would never let the mount go idle. */
		held_save_set_withdrawing(fs, now_ns - begun_ns >= RELEASE_WAIT_NS);
		bool came = stop_take_request(s), is_idle = only_parked_left(fs);
		idle_ns = is_idle && !idle_ns ? now_ns : idle_ns;
		bool waits =
			!is_idle ||
			(now_ns - begun_ns < CALLS_WAIT_NS && (came || connection_has_calls(fs))) ||
			(now_ns - idle_ns < RELEASE_WAIT_NS && stop_each_dirty(s, may_be_closed));
		if (!waits && !stop_each_dirty(s, withdraw_held_save))
			return true;
		/* One user can keep the mount busy. The others' saves are withdrawn regardless. */
		flushed_ns =
			flushed_ns || flush_is_in_flight(fs->keep->memory) ? flushed_ns : now_ns;
		if (!is_idle && flushed_ns && now_ns - flushed_ns >= 2 * RELEASE_WAIT_NS)
			stop_each_dirty(s, withdraw_held_save);
		if (!came)
			poll(&device, 1, 1);
	}
	return false;
}

static bool keeper_has_mount(struct fs *fs)
{
	struct keeper_message held;
	bool has = keeper_ask(fs->settings->data, &held);

	keeper_message_close(&held);
	return has;
}

/* Drains the mount until `end_ns`, and leaves it to the keeper. Returns false without a keeper. */
bool keep_hand_over(struct fs *fs, int64_t end_ns)
{
	struct keep *k = fs->keep;
	struct stop s = {.fs = fs, .end_ns = end_ns};

	if (!connection_is_open(fs) || !keeper_has_mount(fs) || keeper_dies_with_owner())
		return false;
	event_thread_join(revalidate_thread(fs));
	/* A command without an answer would make the next daemon wait for a quorum. */
	if (store_ids(fs->store).leader != 0)
		writeback_send_complete(fs);
	bool drained = stop_drain(&s);
	free(s.request.mem);
	writer_free(&s.open);
	held_save_stop(fs);
	pthread_mutex_lock(&k->slots_lock);
	k->slots_frozen = true; /* Later replies are lost, so their slots must stay. */
	pthread_mutex_unlock(&k->slots_lock);
	k->state->alive_ns = clock_mono_ns();
	connection_leave(fs);
	writeback_log_kept(fs, k->state->id);
	kept_handles_record(fs);
	kept_inodes_record(fs, kept_file_hand_over);
	kept_retries_record(fs);
	shared_table_seal(&k->records);
	k->state->stopped = drained && !k->withdrawal_failed;
	lock_lease_stop(lock_lease_of(fs));
	log_info("%s stays mounted, and waits for the next daemon", fs->config.mountpoint);
	return true;
}
