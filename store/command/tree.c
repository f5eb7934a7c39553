/* tree.c: encodes and walks directory trees. An entry has this format:
 *
 * bytes key, u32 mode, u32 uid, u32 gid, u8 source, u64 file, u64 rdev, u64 size, i64 mtime_ns,
 * bytes data; if `source` has the bit HAS_OWNER: bytes owner, which is not empty
 *
 * The key must pass command_key_valid, or be empty for a directory. The file type must be known.
 * Size and data must be consistent with the type and the source. `file` is equal for hard links,
 * and otherwise 0. The owner is a user:group name, which a record keeps in the xattr TREE_OWNER. */
#include "store/command/tree.h"

#include "store/command/command.h"
#include "store/command/definitions.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#define HAS_OWNER 0x80u
#define FILE_BYTES_MAX (UINT64_C(1) << 40)
/* A published file is compared with at most this many earlier versions of its key. */
#define VERSIONS_MAX 256u
/* Once a request has read this many versions, it looks only at the last two of each key. */
#define VERSIONS_READ_MAX (1u << 18)

void tree_entry_encode(struct writer *w, const struct tree_entry *e)
{
	writer_bytes(w, e->key.data, e->key.size);
	writer_u32(w, e->mode);
	writer_u32(w, e->uid);
	writer_u32(w, e->gid);
	writer_u8(w, e->source | (e->owner.size > 0 ? HAS_OWNER : 0));
	writer_u64(w, e->file);
	writer_u64(w, e->rdev);
	writer_u64(w, e->size);
	writer_u64(w, (uint64_t)e->mtime_ns);
	writer_bytes(w, e->data.data, e->data.size);
	if (e->owner.size > 0)
		writer_bytes(w, e->owner.data, e->owner.size);
}

struct span tree_owner(struct span xattrs)
{
	struct span owner = {0};
	return xattrs_find(xattrs, span_of_string(TREE_OWNER), &owner) ? (struct span){0} : owner;
}

int tree_set_owner(struct writer *xattrs, struct span owner)
{
	const struct span name = span_of_string(TREE_OWNER), old = span_of_writer(xattrs);
	struct writer changed = {0};
	if (span_equal(tree_owner(old), owner))
		return 0;
	const int err = owner.size > 0 ? xattrs_set(old, name, owner, 0, &changed)
				       : xattrs_remove(old, name, &changed);
	if (err == 0)
		writer_set(xattrs, changed.data, changed.size);
	writer_free(&changed);
	return err;
}

bool tree_is_owners_record(struct span key)
{
	const size_t size = strlen("/" COPY_OWNERS);
	return key.size > size && span_is(span_suffix(key, key.size - size), "/" COPY_OWNERS);
}

/* Returns the xattrs without TREE_OWNER. The result may lie in `buffer`. */
struct span tree_other_xattrs(struct span xattrs, struct writer *buffer)
{
	return xattrs_remove(xattrs, span_of_string(TREE_OWNER), buffer) ? xattrs
									 : span_of_writer(buffer);
}

static bool tree_type_valid(const struct tree_entry *e)
{
	switch (e->mode & ~07777u) {
	case S_IFREG:
		return e->size <= FILE_BYTES_MAX && e->rdev == 0;
	case S_IFLNK:
		return e->size > 0 && e->size < MVCC_INLINE_MAX;
	case S_IFDIR:
		return e->size == 0 && e->file == 0;
	case S_IFIFO:
	case S_IFSOCK:
	case S_IFCHR:
	case S_IFBLK:
		return e->size == 0;
	default:
		return false;
	}
}

/* Checks `data` against the entry's source: it holds the content (TREE_INLINE), the digests of
 * content and xattrs, or nothing if the content is in blocks or at a past revision. */
static bool tree_source_valid(const struct tree_entry *e)
{
	switch (e->source) {
	case TREE_INLINE:
		return e->data.size == e->size &&
		       !(S_ISLNK(e->mode) && memchr(e->data.data, 0, e->data.size));
	case TREE_BLOCKS:
		return e->data.size == 0 && e->size > MVCC_INLINE_MAX;
	case TREE_PAST:
		return e->data.size == 0;
	case TREE_DIGESTS:
		return e->data.size == 2 * TREE_DIGEST_BYTES;
	default:
		return false;
	}
}

