/* options.h: the parsed and checked command line of the daemon. An error names the unknown or
 * malformed option. docs/options.md lists the options. */
#ifndef TALLY_CMD_TALLYFS_OPTIONS_H
#define TALLY_CMD_TALLYFS_OPTIONS_H

#include "base/error.h"
#include "cmd/lib/option_list.h"
#include "cmd/tallyfs/inherited.h"
#include "fs/fs.h"

#include <limits.h>

#define OPTIONS_TEXT_MAX 1024
#define OPTIONS_CONTEXTS 4
#define OPTIONS_CONTEXT_MAX 512

#define ETCD_PORT 2379 /* The default port of etcd=. */

/* Each field is the value of an option, or empty if it was not given. */
struct etcd_options {
	char address[STORE_ADDRESS_MAX];
	char root[PATH_MAX];
	char tls[PATH_MAX];
	char client_certs[sizeof("required")];
};

struct options {
	bool foreground;
	bool check;      /* True with --check, which only checks the options. */
	pid_t setup_pid; /* The child process that completes a set-up (setup_child.h), or 0. */
	bool debug;
	bool help;
	bool version;
	bool nomount;
	/* True for `mount -o remount`. Only ro, rw and the generic mount options then take
	 * effect. */
	bool remount;
	/* True if user_id= or group_id= was given. Only a remount may repeat them. */
	bool mount_owner_given;
	bool auto_unmount;
	bool read_only;
	/* True if all users may access the mount (allow_other). The default is true if root mounts,
	 * and false otherwise. */
	bool allow_other;
	bool allow_suid;
	bool allow_dev;
	/* True if rw or ro was given, which indicates that mount(8) has started the daemon. */
	bool by_mount;
	/* True if the option suid was given but is ignored, because mount.fuse3 may have added
	 * it. */
	bool ignored_suid;
	/* True if the option dev was given but is ignored, because mount.fuse3 may have added
	 * it. */
	bool ignored_dev;
	bool acl;
	bool consistency_given;
	uint32_t max_threads;
	uint32_t lock_ttl_s;
	/* An open file is written back after this time without a write. 0 disables this. */
	int64_t writeback_idle_ns;
	int64_t keep_mount_ns;
	uint32_t max_read; /* The size limit for a FUSE read request, or 0 for no limit. */
	char rev_mark;
	enum fs_history history;
	char app_group[256]; /* A group's name, or empty if the option has a number. */
	uint32_t app_gid;    /* That number, or the ID of a group other than the default, or 0. */
	bool inotify;
	char data[PATH_MAX];
	char mountpoint[PATH_MAX]; /* The mount point. It is empty with the option nomount. */
	/* The source name in the mount table. If it is empty, the path of DATA is used. */
	char fsname[PATH_MAX];
	/* The generic mount options for the kernel, such as noexec, separated by commas. */
	char mount_words[OPTIONS_TEXT_MAX];
	/* The values of context=, fscontext=, defcontext= and rootcontext=, or empty strings. */
	char contexts[OPTIONS_CONTEXTS][OPTIONS_CONTEXT_MAX];
	char name[STORE_NAME_MAX];
	/* The address for peer connections. If it is empty, the address in cluster= is used. */
	char listen[128];
	char client[128];  /* The TCP address for clients, or an empty string for none. */
	char metrics[128]; /* The address of the HTTP server, or an empty string for none. */
	/* The path of the file with the cluster's secret key, or an empty string for none. */
	char secret[PATH_MAX];
	struct etcd_options etcd;
	char typed[NODE_OPTIONS_BYTES]; /* The options of all -o, with the last value of each. */
	/* The mount options that a machine inherits if it joins the cluster through this node. */
	struct inherited inherited;
	/* The configuration of the store, without its fields `data` and `secret`. Its strings point
	 * into this struct options, so the strings of a copy still point into the original. */
	struct store_config store;
};

/* Parses the command line. On an error, returns -EINVAL and writes one line into `why`. With -h or
 * -V, the paths and the combination of options are not checked. The function uses getopt, so it may
 * reorder argv and is not thread-safe. */
int options_read(int argc, char **argv, struct options *out, struct error *why);
/* Like options_read, for this process's own arguments. If they start a member without secret=, it
 * gets its user's key file, which may have to be created (default_key.h). */
int options_parse(int argc, char **argv, struct options *out, struct error *why);
/* Compares the command line of a remount, which options_read has accepted, with the options of the
 * running daemon. Returns -EINVAL if it changes an option that needs a new mount. `why` then names
 * this option. */
int options_check_remount(int argc, char **argv, const struct options *running, struct error *why);

#define OPTIONS_WORDS_MAX                                                                          \
	(OPTIONS_TEXT_MAX + 16 + OPTIONS_CONTEXTS * (2 * OPTIONS_CONTEXT_MAX + 16))

/* Writes the mount options for the kernel into `out`, separated by commas. They contain nosuid and
 * nodev, unless allow_suid and allow_dev are set. An explicit nosuid or nodev always stays. The
 * SELinux contexts come last, escaped for libfuse. */
void options_mount_words(const struct options *o, char out[OPTIONS_WORDS_MAX]);
/* Returns whether the kernel gets the option `sync`. */
bool options_are_synchronous(const struct options *o);
/* Logs the options that are ignored, and the numbers that may not mean what their author thinks. */
void options_warn(const struct options *o);

#endif
