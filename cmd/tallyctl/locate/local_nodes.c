/* Lists the nodes of this machine. The mount table names most of them. The running daemons add the
 * nodes without a mount, and the data directories that fsname= hides. */
#include "cmd/tallyctl/locate/local_nodes.h"

#include "base/alloc.h"
#include "cmd/lib/pidfile.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct node_list {
	struct local_node *nodes;
	size_t count;
};

static struct local_node *node_add(struct node_list *l, dev_t device)
{
	l->nodes = xreallocarray(l->nodes, l->count + 1, sizeof(*l->nodes));
	l->nodes[l->count] = (struct local_node){.device = device};
	return &l->nodes[l->count++];
}

static struct local_node *node_of_device(struct node_list *l, dev_t device)
{
	for (size_t i = 0; i < l->count; i++)
		if (l->nodes[i].device == device)
			return &l->nodes[i];
	return NULL;
}

/* Adds one node per tallyfs mount of root or this user. Bind mounts share a device and a node. */
static void add_mounts(struct node_list *l)
{
	struct mount_table t;

	mount_table_read(&t);
	for (const struct mount_entry *m = t.entries; m < t.entries + t.count; m++) {
		if (!m->tallyfs || !owner_trusted(m->owner))
			continue;
		struct local_node *n = node_of_device(l, m->device);
		if (!n)
			n = node_add(l, m->device);
		snprintf(n->source, sizeof(n->source), "%s", m->source);
		if (m->source[0] == '/')
			snprintf(n->data, sizeof(n->data), "%s", m->source);
		if (!n->mountpoint[0] && strcmp(m->root, "/") == 0)
			snprintf(n->mountpoint, sizeof(n->mountpoint), "%s", m->target);
	}
	mount_table_free(&t);
}

/* Returns true if the process is named tallyfs, and has a trusted real user. The effective user
 * proves nothing, because any user can run a set-user-ID program under that name. */
static bool is_trusted_daemon(pid_t pid)
{
	char path[64], line[128];
	unsigned uid;
	bool trusted = false;

	snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
	FILE *f = fopen(path, "re");
	if (!f)
		return false;
	bool named = fgets(line, sizeof(line), f) && strcmp(line, "Name:\ttallyfs\n") == 0;
	while (named && !trusted && fgets(line, sizeof(line), f))
		trusted = sscanf(line, "Uid: %u", &uid) == 1 && owner_trusted(uid);
	fclose(f);
	return trusted;
}

static bool shares_mount_namespace(pid_t pid)
{
	char path[64], own[64] = "", other[64] = "";

	snprintf(path, sizeof(path), "/proc/%d/ns/mnt", (int)pid);
	return readlink("/proc/self/ns/mnt", own, sizeof(own) - 1) > 0 &&
	       readlink(path, other, sizeof(other) - 1) > 0 && strcmp(own, other) == 0;
}

/* Finds the data directory of a daemon, which keeps DATA/lock open. */
static bool find_data(pid_t pid, char data[PATH_MAX])
{
	static const char lock[] = "/lock";
	char path[64];
	bool found = false;

	snprintf(path, sizeof(path), "/proc/%d/fd", (int)pid);
	DIR *fds = opendir(path);
	for (struct dirent *e; fds && !found && (e = readdir(fds));) {
		ssize_t end = readlinkat(dirfd(fds), e->d_name, data, PATH_MAX - 1) -
			      (ssize_t)strlen(lock);
		if (end <= 0 || memcmp(data + end, lock, strlen(lock)) != 0)
			continue;
		data[end] = '\0';
		found = pidfile_read_pid(data) == pid;
	}
	if (fds)
		closedir(fds);
	return found;
}

/* Returns the node of the mount that the daemon in `data` has recorded, or NULL. */
static struct local_node *node_of_daemon(struct node_list *l, const char *data,
					 const struct pidfile *record)
{
	for (size_t i = 0; i < l->count; i++) {
		struct local_node *n = &l->nodes[i];
		/* A daemon that is still starting has not recorded its mount. */
		if (!record->device && strcmp(n->data, data) == 0)
			return n;
		if (record->device && n->device == record->device &&
		    strcmp(n->source, record->source) == 0)
			return n;
	}
	return NULL;
}

/* If `pid` is a trusted daemon, attaches it to its mount's node, or adds a node without a mount. */
static void add_daemon(struct node_list *l, pid_t pid)
{
	char data[PATH_MAX];

	if (!is_trusted_daemon(pid) || !find_data(pid, data))
		return;
	const struct pidfile record = pidfile_read(data);
	struct local_node *n = node_of_daemon(l, data, &record);
	if (!n && !record.device && shares_mount_namespace(pid))
		n = node_add(l, 0);
	if (!n)
		return;
	/* Two daemons with the same fsname= can have recorded the same mount. One of them has lost
	 * an earlier mount, and a wrong guess would send commands to another cluster. */
	const bool certain = ++n->daemons == 1;
	snprintf(n->data, sizeof(n->data), "%s", certain ? data : "");
	n->pid = certain ? pid : 0;
}

/* Clears n->data if that directory's daemon serves another mount. A container's mount names DATA by
 * the container's path, where the host may have another node. */
static void drop_foreign_data(struct local_node *n)
{
	if (n->daemons || !n->data[0])
		return;
	const struct pidfile record = pidfile_read(n->data);
	if ((record.pid || record.hidden) && record.device && record.device != n->device)
		n->data[0] = '\0';
}

size_t local_nodes_list(struct local_node **out)
{
	struct node_list l = {0};
	DIR *processes = opendir("/proc");

	add_mounts(&l);
	for (struct dirent *e; processes && (e = readdir(processes));) {
		pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);
		if (pid > 0)
			add_daemon(&l, pid);
	}
	if (processes)
		closedir(processes);
	for (size_t i = 0; i < l.count; i++)
		drop_foreign_data(&l.nodes[i]);
	*out = l.nodes;
	return l.count;
}

bool mirror_owns_data(const char *data)
{
	char path[PATH_MAX + 8];

	snprintf(path, sizeof(path), "%s/mirror", data);
	return access(path, F_OK) == 0;
}

bool local_node_is_only(const char *data)
{
	struct local_node *nodes;
	const bool only = local_nodes_list(&nodes) == 1 && strcmp(nodes->data, data) == 0;

	free(nodes);
	return only;
}
