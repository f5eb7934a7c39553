/* Finds the node to connect to, and the key (the path within the cluster) that a command's path
 * argument names. s->here is the tallyfs mount of the working directory, and s->there that of the
 * argument. A "copy" is a local path that `tallyctl adopt` keeps in sync with a shared one. */
#include "cmd/tallyctl/locate/locate.h"

#include "base/alloc.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/path_walk.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/members/identity.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct search {
	struct ctl_options *options;
	struct ctl_location *out;
	struct mount_table mounts;
	const struct mount_entry *here;  /* The tallyfs mount of the working directory, or NULL. */
	const struct mount_entry *there; /* The tallyfs mount of the path argument, or NULL. */
	bool lost;                       /* True if the working directory is unknown. */
	bool only_reads;
	bool takes_copies; /* True if a path in a local copy means the shared file. */
	bool (*find_copy)(const char *path, struct copied_path *out);
	struct copied_path copy; /* This field is zeroed unless the path lies in a copy. */
};

static const struct mount_entry *tallyfs_mount(const struct search *s, const char *real)
{
	const struct mount_entry *m = mount_table_find(&s->mounts, real);

	return m && m->tallyfs ? m : NULL;
}

/* Resolves a local path into `real`. *mount becomes its tallyfs mount, or NULL. If the mount hangs,
 * a read-only command continues without following the links in it. */
static int resolve(const struct search *s, const char *path, char real[PATH_MAX],
		   const struct mount_entry **mount)
{
	int error = path_walk(&s->mounts, path, s->options->timeout_ns, LINKS_LIKE_KERNEL, real);

	if (error == -ETIMEDOUT && s->only_reads) {
		s->out->unresolved = true;
		error = path_walk(&s->mounts, path, 0, LINKS_LOCAL, real);
	}
	if (error == -ETIMEDOUT)
		return ctl_give_up(
			"%s: the mount does not answer: cd out of it, and give a key instead",
			path);
	if (error)
		return ctl_refuse("%.300s: %s", path,
				  error == -ENOENT ? "the working directory no longer exists"
						   : strerror(-error));
	*mount = tallyfs_mount(s, real);
	return CTL_DONE;
}

static int refuse_untrusted(const struct mount_entry *m)
{
	return ctl_refuse("%s was mounted by user %u, and may be a fake: if you trust that user, "
			  "give the node's data directory in --endpoints",
			  m->target, (unsigned)m->owner);
}

/* Finds the node of a trusted mount. Returns false if its data directory is unknown. */
static bool node_of_mount(const struct mount_entry *m, struct local_node *out)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);

	*out = (struct local_node){0};
	for (size_t i = 0; i < count; i++)
		if (nodes[i].device == m->device)
			*out = nodes[i];
	free(nodes);
	return out->data[0] != '\0';
}

static int endpoint_append(struct ctl_location *l, const char *text)
{
	size_t used = strlen(l->endpoints), room = sizeof(l->endpoints) - used;

	if ((size_t)snprintf(l->endpoints + used, room, "%s", text) < room)
		return CTL_DONE;
	return ctl_misuse("the list of endpoints is too long");
}

/* Appends the node's data directory, which holds its socket, to the endpoints. */
static int use_node(struct search *s, const struct local_node *n)
{
	if (!n->data[0])
		return ctl_misuse("%s: a container or fsname= hides the data directory of this "
				  "mount: give that directory in --endpoints",
				  n->mountpoint);
	if (!s->out->endpoints[0]) /* Messages name the mount of the first endpoint. */
		snprintf(s->out->mountpoint, sizeof(s->out->mountpoint), "%s", n->mountpoint);
	return endpoint_append(s->out, n->data);
}

static int use_mount(struct search *s, const struct mount_entry *m)
{
	struct local_node node;

	if (!owner_trusted(m->owner))
		return refuse_untrusted(m);
	node_of_mount(m, &node); /* use_node reports a failure. */
	return use_node(s, &node);
}

