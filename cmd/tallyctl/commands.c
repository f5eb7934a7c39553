/* The table of all tallyctl commands, with their arguments and help texts. */
#include "cmd/tallyctl/commands.h"

#include "cmd/tallyctl/doctor/doctor.h"
#include "cmd/tallyctl/mirror/mirror.h"

#include "cmd/lib/suggest.h"

#include <limits.h>
#include <string.h>

#define SETUP_TAKES (GIVEN_SETUP | GIVEN_ADDRESS | GIVEN_NO_SERVICE | GIVEN_FOREGROUND)
#define SETUP_ARGUMENTS                                                                            \
	"[--name NAME] [--address HOST[:PORT]] [--data DIR] [--config DIR] [--options LIST] "      \
	"[--no-service] [--foreground]"
#define SETUP_HELP                                                                                 \
	"  --name NAME            the name of this node (the host name)\n"                         \
	"  --address HOST[:PORT]  where others reach it (on the default route, port 7701)\n"       \
	"  --data DIR             where it stores the files (/var/lib/tallyfs)\n"                  \
	"  --config DIR           where its key and configuration go (/etc/tallyfs)\n"             \
	"  --options, -o LIST     mount options, as in tallyfs -h\n"                               \
	"  --no-service           start the daemon itself, not a systemd service\n"                \
	"  --foreground           become the daemon, as in a container; key and\n"                 \
	"                         configuration then go to DATA/config\n"                          \
	"\n"                                                                                       \
	"Repeat the command to change options or address. TALLYCTL_NAME, TALLYCTL_ADDRESS\n"       \
	"and TALLYCTL_OPTIONS stand in for --name, --address and --options.\n"

