/* cow.h: copy-on-write file systems, on which overwriting a block needs a new one.
 *
 * A full disk then rejects writes even to space that a file has already allocated, such as the
 * zeros of a log segment or the free pages of LMDB. */
#ifndef TALLY_BASE_COW_H
#define TALLY_BASE_COW_H

enum cow_reason {
	COW_NONE,   /* The file is overwritten in place, or the file system does not say. */
	COW_FLAG,   /* The file is on btrfs, and was created without FS_NOCOW_FL. */
	COW_SHARED, /* The file shares blocks with a snapshot or a reflink copy. */
	COW_ALWAYS, /* The file is on ZFS. */
};

/* Returns why overwriting the regular file `fd` needs new blocks. This may read the file's whole
 * list of extents, and wait for the disk. For a directory, COW_FLAG applies to its new files. */
enum cow_reason cow_reason_of(int fd);

/* Sets FS_NOCOW_FL on a directory on btrfs, like `chattr +C`. Files and directories that are
 * created in it afterwards inherit the flag. A failure shows later, in cow_reason_of. */
void cow_disable(const char *dir);

/* btrfs reports freed blocks only after its next transaction commit, up to 30 seconds later
 * (tests/assumptions/btrfs-frees-space-late.sh). This starts that commit, if `fd` is on btrfs. */
void cow_show_freed_space(int fd);

#endif
