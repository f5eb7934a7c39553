/* keep.c: lets a mount survive a restart of its daemon (keep_mount=). A small process, the keeper,
 * holds /dev/fuse and shared memory in which the daemon records its state. This file decides
 * whether a new daemon can take that mount over, and does so. DATA is the node's data directory. */
#include "ext/keep_mount/internal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/entry.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/mountpoint.h"
#include "fs/fuse/subprocess.h"
#include "fs/writeback/idle_timer.h"
#include "store/command/blocking_op.h"
#include "store/replica/unsaved_writer.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define REPLAY_WAIT_NS INT64_C(3000000000)
#define REPLAY_CHECK_MS 10

/* If this many daemons in a row die early (crash_loop.c), the next one remounts. */
#define ATTEMPTS_MAX 5u
#define INIT_BYTES_MAX 4096u
#define DAMAGED "the previous daemon's state is damaged"

/* --- Records --- */

bool kept_is_readable(const struct kept_state *state)
{
	return state->version == KEPT_VERSION;
}

/* Records how far programs have seen the store, so that the next daemon never goes back. */
void kept_progress(struct fs *fs)
{
	struct kept_state *state = fs->keep->state;
	uint64_t revision = mvcc_revision(fs->mvcc), shown = state->shown;

	if (shown < revision && !state->cluster)
		state->cluster = mvcc_cluster_id(fs->mvcc);
	while (shown < revision && !atomic_compare_exchange_weak(&state->shown, &shown, revision))
		;
	kept_history_note(fs);
	if (state->followed != permission_followed(fs))
		state->followed = permission_followed(fs);
	if (state->root_getattrs < page_inval_root_getattrs(fs))
		state->root_getattrs = page_inval_root_getattrs(fs);
}

void kept_put(struct fs *fs, enum kept_kind kind, uint64_t id, struct fields *c)
{
	kept_progress(fs);
	shared_table_put(&fs->keep->records, kind, (uint32_t)id, fields_record(c));
	writer_free(&c->out);
}

void kept_delete(struct fs *fs, enum kept_kind kind, uint64_t id)
{
	shared_table_put(&fs->keep->records, kind, (uint32_t)id, (struct span){0});
}

bool kept_get(struct fs *fs, enum kept_kind kind, uint32_t index, struct fields *c)
{
	const struct span record = shared_table_get(&fs->keep->records, kind, index);

	fields_decode(c, record, fs->keep->gap_ns);
	return record.size > 0;
}

/* Formats the options that a new daemon must share to take the mount over, because the kernel got
 * them or its caches depend on them. Only `linearizable` may differ. The 0 is an unused field. */
static void describe_options(struct fs *fs, bool linearizable, struct writer *out)
{
	const struct fs_config *c = &fs->config;

	writer_line(out, "%s %s %d 0 %d %d %d %d %d %c %u", c->fsname, c->mount_options,
		    linearizable, c->read_only, c->allow_other, c->acl, c->inotify,
		    store_mirror(fs->store) != NULL, c->rev_mark, c->max_read);
}

/* Returns true if the earlier daemon's `options` differ from this one's only in consistency=. */
static bool only_consistency_differs(struct fs *fs, struct span options)
{
	struct writer other = {0};

	describe_options(fs, !fs->config.linearizable, &other);
	const bool equal = span_equal(options, span_of_writer(&other));
	writer_free(&other);
	return equal;
}

static void mount_fields(struct fields *c, struct keep *k, struct span *options)
{
	field_span(c, options, SIZE_MAX);
	field_writer(c, &k->init, INIT_BYTES_MAX);
	fields_check(c, k->init.size > sizeof(struct fuse_in_header));
}

static void note_lease(struct fs *fs, uint64_t id)
{
	fs->keep->state->lease = id;
}

static void note_replay_thread(struct fs *fs)
{
	fs->keep->state->replay_tids[fs->keep->replay_slot] = fs->replay_tid;
}

static void note_inotify_revision(struct fs *fs, uint64_t revision)
{
	kept_progress(fs);
	fs->keep->state->raised = revision;
}

static void trim_memory(struct fs *fs)
{
	shared_blocks_trim(&fs->keep->blocks);
	shared_table_trim(&fs->keep->records);
	kept_slots_trim(fs->keep);
}

