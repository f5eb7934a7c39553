/* Turns JSON into protobuf's encoding, so that requests of both protocols pass the same checks. */
#include "ext/etcd/http/json.h"
#include "ext/etcd/http/protobuf.h"

#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

static enum etcd_error convert_message(const ProtobufCMessageDescriptor *type, json_t *object,
				       unsigned depth, struct writer *out);

/* Accepts a JSON number, or a decimal string, as protobuf's JSON uses for 64-bit integers. */
static bool parse_integer(const json_t *value, ProtobufCType type, uint64_t *out)
{
	const bool is_signed = type == PROTOBUF_C_TYPE_INT64;
	const char *text = json_string_value(value);
	char *end;

	if (json_is_integer(value)) {
		*out = (uint64_t)json_integer_value(value);
		return is_signed || json_integer_value(value) >= 0;
	}
	if (!text || !isdigit((unsigned char)text[is_signed && text[0] == '-']))
		return false;
	errno = 0;
	*out = is_signed ? (uint64_t)strtoll(text, &end, 10) : strtoull(text, &end, 10);
	return errno == 0 && *end == '\0';
}

static bool parse_enum(const ProtobufCEnumDescriptor *type, const json_t *value, uint64_t *out)
{
	if (!json_is_string(value))
		return parse_integer(value, PROTOBUF_C_TYPE_ENUM, out) && *out <= INT32_MAX;
	const ProtobufCEnumValue *named =
		protobuf_c_enum_descriptor_get_value_by_name(type, json_string_value(value));
	if (named)
		*out = (uint64_t)named->value;
	return named;
}

/* Decodes standard or URL-safe base64, with or without padding, into the empty writer `out`. */
static bool parse_bytes(const json_t *value, struct writer *out)
{
	const char *text = json_string_value(value);
	size_t size = json_string_length(value);

	if (!text)
		return false;
	while (size > 0 && text[size - 1] == '=')
		size--;
	int variant = strpbrk(text, "-_") ? sodium_base64_VARIANT_URLSAFE_NO_PADDING
					  : sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
	uint8_t *bytes = writer_reserve(out, size + 1);
	return sodium_base642bin(bytes, size + 1, text, size, "\r\n", &out->size, NULL, variant) ==
	       0;
}

static bool parse_string(const json_t *value, struct writer *out)
{
	if (json_is_string(value))
		writer_raw(out, json_string_value(value), json_string_length(value));
	return json_is_string(value);
}

static enum etcd_error convert_number(const ProtobufCFieldDescriptor *field, const json_t *value,
				      struct writer *out)
{
	uint64_t number = json_is_true(value);
	bool valid;

	if (field->type == PROTOBUF_C_TYPE_BOOL)
		valid = json_is_boolean(value);
	else if (field->type == PROTOBUF_C_TYPE_ENUM)
		valid = parse_enum(field->descriptor, value, &number);
	else
		valid = parse_integer(value, field->type, &number);
	writer_varint(out, field->id << 3 | PROTOBUF_C_WIRE_TYPE_VARINT);
	writer_varint(out, number);
	return valid ? ETCD_OK : ETCD_MALFORMED;
}

static enum etcd_error convert_value(const ProtobufCFieldDescriptor *field, json_t *value,
				     unsigned depth, struct writer *out)
{
	struct writer content = {0};
	enum etcd_error error;

	if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		error = convert_message(field->descriptor, value, depth + 1, &content);
	else if (field->type == PROTOBUF_C_TYPE_BYTES)
		error = parse_bytes(value, &content) ? ETCD_OK : ETCD_MALFORMED;
	else if (field->type == PROTOBUF_C_TYPE_STRING)
		error = parse_string(value, &content) ? ETCD_OK : ETCD_MALFORMED;
	else
		return convert_number(field, value, out);
	writer_varint(out, field->id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
	writer_varint(out, content.size);
	writer_raw(out, content.data, content.size);
	writer_free(&content);
	return error;
}

/* Returns the member for a field such as range_end, which may also be spelled rangeEnd. */
static json_t *find_member(const json_t *object, const char *name)
{
	json_t *value = json_object_get(object, name);
	char camel[32];
	size_t size = 0;

	for (; !value && *name && size < sizeof(camel) - 1; name++)
		camel[size++] = *name == '_' ? (char)toupper((unsigned char)*++name) : *name;
	camel[size] = '\0';
	return value ? value : json_object_get(object, camel);
}

/* Encodes the fields of `type` that a JSON object has. Unknown members are ignored. */
static enum etcd_error convert_message(const ProtobufCMessageDescriptor *type, json_t *object,
				       unsigned depth, struct writer *out)
{
	enum etcd_error error = json_is_object(object) ? ETCD_OK : ETCD_MALFORMED;

	if (depth > ETCD_REQUEST_DEPTH_MAX)
		return ETCD_TOO_MANY_OPS;
	for (unsigned i = 0; !error && i < type->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &type->fields[i];
		json_t *value = find_member(object, field->name);
		if (!value || json_is_null(value))
			continue;
		if (field->label != PROTOBUF_C_LABEL_REPEATED)
			error = convert_value(field, value, depth, out);
		else if (!json_is_array(value))
			error = ETCD_MALFORMED;
		for (size_t k = 0; !error && k < json_array_size(value); k++)
			error = convert_value(field, json_array_get(value, k), depth, out);
	}
	return error;
}

/* Returns an upper bound on the number of values in a text. Jansson allocates memory for each. */
static size_t count_values(const char *text, size_t size)
{
	size_t count = 0;

	for (size_t i = 0; i < size; i++)
		count += text[i] == '{' || text[i] == '[' || text[i] == ',';
	return count;
}

/* Converts the next JSON object in `text` into a gRPC message, and advances `text` past it. */
static enum etcd_error convert_request(const ProtobufCMessageDescriptor *type, struct reader *text,
				       struct writer *out)
{
	struct writer packed = {0};
	json_error_t where;
	json_t *object = json_loadb((const char *)text->data + text->offset, reader_left(text),
				    JSON_DISABLE_EOF_CHECK, &where);

	if (!object)
		return ETCD_MALFORMED;
	reader_raw(text, (size_t)where.position);
	enum etcd_error error = convert_message(type, object, 1, &packed);
	grpc_prefix_write(out, packed.size);
	writer_raw(out, packed.data, packed.size);
	writer_free(&packed);
	json_decref(object);
	return error;
}

enum etcd_error etcd_json_decode(const ProtobufCMessageDescriptor *type, bool stream,
				 struct span text, struct writer *out)
{
	enum etcd_error error = ETCD_OK;

	while (text.size > 0 && isspace(((const uint8_t *)text.data)[text.size - 1]))
		text.size--;
	if (count_values(text.data, text.size) > PROTOBUF_FIELDS_MAX)
		return ETCD_TOO_MANY_OPS;
	if (text.size == 0 && !stream) /* An empty body is one empty request. */
		grpc_prefix_write(out, 0);
	for (struct reader r = reader_over(text.data, text.size); !error && reader_left(&r) > 0;)
		error = r.offset > 0 && !stream ? ETCD_MALFORMED : convert_request(type, &r, out);
	return error;
}
