/* Implements the B+ tree of the in-memory index: search, insertion, removal and directory scans. A
 * "branch" is an inner node of the tree, and an index_node holds one key and its revisions
 * ("marks").
 *
 * Deleted keys stay in the tree as long as their history does. A directory in which `sed -i` runs
 * every five minutes gains 100,000 of them per year. So each leaf and branch has a "horizon": a
 * revision from which on none of its keys exists. A scan passes over a subtree whose horizon it has
 * reached, and its cost then depends only on the keys that it returns. */
#include "store/mvcc/index.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <stdlib.h>
#include <sys/param.h>

#define FANOUT 64u
/* A leaf or branch with fewer entries is merged with a sibling, or takes entries from it. */
#define ENTRIES_MIN (FANOUT / 4)
#define HEIGHT_MAX 12u
/* The horizon of a subtree in which a key exists now. */
#define NO_HORIZON UINT64_MAX

_Static_assert(FANOUT == 64, "index_leaf.live has one bit per slot");

struct index_leaf {
	struct index_leaf *next;
	unsigned count;
	uint64_t live;          /* Bit i is set if the key in nodes[i] exists now. */
	uint64_t last_deletion; /* No key of this leaf was deleted after this revision. */
	struct index_node *nodes[FANOUT];
};

/* An inner node of the B+ tree. Child i holds the keys in [least[i], least[i + 1]). least[0] is
 * NULL, because the first child has no lower bound. Every other least[i] points to a key that is
 * still in the tree. */
struct branch {
	unsigned count;
	uint64_t horizon; /* The latest horizon among the children. */
	struct index_node *least[FANOUT];
	void *children[FANOUT];
};

/* The branches and child slots on the path from the root of the B+ tree to a leaf. */
struct path {
	struct branch *branches[HEIGHT_MAX];
	unsigned slots[HEIGHT_MAX];
};

enum bound { UPPER_BOUND, LOWER_BOUND };

/* Returns the first slot in [low, high) whose key is greater than `key`. With LOWER_BOUND, an equal
 * key matches too. */
