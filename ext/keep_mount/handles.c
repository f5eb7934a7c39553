/* handles.c: records open files, directories and @watch streams in shared memory, and restores them
 * after a restart of the daemon. The keeper is the process that holds the mount in between. Each
 * *_fields function both encodes and decodes. A "control" file is virtual, like @status. */
#include "ext/keep_mount/file_journal.h"

#include "base/alloc.h"
#include "fs/ops/directory.h"
#include "fs/leased/leased_file.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/locks.h"
#include "fs/locks/mirror_locks.h"
#include "fs/writeback/writeback_drop.h"
#include "fs/virtual/watch_stream.h"
#include "store/watch/watch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>

#define TEXT_BYTES_MAX (64u << 20)

/* The record of each open file or directory begins with these fields. */
struct opening {
	uint64_t id;
	uint64_t node;
	/* The request that opened the file. The kernel knows the handle only from its reply. */
	uint64_t request;
	int flags;
	pid_t opener;
	uint32_t uid;
};

static void opening_fields(struct fields *c, struct opening *o)
{
	FIELD(c, o->id);
	FIELD(c, o->node);
	FIELD(c, o->request);
	FIELD(c, o->flags);
	FIELD(c, o->opener);
	FIELD(c, o->uid);
}

/* Encodes or decodes whether a writer replaces the file or streams, and which errors it got. */
static void stream_writer_fields(struct fields *c, struct handle *h)
{
	bool replaces = h->replaces;

	FIELD(c, replaces);
	FIELD(c, h->told_by_sync);
	FIELD(c, h->told_child);
	/* The next daemon counts writebacks from 0. */
	if (c->decodes)
		h->replaces = replaces;
}

/* Encodes or decodes a regular file's handle. `lock` is its first file lock. *has_fence is true if
 * the handle's writes depend on the lease of that lock (fence.h). */
static void handle_fields(struct fields *c, struct handle *h, struct lock *lock, bool *has_fence)
{
	if (h->in_writing) {
		bool wrote = !writeback_is_committed(h->inode, h->wrote);
		FIELD(c, wrote);
		/* The next daemon counts writebacks from 0. */
		if (c->decodes)
			h->wrote = wrote && file_pending(&h->inode->file);
		FIELD(c, h->login_uid);
		FIELD(c, h->may_end_empty);
		FIELD(c, h->timed_out);
		FIELD(c, h->flushed);
		FIELD(c, h->refused);
		FIELD(c, h->mappable);
		FIELD(c, h->fenced);
		fields_check(c, h->refused <= 0);
	}
	FIELD(c, h->kept.lost);
	FIELD(c, h->uncached);
	FIELD(c, h->lock_number);
	if (h->lock_number) {
		FIELD(c, h->claim_lease);
		FIELD(c, *has_fence);
		FIELD(c, lock->lease);
		FIELD(c, lock->owner);
		FIELD(c, lock->kind);
		FIELD(c, lock->exclusive);
		FIELD(c, lock->uid);
		fields_check(c, lock->lease || !*has_fence);
	}
	FIELD(c, h->fills);
	FIELD(c, h->resumes);
	FIELD(c, h->opened_as.dir);
	FIELD(c, h->opened_as.name_digest);
	if (*has_fence)
		FIELD(c, lock->pid);
	if (h->in_writing)
		stream_writer_fields(c, h);
}

/* Encodes or decodes the job and user of a handle's fence. A record of release 0.9.0 ends before
 * them, and then they stay unchanged. */
static void job_fields(struct fields *c, struct job *job, uint32_t *local_uid)
{
	if (c->decodes && !reader_left(&c->in))
		return;
	FIELD(c, job->holder);
	FIELD(c, job->group);
	FIELD(c, *local_uid);
}

static void position_fields(struct fields *c, struct stream_position *p)
{
	FIELD(c, p->from.main);
	FIELD(c, p->from.sub);
	FIELD(c, p->taken);
}

/* Encodes or decodes a @watch stream: poll id, positions around the last READ, and groups. */
static void stream_fields(struct fields *c, struct handle_kept *kept, struct acl_user *user)
{
	struct span groups = {user->groups, user->groups_count * sizeof(*user->groups)};

	FIELD(c, kept->poll_id);
	FIELD(c, kept->read_by);
	position_fields(c, &kept->before);
	position_fields(c, &kept->after);
	FIELD(c, user->more_groups);
	field_span(c, &groups, (NGROUPS_MAX + 1) * sizeof(*user->groups));
	if (c->decodes && fields_check(c, groups.size > 0)) {
		user->groups = memcpy(xmalloc(groups.size), groups.data, groups.size);
		user->groups_count = groups.size / sizeof(*user->groups);
	}
}

