/* Converts between a mirror's row and the replicated record by which the cluster remembers it, to
 * notice when it goes missing. The record is named "mirror/LABEL NAME", and holds both parts.
 * The version follows, unless it is 0.9.0, whose members write no version. */
#include "ext/mirror/fleet/roster.h"

#include "base/assertion.h"

#include <stdio.h>
#include <string.h>

struct registry_record roster_record(const struct fleet_row *row, struct writer *bytes)
{
	char name[REGISTRY_NAME_BYTES];
	const size_t size = (size_t)snprintf(name, sizeof(name), "mirror/%s %s", row->label.name,
					     row->sender.name);

	ASSERT(size < sizeof(name) && bytes->size == 0);
	writer_raw(bytes, name, size);
	registry_encode_label(bytes, &row->label);
	writer_string(bytes, row->sender.name);
	if (strcmp(row->sender.version, "0.9.0") != 0)
		writer_string(bytes, row->sender.version);
	return (struct registry_record){.name = {bytes->data, size},
					.value = {bytes->data + size, bytes->size - size}};
}

/* Makes the row of a missing mirror from its record, with an age above that of any real row. */
bool roster_row(const struct registry_record *record, struct fleet_row *out)
{
	struct reader r = reader_over(record->value.data, record->value.size);

	*out = (struct fleet_row){.level = 1, .age_ns = FLEET_FORGET_NS + 1};
	return registry_decode_label(&r, &out->label) &&
	       reader_text(&r, out->sender.name, sizeof(out->sender.name));
}

bool roster_runs_0_9_0(const struct registry_record *record)
{
	struct reader r = reader_over(record->value.data, record->value.size);
	struct label label;

	registry_decode_label(&r, &label);
	reader_bytes(&r, STORE_NAME_MAX);
	return reader_done(&r);
}