static const struct ctl_command commands[] = {
	{"init", "MOUNTPOINT [--from FILE] " SETUP_ARGUMENTS, 1, 1, SETUP_TAKES | GIVEN_FROM,
	 ctl_init, .heading = "Set up machines", .summary = "make this machine a new cluster",
	 .help = "Makes a key and a configuration, starts the node, and prints the command with\n"
		 "which other machines join. Files in MOUNTPOINT become the first revision.\n"
		 "\n"
		 "  --from FILE            begin with the files, key and options of this "
		 "backup,\n"
		 "                         or with a snapshot of etcd\n" SETUP_HELP,
	 .example = "  tallyctl init /etc/shared\n"},
	{"token", "[--ttl T] [--once] [--mirror LABEL [--only PATH]...] | list | revoke ID", 0, 2,
	 GIVEN_ONCE | GIVEN_TTL | GIVEN_MIRROR | GIVEN_ONLY, ctl_token,
	 .summary = "print the command with which a machine joins",
	 .help = "Prints a line \"tallyctl join TOKEN\". Until the token expires, anybody who has\n"
		 "it can join, and so read and change all files.\n"
		 "list shows the tokens that are valid, and revoke ends one.\n"
		 "\n"
		 "  --once          only one machine can join with it\n"
		 "  --ttl T         how long the token lasts (24h)\n"
		 "  --mirror LABEL  the machines become mirrors, which can only read\n"
		 "  --only PATH     the mirrors get only this file or directory; may be repeated\n",
	 .example = "  tallyctl token --ttl 10m\n"
		    "  tallyctl token --mirror web --only nginx --only tls/web\n"},
	{"join", "[TOKEN] [MOUNTPOINT] [--replace NAME] [--witness] " SETUP_ARGUMENTS, 0, 2,
	 SETUP_TAKES | GIVEN_REPLACE | GIVEN_WITNESS, ctl_join,
	 .summary = "add this machine to a cluster",
	 .help = "Fetches the key, starts the node, and returns when the files can be read. Mount\n"
		 "point and options are those of the cluster, unless you give others. With - as\n"
		 "TOKEN, reads the token from standard input, where other users can't see it.\n"
		 "Without TOKEN, takes TALLYCTL_TOKEN, or reads the file TALLYCTL_TOKEN_FILE.\n"
		 "A machine that has joined needs no token.\n"
		 "\n"
		 "  --replace NAME         take the place of this dead member\n"
		 "  --witness              vote, but mount nothing\n" SETUP_HELP,
	 .example = "  tallyctl join AcBxNGv3kX0aT5mVq8Zr1uYw7LhEo2sdiQAKAAABFR4x9Kfe\n"},
	{"leave", "", 0, 0, 0, ctl_leave, .summary = "take this machine out of its cluster",
	 .help = "Removes this machine from the members, stops its node, and deletes its key and\n"
		 "configuration. Its data directory is renamed, and stays until you delete it.\n",
	 .example = "  tallyctl leave\n"},

	{"adopt", "DIR [PATH] [--dry-run] [--force]", 1, 2, GIVEN_DRY_RUN | GIVEN_FORCE, ctl_adopt,
	 .path = MARK_KEY_SECOND, .heading = "Share files, and react to changes",
	 .summary = "move a local directory into the mount, and link to it",
	 .help = "Copies DIR to PATH (default: the last name of DIR) as one revision, and makes\n"
		 "DIR a link to it. The original stays in DIR.before-tallyfs. If PATH has files\n"
		 "already, they stay as they are, and adopt first shows how they differ.\n"
		 "It refuses if a package owns a file in DIR, or an owner or group would change.\n"
		 "\n"
		 "  --dry-run  only show the warnings, and what would change\n"
		 "  --force    adopt DIR in spite of packages, owners and groups\n",
	 .example = "  tallyctl adopt /etc/nginx/conf.d nginx\n"},
	{"publish",
	 "DIR PATH [--chown USER[:GROUP]] [--chmod MODES] [--dry-run] [--confirm T] "
	 "[--exclude NAME] [--wait] | confirm REV",
	 2, 2, GIVEN_DRY_RUN | GIVEN_PUBLISH | GIVEN_EXCLUDE | GIVEN_WAIT, ctl_publish,
	 .path = MARK_PATH_SECOND, .summary = "replace a shared directory with a local one",
	 .help = "Makes PATH what the local directory DIR holds, as one revision, with modes,\n"
		 "owners and links. It deletes from PATH what DIR lacks.\n"
		 "\n"
		 "  --chown OWNER   give all files to USER, USER:GROUP or :GROUP\n"
		 "  --chmod MODES   change all modes as rsync does: D755,F644 or go-w,a+rX\n"
		 "  --dry-run       only list what would change\n"
		 "  --confirm T     the cluster undoes it after T, unless you confirm its "
		 "revision\n"
		 "  --exclude NAME  treat names that match this pattern as absent from DIR\n"
		 "  --wait          return when all mirrors have it, or fail and name\n"
		 "                  those that lack it; waits at most 30s, or --timeout\n",
	 .example = "  tallyctl publish ./checkout nginx --chown root:root --confirm 10m\n"
		    "  tallyctl publish confirm 121\n"},
	{"on-change",
	 "PATH [--settle T] [--test CMD] [--verify CMD] [--rolling] [--max-time T] [--ttl SECONDS] "
	 "[--initial] [--exclude PATTERN]... -- COMMAND...",
	 2, INT_MAX, GIVEN_EXCLUDE | GIVEN_TEST | GIVEN_TTL, ctl_on_change, .path = MARK_PATH_FIRST,
	 .summary = "run a command when changes have settled",
	 .help = "Runs COMMAND each time that changes of PATH, or below it, have settled. It goes\n"
		 "on until you interrupt it. A change during COMMAND leads to one more run.\n"
		 "The temporary files of editors do not count.\n"
		 "\n"
		 "  --initial      also run once at the start, for changes that came before it\n"
		 "  --exclude P    ignore names that match this pattern; may be repeated\n"
		 "  --settle T     how long nothing must change (1s)\n"
		 "  --test CMD     run this shell command first, and COMMAND only if it succeeds\n"
		 "  --verify CMD   run this shell command afterwards; its failure fails the run\n"
		 "  --rolling      one machine at a time; all stop at the first failure\n"
		 "  --max-time T   end each command after T, as failed (5m with --rolling)\n"
		 "  --ttl SECONDS  how long a dead machine keeps its turn (15)\n",
	 .example = "  tallyctl on-change nginx --test 'nginx -t' -- systemctl reload nginx\n"},
	{"watch", "KEY [--prefix] [--rev N]", 1, 1, GIVEN_PREFIX | GIVEN_REV, ctl_watch,
	 .path = MARK_KEY_FIRST, .summary = "print changes as they happen",
	 .help = "Prints a line for each change of KEY, until you interrupt it.\n"
		 "\n"
		 "  --prefix  all keys that begin with KEY; end a directory with a slash\n"
		 "  --rev N   begin at a revision (120), a time, or 10m ago\n",
	 .example = "  tallyctl watch conf/ --prefix\n"},

	{"log", "[PATH] [-p|--patch] [--all] [--since T] [--limit N]", 0, 1,
	 GIVEN_SINCE | GIVEN_LIMIT | GIVEN_PATCH | GIVEN_ALL, ctl_log, .path = MARK_PATH_FIRST,
	 .heading = "See and undo changes",
	 .summary = "show who changed what, when and from which node",
	 .help = "Prints a line for each save and name at or below PATH, newest first:\n"
		 "REV TIME NODE USER WHAT KEY.\n"
		 "\n"
		 "  --patch, -p  also print the changed lines\n"
		 "  --all        list each revision, also those of temporary files\n"
		 "  --since T    from a revision (120), a time (2026-11-22T10:00:00Z), or 10m ago\n"
		 "  --limit N    at most N changes\n",
	 .example = "  tallyctl log -p nginx --since 2h\n"},
	{"show", "REV", 1, 1, 0, ctl_show, .summary = "show one change with its lines",
	 .help = "Prints the lines of the log that have the revision REV, and the changed lines.\n",
	 .example = "  tallyctl show 121\n"},
	{"blame", "FILE", 1, 1, 0, ctl_blame, .path = MARK_PATH_FIRST,
	 .summary = "show who wrote each line of a file",
	 .help = "Prints each line of FILE with the change that brought it:\n"
		 "REV TIME NODE USER LINE.\n",
	 .example = "  tallyctl blame nginx/site.conf\n"},
	{"undo", "[PATH | REV] [--dry-run]", 0, 1, GIVEN_DRY_RUN, ctl_undo,
	 .path = MARK_PATH_OR_REVISION_LAST, .summary = "take back the last save, or one change",
	 .help = "Takes back the last save at or below PATH, or the change that `show REV` "
		 "prints,\n"
		 "as one new revision. It refuses if one of the names has changed again.\n"
		 "\n"
		 "  --dry-run  only list what would change\n",
	 .example = "  tallyctl undo nginx\n"},
	{"diff", "REV [REV2] [PATH] [--keys-only]", 1, 3, GIVEN_KEYS_ONLY, ctl_diff,
	 .path = MARK_PATH_OR_REVISION_LAST,
	 .summary = "show what changed between two revisions or times",
	 .help = "Shows what was added, changed or deleted from REV to REV2 (default: now). Each\n"
		 "is a revision (120), a time (2026-11-22T10:00:00Z), or 10m for so long ago.\n"
		 "\n"
		 "  --keys-only  do not print the changed lines\n",
	 .example = "  tallyctl diff 120 nginx\n"},
	{"rollback", "PATH REV [--dry-run]", 2, 2, GIVEN_DRY_RUN, ctl_rollback,
	 .path = MARK_PATH_FIRST, .summary = "bring back an earlier state of a file or directory",
	 .help = "Makes PATH what it was at REV, as one new revision. It deletes what was added\n"
		 "since. REV is a revision (120), a time (2026-11-22T10:00:00Z), or 10m for so\n"
		 "long ago. The PATH / means everything.\n"
		 "\n"
		 "  --dry-run  only list what would change\n",
	 .example = "  tallyctl rollback nginx 120\n"},
	{"compact", "REV", 1, 1, 0, ctl_compact, .summary = "delete old history",
	 .help = "Deletes the history before revision REV on all members. You can't undo this.\n"
		 "REV may be a time (2026-11-22T10:00:00Z), or 7d for so long ago.\n",
	 .example = "  tallyctl compact 120\n"},

	{"status", "[--watch]", 0, 0, GIVEN_WATCH, ctl_status, .heading = "Find faults",
	 .summary = "show all members in one table",
	 .help = "Shows each member: up or down, role, lag in log entries, progress of catching\n"
		 "up, clock offset, version and disk. Any node can answer, even without a leader.\n"
		 "If there are mirrors, a last line sums them up.\n"
		 "\n"
		 "  --watch  show it again every second, until you interrupt it\n",
	 .example = "  tallyctl status --watch\n"},
	{"doctor", "(takes no arguments)", 0, 0, 0, ctl_doctor,
	 .summary = "find faults, and say how to mend them",
	 .help = "Checks keys, each address in both directions, clocks, disks, versions, options\n"
		 "that differ between members, files hidden below the mount point, and the number\n"
		 "of voters. It works without a majority, and while the local node is down.\n"
		 "The exit status is 1 if there is a fault.\n",
	 .example = "  tallyctl doctor\n"},
	{"endpoint", "status | health | hash", 1, 1, 0, ctl_endpoint,
	 .summary = "ask each endpoint about itself",
	 .help = "status prints the @status of each endpoint. health tells whether it can serve.\n"
		 "hash prints a hash of its data, which is the same on all nodes at one "
		 "revision.\n",
	 .example = "  tallyctl endpoint health\n"},

	{"member",
	 "list | add NAME HOST[:PORT] [--learner] | update NAME|ID HOST[:PORT] | "
	 "promote NAME|ID | remove NAME|ID",
	 1, 3, GIVEN_LEARNER, ctl_member, .heading = "Manage members and mirrors",
	 .summary = "list, add, update, promote or remove members",
	 .help = "Lists or changes the members of the cluster. Start a node after you have added\n"
		 "it. It copies the data and then becomes a voter. update changes the address of\n"
		 "a member, before or after its machine has moved.\n"
		 "\n"
		 "  --learner  the new member does not vote until you promote it\n",
	 .example = "  tallyctl member add n4 10.0.0.4:7701\n"},
	{"move-leader", "NAME|ID", 1, 1, 0, ctl_move_leader,
	 .summary = "make another member the leader",
	 .help = "Makes this voter the leader, for example before you stop the present one.\n",
	 .example = "  tallyctl move-leader n2\n"},
	{"renumber", "DATA NAME=HOST[:PORT]/...", 2, 2, 0, ctl_renumber,
	 .summary = "tell a stopped node the new addresses of all members",
	 .help = "Use it when a majority of the machines change their addresses at once. Run it\n"
		 "with the same list on each machine, and start the nodes. No data is lost.\n",
	 .example = "  tallyctl renumber /var/lib/tallyfs n1=10.1.0.1/n2=10.1.0.2/n3=10.1.0.3\n"},
	{"mirror",
	 "key LABEL [--only PATH]... | list | revoke LABEL | forget NAME | forget --missing | "
	 "reset",
	 1, 2, GIVEN_ONLY | GIVEN_MISSING, ctl_mirror,
	 .summary = "manage mirrors, the machines that only read",
	 .help = "key prints the key for the mirrors of a label, which is their secret= file.\n"
		 "list shows each mirror: label, lag in revisions, version and last contact.\n"
		 "revoke ends the keys and tokens of a label, and of the labels below it.\n"
		 "forget tells the members that a mirror is gone for good.\n"
		 "reset, on a mirror, accepts a cluster that was restored, recovered or wiped.\n"
		 "\n"
		 "  --only PATH  the key opens only this file or directory; may be repeated\n"
		 "  --missing    forget all mirrors that are silent or missing\n",
	 .example = "  tallyctl mirror key web --only nginx --only tls/web\n"},

	{"backup", "FILE [--consistency serial|linearizable]", 1, 1, GIVEN_CONSISTENCY, ctl_backup,
	 .heading = "Back up and recover", .summary = "save all that new machines need in one file",
	 .help = "Writes the files, their history, the cluster's key and its options to FILE.\n"
		 "Guard FILE like the key. \"init MOUNTPOINT --from FILE\" makes a cluster of it.\n"
		 "FILE must be outside all mounts of tallyfs.\n"
		 "\n"
		 "  --consistency C  serial needs no majority, but can save old data\n",
	 .example = "  tallyctl backup /var/backups/shared.snap\n"},
	{"snapshot",
	 "save FILE [--consistency serial|linearizable] | restore FILE DATA [--etcd-root DIR] "
	 "[--quota SIZE] | status FILE",
	 2, 3, GIVEN_CONSISTENCY | GIVEN_ETCD_ROOT, ctl_snapshot,
	 .summary = "save, check or restore the store alone",
	 .help = "save writes the whole store with its history to FILE. status checks FILE.\n"
		 "restore makes the data directory DATA of a new cluster of one node from it.\n"
		 "status and restore also take a snapshot of etcd.\n"
		 "\n"
		 "  --consistency C  serial needs no majority, but can save old data\n"
		 "  --etcd-root DIR  the directory for the keys of etcd; the node's etcd_root=\n"
		 "  --quota SIZE     the node's quota=, if etcd's data needs more than 8G\n",
	 .example = "  tallyctl snapshot save /var/backups/shared.snap\n"},
	{"recover", "DATA [--address HOST[:PORT]] [--before INDEX]", 1, 1,
	 GIVEN_ADDRESS | GIVEN_BEFORE, ctl_recover,
	 .summary = "make a new cluster from one survivor",
	 .help = "Makes the stopped node in DATA a cluster of its own. Use it only if the "
		 "majority\n"
		 "is lost for good. Changes that had not reached this node are lost.\n"
		 "\n"
		 "  --address HOST[:PORT]  the address of this machine, if it has changed\n"
		 "  --before INDEX         drop the log from this entry on, if it crashes "
		 "members\n",
	 .example = "  tallyctl recover /var/lib/tallyfs\n"},
	{"etcd-auth", "disable [DIR]", 1, 2, 0, ctl_etcd_auth,
	 .summary = "let etcd's clients in without a password",
	 .help = "Turns etcd's authentication off, for a lost password of the user root. Users "
		 "and\n"
		 "roles stay. Give the etcd_root= as DIR if it is on for several.\n",
	 .example = "  tallyctl etcd-auth disable\n"},

	{"get",
	 "KEY [--prefix] [--rev N] [--consistency serial|linearizable] [--limit N] [--keys-only] "
	 "[--count-only]",
	 1, 1,
	 GIVEN_PREFIX | GIVEN_REV | GIVEN_CONSISTENCY | GIVEN_LIMIT | GIVEN_KEYS_ONLY |
		 GIVEN_COUNT_ONLY,
	 ctl_get, .path = MARK_KEY_FIRST, .heading = "Use files as keys, without a mount",
	 .summary = "print a file, or list files",
	 .help = "Prints the content of the file KEY: its path below the mount, without a leading\n"
		 "slash.\n"
		 "\n"
		 "  --prefix         all keys that begin with KEY; end a directory with a slash\n"
		 "  --rev N          as of a revision (120), a time, or 10m ago\n"
		 "  --consistency C  serial needs no majority, but can return old data\n"
		 "  --limit N        at most N keys\n"
		 "  --keys-only      print no content\n"
		 "  --count-only     print only the number of keys\n",
	 .example = "  tallyctl get conf/ --prefix --keys-only\n"},
	{"put", "KEY [VALUE | -]", 1, 2, 0, ctl_put, .path = MARK_KEY_FIRST,
	 .summary = "write a file",
	 .help = "Writes VALUE to the file KEY, and creates missing directories. Without VALUE,\n"
		 "or with \"-\", it reads standard input.\n",
	 .example = "  tallyctl put conf/app colour=green\n"},
	{"del", "KEY [--recursive]", 1, 1, GIVEN_RECURSIVE | GIVEN_PREFIX, ctl_del,
	 .path = MARK_KEY_FIRST, .summary = "delete a file or a directory",
	 .help = "Deletes KEY. Its earlier versions stay in the history.\n"
		 "\n"
		 "  --recursive  also delete everything below KEY\n",
	 .example = "  tallyctl del conf --recursive\n"},
	{"lease", "list | revoke ID", 1, 2, 0, ctl_lease, .summary = "list leases, or end one",
	 .help = "list prints the IDs of all leases: those of locks, unconfirmed publishes,\n"
		 "on-change --rolling and etcd's clients. revoke ends one, and deletes its keys.\n",
	 .example = "  tallyctl lease list\n"},
};

