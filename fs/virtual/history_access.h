/* history_access.h: decides who may read old revisions.
 *
 * The option history= decides first who may use old revisions and @watch on this mount at all.
 * app_group= adds its members, for DIR/@now and @watch only (app_group.h).
 *
 * Such a user may read a key at a revision if the permissions allowed it then, and still allow it
 * now. This applies to the file and to all its ancestors within the mount. "Now" is the newest
 * revision that this node has applied. Root passes this check for every file.
 *
 * The current permissions of both the path and the inode count:
 *
 * The path: each directory that is now on the path counts, even if it has replaced another. So does
 * a file of the same owner and type, since editors save by replacing. Without such a file, only the
 * owner of the old version may read.
 *
 * The inode: if it was moved, its permissions and its new ancestors count. If it was deleted, its
 * last permissions and those of its last location count.
 *
 * The kernel checks only the old permissions. It caches no dentries of old revisions, so each call
 * sends a LOOKUP, which is checked here. */
#ifndef TALLY_FS_VIRTUAL_HISTORY_ACCESS_H
#define TALLY_FS_VIRTUAL_HISTORY_ACCESS_H

#include "fs/fuse/request.h"
#include "store/command/acl.h"

/* A permission check for an old revision denies access if it needs to read more than about this
 * many records. The limit suffices for the deepest path, even after a rename. */
#define PAST_READS_MAX 16384u

/* Returns whether the option history= lets the user `uid` use old revisions and @watch. */
bool history_admits(const struct fs *fs, uint32_t uid);
/* Returns 0 if history_admits the user, and otherwise -EACCES. The first refusal is logged. Check
 * each request on such an inode, and not only LOOKUP: a process can reach the inode through a
 * working directory or a descriptor that it has inherited from another user. */
int history_check_user(struct fs *fs, uint32_t uid);

enum history_use {
	HISTORY_ENTER, /* The LOOKUP of a special name in the current tree. */
	/* A request for an inode that such a LOOKUP has led to. One system call sends several, so a
	 * thread that was just admitted is not inspected again. */
	HISTORY_CONTINUE
};
/* Applies all of history=: it checks the user, and with history=users refuses servers too
 * (fs/virtual/servers.h). `next` gets -EACCES for a refusal, and may run on the offload thread. */
void history_check_caller(struct request *rq, enum history_use use, request_step *next);

/* A user who reads old revisions, for one request or for the life of an open @watch. */
struct past_reader {
	struct mvcc *m;
	bool acl; /* True if this mount enforces ACLs. */
	struct acl_user user;
	uint64_t reads; /* The number of records that this reader's checks have read. */
};

/* Returns the state for checking the access of the request's caller to old revisions. Free it with
 * past_reader_done, which also accepts a zeroed reader. */
struct past_reader past_reader_of(const struct request *rq);
void past_reader_done(struct past_reader *p);

/* Applies history= to a request for an inode of an old revision, and calls `next`. */
void past_admit(struct request *rq, request_step *next);
/* Calls `next` on a thread that may run the permission checks for old revisions. Root needs no
 * such check. Other users pass a read barrier, so that remote permission changes
 * count (offload_read). If history= refuses the caller, it replies with EACCES instead. */
void past_dispatch(struct request *rq, request_step *next);
/* Does mvcc_get with a permission check, for a reader other than root. `want` has bits as for
 * access(2), or is 0 to read only attributes. Returns -EACCES if access is denied. With `rev` 0
 * (the present), the ancestors are left to the kernel's check. */
int past_read(struct past_reader *p, struct span key, uint64_t rev, unsigned want,
	      struct record *out);
/* Reads a key at a revision with a permission check, as past_read does. The user is the caller of
 * the request, and may be root. */
int past_get(const struct request *rq, struct span key, uint64_t rev, unsigned want,
	     struct record *out);
/* Returns whether a reader other than root may access the parent directory of `key` at `rev`.
 * `want` is R_OK to learn the name, or X_OK if the reader knows the name already. */
bool past_may_see_name(struct past_reader *p, struct span key, uint64_t rev, unsigned want);

#endif
