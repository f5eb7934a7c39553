/* cache.c: keeps nodes and dentries in two lists, since an order has few of them. */
#include "tests/kernel/cache.h"

#include "base/alloc.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static struct node root_node = {.id = FUSE_ROOT_ID, .refs = 1, .attr.mode = S_IFDIR};
static LIST_HEAD(, node) nodes;
static LIST_HEAD(, dentry) dentries;

struct dentry root_dentry = {.node = &root_node, .refs = 1};
uint64_t attr_clock;

/* --- Nodes --- */

struct node *node_find(uint64_t id)
{
	struct node *n = id == FUSE_ROOT_ID ? &root_node : LIST_FIRST(&nodes);

	while (n && n->id != id)
		n = LIST_NEXT(n, link);
	return n;
}

void node_put(struct node *n)
{
	if (--n->refs > 0 || n == &root_node)
		return;
	wire_forget(n->id, n->lookups);
	LIST_REMOVE(n, link);
	free(n);
}

void node_changed(struct node *n, unsigned attributes)
{
	n->attr_version = ++attr_clock;
	n->outdated |= attributes;
}

void node_drop_page(struct node *n)
{
	task_lock(&n->page_lock);
	n->has_page = false;
	task_unlock(&n->page_lock);
}

void node_update(struct node *n, const struct fuse_attr_out *out, uint64_t asked)
{
	bool resized = n->attr.size != out->attr.size;

	REQUIRE(!((n->attr.mode ^ out->attr.mode) & S_IFMT), "a node changes its type");
	if (n->attr_version > asked)
		return;
	n->attr = out->attr;
	n->attr_until_ns = now_ns + out->attr_valid * SECOND + out->attr_valid_nsec;
	n->attr_version = ++attr_clock;
	n->outdated = 0;
	if (resized)
		node_drop_page(n);
}

/* --- Dentries --- */

struct dentry *dentry_hold(struct dentry *d)
{
	d->refs++;
	return d;
}

void dentry_put(struct dentry *d)
{
	if (!d || --d->refs > 0 || !d->dropped || d == &root_dentry)
		return;
	LIST_REMOVE(d, link);
	node_put(d->node);
	dentry_put(d->parent);
	free(d);
}

struct dentry *dentry_find(const struct node *dir, const char *name)
{
	for (struct dentry *d = LIST_FIRST(&dentries); d; d = LIST_NEXT(d, link))
		if (!d->dropped && d->parent->node == dir && strcmp(d->name, name) == 0)
			return dentry_hold(d);
	return NULL;
}

static struct dentry *dentry_of(const struct node *n)
{
	struct dentry *d = LIST_FIRST(&dentries);

	while (d && d->node != n)
		d = LIST_NEXT(d, link);
	return d;
}

void dentry_move(struct dentry *d, struct dentry *dir, const char *name)
{
	struct dentry *left = d->parent;

	d->parent = dentry_hold(dir);
	d->dropped = false;
	snprintf(d->name, sizeof(d->name), "%s", name);
	dentry_put(left);
}

void dentry_renew(struct dentry *d, const struct fuse_entry_out *out, uint64_t asked)
{
	const struct fuse_attr_out attr = {.attr_valid = out->attr_valid,
					   .attr_valid_nsec = out->attr_valid_nsec,
					   .attr = out->attr};

	d->node->lookups++;
	d->until_ns = now_ns + out->entry_valid * SECOND + out->entry_valid_nsec;
	node_update(d->node, &attr, asked);
}

struct dentry *dentry_add(struct dentry *dir, const char *name, const struct fuse_entry_out *out,
			  uint64_t asked)
{
	struct node *n = node_find(out->nodeid);
	struct dentry *d = S_ISDIR(out->attr.mode) ? dentry_of(n) : NULL;

	trace("      %s is %" PRIx64, name, out->nodeid);
	if (d && d->parent != dir && d->parent->node->lock.written) {
		n->lookups++;
		return NULL;
	}
	if (!n) {
		n = xmalloc(sizeof(*n));
		*n = (struct node){.id = out->nodeid, .attr = out->attr};
		LIST_INSERT_HEAD(&nodes, n, link);
	}
	if (!d) {
		d = xcalloc(1, sizeof(*d));
		d->node = n;
		n->refs++;
		LIST_INSERT_HEAD(&dentries, d, link);
	}
	dentry_move(dentry_hold(d), dir, name);
	dentry_renew(d, out, asked);
	return d;
}

static bool is_at_or_below(const struct dentry *d, const struct node *top)
{
	return d && (d->node == top || is_at_or_below(d->parent, top));
}

/* Frees the unused dentries at and below a node that the caller holds. */
static void shrink(const struct node *top)
{
	for (struct dentry *d = LIST_FIRST(&dentries); d;) {
		if (d->refs > 0 || !is_at_or_below(d, top)) {
			d = LIST_NEXT(d, link);
			continue;
		}
		d->dropped = true;
		dentry_put(dentry_hold(d));
		d = LIST_FIRST(&dentries);
	}
}

void dentry_drop(struct dentry *d)
{
	d->dropped = true;
	if (S_ISDIR(d->node->attr.mode))
		shrink(d->node);
}

void cache_drop(void)
{
	shrink(&root_node);
}

/* --- Notifications --- */

/* Returns a reference to the node that a notification names, or NULL. */
static struct node *notified(const char *what, uint64_t id)
{
	struct node *n = node_find(id);

	trace("    notify %s %" PRIx64 "%s", what, id, n ? "" : ", unknown");
	if (n)
		n->refs++;
	return n;
}

int cache_invalidate_node(uint64_t id, int64_t offset)
{
	struct node *n = notified(offset < 0 ? "attributes" : "pages", id);

	if (!n)
		return -ENOENT;
	node_changed(n, ATTR_ALL);
	n->knows_acl = false;
	if (offset >= 0 && offset < PAGE_BYTES)
		node_drop_page(n);
	node_put(n);
	return 0;
}

int cache_invalidate_name(uint64_t parent, const char *name, bool expire_only)
{
	struct node *dir = notified("a name in", parent);

	if (!dir)
		return -ENOENT;
	task_lock(&dir->lock);
	struct dentry *d = dentry_find(dir, name);
	int error = d ? 0 : -ENOENT;
	if (d) {
		trace("      %s is %s", name, expire_only ? "expired" : "dropped");
		dir->outdated = ATTR_ALL;
		d->until_ns = 0;
		if (!expire_only)
			dentry_drop(d);
		dentry_put(d);
	}
	task_unlock(&dir->lock);
	node_put(dir);
	return error;
}

int cache_store(uint64_t id, uint64_t offset, struct span data)
{
	struct node *n = notified("bytes of", id);
	uint64_t end = offset + data.size;

	if (!n)
		return -ENOENT;
	REQUIRE(end <= PAGE_BYTES, "the daemon stores bytes that no file has");
	if (end > n->attr.size) {
		n->attr.size = end;
		node_changed(n, ATTR_SIZE | ATTR_TIMES);
	}
	task_lock(&n->page_lock);
	memcpy(n->page + offset, data.data, data.size);
	task_unlock(&n->page_lock);
	node_put(n);
	return 0;
}

void cache_prune(uint64_t id)
{
	struct node *n = notified("prune", id);

	if (!n)
		return;
	if (!S_ISDIR(n->attr.mode))
		shrink(n);
	node_put(n);
}
