/* mapping.h: shared memory mappings of files that other machines change too.
 *
 * The kernel does not report mmap(2). Any handle that is open for reading and writing may have a
 * writable mapping, and the daemon learns of it only when the kernel writes a page back.
 *
 * The kernel writes whole pages, but programs on two machines may lock and change different bytes
 * of one page. So only the bytes that differ from what the kernel had read count as written. When
 * an inode moves on to another machine's version, the kernel has old pages until page_inval has
 * dropped them. For that time the inode keeps a copy of each old page that differs, its base.
 *
 * All functions need n->file.lock. */
#ifndef TALLY_FS_CACHE_MAPPING_H
#define TALLY_FS_CACHE_MAPPING_H

#include "fs/fuse/mount.h"

/* Returns whether a handle of `n` allows a writable shared mapping. */
bool mapping_possible(const struct inode *n);
/* Call this before `n` comes to stand for `newer`, and call page_inval afterwards. It reads both
 * versions in full if a program may be changing pages now.
 * `locked` says whether this mount holds a lock on the file. */
void mapping_save_bases(struct fs *fs, struct inode *n, const struct record *newer, bool locked);
/* The kernel has dropped all pages that it had read before the inode moved on. */
void mapping_drop_bases(struct inode *n);
/* The kernel's pages get these bytes, by a read or by write(2). */
void mapping_cached(struct inode *n, uint64_t offset, const void *data, size_t size);
/* Writes the bytes that programs have changed in these pages. Returns an error of file_read_at or
 * file_write_at, or -ENOSPC if there was no memory for a base. */
int mapping_write(struct fs *fs, struct inode *n, uint64_t offset, const void *data, size_t size);

#endif
