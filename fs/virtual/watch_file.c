/* watch_file.c: serves @watch, a virtual file that yields one line per change of the file or
 * directory that it watches. watch_stream.c produces the lines. */
#include "fs/virtual/watch_file.h"

#include "fs/cache/entry.h"
#include "fs/fuse/handle.h"
#include "fs/fuse/offload.h"
#include "fs/virtual/app_group.h"
#include "fs/virtual/control.h"
#include "fs/virtual/history.h"
#include "fs/virtual/history_access.h"
#include "fs/virtual/watch_stream.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

/* Checks the watched file or directory, which must exist, and derives the attributes of its @watch.
 * Read permission on the target allows watching it. Mode bits can't express an ACL, so the @watch
 * file of a target with an ACL gets mode 0444. The daemon checks access itself in every case. */
static int stat_watched_at(const struct request *rq, const struct inode *n, uint64_t rev,
			   unsigned want, struct stat *st)
{
	struct record r = {0};
	struct span acl;
	int error = past_get(rq, (struct span){n->virt.key, n->virt.key_size}, rev, want, &r);

	if (!error && n->virt.below && !S_ISDIR(r.mode))
		error = -ENOTDIR;
	if (!error) {
		bool has_acl = rq->fs->config.acl &&
			       xattrs_find(r.xattrs, span_of_string(ACL_ACCESS), &acl) == 0;
		attr_synthetic(n->number, S_IFREG | (has_acl ? 0444 : r.mode & 0444), st);
		control_show_size(0, st);
		st->st_uid = r.uid;
		st->st_gid = r.gid;
	}
	record_done(&r);
	return error;
}

/* Like stat_watched_at, at the revision that `n` shows (0 is the present). If a directory has
 * changed since LOOKUP checked the parent, it repeats the read at an explicit revision, because
 * only such a read checks the permissions of all ancestors. */
static int stat_watched(const struct request *rq, const struct inode *n, unsigned want,
			struct stat *st)
{
	struct mvcc *m = rq->fs->mvcc;
	int error = stat_watched_at(rq, n, n->virt.rev, want, st);

	if (!n->virt.rev && mvcc_directories_revision(m) > n->checked)
		error = stat_watched_at(rq, n, mvcc_revision(m), want, st);
	return error;
}

/* Writes the key of the file or directory that rq->name watches. Returns its length. */
static int watched_key(struct request *rq, size_t base_len, char key[INODE_KEY_SIZE])
{
	char base[NAME_MAX + 1];

	memcpy(base, rq->name, base_len);
	base[base_len] = '\0';
	if (rq->inode->kind == INODE_PAST)
		return revision_key(rq->inode, base_len ? base : NULL, key);
	return entry_key(rq->fs, rq->inode, base_len ? base : NULL, key);
}

/* Answers the LOOKUP of NAME@watch or DIR/@watch. `error` is the result of the previous step. */
void watch_file_lookup(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	char key[INODE_KEY_SIZE];
	size_t base_len = entry_parse(fs, rq->inode, rq->name).base_len;
	struct stat st;
	int size = watched_key(rq, base_len, key);

	if (!error && size < 0)
		error = size;
	if (error) {
		request_reply(rq, error);
		return;
	}
	struct inode *n = inode_new(&fs->inodes, INODE_CONTROL, S_IFREG,
				    (struct span){key, (size_t)size}, rq->inode->virt.rev);
	n->virt.shape = PATH_WATCH;
	n->virt.below = base_len == 0; /* DIR/@watch covers everything below DIR. */
	n->virt.is_now = rq->inode->virt.is_now;
	n->checked = rq->lookup.checked_revision;
	error = stat_watched(rq, n, 0, &st); /* 0: a LOOKUP needs no access to the target. */
	if (!error) {
		n->shown.mode = st.st_mode;
		n->shown.uid = st.st_uid;
		n->shown.gid = st.st_gid;
		entry_reply(rq, n, &st, 0, 0); /* Timeouts of 0: cache nothing. */
		return;
	}
	inode_forget(&fs->inodes, n, 1);
	request_reply(rq, error);
}

/* Repeats the attributes that LOOKUP found. The watched path may by now lead into a directory that
 * the caller can't search. */