static const struct keep_hooks hooks = {.request_begun = kept_request_begun,
					.replying = kept_replying,
					.request_ended = kept_request_ended,
					.looked_up = kept_looked_up,
					.file_written = kept_file_written,
					.file_changed = kept_file_changed,
					.file_sent = kept_file_sent,
					.file_settled = kept_file_settled,
					.file_dropped = kept_file_dropped,
					.handle_changed = kept_handle_changed,
					.mark_changed = kept_mark_changed,
					.unlock_changed = kept_unlock_changed,
					.reserving = kept_reserving,
					.write_is_done = kept_write_is_done,
					.closed = kept_closed,
					.stream_read = kept_stream_read,
					.lease_chosen = note_lease,
					.inotify_calls = note_replay_thread,
					.inotify_passed = note_inotify_revision,
					.trim = trim_memory};

/* --- Waiting for the store --- */

int kept_submit(struct fs *fs, const struct command *commands, size_t count)
{
	struct blocking_op *all = xcalloc(count + 1, sizeof(*all));
	int error = 0;

	for (size_t i = 0; i < count; i++)
		store_submit(fs->store, &commands[i], blocking_op_init(&all[i]));
	for (size_t i = 0; i < count; i++) {
		blocking_op_wait(&all[i], INT64_MAX);
		error = error ? error : all[i].op.result.error;
		record_done(&all[i].op.result.attr);
	}
	free(all);
	return error;
}

/* Waits for a read barrier, which also waits until this node's unfinished saves are committed. */
static int await_barrier(struct fs *fs)
{
	struct blocking_op barrier;

	store_barrier(fs->store, blocking_op_init(&barrier));
	blocking_op_wait(&barrier, INT64_MAX);
	return barrier.op.result.error;
}

/* Commits an empty command, after which the cluster ignores those of earlier daemons, and waits
 * until their unfinished saves are committed. Returns false if the cluster does not answer. */
static bool shut_out_earlier_daemons(struct fs *fs)
{
	return kept_submit(fs, &COMMAND_NOTHING, 1) == -ENOENT && await_barrier(fs) == 0;
}

/* A member that has stopped on a full disk has its last revisions only in its Raft log. This waits
 * while it applies them again. A command would instead wait for free space, until timeout=. */
static void await_log_applied(struct fs *fs)
{
	int64_t end_ns = clock_mono_ns() + REPLAY_WAIT_NS;

	while (!kept_history_is_reached(fs) && clock_mono_ns() < end_ns)
		poll(NULL, 0, REPLAY_CHECK_MS);
}

/* Waits until the store has all that programs have seen, and the outcome of the last daemon's
 * writebacks (`undecided`). Returns -ESTALE if it never will, and -EINTR if cancelled or unmounted.
 * A mount that can serve without a quorum stops waiting after keep_mount= or timeout=. */
static int await_store(struct fs *fs)
{
	struct keep *k = fs->keep;
	int64_t end_ns = clock_mono_ns() + MAX(fs->config.keep_ns, fs->settings->timeout_ns);
	bool member = !store_mirror(fs->store);
	bool serves_alone = !fs->config.linearizable || fs->settings->degraded_serial;

	if (member && k->state->stopped)
		await_log_applied(fs);
	for (;;) {
		/* After a clean stop, no command is in flight, so the cluster is not needed. */
		bool quiet = k->state->stopped && kept_history_is_reached(fs);
		k->settled = !member || quiet || shut_out_earlier_daemons(fs);
		bool ends = (member && k->settled) || (serves_alone && clock_mono_ns() > end_ns);
		if (kept_history_is_reached(fs) && (ends || !k->state->undecided))
			return kept_history_is_same(fs) ? 0 : -ESTALE;
		if (ends)
			return -ESTALE;
		if (fs->config.cancelled(fs->config.ready_ctx) ||
		    poll(&(struct pollfd){.fd = k->mount.fuse_fd}, 1, 0) != 0)
			return -EINTR;
	}
}

/* --- Opening --- */

/* The offset of the table in the memory. */
#define RECORDS_START                                                                              \
	roundup(offsetof(struct handover, state) + sizeof(struct kept_state), KEPT_RECORDS_ALIGN)
