/* replay.c: after a restart, restores a file's uncommitted changes from its journal in shared
 * memory. The journal has a checkpoint for each writeback, with the timestamps that it sets.
 *
 * The last daemon may have died with a command in flight, or with an unfinished (held) save, which
 * the cluster has committed since. Sending those bytes again would double an append, or undo a
 * later save of another machine. So the store is asked about each checkpoint (save_outcome.h). What
 * follows the last committed one is restored only if it is certain that it was not committed. */
#include "ext/keep_mount/file_journal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/writeback/writeback.h"
#include "store/replica/save_io.h"

#include <errno.h>
#include <stdlib.h>

/* The search for the last checkpoint that was committed. */
struct search {
	int found;            /* The index of that checkpoint, or -1. */
	struct record record; /* The record that its command has made. */
};

static struct save_trace trace_of(const struct inode *n, const struct file_journal_content *content,
				  int index)
{
	const struct checkpoint *all = content->checkpoints, *p = &all[index];
	/* A command that only adds attributes has the mtime of the one before it. */
	const bool has_own_mtime = index == 0 || p->mtime_ns != all[index - 1].mtime_ns;

	return (struct save_trace){.ino = n->ino,
				   .dir = n->name && !n->file.unlinked ? all[0].dir : 0,
				   .name = n->name,
				   .author_uid = writeback_author(n),
				   .after = p->revision,
				   .ctime_ns = p->ctime_ns,
				   .mtime_ns = has_own_mtime ? p->mtime_ns : 0,
				   .is_mtime_chosen = p->attr.mask & SET_MTIME};
}

/* Finds the last committed checkpoint. Returns false if a later one may be committed too. */
static bool find_committed(struct fs *fs, const struct inode *n,
			   const struct file_journal_content *content, struct search *s)
{
	bool is_known = true;

	for (int i = (int)content->checkpoints_count; s->found < 0 && i-- > 0;) {
		const struct save_trace trace = trace_of(n, content, i);
		const enum save_outcome outcome = store_save_outcome(fs->store, &trace, &s->record);
		if (outcome == SAVE_COMMITTED)
			s->found = i;
		else if (outcome != SAVE_NOT_COMMITTED || !fs->keep->settled)
			is_known = false;
	}
	return is_known;
}

/* Switches the file to the committed version `r`. A new file also drops its creation state. */
static void switch_to_committed(struct inode *n, struct record *r)
{
	if (!n->file.version) {
		n->ino = r->ino;
		n->creation.reservation = 0;
		free(n->creation.creator);
		n->creation.creator = NULL;
		free(n->name);
		n->name = NULL;
	}
	/* Forget the cached permissions: the version can include other machines' changes. */
	n->cached = (struct cached_permissions){.changed_ns = clock_mono_ns()};
	if (file_version_of(r) > n->file.version)
		file_switch_to(&n->file, r);
}

/* Restores the changes after the last committed checkpoint. -ETIMEDOUT means it is unknown. */
static int replay_content(struct fs *fs, struct inode *n, struct file_journal_content *content)
{
	struct search s = {.found = -1};
	bool known = find_committed(fs, n, content, &s), fits = true;

	if (!known)
		writeback_note_unknown(n);
	if (s.found >= 0) {
		switch_to_committed(n, &s.record);
		attr_change_subtract(&n->file.attr, &content->checkpoints[s.found].attr);
		/* A chmod or chown that is left has failed, or runs again. At close(2), it could
		 * reach content that another machine has saved by then. */
		n->file.attr.mask &= ~(uint32_t)SET_PERMISSIONS;
		n->journal->holder = content->checkpoints[s.found].holder;
		file_journal_skip(content, (uint32_t)s.found);
	}
	record_done(&s.record);
	/* An abandoned command's writers already got an error, so it must not be sent again. */
	known &= !(n->recorded & RECORDED_ABANDONED) || s.found >= 0;
	while (content->checkpoints_count)
		fits &= file_journal_merge(content, 0);
	n->file.written = content->parts[0];
	write_buffer_init(&content->parts[0]);
	if (s.found >= 0 && write_buffer_empty(&n->file.written))
		n->file.writer = 0;
	return !fits ? -EBADMSG : known ? 0 : -ETIMEDOUT;
}

int file_journal_replay(struct fs *fs, struct inode *n, uint32_t first_block)
{
	struct file_journal_content content = {0};
	struct shared_log log;
	struct fields c;
	int error = -EBADMSG;

	if (!shared_log_adopt(&fs->keep->blocks, first_block, &log, &content.bytes))
		goto out;
	n->journal = xcalloc(1, sizeof(*n->journal));
	n->journal->log = log;
	if (!file_journal_decode(&content))
		goto out;
	fields_decode(&c, content.state, fs->keep->gap_ns);
	kept_changes_fields(&c, n);
	if (!reader_done(&c.in))
		goto out;
	kept_write_is_journaled(fs, content.written_by);
	error = replay_content(fs, n, &content);
out:
	file_journal_content_done(&content);
	return error;
}
