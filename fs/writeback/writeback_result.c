/* writeback_result.c: decides what a command's result means for the changes that it carries. The
 * result can mislead: a Raft snapshot hides it, and the cluster commits a held save by itself while
 * this daemon is silent. The changes are then sent again only if the store proves that they were
 * not committed (save_outcome.h). ext/keep_mount/replay.c applies the same rule after a restart. */
#include "fs/writeback/writeback_internal.h"

#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/writeback/held_save.h"

#include <errno.h>
#include <stdlib.h>

/* The search of the history is limited, because it blocks the apply thread. */
#define SEARCH_RECORDS_MAX (256u << 10)

struct command_result writeback_result_of(const struct record *version)
{
	struct command_result result = {.revision = version->stored.main, .attr = *version};

	result.attr.key = result.attr.xattrs = result.attr.data = (struct span){NULL, 0};
	result.attr.memory = NULL;
	result.attr.hold = NULL;
	return result;
}

uint32_t writeback_author(const struct inode *n)
{
	const struct file *f = &n->file;
	const uint32_t writer = f->sent_writer ? f->sent_writer : f->writer;

	return writer ? writer : f->st.st_uid;
}

static struct save_trace sent_trace(const struct inode *n)
{
	return (struct save_trace){.after = n->writeback.sent_revision,
				   .ctime_ns = n->file.sent_changed_ns,
				   .mtime_ns = n->file.sent_written_ns,
				   .hold = held_save_number(n)};
}

/* Adds the file to `trace`, and asks the store about that save. */
static enum save_outcome outcome_of(struct fs *fs, struct inode *n, struct save_trace trace,
				    struct record *version)
{
	struct inode_place place = {0};

	if (!n->file.version)
		inode_place(&fs->inodes, n, &place);
	trace.ino = n->ino;
	trace.dir = place.dir;
	trace.name = place.dir ? place.name : NULL;
	trace.author_uid = writeback_author(n);
	trace.records_max = SEARCH_RECORDS_MAX;
	return store_save_outcome(fs->store, &trace, version);
}

/* Returns whether the version before `r` is the one on which the inode's changes were based. */
static bool follows_base(struct mvcc *m, const struct inode *n, const struct record *r)
{
	struct record before = {0};
	bool follows = mvcc_get(m, r->key, r->stored.main - 1, &before) == 0 &&
		       before.ino == n->ino && before.modified.main == n->file.version;

	record_done(&before);
	return follows;
}

bool writeback_find_result(struct fs *fs, struct inode *n, struct command_result *result)
{
	struct save_trace trace = sent_trace(n);
	struct record r = {0};

	/* Only new data has a unique mtime, and another node could have committed a held save. */
	if (!n->file.version || !n->file.sent.bytes || n->file.sent_attr.mask ||
	    held_save_is_storing(n) || held_save_is_committing(n) || held_save_has_parts(n))
		return false;
	trace.ctime_ns = 0;
	if (outcome_of(fs, n, trace, &r) != SAVE_COMMITTED)
		return false;
	*result = writeback_result_of(&r);
	result->merged = !follows_base(fs->mvcc, n, &r);
	record_done(&r);
	return true;
}

static bool is_refusal(int error)
{
	return error && error != -ETIMEDOUT && error != -ECANCELED && error != -EINTR;
}

/* Judges a failed command whose held save is not committed yet, but may be at any time. The next
 * command then refers to the stored parts again. -ERANGE says that the cluster can't use them. */
static enum verdict judge_waiting(const struct inode *n, int error)
{
	if (!error || error == -ERANGE || (is_refusal(error) && held_save_is_closed(n)))
		return VERDICT_AS_REPORTED;
	/* No next command follows if the writers have given up. */
	return n->writeback.state == WRITEBACK_ABANDONED ? VERDICT_UNKNOWN : VERDICT_STILL_HELD;
}

