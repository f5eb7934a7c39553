/* read.c: reads a bbolt file, the format of etcd's snapshots. The file is untrusted, so each number
 * is checked before it is used. */
#include "ext/etcd/bolt/read.h"

#include "base/alloc.h"
#include "ext/etcd/bolt/format.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAGE_BYTES_MIN 512u
#define PAGE_BYTES_MAX 65536u
#define BRANCH_BYTES_MAX (1u << 20)
#define DEPTH_MAX 32u
#define DIGEST_STEP_BYTES (1u << 20)

struct bolt {
	int fd;
	const char *path;
	struct error *why;
	uint64_t size;
	uint32_t page_bytes;
	uint64_t pages;
	uint64_t root;
};

struct meta {
	uint32_t page_bytes;
	uint64_t root;
	uint64_t pages;
	uint64_t transaction;
};

struct walk {
	struct bolt *b;
	uint32_t flags; /* The flags that each leaf element must have. */
	int (*fn)(void *ctx, struct span key, struct span value);
	void *ctx;
	uint8_t *visited; /* A bitmap of the file's pages. */
	struct writer last_key;
};

int bolt_damaged(const struct bolt *b, const char *format, ...)
{
	char what[256];
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(what, sizeof(what), format, arguments);
	va_end(arguments);
	return error_fail(b->why, -EBADMSG, "%s is damaged: %s", b->path, what);
}

static int bolt_failed(const struct bolt *b, int error)
{
	return error_fail(b->why, error, "%s: %s", b->path, strerror(-error));
}

static int bolt_read(const struct bolt *b, uint64_t offset, void *out, size_t size)
{
	for (size_t done = 0; done < size;) {
		ssize_t got = pread(b->fd, (char *)out + done, size - done, (off_t)(offset + done));
		if (got == 0)
			return bolt_damaged(b, "it is truncated");
		if (got < 0 && errno != EINTR)
			return bolt_failed(b, -errno);
		done += (size_t)MAX(got, 0);
	}
	return 0;
}

bool bolt_detect(const char *path)
{
	uint8_t magic[4];
	struct stat st;
	/* Opening a FIFO would disturb its writer. */
	if (stat(path, &st) < 0 || !S_ISREG(st.st_mode))
		return false;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		return false;
	ssize_t got = pread(fd, magic, sizeof(magic), BOLT_HEADER_BYTES);
	close(fd);
	struct reader r = reader_over(magic, (size_t)MAX(got, 0));
	return reader_u32(&r) == BOLT_MAGIC;
}

static int bolt_read_meta(const struct bolt *b, uint64_t offset, struct meta *out)
{
	uint8_t bytes[BOLT_META_BYTES];
	int error = bolt_read(b, offset + BOLT_HEADER_BYTES, bytes, sizeof(bytes));
	if (error)
		return error;
	struct reader r = reader_over(bytes, sizeof(bytes));
	bool known = reader_u32(&r) == BOLT_MAGIC && reader_u32(&r) == BOLT_VERSION;
	out->page_bytes = reader_u32(&r);
	reader_u32(&r); /* flags */
	out->root = reader_u64(&r);
	reader_raw(&r, 2 * sizeof(uint64_t)); /* Skip the sequence and the free list. */
	out->pages = reader_u64(&r);
	out->transaction = reader_u64(&r);
	if (!known || reader_u64(&r) != bolt_meta_checksum(bytes) || !powerof2(out->page_bytes) ||
	    out->page_bytes < PAGE_BYTES_MIN || out->page_bytes > PAGE_BYTES_MAX)
		return bolt_damaged(b, "meta page %d is invalid", offset > 0);
	return 0;
}

/* Uses the newer of the two meta pages. Unlike bbolt, fails if either is invalid, because that one
 * may be the newer. */
static int bolt_choose_meta(struct bolt *b)
{
	struct meta first, second;
	int error = bolt_read_meta(b, 0, &first);
	if (error || (error = bolt_read_meta(b, first.page_bytes, &second)))
		return error;
	if (first.page_bytes != second.page_bytes)
		return bolt_damaged(b, "its meta pages disagree");
	const struct meta *m = second.transaction > first.transaction ? &second : &first;
	b->page_bytes = m->page_bytes;
	b->pages = m->pages;
	b->root = m->root;
	if (b->pages > b->size / b->page_bytes)
		return bolt_damaged(b, "it is truncated");
	if (b->size % b->page_bytes != 0 && !bolt_has_digest(b))
		return bolt_damaged(b, "it ends with neither a whole page nor a SHA-256");
	return 0;
}

