/* inode.c: the hash table of inodes, their reference counts, and the tree of directory names. A
 * file has one inode per version in use. A "created" file is new and not in the store yet, a "past"
 * inode shows an old revision, and an "unhashed" inode is one that lookups no longer return. A
 * directory is `found` while it can be looked up by name, and `gone` once this mount has removed
 * it. An inode lives while it has `lookups` (the kernel's references) or `refs` (the daemon's).
 * t->changed lists the dirty files. The inodes_ functions with an `out` return a count, and a
 * malloc'ed array of references. */
#include "fs/inode/inode.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <fuse_lowlevel.h>
#include <stdlib.h>
#include <string.h>

/* An inode's memory besides its struct: node id slot, hash bucket and malloc overhead. */
#define INODE_OVERHEAD 96u
/* In a hash chain longer than CHAIN_USUAL, a new inode is charged CHAIN_COST bytes per link. */
#define CHAIN_USUAL 16u
#define CHAIN_COST 256u
/* inodes_sweep scans at most this many slots per inode that it is asked for. */
#define SWEEP_SLOTS 64u

void inodes_init(struct inodes *t, uint64_t dirty_max)
{
	*t = (struct inodes){0};
	pthread_mutex_init(&t->lock, NULL);
	node_ids_init(&t->ids);
	budget_init(&t->budget, INODES_BYTES_MAX);
	budget_init(&t->dirty_budget, dirty_max);
	aliases_init(&t->aliases);
	t->root =
		(struct inode){.kind = INODE_DIR, .type = S_IFDIR, .ino = MVCC_ROOT_INO, .refs = 1};
}

struct inode *inode_from_id(struct inodes *t, uint64_t id)
{
	if (id == FUSE_ROOT_ID)
		return &t->root;
	pthread_mutex_lock(&t->lock);
	struct inode *n = node_ids_find(&t->ids, id);
	pthread_mutex_unlock(&t->lock);
	return n;
}

uint64_t inode_id(const struct inodes *t, const struct inode *n)
{
	return n == &t->root ? FUSE_ROOT_ID : n->id;
}

/* --- Helpers whose caller holds the table's lock --- */

/* This is FNV-1a over the name, seeded with the parent's serial number. */
uint64_t inode_name_hash(const struct inode *parent, const char *name)
{
	uint64_t mixed = parent->number * UINT64_C(0x9e3779b97f4a7c15);
	uint64_t h = UINT64_C(0xcbf29ce484222325) ^ mixed ^ mixed >> 32;

	for (; *name; name++)
		h = (h ^ (unsigned char)*name) * UINT64_C(0x100000001b3);
	return h ^ h >> 32;
}

static uint64_t hash_dir(const struct inode *parent, const char *name)
{
	return hash_number(parent->number) ^ hash_bytes(span_of_string(name));
}

static uint64_t hash_past(uint64_t ino, uint64_t rev)
{
	return hash_number(ino ^ rev << 32);
}

/* Directories hash by parent and name, files by inode number, and old revisions by inode number and
 * revision. Other inodes are never searched for. */
static uint64_t hash_inode(const struct inode *n)
{
	if (n->dir.found)
		return hash_dir(n->parent, n->name);
	if (n->kind == INODE_PAST)
		return hash_past(n->ino, n->virt.rev);
	return hash_number(n->kind == INODE_FILE ? n->ino : n->number);
}

static struct inode *table_first(const struct inodes *t, uint64_t hash)
{
	return HASH_FIRST(&t->table, hash, struct inode, link);
}

static struct inode *dirs_first(const struct inodes *t, uint64_t ino)
{
	return HASH_FIRST(&t->dirs, hash_number(ino), struct inode, dir.by_ino);
}

static void table_add(struct inodes *t, struct inode *n)
{
	hash_table_add(&t->table, &n->link, hash_inode(n));
	if (n->kind == INODE_DIR)
		hash_table_add(&t->dirs, &n->dir.by_ino, hash_number(n->ino));
}

static void table_remove(struct inodes *t, struct inode *n)
{
	if (!hash_link_in_table(&n->link))
		return;
	hash_table_remove(&t->table, &n->link);
	if (n->kind == INODE_DIR)
		hash_table_remove(&t->dirs, &n->dir.by_ino);
}

