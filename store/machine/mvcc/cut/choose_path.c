/* choose_path.c: chooses the cuts that erase the history of one path (cuts_for_path). The path's
 * "own" names are those at or below it, and editors' copies. An "alias" is any other name that one
 * of their files has had. */
#include "store/machine/mvcc/cut/catalog.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/numbers.h"
#include "store/machine/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* If the exact names need a longer list, the cuts also cover the temporary names between them. */
#define EXACT_BYTES_MAX (16u << 10)
#define LIST_BYTES_MAX (CUTS_BYTES_MAX / 2)

static bool is_in_path(struct span path, struct span key)
{
	return key_shared_bytes(path, key) == path.size &&
	       (key.size == path.size || ((const char *)key.data)[path.size] == '/');
}

/* Returns true for f~, #f#, and .f.swp and its kin, in which editors keep copies of the file f. */
static bool is_editors_copy(struct span path, struct span key)
{
	const char *text = path.data, *slash = memrchr(text, '/', path.size), *k = key.data;
	const size_t dir = slash ? (size_t)(slash + 1 - text) : 0;
	if (key.size <= path.size || memcmp(k, text, dir) != 0)
		return false;
	if (key.size == path.size + 1)
		return memcmp(k, text, path.size) == 0 && k[path.size] == '~';
	if (memcmp(k + dir + 1, text + dir, path.size - dir) != 0)
		return false;
	if (key.size == path.size + 2)
		return k[dir] == '#' && k[key.size - 1] == '#';
	return key.size == path.size + 5 && k[dir] == '.' &&
	       memcmp(k + key.size - 4, ".sw", 3) == 0;
}

/* Sets `chosen` for the path's own names, and returns true if it has any. */
static bool choose_own_names(struct catalog *c, struct span path)
{
	bool some = false;
	for (size_t i = 0; i < c->names_count; i++) {
		struct catalog_name *n = c->names[i];
		n->chosen = is_in_path(path, n->key) || is_editors_copy(path, n->key);
		n->until_max = n->chosen ? c->horizon : n->until_max;
		some |= n->chosen;
	}
	return some;
}

/* Sets `until` for the own names and their aliases. A directory's inode says nothing about the
 * content, which is in its files. */
static void cut_files(struct catalog *c, struct span path)
{
	struct catalog_version *const end = c->versions + c->versions_count;
	uint64_t *inodes = xcalloc(c->versions_count + 1, sizeof *inodes);
	size_t count = 0;
	for (const struct catalog_version *v = c->versions; v < end; v++)
		if (v->name->chosen && !v->directory)
			inodes[count++] = v->ino;
	qsort(inodes, count, sizeof *inodes, compare_u64);
	for (const struct catalog_version *v = c->versions; v < end; v++) {
		struct catalog_name *n = v->name;
		if (v->hollow ||
		    (!n->chosen && !bsearch(&v->ino, inodes, count, sizeof *inodes, compare_u64)))
			continue;
		if (version_is_cut_by(v, c->horizon))
			n->until = v->end;
		n->remains |= v->end == STILL_CURRENT && !v->deletion && !is_in_path(path, n->key);
		n->until_max = n->lasted ? n->until_max : c->horizon;
	}
	free(inodes);
}

static bool encode_cuts(struct catalog *c, struct writer *list)
{
	struct cut_style style = {CUT_ERASE, BOUND_BYTES_USUAL, EXACT_BYTES_MAX};
	if (catalog_encode(c, &style, list))
		return true;
	for (size_t i = 0; i < c->names_count; i++)
		c->names[i]->until_max = c->names[i]->lasted ? c->names[i]->until_max : c->horizon;
	writer_clear(list);
	style.list_bytes = LIST_BYTES_MAX;
	return catalog_encode(c, &style, list);
}

/* Calls `fn` for the names that lose a version to the list, or that remain. */
static void report_names(struct catalog *c, struct span list,
			 void (*fn)(void *ctx, const struct cut_name *n), void *ctx)
{
	struct reader r = reader_over(list.data, list.size);
	struct catalog_name **n = c->names, **const end = n + c->names_count;
	for (struct cut cut; cut_next(&r, &cut);)
		for (; n < end && key_compare((*n)->key, cut.end) < 0; n++)
			if (key_compare((*n)->key, cut.start) >= 0)
				(*n)->until = cut.until;
	for (const struct catalog_version *v = c->versions; v < c->versions + c->versions_count;
	     v++)
		v->name->versions += !v->deletion && version_is_cut_by(v, v->name->until);
	for (n = c->names; n < end; n++)
		if ((*n)->versions > 0 || (*n)->remains)
			fn(ctx, &(struct cut_name){(*n)->key, (*n)->versions, (*n)->remains});
}

/* Even if no version is left to cut, the files may still have the bytes of deleted ones. */
static void encode_empty_cut(struct span path, struct writer *list)
{
	char end[MVCC_KEY_MAX + 1];
	span_copy_string(end, path);
	cut_encode(list, &(struct cut){path, {end, path.size + 1}, .reason = CUT_ERASE});
}

int cuts_for_path(struct mvcc *m, struct span path, uint64_t revision, struct writer *out,
		  void (*fn)(void *ctx, const struct cut_name *n), void *ctx)
{
	ASSERT(path.size > 0 && path.size <= MVCC_KEY_MAX);
	struct catalog c = {.m = m, .horizon = revision};
	struct writer list = {0};
	int error = catalog_read(&c);
	mvcc_cuts_below(m, path, &list);
	if (!error && !choose_own_names(&c, path) && list.size == 0)
		error = -ENOENT;
	writer_clear(&list);
	if (!error) {
		cut_files(&c, path);
		error = encode_cuts(&c, &list) ? 0 : -E2BIG;
	}
	if (!error && list.size == 0)
		encode_empty_cut(path, &list);
	if (!error && !(error = mvcc_cut_check(m, span_of_writer(&list))))
		writer_raw(out, list.data, list.size);
	if (!error && fn)
		report_names(&c, span_of_writer(&list), fn, ctx);
	writer_free(&list);
	catalog_free(&c);
	return error;
}
