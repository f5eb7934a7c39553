/* Checks the shape of a request before protobuf-c decodes it. The library's recursion and
 * allocations follow the input, so the input must be bounded first. */
#include "ext/etcd/http/protobuf.h"

#include <arpa/inet.h>
#include <string.h>

/* A decoded field takes at most about this many bytes, apart from its content. */
#define FIELD_MEMORY_BYTES 160u

struct shape {
	size_t fields;
	size_t messages;
};

/* Skips the value of a field. Returns its content if it has a length, and else an empty span. */
static struct span skip_value(struct reader *r, unsigned wire_type)
{
	if (wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) {
		uint64_t size = reader_varint(r);
		if (size <= reader_left(r))
			return reader_raw(r, (size_t)size);
		reader_fail(r);
	} else if (wire_type == PROTOBUF_C_WIRE_TYPE_VARINT) {
		reader_varint(r);
	} else if (wire_type == PROTOBUF_C_WIRE_TYPE_64BIT) {
		reader_u64(r);
	} else if (wire_type == PROTOBUF_C_WIRE_TYPE_32BIT) {
		reader_u32(r);
	} else {
		reader_fail(r);
	}
	return (struct span){0};
}

/* Walks an encoded message without allocating, and refuses excessive nesting or too many fields. */
static enum etcd_error check_shape(const ProtobufCMessageDescriptor *type, struct span packed,
				   unsigned depth, struct shape *shape)
{
	struct reader r = reader_over(packed.data, packed.size);
	enum etcd_error error = ETCD_OK;

	if (depth > ETCD_REQUEST_DEPTH_MAX || ++shape->messages > ETCD_REQUEST_MESSAGES_MAX)
		return ETCD_TOO_MANY_OPS;
	while (!error && reader_left(&r) > 0) {
		uint64_t tag = reader_varint(&r);
		struct span content = skip_value(&r, tag & 7); /* tag: field number << 3 | type */
		if (r.failed || tag >> 3 == 0 || tag > UINT32_MAX)
			return ETCD_MALFORMED;
		if (++shape->fields > PROTOBUF_FIELDS_MAX)
			return ETCD_TOO_MANY_OPS;
		const ProtobufCFieldDescriptor *field =
			protobuf_c_message_descriptor_get_field(type, (unsigned)(tag >> 3));
		/* protobuf-c would end a name or a password at its first NUL. */
		if (field && field->type == PROTOBUF_C_TYPE_STRING && content.size > 0 &&
		    memchr(content.data, 0, content.size))
			return ETCD_MALFORMED;
		if (field && field->type == PROTOBUF_C_TYPE_MESSAGE)
			error = check_shape(field->descriptor, content, depth + 1, shape);
	}
	return error;
}

enum etcd_error protobuf_decode(const ProtobufCMessageDescriptor *type, struct span packed,
				const ProtobufCMessage **out, size_t *memory)
{
	struct shape shape = {0};
	enum etcd_error error = check_shape(type, packed, 1, &shape);

	if (error)
		return error;
	ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, packed.size, packed.data);
	if (!message)
		return ETCD_MALFORMED;
	*out = message;
	*memory = packed.size + shape.fields * FIELD_MEMORY_BYTES;
	return ETCD_OK;
}

void grpc_prefix_write(struct writer *out, size_t size)
{
	uint32_t big_endian = htonl((uint32_t)size);

	writer_u8(out, 0); /* Not compressed. */
	writer_raw(out, &big_endian, sizeof(big_endian));
}

size_t grpc_prefix_size(const uint8_t *prefix)
{
	uint32_t big_endian;

	memcpy(&big_endian, prefix + 1, sizeof(big_endian)); /* After the compression flag. */
	return ntohl(big_endian);
}
