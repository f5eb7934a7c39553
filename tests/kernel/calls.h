/* calls.h: the system calls of the model. Each works like its namesake, but returns a negative
 * errno. */
#ifndef TALLY_TESTS_KERNEL_CALLS_H
#define TALLY_TESTS_KERNEL_CALLS_H

#include "tests/kernel/cache.h"

/* An open file. To duplicate its descriptor, raise `descriptors`. To seek, set `offset`. */
struct open_file {
	struct dentry *dentry;
	struct fuse_open_out opened;
	int flags;
	int descriptors;
	uint64_t offset;
	bool flocked;
};

/* --- file_calls.c --- */

/* A new file gets the mode 0666. */
int sys_open(const struct caller *c, const char *path, int flags, struct open_file *f);
/* Reads the whole file, appends a NUL, and returns the size. */
int sys_read(const struct caller *c, struct open_file *f, char text[PAGE_BYTES]);
/* Returns 0 if all bytes were written. */
int sys_write(const struct caller *c, struct open_file *f, const char *data, size_t size);
int sys_fsync(const struct caller *c, struct open_file *f);
int sys_flock(const struct caller *c, struct open_file *f, int operation);
int sys_close(const struct caller *c, struct open_file *f);
/* Opens, reads and closes a directory. Each name in `names` stands between two slashes. */
int sys_list(const struct caller *c, const char *path, char names[PAGE_BYTES]);

/* --- path_calls.c --- */

int sys_stat(const struct caller *c, const char *path, struct fuse_attr *out);
int sys_chmod(const struct caller *c, const char *path, uint32_t mode);
int sys_truncate(const struct caller *c, const char *path, uint64_t size);
/* The attribute gets its name as its value. */
int sys_setxattr(const struct caller *c, const char *path, const char *name);
/* Returns the size of the names. */
int sys_listxattr(const struct caller *c, const char *path, char names[PAGE_BYTES]);
int sys_link(const struct caller *c, const char *from, const char *to);
int sys_rename(const struct caller *c, const char *from, const char *to);
int sys_mkdir(const struct caller *c, const char *path);
/* Does unlink(2) or rmdir(2). */
int sys_remove(const struct caller *c, const char *path);

#endif
