/* table.h: tables and colours on stdout. One thread.
 *
 * On a terminal a table has a heading, aligned columns and colours. Anywhere else a row is its
 * cells with one blank between them, for scripts. A cell never holds a control character. */
#ifndef TALLY_CMD_TABLE_H
#define TALLY_CMD_TABLE_H

#include "base/codec.h"

#include <stdbool.h>

#define TABLE_COLUMNS_MAX 12

enum colour {
	COLOUR_NONE,
	COLOUR_BOLD,
	COLOUR_DIM,
	COLOUR_RED,
	COLOUR_GREEN,
	COLOUR_YELLOW,
	COLOUR_CYAN
};

/* Is `fd` a terminal that understands escape sequences? */
bool terminal_capable(int fd);
/* What begins a colour on stdout; COLOUR_NONE ends it. "" unless stdout is a capable terminal and NO_COLOR is unset or empty. */
const char *colour_code(enum colour colour);

/* These print bytes that a user chose. A terminal gets them escaped, as base/escape.h describes.
 * A pipe or a file gets them exactly. */
void terminal_print_name(struct span name);
void terminal_print_content(struct span content);

struct table {
	bool aligned; /* stdout is a terminal. Set it before the first row to get heading and alignment anyway. */
	/* The rest is private. */
	const char *heading;
	struct writer cells;
	unsigned column;
	unsigned widths[TABLE_COLUMNS_MAX];
	bool right[TABLE_COLUMNS_MAX];
};

/* `heading` is borrowed, or NULL. It names the columns, with ">" before those that align to the right: ">REV WHAT KEY". */
struct table table_begin(const char *heading);
/* The next cell of the row, cut at 511 bytes. Blanks stay as they are. */
void table_cell(struct table *t, enum colour colour, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* The next cell is a name of any length, escaped as by ls -b: blanks too. */
void table_name(struct table *t, enum colour colour, struct span name);
/* Ends a row, which may lack its last cells. A long table is printed in parts, and a later part may have wider columns. */
void table_row(struct table *t);
/* Prints the remaining rows and frees the table. A table without rows prints nothing. */
void table_end(struct table *t);

#endif
