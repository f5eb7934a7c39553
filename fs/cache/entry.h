/* entry.h: what names mean, and answers that give the kernel an inode: each counts as a lookup of
 * it. */
#ifndef TALLY_FS_CACHE_ENTRY_H
#define TALLY_FS_CACHE_ENTRY_H

#include "fs/fuse/request.h"

/* How long the kernel may go by a name without asking. Notifications correct it at once
 * (dentry_inval.h), unless they meet an answer that is on its way. */
#define ENTRY_NAME_SECONDS 10.0
/* How long the kernel may keep the attributes that come with a directory's name. A notification is
 * lost while the kernel has not made its inode yet. One for the GETATTR that follows is not. */
#define ENTRY_DIR_ATTR_SECONDS 0.02

/* What a name in a directory of the live tree means on this mount. */
struct path_name entry_parse(const struct fs *fs, const struct inode *parent, const char *name);
/* May a name be made here? -EROFS below a revision path, -EINVAL for the shape of a revision or
 * control path, -ENAMETOOLONG. */
int entry_admissible(const struct fs *fs, const struct inode *parent, const char *name);

struct fuse_entry_param entry_param(struct fs *fs, struct inode *n, const struct stat *st,
				    double name_seconds, double attr_seconds);
/* Replies with an inode that already has the lookup, and ends the request. */
void entry_reply(struct request *rq, struct inode *n, const struct stat *st, double name_seconds,
		 double attr_seconds);

/* The inode, with one more lookup, of what the store has at rq->name in rq->inode, and what it is
 * to show. */
struct inode *entry_live(struct request *rq, const char *name, const struct record *r,
			 struct stat *st);
/* For how long the kernel may keep the name of a live inode. */
double entry_name_seconds(const struct fs *fs, const struct inode *n);
/* For how long the kernel may keep the attributes that come with that name. */
double entry_attr_seconds(const struct inode *n);
/* Has the kernel a name of the inode that it will go by for a while? */
bool entry_is_kept(const struct inode *n);
/* Replies with what entry_live gave, once the kernel has no stale pages of it. */
void entry_reply_live(struct request *rq, struct inode *n);
/* The attributes of a directory with this record. Its times include the new files that are not
 * published yet. */
void entry_stat_dir(struct inode *n, const struct record *r, struct stat *st);

#endif
