/* file.c: overlays a stored file version with local changes, and turns them into a command. Changes
 * collect in the buffer `written`. A writeback "freezes" them into `sent`, and "thaws" them back if
 * it fails or only stores a hidden copy (a held save). Version 0 means a new file that is not in
 * the store yet, and "privileges" are the set-user-ID and set-group-ID bits. `writer` is a non-root
 * user who changed the content, and `outsider` says that such a user is not in the file's group.
 * `lost_size` is nonzero if written bytes were dropped while the file was open. */
#include "fs/inode/file.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "store/command/acl.h"
#include "store/mvcc/cost.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* The path of a new file is taken to be this long, to estimate the space for its record. */
#define NEW_KEY_BYTES 256u
#define PAGE_BYTES_MIN 4096u

/* Returns the revision of the key's last change, or a later one if a mirror has refetched it. */
uint64_t file_version_of(const struct record *r)
{
	bool refetched = !S_ISDIR(r->mode) && r->stored.main > r->modified.main;

	return refetched ? r->stored.main : r->modified.main;
}

void file_init(struct file *f, const struct record *r, uint64_t rev)
{
	pthread_mutex_init(&f->lock, NULL);
	write_buffer_init(&f->sent);
	write_buffer_init(&f->written);
	f->version = file_version_of(r);
	f->stored = r->stored;
	attr_from_record(r, rev, &f->st);
	f->changed_ns = r->ctime_ns;
	if (!f->version)
		writer_raw(&f->inherited, r->xattrs.data, r->xattrs.size);
}

/* Updates the file's charge against the dirty data budget. Call it after each buffer change. */
static void charge_dirty_bytes(struct file *f)
{
	if (f->dirty_budget)
		budget_count(f->dirty_budget, &f->part, f->part.uid,
			     write_buffer_cost(&f->sent) + write_buffer_cost(&f->written) +
				     f->journal_bytes);
}

void file_charge_journal(struct file *f, uint64_t bytes)
{
	if (bytes == f->journal_bytes)
		return;
	f->journal_bytes = bytes;
	charge_dirty_bytes(f);
}

static void notify_observer(struct file *f, const struct file_edit *edit)
{
	if (f->observer && f->observer->edited)
		f->observer->edited(f->observer->ctx, f, edit);
}

void file_done(struct file *f)
{
	record_done(&f->record);
	writer_free(&f->inherited);
	write_buffer_done(&f->sent);
	write_buffer_done(&f->written);
	f->journal_bytes = 0;
	charge_dirty_bytes(f);
	pthread_mutex_destroy(&f->lock);
}

/* Reads the record at `stored`. Returns -ESTALE if it was compacted. */
static int get_stored(struct mvcc *m, struct rev stored, struct record *out)
{
	int error = mvcc_get_stored(m, stored, out);

	return error == -ENODATA ? -ESTALE : error;
}

/* Builds a record for a file that is not in the store yet. The caller holds f->lock. */
static void record_of_new_file(const struct file *f, struct record *out)
{
	struct writer xattrs = {0};

	writer_raw(&xattrs, f->inherited.data, f->inherited.size);
	*out = (struct record){.mode = f->st.st_mode,
			       .uid = f->st.st_uid,
			       .gid = f->st.st_gid,
			       .xattrs = {xattrs.data, xattrs.size},
			       .memory = xattrs.data};
}

int file_record(struct file *f, struct mvcc *m, struct record *out)
{
	pthread_mutex_lock(&f->lock);
	bool is_new = !f->version;
	struct rev stored = f->stored;
	if (is_new)
		record_of_new_file(f, out);
	pthread_mutex_unlock(&f->lock);
	return is_new ? 0 : get_stored(m, stored, out);
}

/* An open file needs only its access ACL, so other large xattrs are dropped to save memory. */
void file_keep_record(struct file *f, const struct record *r)
{
	const struct span name = {ACL_ACCESS, strlen(ACL_ACCESS)}, acl = acl_access(r->xattrs);
	struct writer kept = {0};

	record_done(&f->record);
	f->record = *r;
	f->loaded = true;
	if (r->xattrs.size <= ACL_BYTES_MAX)
		return;
	writer_raw(&kept, r->key.data, r->key.size);
	writer_raw(&kept, r->data.data, r->data.size);
	size_t xattrs_at = kept.size;
	if (acl.size)
		xattrs_add(&kept, name, acl);
	uint8_t *memory = xrealloc(kept.data, kept.size + 1);
	free(f->record.memory);
	f->record.memory = memory;
	f->record.key.data = memory;
	f->record.data.data = memory + f->record.key.size;
	f->record.xattrs = (struct span){memory + xattrs_at, kept.size - xattrs_at};
}

