/* fields.c: decodes protobuf's varints and length-delimited fields. */
#include "ext/etcd/import/fields.h"

bool field_next(struct reader *r, struct field *out)
{
	if (r->failed || reader_left(r) == 0)
		return false;
	*out = (struct field){.tag = reader_varint(r)};
	out->number = reader_varint(r);
	if (out->tag == FIELD_BYTES(out->tag >> 3))
		out->bytes = reader_raw(r, out->number);
	else if (out->tag != FIELD_NUMBER(out->tag >> 3))
		reader_fail(r);
	return !r->failed;
}
