/* json.h: converts between JSON and protobuf messages, as etcd's gateway does.
 *
 * Responses have 64-bit numbers as strings, bytes in base64, enums by name, and no member that is
 * zero. Requests may also have bare numbers, enums by number, and names in lowerCamelCase. Unknown
 * members are ignored. */
#ifndef TALLY_EXT_ETCD_HTTP_JSON_H
#define TALLY_EXT_ETCD_HTTP_JSON_H

#include "ext/etcd/api/service.h"

/* Appends the request in `text` to `out`, in protobuf's encoding and with gRPC's prefix. An empty
 * text is an empty request. With `stream`, the text holds any number of requests instead. Returns
 * ETCD_MALFORMED or ETCD_TOO_MANY_OPS, and `out` may then hold a part. */
enum etcd_error etcd_json_decode(const ProtobufCMessageDescriptor *type, bool stream,
				 struct span text, struct writer *out);
/* Appends a response to `out`, on one line. */
void etcd_json_encode(struct writer *out, const ProtobufCMessage *message);

#endif
