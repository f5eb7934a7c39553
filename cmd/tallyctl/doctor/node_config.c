/* Reads a node's settings from /etc/tallyfs, /etc/fstab, the daemon's arguments and DATA/node. */
#include "cmd/tallyctl/doctor/node_config.h"

#include "cmd/tallyctl/locate/local_nodes.h"

#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CONFIG_DIRECTORY "/etc/tallyfs/"
#define CONFIG_SUFFIX ".conf"

/* Takes the value of secret= from a list of mount options. */
static void take_secret(struct node_config *c, const char *options)
{
	static const char name[] = "secret=";

	for (const char *at = options; (at = strstr(at, name)); at++) {
		const char *value = at + strlen(name);
		if (at == options || at[-1] == ',')
			snprintf(c->secret, sizeof(c->secret), "%.*s", (int)strcspn(value, ","),
				 value);
	}
}

/* Returns the value if the line of a systemd environment file assigns `name`, or else NULL. */
static const char *assigned_value(char *line, const char *name)
{
	size_t size = strlen(name);

	if (strncmp(line, name, size) != 0 || line[size] != '=')
		return NULL;
	char *value = line + size + 1;
	bool quoted = *value == '"' || *value == '\'';
	value[quoted + strcspn(value + quoted, !quoted ? "\n" : *value == '"' ? "\"" : "'")] = '\0';
	return value + quoted;
}

static void read_service_file(const char *file, struct node_config *c)
{
	const char *instance = file + strlen(CONFIG_DIRECTORY), *value;
	char line[2 * PATH_MAX];
	FILE *f = fopen(file, "re");

	*c = (struct node_config){0};
	snprintf(c->start, sizeof(c->start), "systemctl start tallyfs@%.*s",
		 (int)(strlen(instance) - strlen(CONFIG_SUFFIX)), instance);
	while (f && fgets(line, sizeof(line), f)) {
		if ((value = assigned_value(line, "DATA")))
			snprintf(c->data, sizeof(c->data), "%s", value);
		else if ((value = assigned_value(line, "MOUNTPOINT")))
			snprintf(c->mountpoint, sizeof(c->mountpoint), "%s", value);
		else if ((value = assigned_value(line, "OPTIONS")))
			take_secret(c, value);
	}
	if (f)
		fclose(f);
}

/* Compares a path with a node's paths. It resolves only DATA, because a mount point may hang. */
static bool config_matches(const struct node_config *c, const char *path)
{
	char real[PATH_MAX];

	return c->data[0] &&
	       (!path || strcmp(path, c->data) == 0 || strcmp(path, c->mountpoint) == 0 ||
		(realpath(c->data, real) && strcmp(path, real) == 0));
}

static bool find_service(const char *path, struct node_config *out)
{
	glob_t files = {0};
	bool found = false;

	glob(CONFIG_DIRECTORY "*" CONFIG_SUFFIX, 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc && !found; i++) {
		read_service_file(files.gl_pathv[i], out);
		found = config_matches(out, path);
	}
	globfree(&files);
	return found;
}

static bool find_fstab_line(const char *path, struct node_config *out)
{
	FILE *f = setmntent("/etc/fstab", "re");
	bool found = false;

	for (struct mntent *m; f && !found && (m = getmntent(f));) {
		if (strcmp(m->mnt_type, "tallyfs") != 0 && strcmp(m->mnt_type, "fuse.tallyfs") != 0)
			continue;
		*out = (struct node_config){0};
		snprintf(out->data, sizeof(out->data), "%s", m->mnt_fsname);
		snprintf(out->mountpoint, sizeof(out->mountpoint), "%s", m->mnt_dir);
		snprintf(out->start, sizeof(out->start), "mount %s", m->mnt_dir);
		take_secret(out, m->mnt_opts);
		found = config_matches(out, path);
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

/* Takes the key file from the daemon's arguments. A relative path there can't be resolved. */
static void read_arguments(pid_t pid, struct node_config *c)
{
	char file[64], *argument = NULL;
	size_t size = 0;

	snprintf(file, sizeof(file), "/proc/%d/cmdline", (int)pid);
	FILE *f = fopen(file, "re");
	if (!f)
		return;
	while (getdelim(&argument, &size, '\0', f) > 0)
		take_secret(c, argument + (strncmp(argument, "-o", 2) == 0 ? 2 : 0));
	if (c->secret[0] != '/')
		c->secret[0] = '\0';
	free(argument);
	fclose(f);
}

static void read_running_node(struct node_config *c)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);

	for (size_t i = 0; i < count; i++) {
		if (strcmp(nodes[i].data, c->data) != 0)
			continue;
		c->mounted = nodes[i].mountpoint[0];
		if (c->mounted)
			memcpy(c->mountpoint, nodes[i].mountpoint, sizeof(c->mountpoint));
		if (nodes[i].pid)
			read_arguments(nodes[i].pid, c);
	}
	free(nodes);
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

/* Reads DATA/node (store/cluster/identity.h) without its lock, which a starting daemon needs. */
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
	read_identity(out);
}