/* Drops a reference without freeing the inode. */
static void inode_unref(struct inode *n)
{
	ASSERT(n->refs > 0);
	n->refs--;
}

static void inode_free(struct inode *n)
{
	if (n->kind == INODE_FILE || n->kind == INODE_PAST)
		file_done(&n->file);
	free(n->name);
	writer_free(&n->names);
	free(n->dir.left_path);
	free(n->virt.key);
	free(n->creation.creator);
	free(n->journal);
	free(n);
}

/* Frees the inode if it has no lookups or references, and then likewise its ancestors. */
static void inode_free_unused(struct inodes *t, struct inode *n)
{
	while (n && !n->lookups && !n->refs) {
		struct inode *parent = n->parent;
		ASSERT(n != &t->root);
		/* The dirty list, handles, writebacks and invalidations each hold a reference. No
		 * other thread can reach the inode any more, so file.lock is not needed. */
		ASSERT(!n->changed.le_prev);
		ASSERT(n->open.handles == 0);
		ASSERT(!writeback_in_flight(n));
		ASSERT(!n->pages.dropping);
		ASSERT(t->bytes >= n->bytes);
		inode_observe(t, n);
		node_ids_remove(&t->ids, n->id);
		t->bytes -= n->bytes;
		budget_count(&t->budget, &n->charged, n->charged.uid, 0);
		table_remove(t, n);
		inode_free(n);
		if (parent)
			inode_unref(parent);
		n = parent;
	}
}

/* Returns a new inode with one lookup. The caller fills it in, and then calls table_add. */
static struct inode *inode_allocate(struct inodes *t, enum inode_kind kind, mode_t type)
{
	struct inode *n = xcalloc(1, sizeof(*n));

	n->kind = kind;
	n->type = type & S_IFMT;
	n->id = node_ids_add(&t->ids, n);
	n->generation = t->ids.generation;
	n->number = ++t->numbered;
	n->lookups = 1;
	return n;
}

static void inode_set_name(struct inode *n, struct inode *parent, const char *name)
{
	char *copy = xstrdup(name);

	parent->refs++;
	if (n->parent)
		inode_unref(n->parent);
	free(n->name);
	n->parent = parent;
	n->name = copy;
	inode_note_name(n, parent, name);
}

static struct inode *dir_find(const struct inodes *t, const struct inode *parent, const char *name)
{
	struct inode *n = table_first(t, hash_dir(parent, name));

	while (n && !(n->dir.found && n->parent == parent && strcmp(n->name, name) == 0))
		n = HASH_NEXT(n, link);
	return n;
}

static struct inode *dir_find_ino(const struct inodes *t, uint64_t ino)
{
	struct inode *n = dirs_first(t, ino);

	while (n && (n->ino != ino || n->dir.gone || n->dir.unhashed))
		n = HASH_NEXT(n, dir.by_ino);
	return n;
}

/* Returns whether the new file `n` is in this directory, which can have several inodes. */
static bool is_created_in(const struct inode *n, const struct inode *dir)
{
	return n->parent && n->parent->ino == dir->ino;
}

/* Finds a file that is not in the store yet. Few files are dirty, so a linear search suffices. */
static struct inode *find_new_file(const struct inodes *t, const struct inode *parent,
				   const char *name)
{
	struct inode *n = LIST_FIRST(&t->changed);

	while (n && !(is_created_in(n, parent) && strcmp(n->name, name) == 0))
		n = LIST_NEXT(n, changed);
	return n;
}

static struct inode *past_find(const struct inodes *t, const struct record *r, uint64_t rev,
			       uint64_t via, bool is_now)
{
	struct inode *n = table_first(t, hash_past(r->ino, rev));

	while (n && !(n->kind == INODE_PAST && n->virt.rev == rev && n->virt.via == via &&
		      n->virt.is_now == is_now &&
		      span_equal((struct span){n->virt.key, n->virt.key_size}, r->key)))
		n = HASH_NEXT(n, link);
	return n;
}

static void set_key(struct inode *n, struct span key, uint64_t rev)
{
	n->virt.key = xmalloc(key.size + 1);
	span_copy_string(n->virt.key, key);
	n->virt.key_size = key.size;
	n->virt.rev = rev;
}

