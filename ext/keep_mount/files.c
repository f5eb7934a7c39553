/* files.c: records each file's version in shared memory, and restores it after a restart of the
 * daemon. A file with uncommitted changes also has a journal of them, and each *_fields function
 * both encodes and decodes. A "final" record has been handed over to the next daemon, and must not
 * change. The caller holds file.lock, or is the only thread. n->recorded has the RECORDED_ flags,
 * such as STALE (the kernel may have old pages) and LOST (the changes can't be restored). */
#include "ext/keep_mount/file_journal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/writeback/idle_timer.h"
#include "fs/writeback/writeback.h"

#include <errno.h>
#include <sys/param.h>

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
	fields_check(c, (uint64_t)st->st_size < KEPT_OFFSET_MAX);
}

void kept_attr_fields(struct fields *c, struct attr_change *a)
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

/* Covers who created a new file, where and when. The creator's credentials are optional. */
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

/* Encodes or decodes the state of a file's uncommitted changes, except for the bytes. The changes
 * of a command in flight count as pending, as they do again if it fails. */
void kept_changes_fields(struct fields *c, struct inode *n)
{
	struct file *f = &n->file;
	struct writeback_kept w = writeback_keep(n);
	struct attr_change attr = f->sent_attr;
	uint32_t writer = f->writer ? f->writer : f->sent_writer;

	if (f->writer)
		attr.mode = mode_without_privileges(attr.mode);
	attr_change_merge(&attr, &f->attr);
	kept_attr_fields(c, &attr);
	field_writer(c, &f->inherited, MVCC_XATTRS_MAX);
	FIELD(c, f->part.uid);
	FIELD(c, writer);
	FIELD(c, f->login_uid);
	FIELD(c, f->outsider);
	FIELD(c, f->cut_overtaken);
	FIELD(c, f->written_ns);
	FIELD(c, f->changed_ns);
	creation_fields(c, &n->creation);
	FIELD(c, w.save.lease);
	FIELD(c, w.failed);
	FIELD(c, w.retried);
	FIELD(c, w.has_orphans);
	FIELD_TIME(c, w.save.emptied_ns);
	FIELD(c, w.abandoned);
	FIELD(c, w.save.kind);
	FIELD(c, w.save.uid);
	FIELD(c, w.save.error);
	FIELD(c, w.save.reason);
	FIELD(c, w.fenced_by);
	FIELD(c, w.under_lock);
	if (!c->decodes ||
	    !fields_check(c, w.save.kind <= SAVE_REWRITES && w.save.reason < LOSS_REASONS &&
				     w.save.error <= 0 && w.save.error > -KEPT_ERRNO_END))
		return;
	f->attr = attr;
	f->writer = writer;
	n->recorded |= (w.failed ? RECORDED_FAILED : 0) | (w.retried ? RECORDED_RETRIED : 0) |
		       (w.abandoned ? RECORDED_ABANDONED : 0);
	writeback_restore(n, &w);
}

/* Encodes or decodes a file's record. `journal` is the first block of its journal, or 0. */
static void file_fields(struct fields *c, struct inode *n, uint32_t *journal)
{
	/* The next daemon counts writebacks from 0, so pending pages are in its writeback 1. */
	bool mapping_wrote = !writeback_is_committed(n, n->mapping.wrote);
	struct writeback_kept w = writeback_keep(n);

	FIELD(c, n->recorded);
	FIELD(c, n->file.version);
	FIELD(c, n->file.stored.main);
	FIELD(c, n->file.stored.sub);
	stat_fields(c, &n->file.st);
	FIELD(c, n->file.unlinked);
	FIELD(c, n->file.changed_while_run);
	FIELD(c, n->creation.reservation);
	FIELD(c, n->version.unhashed);
	FIELD(c, n->version.superseded);
	FIELD(c, n->open.merged);
	FIELD(c, w.lost);
	FIELD(c, n->mapping.writebacks);
	FIELD(c, n->mapping.shared_memory);
	FIELD(c, mapping_wrote);
	FIELD(c, n->version.had_set_id);
	FIELD(c, n->open.was_locked);
	FIELD(c, w.save.early_copy);
	FIELD(c, w.is_copied);
	/* An unused field keeps the layout compatible with other versions of the daemon. */
	FIELD(c, (uint64_t){0});
	if (c->decodes && fields_check(c, w.lost <= 0 && w.lost > -KEPT_ERRNO_END)) {
		inode_note_set_id(n, n->file.st.st_mode);
		n->mapping.wrote = mapping_wrote;
		n->recorded &= RECORDED_DIRTY | RECORDED_STALE;
		writeback_restore(n, &w);
	}
	FIELD(c, *journal);
	FIELD(c, n->file.lost_size);
	fields_check(c, n->file.lost_size < KEPT_OFFSET_MAX);
}

