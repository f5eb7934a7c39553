/* table.h: prints tables and colours on stdout. Only one thread may use these functions.
 *
 * On a terminal, a table has a heading, aligned columns and colours. In a pipe or a file, the cells
 * of a row are separated by one blank, for scripts. Control characters in a cell are always
 * escaped. */
#ifndef TALLY_CMD_TALLYCTL_TABLE_H
#define TALLY_CMD_TALLYCTL_TABLE_H

#include "base/codec.h"
#include "base/timestamp.h"

#include <stdbool.h>

enum colour {
	COLOUR_NONE,
	COLOUR_BOLD,
	COLOUR_DIM,
	COLOUR_RED,
	COLOUR_GREEN,
	COLOUR_YELLOW,
	COLOUR_CYAN
};

/* Returns true if stdout was a terminal at the first call, so also if a pager has replaced it. */
bool terminal_output(void);
/* Returns true if `fd` is a terminal that understands escape sequences. */
bool terminal_capable(int fd);
/* Returns the escape sequence that starts a colour; COLOUR_NONE resets it. Returns "" if stdout is
 * not a capable terminal, or NO_COLOR is set and not empty. */
const char *colour_code(enum colour colour);

/* Formats a time in the local zone for a terminal, and in UTC for a pipe or a file. */
void terminal_format_time(int64_t time_ns, char out[TIMESTAMP_BYTES]);

/* These functions print untrusted names and file content. A terminal gets the bytes escaped
 * (base/escape.h). A pipe or a file gets the exact bytes. */
void terminal_print_name(struct span name);
void terminal_print_content(struct span content);
/* Prints `text` and a newline, with the cursor at column `indent`. On a terminal, lines break
 * between words, and continue at that column. A `command` stays on one line, so that it can be
 * copied. */
void terminal_print_wrapped(int indent, const char *text);

struct table {
	/* True if stdout is a terminal. Set this before the first row to force the heading and
	 * alignment. */
	bool aligned;
	/* The remaining fields are private to table.c. */
	const char *heading;
	/* The libsmartcols table that buffers the rows for alignment, or NULL before the first
	 * aligned row. */
	struct libscols_table *columns;
	struct libscols_line *row; /* The row that receives the next cell. */
	size_t column;             /* The index of the next cell in its row. */
	size_t part_bytes;         /* The size of the buffered rows. */
};

/* Starts a table. `heading` is borrowed, and names the columns, as in ">REV WHAT KEY". A ">" aligns
 * its column to the right. With NULL, the table has no heading, and is not aligned. */
struct table table_begin(const char *heading);
/* Adds a formatted cell to the current row, truncated to 511 bytes. Blanks are not escaped. */
void table_cell(struct table *t, enum colour colour, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds a cell with a name of any length. The name is escaped as by `ls -b`, including its
 * blanks. */
void table_name(struct table *t, enum colour colour, struct span name);
/* Adds a cell with a line of a file. A terminal gets it escaped, and a pipe its exact bytes. */
void table_content(struct table *t, struct span line);
/* Adds a cell with the already escaped `text`, and frees that. A last cell may have newlines. */
void table_escaped(struct table *t, enum colour colour, struct writer *text);
/* Ends the current row, which may omit its last cells. A long table is printed in parts, whose
 * column widths may differ. */
void table_row(struct table *t);
/* Prints the remaining rows and frees the table. A table without rows prints nothing. */
void table_end(struct table *t);

#endif
