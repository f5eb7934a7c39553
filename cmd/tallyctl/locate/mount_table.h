/* mount_table.h: the mounts that this process sees. No function here touches a mount. */
#ifndef TALLY_CMD_TALLYCTL_LOCATE_MOUNT_TABLE_H
#define TALLY_CMD_TALLYCTL_LOCATE_MOUNT_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* One line of /proc/self/mountinfo. The strings live until mount_table_free. */
struct mount_entry {
	int id;
	int parent_id;
	dev_t device;
	const char *source; /* For tallyfs, this is DATA, unless fsname= has replaced it. */
	const char *target; /* The mount point. */
	const char *root;   /* The directory that a bind mount shows, or "/". */
	bool tallyfs;       /* True if the type is fuse.tallyfs, which any user can claim. */
	uid_t owner;        /* The user who has made a FUSE mount. It is 0 for other mounts. */
};

struct mount_table {
	struct mount_entry *entries;
	size_t count;
	struct libmnt_table *parsed;
};

/* Reads the mount table. The table is empty if /proc is not mounted. */
void mount_table_read(struct mount_table *out);
/* Reads the table of another process, by its name in /proc. */
void mount_table_read_of(const char *process, struct mount_table *out);
void mount_table_free(struct mount_table *t);
/* Returns the mount that shows `path`, or NULL. The path is absolute, without symlinks or dots. */
const struct mount_entry *mount_table_find(const struct mount_table *t, const char *path);

/* Returns true if `owner` is root or the effective user of this process. */
bool owner_trusted(uid_t owner);
/* Returns the part of `path` below `top` without a leading slash, or NULL if it is outside. */
const char *path_below(const char *top, const char *path);

#endif
