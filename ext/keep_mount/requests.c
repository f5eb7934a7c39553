/* requests.c: reads the kernel's requests into slots of shared memory, so that the next daemon can
 * finish them after a crash. The keeper is the process that holds the mount in between.
 *
 * A slot is freed some time after its reply. So the next daemon asks the kernel which of the
 * requests still wait.
 *
 * A slot holds only the beginning of a large request. The rest goes into the thread's read buffer,
 * which names that slot. A worker puts the bytes of a WRITE into a journal before it reads again.
 * So the next daemon finds them in one of the two places. */
#include "ext/keep_mount/internal.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/entry.h"
#include "fs/fuse/connection.h"
#include "fs/fuse/subprocess.h"
#include "fs/ops/directory.h"
#include "fs/owners/owners.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/writeback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/uio.h>

#define SLOT_ROOM (HANDOVER_SLOT_BYTES - offsetof(struct request_slot, in))
#define BUFFER_BYTES (MAX_WRITE + HANDOVER_SLOT_BYTES)
/* This bit in the flags of a WRITE says that a journal has its bytes. The kernel leaves it 0. */
#define WRITE_IS_DONE (1u << 31)
/* At most this many read buffers get their pages before a thread needs them. */
#define BUFFERS_PREPARED_MAX 16u
/* The id of a request's INTERRUPT is the request's id with this bit. */
#define INTERRUPT_BIT 1
/* The kernel never gives this id to a request, and ignores the reply. */
#define NO_UNIQUE (UINT64_C(1) << 62)

/* The slot into which this thread reads, and the slot of the request that it is processing. */
static _Thread_local struct request_slot *reading, *processing;
static _Thread_local struct read_buffer *buffer;

static struct fuse_write_in *write_arguments_of(struct request_slot *slot)
{
	return slot && slot->in.opcode == FUSE_WRITE ? (void *)slot->body : NULL;
}

/* Returns the last bytes of the slot of a CREATE or an UNLINK. They hold the id of the new file's
 * reservation, or 0. */
static uint64_t *reservation_of(struct request_slot *slot)
{
	return (uint64_t *)(slot + 1) - 1;
}

/* Touches each page: a fault in read(2) would fail the request if the daemon is being killed. */
static void buffer_populate(struct read_buffer *b)
{
	for (size_t at = 0; at < BUFFER_BYTES + 4096; at += 4096)
		((volatile char *)b->bytes)[at] = b->bytes[at];
}

void kept_buffers_prepare(struct fs *fs, uint32_t count)
{
	for (uint32_t i = 0; i < MIN(count, BUFFERS_PREPARED_MAX); i++)
		buffer_populate(&fs->keep->buffers[i]);
}

static struct read_buffer *buffer_take(struct keep *k)
{
	uint32_t index = k->buffers_taken++;

	ASSERT(index < KEPT_BUFFERS_MAX);
	pthread_mutex_lock(&k->slots_lock);
	k->state->buffers_count = MAX(k->state->buffers_count, index + 1);
	pthread_mutex_unlock(&k->slots_lock);
	buffer_populate(&k->buffers[index]);
	return &k->buffers[index];
}

/* Returns a free slot whose pages are allocated. */
static struct request_slot *slot_take(struct keep *k)
{
	struct request_slot *slot;

	pthread_mutex_lock(&k->slots_lock);
	bool has_pages = k->free_slots.size > k->trimmed_size;
	if (k->free_slots.size) {
		k->free_slots.size -= sizeof(slot);
		memcpy(&slot, k->free_slots.data + k->free_slots.size, sizeof(slot));
		k->trimmed_size = MIN(k->trimmed_size, k->free_slots.size);
	} else {
		alloc_check(k->memory->slots_count < HANDOVER_REQUESTS);
		slot = &k->memory->slots[k->memory->slots_count++];
	}
	/* A page fault in read(2) would fail the request if the daemon is being killed. */
	if (!has_pages)
		memset(slot, 0, sizeof(*slot));
	pthread_mutex_unlock(&k->slots_lock);
	return slot;
}

static void slot_clear(struct request_slot *slot)
{
	slot->in.unique = 0;
	atomic_store_explicit(&slot->revision, 0, memory_order_release);
	atomic_store_explicit(&slot->refused, 0, memory_order_release);
}

