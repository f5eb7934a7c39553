/* Sorted lists of a copy's files, in which mode 0 means that a file is missing or deleted. An
 * encoded list is a u32 count, and for each item:
 *
 *	bytes  path
 *	u32    mode, with VARIANT_BIT for a file that only this node gets (KEY##NODE)
 *	u32    owner, group
 *	raw    digest
 */
#include "ext/adopt/copy/files.h"

#include "base/alloc.h"
#include "cmd/tallyctl/ctl.h"
#include "store/history/change.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define PRINTED_MAX 20
#define VARIANT_BIT (1u << 31)

struct copy_file *copy_files_add(struct copy_files *l, const char *path,
				 const struct copy_file *like)
{
	struct copy_file f = like ? *like : (struct copy_file){0};

	ARRAY_RESERVE(l->items, l->capacity, l->count + 1);
	f.path = xstrdup(path);
	l->items[l->count] = f;
	return &l->items[l->count++];
}

static int by_path(const void *a, const void *b)
{
	return strcmp(((const struct copy_file *)a)->path, ((const struct copy_file *)b)->path);
}

void copy_files_sort(struct copy_files *l)
{
	if (l->count > 0)
		qsort(l->items, l->count, sizeof(*l->items), by_path);
}

struct copy_file *copy_files_find(const struct copy_files *l, const char *path)
{
	const struct copy_file wanted = {.path = (char *)path};

	return l->count ? bsearch(&wanted, l->items, l->count, sizeof(wanted), by_path) : NULL;
}

struct copy_file *copy_files_parent(const struct copy_files *l, const char *path)
{
	char *parent = xstrndup(path, (size_t)(strrchr(path, '/') - path));
	struct copy_file *f = copy_files_find(l, parent);

	free(parent);
	return f;
}

void copy_files_merge(struct copy_files *l, const struct copy_files *changes)
{
	struct copy_files merged = {0};

	for (size_t i = 0, k = 0; i < l->count || k < changes->count;) {
		/* Negative: take the item of `l`. Otherwise take that of `changes`. */
		int order = i == l->count ? 1 : -1;
		if (i < l->count && k < changes->count)
			order = by_path(&l->items[i], &changes->items[k]);
		const struct copy_file *f = order < 0 ? &l->items[i] : &changes->items[k++];
		i += order <= 0;
		copy_files_add(&merged, f->path, f);
	}
	copy_files_free(l);
	*l = merged;
}

void copy_files_drop_missing(struct copy_files *l)
{
	size_t count = 0;

	for (size_t i = 0; i < l->count; i++)
		if (l->items[i].mode)
			l->items[count++] = l->items[i];
		else
			free(l->items[i].path);
	l->count = count;
}

void copy_files_update(struct copy_files *l, const struct copy_files *changes)
{
	copy_files_merge(l, changes);
	copy_files_drop_missing(l);
}

void copy_files_assign(struct copy_files *to, const struct copy_files *from)
{
	copy_files_free(to);
	copy_files_update(to, from);
}

void copy_files_free(struct copy_files *l)
{
	for (size_t i = 0; i < l->count; i++)
		free(l->items[i].path);
	free(l->items);
	*l = (struct copy_files){0};
}

void copy_files_print(const struct copy_files *l, const char *prefix, const char *what)
{
	for (size_t i = 0; i < MIN(l->count, PRINTED_MAX); i++)
		ctl_print_line(prefix, "%.300s: %s", l->items[i].path, what);
	if (l->count > PRINTED_MAX)
		ctl_print_line(prefix, "and %zu more: %s", l->count - PRINTED_MAX, what);
}

void copy_files_encode(struct writer *w, const struct copy_files *l)
{
	writer_u32(w, (uint32_t)l->count);
	for (size_t i = 0; i < l->count; i++) {
		const struct copy_file *f = &l->items[i];
		writer_string(w, f->path);
		writer_u32(w, f->mode | (f->variant ? VARIANT_BIT : 0));
		writer_u32(w, f->uid);
		writer_u32(w, f->gid);
		writer_raw(w, f->digest, sizeof(f->digest));
	}
}

void copy_files_decode(struct reader *r, struct copy_files *out)
{
	char path[PATH_MAX + 1];

	for (uint32_t left = reader_u32(r); left > 0 && reader_text(r, path, sizeof(path));
	     left--) {
		struct copy_file *f = copy_files_add(out, path, NULL);
		const uint32_t mode = reader_u32(r);
		f->mode = mode & ~VARIANT_BIT;
		f->variant = mode & VARIANT_BIT;
		f->uid = reader_u32(r);
		f->gid = reader_u32(r);
		const struct span digest = reader_raw(r, sizeof(f->digest));
		if (!r->failed)
			span_copy(f->digest, digest);
	}
}

static bool same_id(uint32_t a, uint32_t b)
{
	return a == b || a == COPY_UNKNOWN_ID || b == COPY_UNKNOWN_ID;
}

/* Returns the ASPECT_ bits in which two files differ. NULL counts as a missing file. */
unsigned copy_file_aspects(const struct copy_file *from, const struct copy_file *to)
{
	const uint32_t before = from ? from->mode : 0, after = to ? to->mode : 0;
	unsigned aspects = 0;

	if (!before || !after)
		return before ? ASPECT_DELETED : after ? ASPECT_ADDED : 0;
	if ((before ^ after) & S_IFMT)
		return ASPECT_TYPE;
	if (copy_has_content(after) && memcmp(from->digest, to->digest, sizeof(to->digest)) != 0)
		aspects |= ASPECT_CONTENT;
	if (before != after)
		aspects |= ASPECT_MODE;
	if (!same_id(from->uid, to->uid) || !same_id(from->gid, to->gid))
		aspects |= ASPECT_OWNER;
	return aspects;
}

bool copy_file_same(const struct copy_file *a, const struct copy_file *b)
{
	return copy_file_aspects(a, b) == 0;
}

bool copy_file_same_content(const struct copy_file *a, const struct copy_file *b)
{
	return (copy_file_aspects(a, b) & ~(unsigned)(ASPECT_MODE | ASPECT_OWNER)) == 0;
}

bool copy_file_is_directory(const struct copy_file *f)
{
	return f && S_ISDIR(f->mode);
}

uint32_t copy_mode(uint32_t mode)
{
	if (S_ISLNK(mode))
		return S_IFLNK | ACCESSPERMS;
	return mode & (S_IFMT | ACCESSPERMS | (S_ISDIR(mode) ? S_ISVTX : 0));
}

bool copy_has_content(uint32_t mode)
{
	return S_ISREG(mode) || S_ISLNK(mode);
}
