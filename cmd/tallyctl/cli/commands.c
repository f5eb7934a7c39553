/* The table of each tallyctl command: its arguments, its options and its help. */
#include "cmd/tallyctl/cli/commands.h"

#include "cmd/tallyctl/cli/option_values.h"
#include "cmd/tallyctl/doctor/doctor.h"
#include "cmd/tallyctl/mirror/mirror.h"

#include <limits.h>
#include <string.h>

const struct ctl_option ctl_common_options[] = {
	{"endpoints", "E[,E...]",
	 "HOST:PORT, or a mount point or DATA directory here (default: TALLYCTL_ENDPOINTS, else "
	 "the node of PATH, of the working directory, or of this machine)",
	 .set = option_set_endpoints},
	{"secret", "FILE", "the key of the cluster, for HOST:PORT (default: TALLYCTL_SECRET)",
	 FIELD(secret)},
	{"balance", "round_robin|random|least_connections|weighted",
	 "how to choose an endpoint; a weight is HOST:PORT*WEIGHT", .set = option_set_balance},
	{"timeout", "T", "how long to wait for an answer (5s)", .set = option_set_timeout},
	{"output", "text|json", "json is for programs", .set = option_set_output},
	{"json", NULL, "the same as --output json", FIELD(json)},
	{"no-pager", NULL, "do not send long output to $PAGER or less", FIELD(no_pager)},
	{"yes", NULL, "ask no question on a terminal", FIELD(yes), .letter = 'y'},
	{"help", NULL, "after COMMAND: its arguments, options and an example", FIELD(help),
	 .letter = 'h'},
	{"version", NULL, "print the version", FIELD(version), .letter = 'V'},
	{0},
};

/* `init` and `join` share these rows. */
/* clang-format off */
#define SETUP_OPTIONS \
	{"name", "NAME", "the name of this node (the host name)", FIELD(name)}, \
	{"address", "HOST[:PORT]", \
	 "where others reach it (on the default route, port 7701)", \
	 FIELD(address)}, \
	{"data", "DIR", "where it stores the files (/var/lib/tallyfs)", FIELD(data)}, \
	{"config", "DIR", \
	 "where its key and configuration go (/etc/tallyfs)", \
	 FIELD(config)}, \
	{"options", "LIST", "mount options, as in tallyfs -h", \
	 .set = option_set_options, .letter = 'o'}, \
	{"no-service", NULL, \
	 "start the daemon itself, not a systemd service", \
	 FIELD(no_service)}, \
	{"foreground", NULL, \
	 "become the daemon, as in a container; key and configuration then go to DATA/config", \
	 FIELD(foreground)}
/* clang-format on */
#define SETUP_HELP                                                                                 \
	"Repeat the command to change options or address. TALLYCTL_NAME, TALLYCTL_ADDRESS\n"       \
	"and TALLYCTL_OPTIONS stand in for --name, --address and --options.\n"

static const struct ctl_option init_options[] = {
	{"from", "FILE",
	 "begin with the files, key and options of this backup, or with a snapshot of etcd",
	 FIELD(from)},
	SETUP_OPTIONS,
	{0},
};
static const struct ctl_command init_command = {
	.name = "init",
	.arguments = "MOUNTPOINT",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = init_options,
	.run = ctl_init,
	.heading = "Set up machines",
	.summary = "make this machine a new cluster",
	.help = "Makes a key and a configuration, starts the node, and prints the command with\n"
		"which other machines join. Files in MOUNTPOINT become the first "
		"revision.\n" SETUP_HELP,
	.example = "  tallyctl init /etc/shared\n",
};

static const struct ctl_option token_options[] = {
	{"once", NULL, "only one machine can join with it", FIELD(once)},
	{"ttl", "T", "how long the token lasts (24h)", .set = option_set_ttl},
	{"mirror", "LABEL", "the machines become mirrors, which can only read",
	 .set = option_set_mirror},
	{"only", "PATH", "the mirrors get only this file or directory; may be repeated",
	 .set = option_set_only},
	{0},
};
static const struct ctl_command token_command = {
	.name = "token",
	.arguments = " | list | revoke ID",
	.arguments_max = 2,
	.options = token_options,
	.run = ctl_token,
	.summary = "print the command with which a machine joins",
	.help = "Prints a line \"tallyctl join TOKEN\". Until the token expires, anybody who has\n"
		"it can join, and so read and change all files.\n"
		"list shows the tokens that are valid, and revoke ends one.\n",
	.example = "  tallyctl token --ttl 10m\n"
		   "  tallyctl token --mirror web --only nginx --only tls/web\n",
};

