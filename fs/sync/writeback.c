#include "fs/sync/writeback.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/event_thread.h"
#include "fs/cache/mapping.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"
#include "fs/sync/fence.h"
#include "fs/sync/held_save.h"
#include "fs/sync/lock_lease.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

/* How often files are looked at, as a share of publish_idle=. */
#define LOOKS_PER_IDLE 4
/* With publish_idle=0 only that is published again which failed behind a close. */
#define AGAIN_NS INT64_C(1000000000)
/* The idle timer spares a file for so long after it was opened with O_TRUNC. */
#define EMPTIED_NS INT64_C(60000000000)

/* The thread sleeps as long as nothing is pending. */
static void publish_set_timer(struct fs *fs)
{
	if (!atomic_exchange(&fs->publish_timer, true))
		follow_stir(fs->changes);
}

void publish_later(struct fs *fs, struct inode *n)
{
	n->written_ns = clock_mono_ns();
	n->put_off = n->failed = false;
	n->held.changed = true;
	if (n->marked || !file_pending(&n->file))
		return;
	n->marked = true;
	if (inode_mark_changed(&fs->inodes, n) && fs->config.publish_idle_ns)
		publish_set_timer(fs);
}

void publish_note_emptied(struct inode *n, int flags)
{
	if (!(flags & O_APPEND) && !n->emptied_ns)
		n->emptied_ns = clock_mono_ns();
}

bool publish_note_user(struct inode *n, uint32_t uid)
{
	pthread_mutex_lock(&n->file.lock);
	bool first = !n->shared && uid != 0 && uid != n->file.st.st_uid,
	     late = first && n->publishing;
	n->shared = n->shared || (first && !late);
	pthread_mutex_unlock(&n->file.lock);
	return !late;
}

static void unmark(struct fs *fs, struct inode *n)
{
	if (file_pending(&n->file))
		return;
	n->emptied_ns = 0;
	if (!n->publishing)
		holder_end(fs, n, false);
	/* Whoever writes next may need no lock. */
	n->session = 0;
	n->unreported &= n->publishing;
	if (!n->marked)
		return;
	n->marked = false;
	inode_clear_changed(&fs->inodes, n);
}

void publish_give_back(struct fs *fs, uint64_t reservation)
{
	struct request *rq = request_new(fs, NULL);
	struct command c = request_command(rq, COMMAND_RESERVE);

	c.reservation = reservation;
	request_submit(rq, &c, request_error);
}

uint64_t publish_unlink(struct fs *fs, struct inode *n)
{
	uint64_t reservation = n->reservation;

	n->file.unlinked = true;
	n->file.st.st_nlink = 0;
	n->reservation = 0;
	inode_remove(&fs->inodes, n);
	unmark(fs, n);
	return reservation;
}

void publish_give_up(struct fs *fs, struct inode *n, const struct handle *told)
{
	struct file *f = &n->file;

	if (!(n->publishing || file_pending(f)) || handle_others_write(n, told))
		return;
	if (f->attr.mask & SET_PERMISSIONS)
		permission_forget(fs, n);
	/* A close has returned for what is held. It is dropped only if a later call has failed. */
	if (!n->publishing)
		holder_end(fs, n, !told && holder_is_current(n));
	n->held.changed = true;
	file_discard(f);
	/* What is on its way cannot be called back. */
	if (n->publishing) {
		n->abandoned = !n->unreported;
		page_inval(fs, n);
		return;
	}
	n->owed = false;
	if (!f->version && !f->unlinked) {
		uint64_t reservation = publish_unlink(fs, n);
		if (reservation)
			publish_give_back(fs, reservation);
	}
	unmark(fs, n);
	page_inval(fs, n);
}

void publish_discard_deleted(struct fs *fs, struct inode *n)
{
	if (!n->file.unlinked || n->handles || !file_discard_deleted(&n->file))
		return;
	/* The kernel may keep an owner that came with the discarded content. */
	permission_forget(fs, n);
	page_inval(fs, n);
}

void publish_file_closed(struct fs *fs, struct inode *n)
{
	if (!n->executors && n->file.changed_while_run) {
		n->file.changed_while_run = false;
		page_inval(fs, n);
	}
	/* The kernel may keep the inode of a deleted file for long. */
	publish_discard_deleted(fs, n);
}

/* The cluster did not answer in time. */
static bool is_unanswered(int error)
{
	return error == -ETIMEDOUT || error == -EINTR || error == -ESHUTDOWN;
}

static void take_back(struct inode *n, void (*thaw)(struct file *f))
{
	thaw(&n->file);
	/* It is still what was written under that lock. */
	if (n->sent_session)
		n->session = n->sent_session;
}

