/* Adapts Jansson to tallyctl: names that are not UTF-8, safe output, and streamed arrays. */
#include "cmd/tallyctl/json.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"

void ctl_json_init(void)
{
	json_set_alloc_funcs(xmalloc, free);
}

json_t *ctl_json_string(struct span text)
{
	const unsigned char *bytes = text.data;
	struct writer valid = {0};

	for (size_t at = 0; at < text.size;) {
		size_t size = escape_utf8_size(bytes + at, text.size - at);
		if (size > 0)
			writer_raw(&valid, bytes + at, size);
		else
			writer_raw(&valid, "\xef\xbf\xbd", 3); /* U+FFFD */
		at += size > 0 ? size : 1;
	}
	json_t *string = json_stringn(valid.size > 0 ? (const char *)valid.data : "", valid.size);
	writer_free(&valid);
	return string;
}

json_t *ctl_json_string_or_null(const char *text)
{
	return text[0] ? ctl_json_string(span_of_string(text)) : json_null();
}

json_t *ctl_json_u64(uint64_t number)
{
	return number <= INT64_MAX ? json_integer((json_int_t)number) : json_real((double)number);
}

json_t *ctl_json_hex(uint64_t id)
{
	return json_sprintf("%016" PRIx64, id);
}

void ctl_json_set_bytes(json_t *object, const char *name, struct span bytes)
{
	json_t *string = json_stringn(bytes.size > 0 ? bytes.data : "", bytes.size);
	char field[32];

	if (string) { /* Jansson returns NULL for invalid UTF-8. */
		json_object_set_new(object, name, string);
		return;
	}
	size_t size = sodium_base64_encoded_len(bytes.size, sodium_base64_VARIANT_ORIGINAL);
	char *base64 = xmalloc(size);
	sodium_bin2base64(base64, size, bytes.data, bytes.size, sodium_base64_VARIANT_ORIGINAL);
	snprintf(field, sizeof(field), "%s_base64", name);
	json_object_set_new(object, field, json_string(base64));
	free(base64);
}

/* Prints a piece of Jansson's output. Jansson escapes only the C0 controls, so this function
 * escapes DEL and the C1 controls. *ctx is true if the previous byte was 0xc2, and is not printed
 * yet: in UTF-8, a C1 control is 0xc2 followed by its code. */
static int print_escaping_controls(const char *text, size_t size, void *ctx)
{
	bool *after_c2 = ctx;

	for (size_t at = 0; at < size; at++) {
		unsigned char c = (unsigned char)text[at];
		if (c == 0x7f || (*after_c2 && c < 0xa0))
			printf("\\u%04x", c);
		else if (*after_c2)
			printf("\xc2%c", c);
		else if (c != 0xc2)
			putchar(c);
		*after_c2 = c == 0xc2;
	}
	return 0;
}

static void print_with_flags(json_t *value, size_t flags)
{
	bool after_c2 = false;

	/* With 15 digits, a rounded number such as 0.1 is printed without binary noise. */
	flags |= JSON_COMPACT | JSON_REAL_PRECISION(15);
	if (json_dump_callback(value, print_escaping_controls, &after_c2, flags) != 0)
		abort_because("the answer cannot be written as JSON");
	json_decref(value);
}

void ctl_json_print(json_t *value)
{
	print_with_flags(value, 0);
}

void ctl_json_print_line(json_t *value)
{
	ctl_json_print(value);
	putchar('\n');
}

void ctl_json_list_begin(json_t *head, const char *name)
{
	if (head) {
		putchar('{');
		print_with_flags(head, JSON_EMBED); /* JSON_EMBED omits the braces. */
		printf(",\"%s\":", name);
	}
	putchar('[');
}

void ctl_json_list_item(json_t *item, bool first)
{
	fputs(first ? "\n" : ",\n", stdout);
	ctl_json_print(item);
}

void ctl_json_list_end(json_t *tail)
{
	fputs(json_object_size(tail) > 0 ? "]," : "]", stdout);
	if (tail) {
		print_with_flags(tail, JSON_EMBED);
		putchar('}');
	}
	putchar('\n');
}

/* Accepts numbers up to 2^53 without a leading zero, which any JSON parser reads exactly. */
static bool is_json_integer(struct span s)
{
	static const char largest[] = "9007199254740992";
	const char *p = s.data;

	for (size_t i = 0; i < s.size; i++) {
		if (p[i] < '0' || p[i] > '9')
			return false;
	}
	if (s.size == 0 || (s.size > 1 && p[0] == '0'))
		return false;
	return s.size < strlen(largest) ||
	       (s.size == strlen(largest) && memcmp(p, largest, s.size) <= 0);
}

/* Returns true for the status fields that are always JSON strings, even with a value like "12". */
static bool is_string_field(struct span key)
{
	static const char *const names[] = {"name",    "leader", "id",    "cluster_id",
					    "version", "health", "label", "paths"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		if (key.size == strlen(names[i]) && memcmp(key.data, names[i], key.size) == 0)
			return true;
	}
	return false;
}

static json_t *status_value_json(struct span key, struct span value)
{
	if (is_json_integer(value) && !is_string_field(key))
		return json_loadb(value.data, value.size, JSON_DECODE_ANY, NULL);
	return ctl_json_string(value);
}

json_t *ctl_status_json(struct span text)
{
	const char *at = text.data;
	const char *end = at + text.size;
	json_t *status = json_object();

	while (at < end) {
		const char *line_end = memchr(at, '\n', (size_t)(end - at));
		line_end = line_end ? line_end : end;
		const char *colon = memchr(at, ':', (size_t)(line_end - at));
		if (colon) {
			const char *value =
				colon + 1 < line_end && colon[1] == ' ' ? colon + 2 : colon + 1;
			struct span v = {value, (size_t)(line_end - value)};
			struct span key = {at, (size_t)(colon - at)};
			json_object_setn_new(status, key.data, key.size, status_value_json(key, v));
		}
		at = line_end + 1;
	}
	return status;
}
