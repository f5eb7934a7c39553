/* fields.c: encodes and decodes the records that a daemon leaves in shared memory for the next one.
 * One function per record does both, so that the two directions can't differ. Decoded times are
 * shifted by gap_ns, the time without a daemon. */
#include "ext/keep_mount/fields.h"

#include "base/alloc.h"

/* No monotonic time comes near this value, which is 146 years. */
#define TIME_MAX_NS (UINT64_C(1) << 62)

void fields_encode(struct fields *c)
{
	/* Clearing `recent` would take longer than encoding a record. */
	memset(c, 0, offsetof(struct fields, recent));
}

void fields_decode(struct fields *c, struct span record, int64_t gap_ns)
{
	fields_encode(c);
	c->decodes = true;
	c->in = reader_over(record.data, record.size);
	c->gap_ns = gap_ns;
}

void fields_flush(struct fields *c)
{
	writer_raw(&c->out, c->recent, c->used * sizeof(*c->recent));
	c->used = 0;
}

/* Returns the encoded bytes. Numbers collect in c->recent, so a small record needs no malloc. */
struct span fields_record(struct fields *c)
{
	if (c->out.size == 0)
		return (struct span){c->recent, c->used * sizeof(*c->recent)};
	fields_flush(c);
	return span_of_writer(&c->out);
}

uint64_t fields_get(struct fields *c)
{
	uint64_t number = 0;
	const struct span bytes = reader_raw(&c->in, sizeof(number));

	if (!c->in.failed)
		memcpy(&number, bytes.data, sizeof(number));
	return number;
}

int64_t fields_get_time(struct fields *c)
{
	uint64_t ns = fields_get(c);

	return fields_check(c, ns < TIME_MAX_NS) && ns ? (int64_t)ns + c->gap_ns : 0;
}

/* While decoding, fails the record unless `valid`. Returns whether it is still intact. */
bool fields_check(struct fields *c, bool valid)
{
	if (c->decodes && !valid)
		reader_fail(&c->in);
	return !c->in.failed;
}

void field_span(struct fields *c, struct span *bytes, size_t size_max)
{
	FIELD(c, bytes->size);
	fields_check(c, bytes->size <= size_max);
	if (c->decodes) {
		*bytes = reader_raw(&c->in, bytes->size);
	} else if (bytes->size) {
		fields_flush(c);
		writer_raw(&c->out, bytes->data, bytes->size);
	}
}

void field_writer(struct fields *c, struct writer *w, size_t size_max)
{
	struct span bytes = {w->data, w->size};

	field_span(c, &bytes, size_max);
	if (c->decodes)
		writer_set(w, bytes.data, bytes.size);
}

void field_string(struct fields *c, char **text, size_t size_max)
{
	struct span bytes = {*text, *text ? strlen(*text) + 1 : 0};

	field_span(c, &bytes, size_max + 1);
	if (c->decodes && bytes.size &&
	    fields_check(c, strnlen(bytes.data, bytes.size) == bytes.size - 1))
		*text = xstrdup(bytes.data);
}
