/* Rejects paths that `tallyctl adopt` must not turn into a copy (local files that are kept in sync
 * with shared ones), such as a node's own data or key. Also warns of files that identify a machine,
 * and of surprising units. */
#include "ext/adopt/adopt_check.h"

#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/locate/outside.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/adopt/adopt_definition.h"
#include "ext/reports/copy_report.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Refuses to adopt `directory` if it contains the file `path`, which a node needs in order to
 * start. `what` names the file's purpose in the message. */
static int refuse_if_contains(const char *directory, const char *path, const char *what)
{
	char real[PATH_MAX];

	if (!path[0] || (!path_below(directory, path) &&
			 (!realpath(path, real) || !path_below(directory, real))))
		return CTL_DONE;
	return ctl_refuse(
		"%s contains %s, the %s that the node needs in order to start: it must stay local",
		directory, path, what);
}

/* Refuses a directory that is inside the node's data, or contains its data or its key file. */
static int check_node(const char *directory, const struct local_node *n)
{
	struct node_config config = {0};

	if (n->data[0] && path_below(n->data, directory))
		return refuse_if_contains(n->data, directory, "data");
	node_config_read_arguments(n->pid, &config);
	int status = refuse_if_contains(directory, n->data, "data");
	return status == CTL_DONE ? refuse_if_contains(directory, config.secret, "key") : status;
}

/* Refuses a path with files that a local node needs to start, which includes /etc/passwd. */
static int check_nodes(const char *local)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);
	int status = CTL_DONE;

	for (size_t i = 0; i < count && status == CTL_DONE; i++)
		status = check_node(local, &nodes[i]);
	free(nodes);
	if (status == CTL_DONE && path_below(local, "/etc"))
		status = refuse_if_contains(local, "/etc/passwd", "list of users");
	return status;
}

/* Returns true, after printing an error, if `path` overlaps `other` or its resolved form. */
static bool overlaps(const char *path, const char *what, const char *other, const char *remedy)
{
	char real[PATH_MAX];

	if (!copy_paths_overlap(path, other) &&
	    !(realpath(other, real) && copy_paths_overlap(path, real)))
		return false;
	ctl_message("%s overlaps %s %s: %s", path, what, other, remedy);
	return true;
}

/* Refuses a path that overlaps a tallyfs mount. Paths are compared as text, as a mount may hang. */
static int check_mounts(const char *path)
{
	struct mount_table mounts;
	int status = CTL_DONE;

	mount_table_read(&mounts);
	for (size_t i = 0; i < mounts.count && status == CTL_DONE; i++) {
		if (!mounts.entries[i].tallyfs ||
		    !copy_paths_overlap(path, mounts.entries[i].target))
			continue;
		status = ctl_refuse(
			"%s overlaps the mount %s: give a local path, and the shared one in --name",
			path, mounts.entries[i].target);
	}
	mount_table_free(&mounts);
	return status;
}

/* Refuses a PATH that overlaps what tallyfs needs, lacks its directory, or is a link. */
static int check_path(const char *path)
{
	char target[PATH_MAX] = "";
	const char *last;

	if (check_mounts(path) != CTL_DONE || check_nodes(path) != CTL_DONE ||
	    overlaps(path, "the configuration", SERVICE_CONF_DIR, "it must stay local") ||
	    overlaps(path, "the state directory", copy_state_root(), "it must stay local"))
		return CTL_REFUSED;
	const int dir = copy_local_parent(path, &last);
	if (dir < 0)
		return ctl_refuse("the directory above %s: %s", path, strerror(-dir));
	const bool is_link = readlinkat(dir, last, target, sizeof(target) - 1) > 0;
	close(dir);
	if (is_link)
		ctl_message("%s is a link to %s: give a real file or directory, or remove the link "
			    "first",
			    path, target);
	return is_link ? CTL_REFUSED : CTL_DONE;
}

/* Returns true, after printing an error, if the paths or the names of two copies overlap. */
static bool refuse_overlapping_copy(const struct copy_options *o, const struct copy_options *other)
{
	for (const char *const *path = o->paths; *path; path++)
		for (const char *const *taken = other->paths; *taken; taken++)
			if (overlaps(*path, "the copy", *taken, "unadopt that first"))
				return true;
	if (!other->name || !other->paths[0] || !copy_paths_overlap(o->name, other->name))
		return false;
	ctl_message("the name %s overlaps %s, which the copy %s uses: give a different --name",
		    o->name, other->name, other->paths[0]);
	return true;
}

/* Debian's installer gives the machine's own name the address 127.0.1.1. */
static bool names_this_machine(const char *hosts)
{
	return program_succeeds(
		(const char *[]){"grep", "-Eq", "^\\s*127\\.0\\.1\\.1\\s", hosts, NULL});
}

