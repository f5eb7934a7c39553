/* held_save.c: makes close(2) durable without exposing a file that may be incomplete. A close that
 * may not be the last stores the pending changes in the cluster as a hidden "held save", which
 * RELEASE commits ("closed" means after RELEASE). Each such close can add a "part", and a "mark" is
 * a hold without content. A save is "forced" if the cluster commits it because this daemon is
 * unresponsive. held.next is the file's next save, sent before this one has committed. A file's
 * version is 0 while it is new. KEEP records a change for a restarted daemon. */
#include "fs/writeback/held_save.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "fs/cache/page_inval.h"
#include "fs/writeback/internal.h"
#include "fs/writeback/writeback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

/* A close normally waits for the file's previous writeback before it sends the new changes. It need
 * not wait if they replace the whole content with at most this many bytes. A larger save takes so
 * long that the wait hardly counts. */
#define NEXT_BYTES_MAX (64u << 10)
/* The timeout of held_save_await_closed. */
#define AWAIT_NS NS_PER_S

/* --- commands --- */

/* Returns whether the pending changes can be held for `h`. Appends (written.tail) never are. */
static bool held_save_can_hold(const struct inode *n, const struct handle *h)
{
	if (n->file.written.tail.size)
		return false;
	/* Nor are they if another handle has uncommitted writes, because this handle's RELEASE
	 * would commit those writes unfinished. */
	for (const struct handle *other = LIST_FIRST(&n->open.writing); other;
	     other = LIST_NEXT(other, writing))
		if (other != h && other->writes && !writeback_is_committed(n, other->wrote))
			return false;
	return true;
}

bool held_save_is_possible(const struct inode *n, const struct handle *h)
{
	return (!held_save_exists(n) || n->held.by == h) && held_save_can_hold(n, h);
}

/* Returns whether there is data to store, or a new file that was not merely created by `> f`. */
bool held_save_has_content(const struct inode *n)
{
	bool only_empties = (n->creation.flags & (O_TRUNC | O_EXCL)) == O_TRUNC;

	return file_has_data(&n->file) || (!n->file.version && !only_empties);
}

void held_save_note_change(struct inode *n)
{
	n->held.changed = true;
}

/* Advances the mtime and ctime of a new file's directory at close(2), although the file is
 * committed only at RELEASE. Otherwise the directory's times would change after close(2) has
 * returned, and tar would warn about that. */
static void held_save_touch_parent(struct fs *fs, struct inode *n)
{
	struct inode *parent = inode_parent(&fs->inodes, n);

	if (parent && parent->dir.names_ns < n->file.changed_ns) {
		parent->dir.names_ns = n->file.changed_ns;
		page_inval_attr(fs, parent);
	}
	inode_put(&fs->inodes, parent);
}

bool held_save_is_split(const struct inode *n)
{
	const struct handle *h = LIST_FIRST(&n->open.writing);

	while (h && !h->resumes)
		h = LIST_NEXT(h, writing);
	return h && !writeback_is_committed(n, h->wrote);
}

/* If a crash or a pause made the cluster commit the first part of a save, the whole file must be
 * buffered again. Sent alone, the rest could land in the middle of what another machine has saved
 * since. A file that is too large for one save gets a stricter check instead (may_resume). */
static bool needs_rebuffering(const struct inode *n)
{
	const struct write_buffer *w = &n->file.written;

	return held_save_is_split(n) && w->count && w->truncate_to != 0 && !w->tail.size &&
	       file_size(&n->file) <= STORE_SAVE_BYTES_MAX;
}

bool held_save_is_probing(const struct inode *n)
{
	return n->held.probes;
}

void held_save_allow_resend(struct inode *n)
{
	n->held.may_resend = true;
}

/* Returns whether the next command would carry bytes that the cluster has stored before. */
static bool held_save_would_resend(const struct inode *n)
{
	if (held_save_has_parts(n))
		return n->file.changed_from == 0 || needs_rebuffering(n);
	return held_save_is_split(n) && n->file.written.count;
}