static int use_only_node(struct search *s)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);
	int status = count == 1 ? use_node(s, nodes) : CTL_USAGE;
	char names[400] = "";

	for (size_t i = 0; i < count; i++)
		snprintf(names + strlen(names), sizeof(names) - strlen(names), "%s%.150s",
			 i ? ", " : "",
			 nodes[i].mountpoint[0] ? nodes[i].mountpoint : nodes[i].data);
	if (count == 0)
		ctl_message("no endpoint: this machine runs no node; create one with tallyctl init "
			    "or join, start a stopped one (tallyfs@NAME.service), or give a node's "
			    "client= address in --endpoints or TALLYCTL_ENDPOINTS");
	else if (count > 1)
		ctl_message("no endpoint: this machine has %zu nodes; cd into a mount, or give one "
			    "in --endpoints: %s",
			    count, names);
	free(nodes);
	return status;
}

/* Copies the endpoints that the user gave, and replaces each mount point with its node's DATA. */
static int use_given_endpoints(struct search *s)
{
	char *copy = xstrdup(s->options->endpoints), *rest = copy, real[PATH_MAX];
	int status = CTL_DONE;

	for (char *one; status == CTL_DONE && (one = strsep(&rest, ","));) {
		const struct mount_entry *m = NULL;

		if (strchr(one, '/') || (one[0] && !strchr(one, ':')))
			status = resolve(s, one, real, &m);
		/* A bare word inside a mount may be a host name. */
		if (m && !strchr(one, '/') && one[0] != '.' && strcmp(real, m->target) != 0)
			m = NULL;
		if (status == CTL_DONE && one != copy)
			status = endpoint_append(s->out, ",");
		if (status == CTL_DONE)
			status = m ? use_mount(s, m) : endpoint_append(s->out, one);
	}
	free(copy);
	return status;
}

/* Asks a running mirror for its cluster ID, because a mirror has no file DATA/node to read the ID
 * from. Returns 0 if the mirror does not answer. */
static uint64_t mirror_cluster_id(const struct search *s, const char *data)
{
	struct ctl_options options = *s->options;

	options.endpoints = data;
	return ctl_ask_cluster_id(&(struct ctl){.options = &options});
}

static uint64_t node_cluster_id(const struct search *s, const char *data)
{
	return mirror_owns_data(data) ? mirror_cluster_id(s, data) : identity_read_cluster_id(data);
}

/* Records the cluster ID of the path's mount, so that endpoints of another one can be refused. */
static int note_cluster(struct search *s)
{
	struct local_node node;

	if (strcmp(s->there->source, s->out->endpoints) == 0)
		return CTL_DONE;
	if (!owner_trusted(s->there->owner))
		return refuse_untrusted(s->there);
	if (node_of_mount(s->there, &node))
		s->out->cluster_id = node_cluster_id(s, node.data);
	return CTL_DONE;
}

/* Uses the user's endpoints, or else the node of the copy or mount, or the only local node. With
 * the user's endpoints, it records the path's cluster ID, so that a mismatch can be refused. */
static int choose_endpoints(struct search *s)
{
	const struct mount_entry *m = s->there ? s->there : s->here;

	if (!s->options->endpoints && s->copy.endpoints[0])
		return endpoint_append(s->out, s->copy.endpoints);
	if (!s->options->endpoints)
		return m ? use_mount(s, m) : use_only_node(s);
	int status = use_given_endpoints(s);
	if (s->copy.endpoints[0] == '/' && strcmp(s->copy.endpoints, s->out->endpoints) != 0)
		s->out->cluster_id = node_cluster_id(s, s->copy.endpoints);
	return status == CTL_DONE && s->there ? note_cluster(s) : status;
}

static bool is_version_argument(const char *text)
{
	return revision_arg_steps(text) || revision_arg_parse(text, &(struct revision_arg){0});
}

/* Turns REV PATH into PATH REV. If both words could be revisions, the first is the path. */
static void put_path_first(char *words[2])
{
	char *first = words[0];

	if (is_version_argument(first) && words[1][0] && !is_version_argument(words[1])) {
		words[0] = words[1];
		words[1] = first;
	}
}

/* Returns the place in `o` that holds the command's path or key, or NULL if the user gave
 * none. `mark` tells which argument that is. */