static const struct ctl_option join_options[] = {
	{"replace", "NAME", "take the place of this dead member", FIELD(replace)},
	{"witness", NULL, "vote, but mount nothing", FIELD(witness)},
	SETUP_OPTIONS,
	{0},
};
static const struct ctl_command join_command = {
	.name = "join",
	.arguments = "[TOKEN] [MOUNTPOINT]",
	.arguments_max = 2,
	.options = join_options,
	.run = ctl_join,
	.summary = "add this machine to a cluster",
	.help = "Fetches the key, starts the node, and returns when the files can be read. Mount\n"
		"point and options are those of the cluster, unless you give others. With - as\n"
		"TOKEN, reads the token from standard input, where other users can't see it.\n"
		"Without TOKEN, takes TALLYCTL_TOKEN, or reads the file TALLYCTL_TOKEN_FILE.\n"
		"A machine that has joined needs no token.\n" SETUP_HELP,
	.example = "  tallyctl join AcBxNGv3kX0aT5mVq8Zr1uYw7LhEo2sdiQAKAAABFR4x9Kfe\n",
};

static const struct ctl_command leave_command = {
	.name = "leave",
	.arguments = "",
	.run = ctl_leave,
	.summary = "take this machine out of its cluster",
	.help = "Removes this machine from the members, stops its node, and deletes its key and\n"
		"configuration. Its data directory is renamed, and stays until you delete it.\n"
		"The only member can leave too, even while it is stopped. That ends its cluster.\n",
	.example = "  tallyctl leave\n",
};

#define OWNERS_TRAVEL "owners travel by name: chown the files, and publish them"

static const struct ctl_option adopt_options[] = {
	{"name", "NAME", "the name in the mount (default: PATH without /etc/)", FIELD(name)},
	{"test", "CMD", "install a change only if this shell command accepts it", FIELD(test)},
	{"reload", "UNIT", "reload this systemd unit after a change; may be repeated",
	 .set = option_set_reload},
	{"verify", "CMD", "run this last; if it fails, the change is rolled back", FIELD(verify)},
	{"edits", "keep|publish|revert", "what happens to local edits (default: keep)",
	 FIELD(edits)},
	{"exclude", "PATTERN", "share no name that matches this; may be repeated",
	 .set = option_set_exclude},
	{"private", NULL, "also share new files that other users may not read", FIELD(private)},
	{"rolling", NULL, "one member at a time; all stop at the first failure", FIELD(rolling)},
	{"max-time", "T", "kill a command after T, and roll back (default: 5m)",
	 FIELD(max_time_ns)},
	{"no-service", NULL, "start no service, but print its command", FIELD(no_service)},
	{"force", .replacement = "use tallyctl pull PATH --force"},
	{"all", .replacement = "use --private"},
	{"chown", "USER", .replacement = OWNERS_TRAVEL},
	{"end", .replacement = "use tallyctl unadopt PATH"},
	{"repair", .replacement = "use tallyctl pull PATH --repair"},
	{"follow", .replacement = "use tallyctl pull PATH --follow"},
	{0},
};
static const struct ctl_command adopt_command = {
	.name = "adopt",
	.arguments = "[PATH...] [-- COMMAND...]",
	.arguments_max = INT_MAX,
	.options = adopt_options,
	.begin = ctl_adopt_begin,
	.run = ctl_adopt,
	.path = MARK_COPY,
	.heading = "Share files, and react to changes",
	.summary = "keep local files in sync with the cluster, or list such copies",
	.help = "Makes the files or directories PATH a copy of shared files, and imports those\n"
		"that the cluster lacks. A service then tests and installs each change, runs\n"
		"COMMAND and reloads the units. If anything fails, the old files return.\n"
		"Several PATHs form one copy, and need --name. Run adopt again to change options.\n"
		"Without PATH, it lists the copies of this machine. See also diff, publish, pull\n"
		"and unadopt.\n",
	.example = "  tallyctl adopt /etc/nginx --test 'nginx -t' --reload nginx\n"
		   "  tallyctl adopt /etc/nginx /etc/letsencrypt --name web --private\n",
};

