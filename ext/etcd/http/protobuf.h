/* protobuf.h: decodes requests from protobuf's encoding within bounds, and frames messages. */
#ifndef TALLY_EXT_ETCD_HTTP_PROTOBUF_H
#define TALLY_EXT_ETCD_HTTP_PROTOBUF_H

#include "ext/etcd/api/service.h"

/* The limit on the fields within one request, at all levels. */
#define PROTOBUF_FIELDS_MAX (4 * ETCD_REQUEST_MESSAGES_MAX)

/* Decodes a request, which protobuf_c_message_free_unpacked frees. `memory` gets an estimate of its
 * size in bytes. Returns ETCD_MALFORMED, or ETCD_TOO_MANY_OPS beyond the limits of service.h. */
enum etcd_error protobuf_decode(const ProtobufCMessageDescriptor *type, struct span packed,
				const ProtobufCMessage **out, size_t *memory);

/* Appends gRPC's prefix for an uncompressed message of `size` bytes. */
void grpc_prefix_write(struct writer *out, size_t size);
/* Returns the size of the message that follows a prefix. */
size_t grpc_prefix_size(const uint8_t *prefix);

#endif
