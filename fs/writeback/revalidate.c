/* revalidate.c: applies ("follows") the store's events to this mount's inodes and to the kernel's
 * caches. An inode represents one version of a file. When the file changes, the inode either
 * "advances" to the new version, as after an append, or is "superseded" and keeps its old content.
 * Lookups no longer return an "unhashed" inode. A "held save" is content stored hidden at close(2);
 * it is "forced" if the cluster commits it without this daemon. file.version is the revision of the
 * inode's version, or 0 for a new file. A record's `rewritten` is the revision of its last change
 * that was more than an append. KEEP records a change for a restarted daemon. */
#include "fs/writeback/revalidate.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/entry.h"
#include "fs/cache/event_thread.h"
#include "fs/cache/known_names.h"
#include "fs/cache/mapping.h"
#include "fs/cache/moved_dirs.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/cache/prune.h"
#include "fs/fuse/connection.h"
#include "fs/locks/fence.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/idle_timer.h"
#include "fs/writeback/internal.h"
#include "fs/writeback/renumber.h"
#include "fs/writeback/writeback.h"
#include "fs/writeback/writeback_drop.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A reply with the attributes of an outdated file version may take this long to reach the kernel.
 * An inode that is not open switches to the newest version after this time, or when a call reaches
 * it without a LOOKUP. */
#define CATCH_UP_NS NS_PER_S

static bool is_recent(int64_t at_ns)
{
	return at_ns && clock_mono_ns() - at_ns < CATCH_UP_NS;
}

bool revalidate_is_deleted(struct fs *fs, const struct inode *n)
{
	struct rev stored;

	return n->kind == INODE_FILE && mvcc_locate_inode(fs->mvcc, n->ino, &stored) == -ENOENT;
}

/* Records that the store has the file of `n`. On a mirror, a deleted file comes back with the same
 * inode number if it had only left the mirror's paths. The caller holds n->file.lock. */
static void note_linked(struct fs *fs, struct inode *n)
{
	if (store_mirror(fs->store))
		n->file.unlinked = false;
}

/* Switches the inode to the version `r` and invalidates its pages. The caller holds file.lock. */
static void switch_inode(struct fs *fs, struct inode *n, struct record *r)
{
	inode_unhash(n, r);
	permission_note_sent(fs, n, r);
	/* The old pages are needed to merge changes that were made through mmap(2). */
	mapping_save_bases(fs, n, r, fence_exists(fs, n->ino) ? LOCKED_HERE : UNLOCKED_HERE);
	file_switch_to(&n->file, r);
	note_linked(fs, n);
	n->version.superseded = false;
	page_inval(fs, n);
}

/* Switches the inode to the file's newest version, if it is behind. */
static void advance_inode(struct fs *fs, struct inode *n)
{
	struct record r = {0};

	/* An inode of an old revision never changes its version. */
	ASSERT(n->kind == INODE_FILE);
	/* A writeback builds on the version that the inode had at its start. */
	ASSERT(!writeback_in_flight(n));
	if (file_newest_record(fs->mvcc, n->ino, &r) == 0 && file_version_of(&r) > n->file.version)
		switch_inode(fs, n, &r);
	record_done(&r);
}

/* Advances an inode that is not open. If it shrinks, or a late SETATTR reply could restore its old
 * size, later lookups get a new inode with no cached size. The caller holds n->file.lock. */
static void advance_closed_inode(struct fs *fs, struct inode *n)
{
	uint64_t size = file_size(&n->file);

	advance_inode(fs, n);
	bool may_be_cut = file_size(&n->file) > size && is_recent(n->version.setattr_ns);
	if (file_size(&n->file) < size || may_be_cut)
		n->version.shrunk = n->version.unhashed = true;
}

/* Switches the inode to the newer version `r` if that version leaves the existing bytes unchanged,
 * and returns whether it did. The caller holds n->file.lock, and must notify the kernel. */