static const struct ctl_option pull_options[] = {
	{"force", NULL, "discard the local edits at or below PATH, and say where they are kept",
	 FIELD(force)},
	{"follow", NULL, "keep the copy in sync until interrupted, as its service does",
	 FIELD(follow)},
	{"repair", NULL, "only roll back an install that a crash has interrupted", FIELD(repair)},
	{0},
};
static const struct ctl_command pull_command = {
	.name = "pull",
	.arguments = "PATH",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = pull_options,
	.begin = ctl_pull_begin,
	.run = ctl_pull,
	.path = MARK_COPY,
	.summary = "update a copy now, or discard its local edits",
	.help = "Tests, installs and loads what is new in the cluster for the copy that has PATH.\n"
		"Local edits stay, unless you give --force.\n",
	.example = "  tallyctl pull /etc/nginx/nginx.conf --force\n",
};

static const struct ctl_command unadopt_command = {
	.name = "unadopt",
	.arguments = "PATH",
	.arguments_min = 1,
	.arguments_max = 1,
	.begin = ctl_unadopt,
	.path = MARK_COPY,
	.summary = "stop syncing a copy, and leave its files",
	.help = "Stops and disables the service of the copy, and deletes its options. The local\n"
		"and the shared files stay as they are, and other machines continue to sync.\n",
	.example = "  tallyctl unadopt /etc/nginx\n",
};

static const struct ctl_option publish_options[] = {
	{"chown", "USER[:GROUP]", "give all files to USER, USER:GROUP or :GROUP",
	 .set = option_set_chown},
	{"chmod", "MODES", "change all modes as rsync does: D755,F644 or go-w,a+rX",
	 .set = option_set_chmod},
	{"dry-run", NULL, "only list what would change", FIELD(dry_run)},
	{"confirm", "T", "the cluster undoes it after T, unless you confirm its revision",
	 .set = option_set_confirm},
	{"force", NULL, "let the edits of a copy win a conflict", FIELD(force)},
	{"exclude", "NAME", "treat names that match this pattern as absent from DIR",
	 .set = option_set_exclude},
	{"all", .replacement = "new and deleted files are sent without it"},
	{"wait", NULL,
	 "return when all mirrors and each on-change have it, or fail and name the others; waits "
	 "at most 30s, or --timeout",
	 FIELD(wait)},
	{0},
};
static const struct ctl_command publish_command = {
	.name = "publish",
	.arguments = "DIR [PATH] | confirm REV",
	.arguments_min = 1,
	.arguments_max = 2,
	.options = publish_options,
	.begin = ctl_publish_begin,
	.run = ctl_publish,
	.path = MARK_PATH_SECOND,
	.summary = "send a local directory, or the edits of a copy",
	.help = "Makes PATH what the local directory DIR holds, as one revision, with modes,\n"
		"owners and links. It deletes from PATH what DIR lacks.\n"
		"Without PATH, DIR is a directory or file in an adopted copy. Then publish runs\n"
		"the copy's test, and lists and sends the local edits at or below DIR.\n",
	.example = "  tallyctl publish ./checkout nginx --chown root:root --confirm 10m\n"
		   "  tallyctl publish confirm 121\n",
};

