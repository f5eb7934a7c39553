#include "cmd/ctl_json.h"

#include "base/escape.h"

#include <stdio.h>

bool json_is_utf8(struct span s)
{
	const unsigned char *p = s.data;

	for (size_t at = 0; at < s.size;) {
		size_t n = escape_utf8_size(p + at, s.size - at);
		if (n == 0)
			return false;
		at += n;
	}
	return true;
}

static void put_ascii(unsigned char c)
{
	if (c == '"' || c == '\\')
		printf("\\%c", c);
	else if (c == '\n')
		fputs("\\n", stdout);
	else if (c == '\t')
		fputs("\\t", stdout);
	else if (c < 0x20 || c == 0x7f)
		printf("\\u%04x", c);
	else
		putchar(c);
}

void json_string(struct span s)
{
	const unsigned char *p = s.data;

	putchar('"');
	for (size_t at = 0; at < s.size;) {
		size_t n = escape_utf8_size(p + at, s.size - at);
		if (n == 1)
			put_ascii(p[at]);
		else if (n == 2 && p[at] == 0xc2 && p[at + 1] < 0xa0) /* a C1 control */
			printf("\\u%04x", p[at + 1]);
		else if (n > 1)
			fwrite(p + at, 1, n, stdout);
		else
			fputs("\\ufffd", stdout);
		at += n ? n : 1;
	}
	putchar('"');
}

static void base64(struct span s)
{
	static const char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	const unsigned char *p = s.data;

	for (size_t at = 0; at < s.size; at += 3) {
		size_t left = s.size - at;
		unsigned bits = (unsigned)p[at] << 16 | (left > 1 ? (unsigned)p[at + 1] << 8 : 0) |
				(left > 2 ? p[at + 2] : 0);
		putchar(digits[bits >> 18]);
		putchar(digits[bits >> 12 & 63]);
		putchar(left > 1 ? digits[bits >> 6 & 63] : '=');
		putchar(left > 2 ? digits[bits & 63] : '=');
	}
}

void json_bytes(const char *name, struct span s)
{
	if (json_is_utf8(s)) {
		printf("\"%s\":", name);
		json_string(s);
		return;
	}
	printf("\"%s_base64\":\"", name);
	base64(s);
	putchar('"');
}