/* Frees a slot, unless the daemon is stopping and its replies no longer reach the kernel. */
static void slot_free(struct keep *k, struct request_slot *slot)
{
	pthread_mutex_lock(&k->slots_lock);
	if (!k->slots_frozen) {
		slot_clear(slot);
		writer_raw(&k->free_slots, &slot, sizeof(slot));
	}
	pthread_mutex_unlock(&k->slots_lock);
}

void kept_slots_trim(struct keep *k)
{
	struct request_slot *slot;

	pthread_mutex_lock(&k->slots_lock);
	for (; k->trimmed_size < k->free_slots.size; k->trimmed_size += sizeof(slot)) {
		memcpy(&slot, k->free_slots.data + k->trimmed_size, sizeof(slot));
		/* Unlike madvise(2), this does not round up to a page, which may exceed a slot. */
		fallocate(k->mount.memory_fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
			  (char *)slot - (char *)k->memory, sizeof(*slot));
	}
	pthread_mutex_unlock(&k->slots_lock);
}

void kept_request_begun(struct request *rq)
{
	rq->slot = processing;
	if (rq->slot)
		rq->slot->refs++;
	atomic_store_explicit(&rq->fs->keep->state->alive_ns, rq->arrived_ns, memory_order_relaxed);
}

void kept_request_ended(struct request *rq)
{
	if (rq->slot && --rq->slot->refs == 0)
		slot_free(rq->fs->keep, rq->slot);
}

void kept_reserving(struct request *rq, uint64_t id)
{
	*reservation_of(rq->slot) = id;
}

bool kept_write_is_done(void)
{
	return write_arguments_of(processing) &&
	       write_arguments_of(processing)->write_flags & WRITE_IS_DONE;
}

uint64_t kept_write_in_progress(void)
{
	return write_arguments_of(processing) ? processing->in.unique : 0;
}

/* Leaves the request just read in its slot, for the next daemon to answer. */
void kept_request_postpone(void)
{
	buffer->slot = 0;
	reading = NULL;
}

/* Reads the next request into a slot. request->mem gets a copy of only the part that fits there. */
int keep_receive(struct fs *fs, struct fuse_buf *request)
{
	struct keep *k = fs->keep;

	if (!request->mem)
		request->mem = xmalloc(SLOT_ROOM);
	if (!buffer)
		buffer = buffer_take(k);
	if (!reading)
		reading = slot_take(k);
	atomic_store_explicit(&buffer->slot, (uint32_t)(reading - k->memory->slots) + 1,
			      memory_order_release);
	const struct iovec parts[] = {{&reading->in, SLOT_ROOM},
				      {buffer->bytes + SLOT_ROOM, BUFFER_BYTES - SLOT_ROOM}};
	ssize_t size = readv(fuse_session_fd(fs->session), parts, 2);
	/* ENODEV means an unmount, and ENOENT a request that was interrupted. */
	if (size < 0)
		return errno == ENODEV ? 0 : errno == ENOENT ? -EINTR : -errno;
	memcpy(request->mem, (char *)reading + offsetof(struct request_slot, in),
	       MIN((size_t)size, SLOT_ROOM));
	request->size = (size_t)size;
	return (int)size;
}

/* Returns whether `pid` is the subprocess that raised inotify events for an earlier daemon. Its
 * system calls only pretend to change files, so they must never be carried out. */
static bool is_old_replay_thread(struct keep *k, pid_t pid)
{
	for (unsigned i = 0; i < KEPT_REPLAY_THREADS; i++) {
		if (i == k->replay_slot || k->state->replay_tids[i] != pid)
			continue;
		if (subprocess_exists(pid))
			return true;
		k->state->replay_tids[i] = 0;
	}
	return false;
}

/* Returns the error that a request gets without reaching its handler, or 0. */
static int refusal_of(struct fs *fs, const struct fuse_in_header *in)
{
	pid_t pid = (pid_t)in->pid;
	bool is_old = fs->config.inotify && pid && pid != fs->replay_tid &&
		      is_old_replay_thread(fs->keep, pid);

	return is_old ? -ECANCELED : 0;
}

static bool slot_process(struct fs *fs, struct request_slot *slot, const struct fuse_buf *request);

static void slot_retry(struct fs *fs, void *slot, const struct fuse_buf *request)
{
	if (slot_process(fs, slot, request))
		slot_free(fs->keep, slot);
}

