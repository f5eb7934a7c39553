/* command_options.h: the options that belong to one command, or to a family of commands.
 *
 * A field has the name of its option, and cli/commands.c has its help text. It is zero or NULL if
 * the option was not given, unless a comment says otherwise. Texts point into argv. An array holds
 * the values of a repeated option, and ends with NULL. */
#ifndef TALLY_CMD_TALLYCTL_COMMAND_OPTIONS_H
#define TALLY_CMD_TALLYCTL_COMMAND_OPTIONS_H

#include "base/clock.h"
#include "base/codec.h"
#include "cmd/tallyctl/override.h"

#define CTL_EXCLUDES_MAX 64
#define CTL_RELOADS_MAX 32
#define CTL_RECIPES_MAX 32
#define CTL_ONLY_MAX 128
#define CTL_MOUNT_OPTIONS_BYTES 2048
#define CTL_SETTLE_DEFAULT_NS NS_PER_S

/* `init` and `join`. */
struct ctl_setup_options {
	const char *name;    /* The name of the new node. */
	const char *address; /* Its HOST[:PORT], as it was typed. */
	const char *data;    /* Its data directory. */
	const char *config;  /* The directory for its key and configuration. */
	char mount_options[CTL_MOUNT_OPTIONS_BYTES]; /* All -o options, joined by commas. */
	bool foreground;                             /* Become the daemon. */
	const char *from;                            /* init: the backup to restore. */
	const char *keep_key; /* init: the key file of the restored cluster. */
	const char *replace;  /* join: the failed member to replace. */
	const char *like;     /* join: the member whose copies to adopt. */
	bool witness;         /* join: vote, but do not mount. */
};

/* `token`. Its --only is in struct ctl_mirror_options. */
struct ctl_token_options {
	bool once;
	uint64_t ttl_s;
	const char *mirror; /* The label of the mirrors that may join, or NULL for members. */
};

/* `adopt`. Most of these become the options of the copy (copy/options.h). */
struct ctl_adopt_options {
	const char *name; /* The name of the copy in the mount. */
	const char *recipes[CTL_RECIPES_MAX + 1];
	const char *test;
	char **command; /* The words after "--". */
	const char *reloads[CTL_RELOADS_MAX + 1];
	const char *restarts[CTL_RELOADS_MAX + 1];
	const char *verify;
	const char *edits;
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* Patterns of names that are not shared. */
	bool private;
	bool rolling;
	int64_t max_time_ns;
	bool local; /* The options are for this machine only. */
	bool all;   /* The options are for all machines. */
};

/* `pull`. At most one of these may be set. */
struct ctl_pull_options {
	bool force;  /* Discard local edits. */
	bool follow; /* Keep the copy in sync until interrupted. */
	bool repair; /* Only roll back an install that a crash has interrupted. */
};

/* The commands that commit a change and wait for it: `publish`, `edit`, `undo` and `rollback`. */
struct ctl_commit_options {
	bool wait;    /* Also fail if a machine is down, or a copy is not running. */
	bool no_wait; /* Return at the commit. TALLYCTL_NO_WAIT sets this too. */
	struct span message;
};

/* `publish`, in addition to struct ctl_commit_options. */
struct ctl_publish_options {
	char *to;                 /* The shared path to replace, or NULL to publish a copy. */
	struct override override; /* All --chown and --chmod options. */
	/* Patterns of names that are neither sent nor deleted. */
	const char *excludes[CTL_EXCLUDES_MAX + 1];
	uint32_t confirm_s;
	bool force; /* Local edits win a conflict. */
};

/* `edit`, in addition to struct ctl_commit_options. Each names a change to merge. */
struct ctl_edit_options {
	bool merge;         /* The unpublished edit of the local file. */
	const char *undo;   /* The opposite of this revision, or NULL. */
	const char *resume; /* The private file of an earlier edit, or NULL. */
};

/* `on-change`. */
struct ctl_on_change_options {
	bool initial;
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* Patterns of names that start no run. */
	int64_t settle_ns;                          /* The default is CTL_SETTLE_DEFAULT_NS. */
	const char *test;
	const char *verify;
	bool rolling;
	int64_t max_time_ns;
	uint64_t ttl_s; /* How long a rollout waits for a dead machine. */
};

/* `log`. */
struct ctl_log_options {
	bool patch;
	bool all;    /* List every revision instead of every save. */
	bool follow; /* Keep printing new changes. */
	const char *since;
	const char *until;
	uint64_t limit; /* The value of --limit or -n. 0 means no limit. */
	bool no_lines;  /* True after -n 0. */
	const char *user;
	const char *node;
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* Patterns of names to hide. */
	const char *grep;                           /* A text in the message. */
	const char *search;                         /* A text that was added or removed (-S). */
};

/* `diff`. */
struct ctl_diff_options {
	bool keys_only; /* Leave out the changed lines. */
};

/* `status`. Each selects another display, so at most one may be set. */
struct ctl_status_options {
	bool watch;
	bool health;
	bool hash;
	bool raw;
};

/* `member`. */
struct ctl_member_options {
	bool learner; /* member add: the member does not vote until it is promoted. */
	bool force;   /* member down: the user says that the other has not continued alone. */
};

/* `mirror`. */
struct ctl_mirror_options {
	/* mirror key, and token --mirror: the paths that the mirrors may read, as typed. */
	const char *only[CTL_ONLY_MAX + 1];
	bool missing; /* mirror forget: all mirrors that are silent or missing. */
};

/* `snapshot restore`, for a snapshot of etcd. */
struct ctl_snapshot_options {
	const char *etcd_root;
	const char *quota;
};

/* `recover`. */
struct ctl_recover_options {
	const char *address; /* This machine's new HOST[:PORT], as it was typed. */
	uint64_t before;     /* The index of the first log entry to discard. */
	bool force;          /* Recover even if the other member of a pair had the only vote. */
};

/* The commands that take a KEY: `get`, `watch` and `del`. */
struct ctl_key_options {
	bool prefix;     /* KEY stands for all keys that start with it. */
	const char *rev; /* get, watch: a revision or a time. The default is "0". */
	uint64_t limit;  /* get: the most keys to print. */
	bool keys_only;  /* get: leave out the contents. */
	bool count_only; /* get: print only the number of keys. */
	bool recursive;  /* del: also delete everything below KEY. */
};

#endif
