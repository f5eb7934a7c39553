/* Finds what would break if a local directory became a link into the mount. */
#include "cmd/tallyctl/setup/adopt_check.h"

#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/tree/owners.h"
#include "cmd/tallyctl/setup/packages.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONFIG_DIRECTORY "/etc/tallyfs"
/* `tallyctl adopt` warns about at most this many single files. One more line counts the rest. */
#define WARNINGS_MAX 20u

/* Refuses to adopt `directory` if it contains the existing file `path`, which a node needs in order
 * to start. `what` names the file's purpose in the message. */
static int refuse_if_needed(const char *directory, const char *path, const char *what)
{
	char real[PATH_MAX];

	if (!path[0] || !realpath(path, real) ||
	    (!path_below(directory, real) && !path_below(directory, path)))
		return CTL_DONE;
	ctl_message("%s holds %s, the %s that the node needs in order to start: it must stay local",
		    directory, path, what);
	return CTL_REFUSED;
}

/* Writes the value of secret= in the command line of a daemon into `out`, or an empty string. */
static void find_secret(pid_t pid, char out[PATH_MAX])
{
	char path[64], *word = NULL;
	size_t capacity = 0;

	out[0] = '\0';
	snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
	FILE *f = fopen(path, "re");
	while (f && getdelim(&word, &capacity, '\0', f) > 0) {
		const char *option = strstr(word, "secret=/");
		const char *value = option ? strchr(option, '/') : NULL;

		if (value)
			snprintf(out, PATH_MAX, "%.*s", (int)strcspn(value, ","), value);
	}
	free(word);
	if (f)
		fclose(f);
}

static int check_node(const char *directory, const struct local_node *n)
{
	char secret[PATH_MAX];

	if (n->data[0] && path_below(n->data, directory))
		return refuse_if_needed(n->data, directory, "data");
	find_secret(n->pid, secret);
	int status = refuse_if_needed(directory, n->data, "data");
	return status == CTL_DONE ? refuse_if_needed(directory, secret, "key") : status;
}

static int check_nodes(const char *directory)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);
	int status = CTL_DONE;

	for (size_t i = 0; i < count && status == CTL_DONE; i++)
		status = check_node(directory, &nodes[i]);
	free(nodes);
	if (status == CTL_DONE)
		status = refuse_if_needed(directory, "/etc/passwd", "list of users");
	return status == CTL_DONE ? refuse_if_needed(directory, CONFIG_DIRECTORY, "configuration")
				  : status;
}

/* A mount at or below the directory would move away with the original, or forbid the rename. */
static int check_mounts(const char *directory)
{
	struct mount_table t;
	int status = CTL_DONE;

	mount_table_read(&t);
	for (size_t i = 0; i < t.count && status == CTL_DONE; i++) {
		if (!path_below(directory, t.entries[i].target))
			continue;
		ctl_message("%s is a mount point, so %s can't become a link: adopt the directories "
			    "in it one by one",
			    t.entries[i].target, directory);
		status = CTL_REFUSED;
	}
	mount_table_free(&t);
	return status;
}

int adopt_check_directory(const char *directory)
{
	char copy[PATH_MAX];
	int status = check_nodes(directory);

	if (status == CTL_DONE)
		status = check_mounts(directory);
	snprintf(copy, sizeof(copy), "%s", directory);
	const char *parent = dirname(copy);
	if (status != CTL_DONE || access(parent, W_OK) == 0)
		return status;
	ctl_message("%s: cannot make a link there: %s", parent, strerror(errno));
	return CTL_REFUSED;
}

/* Lists the directories in `directory` that hold nothing of a package, as far as they fit. */
static void list_drop_ins(const struct packages *p, const char *directory, char *out, size_t size)
{
	struct dirent **names = NULL;
	char path[PATH_MAX + NAME_MAX + 2];
	struct stat st;
	const int count = scandir(directory, &names, NULL, alphasort);

	for (int n = 0; n < count; n++) {
		const char *name = names[n]->d_name;
		const size_t used = strlen(out);

		snprintf(path, sizeof(path), "%s/%s", directory, name);
		if (name[0] != '.' && lstat(path, &st) == 0 && S_ISDIR(st.st_mode) &&
		    !packages_owner_below(p, path) &&
		    (size_t)snprintf(out + used, size - used, " %s", path) >= size - used)
			out[used] = '\0';
		free(names[n]);
	}
	free(names);
}

int adopt_check_packages(const char *directory)
{
	struct packages p = {0};
	char safe[400] = "";
	const char *failed = packages_read(directory, &p);
	const char *package = packages_owner_below(&p, directory);

	if (package) {
		list_drop_ins(&p, directory, safe, sizeof(safe));
		ctl_message(
			"the package %s owns files in %s, so its update or purge would change all "
			"machines: keep a copy in step instead (tallyctl help local-copies)%s%s",
			package, directory, safe[0] ? ", or adopt one of these:" : "", safe);
	} else if (failed) {
		ctl_message("%s fails, so it is unknown whether a package owns files in %s: mend "
			    "it, or give --force",
			    failed, directory);
	}
	const int status = package || failed ? CTL_REFUSED : CTL_DONE;
	packages_free(&p);
	return status;
}

