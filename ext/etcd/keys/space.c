/* space.c: looks up etcd keys, which are files below a root directory, and scans ranges of them.
 *
 * A scan walks the index once, forward, and decodes each path. Outside of the range it seeks.
 * A directory is a border if its key, with a slash, is a prefix of the range's start or end. Any
 * other directory lies wholly inside or outside of the range. Among the entries of a border, plain
 * names are in the order of their keys, so one seek passes all that are outside. The names that
 * begin with % have no such order, so all that begin like the whole range are visited. */
#include "ext/etcd/keys/space.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "store/command/definitions.h"
#include "store/history/change.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

/* Returns the "scope", a nonzero number that identifies a root in leases and metadata names. */
uint64_t kv_lease_scope(struct span root)
{
	return (uint64_t)(root.size + 1) << 32 |
	       (root.size > 0 ? crc32c(0, root.data, root.size) : 0);
}

static bool space_has_prefix(struct span s, struct span prefix)
{
	return s.size >= prefix.size &&
	       (prefix.size == 0 || memcmp(s.data, prefix.data, prefix.size) == 0);
}

static bool space_is_below(struct span root, struct span path)
{
	return root.size == 0 ||
	       (path.size > root.size && ((const char *)path.data)[root.size] == '/' &&
		space_has_prefix(path, root));
}

/* Returns the offset at which the part of a path below the root begins. */
static size_t space_offset(struct span root)
{
	return root.size > 0 ? root.size + 1 : 0;
}

size_t kv_key_below(struct span root, struct span path, char *key)
{
	return space_is_below(root, path) ? kv_key_of(span_suffix(path, space_offset(root)), key)
					  : 0;
}

bool kv_is_swap_path(struct span path)
{
	const char *slash = memrchr(path.data, '/', path.size);
	return change_name_is_swap(
		span_suffix(path, slash ? (size_t)(slash + 1 - (const char *)path.data) : 0));
}

/* Returns 1 for adopt's settings and editors' swap files, which clients don't see. From format 8
 * on, a put escapes names like those of swap files. An older file may be a key, and stays. */
int kv_is_hidden(const struct kv_space *s, struct span path, struct rev stored)
{
	struct record r = {0};
	uint64_t since;
	if (definitions_hide(s->view.m, path))
		return 1;
	if (!kv_is_swap_path(path))
		return 0;
	int error = mvcc_format8_since(s->view.m, &since);
	if (!error)
		error = mvcc_view_load(&s->view, stored, &r);
	/* A tombstone does not tell when its file was created. */
	const uint64_t created = r.flags & RECORD_TOMBSTONE ? stored.main : r.created.main;
	record_done(&r);
	return error ? error : created >= since;
}

int kv_pair_load(const struct kv_space *s, struct span key, struct rev stored, enum kv_load load,
		 struct kv_pair *out)
{
	struct record r = {0};
	int error = mvcc_view_load(&s->view, stored, &r);
	size_t size = load == KV_WITH_VALUE ? r.size : 0;
	if (!error && size > KV_VALUE_BYTES_MAX)
		error = -EMSGSIZE;
	char *memory = error ? NULL : xmalloc(key.size + size);
	for (size_t done = 0; !error && done < size;) {
		ssize_t got = mvcc_read(s->view.m, &r, done, memory + key.size + done, size - done);
		/* Blocks that are gone (-ESTALE) are reported as compacted history. */
		error = got > 0 ? 0 : got == -ESTALE ? -ENODATA : -EIO;
		done += (size_t)got;
	}
	if (error)
		free(memory);
	else
		*out = (struct kv_pair){.key = {memcpy(memory, key.data, key.size), key.size},
					.value = {memory + key.size, size},
					.create_revision = r.created.main,
					.mod_revision = r.modified.main,
					.version = r.version,
					.lease = r.lease,
					.memory = memory};
	record_done(&r);
	return error;
}

void kv_pair_done(struct kv_pair *pair)
{
	free(pair->memory);
	*pair = (struct kv_pair){0};
}

/* Looks up one key segment by its plain name, and then by its escaped name, and appends the name to
 * `path`. out->type is 0 if neither has the wanted type. Editors' swap files don't count. */
