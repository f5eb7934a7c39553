/* Adapts Jansson to tallyctl: names that are not UTF-8, safe output, and streamed arrays. */
#include "cmd/tallyctl/json.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/escape.h"
#include "cmd/tallyctl/fields.h"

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

json_t *ctl_json_time(int64_t time_ns)
{
	const int64_t fraction_ns = (time_ns % NS_PER_S + NS_PER_S) % NS_PER_S;
	const time_t seconds = time_ns / NS_PER_S - (time_ns % NS_PER_S < 0);
	char text[32];

	strftime(text, sizeof(text), "%FT%T", gmtime_r(&seconds, &(struct tm){0}));
	return json_sprintf("%s.%09" PRId64 "Z", text, fraction_ns);
}

/* Sets the field `name` to `bytes`, or NAME_base64 if they are not valid UTF-8. */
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

/* Prints a piece of Jansson's output, which never splits a character. Jansson escapes only the C0
 * controls, so this function escapes the other unprintable characters. None has four bytes. */
static int print_escaping_controls(const char *text, size_t size, void *ctx)
{
	(void)ctx;
	for (size_t at = 0, length; at < size; at += length) {
		const unsigned char *p = (const unsigned char *)text + at;
		length = escape_utf8_size(p, size - at);
		ASSERT(length > 0);
		if (*p < ' ' || escape_printable_size(p, length))
			fwrite(p, 1, length, stdout);
		else
			printf("\\u%04x", escape_code_point(p, length));
	}
	return 0;
}

/* Returns true if `value` is null or has the type, and all fields within it have the types that
 * fields.c lists. VALUE_UNKNOWN matches any type. */
static bool has_type(json_t *value, enum value_type type)
{
	for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at))
		if (!has_type(json_object_iter_value(at), field_type(json_object_iter_key(at))))
			return false;
	for (size_t i = 0; i < json_array_size(value); i++)
		if (!has_type(json_array_get(value, i), VALUE_UNKNOWN))
			return false;
	if (type == VALUE_UNKNOWN || json_is_null(value))
		return true;
	return json_is_array(value)     ? type >= VALUE_NUMBERS
	       : json_is_object(value)  ? type == VALUE_OBJECT
	       : json_is_number(value)  ? type == VALUE_NUMBER
	       : json_is_boolean(value) ? type == VALUE_BOOLEAN
					: type == VALUE_STRING || type == VALUE_TIME;
}

static void print_with_flags(json_t *value, size_t flags)
{

	if (!has_type(value, VALUE_UNKNOWN))
		abort_because("a JSON field does not have the type that fields.c gives it");

	/* With 15 digits, a rounded number such as 0.1 is printed without binary noise. */
	flags |= JSON_COMPACT | JSON_REAL_PRECISION(15);
	if (json_dump_callback(value, print_escaping_controls, NULL, flags) != 0)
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

static void print_result(json_t *changed, const char *format, va_list fields)
{
	json_t *result = json_pack("{s:o}", "changed", changed);

	json_object_update_new(result, json_vpack_ex(NULL, 0, format, fields));
	ctl_json_print_line(result);
}

void ctl_json_result(bool changed, const char *format, ...)
{
	va_list fields;

	va_start(fields, format);
	print_result(json_boolean(changed), format, fields);
	va_end(fields);
}

void ctl_json_changed(const char *format, ...)
{
	va_list fields;

	va_start(fields, format);
	print_result(json_true(), format, fields);
	va_end(fields);
}

/* Opens a streamed array, by itself or as the field `name` after the fields of `head`. */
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

/* Converts text to a type. Unescaped blanks separate the items of a list. Text that does not fit
 * the type becomes null. */
static json_t *value_from_text(enum value_type type, struct span text)
{
	if (type == VALUE_UNKNOWN || type == VALUE_STRING || type == VALUE_TIME)
		return ctl_json_string(text);
	if (type != VALUE_NUMBERS && type != VALUE_STRINGS) {
		json_t *value = json_loadb(text.data, text.size, JSON_DECODE_ANY, NULL);
		if (value && has_type(value, type))
			return value;
		json_decref(value);
		return json_null();
	}
	const enum value_type item = type == VALUE_NUMBERS ? VALUE_NUMBER : VALUE_STRING;
	json_t *list = json_array();
	for (size_t at = 0, size; at < text.size; at += size + 1) {
		const char *word = (const char *)text.data + at;
		for (size = 0; at + size < text.size && word[size] != ' '; size++)
			size += word[size] == '\\' && at + size + 1 < text.size;
		json_array_append_new(list, value_from_text(item, (struct span){word, size}));
	}
	return list;
}

void ctl_json_set_text(json_t *object, const char *name, struct span text)
{
	if (strcmp(name, "silent") == 0 && span_is(text, "none")) /* An empty list. */
		text.size = 0;
	json_object_set_new(object, name, value_from_text(field_type(name), text));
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
			char name[64];
			snprintf(name, sizeof(name), "%.*s", (int)(colon - at), at);
			ctl_json_set_text(status, name, v);
		}
		at = line_end + 1;
	}
	return status;
}
