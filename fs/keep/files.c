/* files.c: records and restores the version that a file's inode stands for, and its unpublished
 * changes. While the daemon runs, a record says only whether there are changes. It gets the changes
 * themselves when the daemon stops. The caller holds file.lock, or is the only thread. */
#include "fs/keep/internal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "store/machine/command/acl.h"

#include <errno.h>

/* No offset in a file comes near this value. */
#define OFFSET_MAX (UINT64_C(1) << 48)

void kept_permissions_fields(struct fields *c, struct permissions *p)
{
	FIELD(c, p->ino);
	FIELD(c, p->uid);
	FIELD(c, p->gid);
	FIELD(c, p->mode);
	FIELD(c, p->acl_crc);
}

static void timespec_field(struct fields *c, struct timespec *t)
{
	int64_t ns = attr_time_ns(*t);

	FIELD(c, ns);
	if (c->decodes)
		*t = attr_time(ns);
}

static void stat_fields(struct fields *c, struct stat *st)
{
	FIELD(c, st->st_ino);
	FIELD(c, st->st_mode);
	FIELD(c, st->st_nlink);
	FIELD(c, st->st_uid);
	FIELD(c, st->st_gid);
	FIELD(c, st->st_rdev);
	FIELD(c, st->st_size);
	FIELD(c, st->st_blocks);
	FIELD(c, st->st_blksize);
	timespec_field(c, &st->st_atim);
	timespec_field(c, &st->st_mtim);
	timespec_field(c, &st->st_ctim);
	fields_check(c, (uint64_t)st->st_size < OFFSET_MAX);
}

/* Decoding repeats the writes, so the buffer is valid whatever the record says. */
static void buffer_fields(struct fields *c, struct write_buffer *b, uint64_t base_size)
{
	struct span tail = {b->tail.data, b->tail.size};
	uint32_t count = b->count;

	FIELD(c, count);
	for (uint32_t i = 0; i < count && !c->in.failed; i++) {
		struct written_range r = c->decodes ? (struct written_range){0} : b->ranges[i];
		struct span bytes = {r.data, r.size};
		FIELD(c, r.offset);
		field_span(c, &bytes, OFFSET_MAX);
		if (c->decodes && fields_check(c, r.offset < OFFSET_MAX))
			fields_check(c, write_buffer_write(b, base_size, r.offset, bytes.data,
							   bytes.size) == 0);
	}
	FIELD(c, b->truncate_to);
	FIELD(c, b->extend_to);
	fields_check(c, b->extend_to < OFFSET_MAX && (b->truncate_to < OFFSET_MAX ||
						      b->truncate_to == COMMAND_NO_TRUNCATE));
	field_span(c, &tail, OFFSET_MAX);
	if (c->decodes && tail.size)
		write_buffer_append(b, tail.data, tail.size);
}

static void attr_fields(struct fields *c, struct attr_change *a)
{
	FIELD(c, a->mask);
	FIELD(c, a->mode);
	FIELD(c, a->uid);
	FIELD(c, a->gid);
	FIELD(c, a->atime_ns);
	FIELD(c, a->mtime_ns);
	FIELD(c, a->setter);
	kept_permissions_fields(c, &a->cached);
}

static void creation_fields(struct fields *c, struct inode_creation *made)
{
	bool by_user = made->creator;

	FIELD(c, made->flags);
	kept_permissions_fields(c, &made->made_in);
	FIELD(c, made->creator_thread);
	FIELD_TIME(c, made->made_ns);
	FIELD(c, made->shared);
	FIELD(c, by_user);
	if (!by_user)
		return;
	if (c->decodes)
		made->creator = xcalloc(1, sizeof(*made->creator));
	struct credentials *user = made->creator;
	FIELD(c, user->uid);
	FIELD(c, user->acl);
	FIELD(c, user->complete);
	FIELD(c, user->groups_count);
	for (uint32_t i = 0; i < user->groups_count && fields_check(c, i < RIGHTS_GROUPS_MAX); i++)
		FIELD(c, user->groups[i]);
}

static void changes_fields(struct fields *c, struct inode *n)
{
	struct file *f = &n->file;

	buffer_fields(c, &f->written, (uint64_t)f->st.st_size);
	attr_fields(c, &f->attr);
	field_writer(c, &f->inherited, MVCC_XATTRS_MAX);
	FIELD(c, f->part.uid);
	FIELD(c, f->writer);
	FIELD(c, f->login_uid);
	FIELD(c, f->outsider);
	FIELD(c, f->cut_overtaken);
	FIELD(c, f->written_ns);
	FIELD(c, f->changed_ns);
	creation_fields(c, &n->creation);
	FIELD(c, n->writeback.lease);
	FIELD(c, n->writeback.failed);
	FIELD(c, n->writeback.failed_in_child);
	FIELD(c, n->writeback.unreported);
	FIELD_TIME(c, n->writeback.emptied_ns);
}

static void file_fields(struct fields *c, struct inode *n)
{
	/* The next daemon counts writebacks from 0, so pending pages are in its writeback 1. */
	bool mapping_wrote = n->mapping.wrote > n->writeback.published;

	FIELD(c, n->recorded);
	FIELD(c, n->file.version);
	FIELD(c, n->file.stored.main);
	FIELD(c, n->file.stored.sub);
	stat_fields(c, &n->file.st);
	FIELD(c, n->file.unlinked);
	FIELD(c, n->file.changed_while_run);
	FIELD(c, n->creation.reservation);
	FIELD(c, n->version.apart);
	FIELD(c, n->version.superseded);
	FIELD(c, n->open.merged);
	FIELD(c, n->writeback.lost);
	FIELD(c, n->mapping.writebacks);
	FIELD(c, n->mapping.shared_memory);
	FIELD(c, mapping_wrote);
	/* Version 0.4.0 has five fields for stat=cached here. */
	for (int i = 0; i < 5; i++)
		FIELD(c, (uint64_t){0});
	if (n->recorded & RECORDED_FINAL)
		changes_fields(c, n);
	if (c->decodes)
		n->mapping.wrote = mapping_wrote;
	fields_check(c, n->writeback.lost <= 0);
}