int adopt_check_owners(const struct import *i)
{
	char text[OWNERS_TEXT_BYTES];

	if (!owners_differ(i, text))
		return CTL_DONE;
	ctl_message("%s: give the account one number on all machines, or give --force", text);
	return CTL_REFUSED;
}

/* Returns true for the name of a file or directory that booting, the network or a login needs. */
static bool is_needed_early(const char *name, size_t size)
{
	static const char *const names[] = {
		"hosts",     "hostname",       "resolv.conf", "nsswitch.conf",   "network",
		"netplan",   "NetworkManager", "fstab",       "fuse.conf",       "systemd",
		"udev",      "ld.so.conf.d",   "passwd",      "shadow",          "group",
		"pam.d",     "security",       "sudoers",     "sudoers.d",       "ssh",
		".ssh",      "sshd_config",    "sssd",        "authorized_keys", "tallyfs",
		"wireguard", "alternatives"};

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		if (strlen(names[i]) == size && memcmp(names[i], name, size) == 0)
			return true;
	return false;
}

static void warn_needed_early(const char *directory, const char *below)
{
	ctl_message("warning: %s%s%s may be needed to start the node or to log in, but can't be "
		    "read while the mount is down",
		    directory, below[0] ? "/" : "", below);
}

/* Returns true if booting, the network or a login needs this directory. It goes by the directory's
 * name, and by the name of its ancestor directly below /etc. */
static bool directory_is_needed_early(const char *directory)
{
	const char *name = strrchr(directory, '/') + 1, *in_etc = path_below("/etc", directory);

	return is_needed_early(name, strlen(name)) ||
	       (in_etc && is_needed_early(in_etc, strcspn(in_etc, "/")));
}

/* Returns true if the relative `target` of the symlink `below` climbs out of the tree. */
static bool climbs_out(const char *below, const char *target)
{
	int depth = 0;

	for (; *below; below++)
		depth += *below == '/';
	while (*target && depth >= 0) {
		size_t size = strcspn(target, "/");

		if (size == 2 && strncmp(target, "..", 2) == 0)
			depth--;
		else if (size > 1 || (size == 1 && target[0] != '.'))
			depth++;
		target += size + (target[size] == '/');
	}
	return depth < 0;
}

/* Returns a warning text if the symlink `below` points outside the directory being adopted, and
 * otherwise NULL. `target` receives the link's target. */
static const char *link_problem(const struct local_tree *tree, const char *below,
				char target[PATH_MAX])
{
	ssize_t size = readlinkat(tree->fd, below, target, PATH_MAX - 1);

	target[size < 0 ? 0 : size] = '\0';
	if (target[0] != '/')
		return climbs_out(below, target)
			       ? "it will point to another place, so make it absolute"
			       : NULL;
	const char *inside = path_below(tree->name, target);
	return inside && !climbs_out("", inside) ? NULL : "each machine needs its own target";
}

static void warn_of_files(const struct import *i)
{
	char below[PATH_MAX], target[PATH_MAX];
	size_t skip = i->tree.path.size + 1;
	unsigned count = 0;

	for (size_t n = 1; n < i->local.count; n++) {
		const struct tree_entry *e = &i->local.items[n].entry;

		snprintf(below, sizeof(below), "%.*s", (int)(e->key.size - skip),
			 (const char *)e->key.data + skip);
		if (is_needed_early(below, strlen(below)))
			warn_needed_early(i->tree.name, below);
		const char *problem =
			S_ISLNK(e->mode) ? link_problem(&i->tree, below, target) : NULL;
		if (problem && count++ < WARNINGS_MAX)
			ctl_message("warning: the link %s/%s -> %s leaves the tree: %s",
				    i->tree.name, below, target, problem);
	}
	if (count > WARNINGS_MAX)
		ctl_message("warning: %u more links leave the tree", count - WARNINGS_MAX);
}

/* Warns if only the mode of a directory above the adopted one keeps other users out. In the mount,
 * the files lose that protection. */
static void warn_of_exposure(const struct import *i)
{
	char parent[PATH_MAX];

	if ((i->local.items[0].entry.mode & S_IXOTH) && import_closed_parent(i->tree.name, parent))
		ctl_message("warning: %s keeps other users out of %s, but not out of the shared "
			    "copy: chmod o-rx %s would",
			    parent, i->tree.name, i->tree.name);
}

void adopt_warn(const struct import *i)
{
	if (directory_is_needed_early(i->tree.name))
		warn_needed_early(i->tree.name, "");
	warn_of_files(i);
	warn_of_exposure(i);
	owners_warn_unchecked(&i->local, &i->shared);
}