/* `decided`: it may have taken effect. Then it is not sent again, as that could undo what others
 * did since. */
static void settle_failed(struct fs *fs, struct inode *n, int error, bool decided)
{
	struct file *f = &n->file;

	/* The kernel may have seen attributes that the file is not going to have. */
	if (f->sent_attr.mask & SET_PERMISSIONS) {
		permission_forget(fs, n);
		page_inval_attr(fs, n);
	}
	if (error == -ESTALE) {
		f->unlinked = true;
		f->st.st_nlink = 0;
	} else if (!f->version && (error == -EEXIST || error == -EACCES)) {
		/* The name is another file's, or closed to the creator. No later try may take
		 * it. */
		uint64_t reservation = publish_unlink(fs, n);
		if (reservation)
			publish_give_back(fs, reservation);
		log_warn("a new file of user %u is dropped: another machine has %s", f->st.st_uid,
			 error == -EEXIST ? "taken its name" : "closed the name to this user");
		n->lost = error;
		page_inval_attr(fs, n);
	} else {
		n->failed = !n->owed;
		bool expired = error == -ECANCELED && n->abandoned && f->version;
		if (expired || (decided && (f->version || f->sent.tail.size))) {
			write_buffer_done(&f->sent);
			f->sent_attr = (struct attr_change){0};
			n->sent_session = 0;
			n->lost = expired ? n->lost : error;
			page_inval(fs, n);
		}
	}
	take_back(n, file_thaw);
	/* It was closed meanwhile. */
	publish_discard_deleted(fs, n);
}

/* The file stands for what was committed, which others' changes may be part of. -ESTALE: that is
 * gone already. */
static int settle_published(struct fs *fs, struct inode *n, const struct command_result *result)
{
	struct file *f = &n->file;
	struct record r = {0};
	bool made = !f->version, merged = result->merged || (made && result->attr.version > 1);

	n->published = n->generation;
	n->owed = false;
	if (made) {
		inode_set_ino(&fs->inodes, n, result->attr.ino);
		inode_remove(&fs->inodes, n);
		n->reservation = 0;
		free(n->creator);
		n->creator = NULL;
	}
	if (n->handles && mvcc_get_stored(fs->mvcc, result->attr.stored, &r) != 0) {
		f->unlinked = true;
		return -ESTALE;
	}
	f->loaded = n->handles;
	if (!f->loaded)
		r = result->attr;
	if (merged) {
		inode_set_apart(n, &r);
		permission_forget(fs, n);
	}
	if (merged && f->loaded)
		permission_shown(fs, n, &r);
	else if (!merged && (f->sent_attr.mask & SET_PERMISSIONS || r.mode != f->st.st_mode))
		permission_set_here(fs, n, &r);
	else if (!merged && made && f->loaded)
		permission_shown(fs, n, &r);
	if (merged && f->loaded)
		mapping_save_bases(fs, n, &r, fence_exists(fs, n->ino));
	file_published(f, &r);
	if (merged)
		page_inval(fs, n);
	return 0;
}

static void told_nobody(struct request *rq, int error);

/* Ends a request that has waited for a publication. Changes that a caller was told had timed out
 * must not land much later: their command expires, and the timer does not repeat it. That does not
 * hold if they are mixed with changes whose writer can't be told. */
static void report(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	if (is_unanswered(error) && rq->req && !rq->only_waits && rq->after != told_nobody) {
		pthread_mutex_lock(&n->file.lock);
		if (rq->handle)
			rq->handle->timed_out = error == -ETIMEDOUT;
		if (!n->unreported) {
			n->owed = false;
			n->failed = true;
			if (n->heir)
				store_expire(rq->fs->store, &n->heir->op, rq->arrived_ns);
		}
		pthread_mutex_unlock(&n->file.lock);
	}
	rq->after(rq, error);
}

/* If the cluster does not answer, each would wait for timeout= again: so they fail along. */
static void resume(struct request *waiting, int error)
{
	bool fail = error == -ESHUTDOWN || error == -ETIMEDOUT;

	while (waiting) {
		struct request *next = waiting->queued;
		waiting->queued = NULL;
		if (fail || (waiting->only_waits && !error))
			report(waiting, error);
		else if (waiting->only_waits)
			/* one before it may have tried again */
			publish_await(waiting, waiting->after);
		else
			publish_start(waiting, waiting->after);
		waiting = next;
	}
}

