/* The syntax of EnvironmentFile=. It differs from sh's: blanks may surround the "=", CR ends a
 * line, nothing is expanded, and a quote or "#" inside an unquoted value is not special. */
#include "cmd/tallyctl/service/env_file.h"

#include "base/escape.h"
#include "base/read_whole.h"
#include "cmd/lib/setting.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#define LINE_ENDS "\r\n"
#define ESCAPED_IN_QUOTES "\"\\`$"

int env_file_open(const char *path, struct env_file *out)
{
	*out = (struct env_file){0};
	const int error = read_settings(path, &out->text);
	out->at = (const char *)out->text.data;
	return error;
}

void env_file_close(struct env_file *f)
{
	writer_free(&f->text);
	writer_free(&f->value);
}

/* Reads a quoted part of a value, and returns what follows it. */
static const char *read_quoted(const char *at, struct writer *value, struct env_line *line)
{
	const char quote = *at++;

	for (; *at && *at != quote; at++) {
		const bool escapes = quote == '"' && *at == '\\' && at[1] &&
				     strchr(ESCAPED_IN_QUOTES "\n", at[1]);
		at += escapes;
		if (!escapes || *at != '\n')
			writer_u8(value, (uint8_t)*at);
	}
	if (!*at)
		line->problem = "a quote is not closed";
	return at + (*at != '\0');
}

/* Reads a value, and returns the end of its last line. */
static const char *read_value(const char *at, struct writer *value, struct env_line *line)
{
	while (*(at += strspn(at, " \t")) == '\'' || *at == '"')
		at = read_quoted(at, value, line);
	size_t kept = value->size; /* The size without trailing blanks. */
	for (; !strchr(LINE_ENDS, *at); at++) {
		const bool escapes = *at == '\\';
		line->has_comment |= *at == '#' && strchr(" \t'\"", at[-1]);
		if (escapes && strchr("\r", at[1]))
			line->problem =
				"a backslash before CRLF or the end of the file continues nothing";
		at += escapes && at[1];
		if (!strchr(LINE_ENDS, *at))
			writer_u8(value, (uint8_t)*at);
		kept = escapes || !strchr(" \t", *at) ? value->size : kept;
	}
	value->size = kept;
	for (size_t i = 0, size; i < kept && !line->problem; i += size)
		if ((size = escape_utf8_size(value->data + i, kept - i)) == 0)
			line->problem = "systemd needs UTF-8";
	return at;
}

/* Reads what begins at `start`, and returns the end of its last line. */
static const char *read_line(const char *start, struct writer *value, struct env_line *line)
{
	const char *first = start + strspn(start, " \t"), *end = first + strcspn(first, LINE_ENDS);
	const char *equals = first + strcspn(first, "=" LINE_ENDS);
	const struct span name = setting_trim(first, (size_t)(equals - first));

	if (first == end)
		return end;
	if (*first == '#' || *first == ';') {
		if (end[-1] == '\\')
			line->problem =
				"before version 254, systemd continues a comment that ends with "
				"a backslash: remove it";
		return end;
	}
	if (*equals != '=') {
		line->problem = "expected NAME=VALUE";
		return end;
	}
	snprintf(line->name, sizeof(line->name), "%.*s", (int)name.size, first);
	if (fnmatch("[A-Za-z_]*([A-Za-z0-9_])", line->name, FNM_EXTMATCH) != 0)
		line->problem = "systemd would ignore it: write NAME=VALUE, without \"export\"";
	return read_value(equals + 1, value, line);
}

bool env_file_next(struct env_file *f, struct env_line *out)
{
	const char *text = (const char *)f->text.data, *last = text + f->text.size - 1;
	const char *start = f->at == text ? setting_skip_mark(text) : f->at;

	if (start == last)
		return false;
	*out = (struct env_line){.number = f->lines + 1};
	f->value.size = 0;
	const char *end = read_line(start, &f->value, out);
	writer_u8(&f->value, '\0');
	out->value = (const char *)f->value.data;
	out->text = (struct span){start, (size_t)(end - start)};
	/* To systemd, the mark begins a name, so only a line without "=" may follow it. */
	if (start != f->at && memchr(start, '=', out->text.size))
		out->problem =
			"systemd does not skip the byte order mark (BOM): save the file without";
	if (!*end && end != last)
		out->problem = "it has a NUL byte: save the file as UTF-8";
	f->at = *end ? end + 1 + (end[0] == '\r' && end[1] == '\n') : last;
	for (; start < f->at; start++)
		f->lines += *start == '\n';
	return true;
}

void env_file_write(struct writer *w, const char *name, const char *value)
{
	const char *quote = strpbrk(value, SETTING_BLANKS ESCAPED_IN_QUOTES ";&|<>()~#") ? "'" : "";

	if (strchr(value, '\''))
		quote = "\"";
	writer_raw(w, name, strlen(name));
	writer_u8(w, '=');
	writer_raw(w, quote, strlen(quote));
	for (; *value; value++) {
		if (*quote == '"' && strchr(ESCAPED_IN_QUOTES, *value))
			writer_u8(w, '\\');
		writer_u8(w, (uint8_t)*value);
	}
	writer_line(w, "%s", quote);
}