static bool advance_if_appended(struct fs *fs, struct inode *n, struct record *r)
{
	ASSERT(!writeback_in_flight(n));
	uint64_t size = file_size(&n->file);
	bool taken = file_take_over(&n->file, fs->mvcc, r) == FILE_TOOK_RECORD;

	n->mapping.grown = n->mapping.grown || file_size(&n->file) > size;
	n->open.merged = n->open.merged || file_size(&n->file) > size;
	if (taken) {
		permission_note_sent(fs, n, &n->file.record);
		note_linked(fs, n);
	}
	return taken;
}

/* Switches the inode to the newer version `r` if that is its own held save, and returns whether it
 * did. The caller holds n->file.lock. */
static bool advance_if_forced(struct fs *fs, struct inode *n, struct record *r)
{
	if (!held_save_was_forced(fs, n, r))
		return false;
	switch_inode(fs, n, r);
	return true;
}

/* Lets an open inode with a command in flight advance, if no other machine has changed the content.
 * Returns whether it did. The caller holds n->file.lock. */
static bool advance_in_flight(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;
	struct record r = {0};
	/* Permissions that the command itself sets must not count as another machine's change. */
	bool behind = !(f->sent_attr.mask & SET_PERMISSIONS) &&
		      file_newest_record(fs->mvcc, n->ino, &r) == 0 &&
		      file_version_of(&r) > f->version;
	bool taken = behind && file_has_content_of(f, &r);

	if (taken) {
		inode_unhash(n, &r);
		permission_note_sent(fs, n, &r);
		file_switch_to(f, &r);
		page_inval_attr(fs, n);
	} else if (behind && !held_save_is_committing(n)) {
		taken = advance_if_forced(fs, n, &r);
	}
	record_done(&r);
	return taken;
}

/* Switches a file's inodes to the version that a command of this mount has given the attributes
 * `attr`. `replied` is the inode whose attributes the reply carries to the kernel, or NULL. */
void revalidate_made_here(struct fs *fs, struct inode *replied, const struct record *attr)
{
	struct inode **found;
	size_t count = inodes_of(&fs->inodes, attr->ino, &found);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = found[i];
		struct record r = {0};
		pthread_mutex_lock(&n->file.lock);
		bool behind = n->file.version && n->file.version < file_version_of(attr) &&
			      !writeback_in_flight(n);
		if (behind && file_has_content_of(&n->file, attr) &&
		    mvcc_get_stored(fs->mvcc, attr->stored, &r) == 0) {
			if (n == replied) { /* The reply itself updates the kernel's attributes. */
				permission_set_here(fs, n, &r);
			} else {
				inode_unhash(n, &r);
				permission_note_sent(fs, n, &r);
			}
			file_switch_to(&n->file, &r);
			n->version.superseded = false;
			KEEP(fs, file_changed, fs, n);
			if (n != replied)
				page_inval_attr(fs, n);
		} else if (n == replied && n->file.version < file_version_of(attr)) {
			permission_forget(fs, n);
			file_show_attr(&n->file, attr);
		}
		pthread_mutex_unlock(&n->file.lock);
		record_done(&r);
		inode_put(&fs->inodes, n);
	}
	free(found);
}

/* Advances a superseded inode that is closed and clean, `at_once` or after CATCH_UP_NS. */
void revalidate_catch_up(struct fs *fs, struct inode *n, bool at_once)
{
	if (!n->version.superseded)
		return;
	pthread_mutex_lock(&n->file.lock);
	if (n->version.superseded && !n->open.handles && writeback_state_of(n) == WRITEBACK_CLEAN &&
	    (at_once || clock_mono_ns() - n->version.superseded_ns > CATCH_UP_NS))
		advance_closed_inode(fs, n);
	pthread_mutex_unlock(&n->file.lock);
}

/* Advances `n` if that is safe. Returns false if it is still outdated, or its file is deleted. */
bool revalidate_newest(struct fs *fs, struct inode *n, enum size_change size)
{
	struct file *f = &n->file;
	struct record r = {0};

	pthread_mutex_lock(&f->lock);
	int error = f->version ? file_newest_record(fs->mvcc, n->ino, &r) : 0;
	bool behind = file_version_of(&r) > f->version,
	     busy = n->open.handles || writeback_state_of(n) != WRITEBACK_CLEAN;
	if (behind && !busy && (size == SIZE_MAY_CHANGE || r.size == file_size(f)))
		advance_closed_inode(fs, n);
	else if (behind && f->loaded && !writeback_in_flight(n) && advance_if_appended(fs, n, &r))
		page_inval(fs, n);
	bool current = error != -ENOENT && !f->lost_size &&
		       (writeback_in_flight(n) || f->version >= file_version_of(&r));
	pthread_mutex_unlock(&f->lock);
	record_done(&r);
	return current;
}