void held_save_end_resumed(struct fs *fs, struct inode *n)
{
	for (struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		if (!h->resumes)
			continue;
		h->resumes = false;
		KEEP(fs, handle_changed, fs, h);
	}
}

static void held_save_begin(struct fs *fs, struct inode *n, const struct handle *by,
			    uint64_t number)
{
	ASSERT(!held_save_exists(n));
	held_save_move(n, HELD_STORING);
	n->held.number = number;
	n->held.by = by;
	fs->sync->holds++;
}

/* Prepares a command that stores the first part of a save, or a further one. */
static void held_save_prepare_part(struct fs *fs, struct inode *n, const struct handle *by)
{
	if (held_save_exists(n))
		held_save_move(n, HELD_STORING);
	else
		held_save_begin(fs, n, by, ++fs->sync->hold_numbers);
	ASSERT(n->held.by == by);
	/* After a mere truncation, the cluster only marks the file as being saved, and stores no
	 * content. A crash of this machine then leaves no empty file behind. */
	n->held.only_marks = !held_save_has_parts(n) && !held_save_has_content(n);
	if (!n->file.version)
		held_save_touch_parent(fs, n);
}

/* Prepares the file's next command, which holds the changes for `by`, or with NULL commits them. */
int held_save_prepare(struct fs *fs, struct inode *n, const struct handle *by)
{
	struct held_save *held = &n->held;

	ASSERT(!held_save_is_storing(n) && !held_save_is_committing(n));
	ASSERT(!held->next);
	held->probes = !held->may_resend && held_save_would_resend(n);
	int error = !held->probes && needs_rebuffering(n) ? file_buffer_all(&n->file, fs->mvcc) : 0;
	held->may_resend = false;
	if (by)
		held_save_prepare_part(fs, n, by);
	else if (held_save_is_current(n))
		held_save_move(n,
			       held_save_is_closed(n) ? HELD_COMMITTING_CLOSED : HELD_COMMITTING);
	held->from = held->parts > 0 ? n->file.changed_from : 0; /* Skip stored bytes. */
	held->changed = false;
	n->file.changed_from = UINT64_MAX; /* Nothing has changed since this command. */
	return error;
}

static uint32_t held_save_command_flags(const struct inode *n)
{
	if (held_save_is_storing(n))
		return n->held.only_marks ? WRITE_HOLD | WRITE_MARK : WRITE_HOLD;
	return held_save_is_committing(n) ? WRITE_AS_HELD : 0;
}

void held_save_fill(const struct inode *n, struct command *c)
{
	const struct held_save *held = &n->held;
	struct command_range *ranges = (struct command_range *)c->write.ranges;
	uint32_t flags = held_save_command_flags(n), count = 0;

	if (held->probes) { /* It builds on more parts than any save can have. */
		c->write.flags = (c->write.flags & ~(uint32_t)WRITE_APPEND) | WRITE_NAMES_HOLD;
		c->write.ranges_count = 0;
		c->hold.id.number = held->number ? held->number : UINT64_MAX;
		c->hold.parts = UINT32_MAX;
		return;
	}
	if (!held_save_exists(n))
		return;
	/* command_decode refuses an append that is held, or that builds on held parts. */
	ASSERT(!(c->write.flags & WRITE_APPEND) || flags == 0);
	ASSERT(!(c->write.flags & WRITE_APPEND) || held->from == 0);
	c->write.flags |= WRITE_NAMES_HOLD | flags;
	c->hold.id.number = held->number;
	if (held->from == 0)
		return;
	ASSERT(!held->only_marks);
	c->hold.parts = held->parts; /* The cluster has the bytes before held->from; omit them. */
	for (uint32_t i = 0; i < c->write.ranges_count; i++) {
		const struct command_range r = ranges[i];
		uint64_t skip = held->from > r.offset ? held->from - r.offset : 0;
		if (skip < r.data.size)
			ranges[count++] = (struct command_range){
				r.offset + skip,
				{(const char *)r.data.data + skip, r.data.size - skip}};
	}
	c->write.ranges_count = count;
}

