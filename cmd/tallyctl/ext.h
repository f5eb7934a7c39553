/* ext.h: all calls from tallyctl into ext/. Unless its comment says otherwise, a function that
 * returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_EXT_H
#define TALLY_CMD_TALLYCTL_EXT_H

#include "cmd/tallyctl/command.h"

struct copied_path;
struct ctl_location;
struct overview_member;

struct ext_command {
	const struct ctl_command *command;
	const char *before; /* The core's command that it precedes in `tallyctl help all`. */
};
/* Returns the features' commands. A row without a command ends them. */
const struct ext_command *ext_commands(void);

/* --- Copies: the local files that `adopt` keeps in sync --- */

/* If `path` is in a usable copy, fills `out` with its key and node, and returns true. */
bool copy_locate(const char *path, struct copied_path *out);
/* Appends ##NODE to the key if the path argument names a copy of this node's variant. Returns an
 * enum ctl_exit, and has printed any error. */
int copy_locate_variant(struct ctl *ctl, struct ctl_location *l);
/* Refuses `undo` or `rollback` of a local path that has unpublished edits, because the user then
 * probably means those. Returns an enum ctl_exit. */
int copy_refuse_if_edited(const struct ctl *ctl);
/* The `begin` of `diff`, which shows local edits if the arguments ask for them. */
int copy_diff_begin(struct ctl *ctl);
/* Runs `tallyctl diff PATH` for a local path. Only a copy that has had no good pass needs a node.
 * For that, it returns CTL_CONTINUE if `ctl` has no client. Otherwise returns an exit status. */
int copy_diff(struct ctl *ctl, const char *path);
/* The `begin` and the `run` of `publish` without --to. */
int copy_publish_begin(struct ctl *ctl);
int copy_publish(struct ctl *ctl);
/* Refuses `publish DIRECTORY --to PATH` if that would replace the source of DIRECTORY's copy. */
int copy_refuse_whole_publish(const char *directory, struct span path);
/* Prints the help for the topic "recipes" or "recipes/NAME". Returns false for any other. */
bool recipes_print_help(const char *topic);
/* Offers the completion `other`, and the name of each recipe after `prefix`. */
void recipes_offer(const char *typed, const char *prefix, const char *other);

/* --- Followers: the copies and mirrors of all machines --- */

/* What a publish has done. */
struct awaited_change {
	int endpoint;
	struct span path;
	uint64_t revision;
	bool changed;         /* If false, `revision` is not the work of this publish. */
	int64_t committed_ns; /* If it is true, the monotonic time at which --confirm began. */
};

/* Waits until each running copy and `on-change` that covers a changed name has handled it, and each
 * mirror that is not silent has it. With --no-wait, it only prints the revision.
 *
 * Names the machines that lack the change on stderr, and prints the outcome, or adds it to the JSON
 * object `result`. Returns CTL_INCOMPLETE if one of them rejects the change or takes too long, and
 * with --wait also if it is down or stopped. Otherwise returns CTL_DONE. */
int wait_for_change(struct ctl *ctl, const struct awaited_change *p, json_t *result);

#define LAGGARD_IS_OFF "is off or unreachable: it erases its data when it returns"
/* Takes the machines that keep erased versions for now. `kind` is "member" or "mirror". */
struct laggards {
	void (*add)(json_t *names, const char *kind, const char *name, const char *why);
	json_t *names;
	bool has_members; /* True if the members that are off have been added. */
};
/* Finds the followers that will not erase `path` now. It warns if some may be missing. */
void followers_find_laggards(struct ctl *ctl, struct span path, const struct laggards *out);

/* Gives the members' copies a moment to report, and updates *v. */
void followers_refresh(struct ctl *ctl, int endpoint, struct overview *v);
/* Returns true if a copy on this member has reported a problem. */
bool followers_have_problem(const struct overview_member *m);

/* What `status` shows of the followers. */
struct followers {
	char problem[256];     /* The verdict if one of them serves wrong files, or empty. */
	size_t copies_in_sync; /* The number of paths that are in sync on all machines. */
	bool of_mirror;        /* True if the node that was asked is a mirror. */
	/* Reads the history without a quorum, or is NULL if the node has not caught up. */
	struct ctl *history;
	struct ctl serial;
	struct inventory *inventory;
};
/* The parts of the text of `status`, in order. */
enum followers_part { FOLLOWERS_COPIES, FOLLOWERS_MIRRORS };

/* Asks the node of `call`, whose members are `v`. After a failure, *out has no followers. */
void followers_fetch(struct ctl *ctl, struct client_call *call, const struct overview *v,
		     struct followers *out);
void followers_print(const struct followers *f, enum followers_part part);
/* Adds the followers to the JSON `object` of `status`, whose "members" are those of `v`. */
void followers_add_json(const struct followers *f, const struct overview *v, json_t *object);
/* Prints the rest of `status` if the node is a mirror. With --json, adds to `object` instead. */
int followers_print_mirror(struct ctl *ctl, struct client_call *call, const struct followers *f,
			   json_t *object);
void followers_done(struct followers *f);

/* --- Snapshots of etcd --- */

/* The options of `snapshot restore`. Each is NULL if it was not given. */
struct etcd_restore_options {
	const char *etcd_root;
	const char *quota;
};

/* Returns true if the regular file `path` is a snapshot of etcd. */
bool etcd_snapshot_detect(const char *path);
int etcd_snapshot_status(const struct ctl *ctl, const char *path);
/* Runs `tallyctl snapshot restore`. It also reports an interruption. */
int etcd_snapshot_restore(const struct ctl *ctl, const char *path, const char *data,
			  const struct etcd_restore_options *o);

#endif