/* Runs the handler of a request. Returns true if no struct request needs the slot any more. */
static bool slot_process(struct fs *fs, struct request_slot *slot, const struct fuse_buf *request)
{
	int error = refusal_of(fs, &slot->in);

	/* This answers an earlier daemon's notification. libfuse would never free the request. */
	if (slot->in.opcode == FUSE_NOTIFY_REPLY && !held_save_awaits_marker(fs))
		return true;
	if (error) {
		handover_reply(fuse_session_fd(fs->session), slot->in.unique, error);
		return true;
	}
	/* The slot keeps the local IDs. The next daemon can run a queued request. */
	const enum admittance admittance = owners_admit(fs, request, slot_retry, slot);
	if (admittance != ADMITTED) {
		if (buffer)
			atomic_store_explicit(&buffer->slot, 0, memory_order_release);
		return admittance == ADMIT_REFUSED;
	}
	if (slot->in.opcode == FUSE_CREATE || slot->in.opcode == FUSE_UNLINK)
		*reservation_of(slot) = 0;
	/* A nonzero revision tells the next daemon where to look for the request's effect. */
	if (!slot->revision)
		atomic_store_explicit(&slot->revision, MAX(mvcc_revision(fs->mvcc), 1),
				      memory_order_release);
	atomic_store_explicit(&slot->refs, 1, memory_order_relaxed);
	processing = slot;
	fuse_session_process_buf(fs->session, request);
	processing = NULL;
	/* Another thread can take the slot as soon as its last reference is gone. */
	if (buffer)
		atomic_store_explicit(&buffer->slot, 0, memory_order_release);
	return --slot->refs == 0;
}

/* Joins both parts of a large request, and runs it. A slot that is still in use is replaced. */
void keep_process(struct fs *fs, const struct fuse_buf *request)
{
	struct fuse_buf whole = *request;

	if (request->size > SLOT_ROOM)
		whole.mem = memcpy(buffer->bytes, request->mem, SLOT_ROOM);
	if (slot_process(fs, reading, &whole))
		slot_clear(reading);
	else
		reading = NULL;
}

/* --- The requests of an earlier daemon --- */

static int by_unique(const void *a, const void *b)
{
	uint64_t x = (*(struct request_slot *const *)a)->in.unique;
	uint64_t y = (*(struct request_slot *const *)b)->in.unique;

	return (x > y) - (x < y);
}

/* Returns whether the caller still waits. It probes with an EAGAIN reply to the request's
 * INTERRUPT, which fails if the request is gone, and at most makes the kernel resend an
 * INTERRUPT. */
static bool slot_waits(struct fs *fs, const struct request_slot *slot)
{
	return slot->in.unique && handover_needs_reply(&slot->in) &&
	       handover_reply(fuse_session_fd(fs->session), slot->in.unique | INTERRUPT_BIT,
			      -EAGAIN);
}

/* Collects in k->left the slots whose callers still wait or were answered by the keeper. */
int kept_requests_find(struct fs *fs)
{
	struct keep *k = fs->keep;
	uint32_t count = k->memory->slots_count;

	if (count > HANDOVER_REQUESTS)
		return -EBADMSG;
	k->left = xcalloc(count + 1, sizeof(*k->left));
	for (uint32_t i = 0; i < count; i++) {
		struct request_slot *slot = &k->memory->slots[i];
		if (!slot->refused && !slot_waits(fs, slot)) {
			memset(slot->body, 0, sizeof(slot->body));
			slot_free(k, slot);
			continue;
		}
		k->left[k->left_count++] = slot;
	}
	qsort(k->left, k->left_count, sizeof(*k->left), by_unique);
	return 0;
}

static struct request_slot *find_unanswered(const struct keep *k, uint64_t unique)
{
	static struct request_slot wanted;
	const struct request_slot *key = &wanted;

	wanted.in.unique = unique;
	struct request_slot **found = bsearch(&key, k->left, k->left_count, sizeof(key), by_unique);
	return unique && found ? *found : NULL;
}

bool kept_is_unanswered(const struct fs *fs, uint64_t unique)
{
	return find_unanswered(fs->keep, unique) != NULL;
}

bool kept_is_being_opened(const struct fs *fs, const struct inode *n)
{
	const struct keep *k = fs->keep;

	for (size_t i = 0; i < k->left_count; i++)
		if (k->left[i]->in.opcode == FUSE_OPEN && k->left[i]->in.nodeid == n->id)
			return true;
	return false;
}