/* Ends the held save on this mount, without telling the cluster. */
static void held_save_forget(struct fs *fs, struct inode *n)
{
	ASSERT(!writeback_in_flight(n));
	ASSERT(fs->sync->holds > 0);
	fs->sync->holds--;
	held_save_move(n, HELD_NONE);
	/* The next save may be on its way already, and `changed` then refers to that save. */
	n->held = (struct held_save){.changed = n->held.changed};
}

/* The forced version is recognized by its size, and by the mtime or ctime of the stored parts. */
bool held_save_was_forced(struct fs *fs, struct inode *n, const struct record *r)
{
	struct held_save *held = &n->held;
	struct record saved = {0};

	if (held->parts == 0 || r->rewritten <= n->file.version)
		return false;
	/* Only the record of its directory can precede the file in the revision of a save. */
	for (uint32_t sub = 0; sub < 2 && saved.ino != n->ino; sub++) {
		record_done(&saved);
		mvcc_get_stored(fs->mvcc, (struct rev){r->rewritten, sub}, &saved);
	}
	bool whole = saved.ino == n->ino && saved.size == r->size;
	if (whole && (saved.mtime_ns == held->mtime_ns || saved.ctime_ns == held->ctime_ns))
		held->forced = r->rewritten;
	record_done(&saved);
	return whole && held->forced == r->rewritten;
}

bool held_save_matches(struct fs *fs, const struct inode *n, const struct record *r)
{
	char bytes[16 << 10];
	uint32_t crc = 0;

	if (!r->size || r->size != n->held.size)
		return false;
	for (uint64_t at = 0; at < r->size; at += sizeof(bytes)) {
		const size_t size = MIN(sizeof(bytes), r->size - at);
		if (mvcc_read(fs->mvcc, r, at, bytes, size) != (ssize_t)size)
			return false;
		crc = crc32c(crc, bytes, size);
	}
	return crc == n->held.crc;
}

/* Updates the CRC for held_save_matches. A part that only adds bytes continues the previous CRC. */
static void held_save_note_content(struct held_save *held, const struct write_buffer *sent)
{
	const uint64_t known = held->from >= held->size ? held->size : 0;

	held->size = sent->count == 1 && sent->ranges[0].offset == 0 ? sent->ranges[0].size : 0;
	if (held->size > known)
		held->crc = crc32c(known ? held->crc : 0,
				   (const char *)sent->ranges[0].data + known, held->size - known);
}

/* Records that the cluster has stored another part. If it replaces the earlier parts, first check
 * whether those were forced, because only their timestamps, overwritten here, can reveal that. */
static void held_save_note_part(struct fs *fs, struct inode *n)
{
	struct held_save *held = &n->held;
	struct record r = {0};

	if (held->parts > 0 && held->from == 0 && file_newest_record(fs->mvcc, n->ino, &r) == 0)
		held_save_was_forced(fs, n, &r);
	record_done(&r);
	held_save_note_content(held, &n->file.sent);
	held->mtime_ns = n->file.sent_written_ns;
	held->ctime_ns = n->file.sent_changed_ns;
	held->parts = held->from > 0 ? held->parts + 1 : 1;
}

/* Gives up the save that held_save_send_next sent early. Its changes are still pending. */
static void held_save_disown_next(struct inode *n)
{
	n->held.next = NULL;
	n->held.changed = true;
	n->file.changed_from = 0; /* The stored parts are those of the previous save. */
}

/* Returns the save to its open or closed state when a command finishes, whatever the outcome. */
static void held_save_command_done(struct inode *n)
{
	if (held_save_is_storing(n) || held_save_is_committing(n))
		held_save_move(n, held_save_is_closed(n) ? HELD_CLOSED : HELD_OPEN);
	n->held.only_marks = n->held.probes = false;
	n->held.next = NULL;
}

static void held_save_stored(struct fs *fs, struct inode *n, uint64_t revision)
{
	if (!n->held.only_marks)
		held_save_note_part(fs, n);
	n->held.revision = revision;
	held_save_command_done(n);
}