void watch_file_getattr(struct request *rq)
{
	const struct inode *n = rq->inode;
	struct stat st;

	attr_synthetic(n->number, n->shown.mode, &st);
	control_show_size(0, &st);
	st.st_uid = n->shown.uid;
	st.st_gid = n->shown.gid;
	request_attr(rq, &st, 0);
}

static struct past_reader local_reader_of(const struct request *rq)
{
	struct past_reader reader = past_reader_of(rq);

	reader.user.uid = uid_to_local(reader.user.uid);
	for (size_t i = 0; i < reader.user.groups_count; i++)
		reader.user.groups[i] = gid_to_local(reader.user.groups[i]);
	return reader;
}

/* Opens the stream. The @watch of an old revision starts after it, and any other starts now. */
static void open_stream(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	const struct stream_position start = {.from.main = n->virt.rev ? n->virt.rev + 1 : 0};
	struct stream *s = NULL;
	struct stat st;

	if (!error)
		error = stat_watched(rq, n, R_OK, &st);
	if (!error)
		error = stream_open(rq->fs->streams, local_reader_of(rq),
				    (struct span){n->virt.key, n->virt.key_size}, n->virt.below,
				    start, STREAM_NEW, &s);
	if (error) {
		request_reply(rq, error == -ENOENT ? -ESTALE : error); /* Redo the LOOKUP. */
		return;
	}
	struct handle *h = handle_new(rq->fs, n, rq->pid);
	h->stream = s;
	h->close_stream = stream_close;
	h->uid = stream_user(s)->uid; /* The next daemon makes its reader from this. */
	rq->open.file.fh = h->id;
	rq->handle = h;
	rq->open.file.direct_io = 1;
	rq->open.file.nonseekable = 1;
	rq->open.file.noflush = 1;
	request_record_reply(rq, 0);
	if (fuse_reply_open(rq->req, &rq->open.file) == -ENOENT)
		handle_close(rq->fs, h); /* The open was interrupted, so no RELEASE will follow. */
	request_end(rq);
}

static void open_checked(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		offload_read(rq, open_stream);
}

void watch_file_open(struct request *rq)
{
	bool writes =
		(rq->open.file.flags & O_ACCMODE) != O_RDONLY || (rq->open.file.flags & O_TRUNC);

	if (writes)
		request_reply(rq, -EROFS);
	else if (rq->inode->virt.rev)
		past_dispatch(rq, open_stream);
	else if (app_group_admits(rq))
		open_checked(rq, 0);
	else
		history_check_caller(rq, HISTORY_CONTINUE, open_checked);
}

/* `error` is ignored, because the stream itself checks whether the store is readable. */
static void read_now(struct request *rq, int error)
{
	(void)error;
	stream_read(rq->handle->stream, rq, rq->io.size, !(rq->io.open_flags & O_NONBLOCK));
}

static void poll_now(struct request *rq, int error)
{
	unsigned events = stream_poll(rq->handle->stream, rq->io.poll);

	(void)error; /* The stream itself checks whether the store is readable. */
	request_record_reply(rq, 0);
	fuse_reply_poll(rq->req, events);
	request_end(rq);
}

/* Passes the request to the offload thread on behalf of the user who opened the file. The stream
 * checks that user's permissions, and the kernel may report no caller for this request. */
static void offload_as_opener(struct request *rq, request_step *next)
{
	rq->uid = uid_to_cluster(rq->handle->uid);
	offload(rq, next);
}

/* Returns whether app_group= covers the open watch. A stream has none of root's groups. */
static bool group_may_read(const struct request *rq)
{
	const struct inode_virtual *virt = &rq->inode->virt;

	return (virt->is_now || !virt->rev) &&
	       (app_group_has(rq->fs, stream_user(rq->handle->stream)) || app_group_admits(rq));
}

void watch_file_read(struct request *rq)
{
	const uint32_t uid = uid_to_cluster(rq->handle->uid);
	/* A kept mount can have a watch that was opened before history= refused its user. */
	int error = history_admits(rq->fs, uid) || group_may_read(rq)
			    ? 0
			    : history_check_user(rq->fs, uid);

	if (error)
		request_reply(rq, error);
	else
		offload_as_opener(rq, read_now);
}

void watch_file_poll(struct request *rq, struct fuse_pollhandle *poll)
{
	rq->io.poll = poll;
	offload_as_opener(rq, poll_now);
}
