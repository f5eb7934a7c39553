/* fields.h: encodes or decodes the fields of a record, so that one function describes its format.
 * xdr(3) works in the same way.
 *
 * A number has 8 bytes in the machine's order. Bytes follow their count. Decoding has a sticky
 * error, and gives zeros after it. */
#ifndef TALLY_EXT_KEEP_MOUNT_FIELDS_H
#define TALLY_EXT_KEEP_MOUNT_FIELDS_H

#include "base/codec.h"

#include <string.h>

struct fields {
	bool decodes;
	struct reader in;
	/* Decoding adds this to each monotonic time, so that the time without a daemon does not
	 * count. */
	int64_t gap_ns;
	/* The encoded bytes are those of `out`, and then `used` of `recent`. Most records fit
	 * `recent`. */
	struct writer out;
	size_t used;
	uint64_t recent[64];
};

/* These begin to encode, or to decode `record`. */
void fields_encode(struct fields *c);
void fields_decode(struct fields *c, struct span record, int64_t gap_ns);
/* Returns the encoded record. The caller frees c->out after using it. */
struct span fields_record(struct fields *c);

void fields_flush(struct fields *c);
uint64_t fields_get(struct fields *c);
int64_t fields_get_time(struct fields *c);
static inline void fields_put(struct fields *c, uint64_t number)
{
	if (c->used == sizeof(c->recent) / sizeof(*c->recent))
		fields_flush(c);
	c->recent[c->used++] = number;
}

/* These encode or decode a variable of any integer type, and a monotonic time that may be 0. */
#define FIELD(c, x) ((c)->decodes ? (void)((x) = fields_get(c)) : fields_put(c, (uint64_t)(x)))
#define FIELD_TIME(c, x)                                                                           \
	((c)->decodes ? (void)((x) = fields_get_time(c)) : fields_put(c, (uint64_t)(x)))
/* Encodes or decodes at most `size_max` bytes. Decoded bytes point into the record. */
void field_span(struct fields *c, struct span *bytes, size_t size_max);
/* Does the same for the content of a writer. */
void field_writer(struct fields *c, struct writer *w, size_t size_max);
/* Does the same for a malloc'ed string, which may be NULL. */
void field_string(struct fields *c, char **text, size_t size_max);
/* Makes decoding fail unless `valid` is true. Returns false once decoding has failed. */
bool fields_check(struct fields *c, bool valid);

#endif