/* Notes in the slot of the WRITE with the id `unique` that it must not be applied again. */
void kept_write_is_journaled(struct fs *fs, uint64_t unique)
{
	if (!unique)
		return;
	struct fuse_write_in *write =
		write_arguments_of(processing ? processing : find_unanswered(fs->keep, unique));
	if (write)
		write->write_flags |= WRITE_IS_DONE;
	/* A rewrite of the journal forgets the id, so it must come after this store. */
	atomic_signal_fence(memory_order_seq_cst);
}

/* Returns the read buffer with the end of this slot's request, or NULL. */
static const struct read_buffer *buffer_of(const struct keep *k, const struct request_slot *slot)
{
	for (uint32_t i = 0; i < MIN(k->state->buffers_count, KEPT_BUFFERS_MAX); i++)
		if (k->buffers[i].slot == slot - k->memory->slots + 1)
			return &k->buffers[i];
	return NULL;
}

/* Returns whether all bytes of a WRITE are in its slot, a read buffer or a journal. */
static bool write_is_whole(const struct keep *k, struct request_slot *slot)
{
	const struct fuse_write_in *write = write_arguments_of(slot);
	uint64_t size = sizeof(slot->in) + sizeof(*write) + write->size;

	return size == slot->in.len && size <= BUFFER_BYTES &&
	       (size <= SLOT_ROOM || write->write_flags & WRITE_IS_DONE || buffer_of(k, slot));
}

/* Returns whether a request is whole, and names only inodes and handles that were restored. */
static bool slot_is_usable(struct fs *fs, struct request_slot *slot)
{
	uint32_t op = slot->in.opcode, size = slot->in.len;
	uint64_t handle = handover_handle_of(&slot->in);
	bool has_second = op == FUSE_LINK || op == FUSE_RENAME || op == FUSE_RENAME2;

	if (op == FUSE_WRITE ? !write_is_whole(fs->keep, slot)
			     : size < sizeof(slot->in) || size + 2 > SLOT_ROOM)
		return false;
	/* Zero the rest, which has at least 2 bytes, so that both names are terminated. */
	if (op != FUSE_WRITE)
		memset(slot->body + size - sizeof(slot->in), 0, SLOT_ROOM - size);
	if (!kept_inode_find(fs, slot->in.nodeid) ||
	    (has_second && !kept_inode_find(fs, *(const uint64_t *)slot->body)))
		return false;
	return !handle || handle_id_search(fs, handle);
}

/* Releases the name that a CREATE or UNLINK had reserved in the cluster. Returns false if it had
 * none. Unless `settled`, the cluster may be unreachable, so nothing is sent. */
static bool release_reserved_name(struct fs *fs, struct request_slot *slot)
{
	const struct command release = {.type = COMMAND_RESERVE,
					.reserve.id = *reservation_of(slot)};

	if (!(release.reserve.id & RESERVE_INHERITED_BIT))
		return false;
	if (fs->keep->settled)
		kept_submit(fs, &release, 1);
	return true;
}

/* Undoes an unanswered CREATE so that it can run again. The kernel has kept the directory locked,
 * so no other call has seen the new file. */
static void create_undo(struct fs *fs, struct request_slot *slot, struct inode *dir)
{
	const char *name = slot->body + sizeof(struct fuse_create_in);
	struct inode *n = strnlen(name, NAME_MAX + 1) <= NAME_MAX
				  ? inode_created_at(&fs->inodes, dir, name)
				  : NULL;

	if (n && !n->open.handles) {
		pthread_mutex_lock(&n->file.lock);
		writeback_unlink(fs, n);
		pthread_mutex_unlock(&n->file.lock);
	}
	inode_put(&fs->inodes, n);
	release_reserved_name(fs, slot);
}

/* Answers an UNLINK that has removed an uncommitted file, which leaves no trace in the history. */
static void unlink_finish(struct fs *fs, struct request_slot *slot, struct inode *dir)
{
	if (strnlen(slot->body, NAME_MAX + 1) > NAME_MAX)
		return;
	struct inode *n = inode_created_at(&fs->inodes, dir, slot->body);
	if (!n && release_reserved_name(fs, slot) && !entry_ino(fs, dir, slot->body)) {
		handover_reply(fuse_session_fd(fs->session), slot->in.unique, 0);
		slot->refused = 1; /* This marks the request as answered. */
	}
	inode_put(&fs->inodes, n);
}

