/* metrics.h: counts and times the FUSE requests, for @metrics.
 *
 * A request is counted when it arrives. Its duration and error are recorded just before the reply,
 * so a program that has its reply sees it in the metrics. Each operation has its own counters,
 * which limits contention. */
#ifndef TALLY_FS_FUSE_METRICS_H
#define TALLY_FS_FUSE_METRICS_H

#include "base/codec.h"

#include <stdint.h>

#define METRICS_OPERATIONS(X)                                                                      \
	X(LOOKUP, lookup)                                                                          \
	X(FORGET, forget)                                                                          \
	X(GETATTR, getattr)                                                                        \
	X(SETATTR, setattr)                                                                        \
	X(READLINK, readlink)                                                                      \
	X(MKNOD, mknod)                                                                            \
	X(MKDIR, mkdir)                                                                            \
	X(UNLINK, unlink)                                                                          \
	X(RMDIR, rmdir)                                                                            \
	X(SYMLINK, symlink)                                                                        \
	X(RENAME, rename)                                                                          \
	X(LINK, link)                                                                              \
	X(OPEN, open)                                                                              \
	X(READ, read)                                                                              \
	X(WRITE, write)                                                                            \
	X(FLUSH, flush)                                                                            \
	X(RELEASE, release)                                                                        \
	X(FSYNC, fsync)                                                                            \
	X(OPENDIR, opendir)                                                                        \
	X(READDIR, readdir)                                                                        \
	X(READDIRPLUS, readdirplus)                                                                \
	X(RELEASEDIR, releasedir)                                                                  \
	X(FSYNCDIR, fsyncdir)                                                                      \
	X(STATFS, statfs)                                                                          \
	X(SETXATTR, setxattr)                                                                      \
	X(GETXATTR, getxattr)                                                                      \
	X(LISTXATTR, listxattr)                                                                    \
	X(REMOVEXATTR, removexattr)                                                                \
	X(ACCESS, access)                                                                          \
	X(CREATE, create)                                                                          \
	X(GETLK, getlk)                                                                            \
	X(SETLK, setlk)                                                                            \
	X(FLOCK, flock)                                                                            \
	X(IOCTL, ioctl)                                                                            \
	X(POLL, poll)                                                                              \
	X(FALLOCATE, fallocate)                                                                    \
	X(LSEEK, lseek)                                                                            \
	X(COPY_FILE_RANGE, copy_file_range)

#define METRICS_ENUM(upper, lower) METRICS_##upper,
enum metrics_operation { METRICS_OPERATIONS(METRICS_ENUM) METRICS_COUNT };
#undef METRICS_ENUM

struct fs;
struct metrics;

struct metrics *metrics_new(void);
void metrics_free(struct metrics *m);

/* The measurement of a request that awaits its reply. A zeroed value records nothing. */
struct metrics_call {
	struct metrics *metrics;
	enum metrics_operation operation;
	int64_t began_ns;
};

/* A worker calls these before and after it runs an operation. metrics_end records the reply, unless
 * the operation has called metrics_take. */
void metrics_begin(struct metrics *m, enum metrics_operation operation);
void metrics_end(void);
/* Takes the measurement of the current request away from this worker thread, because another thread
 * may answer the request later. */
struct metrics_call metrics_take(void);
/* Notes that the current worker's operation replies directly with this error. */
void metrics_refuse(int error);
/* Records the duration and the result, just before the reply. `error` is a negative errno or 0. A
 * second call does nothing. */
void metrics_answer(struct metrics_call *call, int error);

/* Writes all metrics of the node and its mount in the Prometheus text format, version 0.0.4. It
 * never waits for the cluster. fs/virtual/metrics_text.c implements it. */
void metrics_text(struct fs *fs, struct writer *out);

/* Returns the mount's counters. */
struct metrics *metrics_of(const struct fs *fs);

#endif
