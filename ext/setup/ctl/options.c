/* options.c: the options of `init` and `join`. */
#include "ext/setup/ctl/options.h"

#include <stdio.h>
#include <string.h>

struct ctl_setup_options setup_options;

bool option_parse_mount_options(const struct option_value *v)
{
	char *all = v->field;
	const size_t used = strlen(all), left = CTL_MOUNT_OPTIONS_BYTES - used;

	return (size_t)snprintf(all + used, left, "%s%s", used ? "," : "", v->text) < left;
}