/* Makes the directory unreachable by its name, so that another inode can take that name. */
static void dir_clear_found(struct inodes *t, struct inode *n)
{
	table_remove(t, n);
	n->dir.found = false;
	table_add(t, n);
	inode_observe(t, n);
}

/* Removes the inode's name. A directory keeps its parent, but can no longer be found. */
static void inode_unlink(struct inodes *t, struct inode *n)
{
	if (n->kind == INODE_DIR) {
		n->dir.gone = true;
		dir_clear_found(t, n);
		return;
	}
	struct inode *parent = n->parent;
	n->parent = NULL;
	if (parent)
		inode_unref(parent);
	inode_free_unused(t, parent);
}

/* Gives the inode a new parent and name, and frees the old parent if that is now unused. */
static void inode_move(struct inodes *t, struct inode *n, struct inode *parent, const char *name)
{
	struct inode *old_parent = n->parent;

	table_remove(t, n);
	inode_set_name(n, parent, name);
	if (n->kind == INODE_DIR) {
		n->dir.found = true;
		t->moves++;
	}
	table_add(t, n);
	inode_observe(t, n);
	inode_free_unused(t, old_parent);
}

static void changed_remove(struct inode *n)
{
	LIST_REMOVE(n, changed);
	n->changed.le_prev = NULL;
	inode_unref(n);
}

/* Appends a new reference to the array. The array doubles whenever its count is a power of two. */
static void append_reference(struct inode ***list, size_t *count, struct inode *n)
{
	if ((*count & (*count - 1)) == 0) {
		*list = xrealloc(*list, (*count ? *count * 2 : 1) * sizeof(**list));
	}
	n->refs++;
	(*list)[(*count)++] = n;
}

/* --- Functions that are called without the table's lock --- */

void inodes_done(struct inodes *t)
{
	while (!LIST_EMPTY(&t->changed))
		inode_clear_changed(t, LIST_FIRST(&t->changed));
	for (uint32_t i = 0; i < t->ids.count; i++) {
		struct inode *n = t->ids.slots[i].object;
		if (n) {
			table_remove(t, n);
			inode_free(n);
		}
	}
	ASSERT(t->table.count == 0);
	ASSERT(t->dirty_budget.bytes == 0);
	hash_table_free(&t->table);
	hash_table_free(&t->dirs);
	node_ids_done(&t->ids);
	budget_done(&t->budget);
	budget_done(&t->dirty_budget);
	aliases_done(&t->aliases);
	pthread_mutex_destroy(&t->lock);
}

void inode_hold(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	ASSERT(n->lookups > 0 || n->refs > 0);
	n->refs++;
	pthread_mutex_unlock(&t->lock);
}

void inode_put(struct inodes *t, struct inode *n)
{
	if (!n)
		return;
	pthread_mutex_lock(&t->lock);
	inode_unref(n);
	inode_free_unused(t, n);
	pthread_mutex_unlock(&t->lock);
}

void inode_remember(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	ASSERT(n->refs > 0);
	n->lookups++;
	pthread_mutex_unlock(&t->lock);
}

uint64_t inode_lookups(struct inodes *t, const struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	uint64_t lookups = n->lookups;
	pthread_mutex_unlock(&t->lock);
	return lookups;
}

/* Returns the extra memory charge for an inode in a long hash chain. The in-memory inodes for all
 * versions of a file share one chain, and each change of the file visits them all. The extra charge
 * limits a user to about 1,000 versions of one file in use. */
static uint64_t chain_cost(const struct inodes *t, const struct inode *n)
{
	uint64_t length = 0;

	for (const struct inode *other = table_first(t, hash_inode(n)); other;
	     other = HASH_NEXT(other, link))
		length++;
	return length > CHAIN_USUAL ? length * CHAIN_COST : 0;
}

/* Counts the inode's memory, once, against the budget of `uid`. Root has no limit. */
void inode_charge(struct inodes *t, struct inode *n, uint32_t uid)
{
	if (n->bytes)
		return;
	pthread_mutex_lock(&t->lock);
	if (!n->bytes) {
		n->bytes = (uint32_t)(sizeof(*n) + INODE_OVERHEAD + n->virt.key_size +
				      (n->name ? strlen(n->name) : 0));
		t->bytes += n->bytes;
		if (uid)
			budget_count(&t->budget, &n->charged, uid, n->bytes + chain_cost(t, n));
	}
	pthread_mutex_unlock(&t->lock);
}