static bool is_dirty(const struct inode *n)
{
	return n->kind == INODE_FILE && (n->writeback.in_flight || file_pending(&n->file) ||
					 !write_buffer_empty(&n->file.written));
}

static void file_put(struct fs *fs, struct inode *n, uint8_t flags)
{
	struct fields c;

	/* Nothing reports the end of an invalidation here, so RECORDED_STALE stays set. */
	n->recorded = (n->recorded & RECORDED_STALE) | (n->pages.dropping ? RECORDED_STALE : 0) |
		      RECORDED_FILE | flags;
	fields_encode(&c);
	file_fields(&c, n);
	kept_put(fs, KEPT_FILE, n->id, &c);
}

void kept_file_changed(struct fs *fs, struct inode *n)
{
	if (!(n->recorded & RECORDED_FINAL))
		file_put(fs, n, is_dirty(n) ? RECORDED_DIRTY : 0);
}

void kept_file_written(struct fs *fs, struct inode *n)
{
	if (!(n->recorded & RECORDED_DIRTY))
		kept_file_changed(fs, n);
}

void kept_file_hand_over(struct fs *fs, struct inode *n)
{
	/* The cluster may still apply a writeback or a held save, so the next daemon must not. */
	if (!is_dirty(n) || n->writeback.in_flight || n->held.number) {
		kept_file_changed(fs, n);
		return;
	}
	file_put(fs, n, RECORDED_FINAL);
	n->file.unlinked = true;
}

void kept_file_lose(struct inode *n)
{
	file_discard(&n->file);
	n->file.unlinked |= !n->file.version;
	n->mapping.wrote = 0;
	n->recorded |= RECORDED_LOST | RECORDED_STALE;
	/* The kernel's size and pages include the lost bytes, and its mode may be a lost one. */
	n->version.apart = true;
	n->cached = (struct cached_permissions){.changed_ns = clock_mono_ns()};
}

/* Returns false if the file's place in the store has another record now. A mirror that has
 * crashed may store the changes that it fetches again in another way. */
static bool version_is_same(struct fs *fs, const struct inode *n)
{
	const struct file *f = &n->file;
	struct record r = {0};
	struct rev newest;

	if (mvcc_locate_inode(fs->mvcc, n->ino, &newest) == 0 && newest.main == f->stored.main &&
	    newest.sub == f->stored.sub)
		return true;
	int error = mvcc_get_stored(fs->mvcc, f->stored, &r);
	bool same = error == -ENODATA ||
		    (!error && r.ino == n->ino && r.size == (uint64_t)f->st.st_size);
	record_done(&r);
	return same;
}

void kept_file_replace_version(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;
	struct record r = {0};

	if (n->kind == INODE_FILE && file_newest_record(fs->mvcc, n->ino, &r) == 0 &&
	    (r.rewritten <= f->version || f->written.truncate_to == 0)) {
		f->cut_overtaken |= r.rewritten > f->version;
		n->recorded |= RECORDED_STALE;
		n->cached = (struct cached_permissions){.changed_ns = clock_mono_ns()};
		file_switch_to(f, &r);
		return;
	}
	record_done(&r);
	/* The inode becomes a deleted file whose reads fail. Programs that run from it can go on
	 * with the pages that the kernel has. */
	n->kind = INODE_FILE;
	f->version = 0;
	kept_file_lose(n);
	n->recorded &= ~RECORDED_STALE;
	f->st.st_mode &= S_IFMT;
}

/* Gives a file that has lost its changes the newest version. Those changes may have been a closed
 * save, which the cluster has published since. Its readers must not get the version before it. */
static void file_catch_up(struct fs *fs, struct inode *n)
{
	struct record r = {0};

	if (n->file.version && file_newest_record(fs->mvcc, n->ino, &r) == 0 &&
	    file_version_of(&r) > n->file.version)
		file_switch_to(&n->file, &r);
	record_done(&r);
}

int kept_file_restore(struct fs *fs, struct inode *n, struct fields *c)
{
	struct file *f = &n->file;

	file_fields(c, n);
	if (!reader_done(&c->in) || f->version > mvcc_revision(fs->mvcc))
		return -EBADMSG;
	f->dirty_budget = &fs->inodes.dirty_budget;
	budget_count(f->dirty_budget, &f->part, f->part.uid, write_buffer_cost(&f->written));
	n->version.superseded_ns = clock_mono_ns();
	bool lost = n->recorded & RECORDED_DIRTY;
	/* Any other reservation has ended with the earlier daemon, and its id is used again. */
	if (!(n->creation.reservation & RESERVE_INHERITED_BIT))
		n->creation.reservation = 0;
	n->recorded &= RECORDED_STALE;
	if (lost) {
		kept_file_lose(n);
		file_catch_up(fs, n);
	}
	if (f->version && n->type != S_IFDIR && !version_is_same(fs, n))
		kept_file_replace_version(fs, n);
	return 0;
}