int file_load_record(struct file *f, struct mvcc *m)
{
	struct record r = {0};

	if (f->loaded || !f->version)
		return 0;
	int error = get_stored(m, f->stored, &r);
	if (error)
		return error;
	file_keep_record(f, &r);
	return 0;
}

void file_hold_for(struct file *f, uint32_t uid)
{
	if (uid == f->holder)
		return;
	f->holder = uid;
	record_pin_for(&f->record, uid);
}

void file_unload(struct file *f)
{
	f->holder = 0;
	record_done(&f->record);
	f->loaded = false;
}

/* Returns the size after the writeback in flight, to which the buffer `written` applies. */
static uint64_t size_with_sent(const struct file *f)
{
	return write_buffer_size(&f->sent, (uint64_t)f->st.st_size);
}

uint64_t file_size(const struct file *f)
{
	return write_buffer_size(&f->written, size_with_sent(f));
}

static bool is_changed(const struct file *f)
{
	return f->attr.mask || f->sent_attr.mask || !write_buffer_empty(&f->sent) ||
	       !write_buffer_empty(&f->written);
}

/* Shows the stored attributes as they will be once the local changes are committed. */
void file_stat(const struct file *f, struct stat *st)
{
	*st = f->st;
	if (f->changed_while_run)
		st->st_mode = mode_without_privileges(st->st_mode);
	st->st_size = (off_t)MAX(file_size(f), f->lost_size);
	if (!is_changed(f))
		return;
	st->st_ctim = attr_time(f->changed_ns);
	if (!write_buffer_empty(&f->sent) || !write_buffer_empty(&f->written))
		st->st_mtim = attr_time(f->written_ns);
	if (f->writer || f->sent_writer)
		st->st_mode = mode_without_privileges(st->st_mode);
	if (f->outsider)
		st->st_mode &= ~(mode_t)S_ISGID;
	attr_change_show(&f->sent_attr, st);
	attr_change_show(&f->attr, st);
	st->st_blocks = (blkcnt_t)((st->st_size + 511) / 512);
}

bool file_pending(const struct file *f)
{
	return !f->unlinked && (!f->version || f->attr.mask ||
				write_buffer_pending(&f->written, size_with_sent(f)));
}

/* Returns whether the file has pending changes other than those of O_CREAT or O_TRUNC. */
bool file_has_data(const struct file *f)
{
	return !f->unlinked &&
	       (f->attr.mask & ~(uint32_t)SET_MTIME || f->written.bytes || f->written.extend_to);
}

bool file_truncates_stored(const struct file *f)
{
	return f->written.truncate_to < size_with_sent(f);
}

static bool buffer_overwrites(const struct write_buffer *b, uint64_t size)
{
	return b->truncate_to < size || (b->count > 0 && b->ranges[0].offset < size);
}

bool file_overwrites(const struct file *f)
{
	uint64_t size = (uint64_t)f->st.st_size;

	return buffer_overwrites(&f->sent, size) || buffer_overwrites(&f->written, size);
}

/* Returns the cost of the file's records (mvcc/cost.h), if it had this size. */
static uint64_t records_cost(const struct file *f, uint64_t size)
{
	const struct record r = {.data.size = size <= MVCC_INLINE_MAX ? size : 0,
				 .xattrs.size =
					 f->loaded ? f->record.xattrs.size : f->inherited.size};
	const uint64_t name = cost_of_name(&r, f->loaded ? f->record.key.size : NEW_KEY_BYTES);

	return MAX(f->st.st_nlink, 1) * MAX(name, MVCC_KEY_COST);
}

/* Like records_cost, but includes the blocks of a file that is too large for its record. */
static uint64_t live_cost(const struct file *f, uint64_t size)
{
	return records_cost(f, size) + (size > MVCC_INLINE_MAX ? cost_of_blocks(size) : 0);
}

/* Estimates the space that a writeback needs after writing `bytes` more, at this file size. */
static struct store_save describe_save(const struct file *f, uint32_t uid, uint64_t size,
				       uint64_t bytes)
{
	const uint64_t before = f->version ? live_cost(f, (uint64_t)f->st.st_size) : 0;
	/* The blocks at both ends of the changed bytes are stored whole. */
	const uint64_t changed = f->written.bytes + bytes + 2 * MVCC_BLOCK_BYTES;

	return (struct store_save){
		.uid = uid,
		.is_new = !f->version,
		.bytes = bytes > 0 && !f->unlinked ? MIN(f->written.bytes + bytes, size) : 0,
		.cost = MIN(live_cost(f, size), records_cost(f, size) + cost_of_blocks(changed)),
		.growth = (int64_t)(live_cost(f, size) - before)};
}