/* Encodes or decodes a listing's new files, which affect its offsets but are not in the store. */
static void created_fields(struct fields *c, struct mvcc_list *list)
{
	size_t count = list->count, used = 0;

	FIELD(c, count);
	if (c->decodes) {
		mvcc_list_done(list);
		if (!count || !fields_check(c, count < reader_left(&c->in)))
			return;
		list->names = xcalloc(count, sizeof(*list->names));
		list->memory = xmalloc(reader_left(&c->in));
	}
	for (size_t i = 0; i < count && !c->in.failed; i++) {
		struct mvcc_name *n = &list->names[i];
		struct span name = {n->name, n->size};
		FIELD(c, n->ino);
		field_span(c, &name, NAME_MAX);
		if (!c->decodes || !fields_check(c, name.size > 0))
			continue;
		char *text = memcpy((char *)list->memory + used, name.data, name.size);
		text[name.size] = '\0';
		used += name.size + 1;
		*n = (struct mvcc_name){n->ino, S_IFREG, (uint32_t)name.size, text};
		list->count++;
	}
}

/* Only the newest listing is kept. It continues after the same name, at the same revision. */
static void listing_fields(struct fields *c, struct directory_listing *l)
{
	FIELD(c, l->number);
	FIELD(c, l->rev);
	FIELD(c, l->changed);
	field_writer(c, &l->key, MVCC_KEY_MAX);
	FIELD(c, l->start.index);
	field_writer(c, &l->start.after, MVCC_KEY_MAX);
	FIELD(c, l->end.index);
	field_writer(c, &l->end.after, MVCC_KEY_MAX);
	created_fields(c, &l->created);
}

/* Encodes or decodes an open NAME@lease@TTL. */
static void leased_fields(struct fs *fs, struct fields *c, struct handle *h)
{
	struct writer state = {0};

	if (!c->decodes)
		leased_file_encode(fs, h, &state);
	field_writer(c, &state, TEXT_BYTES_MAX);
	if (c->decodes)
		fields_check(c, leased_file_adopt(fs, h, span_of_writer(&state)) == 0);
	writer_free(&state);
}

/* --- Recording --- */

/* Records a stream, a virtual text file or a regular file. See handle_record for the locking. */
static void handle_put(struct fs *fs, struct handle *h)
{
	struct inode *n = h->inode;
	struct fields c;

	fields_encode(&c);
	opening_fields(&c, &(struct opening){h->id, n->id, h->kept.opened_by, h->kept.flags,
					     h->opener, h->uid});
	if (h->stream) {
		struct acl_user user = *stream_user(h->stream);
		stream_fields(&c, &h->kept, &user);
	} else if (h->leased) {
		leased_fields(fs, &c, h);
	} else if (n->kind == INODE_CONTROL) {
		field_writer(&c, &h->text, TEXT_BYTES_MAX);
	} else {
		struct lock lock = h->lock_number ? fence_lock(fs, h) : (struct lock){0};
		bool has_fence = lock.lease != 0;
		/* Record a lost lease only if the handle had a lock: a waiter loses nothing. */
		if (locks_lost(fs, h))
			lock.lease = h->lock_lease;
		if (h->mirror_flock)
			lock = (struct lock){.kind = LOCK_KIND_FLOCK,
					     .exclusive = h->mirror_flock == LOCK_EX};
		handle_fields(&c, h, &lock, &has_fence);
		if (has_fence) {
			uint32_t local_uid;
			struct job job = fence_job(fs, h, &local_uid);
			job_fields(&c, &job, &local_uid);
		}
	}
	kept_put(fs, KEPT_HANDLE, h->id, &c);
}

/* `opened_by` is the id of the request that opens the file, or 0 if the file was open before. */
static void handle_record(struct fs *fs, struct handle *h, uint64_t opened_by)
{
	struct inode *n = h->inode;
	pthread_mutex_t *guard = n->kind == INODE_CONTROL ? &fs->keep->streams_lock : &n->file.lock;

	pthread_mutex_lock(guard);
	if (opened_by)
		h->kept.opened_by = opened_by;
	handle_put(fs, h);
	pthread_mutex_unlock(guard);
}

void kept_handle_changed(struct fs *fs, struct handle *h)
{
	/* A handle has no record before the reply to its open, and needs none after its RELEASE. */
	if (h->kept.opened_by && (h->writes || h->lock_number))
		handle_put(fs, h);
}

