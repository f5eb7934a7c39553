/* A cell waits in `cells` as: u8 colour, u32 width, u32 length, escaped text. ROW_END follows the last cell of a row. */
#include "cmd/table.h"
#include "base/escape.h"

#include <assert.h>
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#define ROW_END 0xff
#define GAP 2
#define WAITING_BYTES_MAX (1u << 20)

bool terminal_capable(int fd)
{
	const char *term = getenv("TERM");

	return isatty(fd) && !(term && strcmp(term, "dumb") == 0);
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
	static int terminal = -1;
	struct writer escaped = {0};

	if (terminal < 0)
		terminal = isatty(STDOUT_FILENO);
	if (terminal) {
		escape(&escaped, text);
		text = (struct span){escaped.data, escaped.size};
	}
	if (text.size > 0)
		fwrite(text.data, 1, text.size, stdout);
	writer_free(&escaped);
}

void terminal_print_name(struct span name)
{
	terminal_print(name, escape_name);
}

void terminal_print_content(struct span content)
{
	terminal_print(content, escape_content);
}

/* The columns that UTF-8 text takes on a terminal. */
static unsigned table_width(const char *text, size_t size)
{
	static locale_t utf8;
	unsigned width = 0;

	if (!utf8)
		utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
	locale_t before = uselocale(utf8);
	for (size_t at = 0; at < size;) {
		wchar_t c;
		int n = mbtowc(&c, text + at, size - at);
		width += n > 0 && wcwidth(c) >= 0 ? (unsigned)wcwidth(c) : 1;
		at += n > 0 ? (size_t)n : 1;
	}
	uselocale(before);
	return width;
}

static void table_keep(struct table *t, enum colour colour, const void *text, size_t size)
{
	unsigned width = t->aligned ? table_width(text, size) : 0;

	assert(t->column < TABLE_COLUMNS_MAX);
	writer_u8(&t->cells, (uint8_t)colour);
	writer_u32(&t->cells, width);
	writer_bytes(&t->cells, text, size);
	if (width > t->widths[t->column])
		t->widths[t->column] = width;
	t->column++;
}

static void table_keep_heading(struct table *t)
{
	for (const char *at = t->heading; *at; at += strspn(at, " ")) {
		bool right = *at == '>';
		size_t size = strcspn(at, " ");
		table_keep(t, COLOUR_BOLD, at + right, size - right);
		t->right[t->column - 1] = right;
		at += size;
	}
	t->heading = NULL;
	table_row(t);
}

/* Frees `text`. */
static void table_add(struct table *t, enum colour colour, struct writer *text)
{
	if (t->aligned && t->heading)
		table_keep_heading(t);
	table_keep(t, colour, text->data, text->size);
	writer_free(text);
}

static void table_print_row(const struct table *t, struct reader *in)
{
	unsigned blanks = 0; /* printed only if text follows */
	uint8_t colour;

	for (unsigned i = 0; (colour = reader_u8(in)) != ROW_END; i++) {
		unsigned spare = t->widths[i] - reader_u32(in);
		struct span text = reader_bytes(in, UINT32_MAX);
		blanks += t->right[i] ? spare : 0;
		if (text.size > 0) {
			printf("%*s%s%.*s%s", (int)blanks, "", colour ? colour_code(colour) : "",
			       (int)text.size, (const char *)text.data,
			       colour ? colour_code(COLOUR_NONE) : "");
			blanks = 0;
		}
		blanks += (t->right[i] ? 0 : spare) + (t->aligned ? GAP : 1);
	}
	putchar('\n');
}

static void table_print(struct table *t)
{
	assert(t->column == 0);
	for (struct reader in = reader_over(t->cells.data, t->cells.size); reader_left(&in) > 0;)
		table_print_row(t, &in);
	writer_clear(&t->cells);
}

struct table table_begin(const char *heading)
{
	return (struct table){.aligned = isatty(STDOUT_FILENO), .heading = heading};
}

void table_cell(struct table *t, enum colour colour, const char *format, ...)
{
	struct writer escaped = {0};
	char text[512];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	for (char *rest = text; rest;) {
		const char *word = strsep(&rest, " ");
		escape_name(&escaped, (struct span){word, strlen(word)});
		if (rest)
			writer_u8(&escaped, ' ');
	}
	table_add(t, colour, &escaped);
}

void table_name(struct table *t, enum colour colour, struct span name)
{
	struct writer escaped = {0};

	escape_name(&escaped, name);
	table_add(t, colour, &escaped);
}

void table_row(struct table *t)
{
	writer_u8(&t->cells, ROW_END);
	t->column = 0;
	if (!t->aligned || t->cells.size > WAITING_BYTES_MAX)
		table_print(t);
}

void table_end(struct table *t)
{
	table_print(t);
	writer_free(&t->cells);
}
