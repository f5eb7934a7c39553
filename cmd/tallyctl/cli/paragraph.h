/* paragraph.h: wraps the text of the help. */
#ifndef TALLY_CMD_TALLYCTL_CLI_PARAGRAPH_H
#define TALLY_CMD_TALLYCTL_CLI_PARAGRAPH_H

#include <stdbool.h>
#include <stdio.h>

#define COLUMNS 80

struct paragraph {
	FILE *to;
	int column;
	int indent; /* The column at which further lines begin. */
	bool begun; /* True if the next word needs a blank before it. */
};

/* Adds `size` bytes of text, which stay on one line. */
void paragraph_add(struct paragraph *p, const char *text, size_t size);
/* Adds text that may be broken at each blank. */
void paragraph_add_words(struct paragraph *p, const char *text);

#endif
