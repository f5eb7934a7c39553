/* replay.c: after a restart, restores a file's uncommitted changes from its journal in shared
 * memory. The journal has a checkpoint for each writeback, with the timestamps that it sets.
 *
 * The last daemon may have died with a command in flight, or with an unfinished (held) save, which
 * the cluster has committed since. Sending those bytes again would double an append, or undo a
 * later save of another machine. So the store's history is searched for those timestamps, and only
 * what follows the last committed checkpoint is restored. */
#include "fs/keep/file_journal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/fuse/own_revisions.h"
#include "fs/sync/writeback.h"

#include <errno.h>
#include <stdlib.h>

#define BATCH_RECORDS 4096u

/* The search for the last checkpoint that was committed. */
struct search {
	struct fs *fs;
	const struct inode *n;
	const struct file_journal_content *content;
	int found;            /* The index of that checkpoint, or -1. */
	struct record record; /* The record that its command has made. */
};

/* Returns the index of the checkpoint whose command wrote `r`, or -1. It matches by ctime, and else
 * by mtime, because the store changes a ctime that would go backwards. Programs can set any mtime,
 * so that match counts only for this node's writes, and picks the earliest checkpoint. An mtime
 * that the writer has chosen never selects another inode, which the writer could then read. */
static int checkpoint_of(const struct search *s, const struct record *r)
{
	const struct checkpoint *all = s->content->checkpoints;
	int count = (int)s->content->checkpoints_count;

	for (int i = count; i-- > 0;)
		if (r->ctime_ns == all[i].ctime_ns && r->stored.main > all[i].revision)
			return i;
	for (int i = 0; i < count && !(r->flags & RECORD_ATTRIBUTES); i++)
		if (all[i].mtime_ns && r->mtime_ns == all[i].mtime_ns &&
		    r->stored.main > all[i].revision &&
		    (r->ino == s->n->ino || !(all[i].attr.mask & SET_MTIME)) &&
		    own_revisions_is_of_node(s->fs, r->stored.main, NULL))
			return i;
	return -1;
}

/* Keeps `r` in the search if it matches a later checkpoint than any so far, and else frees it. */
static void compare_record(struct search *s, struct record *r)
{
	int index = checkpoint_of(s, r);

	if (index <= s->found) {
		record_done(r);
		return;
	}
	record_done(&s->record);
	s->record = *r;
	s->found = index;
}

/* A new file may have merged into another one with its name. */
static bool is_of_file(const struct search *s, const struct mvcc_event *e)
{
	const struct inode *n = s->n;
	uint64_t dir = s->content->checkpoints[0].dir;

	return e->ino == n->ino || writeback_may_have_merged(s->fs, n, e, dir, n->name);
}

static void compare_event(void *ctx, const struct mvcc_event *e)
{
	struct search *s = ctx;
	struct record r = {0};

	if (e->type == MVCC_EVENT_PUT && is_of_file(s, e) &&
	    mvcc_get_stored(s->fs->mvcc, e->rev, &r) == 0)
		compare_record(s, &r);
}

/* Returns whether the history shows which checkpoint was committed. */
static bool search_history(struct search *s)
{
	struct mvcc *m = s->fs->mvcc;
	const int last = (int)s->content->checkpoints_count - 1;
	const uint64_t since = s->content->checkpoints[0].revision, end = mvcc_revision(m);
	struct rev from = {since + 1, 0};
	struct record newest = {0};
	int error = 0;

	while (!error && s->found < last && from.main <= end)
		error = mvcc_events(m, &from, BATCH_RECORDS, compare_event, s);
	/* After a compaction, the file's newest version can still tell. */
	if (error && file_newest_record(m, s->n->ino, &newest) == 0) {
		error = file_version_of(&newest) <= since ? 0 : error;
		compare_record(s, &newest);
	}
	return s->found == last || (!error && s->fs->keep->settled);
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
	struct search s = {.fs = fs, .n = n, .content = content, .found = -1};
	bool known = content->checkpoints_count == 0 || search_history(&s), fits = true;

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
