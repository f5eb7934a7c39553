/* permission.h: a second check of permissions, for calls that the kernel may have checked by old
 * ones.
 *
 * The kernel checks each call by the attributes that it has cached. Each inode remembers these
 * permissions, and when another machine last changed them. The kernel's decision stands if the
 * newest record has the same permissions, and they have not changed for PERMISSION_SETTLE_NS.
 * Otherwise the daemon decides by the newest record and the caller's credentials (caller.h).
 *
 * Requests that change the store leave this check to apply (permission_attach). Root passes every
 * check. Any thread may call these functions. docs/internals/rights.md gives the reasons. */
#ifndef TALLY_FS_CACHE_PERMISSION_H
#define TALLY_FS_CACHE_PERMISSION_H

#include "fs/fuse/request.h"

/* The kernel may have checked a call by old permissions if its request arrives within this time
 * after the kernel was told of new ones. */
#define PERMISSION_SETTLE_NS INT64_C(1000000000)

/* The kernel does not ask for new attributes before it checks who owns a file. So its decisions of
 * that kind stand only for an inode that no other machine has ever changed. As `since_ns`, this
 * value means the whole life of the inode. */
#define PERMISSION_EVER_NS 0

/* The kernel gets the attributes of this record for `n`, by an answer or a notification.
 * For a file, n->file.lock is held. */
void permission_shown(struct fs *fs, struct inode *n, const struct record *r);
/* The kernel itself has asked for the change that made this record, and takes it with the answer.
 * `r` is a command's result, and need not have its xattrs. */
void permission_set_here(struct fs *fs, struct inode *n, const struct record *r);
/* The kernel gets attributes for `n` that no record has. The daemon decides from now on. */
void permission_forget(struct fs *fs, struct inode *n);
/* `r` is the newest record at the path of the directory `n`. If the kernel has other permissions,
 * it is told to ask again. */
void permission_follow(struct fs *fs, struct inode *n, const struct record *r);

/* Applies the rules of Linux to the record `r`, for a caller other than root. It reads the caller's
 * groups into `c` once, and only if the answer needs them. It fails as permission_check does. */
int permission_decide(const struct request *rq, struct credentials *c, const struct record *r,
		      unsigned want);
/* May the caller do `want` (bits as for access(2)) with `n`, whose newest record is `r`?
 * -EACCES, or -ESTALE if that depends on groups that can't be read. */
int permission_check(const struct request *rq, struct inode *n, const struct record *r,
		     unsigned want);
/* The same by the newest record that this node has of a file.
 * -ESTALE: the file was changed and deleted elsewhere. */
int permission_check_file(const struct request *rq, struct inode *n, unsigned want);
/* May the caller set these attributes of a file? -EPERM, or an error as above. */
int permission_check_setattr(const struct request *rq, struct inode *n,
			     const struct attr_change *a);
/* Can all users read the file, and has it no set-ID bit? Only such a bit would open it further. */
bool permission_is_public(const struct record *r);

/* Checks the live directory `n`, after the caller has read from it. `revision` is what
 * mvcc_revision returned before that read. The directory must have been at its path all the time,
 * and the caller needs `want` on it. For a while after the permissions of a directory above it
 * have changed, the caller must be able to search that directory too.
 * Returns 0, -EACCES, or -ESTALE if the kernel has to walk the path again. */
int permission_check_dir(const struct request *rq, struct inode *n, uint64_t revision,
			 unsigned want);
/* The same with X_OK, for a LOOKUP that has found a name in `n`. A directory that has passed with
 * settled permissions passes again without a look at the store, until any directory changes. */
int permission_check_found(const struct request *rq, struct inode *n, uint64_t revision);
/* The kernel keeps the names of directories, so a call can reach one without any LOOKUP. This
 * passes a barrier for a call that changes something, also on a serial mount. It checks rq->inode
 * and, unless it is NULL, rq->inode2. Then it calls `next`. Uses rq->after. */
void permission_revalidate(struct request *rq, request_step *next);

/* For a stale directory: has the kernel just walked the path again for this caller, and found `n`?
 * It does so only once a call, so a second ESTALE would reach the program. */
bool permission_has_rewalked(const struct request *rq, const struct inode *n);
/* A LOOKUP has found the directory `n`. It may be part of such a second walk. */
void permission_note_walk(const struct request *rq, struct inode *n);
/* May the kernel cache the name of the directory `n`? It may not for a while after a second walk
 * has found it. The caller's next call would otherwise pass for that walk, and use a stale name. */
bool permission_may_cache_name(const struct inode *n);
/* The caller's walk has reached its last name. */
void permission_end_walk(const struct request *rq);

/* The command needs a right on the directory `n`. Adds what apply needs to check that. */
void permission_attach(const struct request *rq, struct inode *n, struct command *c);
/* The same for a command that links `n` or changes its attributes. */
void permission_attach_target(const struct request *rq, struct inode *n, struct command *c);
/* The permissions that the kernel has gone by for `n` since `since_ns` (clock_mono_ns). They are
 * zeroed if another machine has changed them meanwhile. */
struct permissions permission_cached(struct fs *fs, struct inode *n, int64_t since_ns);

/* The caller is about to change the content of a file, which may lose its set-ID bits by that.
 * n->file.lock is held. */
void permission_before_write(struct fs *fs, struct inode *n, const struct fuse_ctx *caller);

#endif
