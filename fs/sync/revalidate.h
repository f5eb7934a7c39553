/* revalidate.h: a thread that follows what changes in the store, and keeps inodes and the kernel's
 * attributes up to date.
 *
 * An open file whose newer version differs only in attributes, names or appended bytes goes on to
 * stand for that: tail -f shows what was added on another machine. All others stay what they are;
 * the next look-up of the name leads to another inode. */
#ifndef TALLY_FS_SYNC_REVALIDATE_H
#define TALLY_FS_SYNC_REVALIDATE_H

#include "fs/fuse/request.h"

/* A negative errno if there can be no thread. */
int changes_start(struct fs *fs);

/* Is the inode that of a file which has no name in the store any more? */
bool changes_is_deleted(struct fs *fs, const struct inode *n);

/* A command of this mount left a file with these attributes. Its inodes go on to stand for them,
 * unless others changed the content meanwhile; `told` then shows the attributes, and keeps its
 * content and size. The kernel gets the attributes of `told` with the reply; NULL: of none. */
void changes_made_here(struct fs *fs, struct inode *told, const struct record *attr);
/* A name of the file with this number came, went or changed. Its inodes go on likewise. If no name
 * is left, those who have the file open see that. */
void changes_of_names(struct fs *fs, uint64_t ino);
/* The file was just opened. It gets what was appended since its LOOKUP, as if it had been open
 * then. */
void changes_opened(struct fs *fs, struct inode *n);
/* A bind mount of a file never looks its name up. So the inode moves on to the file's newest
 * version when it is used, once nobody has it open and the version was replaced a while ago. */
void changes_catch_up(struct fs *fs, struct inode *n);
/* The same at once, for somebody who opens the file by a name that the kernel has kept; if the file
 * has only grown, also while others have it open. Returns false if the inode still stands for an
 * old version, or the file has no name any more. What is being published may be that newer version,
 * or lands on top of it. */
bool changes_newest(struct fs *fs, struct inode *n);
/* The inode goes on to the newest version now, whoever has it open: its reader was granted a lock.
 * What was written here since stays on top of it; but if the file was cut here, it stays as it is.
 * Returns false while something of it is being published: then nothing happens. */
bool changes_refresh(struct fs *fs, struct inode *n);

#endif
