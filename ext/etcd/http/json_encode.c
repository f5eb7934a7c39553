/* Writes a protobuf message as JSON. A large response is written directly, without a tree. */
#include "base/escape.h"
#include "ext/etcd/http/json.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* Writes a JSON string. A byte that is not valid UTF-8 becomes a question mark. */
static void write_string(struct writer *out, const char *text)
{
	const unsigned char *at = (const unsigned char *)text;
	char escaped[8];

	writer_u8(out, '"');
	for (size_t left = strlen(text); left > 0;) {
		size_t size = escape_utf8_size(at, left);
		if (*at < ' ' || *at == '"' || *at == '\\')
			writer_raw(out, escaped,
				   (size_t)snprintf(escaped, sizeof(escaped), "\\u%04x", *at));
		else if (size == 0)
			writer_u8(out, '?');
		else
			writer_raw(out, at, size);
		at += size ? size : 1;
		left -= size ? size : 1;
	}
	writer_u8(out, '"');
}

static void write_bytes(struct writer *out, const ProtobufCBinaryData *bytes)
{
	size_t size = sodium_base64_ENCODED_LEN(bytes->len, sodium_base64_VARIANT_ORIGINAL);

	writer_u8(out, '"');
	char *text = writer_reserve(out, size);
	sodium_bin2base64(text, size, bytes->data, bytes->len, sodium_base64_VARIANT_ORIGINAL);
	text[size - 1] = '"'; /* The closing quote replaces libsodium's NUL. */
}

static void write_value(struct writer *out, const ProtobufCFieldDescriptor *field,
			const void *value)
{
	const ProtobufCEnumValue *named;
	char text[32] = "";

	switch (field->type) {
	case PROTOBUF_C_TYPE_MESSAGE:
		etcd_json_encode(out, *(const ProtobufCMessage *const *)value);
		break;
	case PROTOBUF_C_TYPE_BYTES:
		write_bytes(out, value);
		break;
	case PROTOBUF_C_TYPE_STRING:
		write_string(out, *(const char *const *)value);
		break;
	case PROTOBUF_C_TYPE_ENUM:
		named = protobuf_c_enum_descriptor_get_value(field->descriptor,
							     *(const int *)value);
		if (named)
			write_string(out, named->name);
		else
			snprintf(text, sizeof(text), "%d", *(const int *)value);
		break;
	case PROTOBUF_C_TYPE_BOOL:
		snprintf(text, sizeof(text), *(const protobuf_c_boolean *)value ? "true" : "false");
		break;
	case PROTOBUF_C_TYPE_INT64:
		snprintf(text, sizeof(text), "\"%" PRId64 "\"", *(const int64_t *)value);
		break;
	default: /* UINT64. Protobuf's JSON quotes 64-bit integers. */
		snprintf(text, sizeof(text), "\"%" PRIu64 "\"", *(const uint64_t *)value);
	}
	writer_raw(out, text, strlen(text));
}

/* Returns the size of a value in a message's struct, for the types that etcd.proto uses. */
static size_t value_size(ProtobufCType type)
{
	if (type == PROTOBUF_C_TYPE_BYTES)
		return sizeof(ProtobufCBinaryData);
	if (type == PROTOBUF_C_TYPE_MESSAGE || type == PROTOBUF_C_TYPE_STRING)
		return sizeof(void *);
	return type == PROTOBUF_C_TYPE_BOOL || type == PROTOBUF_C_TYPE_ENUM ? sizeof(int)
									    : sizeof(int64_t);
}

/* Returns false for a field with its default value, which protobuf's JSON leaves out. */
static bool is_present(const char *message, const ProtobufCFieldDescriptor *field)
{
	static const char zero[sizeof(int64_t)];
	const void *value = message + field->offset, *count = message + field->quantifier_offset;

	if (field->label == PROTOBUF_C_LABEL_REPEATED)
		return *(const size_t *)count > 0;
	if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
		return *(const uint32_t *)count == field->id;
	if (field->type == PROTOBUF_C_TYPE_BYTES)
		return ((const ProtobufCBinaryData *)value)->len > 0;
	if (field->type == PROTOBUF_C_TYPE_STRING)
		return *(const char *const *)value && **(const char *const *)value;
	return memcmp(value, zero, value_size(field->type)) != 0;
}

static void write_array(struct writer *out, const char *message,
			const ProtobufCFieldDescriptor *field)
{
	const char *values = *(const char *const *)(message + field->offset);
	size_t count = *(const size_t *)(message + field->quantifier_offset);

	for (size_t i = 0; i < count; i++) {
		writer_u8(out, i == 0 ? '[' : ',');
		write_value(out, field, values + i * value_size(field->type));
	}
	writer_u8(out, ']');
}

void etcd_json_encode(struct writer *out, const ProtobufCMessage *message)
{
	const char *base = (const char *)message;
	bool first = true;

	writer_u8(out, '{');
	for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
		if (!is_present(base, field))
			continue;
		writer_raw(out, first ? "\"" : ",\"", first ? 1 : 2);
		writer_raw(out, field->name, strlen(field->name));
		writer_raw(out, "\":", 2);
		first = false;
		if (field->label == PROTOBUF_C_LABEL_REPEATED)
			write_array(out, base, field);
		else
			write_value(out, field, base + field->offset);
	}
	writer_u8(out, '}');
}
