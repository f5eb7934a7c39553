/* directory.h: operations on the directory that holds LMDB's files. */
#ifndef TALLY_STORE_MVCC_BACKEND_DIRECTORY_H
#define TALLY_STORE_MVCC_BACKEND_DIRECTORY_H

#include <stdbool.h>

/* Returns true if the directory has no LMDB data file. */
bool backend_folder_is_new(const char *dir);
/* Renames the directory `made` to `dir`, replacing an unused store directory there. With `durable`,
 * the directory and its entries are synced. Returns 0 or a negative errno. */
int backend_folder_rename(const char *made, const char *dir, bool durable);
/* Removes LMDB's files and their directory, and ignores all errors. */
void backend_folder_clear(const char *dir);

#endif
