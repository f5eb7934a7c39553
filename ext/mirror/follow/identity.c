/* Reads and writes DATA/mirror, which holds a mirror's random id. A new name or machine gets a new
 * id, so that a cloned data directory is not mistaken for the original. */
#include "ext/mirror/follow/identity.h"

#include "base/random.h"
#include "store/datadir.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

_Static_assert(STORE_NAME_MAX == 64, "the width of the name in the format of fscanf");

bool mirror_identity_read(const char *data, struct mirror_identity *out)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_MIRROR, path);
	FILE *f = fopen(path, "re");
	if (!f)
		return false;
	out->machine = 0;
	const int fields = fscanf(f, "tallyfs-mirror 1 id %" SCNx64 " name %63s machine %" SCNx64,
				  &out->id, out->name, &out->machine);
	fclose(f);
	return fields >= 2;
}

int mirror_identity_open(const struct store_config *config, struct mirror_identity *out,
			 struct error *why)
{
	const char *data = config->data;
	char path[DATADIR_PATH_BYTES], text[STORE_NAME_MAX + 80];

	datadir_path(data, "node", path);
	if (access(path, F_OK) == 0)
		return error_fail(why, -EEXIST,
				  "%s holds the data of a member; use a separate data directory "
				  "for the mirror, or remove mirror=",
				  data);
	if (mirror_identity_read(data, out) && strcmp(out->name, config->name) == 0 &&
	    out->machine == config->machine)
		return 0;
	out->id = random_nonzero();
	snprintf(out->name, sizeof(out->name), "%s", config->name);
	out->machine = config->machine;
	snprintf(text, sizeof(text),
		 "tallyfs-mirror 1\nid %016" PRIx64 "\nname %s\nmachine %016" PRIx64 "\n", out->id,
		 out->name, out->machine);
	int error = datadir_write_file(data, DATADIR_MIRROR, span_of_string(text));
	if (error)
		error_set(why, "%s/" DATADIR_MIRROR ": %s", data, strerror(-error));
	return error;
}