/* Advances even an open inode, unless it is being truncated. Returns false during a writeback. */
bool revalidate_refresh(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;

	pthread_mutex_lock(&f->lock);
	bool ready = !writeback_in_flight(n);
	if (ready && f->version && !f->unlinked && f->written.truncate_to == COMMAND_NO_TRUNCATE)
		advance_inode(fs, n);
	pthread_mutex_unlock(&f->lock);
	return ready;
}

/* Returns whether the file is open with O_RDWR, as a database is, and has lost no writes. */
static bool is_updated_in_place(struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	const struct handle *h = n->file.lost_size ? NULL : LIST_FIRST(&n->open.writing);
	while (h && (h->kept.flags & O_ACCMODE) != O_RDWR)
		h = LIST_NEXT(h, writing);
	pthread_mutex_unlock(&n->file.lock);
	return h != NULL;
}

/* After a writeback, advances the file's other read-write inodes, as SQLite's WAL mode needs. */
void revalidate_committed(struct fs *fs, struct inode *n)
{
	struct inode **found = NULL;
	size_t count = is_updated_in_place(n) ? inodes_of(&fs->inodes, n->ino, &found) : 0;

	for (size_t i = 0; i < count; i++) {
		struct inode *other = found[i];
		if (other != n && (n->version.unhashed || other->version.unhashed) &&
		    is_updated_in_place(other))
			revalidate_refresh(fs, other);
		inode_put(&fs->inodes, other);
	}
	free(found);
}

void revalidate_before_truncation(struct fs *fs, struct inode *n, uint64_t size)
{
	const struct file *f = &n->file;

	/* A pending truncation to a smaller size must not reach what was saved after it. */
	if (f->version && !f->unlinked && !writeback_in_flight(n) && size <= f->written.truncate_to)
		advance_inode(fs, n);
}

/* Marks the inode as outdated. It keeps its content, and the next LOOKUP gets a new inode. */
static void supersede(struct fs *fs, struct inode *n)
{
	if (!n->version.superseded)
		n->version.superseded_ns = clock_mono_ns();
	n->version.superseded = true;
	/* Make the kernel refetch the attributes, which then get a short timeout. A shrunk inode
	 * has that already, and invalidating could discard a reply with its new size. */
	if (!n->version.shrunk)
		page_inval_attr(fs, n);
}

/* Gives the inode of a FIFO, socket or device its newest attributes at once, because the kernel
 * opens such files without asking the daemon. If the file is deleted, the inode loses all
 * permission bits, because the file's last permissions are unknown. */
static void follow_special_file(struct fs *fs, struct inode *n)
{
	struct record r = {0};

	ASSERT(!writeback_in_flight(n));
	if (file_newest_record(fs->mvcc, n->ino, &r) == 0) {
		permission_note_sent(fs, n, &r);
		file_switch_to(&n->file, &r);
	} else {
		n->file.st.st_mode &= S_IFMT;
		n->version.superseded = true;
	}
	page_inval_attr(fs, n);
}

static void follow_again(struct request *rq, int error);

/* Repeats follow_file in the background, once the writeback in flight has finished. */
static void follow_after_writeback(struct fs *fs, struct inode *n, uint64_t revision)
{
	struct request *rq = request_for_inode(fs, n);

	rq->job.follow_revision = revision;
	writeback_await(rq, follow_again);
}

/* Updates an inode that is behind the store, and has no writeback in flight. The caller holds
 * n->file.lock. */