static const struct ctl_option on_change_options[] = {
	{"initial", NULL, "also run once at the start, for changes that came before it",
	 FIELD(initial)},
	{"exclude", "PATTERN", "ignore names that match this pattern; may be repeated",
	 .set = option_set_exclude},
	{"settle", "T", "how long nothing must change (1s)", .set = option_set_settle},
	{"test", "CMD", "run this shell command first, and COMMAND only if it succeeds",
	 FIELD(test)},
	{"verify", "CMD", "run this shell command afterwards; its failure fails the run",
	 FIELD(verify)},
	{"rolling", NULL, "one machine at a time; all stop at the first failure", FIELD(rolling)},
	{"max-time", "T", "end each command after T, as failed (5m with --rolling)",
	 FIELD(max_time_ns)},
	{"ttl", "SECONDS", "how long a dead machine keeps its turn (15)", .set = option_set_ttl},
	{"copy-to", "LOCAL", .replacement = "use tallyctl adopt PATH, and tallyctl pull PATH"},
	{"once", .replacement = "use tallyctl pull PATH"},
	{"force", .replacement = "use tallyctl adopt PATH --edits revert"},
	{"chown", "USER", .replacement = OWNERS_TRAVEL},
	{0},
};
static const struct ctl_command on_change_command = {
	.name = "on-change",
	.arguments = "PATH -- COMMAND...",
	.arguments_min = 2,
	.arguments_max = INT_MAX,
	.options = on_change_options,
	.run = ctl_on_change,
	.path = MARK_PATH_FIRST,
	.summary = "run a command when changes have settled",
	.help = "Runs COMMAND each time that changes of PATH, or below it, have settled. It goes\n"
		"on until you interrupt it. A change during COMMAND leads to one more run.\n"
		"The temporary files of editors do not count.\n",
	.example = "  tallyctl on-change nginx --test 'nginx -t' -- systemctl reload nginx\n",
};

static const struct ctl_option watch_options[] = {
	{"prefix", NULL, "all keys that begin with KEY; end a directory with a slash",
	 FIELD(prefix)},
	{"rev", "N", "begin at a revision (120), a time, or 10m ago", .set = option_set_rev},
	{0},
};
static const struct ctl_command watch_command = {
	.name = "watch",
	.arguments = "KEY",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = watch_options,
	.run = ctl_watch,
	.path = MARK_KEY_FIRST,
	.summary = "print changes as they happen",
	.help = "Prints a line for each change at or below KEY, until you interrupt it.\n",
	.example = "  tallyctl watch nginx\n",
};

/* clang-format off */
#define HISTORY_CONSISTENCY \
	{"consistency", "serial|linearizable", \
	 "serial does not wait for a majority; linearizable fails without one", \
	 .set = option_set_consistency}
/* clang-format on */
static const struct ctl_option history_options[] = {HISTORY_CONSISTENCY, {0}};

static const struct ctl_option log_options[] = {
	{"patch", NULL, "also print the changed lines", FIELD(patch), .letter = 'p'},
	{"all", NULL, "list each revision, also those of temporary files", FIELD(all)},
	{"since", "T", "from a revision (120), a time (yesterday, 10:00), or 1h30m ago",
	 .set = option_set_since},
	{"limit", "N", "at most N changes", FIELD(limit)},
	{"lines", "N", "the same, but 0 means none", .set = option_set_lines, .letter = 'n'},
	{"follow", NULL, "print the last 10 changes, oldest first, and then each new one",
	 FIELD(follow), .letter = 'f'},
	{"user", "USER", "only the changes of this name or uid, also after sudo", FIELD(user)},
	HISTORY_CONSISTENCY,
	{0},
};
static const struct ctl_command log_command = {
	.name = "log",
	.arguments = "[PATH]",
	.arguments_max = 1,
	.options = log_options,
	.run = ctl_log,
	.reads_history = true,
	.path = MARK_PATH_FIRST,
	.heading = "See and undo changes",
	.summary = "show who changed what, when and from which node",
	.help = "Prints a line for each save and name at or below PATH, newest first:\n"
		"REV TIME NODE USER WHAT KEY.\n",
	.example = "  tallyctl log -p nginx --since 2h\n",
};

static const struct ctl_command show_command = {
	.name = "show",
	.arguments = "[PATH | REV]",
	.arguments_max = 1,
	.options = history_options,
	.run = ctl_show,
	.reads_history = true,
	.path = MARK_PATH_OR_REVISION_LAST,
	.summary = "show one change with its lines",
	.help = "Prints the last save at or below PATH, or the change REV, with its lines.\n",
	.example = "  tallyctl show 121\n",
};

