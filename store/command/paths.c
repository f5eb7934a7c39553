/* Builds the sets of paths that mirrors may read; an empty set means the whole tree. A key is
 * inside a set (at or below one of its paths), above it (an ancestor of one), or outside. */
#include "store/command/paths.h"

#include "base/assertion.h"
#include "base/escape.h"
#include "store/command/command.h"
#include "store/command/definitions.h"
#include "store/command/tree.h"

#include <errno.h>
#include <string.h>

const char *paths_next(const struct mirror_paths *p, size_t *at)
{
	if (*at >= p->size)
		return NULL;
	const char *path = p->bytes + *at;
	*at += strlen(path) + 1;
	return path;
}

static bool append(struct mirror_paths *p, struct span path)
{
	if (path.size >= sizeof(p->bytes) - p->size)
		return false;
	*(char *)mempcpy(p->bytes + p->size, path.data, path.size) = '\0';
	p->size += path.size + 1;
	return true;
}

/* Inserts a path in order, and drops the paths below it. Returns -E2BIG if the set is full. */
int paths_add(struct mirror_paths *p, struct span path)
{
	struct mirror_paths next = {0};
	bool fits = true, added = false;
	size_t at = 0;

	if (!command_key_valid(path))
		return -EINVAL;
	if (p->size > 0 && paths_place(p, path) == PATH_INSIDE)
		return 0;
	for (const char *old; fits && (old = paths_next(p, &at));) {
		if (!added && span_compare(path, span_of_string(old)) < 0)
			fits = added = append(&next, path);
		if (fits && !tree_has(path, span_of_string(old)))
			fits = append(&next, span_of_string(old));
	}
	if (!fits || (!added && !append(&next, path)))
		return -E2BIG;
	*p = next;
	return 0;
}

bool paths_equal(const struct mirror_paths *a, const struct mirror_paths *b)
{
	return a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0;
}

bool paths_cover(const struct mirror_paths *outer, const struct mirror_paths *inner)
{
	size_t at = 0;

	for (const char *path; (path = paths_next(inner, &at));)
		if (paths_place(outer, span_of_string(path)) != PATH_INSIDE)
			return false;
	return inner->size > 0 || outer->size == 0;
}

enum path_place paths_place(const struct mirror_paths *p, struct span key)
{
	enum path_place place = p->size > 0 ? PATH_OUTSIDE : PATH_INSIDE;
	size_t at = 0;

	for (const char *path; (path = paths_next(p, &at));) {
		if (tree_has(span_of_string(path), key))
			return PATH_INSIDE;
		if (tree_has(key, span_of_string(path)))
			place = PATH_ABOVE;
	}
	return place;
}

/* A range is one key, "stem", or all keys from "stem/" up to "stem0" ('0' follows '/'). */
enum range_kind { RANGE_STEM_ONLY, RANGE_BELOW_STEM };

/* Helps to find the first key range that ends after `from`. The candidate replaces *best if it
 * ends earlier. The ranges of a set do not overlap. */
static void consider_range(struct span stem, enum range_kind kind, struct span from,
			   struct key_range *best)
{
	const bool below = kind == RANGE_BELOW_STEM;
	char end[sizeof(best->end)];

	*(char *)mempcpy(end, stem.data, stem.size) = below ? '/' + 1 : '\0';
	const struct span ends = {end, stem.size + 1};
	if (span_compare(ends, from) <= 0 ||
	    (best->end_size > 0 &&
	     span_compare(ends, (struct span){best->end, best->end_size}) >= 0))
		return;
	memcpy(best->end, end, best->end_size = ends.size);
	*(char *)mempcpy(best->start, stem.data, stem.size) = '/';
	best->start_size = stem.size + below;
}

/* Finds the first range of keys from `from` on that are inside or above. Returns false if none. */
bool paths_range(const struct mirror_paths *p, struct span from, struct key_range *out)
{
	size_t at = 0;

	ASSERT(from.size <= sizeof(out->start));
	ASSERT(from.data != out->start && from.data != out->end);
	out->start_size = out->end_size = 0;
	for (const char *path; (path = paths_next(p, &at));) {
		const size_t size = strlen(path);
		for (size_t i = 1; i <= size; i++)
			if (i == size || path[i] == '/')
				consider_range((struct span){path, i}, RANGE_STEM_ONLY, from, out);
		consider_range(span_of_string(path), RANGE_BELOW_STEM, from, out);
	}
	if (span_compare((struct span){out->start, out->start_size}, from) < 0)
		memcpy(out->start, from.data, out->start_size = from.size);
	return p->size == 0 || out->end_size > 0;
}

/* Prints the set, without the hidden settings of adopted paths, which the user did not ask for. */
void paths_print(const struct mirror_paths *p, struct writer *out)
{
	const size_t start = out->size;
	size_t at = 0;

	if (p->size == 0)
		writer_u8(out, '/');
	for (const char *path; (path = paths_next(p, &at));) {
		if (strncmp(path, DEFINITIONS_DIR "/", strlen(DEFINITIONS_DIR "/")) == 0)
			continue;
		if (out->size > start)
			writer_u8(out, ' ');
		escape_name(out, span_of_string(path));
	}
}

void paths_encode(struct writer *w, const struct mirror_paths *p)
{
	writer_bytes(w, p->bytes, p->size);
}

/* Decodes a set by rebuilding it, so that anything unsorted or invalid fails the reader. */
void paths_decode(struct reader *r, struct mirror_paths *out)
{
	const struct span bytes = reader_bytes(r, MIRROR_PATHS_BYTES);
	const char *text = bytes.data;

	out->size = 0;
	for (size_t at = 0, size; at < bytes.size; at += size + 1) {
		size = strnlen(text + at, bytes.size - at);
		if (paths_add(out, (struct span){text + at, size}) < 0)
			break;
	}
	if (!span_equal(bytes, (struct span){out->bytes, out->size}))
		reader_fail(r);
}
