/* local.h: reads the local files of a copy, and follows no link (tree/local_walk.h).
 *
 * The functions print nothing. One that returns an int returns a negative errno after a failure. */
#ifndef TALLY_EXT_ADOPT_COPY_LOCAL_H
#define TALLY_EXT_ADOPT_COPY_LOCAL_H

#include "ext/adopt/copy/files.h"
#include "ext/adopt/copy/options.h"

/* Lists the copy's PATHs into the empty `out`, without excluded names. A device, pipe or socket is
 * listed only if `expected` has its path. So is a directory that holds only what is left out. */
int copy_local_scan(const struct copy_options *o, const struct copy_files *expected,
		    struct copy_files *out, struct error *why);
/* Adds `top` and all below it to `out`, and leaves nothing out. */
int copy_local_scan_all(const char *top, struct copy_files *out, struct error *why);
/* Sets `f` to the local file at its path. */
int copy_local_look(struct copy_file *f, struct error *why);
/* Returns a number that changes whenever a file of the copy does. It reads no content, so it is
 * cheap enough to be called every few seconds. `newest` becomes the file that changed last. */
uint64_t copy_local_fingerprint(const struct copy_options *o, char newest[PATH_MAX]);

/* Appends the content of a file, or the target of a link. Returns -ESTALE if the local file differs
 * from `f`. */
int copy_local_read(const struct copy_file *f, struct writer *out);
/* Appends the set-ID bits of a file or directory as a u32, and the name and value of each xattr as
 * byte strings. Appends nothing if the local file differs from `f`. */
int copy_local_extras(const struct copy_file *f, struct writer *out);
/* Returns the permissions in f's mode that the local file's ACL denies to some user. */
uint32_t copy_local_denied(const struct copy_file *f);
/* Returns a descriptor of the directory that holds `path`. Unless `last` is NULL, it gets the name
 * in it. A link or a file on the way gives -ENOENT. */
int copy_local_parent(const char *path, const char **last);

/* Returns true if a process has an fcntl(2) write lock on the file, as visudo does. */
bool copy_local_is_locked(const struct copy_file *f);
/* Returns true while certbot has locked one of the PATHs. For a challenge, it edits the server's
 * files, and then restores all of them from its backup, which undoes whatever arrived meanwhile. */
bool copy_local_certbot_is_running(const struct copy_options *o);
/* Returns true while dpkg or rpm holds its lock. */
bool copy_local_packages_are_changing(void);

#endif
