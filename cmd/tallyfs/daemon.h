/* daemon.h: the state of the running daemon, which main.c shares with ext/. */
#ifndef TALLY_CMD_TALLYFS_DAEMON_H
#define TALLY_CMD_TALLYFS_DAEMON_H

#include "cmd/tallyfs/abort_helper.h"
#include "cmd/tallyfs/daemonize.h"
#include "cmd/tallyfs/notify.h"
#include "cmd/tallyfs/options.h"
#include "cmd/tallyfs/rekey.h"
#include "fs/fs.h"
#include "store/endpoint/endpoint.h"

#include <signal.h>

struct daemon {
	struct options options;
	char mountpoint[PATH_MAX]; /* The absolute path of the mount point. */
	char data[PATH_MAX];       /* The absolute path of the data directory. */
	/* The absolute path of the secret file, or an empty string for none. */
	char secret_file[PATH_MAX];
	char mount_words[OPTIONS_WORDS_MAX];
	struct secret *secret; /* The cluster's key, or NULL on a mirror and without a file. */
	struct rekey rekey;
	char own_address[STORE_ADDRESS_MAX]; /* Its host is that of options such as etcd=:PORT. */
	bool ignores_hangup; /* True if ext/ reloads files, so SIGHUP must not stop the daemon. */
	struct daemonize background;
	struct abort_helper abort_helper;
	struct store *store;
	struct endpoint *endpoint;
	struct fs *fs;
	/* The device number of the mount. It is 0 without a mount, or if it is unknown. */
	dev_t device;
	struct readiness readiness;
	struct notify notify;
	struct fs *_Atomic measured_fs; /* The same as `fs`, for the threads that serve /metrics. */
	/* True if the store has found that this node's disk or machine was rolled back to an
	 * earlier state. The daemon must then close the store and open it again. */
	atomic_bool rolled_back;
	/* True if the daemon has restarted in this process, and its old, disconnected mount still
	 * covers the mount point. */
	bool dead_mount;
	/* True if a keeper held the mount at the start. Nothing may then touch the mount point. */
	bool kept;
	sigset_t stop_signals;
	_Atomic int64_t names_cached_until_ns; /* See struct fs_config. */
	int64_t mount_began_ns; /* When fs_mount began, or 0 once the delay was reported. */
	/* A descriptor of the mount point directory that the mount hides, or -1. */
	int hidden_dir_fd;
	struct error why;
};

#endif
