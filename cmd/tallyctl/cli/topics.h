/* topics.h: the pages of the manual that are built into tallyctl, for `tallyctl help TOPIC`. */
#ifndef TALLY_CMD_TALLYCTL_CLI_TOPICS_H
#define TALLY_CMD_TALLYCTL_CLI_TOPICS_H

struct topic {
	const char *path; /* The file below docs/, without ".md". It is NULL in the last row. */
	const char *long_path;    /* The same with "docs/" in front, which no command can hide. */
	const char *const *lines; /* The Markdown, without newlines. The array ends with NULL. */
};

extern const struct topic topics[];

/* Finds a page by a name such as "undo", "tasks/undo" or "docs/tasks/undo.md", or returns NULL. */
const struct topic *topic_find(const char *name);
/* Returns the shortest name that selects this page in `help NAME`, not a command or other page. */
const char *topic_name(const struct topic *t);
const char *topic_title(const struct topic *t);
void topics_list(void);

#endif