static char **marked_argument(struct ctl_options *o, enum ctl_path_mark mark, int arguments_max)
{
	int count = o->args_count - 1;

	if (mark == MARK_COPY_OR_TO)
		return o->publish.to ? &o->publish.to : NULL;
	if (mark == MARK_NONE || mark == MARK_COPY || count < 1)
		return NULL;
	if (mark == MARK_PATH_AFTER_REVISION)
		return count > 1 ? &o->args[2] : NULL;
	if (mark == MARK_PATH_AND_REVISION)
		put_path_first(&o->args[1]);
	if (mark != MARK_PATH_OR_REVISION_LAST)
		return &o->args[1];
	bool must_be_path = count > 1 && count == arguments_max;
	return must_be_path || !revision_arg_parse(o->args[count], &(struct revision_arg){0})
		       ? &o->args[count]
		       : NULL;
}

/* Stores the key of `real`, a resolved path in a tallyfs mount, as the command's argument. "./"
 * keeps a PATH from looking like a revision. A KEY keeps its trailing slash, as it may be a
 * prefix. */
static void take_path_in_mount(struct search *s, const char *text, const char *real, bool is_path)
{
	const char *top = s->there->root + 1, *below = path_below(s->there->target, real);
	char key[2 * PATH_MAX - 4];

	snprintf(key, sizeof(key), "%s%s%s", top, *top && *below ? "/" : "", below);
	const char *before = "", *after = "";
	if (is_path && !key[0])
		before = "/";
	else if (is_path && revision_arg_parse(key, &(struct revision_arg){0}))
		before = "./";
	else if (!is_path && key[0] && text[strlen(text) - 1] == '/')
		after = "/";
	snprintf(s->out->argument, sizeof(s->out->argument), "%s%s%s", before, key, after);
	snprintf(s->out->whole_path, sizeof(s->out->whole_path), "%s", real);
}

/* Treats an absolute path outside all tallyfs mounts as a key. Sets also_local if its first
 * component exists on this machine too, because the user may then have meant the local path. */
static void take_key_from_top(struct search *s, const char *text)
{
	const char *key = text + strspn(text, "/");
	char first[PATH_MAX];

	snprintf(first, sizeof(first), "/%.*s", (int)strcspn(key, "/"), key);
	s->out->also_local = access(first, F_OK) == 0;
	snprintf(s->out->argument, sizeof(s->out->argument), "%s%s",
		 revision_arg_parse(key, &(struct revision_arg){0}) ? "./" : "", key);
}

/* If `path` lies in a copy, takes the key and the node of its shared file, and returns true. */
static bool take_copy(struct search *s, const char *path)
{
	struct ctl_location *l = s->out;

	if (!s->find_copy(path, &s->copy))
		return false;
	l->copied_file = s->takes_copies && !s->copy.directory;
	memcpy(l->copy_path, s->copy.local, sizeof(l->copy_path));
	snprintf(l->argument, sizeof(l->argument), "./%s", s->copy.key);
	snprintf(l->whole_path, sizeof(l->whole_path), "%s", s->copy.shared);
	return true;
}

static bool is_in_copy(const struct search *s, const char *path)
{
	struct copied_path found;

	return s->find_copy(path, &found);
}

static bool starts_with_dots(const char *text)
{
	return strncmp(text, "./", 2) == 0 || strncmp(text, "../", 3) == 0;
}

/* Returns true if a relative argument is a path into a mount, and not a key. With ./ or ../ in
 * front, that follows links as the shell does. A bare PATH, such as shared/app in /etc, must spell
 * out the mount point, or a user's link in the working directory could redirect root's keys. A bare
 * KEY is always a key. */
static bool leads_into_mount(const struct search *s, const char *text, bool is_path)
{
	char directory[PATH_MAX], path[2 * PATH_MAX];

	if (starts_with_dots(text)) {
		if (path_walk(&s->mounts, text, 0, LINKS_LOCAL, path) != 0)
			return false;
	} else {
		if (!is_path || !text[0] || !path_working_directory(&s->mounts, directory))
			return false;
		snprintf(path, sizeof(path), "%s/%s", directory[1] ? directory : "", text);
	}
	const struct mount_entry *m = tallyfs_mount(s, path);
	return m && owner_trusted(m->owner);
}

/* Replaces *argument with its key if it is a file system path: absolute, or relative and leading
 * into a mount or a copy. Anything else is a key already. */
