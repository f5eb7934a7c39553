/* setup.h: the steps that `init` and `join` share, and their undo. Functions that return an int
 * return an enum ctl_exit. They have printed any error, unless a signal has interrupted them. */
#ifndef TALLY_EXT_SETUP_CTL_SETUP_H
#define TALLY_EXT_SETUP_CTL_SETUP_H

#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/service/service_conf.h"
#include "ext/setup/ctl/options.h"
#include "ext/setup/join/token.h"
#include "store/health/report.h"

#define SETUP_DATA_DEFAULT "/var/lib/tallyfs"
#define SETUP_MADE_MAX 32
#define SETUP_CLIENT_BYTES 24
/* This mount option stays in the node's configuration until `init` has finished. Its value is the
 * directory to which the mount point's old files were moved. */
#define SETUP_UNFINISHED "x-unfinished"

enum setup_role { SETUP_MEMBER, SETUP_MIRROR };

struct setup {
	/* The command context whose client talks to the new node, once that node runs. */
	struct ctl ctl;
	struct ctl_options options; /* The user's options, with the new node as the endpoint. */
	struct ctl_setup_options *given; /* Short for &setup_options. */
	struct service_conf config;
	struct store_member who;
	char listen[PATH_MAX]; /* The address to bind: that of -o listen=, or who.address. */
	bool removed;          /* True once the node is known to be no member any more. */
	bool changed;          /* True if this command has changed the machine or the cluster. */
	bool restarted; /* True if this command has started a node that was set up, but stopped. */
	/* True in the child process that continues after the command has become the daemon. */
	bool is_child;
	bool unsaved;   /* True if `config` is to be written once the daemon has started with it. */
	bool moves;     /* True until the cluster knows this node's new address. */
	bool announced; /* True if the running node has told the cluster that address. */
	bool in_outage; /* True if options were given to a running voter that has no quorum. */
	/* The remaining fields record what setup_undo must revert. */
	/* The directory to which the mount point's old files were moved, or an empty string. */
	char kept[PATH_MAX + 32];
	char *made[SETUP_MADE_MAX]; /* The directories that were created, in this order. */
	unsigned made_count;
	bool configured;
	bool guarded;  /* True if this command has made the mount point immutable. */
	bool launched; /* True once DATA may hold something of the new node. */
	bool enabled;
};

/* Catches signals, reads the environment, and sets config.dir. Always call setup_end afterwards. */
int setup_begin(struct setup *s, const struct ctl *ctl);
/* Frees `s`, and returns `status`. After success, records --config in DATA for later commands. */
int setup_end(struct setup *s, int status);
/* Makes a path absolute, and checks that it can be written to the configuration. Refuses a path
 * that another user can redirect. */
int setup_path(const struct setup *s, const char *path, char out[PATH_MAX]);
/* Chooses name, address and DATA of a new node. `member` is HOST:PORT of a member, or NULL. */
int setup_choose(struct setup *s, const char *member);
/* Chooses the name and address of a new node, but not its data directory. `member` is HOST:PORT of
 * an existing member, or NULL. */
int setup_choose_member(struct setup *s, const char *member);
/* Chooses the name and DATA of a new mirror. */
int setup_choose_mirror(struct setup *s);
/* Writes the option ",client=:PORT" with a free port for a new member, so that mirrors can follow
 * it. Writes an empty string if the user has given client=, or if no port is free. */
void setup_choose_client(const struct setup *s, char out[SETUP_CLIENT_BYTES]);
/* Returns 1 if a directory has more than lost+found, 0 if not or if it is missing, or -errno. */
int setup_dir_has_files(const char *path);
/* Checks the user's -o options, for a mirror or for a member. */
int setup_check_options(const struct setup *s, enum setup_role role);
/* Chooses this node's address (s->who.address) and the address on which it listens (s->listen). */
int setup_choose_address(struct setup *s, const char *member);
/* Sets s->listen from listen= in the mount `options`, or else to s->who.address. */
void setup_choose_listen(struct setup *s, const char *options);
/* Returns true if an absolute path is in a mount of tallyfs. Touches no mount. */
bool setup_is_in_tallyfs(const char *path);
/* Checks that config.mountpoint and config.instance are free for a new node. Clears a dead mount
 * of tallyfs from the mount point. */
int setup_check_place(const struct setup *s);
/* Writes the key file and the configuration. `own` holds the mount options for this node, and
 * `inherited` those from the cluster. The user's -o options override both. */
int setup_install(struct setup *s, struct span secret, const char *own, const char *inherited);
/* Writes the name to which the mount point's files will move, or an empty string if it has none. */
int setup_name_kept(const struct setup *s, char out[PATH_MAX + 32]);
/* Moves the mount point's files aside, starts the daemon, and waits until the node can be read. */
int setup_start(struct setup *s);
/* Removes the option that marks an unfinished `init` from the node's configuration. */
int setup_finish(struct setup *s);
/* Prepares a fresh start from the existing configuration, with `cluster` as the new value of
 * cluster=. Any old data is moved aside. The daemon must be stopped. setup_undo leaves the
 * configuration in place. */
int setup_reinstall(struct setup *s, const char *cluster);
/* Hands the running node over to systemd, if that is possible and wanted. Then hides the mount from
 * etckeeper. */
int setup_enable(struct setup *s);
/* Starts the node of an existing configuration unless it runs, and waits until it can be read. If
 * the node was removed, fails without a message, and sets s->removed. */