/* Writes the ids of up to `count` inodes of `uid` (0: of anyone) to prune, and returns how many. */
size_t inodes_sweep(struct inodes *t, uint32_t uid, uint64_t *ids, size_t count)
{
	size_t found = 0;

	pthread_mutex_lock(&t->lock);
	for (size_t i = 0; i < count * SWEEP_SLOTS && i < t->ids.count && found < count; i++) {
		t->sweep_slot = (t->sweep_slot + 1) % t->ids.count;
		const struct inode *n = t->ids.slots[t->sweep_slot].object;
		if (n && n->bytes && (uid == 0 || n->charged.uid == uid))
			ids[found++] = n->id;
	}
	pthread_mutex_unlock(&t->lock);
	return found;
}

void inode_forget(struct inodes *t, struct inode *n, uint64_t lookups)
{
	if (n == &t->root)
		return;
	pthread_mutex_lock(&t->lock);
	n->lookups -= lookups;
	inode_observe(t, n);
	inode_free_unused(t, n);
	pthread_mutex_unlock(&t->lock);
}

static bool is_at_or_below(const struct inode *n, const struct inode *dir)
{
	while (n && n != dir)
		n = n->parent;
	return n != NULL;
}

/* Returns whether the kernel can move the dentry of the directory `n` into `parent`. It can't if
 * that makes a cycle, or if `thread` repeats a LOOKUP whose move failed (noted in moved_by). */
static bool dir_can_move(const struct inode *n, const struct inode *parent, pid_t thread)
{
	if (n->parent != parent)
		return !is_at_or_below(parent, n);
	/* The table moves `n` before the kernel tries, so a repeated LOOKUP finds it in `parent`.
	 * moved_by is the mover's thread id + 1; 0 means no move, and -1 one not yet tried. */
	return n->dir.moved_by <= 0 || n->dir.moved_by != thread + 1;
}

static struct inode *dir_create(struct inodes *t, struct inode *parent, const char *name,
				uint64_t ino)
{
	struct inode *n = inode_allocate(t, INODE_DIR, S_IFDIR);

	n->ino = ino;
	n->dir.found = true;
	inode_set_name(n, parent, name);
	table_add(t, n);
	return n;
}

struct inode *inode_dir_unhashed(struct inodes *t, struct inode *parent, const char *name,
				 uint64_t ino)
{
	pthread_mutex_lock(&t->lock);
	struct inode *at_name = dir_find(t, parent, name);
	if (at_name)
		dir_clear_found(t, at_name);
	struct inode *n = dir_create(t, parent, name, ino);
	n->dir.unhashed = true;
	pthread_mutex_unlock(&t->lock);
	return n;
}

/* Finds or creates the inode of the directory `ino`, names it, and counts a LOOKUP by `thread`. */
struct inode *inode_dir(struct inodes *t, struct inode *parent, const char *name, uint64_t ino,
			pid_t thread)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = dir_find_ino(t, ino), *at_name = dir_find(t, parent, name);
	if (n && !dir_can_move(n, parent, thread)) {
		n->dir.unhashed = true;
		n->dir.moved_by = 0;
		n = NULL;
	}
	/* If the kernel has another directory at this name, it only drops that dentry, and repeats
	 * the LOOKUP. That repetition does not mean that a move has failed. */
	bool repeats = at_name && at_name != n && at_name->lookups && thread != INODE_NO_THREAD;
	if (at_name && at_name != n)
		dir_clear_found(t, at_name);
	if (n) {
		/* moved_by notes whose LOOKUP moves the dentry (thread + 1, or -1 for the next
		 * one), to detect a failed move. The daemon's own LOOKUP must not overwrite it. */
		bool stays = thread == INODE_DIR_MOVER && n->parent == parent;
		if (!stays && (n->dir.moved_by || (n->parent != parent && n->lookups)))
			n->dir.moved_by = repeats ? -1 : thread + 1;
		n->lookups++;
		if (n != at_name)
			inode_move(t, n, parent, name);
	} else {
		n = dir_create(t, parent, name, ino);
	}
	pthread_mutex_unlock(&t->lock);
	return n;
}

