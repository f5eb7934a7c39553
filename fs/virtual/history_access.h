/* history_access.h: who may read the past.
 *
 * A user may read what the store had under a key at a revision if the permissions allowed it then,
 * and allow it today. That goes for the file itself, and for all directories above it, from the
 * root of the mount on. "Today" is what this node has applied. Root may read everything.
 *
 * Today's permissions are those of both the path and the inode:
 *
 * 	the path    Each directory that is there now counts, also if it has replaced another one.
 * 	            So does a file of the same owner and type, as editors save that way.
 * 	            Without such a file, only the owner of the old version may read.
 * 	the inode   If it lives on elsewhere, its permissions and the directories above it there count.
 * 	            If it is deleted, those of its last place count, as they were in the end.
 *
 * The kernel checks the permissions of then, but keeps no names of the past: each call comes here
 * with a LOOKUP. */
#ifndef TALLY_FS_VIRTUAL_HISTORY_ACCESS_H
#define TALLY_FS_VIRTUAL_HISTORY_ACCESS_H

#include "fs/fuse/request.h"
#include "store/command/acl.h"

/* One check reads about so many records at most, and refuses if it needs more. That is enough for
 * the deepest path, also after a rename. */
#define PAST_READS_MAX 16384u

/* Somebody who reads the past, now or for as long as an @watch is open. */
struct past_reader {
	struct mvcc *m;
	bool acl; /* ACLs count on this mount */
	struct acl_user user;
	uint64_t reads; /* counts the records that all checks have read */
};

/* The caller of a request. To be ended with past_reader_done; a zeroed one is fine there. */
struct past_reader past_reader_of(const struct request *rq);
void past_reader_done(struct past_reader *p);

/* Calls `next` where and when it may check the past. Root needs no check, and goes on at once.
 * Other users pass a barrier, so that a change of permissions elsewhere counts (offload_read). */
void past_enter(struct request *rq, request_step *next);
/* mvcc_get for a reader who is not root. `want` is 0 to look at attributes, or has bits as for
 * access(2). -EACCES: not allowed. With `rev` 0, the present, the kernel has checked the
 * directories. */
int past_read(struct past_reader *p, struct span key, uint64_t rev, unsigned want,
	      struct record *out);
/* The same for the caller of a request, who may be root. */
int past_get(const struct request *rq, struct span key, uint64_t rev, unsigned want,
	     struct record *out);
/* May the reader, who is not root, use the directory that had this key in it at a revision?
 * `want` is R_OK to learn the name, or X_OK if the reader knows it already. */
bool past_names(struct past_reader *p, struct span key, uint64_t rev, unsigned want);

#endif
