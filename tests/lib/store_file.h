/* store_file.h: changes the LMDB file of a closed store, as LMDB or a bad disk would. `store` is
 * the directory that holds data.mdb. Each function fails the test if it can't do its job. */
#ifndef TALLY_TESTS_LIB_STORE_FILE_H
#define TALLY_TESTS_LIB_STORE_FILE_H

#include "base/codec.h"

#include <sys/types.h>

off_t store_file_size(const char *store);
void store_file_truncate(const char *store, off_t size);
/* Makes the sound file end about 8 MiB before LMDB's last page. */
void store_file_make_gap(const char *store);
/* Stores `value` as it is in one of the databases of backend.h. */
void store_file_put(const char *store, const char *database, struct span key, struct span value);
/* Changes one bit in each occurrence of `text`. */
void store_file_flip(const char *store, const char *text);

#endif
