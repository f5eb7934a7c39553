/* json.h: builds JSON values with Jansson, and prints them on stdout.
 *
 * Constructors return a new reference. A function that takes a value to print or to store takes
 * over its reference. The output has no blanks, and fields keep the order in which they were set.
 * Control characters (C0, DEL and C1) are always escaped, so the output is safe for a terminal.
 * Printing asserts that each field has its type (fields.h). */
#ifndef TALLY_CMD_TALLYCTL_JSON_H
#define TALLY_CMD_TALLYCTL_JSON_H

#include <jansson.h>

#include "base/codec.h"

/* Makes Jansson abort when memory runs out, so that no field is dropped. Call this first. */
void ctl_json_init(void);

/* Returns a JSON string. Each byte that is not valid UTF-8 becomes U+FFFD. */
json_t *ctl_json_string(struct span text);
/* Returns a JSON string like ctl_json_string, but returns JSON null for an empty C string. */
json_t *ctl_json_string_or_null(const char *text);
/* Returns a JSON number. Jansson's integers are signed, so a value from 2^63 on is rounded. */
json_t *ctl_json_u64(uint64_t number);
/* Returns a 64-bit identifier or hash as a JSON string of 16 hex digits, because most JSON parsers
 * would round such a large number. */
json_t *ctl_json_hex(uint64_t id);
/* Returns a time as in RFC 3339, in UTC and with nanoseconds. */
json_t *ctl_json_time(int64_t time_ns);
/* Stores `bytes` in the field NAME of a JSON object if they are valid UTF-8. Otherwise stores their
 * base64 encoding in the field NAME_base64. */
void ctl_json_set_bytes(json_t *object, const char *name, struct span bytes);

/* Prints a value without a newline. */
void ctl_json_print(json_t *value);
/* Prints a value and a newline. */
void ctl_json_print_line(json_t *value);
/* Prints the result of a command that writes: one object with "changed", and then the fields of
 * json_pack(format, ...). A command must pass the same fields whatever its options are, with null
 * for an unknown value. */
void ctl_json_result(bool changed, const char *format, ...);
/* Does the same for a command whose success always means a change. */
void ctl_json_changed(const char *format, ...);

/* These functions print a JSON array of any length item by item, with one item on each line. If
 * `head` is not NULL, the array is the field `name` of an object, after the fields of `head`.
 * `tail` must be NULL exactly if `head` is NULL. It is an object with the fields that follow the
 * array, and may be empty. */
void ctl_json_list_begin(json_t *head, const char *name);
void ctl_json_list_item(json_t *item, bool first);
void ctl_json_list_end(json_t *tail);

/* Sets a field from a node's text, which is converted to the field's type. */
void ctl_json_set_text(json_t *object, const char *name, struct span text);
/* Converts the "key: value" lines of @status into a JSON object. */
json_t *ctl_status_json(struct span text);

#endif
