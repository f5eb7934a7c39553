/* file_calls.c: open(2), and the calls that take a descriptor. */
#include "tests/kernel/calls.h"
#include "tests/kernel/daemon.h"
#include "tests/kernel/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Before a file changes, the kernel looks for capabilities to remove. It ignores errors. */
static void ask_for_capabilities(const struct caller *c, const struct node *n)
{
	const struct fuse_getxattr_in in = {0};

	wire_call(c, MESSAGE(GETXATTR, n->id, BODY(in), .name = "security.capability"));
}

static int open_existing(const struct caller *c, struct open_file *f)
{
	static const unsigned wants[] = {
		[O_RDONLY] = R_OK, [O_WRONLY] = W_OK, [O_RDWR] = R_OK | W_OK};
	const struct fuse_open_in in = {.flags = f->flags & ~O_CREAT};
	struct node *n = f->dentry->node;
	struct message *m = f->flags & O_DIRECTORY
				    ? MESSAGE(OPENDIR, n->id, BODY(in), REPLY(f->opened))
				    : MESSAGE(OPEN, n->id, BODY(in), REPLY(f->opened));

	if (f->flags & O_EXCL)
		return -EEXIST;
	int error = walk_permission(c, n, wants[f->flags & O_ACCMODE]) ?: wire_call(c, m);
	if (error)
		return error;
	if (f->flags & O_TRUNC) {
		n->attr.size = 0;
		node_changed(n, ATTR_SIZE | ATTR_TIMES);
		node_drop_page(n);
		ask_for_capabilities(c, n);
	} else if (!(f->opened.open_flags & FOPEN_KEEP_CACHE)) {
		node_drop_page(n);
	}
	return 0;
}

static int create(const struct caller *c, struct dentry *dir, const char *name, struct open_file *f)
{
	const struct fuse_create_in in = {.flags = f->flags, .mode = S_IFREG | 0666};
	struct {
		struct fuse_entry_out entry;
		struct fuse_open_out opened;
	} out;
	int error = walk_permission(c, dir->node, W_OK | X_OK)
			    ?: wire_call(c, MESSAGE(CREATE, dir->node->id, BODY(in), .name = name,
						    REPLY(out)));

	if (error)
		return error;
	f->opened = out.opened;
	f->dentry = dentry_add(dir, name, &out.entry, attr_clock);
	dir->node->outdated = ATTR_ALL;
	if (f->flags & O_TRUNC || !(f->opened.open_flags & FOPEN_KEEP_CACHE))
		node_drop_page(f->dentry->node);
	return 0;
}

static int open_or_create(const struct caller *c, const char *path, enum walk_mode mode,
			  struct open_file *f)
{
	struct dentry *dir;
	int error = walk_parent(c, path, mode, &dir);

	if (error)
		return error;
	task_lock(&dir->node->lock);
	error = walk_locked(c, dir, basename(path), f->flags & O_EXCL ? WALK_REVALIDATE : mode,
			    &f->dentry);
	bool exists = !error;
	if (error == -ENOENT)
		error = create(c, dir, basename(path), f);
	task_unlock(&dir->node->lock);
	dentry_put(dir);
	return exists ? open_existing(c, f) : error;
}

int sys_open(const struct caller *c, const char *path, int flags, struct open_file *f)
{
	int error = -ESTALE;

	trace("%c open %s, flags %#o", c->name, path, flags);
	for (enum walk_mode mode = WALK_CACHED; mode <= WALK_REVALIDATE && error == -ESTALE;
	     mode++) {
		*f = (struct open_file){.flags = flags, .descriptors = 1};
		if (flags & O_CREAT)
			error = open_or_create(c, path, mode, f);
		else
			error = walk_path(c, path, mode, &f->dentry) ?: open_existing(c, f);
		if (error)
			dentry_put(f->dentry);
	}
	return error;
}

/* Only a read that bypasses the page cache has an `owner`. */
static int send_read(const struct caller *c, const struct open_file *f, uint64_t owner,
		     char page[PAGE_BYTES])
{
	const struct fuse_read_in in = {.fh = f->opened.fh,
					.size = PAGE_BYTES,
					.read_flags = owner ? FUSE_READ_LOCKOWNER : 0,
					.lock_owner = owner,
					.flags = f->flags};
	struct node *n = f->dentry->node;

	memset(page, 0, PAGE_BYTES);
	n->outdated |= ATTR_TIMES;
	return wire_fetch(c,
			  MESSAGE(READ, n->id, BODY(in), .reply = page, .reply_size = PAGE_BYTES));
}

/* A short READ lowers the size, unless the attributes have changed meanwhile. */
static int fill_page(const struct caller *c, const struct open_file *f)
{
	struct node *n = f->dentry->node;
	uint64_t asked = attr_clock;
	int size = send_read(c, f, 0, n->page);

	if (size < 0)
		return size;
	if ((uint64_t)size < n->attr.size && n->attr_version <= asked) {
		n->attr.size = size;
		node_changed(n, 0);
	}
	n->has_page = true;
	return 0;
}

int sys_read(const struct caller *c, struct open_file *f, char text[PAGE_BYTES])
{
	struct node *n = f->dentry->node;
	struct fuse_attr attr;

	if (f->flags & O_DIRECT || f->opened.open_flags & FOPEN_DIRECT_IO)
		return send_read(c, f, c->pid, text);
	int error = walk_attributes(c, n, ATTR_SIZE, &f->opened.fh, &attr);
	task_lock(&n->page_lock);
	if (!error && !n->has_page && n->attr.size > 0)
		error = fill_page(c, f);
	task_unlock(&n->page_lock);
	REQUIRE(n->attr.size < PAGE_BYTES, "a file is larger than all that was written");
	memcpy(text, n->page, n->attr.size);
	text[n->attr.size] = '\0';
	return error ?: (int)n->attr.size;
}