void kept_new_files_settle(struct fs *fs)
{
	struct keep *k = fs->keep;

	for (size_t i = 0; i < k->left_count; i++) {
		struct request_slot *slot = k->left[i];
		struct inode *dir = slot->revision ? kept_inode_find(fs, slot->in.nodeid) : NULL;
		if (dir && dir->kind == INODE_DIR && slot->in.opcode == FUSE_CREATE)
			create_undo(fs, slot, dir);
		else if (dir && dir->kind == INODE_DIR && slot->in.opcode == FUSE_UNLINK)
			unlink_finish(fs, slot, dir);
	}
}

/* Runs a synthetic RELEASE or RELEASEDIR for a handle that was closed while no daemon ran. */
static void release_if_closed(struct fs *fs, uint32_t op, const struct inode *n, uint64_t id)
{
	struct {
		struct fuse_in_header in;
		struct fuse_release_in release;
	} request = {{.len = sizeof(request),
		      .opcode = op,
		      .unique = NO_UNIQUE,
		      .nodeid = inode_id(&fs->inodes, n)},
		     {.fh = id}};

	if (fs->keep->memory->released[id % HANDOVER_IDS] == id)
		fuse_session_process_buf(
			fs->session, &(struct fuse_buf){.mem = &request, .size = sizeof(request)});
}

/* Wakes the pollers of restored handles, and closes the handles that were closed in between. */
static void resume_handles(struct fs *fs)
{
	for (struct handle *h = handles_first(fs), *next; h; h = next) {
		next = LIST_NEXT(h, link);
		if (h->kept.poll_id)
			connection_wake_poll(fs, h->kept.poll_id);
		release_if_closed(fs, FUSE_RELEASE, h->inode, h->id);
	}
	for (struct directory *d = directories_first(fs), *next; d; d = next) {
		next = LIST_NEXT(d, link);
		release_if_closed(fs, FUSE_RELEASEDIR, d->inode, d->id);
	}
}

/* Answers a request that must not run again, and returns whether it is answered. */
static bool slot_settle(struct fs *fs, struct request_slot *slot)
{
	if (slot->refused)
		return slot->refused != SLOT_UNLOCKED;
	int error = slot_is_usable(fs, slot) ? refusal_of(fs, &slot->in) : -EIO;
	if (error)
		handover_reply(fuse_session_fd(fs->session), slot->in.unique, error);
	return error || (slot->revision && kept_answer_if_applied(fs, slot));
}

void kept_requests_settle(struct fs *fs)
{
	struct keep *k = fs->keep;
	size_t count = 0;

	for (size_t i = 0; i < k->left_count; i++)
		if (slot_settle(fs, k->left[i]))
			slot_free(k, k->left[i]);
		else
			k->left[count++] = k->left[i];
	k->left_count = count;
}

/* Runs the inherited requests (k->left) again, oldest first, before any new one is read. */
void keep_resume_requests(struct fs *fs)
{
	struct keep *k = fs->keep;

	resume_handles(fs);
	for (size_t i = 0; i < k->left_count; i++) {
		struct request_slot *slot = k->left[i];
		if (slot->refused == SLOT_UNLOCKED) {
			kept_unlock_finish(fs, slot);
			slot_free(k, slot);
			continue;
		}
		const struct read_buffer *rest =
			slot->in.len > SLOT_ROOM ? buffer_of(k, slot) : NULL;
		/* libfuse changes the arguments of some requests, so it gets a copy. */
		struct fuse_buf copy = {.mem = xcalloc(1, SLOT_ROOM + slot->in.len),
					.size = slot->in.len};
		if (rest)
			memcpy(copy.mem, rest->bytes, copy.size);
		memcpy(copy.mem, (char *)slot + offsetof(struct request_slot, in), SLOT_ROOM);
		if (slot_process(fs, slot, &copy))
			slot_free(k, slot);
		free(copy.mem);
	}
	for (uint32_t i = 0; i < MIN(k->state->buffers_count, KEPT_BUFFERS_MAX); i++)
		k->buffers[i].slot = 0;
	k->left_count = 0;
	kept_crashes_watch(fs);
}