/* --- Recording --- */

static bool is_dirty(const struct inode *n)
{
	return n->kind == INODE_FILE &&
	       (writeback_in_flight(n) || file_pending(&n->file) ||
		!write_buffer_empty(&n->file.written) || !write_buffer_empty(&n->file.sent));
}

/* Frees a journal's log. The idle timer gives its pages back to the system later, because that
 * takes 10 ms for 50 MB, and close(2) should not wait for it. */
static void log_free(struct fs *fs, struct shared_log *log)
{
	if (!log->first)
		return;
	shared_log_free(&fs->keep->blocks, log);
	if (!fs->ending)
		idle_timer_arm(fs);
}

/* Writes the file's record. Only then can `old`, the log that it named before, be freed. */
static void write_file_record(struct fs *fs, struct inode *n, struct shared_log old)
{
	uint32_t journal = n->journal && !n->journal->log.overflowed ? n->journal->log.first : 0;
	struct fields c;

	/* STALE (the kernel may have old pages) stays set: no hook reports that they are gone. */
	n->recorded = (n->recorded & RECORDED_STALE) | (n->pages.dropping ? RECORDED_STALE : 0) |
		      RECORDED_FILE | (n->journal ? RECORDED_DIRTY : 0);
	fields_encode(&c);
	file_fields(&c, n, &journal);
	kept_put(fs, KEPT_FILE, n->id, &c);
	log_free(fs, &old);
}

static bool is_final(const struct inode *n)
{
	return n->recorded & RECORDED_FINAL;
}

static void file_rewrite(struct fs *fs, struct inode *n, enum file_journal_rewrite how)
{
	if (!is_final(n))
		write_file_record(fs, n,
				  is_dirty(n) ? file_journal_rewrite(fs, n, how)
					      : file_journal_remove(fs, n));
}

enum record_when { RECORD_IF_NEW, RECORD_ALWAYS };

/* Commits the journal's new records. `written_by` is the id of the WRITE that has made them, or 0.
 * The file's record is written if the journal is new, or with RECORD_ALWAYS. */
static void commit_journal(struct fs *fs, struct inode *n, uint64_t written_by,
			   enum record_when when)
{
	if (is_final(n))
		return;
	if (!is_dirty(n)) {
		write_file_record(fs, n, file_journal_remove(fs, n));
	} else {
		file_journal_commit(fs, n, written_by);
		if (when == RECORD_ALWAYS || !(n->recorded & RECORDED_DIRTY) ||
		    n->journal->log.overflowed)
			write_file_record(fs, n, (struct shared_log){0});
	}
	kept_write_is_journaled(fs, written_by);
	/* A command that has just ended leaves its bytes in `sent` until it is settled. A rewrite
	 * from the buffer would miss them. */
	bool settling = !writeback_in_flight(n) && !write_buffer_empty(&n->file.sent);
	if (!settling && n->journal && file_journal_is_bloated(n)) {
		file_rewrite(fs, n, JOURNAL_COMPACT);
		shared_blocks_trim(&fs->keep->blocks);
	}
}

