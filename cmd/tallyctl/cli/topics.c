/* Finds and lists the pages and sections of the built-in manual. */
#include "cmd/tallyctl/cli/topics.h"

#include "cmd/tallyctl/cli/commands.h"
#include "cmd/tallyctl/cli/paragraph.h"

#include <string.h>

const struct topic topics[] = {
#include <topics.inc> /* The Makefile generates these rows from docs/. */
	{0},
};

/* Returns true if `name`, up to any ".md", is `text`, or is followed there by `next`. */
static bool matches(const char *name, const char *text, char next)
{
	const size_t size = strcspn(name, ".");

	return strncmp(text, name, size) == 0 && text[size] == next;
}

const struct topic *topic_find(const char *name)
{
	const struct topic *found = NULL;
	unsigned count = 0;

	name = basename(name);
	for (const struct topic *t = topics; t->path; t++) {
		if (matches(name, basename(t->path), '\0') || matches(name, t->words, '\0') ||
		    matches(name, t->anchor, '\0'))
			return t;
		if (matches(name, t->words, '-')) {
			found = t;
			count++;
		}
	}
	return count == 1 ? found : NULL;
}

const struct topic *topic_find_link(const struct topic *from, const char *link, size_t size)
{
	char own[COLUMNS];

	for (const struct topic *t = topics; t->path; t++) {
		snprintf(own, sizeof(own), t->level == 1 ? "%s" : "%s#%s", t->file, t->anchor);
		const char *relative = strcmp(t->file, from->file) == 0 ? strchr(own, '#') : own;
		if (relative && strlen(relative) == size && memcmp(relative, link, size) == 0)
			return t;
	}
	return NULL;
}

const char *topic_name(const struct topic *t)
{
	return ctl_command_find(basename(t->path)) ? t->path : basename(t->path);
}

const char *topic_title(const struct topic *t)
{
	return t->lines[0] + strspn(t->lines[0], "# ");
}

/* Lists each page with its title, and below that its sections. */
void topics_list(void)
{
	struct paragraph p = {.to = stdout, .indent = 6, .begun = true};

	printf("usage: tallyctl help TOPIC\n\nEach page is followed by its sections.\n");
	for (const struct topic *t = topics; t->path; t++) {
		if (t->level > 1) {
			paragraph_add_words(&p, topic_name(t));
			continue;
		}
		printf("\n  %s: %s", topic_name(t), topic_title(t));
		p.column = COLUMNS; /* The sections start on a new line. */
	}
	printf("\n  recipes: The services that adopt can test and load by itself\n");
}
