/* publish.h: changes many files in one revision. */
#ifndef TALLY_CMD_TALLYCTL_TREE_PUBLISH_H
#define TALLY_CMD_TALLYCTL_TREE_PUBLISH_H

#include "cmd/tallyctl/tree/listing.h"
#include "store/tables/draft.h"

/* The result of a commit. */
struct published {
	struct span path; /* The key that was replaced. It is borrowed from the request. */
	int endpoint;     /* The index of the endpoint that has answered. */
	uint64_t revision;
	struct draft_outcome outcome;
	int64_t sent_ns; /* When the commit was answered, on the monotonic clock. */
};

/* Runs `tallyctl publish DIR --to PATH`: makes `path` equal to DIR. Returns an exit status. */
int publish_directory(struct ctl *ctl, struct span path);

/* Copies the scanned local directory `local` to the cluster as one revision. `shared` is the
 * cluster's listing of the target path. Both are borrowed. Unless the target is the root, it must
 * be missing or an empty directory at the commit. Prints no result. Returns CTL_DONE, or prints the
 * error and returns an exit status. */
int publish_listing(struct ctl *ctl, const struct listing *local, const struct listing *shared);

/* A change of some files in a tree. All pointers are borrowed. */
struct publish_update {
	struct span path;
	const struct listing *shared;
	const struct listing *wanted;
	uint64_t lease; /* A new, random ID for the draft's lease. */
	/* Appends the content of a key in `wanted` that differs from `shared` to `out`. Returns an
	 * exit status, and has printed any error. */
	int (*read)(void *ctx, struct span key, struct writer *out);
	void *ctx;
};
/* The `read` of an update of one file, whose content is in the struct writer `ctx`. */
int publish_read_writer(void *ctx, struct span key, struct writer *out);
/* Replaces `shared` by `wanted`, prints any error, and returns an exit status. If the tree has
 * changed since its listing, it sets *stale instead, and changes and prints nothing. */
int publish_if_unchanged(struct ctl *ctl, const struct publish_update *update,
			 struct published *out, bool *stale);
/* Makes sure that an unfinished publish_if_unchanged with this lease has either committed, or never
 * will. `confirms` is true if it had --confirm. The timer of such a commit keeps running. Prints
 * any error, and returns an exit status. */
int publish_cancel(struct ctl *ctl, uint64_t lease, bool confirms);
/* Returns true once this process has changed files, after which it must not exit with status 1. */
bool publish_has_committed(void);
/* Prints the command that keeps a change with --confirm. It must come before any wait. */
void publish_print_deadline(const struct ctl *ctl, const struct published *p);
/* Waits for the other machines unless --no-wait was given, and prints where the revision is in
 * effect, or adds that to the JSON object `result` if it is not NULL. Returns an exit status. */
int publish_wait(struct ctl *ctl, const struct published *p, json_t *result);
/* Prints the result of a commit under the name `shown`, calls publish_wait, and returns its status.
 * `files` is a borrowed JSON array of the changes, or NULL to read them from the history. A dry run
 * prints only JSON. */
int publish_report(struct ctl *ctl, const struct published *p, const char *shown, json_t *files);
/* Does that for --json. It takes over `files`, and `own` with the command's additional fields. */
int publish_print_json(struct ctl *ctl, const struct published *p, json_t *files, json_t *own);

/* The message of an undo without -m, as a format for the revision that it reverts. */
#define PUBLISH_UNDO_MESSAGE "undo of revision %" PRIu64
/* Restores each of the listed paths to an earlier state, all in one revision, for `tallyctl undo`.
 * Prints no result. Returns CTL_DONE, or prints the error and returns an exit status. */
int publish_names(struct ctl *ctl, const struct draft_name *names, uint32_t count, uint64_t undone,
		  struct published *out);
/* Makes `path` what it was at `revision`. On a terminal, it asks before it deletes anything. Prints
 * the result or the error, and returns an exit status. */
int publish_revision(struct ctl *ctl, struct span path, uint64_t revision);
/* Parses a target path as ctl_tree_path does. It rejects a "." from outside a mount, which would
 * name the root: the user would not expect to replace all files. */
int publish_path(const char *text, struct span *out);

#endif