static int space_find_segment(const struct kv_space *s, struct span segment, uint32_t type,
			      uint64_t revision, struct writer *path, struct mvcc_entry *out)
{
	size_t base = path->size;
	if (kv_segment_is_plain(segment) && !(base == 0 && definitions_hide(s->view.m, segment))) {
		writer_raw(path, segment.data, segment.size);
		int error = mvcc_view_find(&s->view, span_of_writer(path), revision, out);
		if (!error && out->type == type && type == S_IFREG)
			error = kv_is_hidden(s, span_of_writer(path), out->stored);
		if (error < 0 || (!error && out->type == type))
			return error;
		path->size = base;
	}
	kv_segment_escape(segment, type, path);
	int error = mvcc_view_find(&s->view, span_of_writer(path), revision, out);
	if (!error && out->type != type)
		out->type = 0;
	return error;
}

/* Finds the file of `key`, and appends its path to `path`. out->type is 0 if there is none. */
int kv_find(const struct kv_space *s, struct span key, uint64_t revision, struct writer *path,
	    struct mvcc_entry *out)
{
	out->type = 0;
	if (key.size == 0 || key.size > MVCC_KEY_MAX)
		return 0;
	writer_raw(path, s->root.data, s->root.size);
	for (;;) {
		const char *slash = memchr(key.data, '/', key.size);
		const struct span segment = {
			key.data, slash ? (size_t)(slash - (const char *)key.data) : key.size};
		if (path->size > 0)
			writer_u8(path, '/');
		int error = space_find_segment(s, segment, slash ? S_IFDIR : S_IFREG, revision,
					       path, out);
		if (error || !slash || out->type == 0)
			return error;
		key = span_suffix(key, segment.size + 1);
	}
}

/* Continues the scan at the path that consists of `head` and `tail`. */
static void scan_seek(struct kv_scan *scan, struct span head, struct span tail)
{
	writer_set(&scan->path, head.data, head.size);
	writer_raw(&scan->path, tail.data, MIN(tail.size, MVCC_KEY_MAX));
	mvcc_walk_seek(&scan->walk, span_of_writer(&scan->path));
}

/* Continues the scan after everything below a directory. '0' is the byte after '/'. */
static void scan_leave_directory(struct kv_scan *scan, size_t path_size)
{
	scan_seek(scan, (struct span){scan->entry.path.data, path_size}, (struct span){"0", 1});
}

void kv_scan_begin(struct kv_scan *scan, const struct kv_space *s, const struct kv_range *range,
		   uint64_t revision)
{
	scan->space = s;
	scan->range = *range;
	scan->walk = (struct mvcc_walk){.view = &s->view, .revision = revision};
	scan->path = (struct writer){0};
	scan->over = range->end.size > 0 && !kv_range_is_open(range) &&
		     span_compare(range->key, range->end) >= 0;
	/* The store's root has the empty path, and sorts before a single NUL. */
	if (range->end.size > 0)
		scan_seek(scan, s->root, (struct span){s->root.size > 0 ? "/" : "", 1});
}

void kv_scan_done(struct kv_scan *scan)
{
	mvcc_walk_done(&scan->walk);
	writer_free(&scan->path);
}

/* The current path has a plain name outside the range, in a border directory. Seeks to the range's
 * start, or out of the directory if past its end, but stops at the "%" names, which are unordered.
 * The directory's path and key have `path_size` and `key_size` bytes, with their last slash. */
static void scan_pass_plain(struct kv_scan *scan, size_t path_size, size_t key_size)
{
	const struct span border = {scan->entry.path.data, path_size}, escaped = {"%", 1};
	bool before_escaped = ((const uint8_t *)border.data)[path_size] < '%';
	if (span_compare(scan->key, scan->range.key) < 0) {
		struct span first = span_suffix(scan->range.key, key_size);
		const char *slash = memchr(first.data, '/', first.size);
		if (slash)
			first.size = (size_t)(slash + 1 - (const char *)first.data);
		scan_seek(scan, border,
			  before_escaped && span_compare(first, escaped) > 0 ? escaped : first);
	} else if (before_escaped) {
		scan_seek(scan, border, escaped);
	} else if (key_size > 0) {
		scan_leave_directory(scan, path_size - 1);
	} else {
		scan->over = true;
	}
}

/* Returns the bytes with which all keys of a range begin. The range must not be empty. */
static struct span range_shared_prefix(const struct kv_range *r)
{
	const uint8_t *first = r->key.data, *end = r->end.data;
	size_t same = 0;
	while (!kv_range_is_open(r) && same < r->key.size && first[same] == end[same])
		same++;
	/* A prefix such as "a/" ends at "a0", which is itself outside of the range. */
	same += same < r->key.size && same + 1 == r->end.size && first[same] + 1 == end[same];
	return (struct span){first, same};
}