#define HALF_BYTES (HANDOVER_STATE_BYTES / 2 - KEPT_RECORDS_ALIGN)
#define BUFFERS_START (RECORDS_START + KEPT_RECORDS_BYTES)
#define BLOCKS_START (BUFFERS_START + KEPT_BUFFERS_MAX * sizeof(struct read_buffer))
_Static_assert(BLOCKS_START + KEPT_BLOCKS_BYTES <= RECORDS_START + HALF_BYTES, "all fits one half");
_Static_assert(BLOCKS_START % SHARED_BLOCK_BYTES == 0, "blocks begin with a page");

int kept_records_open(struct handover *memory, struct shared_table *out)
{
	struct kept_state *state = (void *)memory->state;

	return shared_table_open(out, &state->records_head, (char *)memory + RECORDS_START,
				 HALF_BYTES, KEPT_RECORDS_BYTES);
}

/* Maps the shared memory, and opens its record table, read buffers and pool of journal blocks. */
static int memory_open(struct keep *k)
{
	k->memory = handover_map(k->mount.memory_fd);
	if (!k->memory)
		return -ENOMEM;
	k->state = (void *)k->memory->state;
	k->buffers = (void *)((char *)k->memory + BUFFERS_START);
	k->blocks = (struct shared_blocks){.memory = (char *)k->memory + BLOCKS_START,
					   .fd = k->mount.memory_fd,
					   .offset = BLOCKS_START,
					   .count_max = KEPT_BLOCKS_BYTES / SHARED_BLOCK_BYTES,
					   .count = &k->state->blocks_count,
					   .lock = PTHREAD_MUTEX_INITIALIZER};
	return kept_records_open(k->memory, &k->records);
}

static void memory_close(struct keep *k)
{
	keeper_message_close(&k->mount);
	shared_table_close(&k->records);
	shared_blocks_close(&k->blocks);
	handover_unmap(k->memory);
	k->memory = NULL;
	writer_free(&k->init);
}

/* Returns why this daemon can't use the mount that the keeper holds, or NULL. */
static const char *reason_to_remount(struct fs *fs)
{
	struct keep *k = fs->keep;
	struct span options = {0};
	struct fields c;
	dev_t device;

	if (!fs->config.keep_ns)
		return "this daemon has no keep_mount=";
	if (!mountpoint_device(fs->config.mountpoint, &device) || device != k->mount.device)
		return "it is not at the mount point";
	int error = memory_open(k);
	if (!k->memory || !kept_is_readable(k->state))
		return "this version of tallyfs can't read the previous daemon's state";
	if (!error && kept_get(fs, KEPT_MOUNT, 0, &c))
		mount_fields(&c, k, &options);
	if (error || !options.size || !reader_done(&c.in) || k->state->alive_ns < 0 ||
	    k->state->alive_ns > clock_mono_ns())
		return DAMAGED;
	if (k->state->attempts >= ATTEMPTS_MAX)
		return "each daemon that took it over has crashed";
	k->consistency_changed = only_consistency_differs(fs, options);
	if (!k->consistency_changed && !span_equal(options, span_of_writer(&k->options)))
		return "its options differ";
	if ((k->state->cluster && k->state->cluster != mvcc_cluster_id(fs->mvcc)) ||
	    kept_history_went_back(fs->store, k->state))
		return "DATA was reset or restored";
	return NULL;
}

static void warn_remount(const struct keep *k, const char *reason)
{
	log_warn("the mount on %s cannot be reused because %s: mounting again; restart the "
		 "programs that use it",
		 k->mount.mountpoint, reason);
}

static void tell_keeper_to_close(struct fs *fs)
{
	keeper_own(fs->settings->data, &(struct keeper_message){.fuse_fd = -1});
}

/* Gives up a mount that can't be taken over, and reports the saves that are lost with it. */
static void end_old_mount(struct fs *fs, const char *reason)
{
	struct keep *k = fs->keep;

	warn_remount(k, reason);
	kept_files_report_lost(fs);
	tell_keeper_to_close(fs);
	memory_close(k);
	mountpoint_detach(k->mount.mountpoint, k->mount.device, k->mount.source);
}

