/* Reads the kernel's mount table, and finds the mount that contains a path. */
#include "cmd/tallyctl/locate/mount_table.h"

#include "base/alloc.h"

#include <libmount.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

bool owner_trusted(uid_t owner)
{
	return owner == 0 || owner == geteuid();
}

/* Returns the rest of `path` below `top`, "" if they are equal, or NULL if it is outside. */
const char *path_below(const char *top, const char *path)
{
	size_t size = strcmp(top, "/") == 0 ? 0 : strlen(top);

	if (strncmp(path, top, size) != 0 || (path[size] != '\0' && path[size] != '/'))
		return NULL;
	return path + size + (path[size] == '/');
}

static const char *or_empty(const char *text)
{
	return text ? text : "";
}

static struct mount_entry entry_of(struct libmnt_fs *fs)
{
	const char *type = or_empty(mnt_fs_get_fstype(fs));
	char *user = NULL;
	size_t size;

	mnt_fs_get_option(fs, "user_id", &user, &size);
	return (struct mount_entry){.id = mnt_fs_get_id(fs),
				    .parent_id = mnt_fs_get_parent_id(fs),
				    .device = mnt_fs_get_devno(fs),
				    .source = or_empty(mnt_fs_get_source(fs)),
				    .target = or_empty(mnt_fs_get_target(fs)),
				    .root = or_empty(mnt_fs_get_root(fs)),
				    .tallyfs = strcmp(type, "fuse.tallyfs") == 0,
				    .owner = user ? (uid_t)strtoul(user, NULL, 10) : 0};
}

void mount_table_read(struct mount_table *out)
{
	mount_table_read_of("self", out);
}

void mount_table_read_of(const char *process, struct mount_table *out)
{
	char path[64];

	snprintf(path, sizeof(path), "/proc/%.32s/mountinfo", process);
	struct mount_table t = {.parsed = mnt_new_table_from_file(path)};
	struct libmnt_iter *iter = mnt_new_iter(MNT_ITER_FORWARD);
	struct libmnt_fs *fs;

	t.entries = xcalloc((size_t)mnt_table_get_nents(t.parsed) + 1, sizeof(*t.entries));
	alloc_check(iter);
	while (t.parsed && mnt_table_next_fs(t.parsed, iter, &fs) == 0)
		t.entries[t.count++] = entry_of(fs);
	mnt_free_iter(iter);
	*out = t;
}

void mount_table_free(struct mount_table *t)
{
	mnt_unref_table(t->parsed);
	free(t->entries);
	*t = (struct mount_table){0};
}

/* Returns the first mount that a walk of `path` enters after `parent`, or NULL. Without a parent,
 * it returns the outermost mount on the path. */
static const struct mount_entry *next_mount(const struct mount_table *t,
					    const struct mount_entry *parent, const char *path)
{
	const struct mount_entry *next = NULL;

	for (const struct mount_entry *m = t->entries; m < t->entries + t->count; m++) {
		bool child = !parent || (m != parent && m->parent_id == parent->id);

		if (child && path_below(m->target, path) &&
		    (!next || strlen(m->target) < strlen(next->target)))
			next = m;
	}
	return next;
}

/* The search follows the tree of mounts, because a mount can hide others with longer paths. */
const struct mount_entry *mount_table_find(const struct mount_table *t, const char *path)
{
	const struct mount_entry *found = NULL, *next;

	for (size_t depth = 0; depth < t->count && (next = next_mount(t, found, path)); depth++)
		found = next;
	return found;
}