static void directory_record(struct fs *fs, struct directory *d, uint64_t opened_by)
{
	struct fields c;

	pthread_mutex_lock(&d->lock);
	fields_encode(&c);
	opening_fields(&c, &(struct opening){d->id, inode_id(&fs->inodes, d->inode), opened_by, 0,
					     d->opener, d->uid});
	if (d->filled)
		listing_fields(&c, d->listing);
	kept_put(fs, KEPT_DIRECTORY, d->id, &c);
	pthread_mutex_unlock(&d->lock);
}

/* Clears what the keeper has noted of an earlier handle in the same slot. */
static void clear_keeper_notes(struct handover *memory, uint64_t id)
{
	atomic_store_explicit(&memory->released[id % HANDOVER_IDS], 0, memory_order_relaxed);
	atomic_store_explicit(&memory->refused[id % HANDOVER_IDS], 0, memory_order_relaxed);
}

static void stream_note_position(struct fs *fs, struct handle *h)
{
	const struct stream_position at = stream_tell(h->stream);

	pthread_mutex_lock(&fs->keep->streams_lock);
	h->kept.after = at;
	pthread_mutex_unlock(&fs->keep->streams_lock);
}

/* Updates a file's journal after a call that may have changed its pending mode or its lock. */
static void changes_record(struct fs *fs, struct inode *n)
{
	if (!n || n->kind != INODE_FILE)
		return;
	pthread_mutex_lock(&n->file.lock);
	if (n->journal)
		kept_file_written(fs, n);
	pthread_mutex_unlock(&n->file.lock);
}

/* Runs before each reply, and records the handles and changes that the reply reveals to the kernel,
 * so that a crash can't lose them. rq->ask is set for a file lock request. */
void kept_replying(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct handle *h = rq->handle;

	if (!rq->slot)
		return;
	const struct fuse_in_header *in = &rq->slot->in;
	struct directory *d = rq->directory;
	/* An open by fs/inotify has no handle. */
	bool opens = !error && (h || d) &&
		     (in->opcode == FUSE_OPEN || in->opcode == FUSE_CREATE ||
		      in->opcode == FUSE_OPENDIR);
	kept_progress(fs);
	kept_retries_follow(rq);
	if (opens)
		clear_keeper_notes(fs->keep->memory, d ? d->id : h->id);
	if (opens && h && h->stream)
		stream_note_position(fs, h);
	if (in->opcode == FUSE_POLL) {
		pthread_mutex_lock(&fs->keep->streams_lock);
		h->kept.poll_id = ((const struct fuse_poll_in *)rq->slot->body)->kh;
		pthread_mutex_unlock(&fs->keep->streams_lock);
	}
	if (d)
		directory_record(fs, d, opens ? in->unique : 0);
	else if (opens || rq->ask || in->opcode == FUSE_POLL ||
		 (in->opcode == FUSE_WRITE && h && h->leased))
		handle_record(fs, h, opens ? in->unique : 0);
	if (in->opcode == FUSE_SETATTR || in->opcode == FUSE_SETXATTR || in->opcode == FUSE_OPEN ||
	    rq->ask)
		changes_record(fs, rq->inode);
}

void kept_stream_read(struct request *rq, struct stream_position before,
		      struct stream_position after)
{
	struct handle_kept *kept = &rq->handle->kept;

	pthread_mutex_lock(&rq->fs->keep->streams_lock);
	kept->read_by = rq->slot->in.unique;
	kept->before = before;
	kept->after = after;
	pthread_mutex_unlock(&rq->fs->keep->streams_lock);
	handle_record(rq->fs, rq->handle, 0);
}

void kept_closed(struct fs *fs, uint64_t id)
{
	kept_delete(fs, KEPT_HANDLE, id);
	kept_delete(fs, KEPT_DIRECTORY, id);
}

/* A callback that rewrites the record of a handle, unless its open is still unanswered. */
static void handle_record_again(struct fs *fs, struct handle *h, const void *ctx)
{
	(void)ctx;
	if (!h->kept.opened_by)
		return;
	if (h->stream)
		stream_note_position(fs, h);
	handle_record(fs, h, 0);
	/* Any write that the keeper failed is now in the record, so its note can be cleared. */
	if (fs->keep->memory->refused[h->id % HANDOVER_IDS])
		fs->keep->memory->refused[h->id % HANDOVER_IDS] = 0;
}