/* The current path has an escaped name in a border directory, and is outside the range. Escaping
 * keeps prefixes, so this seeks to the names that begin as all keys of the range do, or past the
 * escaped names. Returns false if the name begins so itself. The sizes are as above. */
static bool scan_pass_escaped(struct kv_scan *scan, size_t path_size, size_t key_size)
{
	const struct span border = {scan->entry.path.data, path_size};
	const struct span name = span_suffix(scan->entry.path, path_size);
	const struct span shared = range_shared_prefix(&scan->range), end = scan->range.end;
	struct writer lead = {0};
	if (shared.size < key_size)
		return false;
	struct span segment = span_suffix(shared, key_size);
	const char *slash = segment.size ? memchr(segment.data, '/', segment.size) : NULL;
	if (slash)
		segment.size = (size_t)(slash - (const char *)segment.data);
	/* A range that ends at KEY\0 and begins with KEY has no other key. */
	const bool is_file = !slash && end.size == shared.size + 1 &&
			     ((const char *)end.data)[shared.size] == 0 &&
			     !kv_range_is_open(&scan->range);
	kv_segment_escape(segment, is_file ? S_IFREG : S_IFDIR, &lead);
	if (slash)
		writer_u8(&lead, '/');
	const struct span wanted = span_of_writer(&lead), past_escaped = {"&", 1};
	const bool passes = !space_has_prefix(name, wanted);
	if (passes)
		scan_seek(scan, border, span_compare(name, wanted) < 0 ? wanted : past_escaped);
	writer_free(&lead);
	return passes;
}

/* Returns true if the directory in scan->key lies only partly within the range. */
static bool scan_is_border(const struct kv_scan *scan)
{
	return space_has_prefix(scan->range.key, scan->key) ||
	       space_has_prefix(scan->range.end, scan->key);
}

/* The current path is outside the range. Descends through its border directories to the first other
 * component, and seeks past it, or past its plain siblings that are outside the range too. */
static void scan_skip(struct kv_scan *scan)
{
	const struct span path = scan->entry.path;
	size_t offset = space_offset(scan->space->root), used;
	for (scan->key.size = 0;; offset += used + 1) {
		size_t key_size = scan->key.size;
		enum kv_spelling spelling = kv_segment_decode(span_suffix(path, offset), &used,
							      scan->key_bytes, &scan->key.size);
		if (spelling != KV_SPELLING_PLAIN && scan_pass_escaped(scan, offset, key_size))
			return;
		if (spelling == KV_SPELLING_INVALID || spelling == KV_SPELLING_FILE)
			return;
		bool deeper = offset + used < path.size;
		if (deeper)
			scan->key_bytes[scan->key.size++] = '/';
		if (deeper && scan_is_border(scan))
			continue;
		if (spelling == KV_SPELLING_PLAIN)
			scan_pass_plain(scan, offset, key_size);
		else if (deeper)
			scan_leave_directory(scan, offset + used);
		return;
	}
}

static int scan_single_key(struct kv_scan *scan)
{
	int error = kv_find(scan->space, scan->range.key, scan->walk.revision, &scan->path,
			    &scan->entry);
	scan->over = true;
	scan->key = scan->range.key;
	scan->in_range = true;
	return error ? error : scan->entry.type ? KV_SCAN_KEY : KV_SCAN_OVER;
}

int kv_scan_next(struct kv_scan *scan)
{
	const struct span root = scan->space->root;
	if (scan->over)
		return KV_SCAN_OVER;
	if (scan->range.end.size == 0)
		return scan_single_key(scan);
	int found = mvcc_walk_next(&scan->walk, &scan->entry);
	if (found <= 0 || !space_is_below(root, scan->entry.path)) {
		scan->over = true;
		return found < 0 ? found : KV_SCAN_OVER;
	}
	const struct span path = span_suffix(scan->entry.path, space_offset(root));
	scan->key = (struct span){scan->key_bytes, kv_key_of(path, scan->key_bytes)};
	scan->in_range = scan->key.size > 0 && kv_range_has(&scan->range, scan->key);
	if (scan->key.size == 0)
		return KV_SCAN_SKIPPED;
	if (!scan->in_range)
		scan_skip(scan);
	else if (scan->entry.type == S_IFREG &&
		 (found = kv_is_hidden(scan->space, scan->entry.path, scan->entry.stored)) <= 0)
		return found < 0 ? found : KV_SCAN_KEY;
	return KV_SCAN_SKIPPED;
}
