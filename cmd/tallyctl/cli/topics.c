/* Prints pages of the manual as plain text. */
#include "cmd/tallyctl/cli/topics.h"

#include "cmd/tallyctl/cli/commands.h"
#include "cmd/tallyctl/cli/paragraph.h"

#include <string.h>

const struct topic topics[] = {
#include <topics.inc> /* The Makefile generates these rows from docs/. */
	{0},
};

static bool is_named(const char *path, const char *name)
{
	return strlen(path) == strcspn(name, ".") && strncmp(path, name, strlen(path)) == 0;
}

const struct topic *topic_find(const char *name)
{
	name += strspn(name, "./");
	if (strncmp(name, "docs/", 5) == 0)
		name += 5;
	for (const struct topic *t = topics; t->path; t++)
		if (is_named(t->path, name) || is_named(basename(t->path), name))
			return t;
	return NULL;
}

const char *topic_name(const struct topic *t)
{
	const char *name = basename(t->path);

	return ctl_command_find(name) || topic_find(name) != t ? t->path : name;
}

/* Appends a line without its markup, and a NUL. A link to a topic becomes "TEXT (help TOPIC)". */
static void append_plain(struct writer *out, const char *at)
{
	bool code = false;

	for (; *at; at++) {
		code ^= *at == '`';
		if (!code && strncmp(at, "](", 2) == 0 && strchr(at, ')')) {
			const struct topic *t = topic_find(at + 2);
			if (t) {
				writer_raw(out, " (help ", strlen(" (help "));
				writer_raw(out, topic_name(t), strlen(topic_name(t)));
				writer_u8(out, ')');
			}
			at = strchr(at, ')');
		} else if (!code && strncmp(at, "**", 2) == 0) {
			at++;
		} else if (code || *at != '[' || !strstr(at, "](")) {
			writer_u8(out, (uint8_t)*at);
		}
	}
	writer_u8(out, 0);
}

/* Returns the width of the mark that begins an item of a list or a row of a table, or 0. */
static int item_mark_width(const char *text)
{
	const int digits = (int)strspn(text, "0123456789");

	if (digits > 0)
		return strncmp(text + digits, ". ", 2) == 0 ? digits + 2 : 0;
	return strncmp(text, "* ", 2) == 0 || text[0] == '|' ? 2 : 0;
}

void topic_print(const struct topic *t)
{
	struct paragraph p = {.to = stdout};
	bool fenced = false;

	for (const char *const *line = t->lines; *line; line++) {
		const char *text = *line + strspn(*line, " ");
		const bool fence = strncmp(text, "```", 3) == 0;
		if (p.begun && (fence || !*text || item_mark_width(text))) {
			putchar('\n');
			p.begun = false;
		}
		if (fence) {
			fenced = !fenced;
		} else if (fenced || !*text || (!p.begun && text - *line >= 4)) {
			puts(*line);
		} else {
			struct writer plain = {0};
			if (!p.begun)
				p = (struct paragraph){stdout, .indent = item_mark_width(text)};
			append_plain(&plain, text + (p.begun ? 0 : strspn(text, "#")));
			paragraph_add_words(&p, (const char *)plain.data);
			writer_free(&plain);
		}
	}
	if (p.begun)
		putchar('\n');
}

void topics_list(void)
{
	printf("usage: tallyctl help TOPIC\n\n");
	for (const struct topic *t = topics; t->path; t++) {
		struct paragraph p = {.to = stdout};
		p.column = p.indent = printf("  %-19s", topic_name(t));
		paragraph_add_words(&p, t->lines[0] + strspn(t->lines[0], "#"));
		putchar('\n');
	}
}