void kept_file_edited(void *fs, struct file *f, const struct file_edit *edit)
{
	struct inode *n = (struct inode *)((char *)f - offsetof(struct inode, file));

	if (!is_final(n))
		file_journal_edit(fs, n, edit);
}

void kept_file_written(struct fs *fs, struct inode *n)
{
	commit_journal(fs, n, kept_write_in_progress(), RECORD_IF_NEW);
}

void kept_file_changed(struct fs *fs, struct inode *n)
{
	commit_journal(fs, n, 0, RECORD_ALWAYS);
}

void kept_file_sent(struct fs *fs, struct inode *n, const struct command *c)
{
	if (is_final(n))
		return;
	kept_progress(fs);
	file_journal_checkpoint(fs, n, c);
	commit_journal(fs, n, 0, RECORD_IF_NEW);
}

/* Trims the journal after a writeback. A held save (stored by the cluster, but not yet committed)
 * keeps its checkpoint, since the next daemon must find out what became of it. */
void kept_file_settled(struct fs *fs, struct inode *n, enum kept_outcome outcome)
{
	struct file_journal *j = n->journal;

	if (!j)
		return;
	/* A later checkpoint than `sent` is that of the next held save (held_save_send_next). */
	if (outcome == KEPT_HELD)
		j->held = j->sent = j->newest;
	else if (outcome == KEPT_COMMITTED)
		file_rewrite(fs, n,
			     j->newest == j->sent ? JOURNAL_FROM_BUFFER : JOURNAL_AFTER_SENT);
	else if (!held_save_has_parts(n) && j->newest == j->sent)
		file_rewrite(fs, n, JOURNAL_FROM_BUFFER);
}

void kept_file_dropped(struct fs *fs, struct inode *n)
{
	file_rewrite(fs, n, writeback_in_flight(n) ? JOURNAL_WITHOUT_LAST : JOURNAL_FROM_BUFFER);
}

void kept_file_record(struct fs *fs, struct inode *n)
{
	file_rewrite(fs, n, JOURNAL_FROM_BUFFER);
}

static bool has_idle_checkpoint(const struct inode *n)
{
	return n->journal && n->journal->newest && !writeback_in_flight(n) && !held_save_exists(n);
}

void kept_file_withdrawn(struct fs *fs, struct inode *n)
{
	if (!is_final(n) && has_idle_checkpoint(n))
		kept_file_record(fs, n);
}

void kept_file_hand_over(struct fs *fs, struct inode *n)
{
	/* Drop a checkpoint that can no longer commit, so the next daemon need not look for it.
	 * That of a held save may have committed, unless kept_file_withdrawn has dropped it. */
	if (has_idle_checkpoint(n) && !n->journal->held)
		kept_file_record(fs, n);
	else
		kept_file_changed(fs, n);
	if (!n->journal)
		return;
	n->recorded |= RECORDED_FINAL;
	n->file.unlinked = true; /* This prevents any further writeback. */
}

void kept_file_forget(struct fs *fs, struct inode *n)
{
	struct shared_log old = is_final(n) ? (struct shared_log){0} : file_journal_remove(fs, n);

	log_free(fs, &old);
}

/* --- Restoring --- */

/* Returns false if the store position f->stored now holds a different record. That can happen on a
 * mirror (a read-only replica) that has refetched changes after a crash. */
static bool version_is_same(struct fs *fs, const struct inode *n)
{
	const struct file *f = &n->file;
	struct record r = {0};
	struct rev newest;

	if (mvcc_locate_inode(fs->mvcc, n->ino, &newest) == 0 && newest.main == f->stored.main &&
	    newest.sub == f->stored.sub)
		return true;
	int error = mvcc_get_stored(fs->mvcc, f->stored, &r);
	/* -ENODATA means that the record was compacted, not replaced. */
	bool same = error == -ENODATA ||
		    (!error && r.ino == n->ino && r.size == (uint64_t)f->st.st_size);
	record_done(&r);
	return same;
}

