/* topics.h: the manual that is built into tallyctl, for `tallyctl help TOPIC`. */
#ifndef TALLY_CMD_TALLYCTL_CLI_TOPICS_H
#define TALLY_CMD_TALLYCTL_CLI_TOPICS_H

#include <stddef.h>

/* A heading of the manual, with the text up to the next one. Its subsections follow it. */
struct topic {
	const char *path;  /* "docs/" and the page's name or `words`. It is NULL in the last row. */
	const char *words; /* The heading without its articles, such as "change-address". */
	const char *file;  /* The page's file below docs/. */
	const char *anchor;       /* What links to the heading have after the "#". */
	int level;                /* 1 for the title of a page, and more for its sections. */
	const char *const *lines; /* The Markdown, without newlines. The array ends with NULL. */
};

extern const struct topic topics[];

/* Finds a page by its name, or else the only heading that begins with these words, such as
 * "restore" for "Restore a backup". Ignores a folder and ".md". Returns NULL if there is none. */
const struct topic *topic_find(const char *name);
/* Finds the target of a link in `from`, such as "operate.md#reboot", or returns NULL. */
const struct topic *topic_find_link(const struct topic *from, const char *link, size_t size);
/* Returns the name that selects this topic in `help NAME`, and not a command. */
const char *topic_name(const struct topic *t);
const char *topic_title(const struct topic *t);
void topics_list(void);

#endif
