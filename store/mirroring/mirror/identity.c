/* Reads and writes the file DATA/mirror. */
#include "store/mirroring/mirror/identity.h"

#include "base/dir_sync.h"
#include "base/error.h"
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
	const int fields =
		fscanf(f, "tallyfs-mirror 1 id %" SCNx64 " name %63s", &out->id, out->name);
	fclose(f);
	return fields == 2;
}

static int write_identity(const char *data, const struct mirror_identity *i)
{
	char path[DATADIR_PATH_BYTES], temporary[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_MIRROR, path);
	datadir_path(data, "node.new", temporary);
	FILE *f = fopen(temporary, "we");
	if (!f)
		return -errno;
	fprintf(f, "tallyfs-mirror 1\nid %016" PRIx64 "\nname %s\n", i->id, i->name);
	int error = fflush(f) != 0 || fsync(fileno(f)) != 0 ? -errno : 0;
	fclose(f);
	if (!error && rename(temporary, path) != 0)
		error = -errno;
	if (!error)
		error = dir_sync_entries(data);
	return error ? error : dir_sync_parent(data);
}

int mirror_identity_open(const char *data, const char *name, struct mirror_identity *out,
			 struct error *why)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, "node", path);
	if (access(path, F_OK) == 0)
		return error_fail(
			why, -EEXIST,
			"%s holds the data of a member; give a mirror a DATA of its own, or leave "
			"out "
			"mirror=",
			data);
	if (!mirror_identity_read(data, out))
		*out = (struct mirror_identity){.id = random_nonzero()};
	if (strcmp(out->name, name) == 0)
		return 0;
	snprintf(out->name, sizeof(out->name), "%s", name);
	int error = write_identity(data, out);
	if (error)
		error_set(why, "%s/" DATADIR_MIRROR ": %s", data, strerror(-error));
	return error;
}