static const struct ctl_command blame_command = {
	.name = "blame",
	.arguments = "FILE",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = history_options,
	.run = ctl_blame,
	.reads_history = true,
	.path = MARK_PATH_FIRST,
	.summary = "show who wrote each line of a file",
	.help = "Prints each line of FILE with the change that brought it:\n"
		"REV TIME NODE USER LINE.\n",
	.example = "  tallyctl blame nginx/site.conf\n",
};

static const struct ctl_option undo_options[] = {
	{"dry-run", NULL, "only list what would change", FIELD(dry_run)},
	{0},
};
static const struct ctl_command undo_command = {
	.name = "undo",
	.arguments = "[PATH | REV]",
	.arguments_max = 1,
	.options = undo_options,
	.run = ctl_undo,
	.path = MARK_PATH_OR_REVISION_LAST,
	.summary = "take back the last save, or one change",
	.help = "Takes back the last save at or below PATH, or the change that `show REV` prints,\n"
		"as one new revision. It refuses if one of the names has changed again.\n",
	.example = "  tallyctl undo nginx\n",
};

static const struct ctl_option diff_options[] = {
	{"keys-only", NULL, "do not print the changed lines", FIELD(keys_only)},
	HISTORY_CONSISTENCY,
	{0},
};
static const struct ctl_command diff_command = {
	.name = "diff",
	.arguments = "[REV [REV2]] [PATH]",
	.arguments_max = 3,
	.options = diff_options,
	.begin = ctl_diff_begin,
	.run = ctl_diff,
	.reads_history = true,
	.path = MARK_PATH_OR_REVISION_LAST,
	.summary = "show the local edits of a copy, or changes between revisions",
	.help = "Shows what was added, changed or deleted from REV to REV2 (default: now). Each\n"
		"is a revision (120), a time (2026-11-22T10:00:00Z), or 10m for so long ago.\n"
		"Without REV, it shows what the last save at or below PATH changed, or for the\n"
		"local path of an adopted copy, your unpublished edits.\n",
	.example = "  tallyctl diff 120 nginx\n",
};

static const struct ctl_option rollback_options[] = {
	{"dry-run", NULL, "only list what would change", FIELD(dry_run)},
	{0},
};
static const struct ctl_command rollback_command = {
	.name = "rollback",
	.arguments = "PATH REV",
	.arguments_min = 2,
	.arguments_max = 2,
	.options = rollback_options,
	.run = ctl_rollback,
	.path = MARK_PATH_AND_REVISION,
	.summary = "bring back an earlier state of a file or directory",
	.help = "Makes PATH what it was at REV, as one new revision. It deletes what was added\n"
		"since. REV is a revision (120), a time (2026-11-22T10:00:00Z), or 10m for so\n"
		"long ago. -1 is a file's previous content, or a directory before its last save.\n"
		"The PATH / means everything. REV may also come first.\n",
	.example = "  tallyctl rollback nginx 120\n",
};

static const struct ctl_option compact_options[] = {
	{"dry-run", NULL, "only show the revision and its date", FIELD(dry_run)},
	{0},
};
static const struct ctl_command compact_command = {
	.name = "compact",
	.arguments = "REV",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = compact_options,
	.run = ctl_compact,
	.summary = "delete old history",
	.help = "Deletes the history before revision REV on all members. You can't undo this.\n"
		"REV may be a time (2026-11-22T10:00:00Z), or 7d for so long ago.\n",
	.example = "  tallyctl compact 120\n",
};

static const struct ctl_option status_options[] = {
	{"watch", NULL, "show it again every second, until you interrupt it", FIELD(watch)},
	{"health", NULL, "check that each endpoint can serve; exit with 1 if one can't",
	 FIELD(health)},
	{"hash", NULL, "print each endpoint's data hash, revision and log index", FIELD(hash)},
	{"raw", NULL, "print each endpoint's @status, which needs no mount", FIELD(raw)},
	{0},
};
static const struct ctl_command status_command = {
	.name = "status",
	.arguments = "",
	.options = status_options,
	.run = ctl_status,
	.heading = "Find faults",
	.summary = "show all members in one table",
	.help = "Shows each member: up or down, role, lag in log entries, progress of catching\n"
		"up, clock offset, version and disk. Any node can answer, even without a leader.\n"
		"If there are mirrors, a last line sums them up.\n",
	.example = "  tallyctl status --watch\n",
};

