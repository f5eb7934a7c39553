/*
 * The lists of a copy's files. An encoded list is a u32 count, and for each item:
 *
 *	bytes  name
 *	u32    mode, owner, group
 *	raw    digest
 */
#include "cmd/tallyctl/copy/files.h"

#include "base/alloc.h"
#include "cmd/tallyctl/ctl.h"
#include "store/machine/history/change.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define TOLD_MAX 20

struct copy_file *copy_files_add(struct copy_files *l, const char *name,
				 const struct copy_file *like)
{
	struct copy_file f = like ? *like : (struct copy_file){0};

	if (l->count == l->capacity) {
		l->capacity = 2 * l->capacity + 16;
		l->items = xreallocarray(l->items, l->capacity, sizeof(f));
	}
	f.name = xstrdup(name);
	l->items[l->count] = f;
	return &l->items[l->count++];
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct copy_file *)a)->name, ((const struct copy_file *)b)->name);
}

void copy_files_sort(struct copy_files *l)
{
	if (l->count > 0)
		qsort(l->items, l->count, sizeof(*l->items), by_name);
}

struct copy_file *copy_files_find(const struct copy_files *l, const char *name)
{
	const struct copy_file wanted = {.name = (char *)name};

	return l->count ? bsearch(&wanted, l->items, l->count, sizeof(wanted), by_name) : NULL;
}

void copy_files_update(struct copy_files *l, const struct copy_files *changes)
{
	struct copy_files merged = {0};

	for (size_t i = 0, k = 0; i < l->count || k < changes->count;) {
		int order = i == l->count ? 1 : -1;
		if (i < l->count && k < changes->count)
			order = by_name(&l->items[i], &changes->items[k]);
		const struct copy_file *f = order < 0 ? &l->items[i] : &changes->items[k++];
		i += order <= 0;
		if (f->mode)
			copy_files_add(&merged, f->name, f);
	}
	copy_files_free(l);
	*l = merged;
}

void copy_files_free(struct copy_files *l)
{
	for (size_t i = 0; i < l->count; i++)
		free(l->items[i].name);
	free(l->items);
	*l = (struct copy_files){0};
}

void copy_files_tell(const struct copy_files *l, const char *top, const char *what)
{
	for (size_t i = 0; i < MIN(l->count, TOLD_MAX); i++)
		ctl_message("%s%s: %s", top, l->items[i].name, what);
	if (l->count > TOLD_MAX)
		ctl_message("%zu more in %s: %s", l->count - TOLD_MAX, top, what);
}

void copy_files_encode(struct writer *w, const struct copy_files *l)
{
	writer_u32(w, (uint32_t)l->count);
	for (size_t i = 0; i < l->count; i++) {
		const struct copy_file *f = &l->items[i];
		writer_string(w, f->name);
		writer_u32(w, f->mode);
		writer_u32(w, f->uid);
		writer_u32(w, f->gid);
		writer_raw(w, f->digest, sizeof(f->digest));
	}
}

void copy_files_decode(struct reader *r, struct copy_files *out)
{
	char name[PATH_MAX + 1];

	for (uint32_t left = reader_u32(r); left > 0 && reader_text(r, name, sizeof(name));
	     left--) {
		struct copy_file *f = copy_files_add(out, name, NULL);
		f->mode = reader_u32(r);
		f->uid = reader_u32(r);
		f->gid = reader_u32(r);
		const struct span digest = reader_raw(r, sizeof(f->digest));
		if (!r->failed)
			memcpy(f->digest, digest.data, digest.size);
	}
}

bool copy_file_same(const struct copy_file *a, const struct copy_file *b)
{
	const uint32_t mode = a ? a->mode : 0;

	return mode == (b ? b->mode : 0) &&
	       (!copy_has_content(mode) || memcmp(a->digest, b->digest, sizeof(a->digest)) == 0);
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

static bool matches(const char *const *patterns, const char *name)
{
	while (*patterns && fnmatch(*patterns, name, 0) != 0)
		patterns++;
	return *patterns;
}

bool copy_excludes(const char *const *patterns, const char *name)
{
	/* vim creates "4913" to learn whether it may write to a directory. */
	static const char *const always[] = {"*~",       "4913",      "*.dpkg-*", "*.ucf-*",
					     "*.rpmnew", "*.rpmsave", NULL};
	char part[NAME_MAX + 1];

	while (*(name += strspn(name, "/"))) {
		const size_t size = strcspn(name, "/");
		*(char *)mempcpy(part, name, MIN(size, NAME_MAX)) = '\0';
		char *variant = strstr(part, COPY_VARIANT);
		if (variant)
			*variant = '\0';
		if (matches(always, part) || matches(patterns, part) ||
		    change_name_is_temporary((struct span){part, strlen(part)}))
			return true;
		name += size;
	}
	return false;
}
