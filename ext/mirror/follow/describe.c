/* describe.c: a mirror's part of the node's status. */
#include "base/clock.h"
#include "ext/mirror/follow/identity.h"
#include "ext/mirror/follow/mirror.h"
#include "store/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

bool mirror_describe(struct mirror *mirror, struct store_status *out, uint64_t *received)
{
	struct mirror_status m;

	mirror_status(mirror, &m);
	out->id = m.id;
	memcpy(out->name, m.name, sizeof(out->name));
	memcpy(out->health, m.health, sizeof(out->health));
	out->health_code = m.health_code;
	snprintf(out->role, sizeof(out->role), "mirror");
	*received = m.received_bytes;
	return m.cut_off;
}

void mirror_status_text(struct mirror *mirror, struct writer *out)
{
	struct mirror_status m;

	mirror_status(mirror, &m);
	writer_line(out, "label: %s", m.label);
	writer_raw(out, "paths: ", strlen("paths: "));
	paths_print(&m.paths, out);
	writer_u8(out, '\n');
	writer_line(out, "upstream: %s", m.upstream);
	writer_line(out, "seconds_since_current: %.1f",
		    (double)(clock_mono_ns() - m.current_ns) / 1e9);
	writer_line(out, "received_bytes: %" PRIu64, m.received_bytes);
	writer_line(out, "jumps: %" PRIu64, m.jumps);
	writer_line(out, "checks: %" PRIu64, m.checks);
}

bool mirror_read_name(const char *data, char name[STORE_NAME_MAX])
{
	struct mirror_identity identity;

	if (!mirror_identity_read(data, &identity))
		return false;
	memcpy(name, identity.name, sizeof(identity.name));
	return true;
}
