/* install.h: writes local files, and follows no link. This header is private to the folder. */
#ifndef TALLY_CMD_TALLYCTL_COPY_INSTALL_H
#define TALLY_CMD_TALLYCTL_COPY_INSTALL_H

#include "cmd/tallyctl/copy/state.h"

/* Waits until the files of `changes` would get an mtime in a later second than they have. */
void copy_install_await(const struct copy_files *changes);
/* Gives each path of `changes` its type, mode, owner and content (content.h). An item with mode 0
 * is removed, but a directory with local files stays. With `back`, an error in one file does not
 * stop the others, and a local edit that is in the way is no error. Unless `seen` is NULL, a file
 * that differs from its item there is such an edit, and gives -ESTALE. Returns 0 or a negative
 * errno. After an error, temporary files may be left. */
int copy_install(const struct copy *c, const struct copy_files *changes,
		 const struct copy_files *seen, bool back, struct error *why);
/* Makes durable what copy_install and copy_install_clean have done to these paths. */
int copy_install_sync(const struct copy_files *files, bool back, struct error *why);
/* Returns true if `path` is a mount point whose write in place did not finish. */
bool copy_install_is_torn(const char *path);
/* Removes the temporary file that an unfinished install has left beside `path`. */
void copy_install_clean(const char *path);

#endif
