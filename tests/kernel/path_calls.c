/* path_calls.c: the calls that take paths, and open nothing.
 *
 * Each call starts over once after ESTALE. Unlike that of open(2), its walk does so by itself
 * too. */
#include "tests/kernel/calls.h"
#include "tests/kernel/walk.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int find(const struct caller *c, const char *path, enum walk_mode mode, struct dentry **out)
{
	int error = walk_path(c, path, mode, out);

	return error == -ESTALE ? walk_path(c, path, WALK_REVALIDATE, out) : error;
}

static int find_parent(const struct caller *c, const char *path, enum walk_mode mode,
		       struct dentry **out)
{
	int error = walk_parent(c, path, mode, out);

	return error == -ESTALE ? walk_parent(c, path, WALK_REVALIDATE, out) : error;
}

static bool owns(const struct caller *c, const struct node *n)
{
	return c->uid == 0 || c->uid == n->attr.uid;
}

/* --- Attributes --- */

static int act_on(const struct caller *c, const char *call, const char *path,
		  int (*act)(const struct caller *c, struct node *n, void *ctx), void *ctx)
{
	int result = -ESTALE;

	trace("%c %s %s", c->name, call, path);
	for (enum walk_mode mode = WALK_CACHED; mode <= WALK_REVALIDATE && result == -ESTALE;
	     mode++) {
		struct dentry *d;
		if ((result = find(c, path, mode, &d)))
			break;
		result = act(c, d->node, ctx);
		dentry_put(d);
	}
	return result;
}

static int stat_node(const struct caller *c, struct node *n, void *out)
{
	return walk_attributes(c, n, ATTR_ALL, NULL, out);
}

int sys_stat(const struct caller *c, const char *path, struct fuse_attr *out)
{
	return act_on(c, "stat", path, stat_node, out);
}

static int set_attributes(const struct caller *c, struct node *n, void *ctx)
{
	const struct fuse_setattr_in *in = ctx;
	struct fuse_attr_out out;
	int error = in->valid & FATTR_SIZE ? walk_permission(c, n, W_OK) : owns(c, n) ? 0 : -EPERM;

	if (error)
		return error;
	task_lock(&n->lock);
	error = wire_call(c, MESSAGE(SETATTR, n->id, BODY(*in), REPLY(out)));
	if (!error) {
		node_update(n, &out, attr_clock);
		n->knows_acl = false;
	}
	task_unlock(&n->lock);
	return error;
}

int sys_chmod(const struct caller *c, const char *path, uint32_t mode)
{
	struct fuse_setattr_in in = {.valid = FATTR_MODE, .mode = S_IFREG | mode};

	return act_on(c, "chmod", path, set_attributes, &in);
}

int sys_truncate(const struct caller *c, const char *path, uint64_t size)
{
	struct fuse_setattr_in in = {.valid = FATTR_SIZE | FATTR_LOCKOWNER, .size = size};

	return act_on(c, "truncate", path, set_attributes, &in);
}

static int set_xattr(const struct caller *c, struct node *n, void *name)
{
	const struct fuse_setxattr_in in = {.size = strlen(name)};
	const struct message *m =
		MESSAGE(SETXATTR, n->id, .body = {&in, FUSE_COMPAT_SETXATTR_IN_SIZE}, .name = name,
			.data = {name, in.size});

	task_lock(&n->lock);
	int error = walk_permission(c, n, W_OK) ?: wire_call(c, m);
	n->outdated |= error ? 0 : ATTR_TIMES;
	task_unlock(&n->lock);
	return error;
}

int sys_setxattr(const struct caller *c, const char *path, const char *name)
{
	return act_on(c, "setxattr", path, set_xattr, (char *)name);
}

static int list_xattrs(const struct caller *c, struct node *n, void *names)
{
	const struct fuse_getxattr_in in = {.size = PAGE_BYTES};

	return wire_fetch(
		c, MESSAGE(LISTXATTR, n->id, BODY(in), .reply = names, .reply_size = in.size));
}

int sys_listxattr(const struct caller *c, const char *path, char names[PAGE_BYTES])
{
	return act_on(c, "listxattr", path, list_xattrs, names);
}

/* --- New names --- */

static void unlock_parent(struct dentry *dir)
{
	task_unlock(&dir->node->lock);
	dentry_put(dir);
}

/* Locks the directory of a name that must not exist. No call starts over for an error of this. */
static int lock_for_new(const struct caller *c, const char *path, enum walk_mode mode,
			struct dentry **dir)
{
	struct dentry *d;
	int error = find_parent(c, path, mode, dir);

	if (error)
		return error;
	task_lock(&(*dir)->node->lock);
	error = walk_locked(c, *dir, basename(path), WALK_REVALIDATE, &d);
	if (error == -ENOENT)
		return 0;
	dentry_put(d);
	unlock_parent(*dir);
	return error ?: -EEXIST;
}

static int add_name(const struct caller *c, struct dentry *dir, const struct message *m)
{
	int error = walk_permission(c, dir->node, W_OK | X_OK) ?: wire_call(c, m);

	if (error)
		return error;
	dentry_put(dentry_add(dir, m->name, m->reply, attr_clock));
	dir->node->outdated = ATTR_ALL;
	return 0;
}

