/* writeback_unsaved.c: decides which dropped saves are kept in DATA/unsaved, and describes them. */
#include "fs/writeback/writeback_unsaved.h"

#include "base/clock.h"
#include "base/numbers.h"
#include "base/random.h"
#include "fs/writeback/writeback_internal.h"
#include "store/owners/id_map.h"
#include "store/replica/unsaved_writer.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Returns whether all pending bytes belong to replacing saves that write(2) has refused. */
static bool is_refused_save(const struct inode *n)
{
	for (const struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing))
		if (handle_has_changes(h) && (!h->replaces || h->fenced))
			return false;
	return writeback_is_refused(n);
}

/* Writes the file's path. The store can't name a new file whose directory another machine has
 * removed, but the inode table still has that directory. */
static void find_key(struct fs *fs, struct inode *n, char key[INODE_KEY_SIZE])
{
	struct inode *top = inode_parent(&fs->inodes, n);
	char path[INODE_KEY_SIZE];
	uint64_t dir;

	while (top && top != &fs->inodes.root) {
		struct inode *above = inode_parent(&fs->inodes, top);
		inode_put(&fs->inodes, top);
		top = above;
	}
	if (top && writeback_new_key(fs, n, path, &dir) < 0 && inode_path(&fs->inodes, n, path) > 0)
		snprintf(key, INODE_KEY_SIZE, "%s", path + 1);
	else
		writeback_path(fs, n, key);
	inode_put(&fs->inodes, top);
}

/* Returns whether the entry's key had the writer's version at `revision`. */
static bool had_version(struct fs *fs, const struct unsaved *u, uint64_t revision)
{
	struct record r = {0};
	const bool had = mvcc_get(fs->mvcc, span_of_string(u->key), revision, &r) == 0 &&
			 file_version_of(&r) == u->version;

	record_done(&r);
	return had;
}

/* Returns the store's revision when the cluster first got this save. */
static uint64_t sent_at(const struct inode *n)
{
	return n->writeback.held_since ? n->writeback.held_since : n->writeback.sent_revision;
}

/* Sets the fields that tell which erasures are meant for the entry. */
static void find_origin(struct fs *fs, struct inode *n, struct unsaved *u)
{
	find_key(fs, n, u->key);
	u->version = n->file.version;
	/* A save that was sent may have become a version itself. */
	const uint64_t last = n->file.sent.bytes ? sent_at(n) : mvcc_revision(fs->mvcc);
	const uint64_t first = MAX(u->version, mvcc_compact_revision(fs->mvcc));
	u->revision = last + 1;
	if (u->version)
		u->revision = first + BISECT(i, sub_or_zero(last + 1, first),
					     had_version(fs, u, first + i));
}

/* Returns whether an erasure of the entry's key reaches past `revision`. */
static bool is_erased_after(struct fs *fs, const struct unsaved *u, uint64_t revision)
{
	struct writer cuts = {0};

	mvcc_cuts_below(fs->mvcc, span_of_string(u->key), &cuts);
	const bool is_erased = unsaved_is_erased_by(u, span_of_writer(&cuts), revision + 1);
	writer_free(&cuts);
	return is_erased;
}

/* Returns whether an erasure may have removed `version`, which an open file can still read. */
static bool is_erased_version(struct fs *fs, const struct unsaved *u, const struct record *version)
{
	struct record newest = {0};
	const bool is_current = file_newest_record(fs->mvcc, version->ino, &newest) == 0 &&
				newest.rewritten == version->rewritten;

	record_done(&newest);
	/* The table forgets the cuts that a compaction has passed. */
	const bool is_forgotten =
		mvcc_erasure(fs->mvcc).id && u->revision <= mvcc_compact_revision(fs->mvcc);
	return !is_current && (is_forgotten || is_erased_after(fs, u, version->stored.main));
}

/* Fills the zeroed `content`, and returns whether it is whole. The bytes of an erased version are
 * left out. */
static bool read_content(struct fs *fs, struct file *f, const struct unsaved *u, void *content)
{
	const uint64_t stored = (uint64_t)f->st.st_size, size = file_size(f);
	const bool is_emptied = f->sent.truncate_to == 0 || f->written.truncate_to == 0;
	const size_t wanted = is_emptied ? 0 : stored < size ? stored : size;
	struct record r = {0};
	const struct record *base = f->loaded ? &f->record : &r;
	const bool is_whole =
		!wanted || ((f->loaded || mvcc_get_stored(fs->mvcc, f->stored, &r) == 0) &&
			    !is_erased_version(fs, u, base) &&
			    mvcc_read(fs->mvcc, base, 0, content, wanted) == (ssize_t)wanted);

	record_done(&r);
	write_buffer_overlay(&f->sent, stored, 0, content, size);
	write_buffer_overlay(&f->written, write_buffer_size(&f->sent, stored), 0, content, size);
	return is_whole;
}

/* Returns whether the key was erased after the cluster got this save, which may then be the very
 * content that had to go. */
