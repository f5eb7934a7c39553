/* files.h: whole file operations in one call each. They return negative errnos instead of failing
 * the test, so any thread can use them and tests can compare the results. */
#ifndef TALLY_TESTS_LIB_FILES_H
#define TALLY_TESTS_LIB_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* Formats a string of any length. It stays valid until the process ends: see intern.h. */
const char *formatted(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Does the same, for a string that is a path. */
#define path(...) formatted(__VA_ARGS__)

/* Opens the file, and takes an exclusive flock(2). A child in its own process group does both and
 * exits, so the caller gets the descriptor without belonging to the lock's job. Returns the
 * descriptor, or a negative errno. */
int file_lock_outside_job(const char *name, int flags);

struct file_handle;
/* Calls name_to_handle_at(2) with AT_EMPTY_PATH, for a handle that only identifies the file. It
 * begins with the kernel's node id, in 8 bytes. Returns 0 or a negative errno. */
int file_identify(int fd, const char *name, struct file_handle *out);

/* Opens the file with `flags` and O_WRONLY|O_CREAT|O_CLOEXEC, writes the data, and closes it.
 * Returns 0, or the negative errno of the first failed call. */
int file_put(const char *name, int flags, const void *data, size_t size);
/* Calls file_put with O_TRUNC. An empty file is also synced, because close(2) does not wait until a
 * mount has published it. To test that delay, call file_put. */
int file_write(const char *name, const char *text);
/* Calls file_put with O_APPEND. */
int file_append(const char *name, const char *text);
/* Reads up to size - 1 bytes of the file, and appends a NUL. Returns the count or a negative
 * errno. */
ssize_t file_read(const char *name, char *buffer, size_t size);
/* Returns the whole file, NUL-terminated, in memory that the caller frees. On failure, returns NULL
 * and sets errno. */
char *file_load(const char *name, size_t *size);
/* Returns true if the file contains exactly `text`. */
bool file_is(const char *name, const char *text);
/* Lists a directory without "." and "..". The names are sorted, and a space follows each. On
 * failure, `out` is "!ERRNO". */
void dir_names(const char *name, char *out, size_t size);
/* Opens the file with these flags, and closes it. Returns 0 or a negative errno. */
int try_open(const char *name, int flags);
/* Returns the value of an integer xattr, or a negative errno. */
int64_t xattr_number(const char *name, const char *xattr);
/* Copies from a mapping through a pipe, so that a missing page gives an error instead of SIGBUS. */
bool copy_mapped(const char *from, size_t size, char *to);
/* Fills memory with bytes that no delta and no compression shrinks. Each seed gives other bytes. */
void noise_fill(void *data, size_t size, uint64_t seed);
/* These functions copy or remove a tree of regular files, such as a node's data directory. */
void dir_copy(const char *from, const char *to);
void dir_remove(const char *name);

#endif
