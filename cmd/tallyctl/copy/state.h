/*
 * state.h: what a machine remembers of its copies, below $TALLYCTL_STATE or /var/lib/tallyctl.
 *
 * A function that returns an int returns an enum ctl_exit, and has printed any error.
 */
#ifndef TALLY_CMD_TALLYCTL_COPY_STATE_H
#define TALLY_CMD_TALLYCTL_COPY_STATE_H

#include "cmd/tallyctl/copy/files.h"
#include "cmd/tallyctl/ctl.h"

#include <limits.h>

/* The recorded options. All pointers are borrowed, so a caller may assign its own. */
struct copy_options {
	const char *key;       /* The key of SHARED. It is empty for the root. */
	const char *shared;    /* SHARED for messages: an absolute path, if the mount is known. */
	const char *endpoints; /* The node, usually as its data directory. */
	const char *test;      /* NULL without --test. */
	const char *verify;    /* NULL without --verify. */
	char *const *command;  /* NULL, or at least one word and then NULL. */
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* The array ends with NULL. */
	struct override owner;                      /* The value of --chown. */
	bool rolling;
	int64_t settle_ns;
	int64_t max_time_ns;
	uint64_t ttl_s;
};

struct copy {
	char local[PATH_MAX];     /* LOCAL, as copy_resolve returns it. */
	char directory[PATH_MAX]; /* The state directory of this copy. */
	bool recorded;            /* False for a new copy, until copy_save. */
	struct copy_options options;
	/* Identifies the cluster, node name and key that `base` came from. It is 0 at first. */
	uint64_t origin;
	struct copy_files good; /* The shared files that have last passed all commands here. */
	struct copy_files base; /* `good`, with what this machine has published since. */
	/* The remaining fields are private to this folder. */
	uint64_t installs; /* The number of finished installs. It tells if a journal is stale. */
	int fd;            /* The locked state directory, or -1. */
	unsigned contents_written;
	struct writer loaded; /* The state file, into which loaded options point. */
	struct writer saved;
	char **words;
};

/* Makes a path absolute, and resolves all but its last name. It follows no link that another user
 * could have made. Prints nothing, and returns 0 or a negative errno. */
int copy_resolve(const char *path, char out[PATH_MAX]);

/* Locks and loads the state of `local`, or begins a new one. It refuses a new copy that overlaps
 * another copy or a tallyfs mount. Always call copy_close. Call copy_recover (pass.h) next. */
int copy_open(const char *local, struct copy *out);
/* Makes options, origin, `good` and `base` durable. Writes nothing if they are unchanged. */
int copy_save(struct copy *c);
/* Records that `files` have failed their verification. After an error, they are only tried
 * again. */
void copy_reject(const struct copy *c, const struct copy_files *files, const char *message);
/* Returns true and the message if copy_reject got these files, with this state and these
 * options. */
bool copy_is_rejected(const struct copy *c, const struct copy_files *files, char *message,
		      size_t size);
/* Unlocks and frees. A copy that was never saved leaves nothing behind. */
void copy_close(struct copy *c);
/* Removes the state of an open copy. LOCAL stays, and so do the edits that --force has replaced. */
int copy_end(struct copy *c);

/* Loads all copies that the caller may read, without their locks. Returns their number. */
size_t copy_list(struct copy **out);
void copy_list_free(struct copy *copies, size_t count);
/* Loads the copy that has `path` at or below its LOCAL, without the lock. `name` gets the rest of
 * the path, as in struct copy_file. After true, call copy_close. */
bool copy_find(const char *path, struct copy *out, char name[PATH_MAX]);

/* Returns the options of the command line. `key` and `command` are borrowed. */
struct copy_options copy_options_given(const struct ctl *ctl, const char *key,
				       char *const *command);

/* These two read and atomically replace a file of the state directory. The file has a checksum.
 * They print nothing, and return 0 or a negative errno. */
int copy_record_read(const struct copy *c, const char *name, struct writer *out);
int copy_record_write(const struct copy *c, const char *name, struct writer *bytes);

#endif
