/* fs.h: the file system: shows a store at a mount point.
 *
 * The order of use: block the signals that end it (so that the store's threads inherit that),
 * store_open, fs_mount, fs_serve, fs_unmount, store_stop, fs_free, store_close. One file system a
 * process (libfuse's log has no owner). Errors are negative errnos. */
#ifndef TALLY_FS_FS_H
#define TALLY_FS_FS_H

#include "store/store.h"

#include <limits.h>
#include <signal.h>
#include <sys/types.h>

struct fs_config {
	/* absolute, from mountpoint_check; strings are borrowed until fs_free */
	const char *mountpoint;
	const char *fsname;        /* what df and mount show as the device */
	const char *mount_options; /* more words for mount(8), separated by commas; may be empty */
	/* also with consistency=leased: then the store passes barriers by itself */
	bool linearizable;
	bool read_only;
	bool allow_other;
	bool acl;      /* the kernel checks POSIX ACLs; without it they are neither shown nor set */
	bool inotify;  /* changes made elsewhere raise events here */
	char rev_mark; /* begins revision and control paths (path_mark_valid) */
	bool debug;    /* libfuse prints each request */
	uint32_t max_threads;
	uint32_t lock_ttl_s; /* how long locks outlive this mount if it dies */
	/* a file that stays open is published once it was left alone for so long; 0: only when
	 * closed or synced */
	int64_t publish_idle_ns;
	uint32_t max_read; /* bytes of one read; 0: not limited */
	/* called once, when the mount can be used, on a thread of the file system or the store;
	 * must not wait */
	void (*ready)(void *ctx);
	void *ready_ctx;
};

struct fs;

/* Mounts. Requests wait until fs_serve. On failure nothing stays mounted, and `why` says in one
 * line what is wrong. */
int fs_mount(struct store *s, const struct fs_config *config, struct fs **out, char *why,
	     size_t why_size);
/* The device of the mount; 0: not known. */
dev_t fs_device(const struct fs *fs);
/* Before fs_serve: @metrics shows what clients asked of this endpoint, which outlives
 * fs_unmount. */
struct endpoint;
void fs_show_clients(struct fs *fs, const struct endpoint *clients);
/* The text of @metrics. `fs` is NULL for a node without a mount; `clients` may be NULL too. Waits
 * for nothing. Any thread. */
void fs_metrics(struct store *s, struct fs *fs, const struct endpoint *clients, struct writer *out);
/* Serves until the file system is unmounted or one of the signals in `ends` comes; SIGTERM is among
 * them. The caller's thread must have them blocked. */
int fs_serve(struct fs *fs, const sigset_t *ends);
/* Waits, at most the store's timeout= and a second, until what was under way is answered and what
 * was closed is published; then unmounts (connection_close). What was written to files that are
 * still open, and never closed, is not published: it may be half of what was to be written. */
void fs_unmount(struct fs *fs);
/* Makes fs_unmount leave a dead mount behind, where calls fail with ENOTCONN. So nothing is written
 * into the bare directory until mountpoint_check clears it. */
void fs_keep_mountpoint(struct fs *fs);
/* After store_stop, which ends what was still under way, and before store_close. */
void fs_free(struct fs *fs);

/* Is this a directory that can be mounted on? Clears a dead FUSE mount there first. Its absolute
 * path goes into `real` (PATH_MAX bytes). -ENOENT, -ENOTDIR, -EBUSY (a mount point already), ...
 * and one line in `why`. Call before fs_mount, and before a fork that changes the working
 * directory. */
int mountpoint_check(const char *path, char *real, char *why, size_t why_size);
/* Is what has this device mounted anywhere in this process's mount namespace? */
bool mountpoint_shows(dev_t device);
/* mount -o remount: makes the tallyfs that is mounted there read-only or writable, and sets the
 * flags that mount(8) has words for; the daemon behind it is not asked. `words` are separated by
 * commas; those that are no flags are passed over. */
int mountpoint_remount(const char *path, bool read_only, const char *words, char *why,
		       size_t why_size);

#endif
