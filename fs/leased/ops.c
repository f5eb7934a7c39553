/* ops.c: the FUSE operations on NAME@lease@TTL. The kernel holds the inode's lock during a write(2)
 * or fsync(2), so a file has only one of them at a time. */
#include "fs/leased/internal.h"

#include "base/random.h"
#include "fs/cache/entry.h"
#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"
#include "fs/locks/fence.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"
#include "fs/virtual/app_group.h"

#include <errno.h>
#include <fcntl.h>

#define LEASED_MODE (S_IFREG | 0200)

/* Builds the command of a CREATE, without content. Its key is only the name. */
static struct command first_command(struct request *rq)
{
	struct command c = request_command(rq, COMMAND_LEASED_FILE);

	c.format = FORMAT_CONDITIONS;
	c.key = span_of_string(rq->name);
	c.dir_ino = rq->inode->ino;
	c.mode = rq->create.mode & 0777;
	c.create.umask = fuse_req_ctx(rq->req)->umask;
	c.lease.id = random_nonzero();
	c.lease.ttl_s = rq->create.ttl_s;
	permission_attach(rq, rq->inode, &c);
	/* All groups go along, as the directory's permissions can change while it is open. */
	if (rq->uid)
		caller_complete(&c.checks.rights.caller, rq->pid);
	return c;
}

static void create_reply(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct stat st;

	if (error || (error = permission_check_above(rq, rq->inode)) ||
	    (error = fence_name(fs, rq->inode, rq->name, rq->uid, rq->pid, &(uint64_t){0}))) {
		request_reply(rq, error);
		return;
	}
	retry_end_walk(fs, rq->pid);
	const struct command c = first_command(rq);
	struct inode *n = inode_new(&fs->inodes, INODE_CONTROL, LEASED_MODE, (struct span){0}, 0);
	n->virt.shape = PATH_LEASE;
	/* The opening thread may exit long before its process. */
	struct handle *h = handle_new(fs, n, caller_process(rq->pid));
	h->uid = rq->uid;
	if ((error = leased_file_add(fs, h, &c))) {
		handle_close(fs, h);
		inode_forget(&fs->inodes, n, 1);
		request_reply(rq, error);
		return;
	}
	attr_synthetic(n->number, LEASED_MODE, &st);
	const struct fuse_entry_param e = entry_param(fs, n, &st, 0, 0);
	rq->handle = h;
	rq->create.file.fh = h->id;
	rq->create.file.direct_io = rq->create.file.noflush = 1;
	request_record_reply(rq, 0);
	if (fuse_reply_create(rq->req, &e, &rq->create.file) == -ENOENT) {
		leased_file_release(fs, h); /* The open was interrupted, so no RELEASE follows. */
		handle_close(fs, h);
		inode_forget(&fs->inodes, n, 1);
	}
	request_end(rq);
}

static void create_check_path(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		stale_dir_revalidate(rq, STALE_DIR_CALL, create_reply);
}

/* Handles the CREATE, which changes nothing in the cluster.
 *
 * 1. app_group_check_server refuses servers.
 * 2. create_check_path passes a read barrier, and checks the path to the directory.
 * 3. create_reply makes the handle. */
void leased_file_create(struct request *rq)
{
	struct fs *fs = rq->fs;
	const uint64_t ttl_s = entry_parse(fs, rq->inode, rq->name).number;
	const int flags = rq->create.file.flags;
	int error = entry_cut_to_base(fs, rq->inode, rq->name);

	/* With O_APPEND, the kernel would choose the offsets by a size that it does not know. */
	if (ttl_s < LEASED_TTL_S_MIN || ttl_s > LEASED_TTL_S_MAX || flags & O_APPEND ||
	    (flags & O_ACCMODE) == O_RDONLY)
		error = -EINVAL;
	if (!error && store_format(fs->store) < FORMAT_CONDITIONS)
		error = -EOPNOTSUPP;
	if (!error)
		error = entry_check_protected(fs, rq->inode, rq->name);
	rq->create.ttl_s = (uint32_t)ttl_s;
	if (error)
		request_reply(rq, error);
	else
		app_group_check_server(rq, create_check_path);
}

void leased_file_getattr(struct request *rq)
{
	struct stat st;

	attr_synthetic(rq->inode->number, LEASED_MODE, &st);
	request_attr(rq, &st, 0);
}

/* Submits `content`, which only requests on this handle change, and then calls `next`. */
static void save(struct request *rq, const struct writer *content, request_step *next)
{
	char key[INODE_KEY_SIZE];
	struct command c;
	const int error = rq->fs->ending
				  ? -ENOTCONN
				  : leased_file_command(rq->handle->leased, span_of_writer(content),
							rq->pid, key, &c);

	rq->wait.as_remote = true;
	if (error)
		next(rq, error);
	else
		request_submit(rq, &c, next);
}

/* After a successful write, its content is the one with which the file is restored. */
static void write_done(struct request *rq, int error)
{
	struct leased_file *f = rq->handle->leased;

	pthread_mutex_lock(&rq->fs->leased_files->lock);
	if (!error) {
		writer_clear(&f->content);
		writer_raw(&f->content, f->writing.data, f->writing.size);
	}
	writer_clear(&f->writing);
	pthread_mutex_unlock(&rq->fs->leased_files->lock);
	request_reply_written(rq, error);
}

void leased_file_write(struct request *rq, struct span data, off_t offset)
{
	struct leased_file *f = rq->handle->leased;
	int error = 0;

	pthread_mutex_lock(&rq->fs->leased_files->lock);
	if (f->writing.size) { /* Only asynchronous I/O gets here. */
		error = -EBUSY;
	} else if ((uint64_t)offset + data.size > LEASED_CONTENT_MAX) {
		error = -EFBIG;
	} else if ((uint64_t)offset > f->content.size) {
		error = -EINVAL;
	} else {
		writer_raw(&f->writing, f->content.data, (size_t)offset);
		writer_raw(&f->writing, data.data, data.size);
		f->may_have_lease = true;
	}
	pthread_mutex_unlock(&rq->fs->leased_files->lock);
	rq->io.size = data.size;
	if (error)
		request_reply(rq, error);
	else
		save(rq, &f->writing, write_done);
}

void leased_file_sync(struct request *rq)
{
	struct leased_file *f = rq->handle->leased;
	struct writer content = {0};

	pthread_mutex_lock(&rq->fs->leased_files->lock);
	writer_raw(&content, f->content.data, f->content.size);
	pthread_mutex_unlock(&rq->fs->leased_files->lock);
	if (content.size)
		save(rq, &content, request_reply);
	else
		request_reply(rq, 0);
	writer_free(&content);
}
