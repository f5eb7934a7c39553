/* attr.h: converts attributes between the kernel's form (struct stat) and the store's forms (struct
 * record, struct command). The functions are pure. */
#ifndef TALLY_FS_INODE_ATTR_H
#define TALLY_FS_INODE_ATTR_H

#include "store/command/command.h"

#include <sys/stat.h>
#include <time.h>

/* The kernel may cache attributes for these times. Notifications correct the attributes of current
 * files when they change, and the attributes of old revisions never change. */
#define ATTR_DAY_SECONDS 86400.0
#define ATTR_FOREVER_SECONDS 1.0e9

/* These convert between nanoseconds since 1970 and a timespec. attr_time_ns clamps years before
 * 1678 and after 2262 to the limits of int64_t. */
struct timespec attr_time(int64_t ns);
int64_t attr_time_ns(struct timespec t);

/* Returns the st_ino of a file at revision `rev` (0 is the present). Each revision gets its own
 * number, so that cp and diff treat two versions as different files. */
uint64_t attr_ino(uint64_t ino, uint64_t rev);
void attr_from_record(const struct record *r, uint64_t rev, struct stat *st);
/* Makes attributes for a virtual file, such as @status. `number` makes its st_ino unique. */
void attr_synthetic(uint64_t number, mode_t mode, struct stat *st);

/* A change of attributes that a program has requested, as by chmod(2), chown(2) or utimes(2). */
struct attr_change {
	/* These bits of enum command_set say which fields are valid. SET_SIZE is not used. */
	uint32_t mask;
	uint32_t mode;
	uint32_t uid;
	uint32_t gid;
	int64_t atime_ns;
	int64_t mtime_ns;
	/* The first user other than root who set one of these attributes, or 0. The state machine
	 * checks this user's rights when it applies the change. */
	uint32_t setter;
	/* The file's permissions against which the kernel checked the user `setter`. They are
	 * zeroed if unknown. */
	struct permissions cached;
};

/* Builds a change from a SETATTR request. `to_set` holds FUSE_SET_ATTR_* bits. */
struct attr_change attr_change_from(const struct stat *attr, int to_set);
/* Merges a later attribute change of a file into an earlier one. A later change of the owner clears
 * set-user-ID in the earlier mode. Do not use this for directories. */
void attr_change_merge(struct attr_change *into, const struct attr_change *later);
/* Removes from `pending` the attributes to which `set` gives the same values. */
void attr_change_subtract(struct attr_change *pending, const struct attr_change *set);
/* Replaces each request for the current time (UTIME_NOW) by `now_ns`. */
void attr_change_resolve(struct attr_change *a, int64_t now_ns);
/* Applies a change to `st`, after attr_change_resolve. A change of the owner clears set-user-ID. */
void attr_change_show(const struct attr_change *a, struct stat *st);
/* Copies the change into a command: c->set and c->mode, which keeps its file type bits. */
void attr_change_command(const struct attr_change *a, struct command *c);
/* Returns the attributes with this machine's IDs instead of the cluster's. */
struct stat attr_for_kernel(const struct stat *st);

#endif
