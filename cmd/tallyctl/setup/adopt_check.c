/* Finds what `tallyctl adopt` must not share. */
#include "cmd/tallyctl/setup/adopt_check.h"

#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/tree/import.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONFIG_DIRECTORY "/etc/tallyfs"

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

int adopt_check_local(const char *local)
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);
	int status = CTL_DONE;

	for (size_t i = 0; i < count && status == CTL_DONE; i++)
		status = check_node(local, &nodes[i]);
	free(nodes);
	if (status == CTL_DONE && path_below(local, "/etc"))
		status = refuse_if_needed(local, "/etc/passwd", "list of users");
	return status == CTL_DONE ? refuse_if_needed(local, CONFIG_DIRECTORY, "configuration")
				  : status;
}

/* Returns why a file is not imported, or NULL. */
static const char *import_obstacle(const struct copy *c, const struct copy_file *f, bool all)
{
	const char *name = f->name[0] ? f->name + 1 : c->options.key;

	if (strstr(name, COPY_VARIANT) || ctl_key_reserved((struct span){name, strlen(name)}))
		return "a reserved name: rename it, or give --exclude";
	if (S_ISLNK(f->mode))
		return NULL;
	if (f->mode & S_IWOTH && !c->options.owner.has_uid)
		return "all users can write it: run chmod o-w";
	if (copy_local_denied(c, f) & S_IRWXO)
		return "its ACL keeps a user out, but is not shared: run chmod o=";
	return all || !f->name[0] || f->mode & S_IROTH
		       ? NULL
		       : "private: give --exclude, or --all to share it";
}

int adopt_check_import(const struct copy *c, const struct copy_files *files, bool all)
{
	const char *local = c->local;
	char parent[PATH_MAX];
	int status = CTL_DONE;

	for (size_t i = 0; i < files->count; i++) {
		const char *why = import_obstacle(c, &files->items[i], all);
		if (why) {
			ctl_message("%s%s: %s", local, files->items[i].name, why);
			status = CTL_REFUSED;
		}
	}
	if (status == CTL_DONE && (files->items[0].mode & S_IRWXO) &&
	    import_closed_parent(local, parent))
		ctl_message("warning: %s keeps other users out of %s, but not out of the shared "
			    "files: chmod o-rx %s && tallyctl publish %s would",
			    parent, local, local, local);
	return status;
}
