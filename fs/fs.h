/* fs.h: the FUSE file system, which shows a store at a mount point.
 *
 * First block the signals that end the daemon, so that the store's threads inherit the mask. Then
 * call store_open, fs_mount, fs_serve, fs_unmount, store_stop, fs_free and store_close, in this
 * order. A process can have only one file system, because libfuse's log callback is global. Errors
 * are negative errno values. */
#ifndef TALLY_FS_FS_H
#define TALLY_FS_FS_H

#include "base/clock.h"
#include "base/error.h"
#include "store/store.h"

#include <limits.h>
#include <signal.h>
#include <sys/types.h>

/* Who may use the paths of old versions, and @watch (the option history=). File permissions apply
 * in addition. */
enum fs_history {
	FS_HISTORY_USERS, /* Everybody except system accounts and servers (fs/virtual/servers.h). */
	FS_HISTORY_ALL,
	FS_HISTORY_OFF /* Nobody, not even root. */
};

struct fs_config {
	/* The absolute path from mountpoint_check. All strings in this struct are borrowed until
	 * fs_free. */
	const char *mountpoint;
	const char *fsname; /* The device name that df(1) and mount(8) show. */
	/* Further options for mount(8), separated by commas. The string may be empty. */
	const char *mount_options;
	/* True if lookups pass a read barrier. It is also true with consistency=leased, where a
	 * read lease lets the barrier pass without a round trip. */
	bool linearizable;
	/* If a linearizable daemon has taken over a serial mount, the kernel may use cached names
	 * until this monotonic time. fs_mount sets it. */
	int64_t names_cached_until_ns;
	bool read_only;
	bool allow_other;
	/* True if the kernel checks POSIX ACLs. Otherwise ACLs can be neither read nor set. */
	bool acl;
	bool inotify; /* True if changes by other nodes raise inotify events on this mount. */
	/* The character that marks special names: the @ in NAME@120 and in @status
	 * (path_mark_valid). */
	char rev_mark;
	enum fs_history history;
	/* The option app_group=: the group's name, and its local ID unless /etc/group has that
	 * name. They can be NULL and 0. */
	const char *app_group;
	uint32_t app_gid;
	bool debug; /* True if libfuse prints each request. */
	uint32_t max_threads;
	/* How many seconds this mount's file locks survive if the daemon dies. */
	uint32_t lock_ttl_s;
	/* An open file is written back after this time without a write. With 0, only close and
	 * fsync write it back. */
	int64_t writeback_idle_ns;
	uint32_t max_read; /* The largest READ request in bytes, or 0 for no limit. */
	bool sync;         /* True if mount_options has `sync`. */
	/* The value of keep_mount=, or 0. The keeper is the process that holds the mount open
	 * between two daemons. Its socket is in the store's data directory. */
	int64_t keep_ns;
	/* fs_mount calls this with `ready_ctx` while it waits for the store to catch up with what
	 * an earlier daemon has served. It should sleep briefly, and return true to give up. */
	bool (*cancelled)(void *ctx);
	/* Called once when the mount is usable, on a thread of the file system or the store. It
	 * must not block. */
	void (*ready)(void *ctx);
	void *ready_ctx;
};

struct fs;

/* Mounts the file system. Requests wait until fs_serve runs. On failure nothing stays mounted, and
 * `why` explains the error in one line. If a keeper holds the mount of an earlier daemon, that
 * mount is taken over or replaced (ext/keep_mount/README.md). Returns -EINTR if `cancelled` gives
 * up. */
int fs_mount(struct store *s, const struct fs_config *config, struct fs **out, struct error *why);
/* Returns the device number of the mount, or 0 if it is unknown. */
dev_t fs_device(const struct fs *fs);
/* Makes the file @metrics also count the requests that network clients send to this endpoint. The
 * endpoint must outlive fs_unmount. Call this before fs_serve. */
struct endpoint;
void fs_show_clients(struct fs *fs, const struct endpoint *clients);
/* Writes the text of @metrics to `out`. `fs` is NULL on a node without a mount, and `clients` may
 * be NULL too. Any thread may call this, and it never waits. */
void fs_metrics(struct store *s, struct fs *fs, const struct endpoint *clients, struct writer *out);
/* Writes the report on dropped saves for REQUEST_STATUS. @status omits it, because it contains the
 * paths of all users. Any thread may call this until fs_free, and it never waits. */
void fs_losses_text(struct fs *fs, struct writer *out);
/* Writes the lines about lost locks for REQUEST_STATUS. Any thread may call this until fs_free.
 * While jobs of an earlier mount are fenced, it may wait some seconds for /proc. */
void fs_lost_locks_text(struct fs *fs, struct writer *out);
/* Serves requests until the file system is unmounted or a signal in `ends` arrives. `ends` must
 * include SIGTERM, and the calling thread must have these signals blocked. */
int fs_serve(struct fs *fs, const sigset_t *ends);
/* Answers the requests in flight, writes back closed files and appends, and unmounts. It waits at
 * most the store's timeout= plus a second. Other changes to open files are dropped and logged, and
 * their held saves are withdrawn, because they may be incomplete.
 *
 * With keep_mount=, the mount and those changes pass to the keeper instead. Returns false if a
 * thread is left waiting for the next daemon, so that the process must exit without fs_free. */
bool fs_unmount(struct fs *fs);
/* Makes fs_unmount leave a dead mount behind, where calls fail with ENOTCONN. Programs then cannot
 * write into the underlying directory until mountpoint_check clears the mount. */
void fs_keep_mountpoint(struct fs *fs);
/* Frees the file system. Call it after store_stop, which ends the remaining requests, and before
 * store_close. It blocks while a thread waits for an inode lock that a program holds. */
void fs_free(struct fs *fs);

/* Checks that `path` is a directory that can be mounted on, after clearing any dead FUSE mount
 * there. Stores the absolute path in `real` (PATH_MAX bytes). Errors include -ENOENT, -ENOTDIR and
 * -EBUSY (a live FUSE mount, or "/"), with one line in `why`. Call it before fs_mount, and before a
 * fork that changes the working directory. */
int mountpoint_check(const char *path, char *real, struct error *why);
/* Detaches the mount on the canonical path `real` if no daemon serves it. It follows no symlink. */
void mountpoint_detach_dead(const char *real);
/* Returns whether a tallyfs with this device number and source is mounted anywhere in this
 * process's mount namespace. The number alone may belong to a later mount. */
bool mountpoint_shows(dev_t device, const char *source);
/* Implements mount -o remount: makes the tallyfs at `path` read-only or writable, and sets its
 * mount flags. The daemon is not involved. `words` lists mount(8) options, separated by commas;
 * options that are not flags are ignored. */
int mountpoint_remount(const char *path, bool read_only, const char *words, struct error *why);

/* Returns the field of that name in the mount's own struct fs_config. */
int64_t fs_names_cached_until_ns(const struct fs *fs);
/* Returns whether the kernel may reach a file through a cached name, without a LOOKUP. */
static inline bool fs_caches_names(const struct fs_config *c)
{
	return !c->linearizable ||
	       (c->names_cached_until_ns && clock_mono_ns() < c->names_cached_until_ns);
}

/* On a mirror, a negative dentry (a cached ENOENT) is gone this long after its LOOKUP. */
#define FS_MISSING_NAME_NS INT64_C(2000000000)
/* Returns whether a mirror with these options lets the kernel cache missing names. */
bool fs_caches_missing_names(bool linearizable, bool inotify);

#endif