/* Returns whether one command could still carry all changes after writing `bytes` more, up to the
 * offset `end`. Those in flight count too, because they return if their writeback fails. */
static bool fits_one_save(const struct file *f, uint64_t end, uint64_t bytes)
{
	return f->unlinked || MAX(end, file_size(f)) <= STORE_SAVE_BYTES_MAX ||
	       f->sent.bytes + f->written.bytes + bytes <= STORE_SAVE_BYTES_MAX;
}

/* Returns 0, and charges `uid`, if that user may write `bytes` bytes that result in this `size`. */
int file_admit(struct file *f, struct store *s, uint32_t uid, uint64_t size, uint64_t bytes)
{
	int error = store_writable(s);

	/* -ETIMEDOUT (a stalled cluster) fails open(2). An open log keeps its lines for later. */
	if (error == -ETIMEDOUT)
		error = 0;
	if (error)
		return error;
	if (size > MIN(store_settings(s)->max_file, STORE_FILE_BYTES_MAX) ||
	    !fits_one_save(f, size, bytes))
		return -EFBIG;
	if (!budget_allows(f->dirty_budget, uid, bytes))
		return -ENOSPC;
	/* A truncation that makes the file shorter always fits. */
	if (bytes > 0 || size > file_size(f)) {
		const struct store_save save =
			describe_save(f, uid, MAX(size, file_size(f)), bytes);
		error = store_admit_save(s, &save);
	}
	if (!error)
		budget_count(f->dirty_budget, &f->part, uid, f->part.bytes);
	return error;
}

/* Checks the growth again at writeback, because file_admit ignores other open files, with which the
 * writer (part.uid) could exceed a user's share of the quota. Root has no such share. */
int file_admit_sent(const struct file *f, struct store *s)
{
	uint64_t size = size_with_sent(f), stored = (uint64_t)f->st.st_size;

	return f->part.uid != 0 && size > stored ? store_admit(s, size - stored, f->part.uid) : 0;
}

ssize_t file_read_at(const struct file *f, struct mvcc *m, uint64_t offset, void *buffer,
		     size_t size)
{
	uint64_t end = file_size(f), stored_size = (uint64_t)f->st.st_size;

	if (f->lost_size)
		return -EIO;
	if (offset >= end)
		return 0;
	if (size > end - offset)
		size = (size_t)(end - offset);
	/* An open file's version can be lost in a daemon restart (ext/keep_mount). */
	if (!f->version && offset < stored_size)
		return -ESTALE;
	if (f->loaded && offset < stored_size) {
		size_t wanted = stored_size - offset < size ? (size_t)(stored_size - offset) : size;
		ssize_t got = mvcc_read(m, &f->record, offset, buffer, wanted);
		if (got < 0)
			return got;
	}
	write_buffer_overlay(&f->sent, stored_size, offset, buffer, size);
	write_buffer_overlay(&f->written, size_with_sent(f), offset, buffer, size);
	return (ssize_t)size;
}

/* Records a content change by `uid`. It cancels a pending mtime, and set-ID bits unless by root. */
static void note_content_change(struct file *f, uint32_t uid)
{
	f->attr.mask &= ~(uint32_t)SET_MTIME;
	f->written_ns = f->changed_ns = clock_wall_ns();
	if (!uid)
		return;
	f->writer = uid;
	f->attr.mode = mode_without_privileges(f->attr.mode);
}

/* Returns whether the two buffers still fit into one after another write or truncation. They are
 * merged if the writeback of `sent` is held or fails, and it is then too late to refuse a write. */
static bool buffers_can_merge(const struct file *f)
{
	/* The change can add its own range, and the O_APPEND data of each buffer can become one. */
	const uint32_t new_ranges = 3;

	return write_buffer_empty(&f->sent) ||
	       f->sent.count + f->written.count + new_ranges < COMMAND_RANGES_MAX;
}

/* Buffers a write by `uid` at the offset *at. With AT_END, *at instead receives the offset. */
int file_write_at(struct file *f, const void *data, size_t size, uint64_t *at,
		  enum write_position position, uint32_t uid)
{
	const bool append = position == AT_END;
	uint64_t before = file_size(f);