static void advance_or_supersede(struct fs *fs, struct inode *n)
{
	uint64_t size = (uint64_t)n->file.st.st_size;
	struct record r = {0};
	bool taken = false;

	if (n->open.handles && file_newest_record(fs->mvcc, n->ino, &r) == 0) {
		inode_unhash(n, &r);
		taken = advance_if_forced(fs, n, &r) || advance_if_appended(fs, n, &r);
		n->version.superseded = n->version.superseded && !taken;
	}
	if (taken && (uint64_t)n->file.st.st_size != size)
		page_inval(fs, n);
	else if (taken)
		page_inval_attr(fs, n);
	else if (n->type != S_IFREG && n->type != S_IFLNK)
		follow_special_file(fs, n);
	else
		supersede(fs, n);
	record_done(&r);
}

/* Updates an inode after its file has changed in `revision`. A writeback in flight may build on
 * that revision, so the update waits for the writeback. */
static void follow_file(struct fs *fs, struct inode *n, uint64_t revision)
{
	ASSERT(n->kind == INODE_FILE);
	pthread_mutex_lock(&n->file.lock);
	bool behind = n->file.version && n->file.version < revision;
	bool waits = behind && writeback_in_flight(n);
	if (behind && !waits)
		advance_or_supersede(fs, n);
	pthread_mutex_unlock(&n->file.lock);
	if (waits)
		follow_after_writeback(fs, n, revision);
}

static void follow_again(struct request *rq, int error)
{
	(void)error;
	follow_file(rq->fs, rq->inode, rq->job.follow_revision);
	request_end(rq);
}

/* Like follow_file, for the store's newest version, without waiting for that version's event. */
static void follow_newest(struct fs *fs, struct inode *n)
{
	struct record r = {0};

	if (n->file.version && file_newest_record(fs->mvcc, n->ino, &r) == 0)
		follow_file(fs, n, file_version_of(&r));
	record_done(&r);
	if (n->version.superseded)
		renumber_if_needed(fs, n);
}

/* Returns true if this mount created the file, and the cluster has since committed its held save
 * by force. The stored version is then the inode's own content. The caller holds file.lock. */
static bool is_new_and_forced(struct fs *fs, struct inode *n)
{
	struct record r = {0};
	bool forced = !n->file.version && file_newest_record(fs->mvcc, n->ino, &r) == 0 &&
		      r.modified.main == r.rewritten && held_save_was_forced(fs, n, &r);

	record_done(&r);
	return forced;
}

/* Tries to advance `n` if it is open, and returns whether a LOOKUP of `version` may return it. */
static bool try_advance_open(struct fs *fs, struct inode *n, uint64_t version)
{
	struct file *f = &n->file;

	pthread_mutex_lock(&f->lock);
	bool behind = n->open.handles && f->version && f->version < version;
	bool early = behind && writeback_in_flight(n) && advance_in_flight(fs, n);
	if (behind && !writeback_in_flight(n))
		advance_or_supersede(fs, n);
	uint64_t reached = f->version;
	bool reaches = n->open.handles && !n->version.unhashed &&
		       (reached >= version || is_new_and_forced(fs, n));
	pthread_mutex_unlock(&f->lock);
	/* The command's result can be older than the version that the inode has now. */
	if (early)
		follow_after_writeback(fs, n, reached);
	return reaches;
}

/* Returns whether `newer` adds bytes to `old`, and has its name and its permissions. */
static bool only_appends(struct fs *fs, const struct record *old, const struct record *newer)
{
	const struct permissions before = permissions_of(old), after = permissions_of(newer);

	return file_version_of(newer) > file_version_of(old) && newer->size > old->size &&
	       newer->rewritten == old->rewritten && newer->created.main == old->created.main &&
	       newer->nlink == 1 && permissions_equal(&before, &after) &&
	       mvcc_extends(fs->mvcc, old, newer) == 1;
}

/* If `n` was just looked up, so that its OPEN may be coming, advances it to the appended version
 * `r`, and returns whether it did. That OPEN would advance it anyway, and `r` would then have two
 * inodes. It is skipped while a reply with the old size may still reach the kernel (to SETATTR, or
 * one that creates the kernel's inode), since no invalidation overrides those. */