static int link_node(const struct caller *c, struct node *n, struct dentry *dir, const char *name)
{
	const struct fuse_link_in in = {n->id};
	struct fuse_entry_out out;

	/* This is the check of fs.protected_hardlinks. */
	if (walk_permission(c, n, R_OK | W_OK) != 0 && !owns(c, n))
		return -EPERM;
	if (n->attr.nlink == 0)
		return -ENOENT;
	task_lock(&n->lock);
	int error =
		add_name(c, dir, MESSAGE(LINK, dir->node->id, BODY(in), .name = name, REPLY(out)));
	n->outdated |= error ? 0 : ATTR_TIMES;
	task_unlock(&n->lock);
	return error;
}

int sys_link(const struct caller *c, const char *from, const char *to)
{
	int error = -ESTALE, unfound = 0;

	trace("%c link %s %s", c->name, from, to);
	for (enum walk_mode mode = WALK_CACHED;
	     mode <= WALK_REVALIDATE && error == -ESTALE && !unfound; mode++) {
		struct dentry *d, *dir = NULL;
		unfound = find(c, from, mode, &d) ?: lock_for_new(c, to, mode, &dir);
		if (!unfound) {
			error = link_node(c, d->node, dir, basename(to));
			unlock_parent(dir);
		}
		dentry_put(d);
	}
	return unfound ?: error;
}

int sys_mkdir(const struct caller *c, const char *path)
{
	const struct fuse_mkdir_in in = {.mode = 0777};
	struct fuse_entry_out out;
	int error = -ESTALE;

	trace("%c mkdir %s", c->name, path);
	for (enum walk_mode mode = WALK_CACHED; mode <= WALK_REVALIDATE && error == -ESTALE;
	     mode++) {
		struct dentry *dir;
		if ((error = lock_for_new(c, path, mode, &dir)))
			break;
		error = add_name(c, dir,
				 MESSAGE(MKDIR, dir->node->id, BODY(in), .name = basename(path),
					 REPLY(out)));
		unlock_parent(dir);
	}
	return error;
}

/* --- Names that go --- */

static void unlinked(struct dentry *d)
{
	d->node->attr.nlink -= d->node->attr.nlink > 0;
	node_changed(d->node, ATTR_TIMES);
	d->parent->node->outdated = ATTR_ALL;
	dentry_drop(d);
}

static int remove_name(const struct caller *c, struct node *dir, struct dentry *d)
{
	const struct message *m = S_ISDIR(d->node->attr.mode)
					  ? MESSAGE(RMDIR, dir->id, .name = d->name)
					  : MESSAGE(UNLINK, dir->id, .name = d->name);
	int error = walk_permission(c, dir, W_OK | X_OK) ?: wire_call(c, m);

	if (!error)
		unlinked(d);
	return error;
}

int sys_remove(const struct caller *c, const char *path)
{
	int error = -ESTALE;

	trace("%c remove %s", c->name, path);
	for (enum walk_mode mode = WALK_CACHED; mode <= WALK_REVALIDATE && error == -ESTALE;
	     mode++) {
		struct dentry *dir, *d;
		if ((error = find_parent(c, path, mode, &dir)))
			break;
		task_lock(&dir->node->lock);
		error = walk_locked(c, dir, basename(path), mode, &d)
				?: remove_name(c, dir->node, d);
		dentry_put(d);
		unlock_parent(dir);
	}
	return error;
}

static int move_name(const struct caller *c, struct dentry *d, struct dentry *dir, const char *name)
{
	const struct fuse_rename_in in = {dir->node->id};
	struct node *from = d->parent->node;
	struct dentry *target;
	int error = walk_locked(c, dir, name, WALK_REVALIDATE, &target);

	if (target ? target->node == d->node : error != -ENOENT) {
		dentry_put(target);
		return error;
	}
	error = walk_permission(c, from, W_OK | X_OK) ?: walk_permission(c, dir->node, W_OK | X_OK);
	if (!error)
		error = wire_call(
			c, MESSAGE(RENAME, from->id, BODY(in), .name = d->name, .name2 = name));
	if (!error) {
		if (target)
			unlinked(target);
		from->outdated = dir->node->outdated = ATTR_ALL;
		d->node->outdated |= ATTR_TIMES;
		dentry_move(d, dir, name);
	}
	dentry_put(target);
	return error;
}

static void lock_both(struct node *a, struct node *b)
{
	task_lock(a->id < b->id ? &a->lock : &b->lock);
	if (a != b)
		task_lock(a->id < b->id ? &b->lock : &a->lock);
}

int sys_rename(const struct caller *c, const char *from, const char *to)
{
	int error = -ESTALE;

	trace("%c rename %s %s", c->name, from, to);
	for (enum walk_mode mode = WALK_CACHED; mode <= WALK_REVALIDATE && error == -ESTALE;
	     mode++) {
		struct dentry *old_dir, *new_dir = NULL, *d;
		error = find_parent(c, from, mode, &old_dir) ?: find_parent(c, to, mode, &new_dir);
		if (error) {
			dentry_put(old_dir);
			break;
		}
		lock_both(old_dir->node, new_dir->node);
		error = walk_locked(c, old_dir, basename(from), mode, &d)
				?: move_name(c, d, new_dir, basename(to));
		dentry_put(d);
		if (new_dir != old_dir)
			task_unlock(&new_dir->node->lock);
		dentry_put(new_dir);
		unlock_parent(old_dir);
	}
	return error;
}
