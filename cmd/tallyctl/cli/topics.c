/* Finds and lists the pages of the built-in manual. */
#include "cmd/tallyctl/cli/topics.h"

#include "cmd/tallyctl/cli/commands.h"
#include "cmd/tallyctl/cli/paragraph.h"

#include <string.h>

const struct topic topics[] = {
#include <topics.inc> /* The Makefile generates these rows from docs/. */
	{0},
};

static bool is_named(const char *path, const char *name)
{
	return strlen(path) == strcspn(name, ".") && strncmp(path, name, strlen(path)) == 0;
}

const struct topic *topic_find(const char *name)
{
	name += strspn(name, "./");
	if (strncmp(name, "docs/", 5) == 0)
		name += 5;
	for (const struct topic *t = topics; t->path; t++)
		if (is_named(t->path, name) || is_named(basename(t->path), name))
			return t;
	return NULL;
}

/* Returns the shortest name with which `tallyctl help` shows this page, and not a command. */
const char *topic_name(const struct topic *t)
{
	const char *name = basename(t->path);

	if (ctl_command_find(t->path))
		return t->long_path;
	if (strcmp(name, "recipes") == 0) /* That word lists the recipes of adopt. */
		return t->path;
	return ctl_command_find(name) || topic_find(name) != t ? t->path : name;
}

const char *topic_title(const struct topic *t)
{
	return t->lines[0] + strspn(t->lines[0], "# ");
}

/* Lists the pages under the name of their folder, such as "tasks", or under "general". */
void topics_list(void)
{
	printf("usage: tallyctl help TOPIC\n");
	for (const struct topic *t = topics; t->path; t++) {
		struct paragraph p = {.to = stdout};
		const int folder = (int)(basename(t->path) - t->path);
		if (t == topics || (folder && strncmp(t->path, t[-1].path, (size_t)folder) != 0))
			printf("\n%.*s:\n", folder - 1, t->path);
		else if (!folder && strchr(t[-1].path, '/'))
			printf("\ngeneral:\n");
		p.column = p.indent = printf("  %-20s ", topic_name(t));
		paragraph_add_words(&p, topic_title(t));
		putchar('\n');
	}
	printf("  %-20s %s\n", "recipes", "The services that adopt can test and load by itself");
}
