/* Lists the mount options that a new machine inherits. One that does not fit is left out. */
#include "cmd/tallyfs/inherited.h"

#include <stdio.h>
#include <string.h>

void inherited_add(struct inherited *in, const char *name, const char *value)
{
	size_t used = strlen(in->list), left = sizeof(in->list) - used;

	if ((size_t)snprintf(in->list + used, left, "%s%s%s%s", used ? "," : "", name,
			     value ? "=" : "", value ? value : "") >= left)
		in->list[used] = '\0';
}
