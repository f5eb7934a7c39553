/* fields.h: iterates over the fields of a protobuf message, without allocating. */
#ifndef TALLY_EXT_ETCD_IMPORT_FIELDS_H
#define TALLY_EXT_ETCD_IMPORT_FIELDS_H

#include "base/codec.h"

/* A tag joins a field's number and its wire type. */
#define FIELD_NUMBER(number) ((number) << 3)
#define FIELD_BYTES(number) ((number) << 3 | 2)

struct field {
	uint64_t tag;
	uint64_t number;   /* The value of a FIELD_NUMBER. */
	struct span bytes; /* The value of a FIELD_BYTES. It points into the message. */
};

/* Reads the next field. Returns false at the end, or after marking the reader as failed. etcd uses
 * only these two wire types, which both begin with a varint: the value or the length. */
bool field_next(struct reader *r, struct field *out);

#endif
