/* leased_file.h: NAME@lease@TTL, which the manual calls an entry. While a program has that name
 * open, the file NAME exists with what the program has written. Each open has a lease of its own.
 * Any thread may call these functions. */
#ifndef TALLY_FS_LEASED_LEASED_FILE_H
#define TALLY_FS_LEASED_LEASED_FILE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

#define LEASED_TTL_S_MIN 5u
#define LEASED_TTL_S_MAX 3600u
#define LEASED_CONTENT_MAX 4096u

/* --- table.c --- */

void leased_files_init(struct fs *fs);
/* Starts the thread that renews leases and restores files. Returns 0 or a negative errno. After
 * a success, leased_files_stop must follow. */
int leased_files_start(struct fs *fs);
enum leased_ending { LEASED_UNMOUNT, LEASED_HANDOVER };
/* Waits until the closed files are deleted, or until `end_ns`, and stops the thread. An unmount
 * closes all files. At a handover, the open ones remain for the next daemon. */
void leased_files_stop(struct fs *fs, enum leased_ending ending, int64_t end_ns);
/* Call this once the store has stopped. */
void leased_files_free(struct fs *fs);

/* Detaches the file from its handle at RELEASE. The thread then revokes its lease. */
void leased_file_release(struct fs *fs, struct handle *h);
/* Appends the handle's state to `out`, for a later daemon. If it is lost, the lease expires. */
void leased_file_encode(struct fs *fs, const struct handle *h, struct writer *out);
/* Gives `h` the state that an earlier daemon has encoded. Returns 0 or -EBADMSG. */
int leased_file_adopt(struct fs *fs, struct handle *h, struct span state);

/* --- ops.c: these answer CREATE, GETATTR, WRITE and FSYNC. --- */

void leased_file_create(struct request *rq);
void leased_file_getattr(struct request *rq);
/* Saves the content up to `offset`, followed by `data`. */
void leased_file_write(struct request *rq, struct span data, off_t offset);
/* Succeeds if the cluster has the file under this lease, or can restore it now. */
void leased_file_sync(struct request *rq);

#endif
