/* Reads the subset of Markdown that the manual uses, and prints it as plain text. */
#include "cmd/tallyctl/cli/page.h"

#include "base/codec.h"
#include "cmd/tallyctl/cli/paragraph.h"

#include <string.h>

/* Indented lines are code. In a list they need more spaces, because four continue an item. */
#define CODE_INDENT 4
#define CODE_INDENT_IN_LIST 6

static void append(struct writer *out, const char *text)
{
	writer_raw(out, text, strlen(text));
}

static const char *skip_spaces(const char *text)
{
	return text + strspn(text, " ");
}

/* Appends a link's target as " (help TOPIC)" or " (URL)". Other targets are dropped. */
static void append_target(struct writer *out, const struct topic *from, const char *target)
{
	const int size = (int)strcspn(target, ")");
	const struct topic *to = topic_find_link(from, target, (size_t)size);
	char text[256];

	if (to)
		snprintf(text, sizeof(text), " (help %s)", topic_name(to));
	else if (strncmp(target, "http", 4) == 0)
		snprintf(text, sizeof(text), " (%.*s)", size, target);
	else
		return;
	append(out, text);
}

/* Returns true at the "[" or "![" that opens a Markdown link or image. */
static bool starts_link(const char *at)
{
	const char *end = strchr(at, ']');

	return at[*at == '!'] == '[' && end && end[1] == '(';
}

/* Appends the text from `at` to `end` without links, emphasis and escapes. */
static void append_plain(struct writer *out, const struct topic *t, const char *at, const char *end)
{
	for (bool code = false; at < end; at++) {
		code ^= *at == '`';
		if (*at == '\\' && at + 1 < end && strchr(code ? "|" : "|*_[]<>", at[1])) {
			writer_u8(out, (uint8_t)at[1]);
			at++;
		} else if (!code && strncmp(at, "](", 2) == 0 && strchr(at, ')')) {
			append_target(out, t, at + 2);
			at = strchr(at, ')');
		} else if (!code && strncmp(at, "**", 2) == 0) {
			at++;
		} else if (code || !starts_link(at)) {
			writer_u8(out, (uint8_t)*at);
		}
	}
}

/* Returns the trimmed table cell after the "|" at *bar, and moves *bar to the next "|". */
static struct span next_cell(const char **bar)
{
	const char *start = skip_spaces(*bar + (**bar != '\0')), *end = start;

	while (*end && (*end != '|' || end[-1] == '\\'))
		end++;
	*bar = end;
	while (end > start && end[-1] == ' ')
		end--;
	return (struct span){start, (size_t)(end - start)};
}

/* Tables are too wide for 80 columns, so each cell becomes a line with its column's name. */
static void append_row(struct writer *out, const struct topic *t, const char *header,
		       const char *row)
{
	while (*row) {
		const struct span name = next_cell(&header), cell = next_cell(&row);
		if (cell.size == 0)
			continue;
		append(out, out->size ? "\n" : "");
		append_plain(out, t, name.data, (const char *)name.data + name.size);
		append(out, name.size ? ": " : "");
		append_plain(out, t, cell.data, (const char *)cell.data + cell.size);
	}
}

/* Returns the width of the bullet or number that begins a list item, or 0. */
static int item_mark_width(const char *text)
{
	const int digits = (int)strspn(text, "0123456789");

	if (digits > 0)
		return strncmp(text + digits, ". ", 2) == 0 ? digits + 2 : 0;
	return strncmp(text, "* ", 2) == 0 || strncmp(text, "- ", 2) == 0 ? 2 : 0;
}

static bool is_fence(const char *text)
{
	return strncmp(text, "```", 3) == 0;
}

static bool continues_paragraph(const char *line)
{
	const char *text = line ? skip_spaces(line) : "";

	return *text && *text != '|' && !is_fence(text) && !item_mark_width(text);
}

/* Appends the paragraph that begins at `line`, and returns its last line. The lines are joined
 * first, because a link may span two of them. */
static const char *const *append_paragraph(struct writer *out, const struct topic *t,
					   const char *const *line)
{
	struct writer joined = {0};

	append(&joined, skip_spaces(*line));
	while (continues_paragraph(line[1])) {
		append(&joined, " ");
		append(&joined, skip_spaces(*++line));
	}
	writer_u8(&joined, 0);
	append_plain(out, t, (const char *)joined.data,
		     (const char *)joined.data + joined.size - 1);
	writer_free(&joined);
	return line;
}

void page_walk(const struct topic *t, void (*visit)(const struct text_block *b, void *ctx),
	       void *ctx)
{
	const char *header = NULL; /* The first row of the current table. */
	bool fenced = false, in_list = false;

	for (const char *const *line = t->lines; *line; line++) {
		const char *text = skip_spaces(*line);
		struct text_block b = {.indent = (int)(text - *line)};
		struct writer plain = {0};
		const bool item = !fenced && item_mark_width(text) > 0;

		/* Track whether this line is in a ``` block, a table or a list. */
		fenced ^= is_fence(text);
		header = *text != '|' || fenced ? NULL : header ? header : text;
		in_list = *text && b.indent == 0 ? item : in_list;
		/* Skip ``` lines, a table's header row, and the |---| line below it. */
		if (is_fence(text) || (header && (header == text || !text[strspn(text, "|-: ")])))
			continue;
		if (fenced ||
		    (*text && b.indent >= (in_list ? CODE_INDENT_IN_LIST : CODE_INDENT))) {
			b.kind = BLOCK_CODE;
			append(&plain, *line);
		} else if (header) {
			b.kind = BLOCK_ROW;
			append_row(&plain, t, header, text);
		} else if (*text == '#') {
			b.kind = BLOCK_HEADING;
			append_plain(&plain, t, text + strspn(text, "# "), text + strlen(text));
		} else if (*text) {
			b.kind = BLOCK_PARAGRAPH;
			line = append_paragraph(&plain, t, line);
		}
		writer_u8(&plain, 0);
		b.text = (const char *)plain.data;
		visit(&b, ctx);
		writer_free(&plain);
	}
}

/* Prints a table row with one wrapped line per cell. All cells but the first are indented. */
static void print_row(const char *text)
{
	for (int indent = 0; *text; indent = 4) {
		struct paragraph p = {
			.to = stdout, .column = printf("%*s", indent, ""), .indent = indent + 2};
		while (*text && *text != '\n') {
			paragraph_add(&p, text, strcspn(text, " \n"));
			text = skip_spaces(text + strcspn(text, " \n"));
		}
		text += *text == '\n';
		putchar('\n');
	}
}

static void print_block(const struct text_block *b, void *unused)
{
	(void)unused;
	if (b->kind == BLOCK_ROW) {
		print_row(b->text);
	} else if (b->kind == BLOCK_CODE || b->kind == BLOCK_BLANK) {
		puts(b->text);
	} else {
		struct paragraph p = {.to = stdout,
				      .column = printf("%*s", b->indent, ""),
				      .indent = b->indent + item_mark_width(b->text)};
		paragraph_add_words(&p, b->text);
		putchar('\n');
		for (int i = 1; b->kind == BLOCK_HEADING && i <= p.column; i++) /* Underline it. */
			fputs(i < p.column ? "=" : "=\n", stdout);
	}
}

void page_show(const struct topic *t)
{
	page_walk(t, print_block, NULL);
	for (const struct topic *below = t + 1; below->level > t->level; below++)
		page_walk(below, print_block, NULL);
}