/* For a file whose version is gone: switches to the newest if that is the same or being written. */
void kept_file_replace_version(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;
	struct record r = {0};

	if (n->kind == INODE_FILE && file_newest_record(fs->mvcc, n->ino, &r) == 0 &&
	    (r.rewritten <= f->version || f->written.truncate_to == 0 ||
	     n->recorded & RECORDED_WRITTEN)) {
		/* The content differs: writers continue, but a nonzero lost_size fails reads. */
		if (r.rewritten > f->version && f->written.truncate_to != 0) {
			f->lost_size = MAX(MAX(f->lost_size, file_size(f)), 1);
			n->version.unhashed = true;
		}
		f->cut_overtaken |= r.rewritten > f->version;
		n->recorded |= RECORDED_STALE;
		n->cached = (struct cached_permissions){.changed_ns = clock_mono_ns()};
		file_switch_to(f, &r);
		return;
	}
	record_done(&r);
	/* The inode becomes a deleted file whose reads fail. Programs that run from it can continue
	 * with the pages that the kernel has. */
	n->kind = INODE_FILE;
	f->version = 0;
	f->unlinked = true;
	n->version.unhashed = true;
	n->cached = (struct cached_permissions){.changed_ns = clock_mono_ns()};
	n->recorded = (n->recorded | RECORDED_LOST) & ~RECORDED_STALE;
	f->st.st_mode &= S_IFMT;
}

/* Replays a dirty file's journal. On failure, it marks the changes as lost and the caches stale. */
static void changes_restore(struct fs *fs, struct inode *n, uint32_t journal)
{
	int error = journal ? file_journal_replay(fs, n, journal) : -EBADMSG;

	/* The size that the kernel has is unknown and must not shrink, so assume the maximum. */
	if (error == -EBADMSG)
		n->file.lost_size = fs->settings->max_file;
	if (error)
		n->recorded |= RECORDED_LOST;
	if (error || !fs->keep->state->stopped)
		n->recorded |= RECORDED_STALE;
	if (error)
		n->cached = (struct cached_permissions){.changed_ns = clock_mono_ns()};
}

void kept_files_report_lost(struct fs *fs)
{
	uint64_t count = 0;
	struct fields c;

	/* The flags are the first field of a record. Its numbers may belong to another history. */
	for (uint32_t i = 0; i < fs->keep->records.counts[KEPT_FILE]; i++)
		count += kept_get(fs, KEPT_FILE, i, &c) && fields_get(&c) & RECORDED_DIRTY;
	if (count)
		losses_report_unnamed(fs, count);
}

/* Restores a file from its record `c`, and from its journal. Returns -EBADMSG for a bad record. */
int kept_file_restore(struct fs *fs, struct inode *n, struct fields *c)
{
	struct file *f = &n->file;
	uint32_t journal = 0;

	file_fields(c, n, &journal);
	if (!reader_done(&c->in) || f->version > mvcc_revision(fs->mvcc))
		return -EBADMSG;
	/* A new file's name stays reserved in the cluster across a restart only with this bit. */
	if (!(n->creation.reservation & RESERVE_INHERITED_BIT))
		n->creation.reservation = 0;
	if (n->recorded & RECORDED_DIRTY && n->kind == INODE_FILE)
		changes_restore(fs, n, journal);
	n->recorded &= ~RECORDED_DIRTY;
	/* An unlink of a new file updates the inode's record first, so this one may lag behind. */
	f->unlinked |= n->kind == INODE_FILE && !f->version && !n->name;
	f->dirty_budget = &fs->inodes.dirty_budget;
	f->observer = &fs->inodes.edits;
	budget_count(f->dirty_budget, &f->part, f->part.uid, write_buffer_cost(&f->written));
	n->version.superseded_ns = clock_mono_ns();
	if (n->kind == INODE_FILE && f->version && f->st.st_ino != n->ino)
		aliases_restore(&fs->inodes.aliases, n->ino,
				(struct alias){f->st.st_ino, f->version});
	if (f->version && n->type != S_IFDIR && !version_is_same(fs, n))
		kept_file_replace_version(fs, n);
	return 0;
}