	f->mid_write = (*at + size) % PAGE_BYTES_MIN == 0; /* More of this write(2) may follow. */
	if (append) {
		*at = before;
		write_buffer_append(&f->written, data, size);
		f->lost_size += f->lost_size ? size : 0;
	} else {
		if (!buffers_can_merge(f))
			return -EFBIG;
		int error = write_buffer_write(&f->written, size_with_sent(f), *at, data, size);
		if (error)
			return error;
	}
	ASSERT(size == 0 || file_size(f) >= *at + size);
	notify_observer(
		f, &(struct file_edit){
			   append ? FILE_EDIT_APPEND : FILE_EDIT_WRITE, before, *at, {data, size}});
	if (append || *at < f->changed_from) /* A held save must resend from here. */
		f->changed_from = append ? 0 : *at;
	charge_dirty_bytes(f);
	note_content_change(f, uid);
	return 0;
}

int file_truncate(struct file *f, uint64_t size, uint32_t uid)
{
	const struct file_edit edit = {FILE_EDIT_TRUNCATE, file_size(f), size, {0}};

	if (!buffers_can_merge(f))
		return -EFBIG;
	int error = write_buffer_truncate(&f->written, size_with_sent(f), size);
	if (error)
		return error;
	notify_observer(f, &edit);
	charge_dirty_bytes(f);
	/* An emptied file has no bytes of earlier writers, so their quota is not charged. The
	 * writer of a set-ID file stays recorded, because that write must clear the bits. */
	if (size == 0 && f->st.st_mode == mode_without_privileges(f->st.st_mode))
		f->writer = 0;
	note_content_change(f, uid);
	f->changed_from = 0;
	f->cut_overtaken = false; /* This truncation is newer than any remote save. */
	f->lost_size = f->lost_size ? size : 0;
	/* A truncation updates the mtime even if the size stays the same. */
	if (!write_buffer_pending(&f->written, size_with_sent(f))) {
		f->attr.mask |= SET_MTIME;
		f->attr.mtime_ns = f->written_ns;
	}
	return 0;
}

/* Copies all content into `written`, so that the next writeback replaces the whole file. */
int file_buffer_all(struct file *f, struct mvcc *m)
{
	const uint64_t size = file_size(f), stored = (uint64_t)f->st.st_size;
	void *bytes = xmalloc(size + 1);

	ASSERT(write_buffer_empty(&f->sent));
	bool whole = (f->loaded || !stored) && file_read_at(f, m, 0, bytes, size) == (ssize_t)size;
	if (whole) {
		write_buffer_done(&f->written);
		int error = write_buffer_truncate(&f->written, stored, 0) ||
			    write_buffer_write(&f->written, stored, 0, bytes, size);
		ASSERT(!error);
		notify_observer(f, &(struct file_edit){FILE_EDIT_TRUNCATE, size, 0, {0}});
		notify_observer(f, &(struct file_edit){FILE_EDIT_WRITE, 0, 0, {bytes, size}});
		f->changed_from = 0;
		charge_dirty_bytes(f);
	}
	free(bytes);
	return whole ? 0 : -EIO;
}

void file_drop_setgid(struct file *f)
{
	f->outsider = true;
	f->attr.mode &= ~(uint32_t)S_ISGID;
}

void file_set_attr(struct file *f, const struct attr_change *a)
{
	struct attr_change now = *a;

	f->changed_ns = clock_wall_ns();
	attr_change_resolve(&now, f->changed_ns);
	attr_change_merge(&f->attr, &now);
}

/* Adjusts the pending attributes so that they won't undo `a`, which is sent as its own command. */
void file_override_attr(struct file *f, const struct attr_change *a)
{
	uint32_t pending = f->attr.mask, setter = f->attr.setter;

	if (!is_changed(f))
		return;
	file_set_attr(f, a);
	f->attr.setter = setter;
	/* A chmod or chown that is sent as its own command is removed from the file's pending
	 * attributes. If the state machine refuses that command, a later writeback must not make
	 * the same change with another user's rights. */
	pending &= ~(a->mask & SET_PERMISSIONS);
	/* A user's uncommitted chmod is dropped when the file is given to a different user. */
	if (a->mask & SET_UID && setter && a->uid != setter)
		pending &= ~(uint32_t)SET_MODE;
	/* Writing back the pending content would overwrite an mtime set meanwhile, as by utimes(2).
	 * So that mtime also stays pending, and is sent again with the content. */
	if (!write_buffer_empty(&f->written))
		pending |= SET_MTIME;
	f->attr.mask &= pending;
}