static const struct ctl_option doctor_options[] = {
	{"verbose", NULL, "show all checks on a terminal too", FIELD(verbose), .letter = 'v'},
	{0},
};
static const struct ctl_command doctor_command = {
	.name = "doctor",
	.arguments = "",
	.options = doctor_options,
	.run = ctl_doctor,
	.summary = "find faults, and say how to mend them",
	.help = "Checks keys, each address in both directions, clocks, disks, versions, options\n"
		"that differ between members, files hidden below the mount point, and the number\n"
		"of voters. It works without a majority, and while the local node is down.\n"
		"The exit status is 1 if there is a fault.\n",
	.example = "  tallyctl doctor\n",
};

static const struct ctl_command locks_command = {
	.name = "locks",
	.arguments = "[PATH]",
	.arguments_max = 1,
	.run = ctl_locks,
	.path = MARK_PATH_FIRST,
	.summary = "show who holds each lock, and who waits",
	.help = "Prints a line for each lock and waiter at or below PATH:\n"
		"STATE NODE USER PID KIND MODE BYTES PATH. The state is held, waiting, or\n"
		"expired if the holder's machine is silent. A dash stands for what is unknown.\n",
	.example = "  tallyctl locks /etc/shared/backup\n",
};

static const struct ctl_option member_options[] = {
	{"learner", NULL, "the new member does not vote until you promote it", FIELD(learner),
	 .action = "add"},
	{0},
};
static const struct ctl_command member_command = {
	.name = "member",
	.arguments = "list | add NAME HOST[:PORT] | update NAME|ID HOST[:PORT] | promote NAME|ID | "
		     "remove NAME|ID",
	.arguments_min = 1,
	.arguments_max = 3,
	.options = member_options,
	.run = ctl_member,
	.heading = "Manage members and mirrors",
	.summary = "list, add, update, promote or remove members",
	.help = "Lists or changes the members of the cluster. Start a node after you have added\n"
		"it. It copies the data and then becomes a voter. update changes the address of\n"
		"a member, before or after its machine has moved.\n",
	.example = "  tallyctl member add n4 10.0.0.4:7701\n",
};

static const struct ctl_command move_leader_command = {
	.name = "move-leader",
	.arguments = "NAME|ID",
	.arguments_min = 1,
	.arguments_max = 1,
	.run = ctl_move_leader,
	.summary = "make another member the leader",
	.help = "Makes this voter the leader, for example before you stop the present one.\n"
		"It then keeps the lead even if it is far from the others.\n",
	.example = "  tallyctl move-leader n2\n",
};

static const struct ctl_command renumber_command = {
	.name = "renumber",
	.arguments = "DATA NAME=HOST[:PORT]/...",
	.arguments_min = 2,
	.arguments_max = 2,
	.run = ctl_renumber,
	.summary = "tell a stopped node the new addresses of all members",
	.help = "Use it when a majority of the machines change their addresses at once. Run it\n"
		"with the same list on each machine, and start the nodes. No data is lost.\n",
	.example = "  tallyctl renumber /var/lib/tallyfs n1=10.1.0.1/n2=10.1.0.2/n3=10.1.0.3\n",
};

static const struct ctl_option mirror_options[] = {
	{"only", "PATH", "the key opens only this file or directory; may be repeated",
	 .set = option_set_only, .action = "key"},
	{"missing", NULL, "forget all mirrors that are silent or missing", FIELD(missing),
	 .action = "forget"},
	{0},
};
static const struct ctl_command mirror_command = {
	.name = "mirror",
	.arguments = "key LABEL | list | revoke LABEL | forget [NAME] | reset",
	.arguments_min = 1,
	.arguments_max = 2,
	.options = mirror_options,
	.run = ctl_mirror,
	.summary = "manage mirrors, the machines that only read",
	.help = "key prints the key for the mirrors of a label, which is their secret= file.\n"
		"list shows each mirror: label, lag in revisions, version and last contact.\n"
		"revoke ends the keys and tokens of a label, and of the labels below it.\n"
		"forget tells the members that a mirror is gone for good.\n"
		"reset, on a mirror, accepts a cluster that was restored, recovered or wiped.\n",
	.example = "  tallyctl mirror key web --only nginx --only tls/web\n",
};

