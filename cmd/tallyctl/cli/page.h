/* page.h: converts a page of the built-in manual from Markdown to plain text. */
#ifndef TALLY_CMD_TALLYCTL_CLI_PAGE_H
#define TALLY_CMD_TALLYCTL_CLI_PAGE_H

#include "cmd/tallyctl/cli/topics.h"

enum block_kind { BLOCK_BLANK, BLOCK_CODE, BLOCK_HEADING, BLOCK_PARAGRAPH, BLOCK_ROW };

/* A paragraph, list item, heading, table row, or line of code. */
struct text_block {
	enum block_kind kind;
	int indent; /* The number of spaces before a paragraph. */
	/* The text without markup. A table row has one line "COLUMN: CELL" per cell. */
	const char *text;
};

/* Calls `visit` for each block of the topic, without its subsections. A block is valid only during
 * the call. */
void page_walk(const struct topic *t, void (*visit)(const struct text_block *b, void *ctx),
	       void *ctx);
/* Prints a topic and its subsections within 80 columns. Lines of code are not wrapped, so that they
 * can be copied. */
void page_show(const struct topic *t);

#endif