/* Is the directory that a new file is to be in where this mount has it by now? */
static bool has_directory(struct fs *fs, struct inode *n)
{
	char key[INODE_KEY_SIZE];
	uint64_t dir;
	struct record r = {0};
	int size = inode_key(&fs->inodes, n, NULL, key, &dir);
	const char *slash = size > 0 ? memrchr(key, '/', (size_t)size) : NULL;
	const struct span above = {key, slash ? (size_t)(slash - key) : 0};
	bool has = size > 0 && mvcc_get(fs->mvcc, above, 0, &r) == 0 && r.ino == dir;

	record_done(&r);
	return has;
}

/* It holds the inode until the outcome is known. */
static struct request *heir_new(struct request *rq)
{
	struct request *heir = request_new(rq->fs, NULL);

	heir->inode = heir->held = rq->inode;
	heir->uid = rq->uid;
	heir->gid = rq->gid;
	heir->after = request_error;
	inode_hold(&rq->fs->inodes, rq->inode);
	return heir;
}

/* The caller is told that nobody knows. The publication stays under way, and the heir waits for
 * it. */
static void let_go(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct request *waiting = NULL;

	pthread_mutex_lock(&n->file.lock);
	if (n->publishing && n->generation == rq->generation) {
		n->failed = n->failed || (!n->owed && !rq->only_waits);
		waiting = n->waiting;
		n->waiting = NULL;
	}
	pthread_mutex_unlock(&n->file.lock);
	report(rq, error);
	resume(waiting, error);
}

static void send(struct request *rq);

/* Apply needs the groups of a new file's creator. Returns whether they are known now, and were not
 * before. The creator may have ended, and the caller be another process of the same user. */
static bool learn_groups(const struct request *rq, struct inode *n)
{
	if (!n->creator || n->creator->complete)
		return false;
	caller_complete(n->creator, n->creator_thread);
	caller_complete(n->creator, rq->pid);
	return n->creator->complete;
}

/* Should the same changes be sent again at once, in another form? */
static bool is_retried(struct request *rq, int error, bool held)
{
	struct inode *n = rq->inode;

	/* The cluster has no room for holds. */
	if (held && error == -EBUSY)
		rq->holds = false;
	if (error == -ERANGE || (held && error == -EBUSY))
		return true;
	/* The directory was renamed here, or another machine has removed it. */
	if (error == -ESTALE)
		return !n->file.version && has_directory(rq->fs, n);
	return error == -EAGAIN && learn_groups(rq, n);
}

/* The cluster has stored a hold. Returns whether the file is to be published now: its close has
 * timed out, and RELEASE has come since. */
static bool settle_held(struct fs *fs, struct inode *n)
{
	bool released = n->held.number && !n->held.by;

	n->put_off = n->put_off || holder_is_current(n);
	if (!released || !n->abandoned)
		return released;
	/* Sending it again could overwrite a later save. */
	holder_end(fs, n, true);
	publish_give_up(fs, n, NULL);
	return false;
}

static void settle(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	bool unplaced = error == -ESTALE && !n->file.version;

	pthread_mutex_lock(&n->file.lock);
	struct request *spare = n->heir == rq ? NULL : n->heir;
	n->publishing = false;
	n->heir = NULL;
	bool held = n->held.flags & WRITE_HOLD;
	struct request *next = n->held.next;
	holder_settle(fs, n, error);
	if (is_retried(rq, error, held)) {
		take_back(n, held || error == -ERANGE ? file_thaw_held : file_thaw);
		send(rq);
		if (spare)
			request_end(spare);
		return;
	}
	if (unplaced || error == -EAGAIN)
		error = unplaced ? -ENOENT : -EACCES;
	if (held && error)
		n->generation++;
	else if (held)
		take_back(n, file_thaw_held);
	else if (!error)
		error = settle_published(fs, n, &rq->op.result);
	if (error)
		settle_failed(fs, n, error, rq->op.decided);
	struct request *waiting = n->waiting;
	n->waiting = NULL;
	/* Its writers were told before, and may have gone. */
	bool left = !spare || (rq->joined && rq->only_waits);
	if (error && left && !waiting && !n->owed && error != -ESHUTDOWN)
		publish_give_up(fs, n, NULL);
	unmark(fs, n);
	if (next && !error && !n->apart && file_pending(&n->file))
		holder_adopt_next(fs, n, next);
	bool released = held && !error && settle_held(fs, n);
	pthread_mutex_unlock(&n->file.lock);
	if (released)
		publish_behind(fs, n);
	if (rq->joined) {
		rq->queued = waiting;
		waiting = rq;
	} else {
		/* The reply may end the inode; those who wait hold it, so there are none then. */
		report(rq, error == -ESTALE ? 0 : error);
	}
	resume(waiting, error);
	if (spare)
		request_end(spare);
}

