/* Reads a node's settings from /etc/tallyfs, /etc/fstab, the daemon's arguments and DATA/node. */
#include "cmd/tallyctl/service/node_config.h"

#include "base/shell_word.h"
#include "cmd/lib/pidfile.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/service/service.h"
#include "store/store.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Compares a path with a node's paths. It resolves only DATA, because a mount point may hang. */
static bool paths_match(const char *data, const char *mountpoint, const char *path)
{
	char real[PATH_MAX];

	return !path || strcmp(path, data) == 0 || strcmp(path, mountpoint) == 0 ||
	       (realpath(data, real) && strcmp(path, real) == 0);
}

static void read_options(const char *typed, struct node_config *c)
{
	char list[NODE_OPTIONS_BYTES], value[PATH_MAX];

	snprintf(list, sizeof(list), "%s", typed);
	option_list_normalize(list);
	option_list_get(list, "secret", c->secret);
	c->inotify |= option_list_get(list, "inotify", value);
	if (option_list_get(list, "etcd_client_certs", value))
		c->etcd_certs_optional = strcmp(value, "optional") == 0;
	c->options_known = true;
}

static bool service_matches(const struct service_conf *c, const void *path)
{
	return paths_match(c->data, c->mountpoint, path);
}

/* Fills *out from the file in /etc/tallyfs whose DATA or mount point is `path`, if any. */
static bool find_service(const char *path, struct node_config *out)
{
	struct service_conf c = {.dir = SERVICE_CONF_DIR};

	if (!service_conf_find(&c, service_matches, path))
		return false;
	*out = (struct node_config){0};
	memcpy(out->instance, c.instance, sizeof(out->instance));
	memcpy(out->data, c.data, sizeof(out->data));
	memcpy(out->mountpoint, c.mountpoint, sizeof(out->mountpoint));
	if (service_manager_runs())
		snprintf(out->start, sizeof(out->start), "systemctl start tallyfs@%s", c.instance);
	else
		snprintf(out->start, sizeof(out->start), "tallyfs %s %s -o %s",
			 shell_word(c.data).text,
			 c.mountpoint[0] ? shell_word(c.mountpoint).text : "",
			 shell_word(c.options).text);
	if (service_manager_runs())
		/* The keeper is the process that holds the mount open across daemon restarts. */
		snprintf(out->unmount, sizeof(out->unmount), "systemctl stop tallyfs-keeper@%s",
			 c.instance);
	read_options(c.options, out);
	return true;
}

static bool is_tallyfs_line(const struct mntent *m)
{
	return strcmp(m->mnt_type, "tallyfs") == 0 || strcmp(m->mnt_type, "fuse.tallyfs") == 0;
}

static bool find_fstab_line(const char *path, struct node_config *out)
{
	FILE *f = setmntent("/etc/fstab", "re");
	bool found = false;

	for (struct mntent *m; f && !found && (m = getmntent(f));) {
		if (!is_tallyfs_line(m))
			continue;
		*out = (struct node_config){0};
		snprintf(out->data, sizeof(out->data), "%s", m->mnt_fsname);
		snprintf(out->mountpoint, sizeof(out->mountpoint), "%s", m->mnt_dir);
		snprintf(out->start, sizeof(out->start), "mount %s", shell_word(m->mnt_dir).text);
		read_options(m->mnt_opts, out);
		found = paths_match(out->data, out->mountpoint, path);
	}
	if (f)
		endmntent(f);
	return found;
}

bool node_config_find(const char *path, struct node_config *out)
{
	if (find_fstab_line(path, out) || find_service(path, out))
		return true;
	*out = (struct node_config){0};
	return false;
}

void node_config_read_arguments(pid_t pid, struct node_config *c)
{
	char file[64], *argument = NULL;
	size_t size = 0;

	snprintf(file, sizeof(file), "/proc/%d/cmdline", (int)pid);
	FILE *f = fopen(file, "re");
	if (!f)
		return;
	c->inotify = false; /* A file may have an option that the running daemon lacks. */
	while (getdelim(&argument, &size, '\0', f) > 0)
		read_options(argument + (strncmp(argument, "-o", 2) == 0 ? 2 : 0), c);
	if (c->secret[0] != '/')
		c->secret[0] = '\0';
	free(argument);
	fclose(f);
}