static const struct ctl_option backup_options[] = {
	{"consistency", "serial|linearizable", "serial needs no majority, but can save old data",
	 .set = option_set_consistency},
	{0},
};
static const struct ctl_command backup_command = {
	.name = "backup",
	.arguments = "FILE",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = backup_options,
	.run = ctl_backup,
	.heading = "Back up and recover",
	.summary = "save all that new machines need in one file",
	.help = "Writes the files, their history, the cluster's key and its options to FILE.\n"
		"Guard FILE like the key. \"init MOUNTPOINT --from FILE\" makes a cluster of it.\n"
		"FILE must be outside all mounts of tallyfs.\n",
	.example = "  tallyctl backup /var/backups/shared.snap\n",
};

static const struct ctl_option snapshot_options[] = {
	{"consistency", "serial|linearizable", "serial needs no majority, but can save old data",
	 .set = option_set_consistency},
	{"etcd-root", "DIR", "the directory for the keys of etcd; the node's etcd_root=",
	 .set = option_set_etcd_root, .action = "restore"},
	{"quota", "SIZE", "the node's quota=, if etcd's data needs more than 8G", FIELD(quota),
	 .action = "restore"},
	{0},
};
static const struct ctl_command snapshot_command = {
	.name = "snapshot",
	.arguments = "save FILE | restore FILE DATA | status FILE",
	.arguments_min = 2,
	.arguments_max = 3,
	.options = snapshot_options,
	.run = ctl_snapshot,
	.summary = "save, check or restore the store alone",
	.help = "save writes the whole store with its history to FILE. status checks FILE.\n"
		"restore makes the data directory DATA of a new cluster of one node from it.\n"
		"status and restore also take a snapshot of etcd.\n",
	.example = "  tallyctl snapshot save /var/backups/shared.snap\n",
};

static const struct ctl_option recover_options[] = {
	{"address", "HOST[:PORT]", "the address of this machine, if it has changed",
	 FIELD(address)},
	{"before", "INDEX", "drop the log from this entry on, if it crashes members",
	 .set = option_set_before},
	{0},
};
static const struct ctl_command recover_command = {
	.name = "recover",
	.arguments = "DATA",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = recover_options,
	.run = ctl_recover,
	.summary = "make a new cluster from one survivor",
	.help = "Makes the stopped node in DATA a cluster of its own. Use it only if the majority\n"
		"is lost for good. Changes that had not reached this node are lost.\n",
	.example = "  tallyctl recover /var/lib/tallyfs\n",
};

static const struct ctl_command etcd_auth_command = {
	.name = "etcd-auth",
	.arguments = "disable [DIR]",
	.arguments_min = 1,
	.arguments_max = 2,
	.run = ctl_etcd_auth,
	.summary = "let etcd's clients in without a password",
	.help = "Turns etcd's authentication off, for a lost password of the user root. Users and\n"
		"roles stay. Give the etcd_root= as DIR if it is on for several.\n",
	.example = "  tallyctl etcd-auth disable\n",
};

static const struct ctl_option get_options[] = {
	{"prefix", NULL, "all keys that begin with KEY; end a directory with a slash",
	 FIELD(prefix)},
	{"rev", "N", "as of a revision (120), a time, or 10m ago", .set = option_set_rev},
	{"consistency", "serial|linearizable", "serial needs no majority, but can return old data",
	 .set = option_set_consistency},
	{"limit", "N", "at most N keys", FIELD(limit)},
	{"keys-only", NULL, "print no content", FIELD(keys_only)},
	{"count-only", NULL, "print only the number of keys", FIELD(count_only)},
	{0},
};
static const struct ctl_command get_command = {
	.name = "get",
	.arguments = "KEY",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = get_options,
	.run = ctl_get,
	.path = MARK_KEY_FIRST,
	.heading = "Use files as keys, without a mount",
	.summary = "print a file, or list files",
	.help = "Prints the content of the file KEY: its path below the mount, without a leading\n"
		"slash.\n",
	.example = "  tallyctl get conf/ --prefix --keys-only\n",
};

