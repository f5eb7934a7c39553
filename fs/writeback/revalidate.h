/* revalidate.h: keeps inodes and the kernel's caches up to date with the store.
 *
 * An inode represents one version of a file. An open inode "advances" to a newer version that
 * differs only in attributes, names or appended bytes. So tail -f shows what another machine
 * appends. After other changes the inode keeps its version, and the next LOOKUP of the name returns
 * a new inode.
 *
 * A thread follows the store's events. Any thread may call these functions, without file.lock
 * held. */
#ifndef TALLY_FS_WRITEBACK_REVALIDATE_H
#define TALLY_FS_WRITEBACK_REVALIDATE_H

#include "fs/fuse/request.h"

struct event_thread;

/* Starts the thread that follows the store's events after permission_followed. Returns 0 or a
 * negative errno. */
int revalidate_start(struct fs *fs);
/* Updates a file or directory of the current tree whose events were missed. */
void revalidate_inode(struct fs *fs, struct inode *n);

/* Returns whether `n` is a file that has no name in the store. */
bool revalidate_is_deleted(struct fs *fs, const struct inode *n);

/* Call this after a command of this mount has given a file the attributes `attr`. It switches the
 * file's in-memory inodes to the resulting version. `told` is the inode whose attributes the reply
 * carries to the kernel, or NULL. If the content has changed meanwhile, no inode switches: `told`
 * then shows the new attributes with its old content and size. */
void revalidate_made_here(struct fs *fs, struct inode *told, const struct record *attr);
/* Updates the in-memory inodes for all versions of a file, after one of the file's names was added,
 * removed or renamed. If no name is left, the inodes are marked as unlinked. */
void revalidate_names(struct fs *fs, uint64_t ino);
/* Like entry_live, but it first lets the file's open inodes advance, and may return one of a later
 * version. Otherwise a lagging event thread would give the file a second inode, and programs on
 * this machine would not see each other's writes. */
struct inode *revalidate_entry(struct request *rq, const char *name, const struct record *r,
			       struct stat *st);
/* Call this after a file is opened. If bytes were appended to the file since its LOOKUP, the inode
 * switches to the version that has them. */
void revalidate_opened(struct fs *fs, struct inode *n);
/* Handles a FORGET: works like inode_forget, and repeats an invalidation that may have been
 * lost. */
void revalidate_forget(struct fs *fs, struct inode *n, uint64_t lookups);
/* Switches an inode to the file's newest version, if it is not open and its version was replaced
 * over a second ago. A bind-mounted file needs this, because the kernel never looks its name up
 * again. Pass `at_once` for a call that is known to have made no LOOKUP. */
void revalidate_catch_up(struct fs *fs, struct inode *n, bool at_once);
enum size_change { SIZE_MUST_STAY, SIZE_MAY_CHANGE };
/* Switches an inode to the file's newest version at once, for an open that has made no
 * LOOKUP. An inode that is already open switches only if the existing bytes are
 * unchanged. Returns false if the inode is still out of date or the file is deleted. An inode with
 * a writeback in flight counts as up to date.
 *
 * The inode switches to a rewritten version of another size only with SIZE_MAY_CHANGE. No
 * notification can lower the size that the kernel has cached, and a read up to that size can end in
 * zeros. A late reply to a SETATTR can bring a smaller size back, and cut a read short. */
bool revalidate_newest(struct fs *fs, struct inode *n, enum size_change size);
/* Switches an inode to the file's newest version even if it is open, as a newly granted lock
 * requires. Pending writes stay on top of that version. An inode with a pending truncation keeps
 * its version. Returns false, and does nothing, while a writeback is in flight. */
bool revalidate_refresh(struct fs *fs, struct inode *n);
/* Call this after a writeback of `n` has succeeded. If new permissions have given the file several
 * inodes that are open read-write, the others switch to the new version. SQLite's WAL mode needs
 * that, because it reads its files under a lock on another file. */
void revalidate_committed(struct fs *fs, struct inode *n);
/* Switches the inode to the file's newest version before a truncation to `size`. The cluster
 * discards a bare truncation if the file has a later version, so the caller must have passed a read
 * barrier. `size` is COMMAND_NO_TRUNCATE if it is not known yet whether a truncation follows. The
 * caller holds n->file.lock. */
void revalidate_before_truncation(struct fs *fs, struct inode *n, uint64_t size);

/* Returns the thread of revalidate_start (event_thread.h), or NULL if it has not started. */
struct event_thread *revalidate_thread(const struct fs *fs);

#endif
