/* owners.h: keeps this process's map of IDs (store/owners/id_map.h) up to date, and translates the
 * kernel's requests. Behind this point, all of fs/ works with cluster IDs. */
#ifndef TALLY_FS_OWNERS_OWNERS_H
#define TALLY_FS_OWNERS_OWNERS_H

#include "fs/fuse/mount.h"

/* Creates fs->owners, and installs a map if that needs neither the cluster nor this mount. */
void owners_init(struct fs *fs);
/* Starts the thread that follows /etc/passwd and /etc/group. Returns 0 or a negative errno. */
int owners_start(struct fs *fs);
/* Stops that thread, if it runs. The queued requests stay, for the next daemon or owners_fail. */
void owners_stop(struct fs *fs);
/* Answers the queued requests with ENOTCONN. */
void owners_fail(struct fs *fs);
void owners_free(struct fs *fs);
/* Returns whether the map may be wrong for the store's files, as during a conversion. */
bool owners_are_unsettled(struct fs *fs);

enum admittance {
	ADMITTED,
	ADMIT_QUEUED, /* `retry` will get a copy of the request, and calls owners_admit again. */
	ADMIT_REFUSED /* The request has been answered with an error. */
};
typedef void owners_retry(struct fs *fs, void *ctx, const struct fuse_buf *request);
/* Translates the IDs in a request in place, unless the map may be outdated for it. Never waits. */
enum admittance owners_admit(struct fs *fs, const struct fuse_buf *request, owners_retry *retry,
			     void *ctx);

#endif