/* Judges a command whose data the cluster has stored before, as a held save. Once that save has
 * ended, its commit only looks the file up. For a new file, it fails with ENOENT, or succeeds with
 * whichever file has the name by now. */
static enum verdict judge_stored(struct request *rq, int error, struct record *version)
{
	struct inode *n = rq->inode;
	const struct command_result *result = &rq->op.result;
	const bool has_only_looked = !n->file.version && held_save_is_committing(n) &&
				     (error ? error == -ENOENT : !result->changed);

	if (!has_only_looked && (!error || (error == -ESTALE && n->file.version)))
		return VERDICT_AS_REPORTED;
	const enum save_outcome outcome = outcome_of(rq->fs, n, held_save_trace(n), version);
	if (outcome == SAVE_COMMITTED)
		return VERDICT_COMMITTED;
	if (outcome == SAVE_UNKNOWN && file_newest_record(rq->fs->mvcc, n->ino, version) == 0 &&
	    held_save_matches(rq->fs, n, version))
		return VERDICT_COMMITTED;
	/* An empty file that merges into another one makes no version, so it needs none. */
	if (!error && !n->file.sent.bytes)
		return VERDICT_AS_REPORTED;
	if (outcome == SAVE_UNKNOWN)
		return VERDICT_UNKNOWN;
	if (outcome == SAVE_NOT_COMMITTED && has_only_looked)
		return VERDICT_NOT_COMMITTED;
	return judge_waiting(n, error);
}

/* Returns whether anyone can still read `version` in the history. An open file keeps its version
 * readable even after that was erased, so this looks it up by name. */
static bool is_in_history(struct mvcc *m, const struct record *version)
{
	struct record r = {0};
	const bool is_there =
		mvcc_get(m, version->key, version->stored.main, &r) == 0 && r.ino == version->ino;

	record_done(&r);
	return is_there;
}

/* Judges whether the data of the save `trace` may be sent again, together with newer data. If it
 * was or may have been committed, the store must still have it, in the history or as the file's
 * content, because an erased secret would otherwise return. `version` then gets that version. */
static enum verdict judge_continued(struct request *rq, struct save_trace trace,
				    struct record *version)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	struct record newest = {0};

	trace.is_published_if_file_exists = false; /* Only the save's own version will do. */
	const enum save_outcome outcome = outcome_of(fs, n, trace, version);
	if (outcome == SAVE_NOT_COMMITTED || outcome == SAVE_STILL_HELD)
		return VERDICT_AS_REPORTED;
	const bool is_found = outcome == SAVE_COMMITTED;
	if (file_newest_record(fs->mvcc, is_found ? version->ino : n->ino, &newest) != 0)
		return is_found && !n->file.version ? VERDICT_REMOVED : VERDICT_UNKNOWN;
	if (is_found &&
	    (newest.rewritten == version->rewritten || is_in_history(fs->mvcc, version))) {
		record_done(&newest);
		return VERDICT_AS_REPORTED;
	}
	record_done(version);
	*version = newest;
	return held_save_matches(fs, n, version) ? VERDICT_AS_REPORTED : VERDICT_UNKNOWN;
}

/* Returns whether a split save may continue. Its first part is sent again, so the store must still
 * have that. The rest of a very large file is sent alone, so its content must be unchanged. */
static bool may_resume(struct mvcc *m, const struct inode *n)
{
	const struct file *f = &n->file;
	struct record newest = {0};
	const bool is_unchanged =
		file_newest_record(m, n->ino, &newest) == 0 && file_has_content_of(f, &newest);

	record_done(&newest);
	return is_unchanged ||
	       (f->loaded && file_size(f) <= STORE_SAVE_BYTES_MAX && is_in_history(m, &f->record));
}

/* Switches a new file to its published `version`, and keeps its changes. They are then sent by
 * inode number, so that they follow a rename, and can't create the file a second time. */