static bool try_advance_opening(struct fs *fs, struct inode *n, const struct record *r)
{
	struct record old = {0}, newer = {0};

	if (n->file.version < r->rewritten || !is_recent(n->dentry.looked_up_ns) ||
	    is_recent(n->version.setattr_ns))
		return false;
	bool reaches = file_record(&n->file, fs->mvcc, &old) == 0 && only_appends(fs, &old, r) &&
		       connection_has_inode(fs, n->id) &&
		       mvcc_get_stored(fs->mvcc, r->stored, &newer) == 0;
	pthread_mutex_lock(&n->file.lock);
	reaches = reaches && n->file.version == file_version_of(&old) && !n->version.unhashed &&
		  writeback_state_of(n) == WRITEBACK_CLEAN;
	if (reaches)
		switch_inode(fs, n, &newer);
	pthread_mutex_unlock(&n->file.lock);
	record_done(&old);
	record_done(&newer);
	/* The event of a still newer version may have come already. */
	if (reaches)
		follow_newest(fs, n);
	return reaches;
}

/* Prefers the inode of exactly this version, then an open one that can advance to it, and then one
 * that is about to be opened. Only if there is none does the version get a new inode. */
struct inode *revalidate_entry(struct request *rq, const char *name, const struct record *r,
			       struct stat *st)
{
	struct fs *fs = rq->fs;
	const uint64_t version = file_version_of(r);
	struct inode **found = NULL, *chosen = NULL;