void kept_handles_record(struct fs *fs)
{
	handles_each(fs, handle_record_again, NULL);
}

/* --- Restoring --- */

/* Ties a restored handle to the lease of its locks again. The cluster still has the locks. */
static void locks_restore(struct fs *fs, struct handle *h, struct lock *lock, bool has_fence)
{
	lock->ino = h->inode->ino;
	lock->handle = h->lock_number;
	h->inode->open.was_locked |= h->lock_number != 0; /* Release 0.9.0 does not record it. */
	h->lock_lease = lock->lease;
	h->locked = lock->lease != 0;
	/* A handle without locks gets a new number. The cleanup in locks.c may come late, and must
	 * not release a lock that this daemon has granted. */
	if (h->locked)
		lock_lease_use(lock_lease_of(fs), 1);
	else if (store_mirror(fs->store) && lock->kind == LOCK_KIND_FLOCK)
		mirror_locks_restore(fs, h, lock->exclusive);
	else
		h->lock_number = h->claim_lease = 0;
	if (has_fence)
		fence_add(fs, h, lock, lock->uid);
}

/* Reopens a file's handle, on a newer version if its own is gone. Returns NULL if that fails. */
static struct handle *file_reopen(struct fs *fs, struct inode *n, const struct opening *o,
				  struct fields *c)
{
	struct handle *h = NULL;
	struct lock lock = {0};
	bool has_fence = false;

	if (handle_open(fs, n, o->opener, o->flags, &h) != 0) {
		kept_file_replace_version(fs, n);
		if (handle_open(fs, n, o->opener, o->flags, &h) != 0)
			return NULL;
	}
	h->uid = o->uid;
	handle_hold(h);
	handle_fields(c, h, &lock, &has_fence);
	/* After a crash, the record may miss a close(2) of a duplicate, so assume one. */
	h->flushed |= !fs->keep->state->stopped;
	/* The cluster may have committed the first part of this handle's save at the crash. */
	h->resumes |= h->fills && n->journal && n->journal->holder == o->id;
	struct job job = job_of(lock.exclusive ? (pid_t)lock.pid : 0);
	uint32_t local_uid = lock.uid;
	job_fields(c, &job, &local_uid);
	locks_restore(fs, h, &lock, has_fence && !c->in.failed);
	fence_set_job(fs, h, job);
	fence_set_local_uid(fs, h, local_uid);
	/* A lock on a new file that is lost would exclude nobody. */
	h->kept.lost |= n->recorded & RECORDED_LOST && !n->file.version && !n->file.st.st_size;
	return h;
}

static bool has_waiting_read(const struct fs *fs, uint64_t handle)
{
	for (size_t i = 0; i < fs->keep->left_count; i++)
		if (handover_handle_of(&fs->keep->left[i]->in) == handle)
			return true;
	return false;
}

/* Reopens a @watch stream where its reader was: before the last read, if that got no reply. */
static void stream_reopen(struct fs *fs, struct handle *h, struct fields *c)
{
	const struct inode_virtual *virt = &h->inode->virt;
	struct past_reader reader = {.m = fs->mvcc, .acl = fs->config.acl, .user.uid = h->uid};
	uint64_t oldest = watch_oldest(store_watch(fs->store));

	stream_fields(c, &h->kept, &reader.user);
	struct stream_position at =
		kept_is_unanswered(fs, h->kept.read_by) ? h->kept.before : h->kept.after;
	/* The record of a quiet stream can be older than the history. A reader that was waiting has
	 * missed nothing, or it would have been woken. */
	if (at.from.main < oldest && oldest <= fs->keep->state->followed &&
	    !fs->keep->state->stopped && at.taken == 0 &&
	    (h->kept.poll_id || has_waiting_read(fs, h->id)))
		at = (struct stream_position){.from.main = oldest};
	/* A mirror that has crashed can lack the last revisions, which changed only other paths. */
	if (at.from.main > mvcc_revision(fs->mvcc) + 1)
		at = (struct stream_position){.from.main = mvcc_revision(fs->mvcc) + 1};
	h->close_stream = stream_close;
	fields_check(c, stream_open(fs->streams, reader, (struct span){virt->key, virt->key_size},
				    virt->below, at, STREAM_RESTORED, &h->stream) == 0);
}

static struct handle *control_reopen(struct fs *fs, struct inode *n, const struct opening *o,
				     struct fields *c)
{
	struct handle *h = handle_new(fs, n, o->opener);