int sys_write(const struct caller *c, struct open_file *f, const char *data, size_t size)
{
	struct node *n = f->dentry->node;
	struct fuse_write_out out;

	task_lock(&n->lock);
	const struct fuse_write_in in = {.fh = f->opened.fh,
					 .offset = f->flags & O_APPEND ? n->attr.size : f->offset,
					 .size = size,
					 .flags = f->flags};
	ask_for_capabilities(c, n);
	task_lock(&n->page_lock);
	if (in.offset + size <= PAGE_BYTES)
		memcpy(n->page + in.offset, data, size);
	/* Only a page that is not up to date stays locked during the request. */
	bool locked = !n->has_page;
	if (!locked)
		task_unlock(&n->page_lock);
	int error = wire_call(c, MESSAGE(WRITE, n->id, BODY(in), .data = {data, size}, REPLY(out)));
	if (locked)
		task_unlock(&n->page_lock);
	if (error) {
		n->has_page = false;
	} else {
		REQUIRE(out.size == size, "a write is short");
		f->offset = in.offset + size;
		if (f->offset > n->attr.size)
			n->attr.size = f->offset;
	}
	node_changed(n, ATTR_SIZE | ATTR_TIMES);
	task_unlock(&n->lock);
	return error;
}

int sys_fsync(const struct caller *c, struct open_file *f)
{
	const struct fuse_fsync_in in = {.fh = f->opened.fh};
	struct node *n = f->dentry->node;

	task_lock(&n->lock);
	int error = wire_call(c, MESSAGE(FSYNC, n->id, BODY(in)));
	task_unlock(&n->lock);
	return error;
}

/* An open file owns its flock(2). The number differs from that of each process. */
static uint64_t flock_owner(const struct open_file *f)
{
	return ~f->opened.fh;
}

int sys_flock(const struct caller *c, struct open_file *f, int operation)
{
	uint32_t type = operation & LOCK_UN ? F_UNLCK : operation & LOCK_EX ? F_WRLCK : F_RDLCK;
	const struct fuse_lk_in in = {
		.fh = f->opened.fh,
		.owner = flock_owner(f),
		.lk = {.end = INT64_MAX, .type = type, .pid = type == F_UNLCK ? 0 : c->pid},
		.lk_flags = FUSE_LK_FLOCK};
	uint64_t id = f->dentry->node->id;

	f->flocked = true;
	return wire_call(c, operation & LOCK_NB ? MESSAGE(SETLK, id, BODY(in))
						: MESSAGE(SETLKW, id, BODY(in)));
}

int sys_close(const struct caller *c, struct open_file *f)
{
	const struct fuse_flush_in flush = {.fh = f->opened.fh, .lock_owner = c->pid};
	const struct fuse_release_in in = {.fh = f->opened.fh,
					   .flags = f->flags & ~(O_CREAT | O_EXCL | O_TRUNC),
					   .release_flags =
						   f->flocked ? FUSE_RELEASE_FLOCK_UNLOCK : 0,
					   .lock_owner = f->flocked ? flock_owner(f) : 0};
	struct node *n = f->dentry->node;
	bool waived = f->opened.open_flags & FOPEN_NOFLUSH && setup.protocol >= PROTOCOL_NO_FLUSH;
	int error = waived ? 0 : wire_call(c, MESSAGE(FLUSH, n->id, BODY(flush)));

	if (--f->descriptors == 0) {
		wire_background(c, MESSAGE(RELEASE, n->id, BODY(in)), n);
		dentry_put(f->dentry);
	}
	return error;
}

/* Appends the names of one READDIR. Returns the size of its reply. */
static int read_names(const struct caller *c, struct open_file *f, char names[PAGE_BYTES])
{
	const struct fuse_read_in in = {
		.fh = f->opened.fh, .offset = f->offset, .size = PAGE_BYTES};
	struct node *n = f->dentry->node;
	_Alignas(struct fuse_dirent) char page[PAGE_BYTES];

	task_lock_shared(&n->lock);
	int size = wire_fetch(c, MESSAGE(READDIR, n->id, BODY(in), REPLY(page)));
	task_unlock(&n->lock);
	for (int at = 0; at < size;) {
		const struct fuse_dirent *entry = (void *)(page + at);
		size_t used = strlen(names);
		snprintf(names + used, PAGE_BYTES - used, "%.*s/", (int)entry->namelen,
			 entry->name);
		f->offset = entry->off;
		at += FUSE_DIRENT_SIZE(entry);
	}
	return size;
}

int sys_list(const struct caller *c, const char *path, char names[PAGE_BYTES])
{
	struct open_file f;
	int result = sys_open(c, path, O_RDONLY | O_DIRECTORY, &f);

	if (result)
		return result;
	snprintf(names, PAGE_BYTES, "/");
	while ((result = read_names(c, &f, names)) > 0)
		continue;
	const struct fuse_release_in in = {.fh = f.opened.fh};
	wire_background(c, MESSAGE(RELEASEDIR, f.dentry->node->id, BODY(in)), f.dentry->node);
	dentry_put(f.dentry);
	return result;
}
