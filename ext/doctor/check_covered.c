/* Finds bind mounts that cover a file inside the tallyfs mount, in all mount namespaces. The kernel
 * detaches such a mount when another machine changes the file. The check asks the node which paths
 * are files, so that it never touches the mount. */
#include "base/clock.h"
#include "ext/doctor/checks.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define COVERED_SHOWN 10u

struct covered_check {
	struct findings *findings;
	struct ctl *ctl;
	dev_t device;
	int64_t end_ns;            /* Any user can make namespaces with many mounts. */
	json_t *namespaces, *keys; /* These sets have what was examined already. */
	unsigned count;
	bool incomplete;
};

/* Adds `name` to the set, and returns whether it was new. */
static bool add_if_new(json_t *set, const char *name)
{
	return !json_object_get(set, name) &&
	       json_object_set_new_nocheck(set, name, json_true()) == 0;
}

/* Returns false, and marks the search incomplete, once the result or time limit is reached. */
static bool search_may_continue(struct covered_check *c)
{
	c->incomplete |= c->count >= COVERED_SHOWN || clock_mono_ns() > c->end_ns;
	return !c->incomplete;
}

/* Asks the node, without needing a quorum, whether `key` exists and is no directory. */
static bool is_shared_file(struct covered_check *c, const char *key)
{
	struct client_call call = {.endpoint = 0, .no_failover = true};
	const struct rpc_request r = {.type = REQUEST_GET,
				      .flags = REQUEST_SERIAL | REQUEST_KEYS_ONLY,
				      .key = span_of_string(key)};

	if (!command_key_valid(r.key))
		return false;
	c->incomplete |= client_call(c->ctl->client, &call, &r) != 0;
	const bool found = call.response.kvs_count > 0 && !S_ISDIR(call.response.kvs[0].mode);
	client_call_done(&call);
	return found;
}

/* Warns, once per file, if the mount `m` covers a file of the tallyfs mount `parent`. */
static void check_child_mount(struct covered_check *c, const char *process,
			      const struct mount_entry *parent, const struct mount_entry *m)
{
	const char *rest = path_below(parent->target, m->target),
		   *top = path_below("/", parent->root);
	char key[2 * PATH_MAX], where[NAME_MAX + 32] = "";

	if (!rest || !top)
		return;
	snprintf(key, sizeof(key), "%s%s%s", top, *top && *rest ? "/" : "", rest);
	if (!add_if_new(c->keys, key) || !is_shared_file(c, key))
		return;
	c->count++;
	if (strcmp(process, "self") != 0)
		snprintf(where, sizeof(where), " (as pid %s sees it)", process);
	findings_add(
		c->findings, FINDING_WARNING, "mount",
		"%s%s is a mount over a file, which is detached when another machine changes %s",
		m->target, where, key);
	findings_remedy(c->findings, "use a local copy of the directory, with a variant NAME##NODE "
				     "for this machine; see tallyctl help adopt");
}

/* Examines the mount namespace of /proc/`process`, unless it was examined already. */
static void check_namespace(struct covered_check *c, const char *process)
{
	char path[NAME_MAX + 32], name[64] = "";
	struct mount_table t;

	snprintf(path, sizeof(path), "/proc/%s/ns/mnt", process);
	if (readlink(path, name, sizeof(name) - 1) > 0 && !add_if_new(c->namespaces, name))
		return;
	mount_table_read_of(process, &t);
	const struct mount_entry *end = t.entries + t.count;
	for (const struct mount_entry *p = t.entries; p < end && search_may_continue(c); p++)
		for (const struct mount_entry *m = t.entries; p->device == c->device && m < end;
		     m++)
			if (m->parent_id == p->id && search_may_continue(c))
				check_child_mount(c, process, p, m);
	mount_table_free(&t);
}

void check_covered(struct findings *f, struct ctl *ctl, const struct node_config *config)
{
	if (!config->device)
		return;
	struct covered_check c = {.findings = f,
				  .ctl = ctl,
				  .device = config->device,
				  .end_ns = clock_mono_ns() + ctl->options->timeout_ns,
				  .namespaces = json_object(),
				  .keys = json_object()};
	DIR *processes = opendir("/proc");

	check_namespace(&c, "self");
	for (const struct dirent *e;
	     processes && search_may_continue(&c) && (e = readdir(processes));)
		if (strtol(e->d_name, NULL, 10) > 0)
			check_namespace(&c, e->d_name);
	if (processes)
		closedir(processes);
	if (c.incomplete)
		findings_add(f, FINDING_SKIPPED, "mount",
			     "the search for mounts over files was incomplete");
	json_decref(c.namespaces);
	json_decref(c.keys);
}