static int translate(struct search *s, char **argument, enum ctl_path_mark mark)
{
	const bool is_path = mark != MARK_KEY_FIRST;
	const char *text = *argument;
	char real[PATH_MAX];
	bool absolute = text[0] == '/';
	bool relative = is_path && (s->here || s->lost || strncmp(text, "../", 3) == 0);

	if (!absolute && !relative && leads_into_mount(s, text, is_path)) {
		relative = true;
		s->out->ambiguous = !s->only_reads && !starts_with_dots(text);
	}
	if (s->takes_copies && !absolute && !relative)
		relative = is_in_copy(s, ".") || is_in_copy(s, text);
	if (text[strspn(text, "/")] == '\0' || (!absolute && !relative))
		return CTL_DONE;
	int status = resolve(s, text, real, &s->there);
	if (status != CTL_DONE || (!s->there && !is_path))
		return status;
	if (!s->there && s->takes_copies && (take_copy(s, text) || take_copy(s, real))) {
		*argument = s->out->argument;
		return CTL_DONE;
	}
	if (s->there) {
		take_path_in_mount(s, text, real, is_path);
	} else if (absolute) {
		take_key_from_top(s, text);
	} else {
		return ctl_refuse("%s is %s, which is not in a tallyfs mount", text, real);
	}
	*argument = s->out->argument;
	return CTL_DONE;
}

/* Adds the value of one --only to s->out->only. Sets *whole if it names the root. */
static int translate_only(struct search *s, const char *typed, bool *whole)
{
	const struct mount_entry *earlier = s->there;
	char *text = (char *)typed;
	struct span key;

	s->there = NULL;
	int status = typed[0] == '/' ? translate(s, &text, MARK_PATH_FIRST) : CTL_DONE;
	if (status != CTL_DONE || (status = ctl_tree_path(text, &key)) != CTL_DONE)
		return status;
	if (s->out->also_local)
		ctl_message("--only %s is not in a tallyfs mount: give a path below the mount "
			    "point, or a key without the first slash",
			    typed);
	else if (earlier && s->there && earlier->device != s->there->device)
		ctl_message("--only %s is not in the same mount as the earlier paths; use one "
			    "mount per command",
			    typed);
	else if (key.size == 0 && typed[0] != '/')
		ctl_message("--only %s: give a key, an absolute path, or / for everything", typed);
	else if (key.size > 0 && paths_add(&s->out->only, key) != 0)
		ctl_message("--only: the paths exceed %u bytes in total: give their parent "
			    "directories instead",
			    MIRROR_PATHS_BYTES);
	else {
		*whole |= key.size == 0;
		s->there = s->there ? s->there : earlier;
		return CTL_DONE;
	}
	return CTL_REFUSED;
}

static int translate_all_only(struct search *s)
{
	int status = CTL_DONE;
	bool whole = false;

	for (unsigned i = 0; status == CTL_DONE && s->options->only[i]; i++)
		status = translate_only(s, s->options->only[i], &whole);
	if (whole)
		s->out->only.size = 0;
	return status;
}

/* Builds the path that messages show for a key, by prepending the mount point. */
static void describe_key(struct ctl_location *l, const char *text)
{
	const char *key = text + (strncmp(text, "./", 2) == 0 ? 2 : 0);
	size_t size = strlen(key += strspn(key, "/"));

	while (size > 0 && key[size - 1] == '/')
		size--;
	bool slash = l->mountpoint[0] ? size > 0 : size == 0;
	snprintf(l->whole_path, sizeof(l->whole_path), "%s%s%.*s", l->mountpoint, slash ? "/" : "",
		 (int)size, key);
}