	h->uid = o->uid;
	if (n->virt.shape == PATH_WATCH)
		stream_reopen(fs, h, c);
	else if (n->virt.shape == PATH_LEASE)
		leased_fields(fs, c, h);
	else
		field_writer(c, &h->text, TEXT_BYTES_MAX);
	handle_add_reader(fs, h);
	return h;
}

/* Restores an open file. It counts against the user's limit on open files, but is never refused:
 * that limit depends on the order of the opens, and each was allowed once. */
static bool handle_restore(struct fs *fs, struct inode *n, const struct opening *o,
			   struct fields *c)
{
	struct handle *h =
		n->kind == INODE_CONTROL ? control_reopen(fs, n, o, c) : file_reopen(fs, n, o, c);

	if (!h)
		return false;
	h->kept.opened_by = o->request;
	if (o->uid && !h->stream)
		budget_count(handles_budget(fs), &h->part, o->uid, HANDLE_COST + h->text.capacity);
	return reader_done(&c->in);
}

/* Restores an open directory and its listing. It opens as uid 0 and charges the user afterwards, so
 * that the limit on open files can't refuse it. */
static bool directory_restore(struct fs *fs, struct inode *n, const struct opening *o,
			      struct fields *c)
{
	struct directory *d = directory_open(fs, n, 0, o->opener);

	/* A list of versions is left to the next READDIR, which checks the caller's rights. */
	if (reader_left(&c->in) && n->kind != INODE_VERSIONS && directory_fill(fs, d) == 0) {
		listing_fields(c, d->listing);
		d->listing->rev = MIN(d->listing->rev, mvcc_revision(fs->mvcc));
	}
	d->uid = o->uid;
	if (o->uid)
		budget_count(handles_budget(fs), &d->part, o->uid, DIRECTORY_COST);
	return !c->in.failed;
}

/* Restores one handle, unless its open was never answered. Returns false for a damaged record. */
static bool slot_restore(struct fs *fs, uint32_t index)
{
	struct opening o = {0};
	struct fields c;
	bool is_dir = kept_get(fs, KEPT_DIRECTORY, index, &c);

	if (!is_dir && !kept_get(fs, KEPT_HANDLE, index, &c))
		return true;
	opening_fields(&c, &o);
	if (kept_is_unanswered(fs, o.request)) {
		kept_closed(fs, index);
		return true;
	}
	struct inode *n = kept_inode_find(fs, o.node);
	if (!n || (uint32_t)o.id != index || o.id >> 32 == 0 || is_dir != (n->type == S_IFDIR) ||
	    (!is_dir && (n->kind == INODE_DIR || n->kind == INODE_VERSIONS)))
		return false;
	handle_id_reserve(fs, o.id);
	return is_dir ? directory_restore(fs, n, &o, &c) : handle_restore(fs, n, &o, &c);
}

/* Flags the files that are open for writing, which may switch to a newer version when reopened. */
static void note_writers(struct fs *fs)
{
	struct opening o = {0};
	struct fields c;

	for (uint32_t i = 0; i < fs->keep->records.counts[KEPT_HANDLE]; i++) {
		if (!kept_get(fs, KEPT_HANDLE, i, &c))
			continue;
		opening_fields(&c, &o);
		struct inode *n = kept_inode_find(fs, o.node);
		if (n && (o.flags & O_ACCMODE) != O_RDONLY)
			n->recorded |= RECORDED_WRITTEN;
	}
}

/* Drops the changes of each handle whose write or close the keeper failed while no daemon ran. */
void kept_handles_refuse(struct fs *fs)
{
	for (struct handle *h = handles_first(fs); h; h = LIST_NEXT(h, link)) {
		/* The keeper stores the id if it failed a mapped page, and otherwise ~id. */
		uint64_t refused = fs->keep->memory->refused[h->id % HANDOVER_IDS];
		if (!h->writes || h->refused || (refused != h->id && refused != ~h->id))
			continue;
		pthread_mutex_lock(&h->inode->file.lock);
		writeback_drop_by_keeper(fs, h, refused == h->id);
		h->inode->recorded |= h->inode->file.version ? RECORDED_STALE : 0;
		pthread_mutex_unlock(&h->inode->file.lock);
	}
}

int kept_handles_restore(struct fs *fs)
{
	const struct shared_table *t = &fs->keep->records;

	note_writers(fs);
	for (uint32_t i = 0; i < MAX(t->counts[KEPT_HANDLE], t->counts[KEPT_DIRECTORY]); i++)
		if (!slot_restore(fs, i))
			return -EBADMSG;
	return 0;
}