static void held_save_committed(struct fs *fs, struct inode *n)
{
	held_save_command_done(n);
	if (held_save_exists(n))
		held_save_forget(fs, n);
	held_save_end_resumed(fs, n);
}

/* Handles a failed command. The next one resends all pending changes, unless this was the commit
 * and the cluster still has the parts (-ERANGE means that it can't use them). */
static void held_save_failed(struct fs *fs, struct inode *n, int error)
{
	bool was_committing = held_save_is_committing(n);

	if (n->held.next)
		held_save_disown_next(n);
	held_save_command_done(n);
	if (was_committing && error != -ERANGE) {
		/* close(2) has already reported success for the save. So the cluster is told to
		 * commit its copy by the id, which works even if this mount can't find the file. */
		held_save_end(fs, n, SAVE_COMMIT);
	} else {
		n->held.changed = true;
		n->file.changed_from = 0;
	}
}

void held_save_settle(struct fs *fs, struct inode *n, int error, uint64_t revision)
{
	if (error)
		held_save_failed(fs, n, error);
	else if (held_save_is_storing(n))
		held_save_stored(fs, n, revision);
	else
		held_save_committed(fs, n);
}

bool held_save_adds_no_data(const struct inode *n)
{
	return held_save_has_parts(n) && n->held.from == UINT64_MAX &&
	       n->file.sent_written_ns == n->held.mtime_ns;
}

void held_save_settle_kept(struct inode *n)
{
	ASSERT(held_save_adds_no_data(n));
	if (n->held.next)
		held_save_disown_next(n);
	if (!held_save_is_committing(n))
		held_save_note_change(n);
	held_save_command_done(n);
}

void held_save_settle_found(struct fs *fs, struct inode *n)
{
	bool replaces = !n->file.version || n->file.sent.truncate_to == 0;
	const struct handle *writer = held_save_is_storing(n) && replaces ? n->held.by : NULL;

	held_save_committed(fs, n);
	for (struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		if (h != writer)
			continue;
		h->resumes = true;
		KEEP(fs, handle_changed, fs, h);
	}
}

struct save_trace held_save_trace(const struct inode *n)
{
	/* An existing file refuses a held save only if its lock is lost. A new file's inode number
	 * is used only by its own save, unless another creator has found its name reserved. */
	const bool is_sure = n->file.version ? !writeback_sent_lease(n) : !n->creation.reservation;

	return (struct save_trace){.after = n->held.revision,
				   .ctime_ns = n->held.ctime_ns,
				   .mtime_ns = n->held.mtime_ns,
				   .hold = n->held.number,
				   .is_published_if_file_exists = is_sure};
}

/* Ends the save here, and returns the command that makes the cluster commit or discard it. */
struct command held_save_take(struct fs *fs, struct inode *n, enum save_ending how)
{
	const struct command c = {.type = COMMAND_HOLD_END,
				  .hold.id.number = n->held.number,
				  .hold.commits = how == SAVE_COMMIT};

	held_save_forget(fs, n);
	return c;
}

void held_save_end(struct fs *fs, struct inode *n, enum save_ending how)
{
	if (!held_save_exists(n))
		return;
	const struct command c = held_save_take(fs, n, how);
	request_submit(request_new(fs, NULL), &c, request_reply);
}

/* Makes the cluster discard the part in flight, whose rest was dropped. It can't wait for the
 * outcome, which this node may learn late. The command can overtake the part, so
 * writeback_drop_copied repeats it. */
void held_save_cut_short(struct fs *fs, struct inode *n)
{
	const struct command drop = {.type = COMMAND_HOLD_END, .hold.id.number = n->held.number};

	if (!held_save_is_storing(n))
		return;
	n->held.cut_short = true;
	request_submit(request_new(fs, NULL), &drop, request_reply);
}