/* Finds the inode of a file version that has the most writers, and counts a lookup. */
static struct inode *version_find(const struct inodes *t, uint64_t ino, uint64_t version,
				  enum version_match match)
{
	struct inode *best = NULL;

	for (struct inode *n = table_first(t, hash_number(ino)); n; n = HASH_NEXT(n, link)) {
		bool matches = n->kind == INODE_FILE && n->ino == ino && !n->version.unhashed &&
			       (n->file.version == version ||
				(match == VERSION_MAY_BE_IN_FLIGHT && writeback_in_flight(n)));
		if (matches && (!best || n->open.writers > best->open.writers))
			best = n;
	}
	if (best) {
		best->lookups++;
		best->dentry.named_revision = version;
	}
	return best;
}

struct inode *inode_known(struct inodes *t, uint64_t ino, uint64_t version)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = version_find(t, ino, version, VERSION_EXACT);
	pthread_mutex_unlock(&t->lock);
	return n;
}

static struct inode *version_create(struct inodes *t, const struct record *r)
{
	struct inode *n = inode_allocate(t, INODE_FILE, r->mode);

	n->ino = r->ino;
	n->dentry.named_revision = file_version_of(r);
	n->dentry.notified_revision = file_version_of(r);
	n->cached.permissions = permissions_of(r);
	inode_note_set_id(n, r->mode);
	file_init(&n->file, r, 0);
	n->file.st.st_ino = aliases_number_for(&t->aliases, r->ino, n->file.version);
	n->file.dirty_budget = &t->dirty_budget;
	n->file.observer = &t->edits;
	table_add(t, n);
	return n;
}

struct inode *inode_file(struct inodes *t, const struct record *r, enum version_match match)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = version_find(t, r->ino, file_version_of(r), match);
	if (!n)
		n = version_create(t, r);
	pthread_mutex_unlock(&t->lock);
	return n;
}

struct inode *inode_file_unhashed(struct inodes *t, const struct record *r)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = version_create(t, r);
	n->version.unhashed = true;
	pthread_mutex_unlock(&t->lock);
	return n;
}

struct inode *inode_new(struct inodes *t, enum inode_kind kind, mode_t type, struct span key,
			uint64_t rev)
{
	ASSERT(kind == INODE_VERSIONS || kind == INODE_CONTROL);
	pthread_mutex_lock(&t->lock);
	struct inode *n = inode_allocate(t, kind, type);
	set_key(n, key, rev);
	table_add(t, n);
	pthread_mutex_unlock(&t->lock);
	return n;
}

enum past_path { THROUGH_OLD, THROUGH_NOW };

static struct inode *past_get_or_add(struct inodes *t, const struct inode *parent,
				     const struct record *r, uint64_t rev, enum past_path path)
{
	const bool is_now = path == THROUGH_NOW;
	uint64_t via = S_ISDIR(r->mode) ? parent->number : 0; /* One inode per parent. */

	pthread_mutex_lock(&t->lock);
	struct inode *n = past_find(t, r, rev, via, is_now);
	if (n) {
		n->lookups++;
	} else {
		n = inode_allocate(t, INODE_PAST, r->mode);
		n->ino = r->ino;
		n->virt.via = via;
		n->virt.is_now = is_now;
		set_key(n, r->key, rev);
		file_init(&n->file, r, rev);
		table_add(t, n);
	}
	pthread_mutex_unlock(&t->lock);
	return n;
}

struct inode *inode_past(struct inodes *t, const struct inode *parent, const struct record *r,
			 uint64_t rev)
{
	return past_get_or_add(t, parent, r, rev, parent->virt.is_now ? THROUGH_NOW : THROUGH_OLD);
}

struct inode *inode_now(struct inodes *t, const struct inode *parent, const struct record *r,
			uint64_t rev)
{
	return past_get_or_add(t, parent, r, rev, THROUGH_NOW);
}

