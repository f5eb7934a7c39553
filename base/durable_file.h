/* durable_file.h: writes small files so that they survive a power cut.
 *
 * Each function creates a new file that belongs to the caller and has `mode` without the bits of
 * the umask. It never writes through a symbolic link or into an existing file. When it returns 0,
 * both the content and the name are on the disk. Otherwise it returns a negative errno.
 *
 * Any thread may call these functions. They wait for the disk. */
#ifndef TALLY_BASE_DURABLE_FILE_H
#define TALLY_BASE_DURABLE_FILE_H

#include "base/codec.h"

#include <sys/types.h>

/* Creates `path`, or returns -EEXIST. An error leaves no file, but a crash may leave a partial
 * one. */
int durable_file_create(const char *path, mode_t mode, struct span content);

/*
 * Creates or replaces `path` atomically, by writing `temporary` and renaming it. Readers, and the
 * disk after a crash, have either the old file or the whole new one. After a failure the old file
 * is unchanged, unless only the final sync of the directory has failed.
 *
 * Both are names in the open directory `dir`, or paths into one directory if `dir` is AT_FDCWD. The
 * caller must be the only user of `temporary`, because a file of that name is removed first.
 */
int durable_file_replace(int dir, const char *temporary, const char *path, mode_t mode,
			 struct span content);

#endif
