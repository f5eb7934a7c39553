/* Each copy has the units tallyfs-copy@PATH and tallyfs-copy-repair@PATH. The first starts the
 * second, so only the first is ever enabled. */
#include "ext/adopt/copy/service.h"

#include "cmd/tallyctl/service/service.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Escapes the path as `systemd-escape --path` does. */
const char *copy_service_unit(const char *local, char out[COPY_UNIT_BYTES])
{
	char *end = stpcpy(out, "tallyfs-copy@");

	for (const char *at = local + 1; *at && at < local + PATH_MAX; at++) {
		if (isalnum((unsigned char)*at) || strchr(at == local + 1 ? ":_" : ":_./", *at))
			*end++ = *at == '/' ? '-' : *at;
		else
			end += snprintf(end, 5, "\\x%02x", (unsigned char)*at);
	}
	memcpy(end, ".service", sizeof(".service"));
	return out;
}

bool copy_service_is_possible(void)
{
	return service_manager_runs() && geteuid() == 0 && !getenv("TALLYCTL_STATE");
}
