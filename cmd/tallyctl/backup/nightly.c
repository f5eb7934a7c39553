/* tallyctl backup list. It asks no node, because backups are needed most when none runs. */
#include "cmd/tallyctl/backup/nightly.h"

#include "base/clock.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/service/service.h"
#include "cmd/tallyctl/table.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define MISTAKEN_SUBCOMMANDS                                                                       \
	"@(ls|status|show|info|log|help|save|create|new|now|run|start|stop|enable|disable|"        \
	"restore|verify|check|test|delete|remove|rm|prune)"

/* systemctl lists the variables as in: KEEP=14 "SNAPSHOTS=/with spaces". */
static void find_directory(const char *environment, struct nightly *n)
{
	for (const char *at = environment; (at = strstr(at, "SNAPSHOTS=")); at++) {
		if (at == environment || at[-1] == ' ')
			sscanf(at, "SNAPSHOTS=%127s", n->directory);
		else if (at[-1] == '"')
			sscanf(at, "SNAPSHOTS=%127[^\"]", n->directory);
	}
}

/* Finds the units and the directory. As in the unit, SNAPSHOTS= in the node's file overrides that
 * of a drop-in. */
static void find_settings(const char *instance, struct nightly *n)
{
	struct service_conf c = {.dir = SERVICE_CONF_DIR};
	char environment[SERVICE_VALUE_BYTES];

	snprintf(n->service, sizeof(n->service), "tallyfs-backup@%s", instance);
	snprintf(n->timer, sizeof(n->timer), "%s.timer", n->service);
	snprintf(n->directory, sizeof(n->directory), "/var/backups/tallyfs/%s", instance);
	snprintf(c.instance, sizeof(c.instance), "%s", instance);
	if (service_conf_read(&c) == 0 && c.backups[0])
		memcpy(n->directory, c.backups, sizeof(n->directory));
	else if (service_property(n->service, "Environment", environment, NULL))
		find_directory(environment, n);
}

void nightly_read(const char *instance, json_t *list, struct nightly *out)
{
	char pattern[128], path[2 * PATH_MAX];
	struct dirent **names = NULL;
	struct stat file;

	*out = (struct nightly){0};
	find_settings(instance, out);
	snprintf(pattern, sizeof(pattern), "%s-[0-9][0-9][0-9][0-9]-*Z.snap", instance);
	const int count = scandir(out->directory, &names, NULL, alphasort);
	out->error = count < 0 && errno != ENOENT ? -errno : 0;
	for (int i = 0; i < count; free(names[i++])) {
		snprintf(path, sizeof(path), "%s/%s", out->directory, names[i]->d_name);
		if (fnmatch(pattern, names[i]->d_name, 0) != 0 || lstat(path, &file) != 0 ||
		    !S_ISREG(file.st_mode) || file.st_size == 0)
			continue;
		out->newest = file.st_mtime > out->newest ? file.st_mtime : out->newest;
		const int64_t time_ns = file.st_mtime * NS_PER_S;
		if (list)
			json_array_append_new(list, json_pack("{s:o, s:I, s:o}", "time",
							      ctl_json_time(time_ns), "size",
							      (json_int_t)file.st_size, "path",
							      ctl_json_string_or_null(path)));
	}
	free(names);
}

/* Adds the backups of a node to `list`. Returns true after an error, which ends the search. */
static bool listing_fails(const struct service_conf *c, const void *list)
{
	struct nightly n;

	nightly_read(c->instance, (json_t *)list, &n);
	if (n.error)
		ctl_message("cannot list %s: %s", n.directory, strerror(-n.error));
	return n.error;
}

static void print_backups(const json_t *list)
{
	struct table t = table_begin("TIME >BYTES FILE");

	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *one = json_array_get(list, i);
		table_cell(&t, COLOUR_NONE, "%.19sZ",
			   json_string_value(json_object_get(one, "time")));
		table_cell(&t, COLOUR_NONE, "%lld",
			   json_integer_value(json_object_get(one, "size")));
		table_cell(&t, COLOUR_NONE, "%s", json_string_value(json_object_get(one, "path")));
		table_row(&t);
	}
	table_end(&t);
	if (json_array_size(list) == 0)
		ctl_message("no nightly backup was found; see tallyctl help nightly-backups");
}

int ctl_backup_begin(struct ctl *ctl)
{
	struct service_conf c = {.dir = SERVICE_CONF_DIR};
	const char *word = ctl->args[0];

	if (fnmatch(MISTAKEN_SUBCOMMANDS, word, FNM_EXTMATCH) == 0)
		return ctl_misuse("backup has no subcommand %s: see tallyctl help backup, or write "
				  "./%s for a file of that name",
				  word, word);
	if (strcmp(word, "list") != 0)
		return CTL_CONTINUE;
	if (access_is_denied(c.dir))
		return ctl_refuse("backup list needs root to read %s", c.dir);
	json_t *list = json_array();
	const bool failed = service_conf_find(&c, listing_fails, list);
	if (!failed && ctl->options->json)
		ctl_json_print_line(json_incref(list));
	else if (!failed)
		print_backups(list);
	json_decref(list);
	return failed ? CTL_REFUSED : CTL_DONE;
}
