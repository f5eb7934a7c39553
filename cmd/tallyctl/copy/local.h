/*
 * local.h: reads LOCAL. No function follows a link, even if the link replaces a directory
 * meanwhile. The attributes and the content of a file come from one descriptor.
 */
#ifndef TALLY_CMD_TALLYCTL_COPY_LOCAL_H
#define TALLY_CMD_TALLYCTL_COPY_LOCAL_H

#include "cmd/tallyctl/copy/state.h"

/* Lists LOCAL without excluded names and special files. The list is empty if LOCAL is missing.
 * Returns an enum ctl_exit, and has printed any error. */
int copy_local_scan(const struct copy *c, struct copy_files *out);
/* Works like copy_local_scan, but adds `top` and all below it to `out`, also excluded names. */
int copy_local_scan_all(const struct copy *c, const char *top, struct copy_files *out);
/* Sets each item of `files` to what LOCAL has under its name. Returns as copy_local_scan does. */
int copy_local_look(const struct copy *c, struct copy_files *files);
/* Returns the permissions in f's mode that the local file's ACL denies to some user. */
uint32_t copy_local_denied(const struct copy *c, const struct copy_file *f);

/* The functions below print nothing, and return a negative errno after a failure. */

/* Appends the content of a file, or the target of a link. Returns -ESTALE if it differs from
 * `f`. */
int copy_local_read(const struct copy *c, const struct copy_file *f, struct writer *out);
/* Appends the set-ID bits of a file or directory as a u32, and the name and value of each xattr as
 * byte strings. Appends nothing if LOCAL has another file than `f`. */
int copy_local_extras(const struct copy *c, const struct copy_file *f, struct writer *out);
/* Returns a descriptor of the directory that holds `name`. *last becomes the name in it. A link or
 * a file on the way gives -ENOENT. */
int copy_local_parent(const struct copy *c, const char *name, const char **last);

#endif