static bool is_erased_since_sent(struct fs *fs, const struct inode *n, const struct unsaved *u)
{
	return is_erased_after(fs, u, sent_at(n));
}

static void set_id(struct unsaved *u, uint32_t id)
{
	snprintf(u->id, sizeof(u->id), "%08x", id);
}

/* Returns whether the file has bytes that need a copy. */
static bool lacks_copy(const struct inode *n)
{
	const struct file *f = &n->file;

	return !f->unlinked && !n->writeback.is_copied && (f->sent.bytes || f->written.bytes) &&
	       !is_refused_save(n);
}

/* Completes the entry `u` after find_origin, and queues it. Returns its id, which is that of the
 * early copy if there is one. */
static uint32_t add_entry(struct fs *fs, struct inode *n, enum loss_reason reason,
			  struct unsaved *u)
{
	const uint32_t early = n->writeback.save.early_copy;
	const uint32_t id = early ? early : (uint32_t)(1 + random_nonzero() % UINT32_MAX);
	struct file *f = &n->file;
	struct stat st;

	set_id(u, id);
	file_stat(f, &st);
	snprintf(u->reason, sizeof(u->reason), "%s", loss_reason_name(reason));
	u->time_ns = clock_wall_ns();
	u->size = file_size(f);
	u->writer = writeback_user(n);
	u->uid = st.st_uid;
	u->gid = st.st_gid;
	u->local_writer = uid_to_local(u->writer);
	u->local_uid = uid_to_local(u->uid);
	u->local_gid = gid_to_local(u->gid);
	/* A new file's ACL is not kept. Its mask would otherwise give rights to the group. */
	u->mode = st.st_mode & (f->inherited.size ? 07707u : 07777u);
	u->applied = mvcc_applied(fs->mvcc);
	u->floor = mvcc_key_floor(fs->mvcc, span_of_string(u->key));
	void *content = u->size <= UNSAVED_BYTES_MAX ? calloc(1, u->size + 1) : NULL;
	u->is_partial |= !content || !read_content(fs, f, u, content) || f->lost_size;
	unsaved_writer_add(store_unsaved(fs->store), u, content);
	return id;
}

void unsaved_copy_early(struct fs *fs, struct inode *n, const struct handle *closed)
{
	struct inode_writeback *w = &n->writeback;
	struct unsaved u = {.is_partial = handle_others_write(n, closed)};

	if (!lacks_copy(n))
		return;
	find_origin(fs, n, &u);
	if (is_erased_since_sent(fs, n, &u))
		return;
	w->save.early_copy = add_entry(fs, n, LOSS_TIMEOUT, &u);
	w->early_copy_number = n->file.written.bytes ? writeback_next(n) : w->generation;
	KEEP(fs, file_changed, fs, n);
}

void unsaved_remove_early(struct fs *fs, struct inode *n)
{
	if (!n->writeback.save.early_copy)
		return;
	struct unsaved u = {0};

	set_id(&u, n->writeback.save.early_copy);
	unsaved_writer_remove(store_unsaved(fs->store), &u);
	n->writeback.save.early_copy = 0;
}

/* Makes the final copy. An early one stays if it can't be renewed, as after a failed restart. */
static void copy(struct fs *fs, struct inode *n, enum loss_reason reason, struct unsaved *u)
{
	if (n->file.unlinked || reason == LOSS_DELETED) {
		unsaved_remove_early(fs, n);
		return;
	}
	if (lacks_copy(n)) {
		find_origin(fs, n, u);
		if (reason == LOSS_UNKNOWN && is_erased_since_sent(fs, n, u))
			unsaved_remove_early(fs, n);
		else
			add_entry(fs, n, reason, u);
	}
	n->writeback.is_copied |= n->file.sent.bytes || n->file.written.bytes;
	n->writeback.save.early_copy = 0;
}

void unsaved_copy(struct fs *fs, struct inode *n, enum loss_reason reason,
		  const struct handle *closed)
{
	/* A close that fails for these reasons need not be the writer's last. */
	const bool is_cut_off =
		reason == LOSS_UNMOUNT || reason == LOSS_KEEPER || (closed && closed->refused);
	struct unsaved u = {.is_partial = handle_others_write(n, is_cut_off ? NULL : closed)};

	copy(fs, n, reason, &u);
}

void unsaved_copy_for_keeper(struct fs *fs, struct inode *n, uint64_t kept_mount)
{
	struct unsaved u = {.is_partial = handle_others_write(n, NULL), .kept_mount = kept_mount};

	/* The next daemon takes an early copy over, because the outage may continue. It removes any
	 * other, which therefore does not count for `is_copied`. */
	if (n->writeback.save.early_copy) {
		unsaved_copy_early(fs, n, NULL);
	} else if (lacks_copy(n)) {
		find_origin(fs, n, &u);
		add_entry(fs, n, LOSS_UNMOUNT, &u);
	}
}
