/* A record has the name "mirror/LABEL NAME". Its value is a row with only the name and the
 * label. */
#include "store/mirroring/fleet/roster.h"

#include <stdio.h>
#include <string.h>

struct registry_record roster_record(const struct fleet_row *row, struct writer *bytes)
{
	struct fleet_row kept = {.label = row->label, .level = 1};
	char name[REGISTRY_NAME_BYTES];
	const size_t size = (size_t)snprintf(name, sizeof(name), "mirror/%s %s", row->label.name,
					     row->sender.name);

	memcpy(kept.sender.name, row->sender.name, sizeof(kept.sender.name));
	writer_raw(bytes, name, size);
	fleet_row_encode(bytes, &kept);
	return (struct registry_record){.name = {bytes->data, size},
					.value = {bytes->data + size, bytes->size - size}};
}

bool roster_row(const struct registry_record *record, struct fleet_row *out)
{
	struct reader r = reader_over(record->value.data, record->value.size);

	if (!fleet_row_next(&r, out))
		return false;
	out->age_ns = FLEET_FORGET_NS + 1;
	return true;
}
