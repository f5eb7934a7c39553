/* mapping.h: shared memory mappings of files that other machines change too.
 *
 * The kernel does not report mmap(2). Any read-write handle may have a writable mapping. The daemon
 * learns of it only when the kernel writes a page back.
 *
 * The kernel writes whole pages, but two machines may lock and change different bytes of one page.
 * So only the bytes that differ from what the kernel had read count as written. When an inode
 * switches to a remote version, the kernel has old pages until page_inval drops them. Meanwhile the
 * inode retains a copy of each old page that differs. That copy is called the page's base.
 *
 * All functions need n->file.lock. */
#ifndef TALLY_FS_CACHE_MAPPING_H
#define TALLY_FS_CACHE_MAPPING_H

#include "fs/fuse/mount.h"

/* Returns whether a handle of `n` allows a writable shared mapping. */
bool mapping_possible(const struct inode *n);
/* Whether this mount holds a lock on the file. */
enum lock_here { UNLOCKED_HERE, LOCKED_HERE };
/* Saves a copy of each page of `n` whose content differs in the version `newer`. Call it before `n`
 * switches to that version, and call page_inval afterwards. It reads both versions in full if a
 * program may be changing pages. */
void mapping_save_bases(struct fs *fs, struct inode *n, const struct record *newer,
			enum lock_here lock);
/* Frees the page copies that mapping_save_bases has made. Call it once the kernel has dropped all
 * pages of the old version. */
void mapping_drop_bases(struct inode *n);
/* Call this when file data enters the kernel's page cache, by a read or by write(2). It updates the
 * daemon's copies of those pages (mapping_save_bases), so that the data is not mistaken for a
 * change made through mmap(2). */
void mapping_cached(struct inode *n, uint64_t offset, const void *data, size_t size);
/* Handles mapped pages that the kernel writes back: only the bytes that programs have changed enter
 * the write buffer. Returns an error of file_read_at or file_write_at, or -ENOSPC if
 * mapping_save_bases could not copy a page. The kernel does not tell which process changed a
 * mapped page. So `uid` is the uid of the handle that the kernel's WRITE request names. */
int mapping_write(struct fs *fs, struct inode *n, uint64_t offset, const void *data, size_t size,
		  uint32_t uid);

#endif