static void published(struct request *rq, int error)
{
	if (rq->op.inherited)
		let_go(rq, error);
	else
		settle(rq, error);
}

/* Names the user who created a new file. That user's right to its directory is checked again if
 * another machine has changed the directory since. n->file.lock is held. */
static void fill_creator(struct request *rq, struct command *c)
{
	struct inode *n = rq->inode, *dir = inode_parent(&rq->fs->inodes, n);
	struct rights *rights = &c->rights;

	c->shared = n->shared;
	if (n->creator && dir) {
		const struct permissions now = permission_cached(rq->fs, dir, n->made_ns);
		rights->caller = *n->creator;
		rights->cached[rights->cached_count++] = n->made_in;
		if (now.ino && !permissions_equal(&now, &n->made_in))
			rights->cached[rights->cached_count++] = now;
	}
	inode_put(&rq->fs->inodes, dir);
}

/* Names the user who set attributes. That user's groups counted when the attributes were set. */
static void fill_setter(const struct attr_change *a, struct rights *rights)
{
	rights->caller.uid = a->setter;
	rights->cached[0] = a->cached;
	rights->cached_count = a->cached.ino != 0;
}

/* n->file.lock is held. The frozen layer is this request's alone until published() is called. */
static int fill(struct request *rq, struct command *c, char key[INODE_KEY_SIZE])
{
	struct inode *n = rq->inode;

	if (n->file.version) {
		c->ino = n->ino;
		fill_setter(&n->file.sent_attr, &c->rights);
	} else {
		int size = inode_key(&rq->fs->inodes, n, NULL, key, &c->dir_ino);
		if (size < 0)
			return size;
		c->key = (struct span){key, (size_t)size};
		c->write_flags = WRITE_CREATE | WRITE_NUMBERED;
		c->ino = n->ino;
		c->reservation = n->reservation;
		fill_creator(rq, c);
	}
	if (n->sent_session) {
		c->write_flags |= WRITE_FENCED;
		c->lease = n->sent_session;
	}
	file_command(&n->file, c);
	holder_fill(n, c);
	return 0;
}

/* n->file.lock is held, and given up. */
static void send(struct request *rq)
{
	struct inode *n = rq->inode;
	struct request *heir = heir_new(rq);
	struct command c = request_command(rq, COMMAND_WRITE);
	char key[INODE_KEY_SIZE];
	bool holds = rq->holds && holder_is_possible(rq->fs, n, rq->handle);

	holder_prepare(rq->fs, n, holds ? rq->handle : NULL);
	n->emptied_ns = holds ? n->emptied_ns : 0;
	n->publishing = true;
	n->heir = heir;
	n->put_off = n->abandoned = false;
	rq->generation = n->generation += !holds;
	n->sent_session = n->session;
	n->session = 0;
	file_freeze(&n->file);
	int error = n->held.flags & WRITE_AS_HELD ? 0 : file_admit_sent(&n->file, rq->fs->store);
	if (!error)
		error = fill(rq, &c, key);
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		settle(rq, error);
	else
		request_submit_kept(rq, heir, &c, published);
	free((struct command_range *)c.ranges);
}

/* n->file.lock is held, and a publication is under way. If its callers have given up, rq waits for
 * the outcome in their place, so that its own wait ends in time. */
static void wait_behind(struct request *rq, bool only_waits)
{
	struct inode *n = rq->inode;

	store_hurry(rq->fs->store);
	rq->only_waits = only_waits;
	rq->generation = n->generation;
	rq->joined = true;
	if (request_join(rq, n->heir, published))
		return;
	rq->joined = false;
	rq->queued = n->waiting;
	n->waiting = rq;
}

void publish_await(struct request *rq, request_step *next)
{
	struct inode *n = rq->inode;

	rq->after = next;
	pthread_mutex_lock(&n->file.lock);
	bool waits = n->publishing;
	if (waits)
		wait_behind(rq, true);
	pthread_mutex_unlock(&n->file.lock);
	if (!waits)
		next(rq, 0);
}

void publish_start(struct request *rq, request_step *after)
{
	struct inode *n = rq->inode;

	rq->after = after;
	pthread_mutex_lock(&n->file.lock);
	if (n->publishing) {
		if (rq->holds)
			holder_send_next(rq, published);
		wait_behind(rq, false);
		pthread_mutex_unlock(&n->file.lock);
		return;
	}
	bool pending = file_pending(&n->file);
	bool fenced = pending && n->session && !lock_session_is(rq->fs->lock_session, n->session);
	int error = fenced ? -EIO : 0;
	if (pending && !fenced &&
	    !(rq->holds && holder_is_current(n) && n->held.by == rq->handle)) {
		rq->joined = rq->only_waits = false;
		send(rq);
		return;
	}
	n->failed = n->failed || fenced;
	unmark(rq->fs, n);
	pthread_mutex_unlock(&n->file.lock);
	after(rq, error);
}