static int bolt_lock_and_validate(struct bolt *b)
{
	struct stat st;
	if (b->fd < 0 || fstat(b->fd, &st) < 0)
		return bolt_failed(b, -errno);
	if (!bolt_detect(b->path))
		return error_fail(b->why, -EBADMSG,
				  "%s is not a regular file with an etcd snapshot", b->path);
	if (flock(b->fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK)
		return error_fail(b->why, -EBUSY,
				  "%s is in use: stop etcd, or run `etcdctl snapshot save FILE`",
				  b->path);
	b->size = (uint64_t)st.st_size;
	return bolt_choose_meta(b);
}

int bolt_open(const char *path, struct bolt **out, struct error *why)
{
	struct bolt *b = xmalloc(sizeof(*b));
	*b = (struct bolt){
		.fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK), .path = path, .why = why};
	int error = bolt_lock_and_validate(b);
	if (error)
		bolt_close(b);
	else
		*out = b;
	return error;
}

void bolt_close(struct bolt *b)
{
	if (b && b->fd >= 0)
		close(b->fd);
	free(b);
}

uint64_t bolt_size(const struct bolt *b)
{
	return b->size;
}

bool bolt_has_digest(const struct bolt *b)
{
	return b->size % b->page_bytes == ETCD_DIGEST_BYTES;
}

int bolt_verify(struct bolt *b, int (*progress)(void *ctx, uint64_t done_bytes), void *ctx)
{
	uint8_t stored[ETCD_DIGEST_BYTES], computed[ETCD_DIGEST_BYTES];
	crypto_hash_sha256_state hash;
	if (!bolt_has_digest(b))
		return 0; /* Only `etcdctl snapshot save` appends a SHA-256. */
	const uint64_t end = b->size - ETCD_DIGEST_BYTES;
	uint8_t *bytes = xmalloc(DIGEST_STEP_BYTES);
	int error = bolt_read(b, end, stored, sizeof(stored));
	crypto_hash_sha256_init(&hash);
	for (uint64_t at = 0; at < end && !error; at += DIGEST_STEP_BYTES) {
		size_t size = MIN(end - at, DIGEST_STEP_BYTES);
		if (!(error = progress(ctx, at)) && !(error = bolt_read(b, at, bytes, size)))
			crypto_hash_sha256_update(&hash, bytes, size);
	}
	free(bytes);
	crypto_hash_sha256_final(&hash, computed);
	if (!error && memcmp(stored, computed, sizeof(stored)) != 0)
		return bolt_damaged(b, "its SHA-256 does not match");
	return error;
}

/* Validates a leaf in page `id`, and calls w->fn for each element. Elements must not overlap. */
static int walk_leaf(struct walk *w, uint64_t id, struct span leaf)
{
	struct reader r = reader_over(leaf.data, leaf.size);
	reader_u64(&r); /* page id */
	const uint16_t type = reader_u16(&r), count = reader_u16(&r);
	reader_u32(&r); /* overflow pages */
	uint64_t end = BOLT_HEADER_BYTES + (uint64_t)count * BOLT_ELEMENT_BYTES;
	if (type != BOLT_PAGE_LEAF || end > leaf.size)
		return bolt_damaged(w->b, "page %" PRIu64 " has no valid leaf", id);
	int error = 0;
	for (uint32_t i = 0; i < count && !error; i++) {
		uint64_t start = r.offset;
		const uint32_t flags = reader_u32(&r);
		start += reader_u32(&r);
		const uint64_t key_size = reader_u32(&r), value_size = reader_u32(&r);
		if (flags != w->flags || start < end || key_size == 0 ||
		    start + key_size + value_size > leaf.size)
			return bolt_damaged(w->b, "page %" PRIu64 " has an invalid element", id);
		end = start + key_size + value_size;
		const char *bytes = (const char *)leaf.data + start;
		const struct span key = {bytes, key_size};
		if (span_compare(writer_span(&w->last_key, 0, w->last_key.size), key) >= 0)
			return bolt_damaged(w->b, "page %" PRIu64 " has a key out of order", id);
		writer_set(&w->last_key, key.data, key.size);
		error = w->fn(w->ctx, key, (struct span){bytes + key_size, value_size});
	}
	return error;
}

static int walk_page(struct walk *w, uint64_t id, unsigned depth);

