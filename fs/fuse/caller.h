/* caller.h: the credentials of the process that sent a request.
 *
 * FUSE reports the user and one group. The supplementary groups and the capabilities come from
 * /proc/PID/status. They stay unknown for a process outside the daemon's PID namespace. They also
 * stay unknown for a thread that acts for a user other than its own, as in an NFS server. Any
 * thread may call these functions. */
#ifndef TALLY_FS_FUSE_CALLER_H
#define TALLY_FS_FUSE_CALLER_H

#include "fs/fuse/mount.h"
#include "store/command/acl.h"
#include "store/command/rights.h"

#include <stdio.h>

#define CALLER_NAME_SIZE 32

/* Opens a file in the thread's directory of /proc for reading. Returns NULL and sets errno. */
FILE *caller_open(pid_t thread, const char *file);

/* Sets the uid and the primary group in `c`. caller_complete adds the supplementary groups. */
void caller_init(struct credentials *c, const struct fs *fs, uint32_t uid, uint32_t gid);
/* Adds the thread's supplementary groups, unless `c` already has them or /proc can't be read. */
void caller_complete(struct credentials *c, pid_t thread);
/* Returns a user with all groups of the thread, however many. The caller frees `groups`. Root needs
 * no checks, and gets only `gid`. */
struct acl_user caller_user(uint32_t uid, uint32_t gid, pid_t thread);
/* Returns whether the thread is known to have the supplementary group `gid`. */
bool caller_has_group(uint32_t uid, pid_t thread, uint32_t gid);
/* Returns whether the caller is root, or is known to be in the group. It reads /proc only if
 * needed. */
bool caller_in_group(const struct fuse_ctx *caller, uint32_t gid);
/* Returns whether a capability gives the thread the access `want` (bits as for access(2)) to `r`.
 * The rules are those of generic_permission in Linux. So the thread's user namespace must have the
 * file's owner and group. */
bool caller_is_capable(uint32_t uid, pid_t thread, const struct record *r, unsigned want);
/* Returns whether the caller's credentials are unknown because /proc does not show the thread, or
 * because a thread of root acts for `uid`. `uid` is not 0. */
bool caller_is_hidden(uint32_t uid, pid_t thread);
/* Returns the id of the thread's process, or 0 if the thread has ended or can't be seen. */
pid_t caller_process(pid_t thread);

/* A thread's relatives. An id is 0 if it lies outside the daemon's PID namespace. */
struct caller_family {
	pid_t process, parent, group, session;
	char name[CALLER_NAME_SIZE]; /* As in ps(1). The thread can choose it freely. */
	bool runs;                   /* False for a zombie. */
	bool has_memory;             /* False for a zombie too. */
	bool is_init;                /* True if the process has the id 1 in its PID namespace. */
};
/* Returns zeros if the thread has ended or can't be seen. It reads /proc/PID/status, because
 * /proc/PID/stat can wait for an execve(2) that waits for this daemon. */
struct caller_family caller_family(pid_t thread);
/* Returns whether the thread belongs to the kernel, as those of an NFS server do. For most other
 * threads, it takes one system call. */
bool caller_is_kernel_thread(pid_t thread);

#endif
