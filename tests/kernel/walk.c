/* walk.c: sends the LOOKUP, GETATTR and GETXATTR requests of a path. */
#include "tests/kernel/walk.h"

#include "tests/kernel/daemon.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* A LOOKUP of a name that has no dentry. Other callers of that name wait for it. */
struct search {
	LIST_ENTRY(search) link;
	const struct dentry *dir;
	const char *name;
};
static LIST_HEAD(, search) searches;

static bool is_valid(const struct node *n, unsigned attributes)
{
	return !(n->outdated & attributes) && now_ns < n->attr_until_ns;
}

static int getattr(const struct caller *c, struct node *n, const uint64_t *handle,
		   struct fuse_attr *attr)
{
	const struct fuse_getattr_in in = {.getattr_flags = handle ? FUSE_GETATTR_FH : 0,
					   .fh = handle ? *handle : 0};
	struct fuse_attr_out out = {0};
	uint64_t asked = attr_clock;

	n->knows_acl = false;
	int error = wire_call(c, MESSAGE(GETATTR, n->id, BODY(in), REPLY(out)));
	if (!error)
		node_update(n, &out, asked);
	*attr = out.attr;
	return error;
}

int walk_attributes(const struct caller *c, struct node *n, unsigned attributes,
		    const uint64_t *handle, struct fuse_attr *out)
{
	*out = n->attr;
	return is_valid(n, attributes) ? 0 : getattr(c, n, handle, out);
}

/* No file of the model has an ACL, but the kernel must ask. */
static int check_mode(const struct caller *c, struct node *n, unsigned want)
{
	const struct fuse_getxattr_in in = {.size = PAGE_BYTES};
	unsigned granted = n->attr.mode >> (c->uid == n->attr.uid   ? 6
					    : c->uid == n->attr.gid ? 3
								    : 0);

	if (c->uid != n->attr.uid && n->attr.mode & S_IRWXG && !n->knows_acl) {
		int error = wire_call(
			c, MESSAGE(GETXATTR, n->id, BODY(in), .name = "system.posix_acl_access"));
		if (error != -ENODATA)
			return error;
		n->knows_acl = n->id != FUSE_ROOT_ID || setup.protocol < PROTOCOL_PRUNE;
	}
	return c->uid == 0 || (granted & want) == want ? 0 : -EACCES;
}

int walk_permission(const struct caller *c, struct node *n, unsigned want)
{
	struct fuse_attr attr;
	int error = is_valid(n, ATTR_RIGHTS) ? check_mode(c, n, want) : -EACCES;

	return error == -EACCES ? getattr(c, n, NULL, &attr) ?: check_mode(c, n, want) : error;
}

/* Returns whether this error of a cached name's LOOKUP drops the name. A second LOOKUP follows. */
static bool drops_name(int error)
{
	return setup.protocol < PROTOCOL_ONE_LOOKUP || error == -ENOENT || error == -ESTALE;
}

/* Finds a cached name, and confirms it if it has expired. Without one, it returns 0 and NULL. */
static int find_cached(const struct caller *c, struct dentry *dir, const char *name,
		       enum walk_mode mode, struct dentry **out)
{
	struct dentry *d = *out = dentry_find(dir->node, name);
	struct fuse_entry_out entry;
	uint64_t asked = attr_clock;

	if (!d || (mode == WALK_CACHED && now_ns < d->until_ns))
		return 0;
	int error = wire_call(c, MESSAGE(LOOKUP, dir->node->id, .name = name, REPLY(entry)));
	if (!error && entry.nodeid == d->node->id) {
		d->node->knows_acl = false;
		dentry_renew(d, &entry, asked);
		return 0;
	}
	if (!error)
		wire_forget(entry.nodeid, 1);
	if (!error || drops_name(error)) {
		dentry_drop(d);
		error = 0;
	}
	dentry_put(d);
	*out = NULL;
	return error;
}

static int find_new(const struct caller *c, struct dentry *dir, const char *name,
		    struct dentry **out)
{
	struct search search = {.dir = dir, .name = name};
	struct fuse_entry_out entry;
	uint64_t asked = attr_clock;

	LIST_INSERT_HEAD(&searches, &search, link);
	int error = wire_call(c, MESSAGE(LOOKUP, dir->node->id, .name = name, REPLY(entry)));
	*out = error ? NULL : dentry_add(dir, name, &entry, asked);
	LIST_REMOVE(&search, link);
	tasks_wake(&searches);
	return error ?: *out ? 0 : -ESTALE;
}

static bool is_searched(const struct dentry *dir, const char *name)
{
	for (const struct search *s = LIST_FIRST(&searches); s; s = LIST_NEXT(s, link))
		if (s->dir == dir && strcmp(s->name, name) == 0)
			return true;
	return false;
}

int walk_locked(const struct caller *c, struct dentry *dir, const char *name, enum walk_mode mode,
		struct dentry **out)
{
	for (;;) {
		while (is_searched(dir, name))
			task_wait(&searches, NEVER);
		struct dentry *cached = dentry_find(dir->node, name);
		if (!cached)
			return find_new(c, dir, name, out);
		dentry_put(cached);
		int error = find_cached(c, dir, name, mode, out);
		if (error || *out)
			return error;
	}
}

/* Replaces the directory *at by its child. A cached name is confirmed without a lock. */
static int step(const struct caller *c, const char *name, enum walk_mode mode, struct dentry **at)
{
	struct dentry *dir = *at;
	int error = find_cached(c, dir, name, mode, at);

	if (!error && !*at) {
		task_lock_shared(&dir->node->lock);
		error = walk_locked(c, dir, name, mode, at);
		task_unlock(&dir->node->lock);
	}
	dentry_put(dir);
	return error;
}

int walk_parent(const struct caller *c, const char *path, enum walk_mode mode, struct dentry **out)
{
	char name[NAME_BYTES];
	int error = 0;

	*out = dentry_hold(&root_dentry);
	while (!error && !(error = walk_permission(c, (*out)->node, X_OK))) {
		const char *slash = strchr(path, '/');
		if (!slash)
			return 0;
		snprintf(name, sizeof(name), "%.*s", (int)(slash - path), path);
		error = step(c, name, mode, out);
		path = slash + 1;
	}
	dentry_put(*out);
	*out = NULL;
	return error;
}

int walk_path(const struct caller *c, const char *path, enum walk_mode mode, struct dentry **out)
{
	return walk_parent(c, path, mode, out) ?: step(c, basename(path), mode, out);
}