#define COMMANDS_COUNT (sizeof(commands) / sizeof(commands[0]))

const struct ctl_command *ctl_command_find(const char *name)
{
	for (size_t i = 0; i < COMMANDS_COUNT; i++)
		if (strcmp(name, commands[i].name) == 0)
			return &commands[i];
	return NULL;
}

/* The actions of a command are the lowercase words that begin the alternatives of its synopsis. */
static bool has_action(const struct ctl_command *command, const char *word)
{
	for (const char *at = command->arguments; at; at = strstr(at, " | ")) {
		at += strspn(at, " |");
		size_t size = strspn(at, "abcdefghijklmnopqrstuvwxyz");
		if (size > 0 && size == strlen(word) && strncmp(at, word, size) == 0)
			return true;
	}
	return false;
}

const struct ctl_command *ctl_command_find_by_action(const char *word)
{
	const struct ctl_command *found = NULL;

	for (size_t i = 0; i < COMMANDS_COUNT; i++) {
		if (!has_action(&commands[i], word))
			continue;
		if (found)
			return NULL;
		found = &commands[i];
	}
	return found;
}

bool ctl_command_suggest(const char *word, char *out, size_t out_size)
{
	struct suggestion s = {.typed = word};
	size_t used = 0;

	for (size_t i = 0; i < COMMANDS_COUNT && used < out_size; i++) {
		if (has_action(&commands[i], word))
			used += (size_t)snprintf(out + used, out_size - used, "%s%s %s",
						 used ? " or " : "", commands[i].name, word);
		suggestion_consider(&s, commands[i].name);
	}
	if (used > 0)
		return true;
	suggestion_consider(&s, "help");
	suggestion_consider(&s, "version");
	if (s.best)
		snprintf(out, out_size, "%s", s.best);
	return s.best != NULL;
}