static const struct ctl_command put_command = {
	.name = "put",
	.arguments = "KEY [VALUE | -]",
	.arguments_min = 1,
	.arguments_max = 2,
	.run = ctl_put,
	.path = MARK_KEY_FIRST,
	.summary = "write a file",
	.help = "Writes VALUE to the file KEY, and creates missing directories. Without VALUE,\n"
		"or with \"-\", it reads standard input.\n",
	.example = "  tallyctl put conf/app colour=green\n",
};

static const struct ctl_option del_options[] = {
	{"recursive", NULL, "also delete everything below KEY", FIELD(recursive)},
	/* etcdctl has this option. `del` takes it only to advise --recursive. */
	{"prefix", NULL, NULL, FIELD(prefix)},
	{0},
};
static const struct ctl_command del_command = {
	.name = "del",
	.arguments = "KEY",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = del_options,
	.run = ctl_del,
	.path = MARK_KEY_FIRST,
	.summary = "delete a file or a directory",
	.help = "Deletes KEY. Its earlier versions stay in the history.\n",
	.example = "  tallyctl del conf --recursive\n",
};

static const struct ctl_command lease_command = {
	.name = "lease",
	.arguments = "list | revoke ID",
	.arguments_min = 1,
	.arguments_max = 2,
	.run = ctl_lease,
	.summary = "list leases, or end one",
	.help = "list prints the IDs of all leases: those of locks, unconfirmed publishes,\n"
		"on-change --rolling and etcd's clients. revoke ends one, and deletes its keys.\n",
	.example = "  tallyctl lease list\n",
};

/* clang-format off */
const struct ctl_command *const ctl_commands[] = {
	&init_command,
	&token_command,
	&join_command,
	&leave_command,
	&adopt_command,
	&publish_command,
	&pull_command,
	&unadopt_command,
	&on_change_command,
	&watch_command,
	&log_command,
	&show_command,
	&blame_command,
	&undo_command,
	&diff_command,
	&rollback_command,
	&compact_command,
	&status_command,
	&doctor_command,
	&locks_command,
	&member_command,
	&move_leader_command,
	&renumber_command,
	&mirror_command,
	&backup_command,
	&snapshot_command,
	&recover_command,
	&etcd_auth_command,
	&get_command,
	&put_command,
	&del_command,
	&lease_command,
	NULL,
};
/* clang-format on */

const struct ctl_command *ctl_command_find(const char *name)
{
	for (size_t i = 0; ctl_commands[i]; i++)
		if (strcmp(name, ctl_commands[i]->name) == 0)
			return ctl_commands[i];
	return NULL;
}

bool ctl_command_form(const struct ctl_command *command, unsigned index, struct ctl_form *out)
{
	const char *start = command->arguments, *at = start;

	for (int depth = 0; *at; at++) {
		depth += (*at == '[') - (*at == ']');
		if (depth > 0 || strncmp(at, " | ", 3) != 0)
			continue;
		if (index == 0)
			break;
		index--;
		start = at + 3;
	}
	snprintf(out->text, sizeof(out->text), "%.*s", (int)(at - start), start);
	snprintf(out->action, sizeof(out->action), "%.*s",
		 (int)strspn(start, "abcdefghijklmnopqrstuvwxyz"), start);
	return index == 0;
}

bool ctl_command_form_for(const struct ctl_command *command, const char *word, struct ctl_form *out)
{
	for (unsigned i = 0; word && ctl_command_form(command, i, out); i++)
		if (strcmp(out->action, word) == 0)
			return true;
	return ctl_command_form(command, 0, out) && !out->action[0];
}

bool ctl_command_has_action(const struct ctl_command *command, const char *word)
{
	struct ctl_form form;

	return ctl_command_form_for(command, word, &form) && form.action[0];
}

const struct ctl_command *ctl_command_find_by_action(const char *word)
{
	const struct ctl_command *found = NULL;

	for (size_t i = 0; ctl_commands[i]; i++) {
		if (!ctl_command_has_action(ctl_commands[i], word))
			continue;
		if (found)
			return NULL;
		found = ctl_commands[i];
	}
	return found;
}
