/* Terminal output of tallyctl: colours, escaping, and tables, which libsmartcols aligns. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/escape.h"
#include "cmd/tallyctl/table.h"

#include <libsmartcols.h>
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* The buffered rows of an aligned table are printed whenever they reach this many bytes. */
#define PART_BYTES (1u << 20)
/* Each buffered cell counts as this many bytes in addition to its text. So the number of buffered
 * cells is bounded even if they are empty. */
#define CELL_BYTES 9u

bool terminal_output(void)
{
	static int terminal = -1;

	if (terminal < 0)
		terminal = isatty(STDOUT_FILENO);
	return terminal;
}

bool terminal_capable(int fd)
{
	const char *term = getenv("TERM");

	return (fd == STDOUT_FILENO ? terminal_output() : isatty(fd)) &&
	       !(term && strcmp(term, "dumb") == 0);
}

const char *colour_code(enum colour colour)
{
	static const char *const codes[] = {"\033[0m",  "\033[1m",  "\033[2m", "\033[31m",
					    "\033[32m", "\033[33m", "\033[36m"};
	static int coloured = -1;

	if (coloured < 0) {
		const char *no = getenv("NO_COLOR");
		coloured = terminal_capable(STDOUT_FILENO) && !(no && *no);
	}
	return coloured ? codes[colour] : "";
}

static void terminal_print(struct span text, void (*escape)(struct writer *, struct span))
{
	struct writer escaped = {0};

	if (terminal_output()) {
		escape(&escaped, text);
		text = span_of_writer(&escaped);
	}
	if (text.size > 0)
		fwrite(text.data, 1, text.size, stdout);
	writer_free(&escaped);
}

void terminal_format_time(int64_t time_ns, char out[TIMESTAMP_BYTES])
{
	timestamp_format(time_ns, terminal_output() ? TIMESTAMP_LOCAL : TIMESTAMP_UTC, out);
}

void terminal_print_name(struct span name)
{
	terminal_print(name, escape_name);
}

void terminal_print_content(struct span content)
{
	terminal_print(content, escape_content);
}

/* Buffers a cell in libsmartcols, and adds a row or an unnamed column if it needs one. */
static void table_add_aligned(struct table *t, enum colour colour, const char *text)
{
	if (t->column == scols_table_get_ncols(t->columns))
		scols_table_new_column(t->columns, "", 0, 0);
	if (t->column == 0)
		t->row = scols_table_new_line(t->columns, NULL);
	alloc_check(t->row);
	alloc_check(scols_line_set_data(t->row, t->column, text) == 0);
	if (colour)
		scols_cell_set_color(scols_line_get_cell(t->row, t->column), colour_code(colour));
	t->part_bytes += strlen(text) + CELL_BYTES;
}

/* Creates the columns. libsmartcols must neither truncate nor escape a cell. The heading is an
 * ordinary row, because the library would pad its own heading up to the last, unnamed column. */
static void table_create_columns(struct table *t)
{
	char name[32];

	t->columns = scols_new_table();
	alloc_check(t->columns);
	scols_table_set_termforce(t->columns, SCOLS_TERMFORCE_NEVER);
	scols_table_set_column_separator(t->columns, "  ");
	scols_table_enable_noencoding(t->columns, 1);
	scols_table_enable_noheadings(t->columns, 1);
	scols_table_enable_minout(t->columns, 1);
	scols_table_enable_colors(t->columns, *colour_code(COLOUR_NONE) != '\0');
	for (const char *at = t->heading; *at; at += strspn(at, " ")) {
		/* The heading has a word per column. A leading ">" aligns it to the right. */
		bool align_right = *at == '>';
		int size = (int)strcspn(at, " ");
		snprintf(name, sizeof(name), "%.*s", size - align_right, at + align_right);
		scols_table_new_column(t->columns, name, 0, align_right ? SCOLS_FL_RIGHT : 0);
		table_add_aligned(t, COLOUR_BOLD, name);
		t->column++;
		at += size;
	}
	t->column = 0;
}

/* Adds a cell whose `text` is escaped already, and frees it. An unaligned table prints it now. */
void table_escaped(struct table *t, enum colour colour, struct writer *text)
{
	writer_u8(text, '\0');
	if (t->aligned && t->heading && !t->columns)
		table_create_columns(t);
	if (t->columns)
		table_add_aligned(t, colour, (const char *)text->data);
	else
		printf("%s%s%s%s", t->column > 0 ? " " : "", colour ? colour_code(colour) : "",
		       (const char *)text->data, colour ? colour_code(COLOUR_NONE) : "");
	t->column++;
	writer_free(text);
}

/* Prints the buffered rows. Cells are UTF-8 in any locale, so they are measured as UTF-8. */
static void table_print_part(struct table *t)
{
	static locale_t utf8;

	if (!utf8)
		utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
	locale_t before = uselocale(utf8);
	scols_print_table(t->columns);
	uselocale(before);
	scols_table_remove_lines(t->columns);
	t->part_bytes = 0;
}

/* Returns the length of the first word. Blanks between backticks do not end a word. */
static int word_length(const char *text)
{
	int length = 0;

	for (bool quoted = false; text[length] && (quoted || text[length] != ' '); length++)
		quoted ^= text[length] == '`';
	return length;
}

void terminal_print_wrapped(int indent, const char *text)
{
	struct winsize window;

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) != 0) {
		puts(text); /* Not a terminal, so do not wrap. */
		return;
	}
	const int width = window.ws_col ? window.ws_col : 80;
	for (int column = indent; *text; text += strspn(text, " ")) {
		const int length = word_length(text);
		if (column != indent && column + 1 + length > width)
			column = printf("\n%*s", indent, "") - 1;
		column += printf("%s%.*s", column == indent ? "" : " ", length, text);
		text += length;
	}
	putchar('\n');
}

struct table table_begin(const char *heading)
{
	return (struct table){.aligned = terminal_output(), .heading = heading};
}

void table_cell(struct table *t, enum colour colour, const char *format, ...)
{
	struct writer escaped = {0};
	char text[512];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	for (char *rest = text; rest;) { /* Escape word by word, so that spaces stay unescaped. */
		const char *word = strsep(&rest, " ");
		escape_name(&escaped, span_of_string(word));
		if (rest)
			writer_u8(&escaped, ' ');
	}
	table_escaped(t, colour, &escaped);
}

void table_content(struct table *t, struct span line)
{
	struct writer text = {0};

	if (terminal_output())
		escape_content(&text, line);
	else
		writer_raw(&text, line.data, line.size);
	/* libsmartcols would print a tab as an escape sequence. */
	for (size_t i = 0; t->aligned && i < text.size; i++)
		text.data[i] = text.data[i] == '\t' ? ' ' : text.data[i];
	table_escaped(t, COLOUR_NONE, &text);
}

void table_name(struct table *t, enum colour colour, struct span name)
{
	struct writer escaped = {0};

	escape_name(&escaped, name);
	table_escaped(t, colour, &escaped);
}

void table_row(struct table *t)
{
	t->column = 0;
	if (!t->columns)
		putchar('\n');
	else if (t->part_bytes > PART_BYTES)
		table_print_part(t);
}

void table_end(struct table *t)
{
	ASSERT(t->column == 0);
	if (t->part_bytes > 0)
		table_print_part(t);
	scols_unref_table(t->columns);
	t->columns = NULL;
}