	if (!S_ISREG(r->mode) || rq->stale_dir.defers_refusal)
		return entry_live(rq, name, r, st);
	attr_from_record(r, 0, st);
	chosen = inode_known(&fs->inodes, r->ino, version);
	size_t count = chosen ? 0 : inodes_of(&fs->inodes, r->ino, &found);
	for (size_t i = 0; i < count; i++)
		if (!chosen && try_advance_open(fs, found[i], version))
			chosen = found[i];
	for (size_t i = 0; i < count; i++) {
		if (chosen ? chosen == found[i] : try_advance_opening(fs, found[i], r)) {
			chosen = found[i];
			chosen->dentry.named_revision = version;
			inode_remember(&fs->inodes, chosen);
		}
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
	return chosen ? chosen : entry_live(rq, name, r, st);
}

/* The thread that follows the store's events can miss an inode that a LOOKUP is just creating. So
 * the inode's first open asks the store for a newer version, and does not rely on `superseded`. */
void revalidate_opened(struct fs *fs, struct inode *n)
{
	if (!atomic_exchange(&n->version.opened, true) || n->version.superseded)
		follow_newest(fs, n);
	if (n->version.recreated && atomic_exchange(&n->version.recreated, false))
		page_inval_attr(fs, n);
}

/* If lookups remain, the kernel has evicted the inode while a reply to a LOOKUP was on its way, and
 * creates it again from that reply. If the file has grown since, the invalidation went to the
 * evicted inode, and reads would end at the old size. The new inode may not exist yet either, so
 * the next open repeats the invalidation. */
void revalidate_forget(struct fs *fs, struct inode *n, uint64_t lookups)
{
	if (n->kind == INODE_FILE && n->file.version > n->dentry.named_revision &&
	    inode_lookups(&fs->inodes, n) > lookups) {
		n->version.recreated = true;
		page_inval_attr(fs, n);
	}
	inode_forget(&fs->inodes, n, lookups);
}

/* Marks the in-memory inodes for all versions of a deleted file as unlinked, so that open
 * descriptors see a link count of 0. */
static void set_unlinked(struct fs *fs, uint64_t ino)
{
	struct inode **found;
	size_t count = inodes_of(&fs->inodes, ino, &found);

	losses_unmark(fs, ino);
	for (size_t i = 0; i < count; i++) {
		struct inode *n = found[i];
		pthread_mutex_lock(&n->file.lock);
		if (n->file.version && !n->file.unlinked) {
			writeback_drop_removed(fs, n, 0);
			writeback_unlink(fs, n);
			page_inval_attr(fs, n);
		}
		pthread_mutex_unlock(&n->file.lock);
		inode_put(&fs->inodes, n);
	}
	free(found);
}

/* Updates the inodes of the file `ino` after one of its names was added, removed or renamed. */
void revalidate_names(struct fs *fs, uint64_t ino)
{
	char key[MVCC_KEY_MAX];
	struct record r = {0};

	if (mvcc_key_of(fs->mvcc, ino, key) == -ENOENT)
		set_unlinked(fs, ino);
	else if (file_newest_record(fs->mvcc, ino, &r) == 0)
		revalidate_made_here(fs, NULL, &r);
	record_done(&r);
}

/* Updates all inodes of the event's file, and asks the kernel to forget the outdated ones. */
static void follow_files(struct fs *fs, const struct mvcc_event *e)
{
	struct inode **found;
	size_t count = inodes_of(&fs->inodes, e->ino, &found);

	losses_review(fs, e->ino);
	for (size_t i = 0; i < count; i++)
		follow_file(fs, found[i], e->rev.main);
	if (count > 0)
		renumber_if_needed(fs, found[0]);
	for (size_t i = 0; i < count; i++) {
		if (found[i]->version.superseded)
			prune_superseded(fs, found[i], e->key);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

static bool is_unlinked(struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	bool unlinked = n->file.unlinked;
	pthread_mutex_unlock(&n->file.lock);
	return unlinked;
}

/* Updates all inodes of a file that has lost a name. If that was its last name, it asks the kernel
 * to forget them, because the name may never be looked up again. */
static void follow_deleted(struct fs *fs, const struct mvcc_event *e)
{
	struct inode **found;

	revalidate_names(fs, e->ino);
	size_t count = inodes_of(&fs->inodes, e->ino, &found);
	for (size_t i = 0; i < count; i++) {
		if (is_unlinked(found[i]))
			prune_superseded(fs, found[i], e->key);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

/* Updates the cached permissions of a directory that was created, moved or changed in `revision`.
 * It does nothing if the directory has changed again since. That later change has its own event,
 * and may come from a local request that has not been answered yet. */
static void follow_permissions(struct fs *fs, struct inode *n, uint64_t revision)
{
	struct record r = {0};

	if (file_newest_record(fs->mvcc, n->ino, &r) == 0 && r.modified.main <= revision)
		permission_follow(fs, n, &r);
	record_done(&r);
}

/* Updates the inodes of the directory that the event is about. */
static void follow_directory(struct fs *fs, const struct mvcc_event *e)
{
	struct inode **found;
	size_t count = inodes_of_dir(&fs->inodes, e->ino, &found);

	for (size_t i = 0; i < count; i++) {
		dentry_inval_dir(fs, found[i]);
		/* A directory may have returned to a name whose dentry the kernel has dropped. */
		if (found[i]->dir.left_ns && (e->type == MVCC_EVENT_RENAME || e->created))
			moved_dirs_add(fs, found[i]);
		else
			moved_dirs_check(fs, found[i]);
		page_inval_attr(fs, found[i]);
		follow_permissions(fs, found[i], e->rev.main);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

/* Tells the kernel that `key` has changed, in the directory that contained it at `revision`. */
static void follow_name(struct fs *fs, struct span key, uint64_t revision,
			const struct mvcc_event *e)
{
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	size_t from = slash ? (size_t)(slash - text) + 1 : 0;
	char name[NAME_MAX + 1];
	struct inode **found;
	size_t count = inodes_of_dir(&fs->inodes, entry_parent_at(fs, key, revision), &found);

	snprintf(name, sizeof(name), "%.*s", (int)(key.size - from), text + from);
	for (size_t i = 0; i < count; i++) {
		/* Adding or removing a name changes the directory's times. */
		if (e->type != MVCC_EVENT_PUT || e->created)
			page_inval_attr(fs, found[i]);
		if (*name)
			dentry_inval_queue(fs, found[i], name, e);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

/* Updates the inodes of the file that was at `key` until a rename, or the swap of a whole tree,
 * replaced it. The store sends no separate event for the replaced file. */
static void follow_replaced(struct fs *fs, struct span key, const struct mvcc_event *e)
{
	struct record r = {0};

	if (mvcc_get_hinted(fs->mvcc, key, e->ino, e->rev.main - 1, &r) == 0 && r.ino != e->ino) {
		revalidate_names(fs, r.ino);
		follow_directory(fs, &(struct mvcc_event){.ino = r.ino, .rev = e->rev});
	}
	record_done(&r);
}

/* Invalidates the event's names. A removed name is resolved at the previous revision. */
static void follow_names(struct fs *fs, const struct mvcc_event *e)
{
	follow_name(fs, e->key, e->rev.main - (e->type != MVCC_EVENT_PUT), e);
	if (e->type == MVCC_EVENT_RENAME)
		follow_name(fs, e->to, e->rev.main, e);
}

/* Applies one change in the store to the inodes and kernel caches that it affects. The `changes`
 * thread calls this for each event in revision order, including this mount's own. An open file
 * follows appends and attribute changes; after a rewrite it keeps its old content, and the next
 * LOOKUP returns a new inode. The thread can lag behind the store, so a LOOKUP does not rely on it
 * (revalidate_entry). If events were missed, revalidate_all runs instead. */
static void revalidate_event(void *ctx, const struct mvcc_event *e)
{
	struct fs *fs = ctx;

	/* A renamed file is superseded too, so that its new name gets a new inode. The kernel
	 * treats a rename between two names of one inode as a no-op, and would report success. */
	if (e->type == MVCC_EVENT_DELETE)
		follow_deleted(fs, e);
	else
		follow_files(fs, e);
	if (e->type == MVCC_EVENT_RENAME)
		follow_replaced(fs, e->to, e);
	else if (e->created)
		follow_replaced(fs, e->key, e);
	follow_directory(fs, e);
	follow_names(fs, e);
}

/* The store sends no events for the root directory. So the root's permissions are checked whenever
 * any directory has changed. */
static void revalidate_root(void *ctx, uint64_t revision)
{
	struct fs *fs = ctx;
	struct record r = {0};

	if (mvcc_directories_revision(fs->mvcc) > permission_followed(fs) &&
	    mvcc_get(fs->mvcc, (struct span){"", 0}, MVCC_NEWEST, &r) == 0) {
		if (r.modified.main <= revision)
			permission_note_sent(fs, &fs->inodes.root, &r);
		if (r.modified.main > permission_followed(fs))
			page_inval_attr(fs, &fs->inodes.root);
	}
	record_done(&r);
	permission_set_followed(fs, revision);
}

static int run_idle_timer(void *ctx)
{
	return idle_timer_run(ctx);
}

/* Updates a file or directory whose change events were missed. */
void revalidate_inode(struct fs *fs, struct inode *n)
{
	if (n->kind == INODE_DIR) {
		dentry_inval_dir(fs, n);
		moved_dirs_check(fs, n);
		follow_permissions(fs, n, UINT64_MAX);
		page_inval_attr(fs, n);
		return;
	}
	/* The permissions may have changed before the deletion, so invalidate the attributes. */
	if (revalidate_is_deleted(fs, n) && !is_unlinked(n))
		follow_file(fs, n, UINT64_MAX);
	/* Skip a new file: it would look deleted, and lose its lost-writes flag (losses.h). */
	if (n->file.version)
		revalidate_names(fs, n->ino);
	follow_newest(fs, n);
}

static void revalidate_changed_name(void *ctx, const struct mvcc_event *e)
{
	follow_names(ctx, e);
}

/* Revalidates all inodes of the current tree after change events were missed, because anything that
 * the kernel caches may have changed. */
static void revalidate_all(void *ctx, uint64_t revision)
{
	struct fs *fs = ctx;
	struct inode **live;
	size_t count = inodes_live(&fs->inodes, &live);

	(void)revision;
	for (size_t i = 0; i < count; i++) {
		revalidate_inode(fs, live[i]);
		inode_put(&fs->inodes, live[i]);
	}
	free(live);
	known_names_changed(fs, permission_followed(fs), revalidate_changed_name, fs);
}

int revalidate_start(struct fs *fs)
{
	const struct event_callbacks events = {.ctx = fs,
					       .after = permission_followed(fs),
					       .event = revalidate_event,
					       .idle = run_idle_timer,
					       .passed = revalidate_root,
					       .lost = revalidate_all};

	return event_thread_start(store_watch(fs->store), "changes", &events, &fs->sync->changes);
}

struct event_thread *revalidate_thread(const struct fs *fs)
{
	return fs->sync->changes;
}