static unsigned search_slots(struct index_node *const *nodes, unsigned low, unsigned high,
			     struct span key, enum bound bound)
{
	while (low < high) {
		unsigned middle = (low + high) / 2;
		/* The search mostly waits for memory, so both keys that it may need next are
		 * fetched early. */
		__builtin_prefetch(&nodes[(low + middle) / 2]->key_size);
		__builtin_prefetch(&nodes[(middle + high) / 2]->key_size);
		int order = key_compare(index_node_key(nodes[middle]), key);
		if (order > 0 || (bound == LOWER_BOUND && order == 0))
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

/* Descends to the leaf where `key` belongs, and records the way in `path` unless it is NULL. */
static struct index_leaf *leaf_of(const struct index *x, struct span key, struct path *path)
{
	void *at = x->root;
	for (unsigned level = 0; level < x->height; level++) {
		struct branch *b = at;
		unsigned slot = search_slots(b->least, 1, b->count, key, UPPER_BOUND) - 1;
		if (path) {
			path->branches[level] = b;
			path->slots[level] = slot;
		}
		at = b->children[slot];
	}
	return at;
}

/* Returns the horizon of a subtree, which is a leaf if `height` is 0. */
static uint64_t horizon_of(const void *subtree, unsigned height)
{
	if (height > 0)
		return ((const struct branch *)subtree)->horizon;
	const struct index_leaf *leaf = subtree;
	return leaf->live ? NO_HORIZON : leaf->last_deletion;
}

static void branch_update_horizon(struct branch *b, unsigned height)
{
	b->horizon = 0;
	for (unsigned i = 0; i < b->count && b->horizon != NO_HORIZON; i++)
		b->horizon = MAX(b->horizon, horizon_of(b->children[i], height - 1));
}

/* Updates the horizons of the branches above the leaf of `key`, from the bottom up. */
static void update_horizons_above(struct index *x, struct span key)
{
	struct path path;
	leaf_of(x, key, &path);
	for (unsigned level = x->height; level-- > 0;)
		branch_update_horizon(path.branches[level], x->height - level);
}

/* Adds a level to the tree: a new root whose children are the old root and its new sibling
 * `right`. */
static void grow_root(struct index *x, struct index_node *least_right, void *right)
{
	ASSERT(x->height < HEIGHT_MAX);
	struct branch *b = xcalloc(1, sizeof *b);
	b->count = 2;
	b->least[1] = least_right;
	b->children[0] = x->root;
	b->children[1] = right;
	x->root = b;
	x->height++;
}

static void branch_insert(struct branch *b, unsigned slot, struct index_node *least, void *child)
{
	ASSERT(b->count < FANOUT);
	ASSERT(slot > 0);
	ASSERT(slot <= b->count);
	memmove(&b->least[slot + 1], &b->least[slot], (b->count - slot) * sizeof b->least[0]);
	memmove(&b->children[slot + 1], &b->children[slot],
		(b->count - slot) * sizeof b->children[0]);
	b->least[slot] = least;
	b->children[slot] = child;
	b->count++;
}

/* Splits a full branch (inner node) of the B+ tree. It retains the first `keep` children, and the
 * returned new branch gets the rest. */
static struct branch *branch_split(struct branch *b, unsigned keep)
{
	ASSERT(b->count == FANOUT);
	struct branch *right = xcalloc(1, sizeof *right);
	right->count = b->count - keep;
	memcpy(right->least, &b->least[keep], right->count * sizeof b->least[0]);
	memcpy(right->children, &b->children[keep], right->count * sizeof b->children[0]);
	b->count = keep;
	return right;
}

/* Inserts the new right half of a split B+ tree node into its parent, and splits full ancestors as
 * needed. Ascending keys split a branch at its end, so that the left half stays full. */
static void path_insert(struct index *x, const struct path *path, struct index_node *least,
			void *right)
{
	for (unsigned level = x->height; level-- > 0;) {
		struct branch *b = path->branches[level];
		unsigned slot = path->slots[level] + 1;
		if (b->count < FANOUT) {
			branch_insert(b, slot, least, right);
			return;
		}
		unsigned keep = slot == FANOUT ? FANOUT - 1 : FANOUT / 2;
		struct branch *other = branch_split(b, keep);
		if (slot <= keep)
			branch_insert(b, slot, least, right);
		else
			branch_insert(other, slot - keep, least, right);
		branch_update_horizon(b, x->height - level);
		branch_update_horizon(other, x->height - level);
		least = other->least[0];
		other->least[0] = NULL;
		right = other;
	}
	grow_root(x, least, right);
}

/* Returns the bits of index_leaf.live that belong to the slots before `slot`. */
static uint64_t slots_before(unsigned slot)
{
	return slot == FANOUT ? UINT64_MAX : (UINT64_C(1) << slot) - 1;
}

/* Records in a leaf whether the key in `slot` exists, or else when it was deleted. */
static void leaf_note_key(struct index_leaf *leaf, unsigned slot)
{
	const struct mark last = index_last_mark(leaf->nodes[slot]);
	if (last.sub & MARK_TOMBSTONE) {
		leaf->live &= ~(UINT64_C(1) << slot);
		leaf->last_deletion = MAX(leaf->last_deletion, last.main);
	} else {
		leaf->live |= UINT64_C(1) << slot;
	}
}

static void leaf_insert(struct index *x, struct index_leaf *leaf, unsigned slot,
			struct index_node *n)
{
	ASSERT(leaf->count < FANOUT);
	ASSERT(slot <= leaf->count);
	memmove(&leaf->nodes[slot + 1], &leaf->nodes[slot],
		(leaf->count - slot) * sizeof leaf->nodes[0]);
	leaf->nodes[slot] = n;
	leaf->count++;
	leaf->live = (leaf->live & slots_before(slot)) | (leaf->live & ~slots_before(slot)) << 1;
	leaf_note_key(leaf, slot);
	x->hint = leaf;
}

/* Splits a full leaf to insert `n`. Appending leaves the old leaf full, to suit ascending keys. */
static void leaf_split_insert(struct index *x, struct index_leaf *leaf, unsigned slot,
			      struct index_node *n, const struct path *path)
{
	ASSERT(leaf->count == FANOUT);
	unsigned keep = slot == FANOUT ? FANOUT : FANOUT / 2;
	struct index_leaf *right = xcalloc(1, sizeof *right);
	right->count = leaf->count - keep;
	memcpy(right->nodes, &leaf->nodes[keep], right->count * sizeof leaf->nodes[0]);
	right->live = right->count > 0 ? leaf->live >> keep : 0;
	right->last_deletion = leaf->last_deletion;
	leaf->count = keep;
	leaf->live &= slots_before(keep);
	right->next = leaf->next;
	leaf->next = right;
	if (slot < keep)
		leaf_insert(x, leaf, slot, n);
	else
		leaf_insert(x, right, slot - keep, n);
	path_insert(x, path, right->nodes[0], right);
}

/* Returns true if the key falls into the key range of this leaf. */
static bool leaf_covers(const struct index_leaf *leaf, struct span key)
{
	ASSERT(leaf->count > 0);
	return key_compare(index_node_key(leaf->nodes[0]), key) <= 0 &&
	       (!leaf->next || key_compare(index_node_key(leaf->next->nodes[0]), key) > 0);
}

/* Returns the slot for a key in a leaf. Keys often ascend, so the end is tried first. */
static unsigned leaf_slot(const struct index_leaf *leaf, struct span key)
{
	if (leaf->count > 0 && key_compare(index_node_key(leaf->nodes[leaf->count - 1]), key) < 0)
		return leaf->count;
	return search_slots(leaf->nodes, 0, leaf->count, key, LOWER_BOUND);
}

/* Returns the node of `key` if the key is now the first path of the inode `ino`, or else NULL. */
static struct index_node *index_find_by_inode(const struct index *x, struct span key, uint64_t ino)
{
	struct index_node *n = ino != 0 ? ino_index_find(&x->inodes, ino) : NULL;
	return n && key_compare(index_node_key(n), key) == 0 ? n : NULL;
}

/* Adds a revision (`mark`) to a key, and the key to the tree if it is new. Two shortcuts avoid
 * descending the tree: the inode table finds most existing keys, and x->hint, the leaf of the last
 * insertion, often covers a new one. A deletion must update its leaf, so it can't take the first
 * shortcut. */
void index_put(struct index *x, struct span key, struct mark mark, const struct index_put *put)
{
	const bool deletes = mark.sub & MARK_TOMBSTONE;
	struct index_node *known = deletes ? NULL : index_find_by_inode(x, key, put->ino);
	if (known) {
		index_node_put(x, known, key, mark, put);
		return;
	}
	if (!x->root)
		x->root = x->first = xcalloc(1, sizeof *x->first);
	struct path path;
	bool hinted = x->hint && leaf_covers(x->hint, key);
	struct index_leaf *leaf = hinted ? x->hint : leaf_of(x, key, &path);
	unsigned slot = leaf_slot(leaf, key);
	struct index_node *n = NULL;
	if (slot < leaf->count && key_compare(index_node_key(leaf->nodes[slot]), key) == 0)
		n = leaf->nodes[slot];
	struct index_node *after = index_node_put(x, n, key, mark, put);
	const uint64_t horizon = horizon_of(leaf, 0);
	const bool splits = !n && leaf->count == FANOUT;
	if (splits && hinted)
		leaf_of(x, key, &path); /* The split needs the path, which the hint skipped. */
	if (splits)
		leaf_split_insert(x, leaf, slot, after, &path);
	else if (n)
		leaf_note_key(leaf, slot);
	else
		leaf_insert(x, leaf, slot, after);
	if (splits || horizon_of(leaf, 0) != horizon)
		update_horizons_above(x, key);
}

/* Adds a stored record to the index. A hollow record, whose content a cut has deleted, is left out,
 * because no read may find it. */
void index_put_record(struct index *x, struct rev rev, const struct record_outline *r)
{
	const struct index_put put = {
		.ino = r->ino,
		.size = r->size,
		.mode = r->mode,
		.uid = r->uid,
		.nlink = r->nlink,
		.inline_bytes = r->inline_bytes,
		.xattr_block_bytes = r->xattr_block_bytes,
	};
	struct mark mark = {rev.main, rev.sub};
	if (r->flags & RECORD_HOLLOW)
		return;
	if (r->flags & RECORD_TOMBSTONE)
		mark.sub |= MARK_TOMBSTONE;
	if (r->flags & RECORD_TOUCH)
		mark.sub |= MARK_TOUCH;
	index_put(x, r->key, mark, &put);
}

/* Returns how many entries the left of two rebalanced siblings gets: all if they fit, or half. */
static unsigned share_of_left(unsigned total)
{
	return total <= FANOUT ? total : total / 2;
}

/* Merges two sibling leaves into the left one if they fit, and otherwise balances them. */
static void leaf_share(struct index_leaf *left, struct index_leaf *right)
{
	ASSERT(left->next == right);
	unsigned a = left->count, b = right->count, share = share_of_left(a + b);
	struct index_node *all[2 * FANOUT];
	memcpy(all, left->nodes, a * sizeof all[0]);
	memcpy(all + a, right->nodes, b * sizeof all[0]);
	memcpy(left->nodes, all, share * sizeof all[0]);
	memcpy(right->nodes, all + share, (a + b - share) * sizeof all[0]);
	left->count = share;
	right->count = a + b - share;
	left->live = right->live = 0;
	for (unsigned i = 0; i < left->count; i++)
		leaf_note_key(left, i);
	for (unsigned i = 0; i < right->count; i++)
		leaf_note_key(right, i);
	/* The horizon of the parent must stay the same. */
	left->last_deletion = right->last_deletion = MAX(left->last_deletion, right->last_deletion);
}

/* Merges or rebalances two sibling branches. `least` is the smallest key of the right branch.
 * Returns the new smallest key of the right branch, or NULL if that branch is now empty. */
static struct index_node *branch_share(struct branch *left, struct branch *right,
				       struct index_node *least)
{
	unsigned a = left->count, b = right->count, share = share_of_left(a + b);
	struct branch *both[2] = {left, right};
	struct index_node *leasts[2 * FANOUT];
	void *children[2 * FANOUT];
	right->least[0] = least;
	for (unsigned i = 0, at = 0; i < 2; at += both[i++]->count) {
		memcpy(leasts + at, both[i]->least, both[i]->count * sizeof leasts[0]);
		memcpy(children + at, both[i]->children, both[i]->count * sizeof children[0]);
	}
	left->count = share;
	right->count = a + b - share;
	for (unsigned i = 0, at = 0; i < 2; at += both[i++]->count) {
		memcpy(both[i]->least, leasts + at, both[i]->count * sizeof leasts[0]);
		memcpy(both[i]->children, children + at, both[i]->count * sizeof children[0]);
	}
	right->least[0] = NULL;
	return share < a + b ? leasts[share] : NULL;
}

static void branch_remove(struct branch *b, unsigned slot)
{
	ASSERT(slot > 0);
	ASSERT(slot < b->count);
	b->count--;
	memmove(&b->least[slot], &b->least[slot + 1], (b->count - slot) * sizeof b->least[0]);
	memmove(&b->children[slot], &b->children[slot + 1],
		(b->count - slot) * sizeof b->children[0]);
}

/* Merges or rebalances the underfull child `slot` of branch `b` with a sibling. `height` is that of
 * the children, and 0 for leaves. */
static void rebalance(struct index *x, struct branch *b, unsigned slot, unsigned height)
{
	ASSERT(b->count >= 2);
	unsigned right = slot > 0 ? slot : 1;
	void *l = b->children[right - 1];
	void *r = b->children[right];
	bool merged;
	if (height == 0) {
		struct index_leaf *left = l, *other = r;
		leaf_share(left, other);
		merged = other->count == 0;
		if (merged)
			left->next = other->next;
		if (merged && x->hint == other)
			x->hint = NULL;
		b->least[right] = other->nodes[0];
	} else {
		b->least[right] = branch_share(l, r, b->least[right]);
		branch_update_horizon(l, height);
		branch_update_horizon(r, height);
		merged = ((struct branch *)r)->count == 0;
	}
	if (merged) {
		free(r);
		branch_remove(b, right);
	}
}

/* Removes the root of the B+ tree if it is a branch with one child, or an empty leaf. */
static void lower_root(struct index *x)
{
	struct index_leaf *leaf = x->root;
	struct branch *b = x->root;
	if (x->height > 0 && b->count == 1) {
		x->root = b->children[0];
		x->height--;
		free(b);
	} else if (x->height == 0 && leaf->count == 0) {
		ASSERT(x->live == 0);
		x->root = x->first = x->hint = NULL;
		free(leaf);
	}
}

/* After the key `n` was removed from `leaf`, updates the B+ tree's separator key that may still
 * point to it. That separator can only be in the deepest branch where the path from the root does
 * not take the first child. */
static void replace_least(struct index *x, const struct path *path, const struct index_leaf *leaf,
			  const struct index_node *n)
{
	for (unsigned level = x->height; level-- > 0;) {
		struct branch *b = path->branches[level];
		unsigned slot = path->slots[level];
		if (slot == 0)
			continue;
		/* If the leaf is now empty, use the first key of the next leaf as the separator in
		 * the branch. The rebalancing that follows corrects or removes this separator. */
		const struct index_leaf *source = leaf->count > 0 ? leaf : leaf->next;
		if (b->least[slot] == n)
			b->least[slot] = source ? source->nodes[0] : NULL;
		return;
	}
}

static unsigned entry_count(const void *subtree, unsigned height)
{
	return height == 0 ? ((const struct index_leaf *)subtree)->count
			   : ((const struct branch *)subtree)->count;
}

/* Unlinks a key from its leaf, and rebalances underfull tree nodes from the bottom up. */
static void remove_node(struct index *x, struct index_node *n)
{
	struct path path;
	struct index_leaf *leaf = leaf_of(x, index_node_key(n), &path);
	unsigned slot = search_slots(leaf->nodes, 0, leaf->count, index_node_key(n), LOWER_BOUND);
	ASSERT(slot < leaf->count);
	ASSERT(leaf->nodes[slot] == n);
	leaf->count--;
	memmove(&leaf->nodes[slot], &leaf->nodes[slot + 1],
		(leaf->count - slot) * sizeof leaf->nodes[0]);
	leaf->live = (leaf->live & slots_before(slot)) | (leaf->live >> 1 & ~slots_before(slot));
	replace_least(x, &path, leaf, n);
	for (unsigned level = x->height; level-- > 0;) {
		struct branch *b = path.branches[level];
		const unsigned height = x->height - level - 1;
		if (entry_count(b->children[path.slots[level]], height) >= ENTRIES_MIN)
			break;
		rebalance(x, b, path.slots[level], height);
	}
	lower_root(x);
}

void index_remove_oldest(struct index *x, struct index_node *n)
{
	if (!index_node_remove_oldest(n))
		return;
	ASSERT(!index_node_live(n));
	remove_node(x, n);
	index_node_free(x, n);
}

void index_remove_revisions(struct index *x, struct index_node *n, const uint64_t *mains,
			    size_t count)
{
	index_node_move_to_front(n, mains, count);
	for (size_t i = 0; i < count; i++)
		index_remove_oldest(x, n);
}

struct index_node *index_find(const struct index *x, struct span key)
{
	struct index_cursor c = index_seek(x, key);
	struct index_node *n = index_at(&c);
	return n && key_compare(index_node_key(n), key) == 0 ? n : NULL;
}

struct index_node *index_find_hinted(const struct index *x, struct span key, uint64_t ino)
{
	struct index_node *n = index_find_by_inode(x, key, ino);
	return n ? n : index_find(x, key);
}

struct index_cursor index_seek(const struct index *x, struct span key)
{
	struct index_cursor c = {0};
	if (!x->root)
		return c;
	c.leaf = leaf_of(x, key, NULL);
	c.slot = search_slots(c.leaf->nodes, 0, c.leaf->count, key, LOWER_BOUND);
	return c;
}

void index_seek_forward(const struct index *x, struct index_cursor *c, struct span key)
{
	if (!c->leaf)
		return;
	ASSERT(c->leaf->count > 0);
	if (key_compare(index_node_key(c->leaf->nodes[c->leaf->count - 1]), key) >= 0)
		c->slot = search_slots(c->leaf->nodes, c->slot, c->leaf->count, key, LOWER_BOUND);
	else
		*c = index_seek(x, key);
}

struct index_node *index_at(struct index_cursor *c)
{
	while (c->leaf && c->slot >= c->leaf->count) {
		c->leaf = c->leaf->next;
		c->slot = 0;
	}
	return c->leaf ? c->leaf->nodes[c->slot] : NULL;
}

void index_next(struct index_cursor *c)
{
	ASSERT(c->slot < c->leaf->count);
	c->slot++;
}

/* Returns the first leaf, in the children of `b` from `slot` on, whose horizon is after `revision`.
 * Returns NULL if there is none. */
static struct index_leaf *branch_find_leaf(const struct branch *b, unsigned height, unsigned slot,
					   uint64_t revision)
{
	for (; slot < b->count; slot++) {
		void *child = b->children[slot];
		if (horizon_of(child, height - 1) <= revision)
			continue;
		struct index_leaf *leaf =
			height == 1 ? child : branch_find_leaf(child, height - 1, 0, revision);
		ASSERT(leaf);
		return leaf;
	}
	return NULL;
}

/* Returns the next leaf whose horizon is after `revision`, or NULL. */
static struct index_leaf *leaf_after(const struct index *x, const struct index_leaf *leaf,
				     uint64_t revision)
{
	if (!leaf->next || horizon_of(leaf->next, 0) > revision)
		return leaf->next;
	struct index_leaf *found = NULL;
	struct path path;
	leaf_of(x, index_node_key(leaf->nodes[0]), &path);
	for (unsigned level = x->height; !found && level-- > 0;)
		found = branch_find_leaf(path.branches[level], x->height - level,
					 path.slots[level] + 1, revision);
	return found;
}

/* Advances `c` past keys that were deleted by `revision`. The key returned may still be absent. */
struct index_node *index_skip_deleted(const struct index *x, struct index_cursor *c,
				      uint64_t revision)
{
	ASSERT(revision < NO_HORIZON);
	for (struct index_node *n; (n = index_at(c));) {
		const uint64_t live = c->leaf->live >> c->slot;
		if (live & 1 || c->leaf->last_deletion > revision)
			return n;
		if (live)
			c->slot += (unsigned)__builtin_ctzll(live);
		else
			*c = (struct index_cursor){leaf_after(x, c->leaf, revision), 0};
	}
	return NULL;
}

/* Calls `fn` for the children of `dir` after the name `after`, until it returns true. */
void index_children(const struct index *x, struct span dir, struct span after, uint64_t revision,
		    bool (*fn)(void *ctx, const struct index_node *n, struct span name), void *ctx)
{
	char key[MVCC_KEY_MAX + 3]; /* With space for a slash and a NUL. */
	if (dir.size + after.size > MVCC_KEY_MAX)
		return;
	size_t prefix = 0;
	if (dir.size > 0) {
		memcpy(key, dir.data, dir.size);
		key[dir.size] = '/';
		prefix = dir.size + 1;
	}
	/* Start the listing past the name `after`, by appending a NUL byte to it. Keys contain no
	 * NUL, so no key sorts between the two. */
	span_copy(key + prefix, after);
	key[prefix + after.size] = '\0';
	struct index_cursor c = index_seek(x, (struct span){key, prefix + after.size + 1});
	struct index_node *n;
	while ((n = index_skip_deleted(x, &c, revision)) && n->key_size >= prefix &&
	       memcmp(n->key, key, prefix) == 0) {
		struct span name = {n->key + prefix, n->key_size - prefix};
		const char *slash = memchr(name.data, '/', name.size);
		if (slash) {
			/* This key is inside a subdirectory. Skip that subtree by seeking to its
			 * name plus '0', the byte after '/'. */
			size_t skip = (size_t)(slash - n->key);
			memcpy(key + prefix, n->key + prefix, skip - prefix);
			key[skip] = '/' + 1;
			index_seek_forward(x, &c, (struct span){key, skip + 1});
			continue;
		}
		if (name.size > 0 && fn(ctx, n, name))
			return;
		index_next(&c);
	}
}

static void free_marks(struct index *x)
{
	for (struct index_cursor c = {x->first, 0}; index_at(&c); index_next(&c)) {
		struct index_node *n = index_at(&c);
		if (n->bits & NODE_MANY)
			free(n->many);
	}
}

static void free_tree(void *at, unsigned height)
{
	if (height > 0) {
		struct branch *b = at;
		for (unsigned i = 0; i < b->count; i++)
			free_tree(b->children[i], height - 1);
	}
	free(at);
}

void index_free(struct index *x)
{
	free_marks(x);
	free_tree(x->root, x->height);
	ino_index_free(&x->inodes);
	pool_free(&x->nodes);
	*x = (struct index){0};
}