/* Replaces the path argument in `o` by its key, and sets o->endpoints. Both point into `out`. */
int ctl_locate(struct ctl_options *o, const struct ctl_path_rules *rules, struct ctl_location *out)
{
	const enum ctl_path_mark mark = rules->mark;
	struct search s = {.options = o,
			   .out = out,
			   .only_reads = rules->only_reads,
			   .find_copy = rules->find_copy};
	char **argument = marked_argument(o, mark, rules->arguments_max);
	char directory[PATH_MAX];

	*out = (struct ctl_location){.typed = argument ? *argument : NULL, .slot = argument};
	mount_table_read(&s.mounts);
	s.lost = !path_working_directory(&s.mounts, directory);
	s.here = s.lost ? NULL : tallyfs_mount(&s, directory);
	if (s.here) {
		const char *top = s.here->root + 1, *below = path_below(s.here->target, directory);
		snprintf(out->directory, sizeof(out->directory), "%s%s%s%s", top, *top ? "/" : "",
			 below, *below ? "/" : "");
	}
	s.takes_copies = s.only_reads || mark == MARK_FILE || mark == MARK_PATH_OR_REVISION_LAST ||
			 mark == MARK_PATH_AND_REVISION || mark == MARK_PATH_AFTER_REVISION;
	int status = argument ? translate(&s, argument, mark) : translate_all_only(&s);
	if ((mark == MARK_COPY || mark == MARK_COPY_OR_TO) && !argument && o->args_count > 1)
		take_copy(&s, o->args[1]);
	if (status == CTL_DONE && s.takes_copies && !s.only_reads && out->also_local)
		status = ctl_refuse("/%s is not in a tallyfs mount or a copy: give %s a path below "
				    "the mount point, or a key without the first slash%s",
				    out->argument, o->args[0],
				    geteuid() != 0 ? "; for an adopted file, use sudo" : "");
	if (status == CTL_DONE)
		status = choose_endpoints(&s);
	if (status == CTL_DONE && !s.there && !s.copy.endpoints[0])
		describe_key(out, argument ? *argument : "/");
	if (status == CTL_DONE)
		o->endpoints = out->endpoints;
	mount_table_free(&s.mounts);
	return status;
}

/* Refuses endpoints of another cluster than the path's. An unknown ID (0) is accepted. */
static int check_cluster(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS});
	uint64_t id = status == CTL_DONE ? ctl_status_cluster_id(call.response.text) : 0;

	client_call_done(&call);
	if (id == 0 || id == ctl->location->cluster_id)
		return status;
	return ctl_refuse("%s is in another cluster, not the one at %s: omit --endpoints and "
			  "TALLYCTL_ENDPOINTS",
			  ctl->location->whole_path, ctl->location->endpoints);
}

int ctl_key_exists(struct ctl *ctl, struct span key, bool *exists)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {.type = REQUEST_GET,
				      .flags = REQUEST_KEYS_ONLY |
					       (ctl->options->serial ? REQUEST_SERIAL : 0),
				      .key = key};
	const bool answered = ctl_call_quietly(ctl, &call, &r) == 0;
	const int error = call.response.error;
	const bool known = answered && (!error || error == -ENOENT || error == -EISDIR);
	const int status = known ? CTL_DONE : ctl_report_failure(ctl, &call);

	*exists = known && (error == -EISDIR || call.response.kvs_count > 0);
	client_call_done(&call);
	return status;
}

/* Accepts a key such as /etc/nginx only if the cluster has a directory "etc" too. Otherwise the
 * user meant a local path, perhaps in a mount that is missing. */
static int check_top_directory(struct ctl *ctl)
{
	const char *key = ctl->location->argument;
	bool exists;
	const int status = ctl_key_exists(ctl, (struct span){key, strcspn(key, "/")}, &exists);

	if (status != CTL_DONE || exists)
		return status;
	return ctl_refuse("/%s is not in a tallyfs mount: give a path below the mount point, or a "
			  "key without the first slash",
			  key);
}

/* In /etc, "shared/app" is a path into the mount, but could also be meant as a key. A command that
 * writes must not guess if the cluster has a directory "shared", or if the path is the whole
 * mount. */
static int refuse_ambiguous(struct ctl *ctl)
{
	const struct ctl_location *l = ctl->location;
	const struct span top = {l->typed, strcspn(l->typed, "/")};
	bool refuses = l->argument[strspn(l->argument, "./")] == '\0';
	const int status = refuses ? CTL_DONE : ctl_key_exists(ctl, top, &refuses);

	if (status != CTL_DONE || !refuses)
		return status;
	return ctl_refuse(
		"%.200s can mean %.200s or %.200s/%.200s: give the full path that you mean",
		l->typed, l->whole_path, l->mountpoint, l->typed);
}

/* Makes the checks of the path argument that need an answer from the node. */
int ctl_location_check(struct ctl *ctl)
{
	const int status = ctl->location->cluster_id ? check_cluster(ctl) : CTL_DONE;

	if (status == CTL_DONE && ctl->location->ambiguous)
		return refuse_ambiguous(ctl);
	if (status != CTL_DONE || ctl->location->cluster_id)
		return status;
	return ctl->location->also_local ? check_top_directory(ctl) : CTL_DONE;
}