/* Call this at RELEASE. Returns whether `h` began the file's held save, which is now closed. */
bool held_save_release(struct inode *n, const struct handle *h)
{
	enum held_state state = n->held.state;

	if (n->held.next && n->held.next->handle == h)
		held_save_disown_next(n);
	if (n->held.by != h)
		return false;
	n->held.by = NULL;
	held_save_move(n, state == HELD_STORING      ? HELD_STORING_CLOSED
			  : state == HELD_COMMITTING ? HELD_COMMITTING_CLOSED
						     : HELD_CLOSED);
	return true;
}

/* --- one file that is saved repeatedly, as by a shell loop --- */

/* Returns whether `h` was opened just after the previous RELEASE, whose time it then updates. */
bool held_save_detect_loop(struct fs *fs, const struct handle *h)
{
	return h->opened_ns - atomic_exchange(&fs->sync->released_ns, clock_mono_ns()) <
	       STORE_DEFER_NS;
}

bool held_save_admits_next(const struct inode *n)
{
	return n->held.state == HELD_COMMITTING_CLOSED && n->file.version;
}

/* Completes a hold that held_save_send_next sent early. If it has not become the file's command in
 * flight (held_save_adopt_next), the cluster is told to drop it. */
static void held_save_next_done(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	const struct command drop = {.type = COMMAND_HOLD_END,
				     .hold.id.number = rq->job.hold_number};

	pthread_mutex_lock(&n->file.lock);
	bool adopted = writeback_uses_request(n, rq);
	if (n->held.next == rq)
		held_save_disown_next(n);
	pthread_mutex_unlock(&n->file.lock);
	if (adopted)
		request_resume(rq, error);
	else
		request_submit(rq, &drop, request_reply);
}

/* Only a save that replaces all content is sent before the previous writeback has ended. Its
 * command does not depend on the version that the previous writeback creates. */
void held_save_send_next(struct request *rq, request_step *done)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	struct file frozen = n->file; /* A copy, as the real `sent` buffer is still in use. */
	const struct write_buffer *w = &n->file.written;
	bool replaces = w->truncate_to == 0 && w->bytes > 0 && w->bytes <= NEXT_BYTES_MAX;

	if (!held_save_admits_next(n) || n->held.next || !replaces || frozen.attr.mask ||
	    writeback_lease(n) || !held_save_can_hold(n, rq->handle))
		return;
	struct request *next = n->held.next = request_for_inode(fs, n);
	struct command c = request_command(rq, COMMAND_WRITE);
	next->handle = rq->handle;
	request_push(next, request_reply);
	request_push(next, done);
	file_freeze(&frozen);
	file_command(&frozen, &c);
	c.ino = n->ino;
	c.write.base = c.write.base_size = 0; /* Depend on no earlier version. */
	c.write.flags |= WRITE_NAMES_HOLD | WRITE_HOLD;
	c.hold.id.number = next->job.hold_number = ++fs->sync->hold_numbers;
	n->held.changed = false;
	n->file.changed_from = UINT64_MAX;
	KEEP(fs, file_sent, fs, n, &c);
	request_submit(next, &c, held_save_next_done);
	free((struct command_range *)c.write.ranges);
}

void held_save_adopt_next(struct fs *fs, struct inode *n, struct request *next)
{
	held_save_begin(fs, n, next->handle, next->job.hold_number);
	writeback_begin_sending(fs, n, next);
}

/* --- waiting until the held saves of closed files are committed --- */

/* Returns whether any closed file has a held save that is not committed yet. */
static bool held_save_has_closed(struct fs *fs)
{
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);
	bool closed = false;

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		closed = closed || held_save_is_closed(n);
		pthread_mutex_unlock(&n->file.lock);
		inode_put(&fs->inodes, n);
	}
	free(changed);
	return closed;
}

/* Returns whether another inode of the same file has a closed held save, which `n` can't show. */
bool held_save_is_hidden_from(struct fs *fs, const struct inode *n)
{
	struct inode **found = NULL;
	size_t count = held_save_any(fs) ? inodes_of(&fs->inodes, n->ino, &found) : 0;
	bool hidden = false;

	for (size_t i = 0; i < count; i++) {
		struct inode *other = found[i];
		pthread_mutex_lock(&other->file.lock);
		hidden = hidden || (other != n && held_save_is_closed(other));
		pthread_mutex_unlock(&other->file.lock);
		inode_put(&fs->inodes, other);
	}
	free(found);
	return hidden;
}

