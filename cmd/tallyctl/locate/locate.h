/*
 * locate.h: finds the node that a command asks, and the key that its path argument names. See
 * "Finding the node, and paths" in docs/tallyctl.md. A function that returns an int
 * returns an enum ctl_exit, and has printed any error.
 */
#ifndef TALLY_CMD_TALLYCTL_LOCATE_LOCATE_H
#define TALLY_CMD_TALLYCTL_LOCATE_LOCATE_H

#include "cmd/tallyctl/command.h"
#include "store/command/paths.h"

#include <limits.h>

struct ctl_location {
	/* The endpoints to connect to. Each mount point that the user gave is replaced by its
	 * node's data directory. */
	char endpoints[2 * PATH_MAX];
	/* The mount point of the node that tallyctl has found by itself, or an empty string. */
	char mountpoint[PATH_MAX];
	/* The path argument for messages: absolute if its mount is known, and otherwise its key. */
	char whole_path[2 * PATH_MAX];
	struct mirror_paths only; /* The keys that the options --only name. */
	/* The key of the working directory with a slash behind it. It is empty at the top of the
 * cluster, and outside a mount. */
	char directory[2 * PATH_MAX];
	bool unresolved;          /* True if the links in a mount could not be read. */
	char copy_path[PATH_MAX]; /* The path argument if it is in a copy, or an empty string. */
	const char *typed; /* The path argument as the user wrote it, or NULL if there is none. */
	/* The revision that a path argument such as app@-1 names, or 0 (history/version_arg.h). */
	uint64_t revision;
	/* The remaining fields are private to locate.c, version_arg.c and copy_locate_variant. */
	char **slot; /* The element of the command's arguments that holds the path, or NULL. */
	/* True if a command that writes got a path such as shared/app, which is a valid key too. */
	bool ambiguous;
	char argument[2 * PATH_MAX];
	uint64_t cluster_id; /* The cluster that the endpoints must belong to, or 0 for any. */
	bool copied_file;    /* True if the path argument lies in a copy, and is no directory. */
	bool also_local;     /* True if the path argument is a key that looks like a local path. */
};

/* The shared file that a path in a local copy stands for. */
struct copied_path {
	char key[2 * PATH_MAX - 2];
	char shared[2 * PATH_MAX]; /* The path for messages. */
	char endpoints[2 * PATH_MAX];
	char local[PATH_MAX]; /* The path itself, absolute and without links. */
	bool directory;
};

/* How a command treats its path argument. */
struct ctl_path_rules {
	enum ctl_path_mark mark;
	int arguments_max; /* The largest number of arguments that the command takes. */
	bool only_reads;   /* If true, a mount that does not answer is no error. */
	/* Fills *out and returns true if a path lies in a copy. It may be NULL with MARK_NONE. */
	bool (*find_copy)(const char *path, struct copied_path *out);
};

/* Finds the node to ask, and fills *out. In `o`, it replaces the path argument with its key, and
 * the endpoints with those to use. Both then point into *out. The key of a PATH argument must still
 * be passed to ctl_tree_path. */
int ctl_locate(struct ctl_options *o, const struct ctl_path_rules *rules, struct ctl_location *out);
/* Refuses a path that does not belong to the cluster which `ctl` has connected to. Also refuses a
 * PATH to write to that could be meant as a key. */
int ctl_location_check(struct ctl *ctl);
/* Asks the cluster whether a valid key exists now. */
int ctl_key_exists(struct ctl *ctl, struct span key, bool *exists);

#endif
