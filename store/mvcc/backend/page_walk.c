/* Walks the trees of an LMDB file (file_format.h), and checks each number before it uses it. */
#include "store/mvcc/backend/page_walk.h"

#include "base/alloc.h"
#include "store/mvcc/cost.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAGE_BYTES_MIN 512u
#define PAGE_BYTES_MAX 65536u
/* LMDB limits a tree to 32 levels, and each database hangs in the tree of databases. */
#define DEPTH_MAX 64u

struct walk {
	int fd;
	uint32_t page_bytes;
	uint64_t pages;       /* The number of whole pages in the file. */
	uint64_t visits_left; /* This ends a walk through damaged pages that form a circle. */
	const char *const *databases; /* Those to visit, ended by NULL. NULL stands for all. */
	page_walk_entry_fn *fn;       /* If this is NULL, no value is read. */
	void *ctx;
	bool found;   /* The walk has reached a database that it wants. */
	bool skipped; /* A page is missing or malformed. */
};

/* Notes a part that can't be read. The walk continues after it. */
static int skip_part(struct walk *w)
{
	w->skipped = true;
	return 0;
}

static int read_exactly(int fd, void *out, size_t size, uint64_t offset)
{
	const ssize_t got = pread(fd, out, size, (off_t)offset);
	if (got < 0)
		return -errno;
	return (size_t)got == size ? 0 : -EIO;
}

static int walk_page(struct walk *w, uint64_t number, unsigned depth);

/* Visits a value that has pages of its own. `rest` begins with the number of the first one. */
static int walk_overflow(struct walk *w, struct span key, struct span rest, uint32_t size)
{
	const uint64_t count = (sizeof(struct lmdb_page) - 1 + size) / w->page_bytes + 1;
	uint64_t first;
	if (rest.size < sizeof first)
		return skip_part(w);
	memcpy(&first, rest.data, sizeof first);
	if (first >= w->pages || count > w->pages - first)
		return skip_part(w);
	if (!w->fn)
		return 0;
	void *value = xmalloc(size);
	int error =
		read_exactly(w->fd, value, size, first * w->page_bytes + sizeof(struct lmdb_page));
	if (!error)
		error = w->fn(w->ctx, key, (struct span){value, size});
	free(value);
	return error;
}

static bool is_wanted(const struct walk *w, struct span name)
{
	for (const char *const *d = w->databases; d && *d; d++)
		if (span_equal(name, span_of_string(*d)))
			return true;
	return !w->databases;
}

/* Visits the database with this name, if it is wanted. `rest` begins with its struct lmdb_tree. */
static int walk_database(struct walk *w, struct span name, struct span rest, unsigned depth)
{
	struct lmdb_tree tree;
	if (!is_wanted(w, name))
		return 0;
	if (rest.size < sizeof tree)
		return skip_part(w);
	memcpy(&tree, rest.data, sizeof tree);
	w->found = true;
	return walk_page(w, tree.root, depth + 1);
}

static int walk_node(struct walk *w, const uint8_t *page, uint16_t page_flags, size_t offset,
		     unsigned depth)
{
	struct lmdb_node node;
	if (offset + sizeof node > w->page_bytes)
		return skip_part(w);
	memcpy(&node, page + offset, sizeof node);
	const size_t value = offset + sizeof node + node.key_size;
	if (value > w->page_bytes)
		return skip_part(w);
	const struct span key = {page + offset + sizeof node, node.key_size};
	const struct span rest = {page + value, w->page_bytes - value};
	if (page_flags & PAGE_IS_BRANCH)
		return walk_page(w, node.size | (uint64_t)node.flags << 32, depth + 1);
	if (node.flags & NODE_HAS_TREE)
		return walk_database(w, key, rest, depth);
	if (node.flags & NODE_HAS_OVERFLOW)
		return walk_overflow(w, key, rest, node.size);
	if (node.size > rest.size)
		return skip_part(w);
	return w->fn ? w->fn(w->ctx, key, (struct span){rest.data, node.size}) : 0;
}

static int walk_nodes(struct walk *w, const uint8_t *page, uint64_t number, unsigned depth)
{
	struct lmdb_page head;
	uint16_t offset;
	int error = 0;
	memcpy(&head, page, sizeof head);
	if (head.number != number || !(head.flags & (PAGE_IS_BRANCH | PAGE_IS_LEAF)) ||
	    head.lower > w->page_bytes)
		return skip_part(w);
	for (size_t at = sizeof head; at < head.lower && !error; at += sizeof offset) {
		memcpy(&offset, page + at, sizeof offset);
		error = walk_node(w, page, head.flags, offset, depth);
	}
	return error;
}

static int walk_page(struct walk *w, uint64_t number, unsigned depth)
{
	if (number == NO_PAGE) /* The root of an empty tree. */
		return 0;
	if (number >= w->pages || depth > DEPTH_MAX || w->visits_left == 0)
		return skip_part(w);
	w->visits_left--;
	uint8_t *page = xmalloc(w->page_bytes);
	int error = read_exactly(w->fd, page, w->page_bytes, number * w->page_bytes);
	if (!error)
		error = walk_nodes(w, page, number, depth);
	free(page);
	return error;
}

/* Walks the tree whose root is the page `root`. Returns -EBADMSG if it has skipped a part. */
static int walk_tree(struct walk *w, const struct lmdb_meta_page *meta, uint64_t root)
{
	struct stat st;
	if (fstat(w->fd, &st) != 0)
		return -errno;
	w->page_bytes = meta->free_pages.page_bytes;
	w->pages = w->visits_left = (uint64_t)st.st_size / w->page_bytes;
	const int error = walk_page(w, root, 0);
	return !error && w->skipped ? -EBADMSG : error;
}

static bool read_meta(int fd, uint64_t offset, struct lmdb_meta_page *out)
{
	if (read_exactly(fd, out, sizeof *out, offset) != 0)
		return false;
	const uint32_t bytes = out->free_pages.page_bytes;
	return out->magic == LMDB_MAGIC && bytes >= PAGE_BYTES_MIN && bytes <= PAGE_BYTES_MAX &&
	       (bytes & (bytes - 1)) == 0;
}

int page_walk_read_metas(int fd, struct lmdb_meta_page out[META_PAGES])
{
	int count = read_meta(fd, 0, &out[0]);
	count += read_meta(fd, count ? out[0].free_pages.page_bytes : COST_PAGE_BYTES, &out[count]);
	if (count == META_PAGES && out[1].transaction > out[0].transaction) {
		const struct lmdb_meta_page earlier = out[0];
		out[0] = out[1];
		out[1] = earlier;
	}
	return count;
}

int page_walk_check_databases(int fd, const char *const *names)
{
	struct lmdb_meta_page metas[META_PAGES];
	struct walk w = {.fd = fd, .databases = names};
	if (page_walk_read_metas(fd, metas) != META_PAGES)
		return -EBADMSG;
	const int error = walk_tree(&w, &metas[0], metas[0].free_pages.root);
	return error ? error : walk_tree(&w, &metas[0], metas[0].databases.root);
}

int page_walk_check(int fd)
{
	return page_walk_check_databases(fd, NULL);
}

int page_walk_entries(int fd, const struct lmdb_meta_page *meta, const char *database,
		      page_walk_entry_fn *fn, void *ctx)
{
	const char *const databases[] = {database, NULL};
	struct walk w = {.fd = fd, .databases = databases, .fn = fn, .ctx = ctx};
	const int error = walk_tree(&w, meta, meta->databases.root);
	return !error && !w.found ? -EBADMSG : error;
}