/* Ends the wait of held_save_await_closed, which succeeds even after a timeout. */
static void held_save_awaited(struct request *rq, int error)
{
	(void)error;
	rq->wait.for_all_saves = false;
	pthread_mutex_lock(&rq->wait.lock);
	rq->wait.interrupt_at_ns = 0;
	pthread_mutex_unlock(&rq->wait.lock);
	request_resume(rq, 0);
}

/* Calls `next` once the saves of files closed on this mount are visible, or after AWAIT_NS. */
void held_save_await_closed(struct request *rq, request_step *next)
{
	struct fs *fs = rq->fs;

	if (!fs->sync->holds || store_cut_off(fs->store) || rq->pid == fs->replay_tid ||
	    !held_save_has_closed(fs)) {
		next(rq, 0);
		return;
	}
	request_push(rq, next);
	rq->wait.for_all_saves = true; /* The barrier below then waits for them. */
	rq->wait.interrupt_at_ns = clock_mono_ns() + AWAIT_NS;
	store_hurry(fs->store);
	request_barrier(rq, held_save_awaited);
}

/* --- telling the cluster which held files are still open --- */

/* Returns the id of the file's held save, or 0 if it has none or its handle is released. */
static uint64_t held_save_id_if_open(struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	uint64_t number = n->held.by ? n->held.number : 0;
	pthread_mutex_unlock(&n->file.lock);
	return number;
}

/* Gets the kernel's answer to held_save_send_marker, and tells the store which saves are open. */
void held_save_marker_arrived(fuse_req_t req, void *cookie, fuse_ino_t ino, off_t offset,
			      struct fuse_bufvec *data)
{
	struct fs *fs = cookie;
	struct inode **changed;
	uint64_t open[STORE_HOLDS_MAX];
	size_t count = inodes_changed(&fs->inodes, &changed), found = 0;

	(void)ino;
	(void)offset;
	(void)data;
	for (size_t i = 0; i < count; i++) {
		if (found < STORE_HOLDS_MAX && (open[found] = held_save_id_if_open(changed[i])))
			found++;
		inode_put(&fs->inodes, changed[i]);
	}
	free(changed);
	fs->sync->markers--;
	store_answer_holds(fs->store, open, found);
	fuse_reply_none(req);
}

/* Finds out which held files are still open, using FUSE_NOTIFY_RETRIEVE as a marker. The kernel
 * queues RELEASE before the last close(2) returns, and its answer to the marker behind that. So
 * when the answer arrives, the daemon has seen all earlier closes, however busy the queue is. */
static void held_save_send_marker(void *ctx)
{
	struct fs *fs = ctx;
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);
	bool asked = false;

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		if (!asked && held_save_id_if_open(n)) {
			fs->sync->markers++;
			asked = fuse_lowlevel_notify_retrieve(fs->session, inode_id(&fs->inodes, n),
							      0, 0, fs) == 0;
			fs->sync->markers -= !asked;
		}
		inode_put(&fs->inodes, n);
	}
	free(changed);
	if (!asked)
		store_answer_holds(fs->store, NULL, 0);
}

void held_save_start(struct fs *fs)
{
	store_on_hold_question(fs->store, held_save_send_marker, fs);
}

void held_save_stop(struct fs *fs)
{
	store_on_hold_question(fs->store, NULL, NULL);
}

bool held_save_any(const struct fs *fs)
{
	return fs->sync->holds > 0;
}

const atomic_uint *held_save_counter(const struct fs *fs)
{
	return &fs->sync->holds;
}

bool held_save_awaits_marker(const struct fs *fs)
{
	return fs->sync->markers > 0;
}

bool held_save_is_withdrawing(const struct fs *fs)
{
	return fs->sync->withdraws;
}

void held_save_set_withdrawing(struct fs *fs, bool withdraws)
{
	fs->sync->withdraws = withdraws;
}
