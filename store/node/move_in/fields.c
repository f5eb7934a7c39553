/* fields.c: decodes protobuf's varints and length-delimited fields. */
#include "store/node/move_in/fields.h"

static uint64_t field_varint(struct reader *r)
{
	uint64_t value = 0;
	for (unsigned shift = 0; shift < 64; shift += 7) {
		const uint8_t byte = reader_u8(r);
		value |= (uint64_t)(byte & 0x7f) << shift;
		if (byte < 0x80)
			return value;
	}
	reader_fail(r);
	return 0;
}

bool field_next(struct reader *r, struct field *out)
{
	if (r->failed || reader_left(r) == 0)
		return false;
	*out = (struct field){.tag = field_varint(r)};
	out->number = field_varint(r);
	if (out->tag == FIELD_BYTES(out->tag >> 3))
		out->bytes = reader_raw(r, out->number);
	else if (out->tag != FIELD_NUMBER(out->tag >> 3))
		reader_fail(r);
	return !r->failed;
}
