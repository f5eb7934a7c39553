/* empty_file.h: starts each LMDB file with pages of COST_PAGE_BYTES, on any machine.
 *
 * LMDB gives a new file the kernel's page size, and has no call to choose another. With pages of 16
 * or 64 KiB, data would take up to twice what the quota counts (cost.h). But LMDB reads the page
 * size of an existing file from the file's header. */
#ifndef TALLY_STORE_MVCC_BACKEND_EMPTY_FILE_H
#define TALLY_STORE_MVCC_BACKEND_EMPTY_FILE_H

#include <stdbool.h>

/* Writes an LMDB file without databases to `path`, if that file is missing or has no bytes. The
 * file is not synced. Returns 0 or a negative errno. */
int backend_empty_file_write(const char *path);
/* Returns true if the file has the header of LMDB 1.0, which LMDB 0.9 takes for damage. */
bool backend_file_is_of_lmdb_1(const char *path);

#endif