/* Overrides the configured values with those of the mount table and the running daemon. */
static void read_running_node(struct node_config *c)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);

	for (size_t i = 0; i < count; i++) {
		if (strcmp(nodes[i].data, c->data) != 0)
			continue;
		c->mounted = nodes[i].mountpoint[0];
		c->device = nodes[i].device;
		if (c->mounted)
			memcpy(c->mountpoint, nodes[i].mountpoint, sizeof(c->mountpoint));
		if (nodes[i].pid)
			node_config_read_arguments(nodes[i].pid, c);
	}
	free(nodes);
	if (c->device)
		return;
	/* The mount of a daemon in a container may be missing from this process's mount table. */
	const struct pidfile record = pidfile_read(c->data);
	struct node_config other = {0};
	if (!record.pid || !record.device)
		return;
	node_config_read_arguments(record.pid, &other);
	c->device = record.device;
	c->options_known = other.options_known;
	c->inotify = other.inotify;
}

/* Adds a member. A later line of DATA/node replaces an earlier line with the same name. */
static void add_member(struct node_config *c, const struct store_member *m)
{
	unsigned i = 0;

	while (i < c->members_count && strcmp(c->members[i].name, m->name) != 0)
		i++;
	if (i == sizeof(c->members) / sizeof(*c->members))
		return;
	c->members[i] = *m;
	c->members_count += i == c->members_count;
}

/* Reads the name and members from DATA/node, without the lock, which a starting daemon needs. */
static void read_identity(struct node_config *c)
{
	char file[PATH_MAX + 8], line[512];
	struct store_member m;

	snprintf(file, sizeof(file), "%s/node", c->data);
	FILE *f = fopen(file, "re");
	while (f && fgets(line, sizeof(line), f)) {
		if (sscanf(line, "member %63s %127s", m.name, m.address) == 2 ||
		    sscanf(line, "peer %*s %63s %127s", m.name, m.address) == 2)
			add_member(c, &m);
		else if (sscanf(line, "name %63s", m.name) == 1)
			memcpy(c->name, m.name, sizeof(c->name));
	}
	if (f)
		fclose(f);
}

void node_config_read(const char *data, struct node_config *out)
{
	char real[PATH_MAX];

	if (!realpath(data, real))
		snprintf(real, sizeof(real), "%s", data);
	node_config_find(real, out);
	memcpy(out->data, real, sizeof(out->data));
	read_running_node(out);
	if (!out->unmount[0])
		snprintf(out->unmount, sizeof(out->unmount), "umount -c %s",
			 shell_word(out->mountpoint).text);
	read_identity(out);
	out->mirror = mirror_owns_data(real);
}

static bool service_differs(const struct service_conf *c, const void *data)
{
	return !service_matches(c, data);
}

static bool another_is_configured(const char *data)
{
	struct service_conf c = {.dir = SERVICE_CONF_DIR};
	bool found = service_conf_find(&c, service_differs, data);
	FILE *f = setmntent("/etc/fstab", "re");

	for (struct mntent *m; f && !found && (m = getmntent(f));)
		found = is_tallyfs_line(m) && !paths_match(m->mnt_fsname, m->mnt_dir, data);
	if (f)
		endmntent(f);
	return found;
}

/* Returns the data directory of the only configured node if no node runs, and otherwise NULL. */
const char *node_config_only_stopped(void)
{
	static struct node_config c;
	struct local_node *nodes;

	if (!node_config_find(NULL, &c) || daemon_runs(c.data) || another_is_configured(c.data))
		return NULL;
	size_t running = local_nodes_list(&nodes);
	free(nodes);
	return running == 0 ? c.data : NULL;
}

bool access_is_denied(const char *path)
{
	return geteuid() != 0 && access(path, R_OK) != 0 && errno == EACCES;
}

bool node_config_report_stopped(const char *data)
{
	struct node_config c;
	char name[STORE_NAME_MAX];

	if (!data || !store_read_name(data, name) || daemon_runs(data))
		return false;
	node_config_read(data, &c);
	ctl_message("the node is stopped (%s, in %s): %s%s%s", name, c.data,
		    c.start[0] ? "run `" : "start it again", c.start, c.start[0] ? "`" : "");
	return true;
}