/* Returns why `path` should differ between machines, or NULL. */
static const char *why_machine_specific(const char *path)
{
	static const struct {
		const char *pattern, *reason;
	} rows[] = {
		{"/etc/@(hostname|machine-id)", "identifies this machine"},
		{"/etc/ssh/ssh_host_*", "identifies this machine"},
		{"/etc/fstab", "names this machine's disks, and others may not boot with it"},
		{"/etc/@(passwd|shadow|group|gshadow)",
		 "has the accounts that packages create on each machine"},
		{"/etc/systemd?(/system?(/*.wants))", "says which units this machine enables; "
						      "adopt single units or drop-in directories"},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
		if (fnmatch(rows[i].pattern, path, FNM_EXTMATCH) == 0)
			return rows[i].reason;
	if (strcmp(path, "/etc/hosts") == 0 && names_this_machine(path))
		return "has a 127.0.1.1 line, which names only this machine; list the real "
		       "addresses of all machines in the shared file instead";
	return NULL;
}

/* Asks before a file such as /etc/hostname becomes the same on all machines. */
static int confirm_machine_specific(const struct ctl *ctl, const char *path)
{
	const char *reason = why_machine_specific(path);

	if (!reason)
		return CTL_DONE;
	ctl_message("warning: %s %s", path, reason);
	if (adopt_agrees(ctl, "Make it the same on all machines anyway?"))
		return CTL_DONE;
	return ctl_refuse("nothing has changed; to share %s anyway, add --yes", path);
}

/* Refuses a copy for which this machine's status report has no space. */
static int check_count(const struct copy_options *o, const struct copy_list *all)
{
	size_t bytes = strlen(o->name);

	if (bytes > COPY_NAME_BYTES_MAX)
		return ctl_refuse(
			"the name of a copy can have at most %u bytes: give a shorter --name",
			COPY_NAME_BYTES_MAX);
	for (size_t i = 0; i < all->count; i++)
		bytes += all->items[i].name ? strlen(all->items[i].name) : 0;
	if (all->count < COPIES_MAX && bytes <= COPIES_NAME_BYTES_MAX)
		return CTL_DONE;
	return ctl_refuse("a machine can have at most %u copies, with names of %u KiB in all: "
			  "adopt a whole directory, or several paths as one copy",
			  COPIES_MAX, COPIES_NAME_BYTES_MAX >> 10);
}

int adopt_check_new(const struct ctl *ctl, const struct copy_options *o)
{
	char directory[COPY_FILE_BYTES];
	struct copy_list all;
	int status = outside_require(ctl->options, copy_options_directory(directory),
				     "the commands of this machine");

	for (const char *const *path = o->paths; *path && status == CTL_DONE; path++)
		status = check_path(*path);
	copy_list_read(&all);
	if (status == CTL_DONE)
		status = check_count(o, &all);
	for (size_t i = 0; i < all.count && status == CTL_DONE; i++)
		if (refuse_overlapping_copy(o, &all.items[i]))
			status = CTL_REFUSED;
	copy_list_free(&all);
	for (const char *const *path = o->paths; *path && status == CTL_DONE; path++)
		status = confirm_machine_specific(ctl, *path);
	return status;
}

/* Says so if a unit is stopped, only groups others, or will be restarted instead of reloaded. */
static void describe_unit(const struct copy_options *o, const char *unit)
{
	char value[SERVICE_VALUE_BYTES], restart[SERVICE_VALUE_BYTES];

	if (service_property(unit, "ActiveState", value, NULL) &&
	    (strcmp(value, "inactive") == 0 || strcmp(value, "failed") == 0))
		ctl_message("the unit %s is not running (%s); changes are still installed", unit,
			    value);
	/* ConsistsOf alone is no sign of a group: fail2ban is a part of nftables. */
	if ((strstr(unit, ".target") || service_has(unit, "ExecStart", "*/bin/true ;*")) &&
	    service_property(unit, "ConsistsOf", value, NULL))
		ctl_message("the unit %s only groups others (%s)%s", unit,
			    *value ? value : "none at present",
			    o->verify ? "" : ", and hides their failure; name them in --reload");
	if (copy_options_lists(o->restarts, unit))
		return;
	snprintf(restart, sizeof(restart), "restart %s", unit);
	if (service_has(unit, "CanReload", "no"))
		ctl_message("the unit %s can't reload, so it is restarted at each change", unit);
	else if (o->command && strstr(o->command, restart))
		ctl_message("the unit %s may be restarted by the command, not only reloaded", unit);
}

void adopt_describe_units(const struct copy_options *o)
{
	const char *unit;

	for (size_t i = 0; (unit = copy_options_unit(o, i)); i++)
		describe_unit(o, unit);
}