void file_keep_ctime(struct file *f, int64_t ctime_ns)
{
	pthread_mutex_lock(&f->lock);
	if (is_changed(f) && f->changed_ns <= ctime_ns)
		f->changed_ns = ctime_ns + 1;
	pthread_mutex_unlock(&f->lock);
}

void file_freeze(struct file *f)
{
	f->sent = f->written;
	f->sent_attr = f->attr;
	f->sent_writer = f->writer;
	f->sent_changed_ns = f->changed_ns;
	f->sent_written_ns = f->written_ns ? f->written_ns : attr_time_ns(f->st.st_mtim);
	write_buffer_init(&f->written);
	f->attr = (struct attr_change){0};
	f->writer = 0;
}

/* Sets the mode of a new set-ID file explicitly, to the mode that stat(2) has shown. Otherwise the
 * store would assume that the owner wrote the content, and could get the set-ID bits wrong. */
static void pin_set_id_mode(const struct file *f, struct attr_change *attr)
{
	struct stat st = f->st;

	if (f->version || st.st_mode == mode_without_privileges(st.st_mode))
		return;
	if (f->sent_writer)
		st.st_mode = mode_without_privileges(st.st_mode);
	if (f->outsider)
		st.st_mode &= ~(mode_t)S_ISGID;
	attr_change_show(&f->sent_attr, &st);
	attr->mode = st.st_mode & 07777;
	attr->mask |= SET_MODE;
}

/* Returns whether the writeback in flight (`sent`) only truncates a file that was already empty.
 * The command omits such a truncation, so that it can't erase later writes of other nodes. A set-ID
 * file in the store still needs the truncation, which clears those bits. */
static bool truncates_empty_file(const struct file *f)
{
	const struct write_buffer *sent = &f->sent;
	bool empty = f->st.st_size == 0 && sent->count == 0 && !sent->tail.size && !sent->extend_to;
	bool clears = f->outsider || f->st.st_mode != mode_without_privileges(f->st.st_mode);

	return empty && (!f->version || !clears);
}

/* Fills `c` from the buffer `sent`, into which its ranges point. The caller frees the array. */
void file_command(const struct file *f, struct command *c)
{
	const struct write_buffer *sent = &f->sent;
	struct command_range *ranges = xcalloc(sent->count + 1, sizeof(*ranges));

	for (uint32_t i = 0; i < sent->count; i++)
		ranges[i] = (struct command_range){sent->ranges[i].offset,
						   {sent->ranges[i].data, sent->ranges[i].size}};
	c->write.ranges = ranges;
	c->write.ranges_count = sent->count;
	if (sent->tail.size) {
		ranges[c->write.ranges_count++].data =
			(struct span){sent->tail.data, sent->tail.size};
		c->write.flags |= WRITE_APPEND;
	}
	ASSERT(c->write.ranges_count <= COMMAND_RANGES_MAX);
	c->write.truncate_to = sent->truncate_to;
	c->write.extend_to = sent->extend_to;
	/* The cluster discards a truncation without data if the file was saved after `base`. If
	 * another machine has saved it already, revision 1 (before any save) forces that. */
	bool saved_elsewhere =
		f->cut_overtaken && sent->truncate_to != COMMAND_NO_TRUNCATE && !sent->bytes;
	c->write.base = saved_elsewhere ? 1 : f->version;
	c->write.base_size = (uint64_t)f->st.st_size;
	c->write.changed_ns = f->changed_ns;
	c->checks.outsider = f->outsider;
	if (truncates_empty_file(f))
		c->write.truncate_to = COMMAND_NO_TRUNCATE;
	if (!f->version) {
		c->uid = f->st.st_uid;
		c->gid = f->st.st_gid;
		c->mode = f->st.st_mode;
		c->write.acl = acl_access(span_of_writer(&f->inherited));
		/* For a new file, c->uid is the owner. So the writer's uid goes into c->author. */
		c->author.known = f->sent_writer != 0;
		c->author.uid = f->sent_writer;
	} else {
		/* c->uid pays the quota: the user who changed the content, even if another user's
		 * call started the writeback. A user who only set attributes does not pay for
		 * root's content, but is still named as the author. */
		uint32_t setter = f->sent_attr.mask ? f->sent_attr.setter : 0;
		c->author.known = true;
		c->author.uid = f->sent_writer ? f->sent_writer : setter;
		c->uid = write_buffer_empty(sent) ? c->author.uid : f->sent_writer;
	}
	/* Keep the times that stat(2) has shown: those of the last write, not of the commit. */
	struct attr_change attr = f->sent_attr;
	struct attr_change own = {.atime_ns = attr_time_ns(f->st.st_atim),
				  .mtime_ns = f->sent_written_ns};
	own.mask = (f->version ? 0 : SET_ATIME) |
		   (f->version && write_buffer_empty(sent) ? 0 : SET_MTIME);
	own.mask &= ~attr.mask;
	attr_change_merge(&attr, &own);
	pin_set_id_mode(f, &attr);
	attr_change_command(&attr, c);
}

