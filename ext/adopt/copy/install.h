/* install.h: writes local files, and follows no link. This header is private to the folder. */
#ifndef TALLY_EXT_ADOPT_COPY_INSTALL_H
#define TALLY_EXT_ADOPT_COPY_INSTALL_H

#include "ext/adopt/copy/state.h"

/* Waits until the files of `changes` would get an mtime in a later second than they have. */
void copy_install_await(const struct copy_files *changes);
/* Gives each path of `changes` its type, mode, owner and content (content.h). An item with mode 0
 * is removed, but a directory with local files stays. A file that differs from its item in `seen`
 * (may be NULL) was edited meanwhile, and gives -ESTALE. Returns 0 or a negative errno. After an
 * error, temporary files may be left. */
int copy_install(const struct copy *c, const struct copy_files *changes,
		 const struct copy_files *seen, struct error *why);
/* Syncs the directories of `files`, or for many files, their file systems. */
int copy_install_sync(const struct copy_files *files, struct error *why);
/* Like copy_install, for a rollback. It skips edited files, and continues after errors. */
int copy_restore(const struct copy *c, const struct copy_files *changes,
		 const struct copy_files *seen, struct error *why);
/* Syncs the directories of `files`, however many there are. */
int copy_restore_sync(const struct copy_files *files, struct error *why);
/* Returns true if `path` is a half-overwritten mount point: its temporary file still exists. */
bool copy_install_is_torn(const char *path);
/* Removes the temporary file that an unfinished install has left beside `path`. */
void copy_install_clean(const char *path);

#endif