struct inode *inode_create(struct inodes *t, struct inode *parent, const char *name,
			   const struct record *r)
{
	ASSERT(parent->kind == INODE_DIR);
	ASSERT(file_version_of(r) == 0);
	pthread_mutex_lock(&t->lock);
	struct inode *n = inode_allocate(t, INODE_FILE, r->mode);
	n->ino = r->ino;
	n->cached.permissions = permissions_of(r);
	inode_note_set_id(n, r->mode);
	file_init(&n->file, r, 0);
	n->file.dirty_budget = &t->dirty_budget;
	n->file.observer = &t->edits;
	inode_set_name(n, parent, name);
	table_add(t, n);
	pthread_mutex_unlock(&t->lock);
	return n;
}

/* Adds an inode that an earlier daemon gave to the kernel. The caller gets a reference. */
void inode_adopt(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	node_ids_reserve(&t->ids, n->id);
	node_ids_add(&t->ids, n);
	t->numbered = n->number > t->numbered ? n->number : t->numbered;
	n->refs++;
	if (n->parent)
		n->parent->refs++;
	table_add(t, n);
	pthread_mutex_unlock(&t->lock);
}

struct inode *inode_created_at(struct inodes *t, struct inode *parent, const char *name)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = find_new_file(t, parent, name);
	if (n)
		n->refs++;
	pthread_mutex_unlock(&t->lock);
	return n;
}

static struct inode *find_child(const struct inodes *t, const struct inode *parent,
				const char *name)
{
	struct inode *n = find_new_file(t, parent, name);

	return n ? n : dir_find(t, parent, name);
}

struct inode *inode_at(struct inodes *t, struct inode *parent, const char *name)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = find_child(t, parent, name);
	if (n)
		n->refs++;
	pthread_mutex_unlock(&t->lock);
	return n;
}

struct inode *inode_walk(struct inodes *t, const char *path, size_t size)
{
	char name[NAME_MAX + 1];

	pthread_mutex_lock(&t->lock);
	struct inode *n = &t->root;
	while (n && size > 0) {
		const char *slash = memchr(path, '/', size);
		size_t length = slash ? (size_t)(slash - path) : size;
		size_t step = slash ? length + 1 : length;
		if (length > NAME_MAX) {
			n = NULL;
			break;
		}
		memcpy(name, path, length);
		name[length] = '\0';
		n = dir_find(t, n, name);
		path += step;
		size -= step;
	}
	if (n)
		n->refs++;
	pthread_mutex_unlock(&t->lock);
	return n;
}

struct inode *inode_find_dir(struct inodes *t, uint64_t ino)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = ino == MVCC_ROOT_INO ? &t->root : dir_find_ino(t, ino);
	if (n)
		n->refs++;
	pthread_mutex_unlock(&t->lock);
	return n;
}

struct cached_permissions inode_permissions(struct inodes *t, const struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	const struct cached_permissions cached = n->cached;
	pthread_mutex_unlock(&t->lock);
	return cached;
}

void inode_note_set_id(struct inode *n, uint32_t mode)
{
	if (mode != mode_without_privileges(mode))
		n->version.had_set_id = true;
}

void inode_set_permissions(struct inodes *t, struct inode *n,
			   const struct cached_permissions *cached)
{
	pthread_mutex_lock(&t->lock);
	n->cached = *cached;
	inode_note_set_id(n, cached->permissions.mode);
	inode_observe(t, n);
	pthread_mutex_unlock(&t->lock);
}

void inode_set_ino(struct inodes *t, struct inode *n, uint64_t ino)
{
	ASSERT(n->file.version == 0);
	if (n->ino == ino)
		return;
	pthread_mutex_lock(&t->lock);
	table_remove(t, n);
	n->ino = ino;
	table_add(t, n);
	inode_observe(t, n);
	pthread_mutex_unlock(&t->lock);
}

/* Returns whether the kernel can safely keep using the mode `old`: it must grant nothing that
 * `mode` refuses, and have the same set-ID bits. The kernel ignores an ACL while the group has no
 * bits, so `old` must then grant nothing to others. */
static bool mode_only_widens(mode_t old, mode_t mode)
{
	return !(old & ~mode) && !((old ^ mode) & (S_ISUID | S_ISGID)) &&
	       (old & S_IRWXG || !(old & S_IRWXO));
}

