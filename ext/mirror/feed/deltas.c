/* Shrinks what is sent to mirrors. A delta is one block of a file, compressed against the same
 * block of the base: a similar file that the mirror already has, usually the previous version. This
 * file chooses the base, makes and caches deltas, and unpacks them on the mirror. */
#include "ext/mirror/feed/deltas.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "base/delta.h"
#include "store/command/acl.h"
#include "store/command/command.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

/* A search of a directory visits this many names, including deleted ones. */
#define SEARCH_NAMES_MAX 16384u
#define SEARCH_RECORDS_MAX 1024u
/* A page searches no further after this much work. Reading a record counts as 1, and so does each
 * KiB of its xattrs. */
#define SEARCH_WORK_MAX 4096u
#define LISTING_WORK 256u

#define CACHED_BASES 256u
#define CACHED_DELTAS 4096u
#define CACHED_BYTES_MAX (4u << 20)

/* The result of a search. Both records are named by the revisions under which they are stored. */
struct cached_base {
	struct rev file;
	struct rev base; /* The revision is zeroed if the search has found nothing. */
};

/* The versions of a file never change, so a cached delta is never out of date. */
struct delta_id {
	uint64_t ino;
	uint64_t main;
	uint64_t base_ino;
	uint64_t base_main;
	uint64_t block;
};

struct cached_delta {
	struct delta_id id;
	uint32_t crc;
	uint32_t offset; /* The place of the delta in delta_cache.bytes. */
	uint32_t size;   /* The size is 0 if the block is a hole, or does not shrink. */
	bool hole;
};

struct delta_cache {
	struct cached_base bases[CACHED_BASES];
	struct cached_delta deltas[CACHED_DELTAS];
	struct writer bytes; /* It also holds the deltas whose slots were reused. */
	unsigned made;       /* The number of deltas that were added since the cache was empty. */
};

struct delta_cache *delta_cache_new(void)
{
	return xcalloc(1, sizeof(struct delta_cache));
}

void delta_cache_free(struct delta_cache *c)
{
	if (c)
		writer_free(&c->bytes);
	free(c);
}

/* --- the base --- */

static struct span acl_of(const struct record *r)
{
	struct span acl;

	if (xattrs_find(r->xattrs, span_of_string(ACL_ACCESS), &acl) != 0)
		return (struct span){"", 0};
	return acl;
}

/* A file and its base must have the same owner and permissions. Otherwise a user could write
 * guesses into one file, and learn from the size of the delta what the other file contains. */
static bool has_same_access(const struct record *file, const struct record *base)
{
	return file->uid == base->uid && file->gid == base->gid && file->mode == base->mode &&
	       span_equal(acl_of(file), acl_of(base));
}

/* rsync and mkstemp(3) keep a temporary file private until it is complete. Such a file may use as
 * its base the file that it is named after, if only their common owner can write to that one. */
static bool may_replace(const struct record *file, const struct record *base)
{
	return has_same_access(file, base) ||
	       (file->uid == base->uid && !(file->mode & (S_IRWXG | S_IRWXO)) &&
		!(base->mode & (S_IWGRP | S_IWOTH)));
}

static uint64_t size_distance(const struct record *a, const struct record *b)
{
	return MAX(a->size, b->size) - MIN(a->size, b->size);
}

/* Makes the file `dir` + `name` + `suffix` the base, if the mirror has it, `allowed` accepts it,
 * and it is nearer in size than the base so far. `dir` is empty or ends in a slash. */
static void consider_base(struct deltas *d, const struct record *file, struct span dir,
			  struct span name, const char *suffix,
			  bool (*allowed)(const struct record *file, const struct record *base))
{
	char bytes[MVCC_KEY_MAX];
	const struct span key = {bytes, dir.size + name.size + strlen(suffix)};
	struct record other = {0};

	if (key.size > sizeof(bytes))
		return;
	memcpy(mempcpy(mempcpy(bytes, dir.data, dir.size), name.data, name.size), suffix,
	       strlen(suffix));
	if (!command_key_valid(key) || paths_place(d->paths, key) != PATH_INSIDE ||
	    mvcc_get(d->m, key, file->stored.main - 1, &other) != 0)
		return;
	d->search_work += (unsigned)(other.xattrs.size / 1024);
	if (record_blocks(&other) > 0 && allowed(file, &other) &&
	    (d->base.ino == 0 || size_distance(file, &other) < size_distance(file, &d->base))) {
		record_done(&d->base);
		d->base = other;
	} else {
		record_done(&other);
	}
}

/* Returns NAME for NAME.SUFFIX and .NAME.SUFFIX, and otherwise nothing. */
static struct span stem_of(struct span name)
{
	const char *start = (const char *)name.data + (*(const char *)name.data == '.');
	const char *dot = memrchr(name.data, '.', name.size);

	return (struct span){start, dot && dot > start ? (size_t)(dot - start) : 0};
}

/* Looks for the base among all files of a directory, with bounded work. The mirror must have the
 * whole directory, so the result is the same for all mirrors and can be cached. */
static void search_directory(struct deltas *d, const struct record *file, struct span dir)
{
	const struct rev at = file->stored;
	struct cached_base *c = &d->cache->bases[(at.main * 31 + at.sub) % CACHED_BASES];
	const struct span key = {dir.data, dir.size - (dir.size > 0)};
	struct mvcc_list list = {0};

	if (d->paths->size > 0 && paths_place(d->paths, key) != PATH_INSIDE)
		return;
	if (c->file.main == at.main && c->file.sub == at.sub) {
		if (c->base.main != 0)
			mvcc_load(d->m, c->base, at.main - 1, &d->base);
		return;
	}
	if (d->search_work >= SEARCH_WORK_MAX)
		return;
	d->search_work += LISTING_WORK;
	mvcc_list_part(d->m, key, at.main - 1, (struct span){0}, SEARCH_NAMES_MAX, &list, NULL);
	const size_t count = MIN(list.count, SEARCH_RECORDS_MAX);
	for (size_t i = 0; i < count && d->search_work < SEARCH_WORK_MAX; i++, d->search_work++)
		if (S_ISREG(list.names[i].mode))
			consider_base(d, file, dir,
				      (struct span){list.names[i].name, list.names[i].size}, "",
				      has_same_access);
	mvcc_list_done(&list);
	*c = (struct cached_base){at, d->base.stored};
}