void tree_entry_decode(struct reader *r, struct tree_entry *out)
{
	out->key = reader_bytes(r, MVCC_KEY_MAX);
	out->mode = reader_u32(r);
	out->uid = reader_u32(r);
	out->gid = reader_u32(r);
	out->source = reader_u8(r);
	out->file = reader_u64(r);
	out->rdev = reader_u64(r);
	out->size = reader_u64(r);
	out->mtime_ns = (int64_t)reader_u64(r);
	out->data = reader_bytes(r, MVCC_INLINE_MAX);
	out->owner =
		out->source & HAS_OWNER ? reader_bytes(r, TREE_OWNER_BYTES - 1) : (struct span){0};
	if (out->owner.size > 0) /* Otherwise the bit makes the source invalid. */
		out->source &= ~HAS_OWNER;
	bool named = out->key.size == 0 ? S_ISDIR(out->mode) : command_key_valid(out->key);
	if (!named || !tree_type_valid(out) || !tree_source_valid(out))
		reader_fail(r);
}

struct tree_entry tree_entry_of(const struct record *r)
{
	return (struct tree_entry){.key = r->key,
				   .mode = r->mode,
				   .uid = r->uid,
				   .gid = r->gid,
				   .source = TREE_PAST,
				   .file = r->nlink > 1 && !S_ISDIR(r->mode) ? r->ino : 0,
				   .rdev = r->rdev,
				   .size = S_ISREG(r->mode) ? r->size : r->data.size,
				   .mtime_ns = r->mtime_ns};
}

bool tree_has(struct span path, struct span key)
{
	if (path.size == 0)
		return true;
	return key.size >= path.size && memcmp(key.data, path.data, path.size) == 0 &&
	       (key.size == path.size || ((const char *)key.data)[path.size] == '/');
}

struct tree_filter {
	struct mvcc *m;
	int (*fn)(void *ctx, const struct record *r);
	void *ctx;
};

static int tree_skip_definitions(void *ctx, const struct record *r)
{
	const struct tree_filter *f = ctx;
	return definitions_hide(f->m, r->key) ? 0 : f->fn(f->ctx, r);
}

int tree_each(struct mvcc *m, struct span path, struct span from, uint64_t revision,
	      int (*fn)(void *ctx, const struct record *r), void *ctx)
{
	return tree_each_changed(m, path, from, revision, 0, fn, ctx);
}

/* Visits `path` and the keys below it, resuming at the key `from` unless that is empty. Keys that
 * are the same at the revision `other` may be left out. A missing path has no keys. */
int tree_each_changed(struct mvcc *m, struct span path, struct span from, uint64_t revision,
		      uint64_t other, int (*fn)(void *ctx, const struct record *r), void *ctx)
{
	char first[MVCC_KEY_MAX + 1], end[MVCC_KEY_MAX + 1];
	size_t size = path.size > 0 ? path.size + 1 : 0;
	struct record top = {0};
	int err = mvcc_get(m, path, revision, &top);
	if (err < 0)
		return err == -ENOENT && revision <= mvcc_revision(m) ? 0 : err;
	bool stop = from.size == 0 && fn(ctx, &top) != 0;
	record_done(&top);
	if (stop)
		return 0;
	if (size > 0) { /* The keys below the path are those from "path/" up to "path0". */
		*(char *)mempcpy(first, path.data, path.size) = '/';
		*(char *)mempcpy(end, path.data, path.size) = '/' + 1;
	}
	const struct span start = {first, size};
	return mvcc_range_changed(m, span_compare(from, start) > 0 ? from : start,
				  (struct span){end, size}, revision, other,
				  size > 0 ? fn : tree_skip_definitions,
				  size > 0 ? ctx : &(struct tree_filter){m, fn, ctx});
}

/* Returns 1 if the key's newest version with the content of `e` had a lease, 0, or an error. */
int tree_is_leased_copy(struct mvcc *m, const struct tree_entry *e, uint64_t *versions_read)
{
	struct mvcc_version v = {.rev.main = mvcc_revision(m) + 1};
	uint32_t left = *versions_read < VERSIONS_READ_MAX ? VERSIONS_MAX : 2;
	for (; left > 0 && mvcc_version_at(m, e->key, v.rev.main - 1, &v) == 0; left--) {
		struct record r;
		++*versions_read;
		if (v.tombstone)
			continue;
		int err = mvcc_get(m, e->key, v.rev.main, &r);
		if (err < 0)
			return err;
		bool leased = r.lease != 0, same = r.size == e->size && span_equal(r.data, e->data);
		record_done(&r);
		if (same)
			return leased;
	}
	return 0;
}