static int memory_create(struct fs *fs, struct error *why)
{
	struct keep *k = fs->keep;

	k->mount.memory_fd = handover_create();
	int error = k->mount.memory_fd < 0 ? k->mount.memory_fd : memory_open(k);
	if (error)
		return error_fail(why, error,
				  "keep_mount= cannot get shared memory: %s; raise ulimit -v and "
				  "-f, or set keep_mount=0",
				  strerror(-error));
	k->state->version = KEPT_VERSION;
	k->state->raised = mvcc_revision(fs->mvcc); /* inotify events start from here. */
	return 0;
}

/* Asks the keeper for an earlier daemon's mount, and waits until the store can serve it. An
 * unusable mount is detached. Afterwards fs->keep is NULL unless keep_mount= is on. */
int keep_open(struct fs *fs, struct error *why)
{
	struct keep *k = fs->keep = xcalloc(1, sizeof(*k));

	pthread_mutex_init(&k->streams_lock, NULL);
	pthread_mutex_init(&k->slots_lock, NULL);
	describe_options(fs, fs->config.linearizable, &k->options);
	if (keeper_ask(fs->settings->data, &k->mount)) {
		const char *obstacle = reason_to_remount(fs);
		int error = obstacle ? 0 : await_store(fs);
		if (error == -EINTR)
			return error_fail(why, error,
					  "stopped before the node had caught up with its mount");
		k->inherits = !obstacle && !error;
		if (k->inherits)
			return 0;
		end_old_mount(fs, obstacle ? obstacle : "it has served revisions that DATA lacks");
	}
	if (fs->config.keep_ns)
		return memory_create(fs, why);
	keep_free(fs);
	return 0;
}

bool keep_inherits(const struct fs *fs)
{
	return fs->keep && fs->keep->inherits;
}

int keep_attach(struct fs *fs)
{
	char path[32];

	/* libfuse takes this path for a descriptor that is mounted already, and owns it then. */
	snprintf(path, sizeof(path), "/dev/fd/%d", fs->keep->mount.fuse_fd);
	if (fuse_session_mount(fs->session, path) != 0)
		return -ENODEV;
	fs->keep->mount.fuse_fd = -1;
	fs->device = fs->keep->mount.device;
	return 0;
}

struct writer *keep_init_request(struct fs *fs)
{
	return &fs->keep->init;
}

uint64_t keep_inotify_revision(const struct fs *fs)
{
	return MIN(fs->keep->state->raised, mvcc_revision(fs->mvcc));
}

/* --- Taking over --- */

/* Installs the hooks that copy each change of the mount's state into shared memory. */
static void begin_recording(struct fs *fs)
{
	kept_history_begin(fs);
	fs->keep_hooks = &hooks;
	fs->inodes.observer = kept_inode_observer;
	fs->inodes.edits = (struct file_observer){kept_file_edited, fs};
	/* Each worker gets a buffer. So does the main thread, which reads requests in a stop. */
	kept_buffers_prepare(fs, fs->config.max_threads + 1);
}

static void record_mount(struct fs *fs)
{
	struct keep *k = fs->keep;
	struct fields c;

	fields_encode(&c);
	mount_fields(&c, k, &(struct span){k->options.data, k->options.size});
	kept_put(fs, KEPT_MOUNT, 0, &c);
}

/* Returns when the kernel will have dropped the names that a serial daemon let it cache, or 0. The
 * inodes show this, so it is also right if another daemon has come and gone in between. */
static int64_t names_cached_until_ns(struct fs *fs)
{
	/* The extra second is for the kernel to process the reply. */
	const int64_t cached_ns = (int64_t)(ENTRY_NAME_SECONDS + 1) * NS_PER_S;
	const bool has_missing_names = fs->keep->consistency_changed && store_mirror(fs->store);
	const int64_t named_ns = kept_inodes_last_named_ns(fs);

	return MAX(named_ns ? named_ns + cached_ns : 0,
		   has_missing_names ? clock_mono_ns() + FS_MISSING_NAME_NS : 0);
}

