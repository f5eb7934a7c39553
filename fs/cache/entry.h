/* entry.h: validates names, and builds the replies that give the kernel a dentry and an inode. Each
 * such reply increments the inode's lookup count. */
#ifndef TALLY_FS_CACHE_ENTRY_H
#define TALLY_FS_CACHE_ENTRY_H

#include "fs/fuse/request.h"

/* The kernel may cache a dentry for this long. A notification normally expires a stale dentry at
 * once (dentry_inval.h), but it can race with a reply. */
#define ENTRY_NAME_SECONDS 10.0
/* The kernel may cache a directory's attributes from a LOOKUP for this short time. It drops
 * notifications for an inode that it has not created yet. The GETATTR that follows has no such
 * race. */
#define ENTRY_DIR_ATTR_SECONDS 0.02

/* Classifies a name in a live directory, with this mount's rev_mark=. */
struct path_name entry_parse(const struct fs *fs, const struct inode *parent, const char *name);
/* Checks whether `name` may be created in `parent`. Returns -EROFS below a revision path, -EINVAL
 * if the name looks like a revision path or control file, or -ENAMETOOLONG. */
int entry_admissible(const struct fs *fs, const struct inode *parent, const char *name);

struct fuse_entry_param entry_param(struct fs *fs, struct inode *n, const struct stat *st,
				    double name_seconds, double attr_seconds);
/* Replies with the inode, and ends the request. The caller has already incremented the lookup
 * count. */
void entry_reply(struct request *rq, struct inode *n, const struct stat *st, double name_seconds,
		 double attr_seconds);

/* Returns the inode for the record `r`, found as `name` in rq->inode, and increments its lookup
 * count. *st receives its attributes. */
struct inode *entry_live(struct request *rq, const char *name, const struct record *r,
			 struct stat *st);
/* Returns how long the kernel may cache the dentry of a live inode. */
double entry_name_seconds(const struct fs *fs, const struct inode *n);
/* Returns how long the kernel may cache the attributes in an entry reply. */
double entry_attr_seconds(const struct inode *n);
/* Returns whether the kernel got a dentry for the inode recently, and will cache it for a while
 * yet. */
bool entry_is_kept(const struct inode *n);
/* Replies with the inode from entry_live. It first waits until the kernel has dropped stale
 * pages. */
void entry_reply_live(struct request *rq, struct inode *n);
/* Fills `st` for the directory with record `r`. The times reflect new local files that are not in
 * the store yet. */
void entry_stat_dir(struct inode *n, const struct record *r, struct stat *st);

#endif
