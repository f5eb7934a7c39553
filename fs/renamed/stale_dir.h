/* stale_dir.h: keeps calls by path out of a directory that has left that path.
 *
 * The kernel caches the names of directories. After another machine has moved or removed one, its
 * old name is "stale" until the daemon has expired it. FUSE does not tell a call through that name
 * from one through a working directory or a descriptor. So each thread gets ESTALE once, after the
 * expiry. The kernel repeats the call: a path then leads to the right directory, and a held
 * directory answers by its inode number.
 *
 * This concerns only freshness. Rights never depend on it, because a request reads and changes only
 * the directory that it names. Any thread may call these functions. fs/DESIGN.md gives
 * the reasons. */
#ifndef TALLY_FS_RENAMED_STALE_DIR_H
#define TALLY_FS_RENAMED_STALE_DIR_H

#include "fs/fuse/request.h"

enum stale_dir_use {
	/* The kernel repeats the call after ESTALE. */
	STALE_DIR_CALL,
	/* The request is a LOOKUP, for which ESTALE is the last resort: mkdir(2) does not repeat
	 * it, and other calls may repeat it without starting over. It gets -ENOENT if rq->name is
	 * neither in the directory nor at its old path. If the name exists, the check may instead
	 * pass with rq->stale_dir.defers_refusal set. */
	STALE_DIR_LOOKUP,
	/* The request is a LOOKUP of a name such as NAME@120, which no record has. */
	STALE_DIR_SPECIAL,
	/* The call may be fchmod(2) or the like, which the kernel does not repeat. It gets ESTALE
	 * only if it arrived before the expiry. */
	STALE_DIR_DESCRIPTOR
};

/* Calls `next` with -ESTALE if the call may have come through a stale name, and otherwise with 0.
 * It checks the directories among rq->inode and those in rq->stale_dir, and all those above them.
 * It uses this node's state, so pass a read barrier first. */
void stale_dir_check(struct request *rq, enum stale_dir_use use, request_step *next);
/* Passes a read barrier, and then does stale_dir_check. Use it for a change whose system call may
 * not have passed a barrier in a LOOKUP. */
void stale_dir_revalidate(struct request *rq, enum stale_dir_use use, request_step *next);
/* Returns whether a call in the directory `n` may have come through a stale name. */
bool stale_dir_is_possible(const struct request *rq, struct inode *n);

/* Records that a LOOKUP with rq->stale_dir.defers_refusal has found the file `n`. */
void stale_dir_defer(const struct request *rq, const struct inode *n);
/* Answers a request for the inode `id` with ESTALE if its LOOKUP has deferred that, and returns
 * whether it did. Each operation that can follow the LOOKUP of a file begins with this. */
bool stale_dir_refuses(fuse_req_t req, fuse_ino_t id);
/* Does the same for a LINK. It also refuses if the GETATTR before it was refused, because the check
 * of fs.protected_hardlinks ignores that error for root and the owner. */
bool stale_dir_refuses_link(fuse_req_t req, fuse_ino_t id);

/* Returns whether the directory `n` may be the source of a rename(2) whose target `thread` is now
 * looking up. If that LOOKUP returned `n` too, the kernel would see the same inode on both sides,
 * and report success without sending the rename. */
bool stale_dir_may_be_source(struct fs *fs, const struct inode *n, pid_t thread);
/* Returns whether the directory `n` must not be moved under `parent`, a second inode for its own
 * parent directory. While a name above `n` is stale, moving it would hide which calls have come
 * through that name. */
bool stale_dir_must_stay(struct fs *fs, struct inode *n, const struct inode *parent);
/* Returns whether a directory that `thread` finds in `parent` needs an unhashed inode (one that
 * later lookups do not find), because `parent` is unhashed. Another lookup could otherwise move it
 * below a stale name, and `thread` would get ESTALE for a name that it never used, perhaps
 * twice. */
bool stale_dir_stays_unhashed(struct fs *fs, struct inode *parent, pid_t thread);
/* Records that a reply gives the caller a name of the directory `n`. Returns whether the kernel may
 * cache that name. */
bool stale_dir_found(const struct request *rq, struct inode *n);
/* Returns whether the kernel may cache a name of the directory `n`. It may not while threads get
 * ESTALE for `n`, or while a repeated call may be using it. */
bool stale_dir_may_cache(const struct inode *n);
/* Returns whether the last check has found no stale name that leads to the directory `n`, and no
 * directory has moved since. The store may have removed `n` itself. */
bool stale_dir_is_settled(struct fs *fs, const struct inode *n);

#endif