void ctl_command_help(const struct ctl_command *command)
{
	printf("usage: tallyctl %s %s\n\n%s\nExample:\n%s\n", command->name, command->arguments,
	       command->help, command->example);
	printf("tallyctl --help lists the options that all commands take.\n");
}

void ctl_commands_help(FILE *to)
{
	fprintf(to, "usage: tallyctl [OPTION...] COMMAND [ARG...]\n");
	for (size_t i = 0; i < COMMANDS_COUNT; i++) {
		if (commands[i].heading)
			fprintf(to, "\n%s:\n", commands[i].heading);
		fprintf(to, "  %-12s %s\n", commands[i].name, commands[i].summary);
	}
	fprintf(to,
		"\n"
		"Options:\n"
		"  --endpoints E[,E...]  HOST:PORT, or a mount point or DATA directory here\n"
		"                        (default: TALLYCTL_ENDPOINTS, else the node of PATH, of\n"
		"                        the working directory, or of this machine)\n"
		"  --secret FILE         the key of the cluster, for HOST:PORT\n"
		"                        (default: TALLYCTL_SECRET)\n"
		"  --balance POLICY      round_robin, random, least_connections,\n"
		"                        or weighted (HOST:PORT*WEIGHT)\n"
		"  --timeout T           how long to wait for an answer (5s)\n"
		"  --output text|json    json is for programs\n"
		"  --json                the same as --output json\n"
		"  -h, --help            after COMMAND: its arguments, options and an example\n"
		"  -V, --version         print the version\n"
		"\n"
		"A PATH in a mount means what it means to the shell. Others start at the top.\n"
		"\"tallyctl help [COMMAND]\" and \"tallyctl version\" work too.\n"
		"Exit status: 0 done; 1 refused or not found; 2 bad usage; 3 no answer in time.\n");
}
