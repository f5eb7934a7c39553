/* entry.h: validates names, and builds the replies that give the kernel a dentry and an inode. Each
 * such reply increments the inode's lookup count. */
#ifndef TALLY_FS_CACHE_ENTRY_H
#define TALLY_FS_CACHE_ENTRY_H

#include "fs/fuse/request.h"

/* The kernel may cache a dentry for this long. A notification normally expires a stale dentry
 * promptly (dentry_inval.h), but it can race with a reply. */
#define ENTRY_NAME_SECONDS 10.0
/* The kernel may cache a directory's attributes from a LOOKUP for this short time. The time is
 * short because the kernel drops invalidations for an inode that it has not created yet. The
 * GETATTR that the kernel sends after this time has no such race. */
#define ENTRY_DIR_ATTR_SECONDS 0.02

/* Classifies a name in a directory of the current tree as ordinary or special (NAME@120, @watch).
 * The option rev_mark= can replace the character @. */
struct path_name entry_parse(const struct fs *fs, const struct inode *parent, const char *name);
/* Checks whether `name` may be created in `parent`. Returns -EROFS inside an old revision, such as
 * @120/. Returns -EINVAL if the name looks like NAME@120 or a control file such as @status. It can
 * also return -ENAMETOOLONG. */
int entry_admissible(const struct fs *fs, const struct inode *parent, const char *name);
/* Cuts NAME@if@120 or NAME@lease@10 down to NAME, and returns entry_admissible for that. */
int entry_cut_to_base(const struct fs *fs, const struct inode *parent, char *name);
/* The files among which entry_check_spelling searches. */
enum spelling_scope {
	/* New files that are not written back yet. This suffices for a caller that submits a
	 * command immediately, because the state machine checks the stored files. */
	AMONG_NEW_FILES,
	AMONG_ALL_FILES /* Regular files in the store count too. */
};
/* An etcd key has a plain and an escaped file name (store/command/key_spelling.h), and only one may
 * exist. Returns -EEXIST if a file has the other form of `name`. */
int entry_check_spelling(struct fs *fs, struct inode *parent, const char *name,
			 enum spelling_scope scope);
/* Returns -EPERM if the path is reserved for the definitions of copies. A NULL `name` means
 * `parent` itself. The state machine refuses only at close(2), whose errors a shell ignores. */
int entry_check_protected(struct fs *fs, const struct inode *parent, const char *name);
/* The next three functions find `name` in the directory `parent`, wherever the store has that
 * directory now. A NULL `name` means the directory itself. They return -ENOENT if it was removed.
 *
 * entry_key writes the NUL-terminated path, and returns its length. The name need not exist. */
int entry_key(struct fs *fs, const struct inode *parent, const char *name,
	      char key[INODE_KEY_SIZE]);
/* Reads the newest record. The caller frees *r. */
int entry_get(struct fs *fs, struct inode *parent, const char *name, struct record *r);
/* Returns the inode number, or 0 in place of any error. */
uint64_t entry_ino(struct fs *fs, const struct inode *parent, const char *name);
/* Returns whether any file has the name, even a new one that is not in the store yet. */
bool entry_is_taken(struct fs *fs, struct inode *parent, const char *name);
/* Returns the inode number of the directory that contained `key` at `revision`, or 0. If `revision`
 * is 0 or was compacted, the newest revision counts. */
uint64_t entry_parent_at(struct fs *fs, struct span key, uint64_t revision);
/* Returns whether the path `key` was `name` in the directory numbered `dir` at `revision`. */
bool entry_was_at(struct fs *fs, struct span key, uint64_t revision, uint64_t dir,
		  const char *name);

/* Builds an entry reply with these cache timeouts, and records the lookup in the inode. */
struct fuse_entry_param entry_param(struct fs *fs, struct inode *n, const struct stat *st,
				    double name_seconds, double attr_seconds);
/* Replies with the inode, and ends the request. The caller has already incremented the lookup
 * count. */
void entry_reply(struct request *rq, struct inode *n, const struct stat *st, double name_seconds,
		 double attr_seconds);

/* Like inode_dir, but first expires any stale name that the kernel has for the directory. If the
 * directory's existing inode must not move to this name yet (stale_dir.h), the result is an
 * unhashed inode: a second one, which later lookups do not find. */
struct inode *entry_dir(struct fs *fs, struct inode *parent, const char *name, uint64_t ino,
			pid_t thread);
/* Returns the inode for the record `r`, found as `name` in rq->inode, and increments its lookup
 * count. *st receives its attributes. */
struct inode *entry_live(struct request *rq, const char *name, const struct record *r,
			 struct stat *st);
/* Returns how long the kernel may cache the dentry of an inode of the current tree, as opposed to
 * an old revision. */
double entry_name_seconds(const struct fs *fs, const struct inode *n);
/* Returns whether the kernel may have used a cached name of `n` for the call that sent `rq`. */
bool entry_may_be_cached(const struct request *rq, const struct inode *n);
/* Returns how long the kernel may cache the attributes in an entry reply. */
double entry_attr_seconds(const struct inode *n);
/* Returns whether the kernel got a dentry for the inode recently, and will cache it for a while
 * yet. */
bool entry_is_kept(const struct inode *n);
/* Replies to the kernel with an inode of the current tree, as opposed to an old revision. It first
 * waits until the kernel has dropped the file's stale pages. */
void entry_reply_live(struct request *rq, struct inode *n);
/* Fills `st` for the directory with record `r`. Its mtime and ctime also reflect files that were
 * created in it on this mount, but are not in the store yet. */
void entry_stat_dir(struct inode *n, const struct record *r, struct stat *st);

#endif