/* Rebuilds the previous daemon's state from shared memory, so that the kernel's node ids and
 * handles stay valid. It runs on the main thread, after the store has caught up and before any
 * request is read. Order matters: handles refer to inodes, and buffered changes can resume only
 * when their handles and locks are back. The attempt is counted first, so that records which crash
 * the daemon lead to a fresh mount, not to an endless loop. */
static int take_over(struct fs *fs)
{
	struct keep *k = fs->keep;

	k->state->attempts++;
	k->resumed_ns = clock_mono_ns();
	k->gap_ns = k->resumed_ns - k->state->alive_ns;
	permission_set_followed(fs, MIN(k->state->followed, mvcc_revision(fs->mvcc)));
	page_inval_set_root_getattrs(fs, k->state->root_getattrs);
	/* Skip the entries of earlier daemons' inotify subprocesses that are still running. */
	while (k->replay_slot + 1 < KEPT_REPLAY_THREADS &&
	       subprocess_exists(k->state->replay_tids[k->replay_slot]))
		k->replay_slot++;
	if (kept_requests_find(fs) != 0 || kept_inodes_restore(fs) != 0 ||
	    kept_handles_restore(fs) != 0 || kept_marks_restore(fs) != 0)
		return -EBADMSG;
	if (fs->config.linearizable)
		fs->config.names_cached_until_ns = names_cached_until_ns(fs);
	shared_blocks_sweep(&k->blocks);
	kept_retries_restore(fs);
	kept_locks_restore(fs);
	kept_inodes_resume(fs);
	kept_new_files_settle(fs);
	kept_handles_refuse(fs);
	k->state->stopped = 0;
	k->state->alive_ns = clock_mono_ns();
	if (k->state->id)
		unsaved_writer_withdraw(store_unsaved(fs->store), k->state->id);
	begin_recording(fs);
	record_mount(fs);
	/* A writer must be recorded as failed before its file is recorded as clean. */
	kept_marks_record(fs);
	kept_handles_record(fs);
	kept_inodes_record(fs, kept_file_record);
	k->state->undecided = 0;
	kept_inodes_release(fs);
	log_info("took over the mount on %s, with %zu inodes and %zu requests",
		 fs->config.mountpoint, fs->inodes.table.count, k->left_count);
	kept_locks_resume(fs);
	kept_requests_settle(fs);
	k->state->version = KEPT_VERSION;
	idle_timer_arm(fs);
	return 0;
}

/* Gives the keeper the mount, and starts recording. An inherited mount is restored first. */
int keep_start(struct fs *fs, struct error *why)
{
	struct keep *k = fs->keep;
	struct keeper_message m = {.wait_ns = fs->config.keep_ns,
				   .device = fs->device,
				   .fuse_fd = fuse_session_fd(fs->session),
				   .memory_fd = k->mount.memory_fd};

	if (!k->inherits) {
		record_mount(fs);
		begin_recording(fs);
	}
	snprintf(m.mountpoint, sizeof(m.mountpoint), "%s", fs->config.mountpoint);
	snprintf(m.source, sizeof(m.source), "%s", fs->config.fsname);
	int error = keeper_own(fs->settings->data, &m);
	/* A full disk must not prevent the mount. `health` then reports the missing keeper. */
	if (error && error != -ENOSPC)
		return error_fail(why, error,
				  "no keeper answers at %s/" KEEPER_SOCKET
				  ": %s; kill the process " KEEPER_NAME ", or set keep_mount=0",
				  fs->settings->data, strerror(-error));
	k->owns = true;
	store_watch_keeper(fs->store, keeper_is_dead);
	error = k->inherits ? take_over(fs) : 0;
	if (error)
		warn_remount(k, DAMAGED);
	return error;
}

void keep_release(struct fs *fs)
{
	if (fs->keep && fs->keep->owns)
		tell_keeper_to_close(fs);
	if (fs->keep)
		fs->keep->owns = false;
}

void keep_free(struct fs *fs)
{
	struct keep *k = fs->keep;

	if (!k)
		return;
	kept_crashes_unwatch();
	memory_close(k);
	writer_free(&k->options);
	writer_free(&k->free_slots);
	free(k->left);
	pthread_mutex_destroy(&k->streams_lock);
	pthread_mutex_destroy(&k->slots_lock);
	free(k);
	fs->keep = NULL;
}
