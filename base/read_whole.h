/* read_whole.h: reads a file into memory. */
#ifndef TALLY_BASE_READ_WHOLE_H
#define TALLY_BASE_READ_WHOLE_H

#include "base/codec.h"

/* Appends the whole file `name` in the directory `dir` to `out`. It does not follow a symbolic
 * link. Returns 0 or a negative errno. */
int read_whole(int dir, const char *name, struct writer *out);
/* Does the same, but returns -EFBIG instead of reading more than `bytes_max`. */
int read_at_most(int dir, const char *name, size_t bytes_max, struct writer *out);
/* Does the same for a descriptor, and closes it. If `fd` is -1, it returns the caller's -errno. */
int read_descriptor(int fd, size_t bytes_max, struct writer *out);
/* Appends a configuration file of up to 1 MiB, and always a NUL. It follows symbolic links. */
int read_settings(const char *path, struct writer *out);

#endif