/* Unhashes an inode that has writers, if `newer` changes the owner or narrows the mode. The kernel
 * discards attribute replies that race with a write, and would keep the old permissions. */
void inode_unhash(struct inode *n, const struct record *newer)
{
	const struct stat *st = &n->file.st;
	struct stat shown;

	file_stat(&n->file, &shown);
	bool safe = st->st_mode == newer->mode || (mode_only_widens(st->st_mode, newer->mode) &&
						   mode_only_widens(shown.st_mode, newer->mode));
	if (n->open.writers && (!safe || st->st_uid != newer->uid || st->st_gid != newer->gid))
		n->version.unhashed = true;
}

void inode_remove(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	inode_unlink(t, n);
	pthread_mutex_unlock(&t->lock);
}

/* Mirrors a rename in the table. A lookup may have put `parent` below `n` meanwhile. The table must
 * have no cycle, so `n` then only loses its name. */
static void follow_rename(struct inodes *t, struct inode *n, struct inode *parent, const char *name)
{
	n->dir.moved_by = 0;
	if (is_at_or_below(parent, n))
		dir_clear_found(t, n);
	else
		inode_move(t, n, parent, name);
}

void inode_rename(struct inodes *t, struct inode *parent, const char *name,
		  struct inode *new_parent, const char *new_name, bool exchange)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = find_child(t, parent, name), *other = find_child(t, new_parent, new_name);
	if (other && exchange)
		follow_rename(t, other, parent, name);
	else if (other)
		inode_unlink(t, other);
	if (n)
		follow_rename(t, n, new_parent, new_name);
	pthread_mutex_unlock(&t->lock);
}

/* Follows a past rename of `ino` over `replaced`. Both names may have been reused since. */
void inode_rename_dir(struct inodes *t, struct inode *parent, const char *name, uint64_t ino,
		      struct inode *new_parent, const char *new_name, uint64_t replaced)
{
	pthread_mutex_lock(&t->lock);
	struct inode *n = dir_find(t, parent, name), *other = dir_find(t, new_parent, new_name);
	bool moves = n && n->ino == ino;
	if (other && other->ino == replaced)
		inode_unlink(t, other);
	else if (other && moves)
		dir_clear_found(t, other);
	if (moves)
		follow_rename(t, n, new_parent, new_name);
	pthread_mutex_unlock(&t->lock);
}

size_t inodes_of_dir(struct inodes *t, uint64_t ino, struct inode ***out)
{
	size_t count = 0;

	*out = NULL;
	pthread_mutex_lock(&t->lock);
	if (ino == MVCC_ROOT_INO)
		append_reference(out, &count, &t->root);
	for (struct inode *n = dirs_first(t, ino); n; n = HASH_NEXT(n, dir.by_ino))
		if (n->ino == ino && !n->dir.gone)
			append_reference(out, &count, n);
	pthread_mutex_unlock(&t->lock);
	return count;
}

size_t inodes_of(struct inodes *t, uint64_t ino, struct inode ***out)
{
	size_t count = 0;

	*out = NULL;
	pthread_mutex_lock(&t->lock);
	for (struct inode *n = table_first(t, hash_number(ino)); n; n = HASH_NEXT(n, link))
		if (n->kind == INODE_FILE && n->ino == ino)
			append_reference(out, &count, n);
	pthread_mutex_unlock(&t->lock);
	return count;
}

bool inode_has_siblings(struct inodes *t, const struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	const struct inode *other = table_first(t, hash_number(n->ino));
	while (other && (other == n || other->kind != INODE_FILE || other->ino != n->ino))
		other = HASH_NEXT(other, link);
	pthread_mutex_unlock(&t->lock);
	return other != NULL;
}

size_t inodes_unhashed_of(struct inodes *t, const struct inode *file, struct inode ***out)
{
	size_t count = 0;

	*out = NULL;
	pthread_mutex_lock(&t->lock);
	for (struct inode *n = table_first(t, hash_inode(file)); n; n = HASH_NEXT(n, link))
		if (n != file && n->ino == file->ino && n->version.unhashed && n->open.writers)
			append_reference(out, &count, n);
	pthread_mutex_unlock(&t->lock);
	return count;
}

