/* Keeps the list of nodes that a mirror may fetch from (upstreams): those of mirror=, and then the
 * members that it has learned of. DATA/upstreams has one line for each of the two lists, and is
 * ignored once mirror= changes. */
#include "ext/mirror/follow/addresses.h"

#include "base/host_port.h"
#include "base/log.h"
#include "store/datadir.h"

#include <stdio.h>
#include <string.h>

#define LINE_BYTES (FEED_MEMBERS_BYTES + 1)

unsigned mirror_addresses_find(const struct mirror_addresses *a, const char *address)
{
	unsigned i = 0;

	while (i < a->count && strcmp(a->all[i], address) != 0)
		i++;
	return i;
}

/* Rebuilds a->all: the configured addresses first, and then the learned ones without duplicates. */
static void addresses_merge(struct mirror_addresses *a, const struct store_config *config)
{
	char list[FEED_MEMBERS_BYTES], *rest = NULL;

	memcpy(a->all, config->upstreams, sizeof(config->upstreams));
	a->count = config->upstreams_count;
	memcpy(list, a->learned, sizeof(list));
	for (char *at = list; a->count < MIRROR_ADDRESSES_MAX && (at = strtok_r(at, "/", &rest));
	     at = NULL)
		if (host_port_parse(at, 0, a->all[a->count], STORE_ADDRESS_MAX) == 0 &&
		    mirror_addresses_find(a, a->all[a->count]) == a->count)
			a->count++;
}

/* Formats the addresses of mirror= as the first line of DATA/upstreams. */
static void addresses_first_line(const struct store_config *config, char out[LINE_BYTES])
{
	size_t used = 0;

	for (unsigned i = 0; i < config->upstreams_count; i++)
		used += (size_t)snprintf(out + used, LINE_BYTES - used, "%s%c",
					 config->upstreams[i],
					 i + 1 < config->upstreams_count ? '/' : '\n');
}

void mirror_addresses_load(struct mirror_addresses *a, const struct store_config *config)
{
	char path[DATADIR_PATH_BYTES], wanted[LINE_BYTES] = "", found[LINE_BYTES];

	addresses_first_line(config, wanted);
	datadir_path(config->data, DATADIR_UPSTREAMS, path);
	FILE *f = fopen(path, "re");
	if (!f || !fgets(found, sizeof(found), f) || strcmp(found, wanted) != 0 ||
	    !fgets(a->learned, sizeof(a->learned), f))
		a->learned[0] = '\0';
	if (f)
		fclose(f);
	a->learned[strcspn(a->learned, "\n")] = '\0';
	addresses_merge(a, config);
}

bool mirror_addresses_learn(struct mirror_addresses *a, const struct store_config *config,
			    struct span members)
{
	char list[FEED_MEMBERS_BYTES], text[2 * LINE_BYTES] = "";

	snprintf(list, sizeof(list), "%.*s", (int)members.size, (const char *)members.data);
	if (strcmp(list, a->learned) == 0)
		return false;
	memcpy(a->learned, list, sizeof(list));
	addresses_merge(a, config);
	addresses_first_line(config, text);
	snprintf(text + strlen(text), LINE_BYTES, "%s\n", list);
	int error = datadir_write_file(config->data, DATADIR_UPSTREAMS, span_of_string(text));
	if (error)
		log_warn("%s/" DATADIR_UPSTREAMS
			 ": %s; the addresses of new members will be lost on restart",
			 config->data, strerror(-error));
	return true;
}
