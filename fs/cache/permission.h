/* permission.h: a second permission check, for calls that the kernel may have checked against stale
 * permissions.
 *
 * The kernel checks each call against its cached attributes. Each inode records those permissions,
 * and when another machine last changed them. They are "certain" if no other machine has done so
 * during the inode's life. The kernel's decision stands if they are certain and match the newest
 * record. Otherwise the daemon decides by the newest record and the caller's credentials, because
 * the kernel does not tell whether it has taken new attributes.
 *
 * Permissions are "settled" if they have not changed for PERMISSION_SETTLE_NS. This weaker test is
 * used where the daemon can't repeat the check: for callers whose credentials it can't read
 * (caller_is_hidden), and for the directories above the one that a request names.
 *
 * For requests that change the store, the state machine does this check (permission_attach). Root
 * passes every check. Any thread may call these functions. fs/DESIGN.md describes the
 * guarantees. */
#ifndef TALLY_FS_CACHE_PERMISSION_H
#define TALLY_FS_CACHE_PERMISSION_H

#include "fs/fuse/request.h"

/* The kernel may have checked a call against old permissions if the call's request arrives within
 * this time after a permission change. The time counts from when the kernel was told of the
 * change. */
#define PERMISSION_SETTLE_NS INT64_C(1000000000)

/* Pass this as `since_ns` to permission_cached to ask for permissions that are certain. */
#define PERMISSION_EVER_NS 0

/* Records that a reply or notification gives the kernel the permissions of `r` for `n`. For a file,
 * the caller holds n->file.lock. */
void permission_note_sent(struct fs *fs, struct inode *n, const struct record *r);
/* Records the permissions after a local change, which the kernel learns from the reply. `r` is the
 * command's result. It may lack its xattrs (the ACL), so the full record is read from the store. */
void permission_set_here(struct fs *fs, struct inode *n, const struct record *r);
/* Marks the kernel's cached permissions of `n` as unknown, so that the daemon checks each call
 * itself. */
void permission_forget(struct fs *fs, struct inode *n);
/* Invalidates the cached attributes of the directory `n` if its permissions differ from those of
 * `r`. `r` is the directory's newest record. */
void permission_follow(struct fs *fs, struct inode *n, const struct record *r);
/* Rereads the permissions of a directory that the kernel knows as of `revision` or later. A new
 * inode needs that, because the thread that follows the store's events may have handled a change
 * before the inode existed. Does nothing if `n` is no directory. */
void permission_follow_since(struct fs *fs, struct inode *n, uint64_t revision);

/* Applies Linux's permission rules to the access `want` to `r`, for a caller other than root. It
 * reads the caller's groups into `c` once, and only if the answer needs them. It fails as
 * permission_check does. */
int permission_decide(const struct request *rq, struct credentials *c, const struct record *r,
		      unsigned want);
/* Checks the access `want` (bits as for access(2)) to `n`, whose newest record is `r`. Returns 0,
 * -EACCES, or -ESTALE if the answer depends on groups that can't be read. */
int permission_check(const struct request *rq, struct inode *n, const struct record *r,
		     unsigned want);
/* Like permission_check, but it finds the file's newest record itself. It also returns -ESTALE if
 * another machine has changed and then deleted the file, or if it would run with stale set-ID
 * bits. */
int permission_check_file(const struct request *rq, struct inode *n, unsigned want);
/* Checks the right to read a deleted file by the permissions of the version `n`. Use it only if
 * this call's LOOKUP has found that version after a read barrier. Returns -ESTALE if the file still
 * exists. */
int permission_check_deleted(const struct request *rq, struct inode *n);
/* Checks whether the caller may set these attributes of a file. Returns -EPERM, or an error of
 * permission_check_file. */
int permission_check_setattr(const struct request *rq, struct inode *n,
			     const struct attr_change *a);
/* Returns whether all users can read the file, and it has neither an ACL nor a set-ID bit. */
bool permission_is_public(const struct record *r);

/* Checks that the caller may search the directories that the kernel has above the directory `n`.
 * The kernel may use their old permissions for PERMISSION_SETTLE_NS after a change, and only such
 * directories are checked. It fails as permission_check does. The state machine checks no ancestor,
 * so a change must call this after its read barrier. */
int permission_check_above(const struct request *rq, struct inode *n);
/* Checks that the caller may use what the request has just read from the directory `n`. The
 * kernel's own check may have used old permissions. `n` is not a past version. It fails as
 * permission_check does, or with -ENOENT if `n` was removed. It includes
 * permission_check_above. */
int permission_check_dir(const struct request *rq, struct inode *n, unsigned want);
/* Like permission_check_dir with X_OK, for a LOOKUP that has found a name in `n`. A success that
 * holds for all callers is cached until any directory changes. */
int permission_check_found(const struct request *rq, struct inode *n);

/* Adds to the command what the state machine needs to check the caller's rights on the directory
 * `n`. */
void permission_attach(const struct request *rq, struct inode *n, struct command *c);
/* Adds what the state machine needs to check a command that links `n` or changes its attributes. */
void permission_attach_target(const struct request *rq, struct inode *n, struct command *c);
/* Returns the permissions that the kernel has used for `n` since the monotonic time `since_ns`.
 * They are zeroed if another machine has changed them meanwhile. */
struct permissions permission_cached(struct fs *fs, struct inode *n, int64_t since_ns);

/* Call this before a program changes a file's content, which can clear set-ID bits. It clears
 * set-group-ID if the program is not in the file's group, and invalidates the kernel's cached mode
 * if needed. Hold n->file.lock. */
void permission_before_write(struct fs *fs, struct inode *n, const struct fuse_ctx *caller);

/* These get and set the revision up to which the kernel has been notified of all changes. */
uint64_t permission_followed(const struct fs *fs);
void permission_set_followed(struct fs *fs, uint64_t revision);

#endif