/* Merges `sent` back under the later changes in `written`, which take precedence. */
void file_thaw_held(struct file *f)
{
	struct attr_change attr = f->sent_attr;

	int error = write_buffer_merge(&f->sent, (uint64_t)f->st.st_size, &f->written);
	ASSERT(error == 0);
	f->written = f->sent;
	write_buffer_init(&f->sent);
	charge_dirty_bytes(f);
	if (f->writer)
		attr.mode = mode_without_privileges(attr.mode);
	attr_change_merge(&attr, &f->attr);
	f->attr = attr;
	f->sent_attr = (struct attr_change){0};
	f->writer = f->writer ? f->writer : f->sent_writer;
	f->sent_writer = 0;
}

void file_thaw(struct file *f)
{
	/* The failed writeback may have carried a chown or chmod, whose caller has received the
	 * error. A retry of the writeback must not apply that change. */
	if (f->version)
		f->sent_attr.mask &= ~(uint32_t)SET_PERMISSIONS;
	file_thaw_held(f);
}

void file_discard(struct file *f)
{
	f->changed_from = 0;
	write_buffer_done(&f->written);
	charge_dirty_bytes(f);
	f->attr = (struct attr_change){0};
	f->writer = 0;
	f->outsider = f->outsider && f->sent_writer;
}

void file_discard_sent(struct file *f)
{
	write_buffer_done(&f->sent);
	charge_dirty_bytes(f);
	f->sent_attr = (struct attr_change){0};
}

void file_switch_to(struct file *f, struct record *r)
{
	/* A stored file may show an alias. A new one may have been merged into another file. */
	const uint64_t shown_ino = f->version ? f->st.st_ino : r->ino;

	f->version = file_version_of(r);
	f->stored = r->stored;
	attr_from_record(r, 0, &f->st);
	f->st.st_ino = shown_ino;
	writer_free(&f->inherited);
	record_done(&f->record);
	if (f->loaded)
		file_keep_record(f, r);
	else
		record_done(r);
	if (f->holder)
		record_pin_for(&f->record, f->holder);
	*r = (struct record){0};
}

/* Shows the attributes of the newer record `r`, without switching to its content. */
void file_show_attr(struct file *f, const struct record *r)
{
	struct stat now;

	attr_from_record(r, 0, &now);
	/* The inode keeps its old content, which must not run with the set-ID bits that were meant
	 * for the newer version. */
	now.st_mode = mode_without_privileges(now.st_mode);
	now.st_ino = f->st.st_ino;
	now.st_size = f->st.st_size;
	now.st_blocks = f->st.st_blocks;
	f->st = now;
}

void file_writeback_done(struct file *f, struct record *r)
{
	file_switch_to(f, r);
	write_buffer_done(&f->sent);
	charge_dirty_bytes(f);
	f->sent_attr = (struct attr_change){0};
	f->sent_writer = 0;
	f->outsider = f->outsider && f->writer;
}

bool file_has_content_of(const struct file *f, const struct record *r)
{
	return r->rewritten <= f->version && r->size == (uint64_t)f->st.st_size;
}

/* Switches to `newer` if its content only extends this version's. Returns 0 if it does not. */
int file_take_over(struct file *f, struct mvcc *m, struct record *newer)
{
	ASSERT(f->loaded);
	/* A pending truncation must not reach bytes that were saved after it. */
	if (f->written.truncate_to != COMMAND_NO_TRUNCATE && !file_has_content_of(f, newer))
		return 0;
	int extends = mvcc_extends(m, &f->record, newer);
	if (extends != 1)
		return extends;
	file_switch_to(f, newer);
	return FILE_TOOK_RECORD;
}

int file_newest_record(struct mvcc *m, uint64_t ino, struct record *r)
{
	int error = mvcc_get_in(m, ino, NULL, r); /* No name: the inode itself. */

	return error == -ESTALE ? -ENOENT : error;
}