void publish_by_handle(struct request *rq, request_step *after)
{
	pthread_mutex_lock(&rq->inode->file.lock);
	bool may = handle_may_publish(rq->handle, rq->pid);
	pthread_mutex_unlock(&rq->inode->file.lock);
	if (may)
		publish_start(rq, after);
	else
		publish_await(rq, after);
}

/* Nobody was told. While the cluster does not answer it is tried again. Any other error would come
 * again: whoever has the file open hears it at the close. */
static void failed_behind(struct fs *fs, struct inode *n, int error)
{
	pthread_mutex_lock(&n->file.lock);
	bool again = is_unanswered(error) && (n->publishing || file_pending(&n->file)),
	     known = n->owed;
	if (again)
		n->written_ns = clock_mono_ns();
	else
		publish_give_up(fs, n, NULL);
	n->owed = again;
	n->failed = n->failed && !again;
	if (!n->writers)
		n->lost = 0;
	pthread_mutex_unlock(&n->file.lock);
	if (again)
		publish_set_timer(fs);
	if (!again || !known)
		log_error("what was written to inode %llu could not be published, and nobody waits "
			  "to hear it: error %d%s",
			  (unsigned long long)n->ino, -error, again ? "; it is tried again" : "");
}

static void told_nobody(struct request *rq, int error)
{
	if (error)
		failed_behind(rq->fs, rq->inode, error);
	rq->then(rq, error);
}

void publish_quietly(struct request *rq, request_step *then)
{
	rq->then = then;
	publish_start(rq, told_nobody);
}

static void publish_in_background(struct fs *fs, struct inode *n, bool deferred)
{
	struct request *rq = request_new(fs, NULL);

	rq->deferred = deferred;
	rq->inode = rq->held = n;
	inode_hold(&fs->inodes, n);
	publish_quietly(rq, request_error);
}

void publish_behind(struct fs *fs, struct inode *n)
{
	publish_in_background(fs, n, false);
}

void publish_deferred(struct fs *fs, struct inode *n)
{
	publish_in_background(fs, n, true);
}

/* A name that was reserved with O_EXCL must be taken before the reservation ends. */
static bool is_being_filled(const struct inode *n, int64_t now_ns)
{
	return n->emptied_ns && !n->owed &&
	       now_ns - n->emptied_ns < (n->reservation ? EMPTIED_NS / 2 : EMPTIED_NS);
}

/* Returns whether a file may be due later. */
static bool publish_idle_files(struct fs *fs, int64_t idle_ns, int64_t now_ns)
{
	int64_t set_ns = fs->config.publish_idle_ns;
	struct inode **changed;
	bool waits = false;

	size_t count = inodes_changed(&fs->inodes, &changed);
	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		bool meant = (set_ns || n->owed) && !n->failed;
		bool due = meant && !n->publishing && now_ns - n->written_ns >= idle_ns &&
			   !is_being_filled(n, now_ns);
		/* What failed and was told of may be written to again, which wakes nobody. */
		waits = waits || meant || set_ns;
		pthread_mutex_unlock(&n->file.lock);
		if (due)
			publish_behind(fs, n);
		inode_put(&fs->inodes, n);
	}
	free(changed);
	return waits;
}

int publish_due(struct fs *fs)
{
	int64_t idle_ns = fs->config.publish_idle_ns ? fs->config.publish_idle_ns : AGAIN_NS,
		now_ns = clock_mono_ns();

	if (fs->publish_timer_ns && now_ns >= fs->publish_timer_ns) {
		fs->publish_timer_ns = 0;
		fs->publish_timer = false;
		if (publish_idle_files(fs, idle_ns, now_ns))
			fs->publish_timer = true;
	}
	if (!fs->publish_timer)
		return -1;
	if (!fs->publish_timer_ns)
		fs->publish_timer_ns = now_ns + idle_ns / LOOKS_PER_IDLE;
	return (int)((fs->publish_timer_ns - now_ns) / 1000000) + 1;
}

void publish_closed(struct fs *fs)
{
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		bool closed = (n->put_off || n->owed) && !n->failed;
		if (!closed && n->reservation)
			publish_give_back(fs, n->reservation);
		pthread_mutex_unlock(&n->file.lock);
		if (closed)
			publish_behind(fs, n);
		inode_put(&fs->inodes, n);
	}
	free(changed);
}
