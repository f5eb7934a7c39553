/* page_walk.h: reads an LMDB file with pread(2), page by page. LMDB itself trusts its file, and
 * crashes if a page is missing or malformed. Private to this folder.
 *
 * Nothing may write to the file during a call. Errors are negative errnos. */
#ifndef TALLY_STORE_MVCC_BACKEND_PAGE_WALK_H
#define TALLY_STORE_MVCC_BACKEND_PAGE_WALK_H

#include "base/codec.h"
#include "store/mvcc/backend/file_format.h"

/* Reads the meta pages that are valid, with the later transaction first. Returns their number. */
int page_walk_read_metas(int fd, struct lmdb_meta_page out[META_PAGES]);

/* Returns 0 if the file has every page that LMDB can reach, and -EBADMSG if it does not. */
int page_walk_check(int fd);
/* Does the same, but leaves out the databases that are not among `names`, which ends with NULL. */
int page_walk_check_databases(int fd, const char *const *names);

/* The spans are valid only during the call. A nonzero result ends the walk. */
typedef int page_walk_entry_fn(void *ctx, struct span key, struct span value);
/* Calls `fn` for each readable entry of the named database, as of the transaction `meta`. Returns
 * the nonzero result of `fn`, or else -EBADMSG if the walk had to skip a part of the database. */
int page_walk_entries(int fd, const struct lmdb_meta_page *meta, const char *database,
		      page_walk_entry_fn *fn, void *ctx);

#endif
