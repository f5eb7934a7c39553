/*
 * setup.h: the steps that `init` and `join` share, and their undo. Functions that return an int
 * return an enum ctl_exit. They have printed any error, unless a signal has interrupted them.
 */
#ifndef TALLY_CMD_TALLYCTL_SETUP_SETUP_H
#define TALLY_CMD_TALLYCTL_SETUP_SETUP_H

#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/setup/service_conf.h"
#include "store/serve/join/token.h"
#include "store/node/monitor/report.h"

#define SETUP_MADE_MAX 32
#define SETUP_CLIENT_BYTES 24
/* This mount option stays in the node's configuration until `init` has finished. Its value is the
 * directory to which the mount point's old files were moved. */
#define SETUP_UNFINISHED "x-unfinished"

struct setup {
	/* The command context whose client talks to the new node, once that node runs. */
	struct ctl ctl;
	struct ctl_options options; /* The user's options, with the new node as the endpoint. */
	struct service_conf config;
	struct store_member who;
	char listen[PATH_MAX]; /* The address to bind: that of -o listen=, or who.address. */
	bool removed;          /* True once the node is known to be no member any more. */
	/* The remaining fields record what setup_undo must take back. */
	/* The directory to which the mount point's old files were moved, or an empty string. */
	char kept[PATH_MAX + 32];
	char *made[SETUP_MADE_MAX]; /* The directories that were created, in this order. */
	unsigned made_count;
	bool configured;
	bool launched; /* True once DATA may hold something of the new node. */
	bool enabled;
};

/* Catches signals, and sets config.dir. Always call setup_end afterwards. */
int setup_begin(struct setup *s, const struct ctl *ctl);
/* Closes the client, and returns `status`. Reports an interruption that has caused a failure. */
int setup_end(struct setup *s, int status);
/* Makes a path absolute, and checks that it can stand in the configuration. Refuses a path that
 * another user can redirect. */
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
/* Checks that config.mountpoint and config.instance are free for a new node. */
int setup_check_place(const struct setup *s);
/* Writes the key file and the configuration, moves the mount point's files aside, and starts the
 * daemon. Returns when the node serves reads. `own` holds the mount options for this node, and
 * `inherited` those from the cluster. The user's -o options override both. */
int setup_install(struct setup *s, struct span key, const char *own, const char *inherited);
/* Writes the name to which the mount point's files will move, or an empty string if it has none. */
int setup_name_kept(const struct setup *s, char out[PATH_MAX + 32]);
/* Moves the mount point's files aside, starts the daemon, and waits until the node can be read. */
int setup_start(struct setup *s);
/* Removes the option that marks an unfinished `init` from the node's configuration. */
int setup_finish(struct setup *s);
/* Starts a node afresh from its existing configuration, with `cluster` as the new value of
 * cluster=. Any old data is moved aside. The daemon must be stopped. setup_undo leaves the
 * configuration in place. */
int setup_reinstall(struct setup *s, const char *cluster);
/* Renames DATA to a free name beside it, which it writes into `old`. Returns 0 or -errno. */
int setup_set_data_aside(const char *data, char old[PATH_MAX + 16]);
/* Hands the running node over to systemd, if that is possible and wanted. */
int setup_enable(struct setup *s);
/* Starts the node of an existing configuration unless it runs, and waits until it can be read. If
 * the node was removed, fails without a message, and sets s->removed. */
int setup_resume(struct setup *s);
/* Works like setup_resume, but only connects to the node, and does not wait for a read. */
int setup_wake(struct setup *s);
/* Stops the new node, and takes back all that setup_install and setup_enable have done. */
void setup_undo(struct setup *s);

/* Reads the table of members from the node. Prints nothing, and returns false on failure. */
bool setup_overview(struct ctl *ctl, struct overview *out);
/* Returns true if this health text of a node says that the node was removed from the cluster. */
bool setup_health_removed(const char *health);
/* Prints a line for the user. With --json, the line goes to stderr. */
void setup_say(const struct ctl *ctl, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Tells the user about the new node. `what` is a verb phrase, such as "has joined". */
void setup_describe(const struct setup *s, const char *what);
/* Tells the user whether a service runs the node. */
void setup_describe_service(const struct setup *s);
/* Tells the user where the mount point's old files are, and how the cluster's files differ. */
void setup_report_kept_files(struct setup *s);
/* If the cluster has exactly two voters, tells the user that it needs a third to survive a
 * failure. */
void setup_advise(const struct ctl *ctl, unsigned voters);
/* Runs `tallyctl join` for a mirror's token, between setup_begin and setup_end. */
int setup_join_mirror(struct setup *s, const struct token *token);
/* Asks the node for a token, and prints the command that joins with it. */
int setup_print_token(struct ctl *ctl, uint64_t ttl_s);

#endif