size_t inodes_named(struct inodes *t, uint64_t name_hash, struct inode ***out)
{
	size_t count = 0;

	*out = NULL;
	pthread_mutex_lock(&t->lock);
	for (uint32_t i = 0; i < t->ids.count; i++) {
		struct inode *n = t->ids.slots[i].object;
		if (n && n->lookups && n->dentry.name_hash == name_hash)
			append_reference(out, &count, n);
	}
	pthread_mutex_unlock(&t->lock);
	return count;
}

size_t inodes_changed(struct inodes *t, struct inode ***out)
{
	return inodes_changed_if(t, NULL, out);
}

size_t inodes_changed_if(struct inodes *t, bool (*wanted)(const struct inode *n),
			 struct inode ***out)
{
	size_t count = 0;

	*out = NULL;
	pthread_mutex_lock(&t->lock);
	for (struct inode *n = LIST_FIRST(&t->changed); n; n = LIST_NEXT(n, changed))
		if (!wanted || wanted(n))
			append_reference(out, &count, n);
	pthread_mutex_unlock(&t->lock);
	return count;
}

/* Returns whether lookups can get another inode for the version of `n`. Locking a file switches its
 * inode to the newest version, which may have one already. The caller holds the table's lock. */
static bool has_duplicate_inode(const struct inodes *t, const struct inode *n)
{
	const struct inode *other = table_first(t, hash_number(n->ino));

	while (other && (other == n || other->kind != INODE_FILE || other->ino != n->ino ||
			 other->version.unhashed || other->file.version != n->file.version))
		other = HASH_NEXT(other, link);
	return other != NULL;
}

/* Returns whether a lookup could miss the inode of a dirty file. */
bool inodes_hide_changes(struct inodes *t)
{
	pthread_mutex_lock(&t->lock);
	const struct inode *n = LIST_FIRST(&t->changed);
	while (n && !n->version.unhashed && !has_duplicate_inode(t, n))
		n = LIST_NEXT(n, changed);
	pthread_mutex_unlock(&t->lock);
	return n != NULL;
}

/* Collects the inodes whose kind is at most `last`. */
static size_t inodes_up_to(struct inodes *t, enum inode_kind last, struct inode ***out)
{
	size_t count = 0;

	*out = NULL;
	pthread_mutex_lock(&t->lock);
	append_reference(out, &count, &t->root);
	for (uint32_t i = 0; i < t->ids.count; i++) {
		struct inode *n = t->ids.slots[i].object;
		if (n && n->kind <= last)
			append_reference(out, &count, n);
	}
	pthread_mutex_unlock(&t->lock);
	return count;
}

size_t inodes_live(struct inodes *t, struct inode ***out)
{
	return inodes_up_to(t, INODE_FILE, out);
}

size_t inodes_with_owners(struct inodes *t, struct inode ***out)
{
	return inodes_up_to(t, INODE_CONTROL, out);
}

bool inode_has_created(struct inodes *t, const struct inode *dir)
{
	pthread_mutex_lock(&t->lock);
	const struct inode *n = LIST_FIRST(&t->changed);
	while (n && !is_created_in(n, dir))
		n = LIST_NEXT(n, changed);
	pthread_mutex_unlock(&t->lock);
	return n != NULL;
}

void inode_created_name(struct inodes *t, const struct inode *n, const struct inode *dir,
			struct writer *out)
{
	pthread_mutex_lock(&t->lock);
	uint64_t ino = n->ino;
	if (is_created_in(n, dir)) {
		writer_raw(out, &ino, sizeof(ino));
		writer_raw(out, n->name, strlen(n->name) + 1);
	}
	pthread_mutex_unlock(&t->lock);
}

void inode_mark_changed(struct inodes *t, struct inode *n)
{
	ASSERT(n->kind == INODE_FILE);
	pthread_mutex_lock(&t->lock);
	if (!n->changed.le_prev) {
		n->refs++;
		LIST_INSERT_HEAD(&t->changed, n, changed);
	}
	pthread_mutex_unlock(&t->lock);
}

void inode_clear_changed(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	if (n->changed.le_prev) {
		changed_remove(n);
		inode_free_unused(t, n);
	}
	pthread_mutex_unlock(&t->lock);
}
