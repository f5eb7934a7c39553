/* Validates UTF-8, and escapes unprintable bytes for terminals and logs. */
#include "base/escape.h"

#include <stdio.h>
#include <string.h>

/* Returns the length of the UTF-8 sequence that `first` starts, or 0 if it cannot start one. */
static size_t utf8_size_from_lead_byte(unsigned char first)
{
	if (first < 0x80)
		return 1;
	if (first < 0xc2 || first > 0xf4)
		return 0;
	return first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

size_t escape_utf8_size(const unsigned char *p, size_t left)
{
	size_t size = utf8_size_from_lead_byte(p[0]);

	if (size > left)
		return 0;
	for (size_t i = 1; i < size; i++) {
		if ((p[i] & 0xc0) != 0x80)
			return 0;
	}
	bool overlong = (p[0] == 0xe0 && p[1] < 0xa0) || (p[0] == 0xf0 && p[1] < 0x90);
	bool surrogate = p[0] == 0xed && p[1] > 0x9f;
	bool beyond_unicode = p[0] == 0xf4 && p[1] > 0x8f;
	return overlong || surrogate || beyond_unicode ? 0 : size;
}

unsigned escape_code_point(const unsigned char *p, size_t size)
{
	unsigned c = size > 1 ? p[0] & 0x7fu >> size : p[0];

	for (size_t i = 1; i < size; i++)
		c = c << 6 | (p[i] & 0x3fu);
	return c;
}

size_t escape_printable_size(const unsigned char *p, size_t left)
{
	size_t size = escape_utf8_size(p, left);
	const unsigned c = escape_code_point(p, size);
	/* Unicode's bidirectional controls and line separators reorder or split the text around
	 * them. */
	const bool moves_text = c == 0x061c || c == 0x200e || c == 0x200f ||
				(c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);

	return c < ' ' || (c >= 0x7f && c < 0xa0) || moves_text ? 0 : size;
}

static void escape_with_backslash(struct writer *out, unsigned char c)
{
	static const char from[] = "\a\b\f\n\r\t\v\\ \"";
	static const char to[] = "abfnrtv\\ \"";
	const char *known = c ? strchr(from, c) : NULL;
	char text[8];

	if (known)
		snprintf(text, sizeof(text), "\\%c", to[known - from]);
	else
		snprintf(text, sizeof(text), "\\%03o", c);
	writer_raw(out, text, strlen(text));
}

enum text_kind { TEXT_NAME, TEXT_QUOTED, TEXT_CONTENT };

/* Escapes unprintable bytes, and spaces and backslashes in names. Content keeps \t and \n. */
static void escape_span(struct writer *out, struct span text, enum text_kind kind)
{
	const unsigned char *p = text.data;

	for (size_t at = 0; at < text.size;) {
		size_t size = escape_printable_size(p + at, text.size - at);
		if (kind == TEXT_NAME && (p[at] == ' ' || p[at] == '\\'))
			size = 0;
		if (kind == TEXT_QUOTED && (p[at] == '"' || p[at] == '\\'))
			size = 0;
		if (kind == TEXT_CONTENT && (p[at] == '\t' || p[at] == '\n'))
			size = 1;
		if (size > 0)
			writer_raw(out, p + at, size);
		else
			escape_with_backslash(out, p[at]);
		at += size > 0 ? size : 1;
	}
}

void escape_name(struct writer *out, struct span name)
{
	escape_span(out, name, TEXT_NAME);
}

void escape_patch_name(struct writer *out, struct span name)
{
	const size_t start = out->size;

	escape_span(out, name, TEXT_NAME);
	if (out->size - start == name.size && !memchr(name.data, '"', name.size))
		return;
	out->size = start;
	writer_u8(out, '"');
	escape_span(out, name, TEXT_QUOTED);
	writer_u8(out, '"');
}

void escape_content(struct writer *out, struct span content)
{
	escape_span(out, content, TEXT_CONTENT);
}

void escape_message(char *message)
{
	for (size_t at = 0, end = strlen(message); at < end;) {
		size_t size = escape_printable_size((const unsigned char *)message + at, end - at);
		if (size == 0)
			message[at] = '?';
		at += size > 0 ? size : 1;
	}
}