/* Prefers the previous version under the same name, then the names that editors and rsync use while
 * saving (NAME~, or NAME for NAME.SUFFIX), and last the directory's file that is nearest in
 * size. */
static void find_base(struct deltas *d, const struct record *file)
{
	const char *text = file->key.data, *slash = memrchr(text, '/', file->key.size);
	const struct span dir = {text, slash ? (size_t)(slash + 1 - text) : 0};
	const struct span name = {text + dir.size, file->key.size - dir.size};

	consider_base(d, file, dir, name, "", has_same_access);
	if (d->base.ino != 0)
		return;
	consider_base(d, file, dir, name, "~", has_same_access);
	consider_base(d, file, dir, stem_of(name), "", may_replace);
	if (d->base.ino == 0)
		search_directory(d, file, dir);
}

/* --- blocks --- */

/* Appends a block of a file version to `out`. A block beyond the end of the file is empty. */
static int read_block(struct mvcc *m, const struct record *r, uint32_t block, struct writer *out)
{
	struct mvcc_block b;

	return block < record_blocks(r) ? mvcc_get_block(m, r, block, out, &b) : 0;
}

/* Caches the delta of `data` at *out, with size 0 unless it saves 25%. Empties a full cache. */
static void make_delta(struct delta_cache *c, struct span data, struct span base,
		       struct cached_delta *out)
{
	uint8_t delta[MVCC_BLOCK_BYTES];
	const size_t size = data.size > 0 ? delta_make(data, base, delta, data.size / 4 * 3) : 0;

	if (c->made == CACHED_DELTAS || c->bytes.size + size > CACHED_BYTES_MAX) {
		memset(c->deltas, 0, sizeof(c->deltas));
		writer_clear(&c->bytes);
		c->made = 0;
	}
	c->made++;
	*out = (struct cached_delta){
		.offset = (uint32_t)c->bytes.size, .size = (uint32_t)size, .hole = data.size == 0};
	if (size == 0)
		return;
	out->crc = crc32c(0, data.data, data.size);
	writer_raw(&c->bytes, delta, size);
}

/* Returns a block's delta from the cache, making it if needed, or NULL after a read error. */
static const struct cached_delta *get_delta(struct deltas *d, const struct record *file,
					    uint32_t block)
{
	const struct delta_id id = {file->ino, file->stored.main, d->base.ino, d->base.stored.main,
				    block};
	/* The blocks of a file take consecutive slots, so they don't evict each other. */
	const uint32_t first = crc32c(0, &id, offsetof(struct delta_id, block));
	struct cached_delta *c = &d->cache->deltas[(first + block) % CACHED_DELTAS];
	struct writer data = {0}, base = {0};

	if (memcmp(&c->id, &id, sizeof(id)) == 0)
		return c;
	const bool readable = read_block(d->m, file, block, &data) == 0 &&
			      (data.size == 0 || read_block(d->m, &d->base, block, &base) == 0);
	if (readable) {
		make_delta(d->cache, span_of_writer(&data), span_of_writer(&base), c);
		c->id = id;
	}
	writer_free(&data);
	writer_free(&base);
	return readable ? c : NULL;
}

/* Appends a block as a delta. Returns false if the caller must send it in full instead. */
bool deltas_add(struct deltas *d, const struct record *file, uint32_t block, struct writer *items)
{
	if (d->cache && !d->begun)
		find_base(d, file);
	d->begun = true;
	if (d->base.ino == 0)
		return false;
	const struct cached_delta *c = get_delta(d, file, block);
	if (c && c->hole) /* A hole has no data to compress. */
		return false;
	/* After one block that does not shrink, the others are not worth the processor time. */
	if (!c || c->size == 0) {
		record_done(&d->base);
		return false;
	}
	item_encode(items, &(struct item){.type = ITEM_DELTA,
					  .block = block,
					  .base_ino = d->base.ino,
					  .digest = c->crc,
					  .data = {d->cache->bytes.data + c->offset, c->size}});
	d->count++;
	return true;
}

void deltas_end_file(struct deltas *d)
{
	record_done(&d->base);
	d->begun = false;
}

/* Rebuilds a block on the mirror, and returns its size. The delta need not be trusted. */
ssize_t deltas_unpack(struct mvcc *m, const struct item *delta, uint8_t out[MVCC_BLOCK_BYTES])
{
	char key[MVCC_KEY_MAX];
	const int key_size = mvcc_key_of(m, delta->base_ino, key);
	struct record base = {0};
	struct writer old = {0};
	ssize_t size = -1;

	if (key_size >= 0 &&
	    mvcc_get(m, (struct span){key, (size_t)key_size}, MVCC_NEWEST, &base) == 0 &&
	    read_block(m, &base, delta->block, &old) == 0)
		size = delta_apply(delta->data, span_of_writer(&old), out, MVCC_BLOCK_BYTES);
	record_done(&base);
	writer_free(&old);
	return size >= 0 && crc32c(0, out, (size_t)size) == delta->digest ? size
									  : FEED_DATA_MISMATCH;
}