static void switch_to_published(struct fs *fs, struct inode *n, struct record *version)
{
	losses_renumber(fs, n->ino, version->ino);
	inode_set_ino(&fs->inodes, n, version->ino);
	inode_remove(&fs->inodes, n);
	n->creation.reservation = 0;
	free(n->creation.creator);
	n->creation.creator = NULL;
	inode_unhash(n, version);
	permission_forget(fs, n);
	n->file.loaded = n->open.handles;
	if (n->file.loaded)
		permission_note_sent(fs, n, version);
	file_switch_to(&n->file, version);
	page_inval_attr(fs, n);
	KEEP(fs, file_changed, fs, n);
}

/* Decides whether held bytes may be sent again, after the cluster has refused a probe or a command
 * that builds on them. Nothing else allows that (held_save_is_probing). */
static enum verdict judge_resend(struct request *rq, int error, struct record *version)
{
	struct inode *n = rq->inode;
	enum verdict verdict = VERDICT_AS_REPORTED;

	if (held_save_has_parts(n))
		verdict = judge_continued(rq, held_save_trace(n), version);
	if (verdict != VERDICT_AS_REPORTED)
		return verdict;
	if (!version->ino && held_save_is_split(n) && !may_resume(rq->fs->mvcc, n))
		return VERDICT_UNKNOWN;
	if (version->ino && !n->file.version)
		switch_to_published(rq->fs, n, version);
	else if (error != -ERANGE)
		return VERDICT_AS_REPORTED;
	/* Other errors can arise on this node, whose store may then be out of date. */
	if (error == -ERANGE && n->writeback.state != WRITEBACK_ABANDONED)
		held_save_allow_resend(n);
	return VERDICT_NOT_COMMITTED;
}

/* Judges a command with new data whose result a snapshot has hidden. writeback_find_result has
 * already looked for that of an existing file. */
static enum verdict judge_hidden(struct request *rq, struct record *version)
{
	struct inode *n = rq->inode;
	const struct file *f = &n->file;
	const bool has_more = !write_buffer_empty(&f->written);

	/* A new file's whole content can be sent again with later data, but an append can't. */
	if (f->version || (f->sent.tail.size && (has_more || f->unlinked)))
		return VERDICT_UNKNOWN;
	if (f->unlinked)
		return VERDICT_AS_REPORTED;
	if (has_more)
		return judge_continued(rq, sent_trace(n), version);
	const enum save_outcome outcome = outcome_of(rq->fs, n, sent_trace(n), version);
	if (outcome == SAVE_COMMITTED)
		return VERDICT_COMMITTED;
	return outcome == SAVE_NOT_COMMITTED ? VERDICT_AS_REPORTED : VERDICT_UNKNOWN;
}

enum verdict writeback_judge(struct request *rq, int error, struct record *version)
{
	struct inode *n = rq->inode;
	const struct file *f = &n->file;
	const bool is_hidden = error == -ETIMEDOUT && rq->op.decided;

	if (error == -ESHUTDOWN)
		return VERDICT_AS_REPORTED;
	if (held_save_adds_no_data(n) && write_buffer_empty(&f->written) && !f->unlinked)
		return judge_stored(rq, error, version);
	if (is_hidden && held_save_is_probing(n))
		error = -ERANGE; /* No probe succeeds. */
	/* A mark has no content, so the cluster never commits it. */
	else if (is_hidden && (f->version || !held_save_omits_content(n)))
		return judge_hidden(rq, version);
	if (!error || f->unlinked)
		return VERDICT_AS_REPORTED;
	if (error == -ERANGE || (is_refusal(error) && !f->version))
		return judge_resend(rq, error, version);
	/* A failed commit would end the held save, which is the only record of what was stored. */
	if (held_save_is_committing(n) && held_save_adds_no_data(n) && !held_save_is_closed(n) &&
	    n->writeback.state != WRITEBACK_ABANDONED)
		return VERDICT_STILL_HELD;
	return VERDICT_AS_REPORTED;
}
