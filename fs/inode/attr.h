/* attr.h: attributes as the kernel has them (struct stat) and as the store has them (struct record,
 * struct command). Pure. */
#ifndef TALLY_FS_INODE_ATTR_H
#define TALLY_FS_INODE_ATTR_H

#include "store/command/command.h"

#include <sys/stat.h>
#include <time.h>

/* How long the kernel may keep attributes and names: a day for the present, where notifications
 * correct it, and for ever for the past. */
#define ATTR_DAY_SECONDS 86400.0
#define ATTR_FOREVER_SECONDS 1.0e9

/* A time in nanoseconds since 1970, and back. Years before 1678 and after 2262 become the first and
 * the last moment. */
struct timespec attr_time(int64_t ns);
int64_t attr_time_ns(struct timespec t);

/* The inode number to show for a file as of a revision (0: the present). Versions of one file are
 * different files to cp and diff. */
uint64_t attr_ino(uint64_t ino, uint64_t rev);
void attr_from_record(const struct record *r, uint64_t rev, struct stat *st);
/* Of something that the store has no record of, such as @status: `number` tells it from others. */
void attr_synthetic(uint64_t number, mode_t mode, struct stat *st);

/* Attributes that a program sets. */
struct attr_change {
	uint32_t mask; /* enum command_set, SET_SIZE aside */
	uint32_t mode;
	uint32_t uid;
	uint32_t gid;
	int64_t atime_ns;
	int64_t mtime_ns;
	/* The first user other than root who set any of them, or 0. Apply checks this user's
	 * rights. */
	uint32_t setter;
	struct permissions cached; /* what the kernel checked this user by; zeroed if not known */
	struct permissions before; /* as in struct command */
};

/* From a SETATTR: to_set holds FUSE_SET_ATTR_* bits. */
struct attr_change attr_change_from(const struct stat *attr, int to_set);
/* Of what is no directory: a later change of the owner takes set-user-ID from an earlier mode. */
void attr_change_merge(struct attr_change *into, const struct attr_change *later);
/* "Now" is this time. */
void attr_change_resolve(struct attr_change *a, int64_t now_ns);
/* Shows a resolved change in `st`. Changing the owner takes set-user-ID away. */
void attr_change_show(const struct attr_change *a, struct stat *st);
/* Fills the command's set_mask and the fields that belong to it. c->mode keeps its type bits. */
void attr_change_command(const struct attr_change *a, struct command *c);

#endif