int setup_resume(struct setup *s);
/* Starts the configured node unless it runs, and connects to it, without waiting for a read. */
int setup_ensure_running(struct setup *s);
/* Stops the new node, and reverts all that setup_install and the later steps have done. Does
 * nothing in the child of a daemon: the next start completes the set-up. */
void setup_undo(struct setup *s);

/* Connects to the node, and waits until it can be read. Sets s->removed like setup_resume. */
int setup_await_readable(struct setup *s);
/* Connects s->ctl to the node. */
int setup_connect(struct setup *s);
/* Returns true if the connected member serves a linearizable read. */
bool setup_member_serves(struct setup *s);
/* Replaces the node's configuration by `config`. */
int setup_save(struct setup *s);
bool setup_is_mirror(const struct setup *s);
/* Returns true if systemd can run the node, and the user has not asked for something else. */
bool setup_wants_service(const struct setup *s);

/* mount_point.c: the directory below the mount. Both functions do nothing while tallyfs is mounted
 * there, and where the file system or the process lacks the immutable attribute. */

/* Makes the mount point immutable if it is empty. */
void setup_guard_mountpoint(struct setup *s);
void setup_release_mountpoint(const char *mountpoint);

/* repeat.c: `init` or `join` on a node that is already set up. */

/* Refuses the arguments that differ from the configuration and can't be changed. `mountpoint` is
 * the user's argument, or NULL. Then merges the user's options into `config`, in memory. */
int setup_merge(struct setup *s, const char *mountpoint);
/* Merges the user's arguments into the configuration, and restarts the daemon so that new options
 * and a new address take effect. If the daemon fails with the new options, it gets the old ones
 * again. With --foreground, the options take effect when the daemon starts. */
int setup_repeat(struct setup *s, const char *mountpoint);

/* move.c: a member that gets a new address. */

/* Returns true if the node starts in a container that no longer has this IP address. */
bool setup_has_lost_address(const struct setup *s, const char *address);
/* Decides whether this member needs a new address. If so, the function stores that address in
 * s->who.address, and sets s->moves. */
int setup_choose_move(struct setup *s);
/* Asks the running node to change its address. Returns false without a message if it can't. */
bool setup_move_running(struct setup *s);
/* Writes the new address into the stopped node's DATA, after informing the cluster unless
 * s->announced. With --foreground, a cluster that does not answer is no error, and s->moves stays
 * set. */
int setup_move_stopped(struct setup *s);
/* Asks the other members to accept the new address, while the daemon runs, until they answer. */
int setup_move_late(struct setup *s);

/* foreground.c: the option --foreground. */

static inline bool setup_in_foreground(const struct setup *s)
{
	return s->options.foreground;
}

/* Makes sure that no daemon uses DATA. Stops a daemon that runs in the background. */
int setup_take_over(const struct setup *s);
/* ctl_interrupted as the callback that cancels a wait. */
bool setup_is_interrupted(void *ctx);
/* Waits up to 30 seconds until this node's host name resolves. Without --foreground, the function
 * returns immediately. */
int setup_await_name(const struct setup *s);
/* Replaces this process by the daemon. The function returns in a child process, once the daemon has
 * started. The child exits with the daemon, and stops it by exiting with CTL_REFUSED. */
int setup_become_daemon(struct setup *s);

/* environment.c: the environment variables that can replace arguments. */

/* Fills in the name, address and options that the arguments lack. */
int setup_read_environment(struct ctl_setup_options *o);
/* Parses and erases the token in `argument`, or takes that of the environment if it is NULL.
 * Returns the errors of token_parse, or -ENOENT for no token, or -EIO for a file that can't be
 * read, with one line in `why`. */
int setup_take_token(char *argument, struct token *out, struct error *why);
/* Removes the variables, so that no other program inherits them. */
void setup_clear_environment(void);

/* Tells the user about the new node. `what` is a verb phrase, such as "has joined". */
void setup_describe(const struct setup *s, const char *what);
/* Returns the words that tell whether the node was running already, or had to be started. */
const char *setup_node_state(const struct setup *s);
/* Tells the user whether a service runs the node. */
void setup_describe_service(const struct setup *s);
/* Tells the user where the mount point's old files are, and how the cluster's files differ. */
void setup_report_kept_files(struct setup *s);
/* If the cluster has exactly two voters, tells the user how it can survive a reboot or a crash.
 * `options` are this node's mount options. */
void setup_advise(const struct ctl *ctl, unsigned voters, const char *options);
/* Continues an `init` that was killed. Nothing is undone, because the mount may have been used. */
int setup_continue_init(struct setup *s);
/* Runs `tallyctl join` for a mirror, between setup_begin and setup_end. `mountpoint` may be NULL.
 * `token` may be NULL if the mirror is `configured`, which means that s->config describes it. */
int setup_join_mirror(struct setup *s, const struct token *token, const char *mountpoint,
		      bool configured);

enum token_occasion {
	TOKEN_ON_REQUEST,
	TOKEN_AFTER_INIT /* The JSON also has the field "created". */
};

/* Asks the node for a token, and prints the command that joins with it. */
int setup_print_token(struct ctl *ctl, uint64_t ttl_s, enum token_occasion occasion);

/* Works like daemon_stop_for_restart, but also unmounts a mount that keep_mount= holds open. */
int daemon_terminate(const char *data);

#endif
