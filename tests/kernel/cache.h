/* cache.h: the kernel's inodes, dentries and pages, and the notifications that change them. */
#ifndef TALLY_TESTS_KERNEL_CACHE_H
#define TALLY_TESTS_KERNEL_CACHE_H

#include "tests/kernel/wire.h"

#include <sys/queue.h>

#define NAME_BYTES 32

/* The kernel tracks the validity of these groups of attributes. */
enum attributes { ATTR_RIGHTS = 1, ATTR_SIZE = 2, ATTR_TIMES = 4, ATTR_ALL = 7 };

/* An inode of the kernel. Its last reference sends the FORGET. */
struct node {
	LIST_ENTRY(node) link;
	uint64_t id;
	uint64_t lookups;
	int refs;
	struct task_lock lock;
	struct fuse_attr attr;
	int64_t attr_until_ns;
	uint64_t attr_version;
	unsigned outdated; /* enum attributes */
	bool knows_acl;
	/* A file has at most one page. */
	struct task_lock page_lock;
	bool has_page;
	char page[PAGE_BYTES];
};

/* A name that exists. A member lets the kernel cache no missing names. */
struct dentry {
	LIST_ENTRY(dentry) link;
	struct dentry *parent;
	char name[NAME_BYTES];
	struct node *node;
	int64_t until_ns;
	int refs;     /* Calls, open files and children hold references. */
	bool dropped; /* No walk finds it, and its last reference frees it. */
};

extern struct dentry root_dentry;
/* Each change of any node's attributes raises this number. */
extern uint64_t attr_clock;

struct node *node_find(uint64_t id);
void node_put(struct node *n);
/* Outdates these attributes, and those of all replies that are on their way. */
void node_changed(struct node *n, unsigned attributes);
/* Takes the attributes of a reply, unless they have changed since attr_clock was `asked`. */
void node_update(struct node *n, const struct fuse_attr_out *out, uint64_t asked);
void node_drop_page(struct node *n);

/* These three return a reference. dentry_find returns NULL for a name that is not cached. */
struct dentry *dentry_hold(struct dentry *d);
struct dentry *dentry_find(const struct node *dir, const char *name);
/* Caches the name of a reply. A known directory moves there. Returns NULL if it can't. */
struct dentry *dentry_add(struct dentry *dir, const char *name, const struct fuse_entry_out *out,
			  uint64_t asked);
/* Takes a reply that has confirmed the dentry. */
void dentry_renew(struct dentry *d, const struct fuse_entry_out *out, uint64_t asked);
void dentry_move(struct dentry *d, struct dentry *dir, const char *name);
/* Drops a dentry that the caller holds, and frees the unused ones below it. */
void dentry_drop(struct dentry *d);
/* `d` may be NULL. */
void dentry_put(struct dentry *d);

/* These are the notifications. They take the kernel's locks, and return its errors. */
int cache_invalidate_node(uint64_t id, int64_t offset);
int cache_invalidate_name(uint64_t parent, const char *name, bool expire_only);
int cache_store(uint64_t id, uint64_t offset, struct span data);
void cache_prune(uint64_t id);
/* Frees all that is unused, as a lack of memory does. */
void cache_drop(void);

#endif
