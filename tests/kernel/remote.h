/* remote.h: changes and reads the store behind the mount's back, as another machine does. */
#ifndef TALLY_TESTS_KERNEL_REMOTE_H
#define TALLY_TESTS_KERNEL_REMOTE_H

#include "tests/kernel/daemon.h"

/* This user owns what the other machine creates. */
#define OWNER 1000
#define TEXT_BYTES 256

/* A name at one revision. All is zero if it does not exist. */
struct version {
	uint64_t ino;
	uint64_t modified;
	uint32_t mode;
	size_t size;
	char text[TEXT_BYTES];
	size_t xattrs_size;
	char xattrs[TEXT_BYTES];
};

/* Returns the command's result. `key` may be NULL. */
int remote_submit(const char *key, struct command c);
/* Replaces the content, unless `flags` has WRITE_APPEND. A new file gets the mode 0666. */
int remote_write(const char *key, const char *text, uint32_t flags);
/* These changes must succeed. */
void remote_save(const char *key, const char *text);
void remote_mkdir(const char *key);
void remote_chmod(const char *key, uint32_t mode);
void remote_rename(const char *from, const char *to, uint32_t flags);

/* Waits as a linearizable reader does, which includes the saves of closed files. */
void remote_barrier(void);
uint64_t remote_revision(void);
/* The revision 0 is the newest one. */
struct version remote_read(const char *key, uint64_t revision);

#endif
