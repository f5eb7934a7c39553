/* Walks a tree, and prints what a mirror must have of each entry. */
#include "tests/lib/mirror_tree.h"

#include "base/crc32c.h"
#include "tests/lib/files.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

struct walk {
	FILE *out;
	const char *top;
	const char *const *paths;
	bool filter;
};

static bool is_within(const char *top, const char *name)
{
	const size_t size = strlen(top);

	return strncmp(top, name, size) == 0 && (name[size] == '\0' || name[size] == '/');
}

bool mirror_tree_inside(const char *const *paths, const char *name)
{
	while (*paths && !is_within(*paths, name))
		paths++;
	return *paths;
}

static bool is_above(const char *const *paths, const char *name)
{
	while (*paths && !is_within(name, *paths))
		paths++;
	return *paths;
}

static void print_bytes(FILE *out, const char *what, const char *bytes, ssize_t size)
{
	if (size < 0)
		fprintf(out, " %s failed: %s", what, strerror(errno));
	else
		fprintf(out, " %s=%zd/%08x", what, size, crc32c(0, bytes, (size_t)size));
}

static void print_xattrs(FILE *out, const char *file, bool only_acl)
{
	static char names[4096], value[65536];
	const ssize_t size = llistxattr(file, names, sizeof(names));

	if (size < 0)
		print_bytes(out, "listxattr", NULL, size);
	for (const char *name = names; name < names + size; name += strlen(name) + 1)
		if (!only_acl || strcmp(name, "system.posix_acl_access") == 0)
			print_bytes(out, name, value, lgetxattr(file, name, value, sizeof(value)));
}

static void print_inside(FILE *out, const char *file, const struct stat *st)
{
	char target[256];
	size_t size;

	fprintf(out, " links=%lu mtime=%ld.%09ld", (unsigned long)st->st_nlink,
		(long)st->st_mtim.tv_sec, st->st_mtim.tv_nsec);
	if (S_ISLNK(st->st_mode))
		print_bytes(out, "target", target, readlink(file, target, sizeof(target)));
	if (S_ISREG(st->st_mode)) {
		char *content = file_load(file, &size);
		print_bytes(out, "content", content, content ? (ssize_t)size : -1);
		free(content);
	}
}

static void walk_directory(const struct walk *w, const char *dir);

static void walk_entry(const struct walk *w, const char *name)
{
	const bool inside = mirror_tree_inside(w->paths, name);
	char file[PATH_MAX];
	struct stat st;

	if (w->filter && !inside && !is_above(w->paths, name))
		return;
	snprintf(file, sizeof(file), "%s/%s", w->top, name);
	if (lstat(file, &st) != 0) {
		fprintf(w->out, "%s failed: %s\n", name, strerror(errno));
		return;
	}
	if (w->filter && !inside && !S_ISDIR(st.st_mode))
		return;
	fprintf(w->out, "%s mode=%o owner=%u:%u", name, st.st_mode, st.st_uid, st.st_gid);
	print_xattrs(w->out, file, w->filter && !inside);
	if (inside)
		print_inside(w->out, file, &st);
	fputc('\n', w->out);
	if (S_ISDIR(st.st_mode))
		walk_directory(w, path("%s/", name));
}

/* `dir` is empty, or ends with a slash. */
static void walk_directory(const struct walk *w, const char *dir)
{
	struct dirent **entries = NULL;
	char full[PATH_MAX];

	snprintf(full, sizeof(full), "%s/%s", w->top, dir);
	const int count = scandir(full, &entries, NULL, alphasort);
	if (count < 0)
		fprintf(w->out, "listing %s failed: %s\n", dir, strerror(errno));
	for (int i = 0; i < count; i++) {
		if (strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
			walk_entry(w, formatted("%s%s", dir, entries[i]->d_name));
		free(entries[i]);
	}
	free(entries);
}

char *mirror_tree_describe(const char *top, const char *const *paths, enum tree_entries entries)
{
	char *text;
	size_t size;
	const struct walk w = {.out = open_memstream(&text, &size),
			       .top = top,
			       .paths = paths,
			       .filter = entries == ONLY_MIRRORED_ENTRIES};

	walk_directory(&w, "");
	fclose(w.out);
	return text;
}