static int walk_branch(struct walk *w, uint64_t id, struct span page, unsigned depth)
{
	struct reader r = reader_over(page.data, page.size);
	reader_raw(&r, sizeof(uint64_t) + sizeof(uint16_t)); /* Skip the page id and flags. */
	const uint16_t count = reader_u16(&r);
	reader_u32(&r); /* overflow pages */
	if (count == 0 || count > reader_left(&r) / BOLT_ELEMENT_BYTES || depth == DEPTH_MAX)
		return bolt_damaged(w->b, "page %" PRIu64 " has no valid branch", id);
	int error = 0;
	for (uint32_t i = 0; i < count && !error; i++) {
		reader_raw(&r, 2 * sizeof(uint32_t)); /* Skip the key's position and size. */
		error = walk_page(w, reader_u64(&r), depth + 1);
	}
	return error;
}

/* Marks a page and its overflow pages as visited. A second visit means a cycle or an overlap. */
static int walk_claim(struct walk *w, uint64_t first, uint64_t count)
{
	for (uint64_t id = first; id < first + count; id++) {
		if (isset(w->visited, id))
			return bolt_damaged(w->b, "page %" PRIu64 " is used twice", id);
		setbit(w->visited, id);
	}
	return 0;
}

/* Reads and validates page `id` with its overflow pages, and walks the subtree below it. */
static int walk_page(struct walk *w, uint64_t id, unsigned depth)
{
	const struct bolt *b = w->b;
	uint8_t header[BOLT_HEADER_BYTES];
	if (id < 2 || id >= b->pages) /* Pages 0 and 1 are the meta pages. */
		return bolt_damaged(b, "page %" PRIu64 " does not exist", id);
	int error = bolt_read(b, id * b->page_bytes, header, sizeof(header));
	if (error)
		return error;
	struct reader r = reader_over(header, sizeof(header));
	const uint64_t own_id = reader_u64(&r);
	const bool branch = reader_u16(&r) == BOLT_PAGE_BRANCH;
	reader_u16(&r); /* element count */
	const uint64_t count = (uint64_t)reader_u32(&r) + 1, size = count * b->page_bytes;
	if (own_id != id || count > b->pages - id)
		return bolt_damaged(b, "page %" PRIu64 " has an invalid header", id);
	if (size > (branch ? BRANCH_BYTES_MAX : BOLT_LEAF_BYTES_MAX))
		return bolt_damaged(b, "page %" PRIu64 " claims %" PRIu64 " bytes", id, size);
	void *bytes = xmalloc(size);
	const struct span page = {bytes, size};
	if (!(error = walk_claim(w, id, count)) &&
	    !(error = bolt_read(b, id * b->page_bytes, bytes, size)))
		error = branch ? walk_branch(w, id, page, depth) : walk_leaf(w, id, page);
	free(bytes);
	return error;
}

/* Walks the tree at the page `root`, or the leaf `inlined` if that page is 0. */
static int walk_tree(struct walk *w, uint64_t root, struct span inlined)
{
	w->visited = xcalloc(w->b->pages / NBBY + 1, 1);
	int error = root ? walk_page(w, root, 0) : walk_leaf(w, w->b->root, inlined);
	free(w->visited);
	writer_free(&w->last_key);
	return error;
}

struct search {
	struct span name;
	struct walk bucket;
	bool found;
};

/* Visits one bucket of the top-level tree, and walks it if it has the wanted name. */
static int search_visit(void *ctx, struct span name, struct span value)
{
	struct search *s = ctx;
	if (!span_equal(name, s->name))
		return 0;
	s->found = true;
	struct reader r = reader_over(value.data, value.size);
	const uint64_t root = reader_u64(&r);
	reader_u64(&r); /* sequence */
	const struct span inlined = reader_raw(&r, reader_left(&r));
	if (r.failed)
		return bolt_damaged(s->bucket.b, "a bucket has no header");
	return walk_tree(&s->bucket, root, inlined);
}

/* Returns 1 after visiting the bucket, 0 if it does not exist, or the first error. */
int bolt_each(struct bolt *b, const char *bucket,
	      int (*fn)(void *ctx, struct span key, struct span value), void *ctx)
{
	struct search s = {.name = span_of_string(bucket),
			   .bucket = {.b = b, .fn = fn, .ctx = ctx}};
	struct walk top = {.b = b, .flags = BOLT_LEAF_BUCKET, .fn = search_visit, .ctx = &s};
	int error = walk_tree(&top, b->root, (struct span){"", 0});
	return error ? error : s.found;
}
