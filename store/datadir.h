/* datadir.h: the directories inside a node's data directory (DATA).
 *
 *   store          the LMDB store
 *   store.new      a snapshot that is being received, or waits to be installed
 *   store.old      the store that a snapshot has replaced, until it is removed
 *   wal            the Raft log
 *   store.empty    what a node uses in place of its damaged store, while it waits for admission
 *   store.damaged  a damaged or outdated store, set aside until the node has a new copy
 *   wal.damaged    the log that was set aside with that store
 *   node.damaged   the node file of those two, if the cluster has all their changes
 *   store.kept.N   a data directory that may have changes which the cluster lacks; N counts from 1
 *   recover.lock   locked while `tallyctl recover` works on the data of a running node
 *   recovery       the copy of node, wal and store on which `tallyctl recover` works
 *   recovered      that copy when it is finished, until its parts are in their places
 *   watchers       a report of each copy and `on-change` (ext/reports/ctl/outcome.h)
 *   ctl.reserve    on XFS, space for creating the sockets `ctl` and `keeper` on a full disk
 *   last_backup    an empty file, whose mtime is when the node last served a backup
 *   kept_mount     the id of the mount that has shown this data (ext/keep_mount/history.c)
 *   lock_jobs      the processes that hold exclusive locks (fs/locks/former_jobs.h)
 *   unsaved        files that the cluster could not store (store/recovery/unsaved.h)
 *
 * A mirror has no log, but the files `mirror`, `upstreams`, `journal` and `reserve`
 * (ext/mirror/follow).
 *
 * Installing a snapshot takes two renames, and so does setting log and store aside. After a
 * crash between the renames, the next start completes the second one. */
#ifndef TALLY_STORE_DATADIR_H
#define TALLY_STORE_DATADIR_H

#include "base/codec.h"
#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

/* The names of the directories inside DATA. */
#define DATADIR_STORE "store"
#define DATADIR_NEW "store.new"
#define DATADIR_OLD "store.old"
#define DATADIR_LOG "wal"
#define DATADIR_LOG_ASIDE "wal.damaged"
#define DATADIR_STORE_ASIDE "store.damaged"
#define DATADIR_NODE_ASIDE "node.damaged"
#define DATADIR_EMPTY "store.empty"
#define DATADIR_KEPT_PREFIX "store.kept."
#define DATADIR_KEPT_BYTES 32
#define DATADIR_RECOVERY "recovery"
#define DATADIR_RECOVERED "recovered"
/* Inside those two: the data as it was, which becomes a store.kept.N. */
#define DATADIR_ORIGINAL "original"
#define DATADIR_MIRROR "mirror"
#define DATADIR_UPSTREAMS "upstreams"
#define DATADIR_JOURNAL "journal"
#define DATADIR_COPY_REPORTS "watchers"
#define DATADIR_RESERVE "reserve"
#define DATADIR_SOCKET_RESERVE "ctl.reserve"
#define DATADIR_LAST_BACKUP "last_backup"
#define DATADIR_KEPT_MOUNT "kept_mount"
#define DATADIR_LOCK_JOBS "lock_jobs"
#define DATADIR_UNSAVED "unsaved"
/* tallyctl can store the key and configuration here, so that one volume holds the whole node. */
#define DATADIR_CONFIG "config"
/* This file has the path in --config, so that `tallyctl leave` finds it without a daemon. */
#define DATADIR_CONFIG_PATH "config-path"
#define DATADIR_PATH_BYTES 4200
void datadir_path(const char *data, const char *folder, char path[DATADIR_PATH_BYTES]);
bool datadir_has(const char *data, const char *folder);
/* Returns the size of LMDB's file on disk, including what XFS preallocates beyond its end, or 0 on
 * error. LMDB's own statistics lag behind during a commit. */
uint64_t datadir_store_bytes(const char *data);

/* If the caller is root, refuses an existing DATA that another user controls or has put files into,
 * and removes the write permission of group and others from DATA. Errors are those of
 * datadir_lock, which calls this function. */
int datadir_protect(const char *data, struct error *why);
/* Creates DATA if it is missing, and takes a flock(2) on DATA/lock, which closing *fd releases. On
 * failure, returns a negative errno and writes one line to `why`. -EBUSY means that DATA is in
 * use. On btrfs, it also disables copy-on-write for the files that are created in DATA. */
int datadir_lock(const char *data, int *fd, struct error *why);

/* Unlike ext4 and btrfs, a full XFS can't create a socket. So on XFS, this allocates as much of
 * DATA/ctl.reserve as fits. */
void datadir_reserve_sockets(const char *data);
/* Frees that space, or returns false if DATA has no such file. Call it just before bind(2), and
 * reserve the space again right afterwards, before the store or another program takes it. */
bool datadir_release_sockets(const char *data);

/* Creates or replaces the small file DATA/`name`, atomically and durably. All calls share the
 * temporary file DATA/node.new, so they must not overlap. Returns 0 or a negative errno. */
int datadir_write_file(const char *data, const char *name, struct span content);

/* Removes a directory inside DATA, with its files. Errors are ignored. */
void datadir_remove(const char *data, const char *folder);

/* Prevents any later daemon from taking over the existing mount, by removing the mount's id. */
void datadir_forget_mount(const char *data);

/* Durably renames store to store.old, and store.new to store. Both stores may be open. */
int datadir_switch(const char *data);
/* Removes store.old. */
int datadir_drop_old(const char *data);
/* Durably renames log and store to *.damaged, and store.empty, which may be open, to store. The
 * node then counts as having lost its data. Data that was set aside earlier is kept. */
int datadir_set_aside(const char *data);
bool datadir_has_aside(const char *data);
/* Durably replaces log and store by the *.damaged directories, and DATA/node by node.damaged if
 * that exists. */
int datadir_put_back(const char *data);
/* Durably notes that the cluster has all changes of the data that was set aside, by giving the
 * present DATA/node the second name node.damaged. */
int datadir_mark_replaceable(const char *data);
/* Durably notes in store.damaged that the partner of a pair has continued without this data. */
int datadir_mark_overruled(const char *data);
/* Returns the N of a store.kept.N with such data, or 0 if there is none. */
unsigned datadir_find_overruled(const char *data);
/* Writes the first name store.kept.N that is unused. */
void datadir_unused_kept(const char *data, char name[DATADIR_KEPT_BYTES]);
/* Removes the data that was set aside. */
void datadir_drop_aside(const char *data);
/* Durably moves the data that was set aside, if there is any, to a new store.kept.N. That is a data
 * directory with its own node file, and only the operator removes it. After a crash, the next call
 * completes the move. */
int datadir_keep_aside(const char *data);

/* Announces a recovery until datadir_end_recovery. A daemon whose cluster can have no quorum then
 * releases DATA, and waits. Returns a descriptor, or a negative errno. */
int datadir_announce_recovery(const char *data);
void datadir_end_recovery(const char *data, int fd);
bool datadir_recovery_is_announced(const char *data);
/* Replaces DATA/node by that of DATA/recovery. This rename is the commit point of the recovery,
 * after which datadir_settle moves the log and the store. After an error, the node has its old
 * data. */
int datadir_commit_recovery(const char *data);
/* Completes the renames that a crash has interrupted. Removes store.old, store.empty, and a
 * recovery that was not committed. Call it at startup. */
int datadir_settle(const char *data);

#endif
