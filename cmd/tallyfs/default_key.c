/* Finds or creates the key file of a member that was started without secret=. */
#include "cmd/tallyfs/default_key.h"

#include "base/dir_sync.h"
#include "base/durable_file.h"
#include "base/secret.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROOT_KEY_FILE "/var/lib/tallyfs.key"
#define ADVICE "name a key file with secret=FILE"

/* Writes a new key under a temporary name, and links it into place. So no daemon reads a partial
 * key, and none replaces the key of a faster one. */
static int create_key(const char *file)
{
	char temporary[PATH_MAX + 32];
	struct writer key = {0};
	uint64_t unique;

	secret_random(&unique, sizeof(unique));
	snprintf(temporary, sizeof(temporary), "%s.%016" PRIx64, file, unique);
	secret_generate(&key);
	int error = durable_file_create(temporary, 0600, span_of_writer(&key));
	writer_wipe(&key);
	if (error)
		return error;
	if (link(temporary, file) != 0 && errno != EEXIST)
		error = -errno;
	unlink(temporary);
	return error ? error : dir_sync_parent(file);
}

int default_key_prepare(char file[PATH_MAX], struct error *why)
{
	const char *home = getenv("HOME");
	struct stat st;

	/* Root's file ignores HOME, which differs between sudo, mount(8) and a service. */
	if (geteuid() == 0)
		snprintf(file, PATH_MAX, ROOT_KEY_FILE);
	else if (!home || home[0] != '/' ||
		 snprintf(file, PATH_MAX, "%s/" DEFAULT_KEY_IN_HOME, home) >= PATH_MAX)
		return error_fail(why, -EINVAL,
				  "a member needs a key: set HOME to an absolute path, or " ADVICE);
	int error = lstat(file, &st) == 0 ? 0 : create_key(file);
	if (!error && lstat(file, &st) != 0)
		error = -errno;
	if (error)
		return error_fail(why, error, "cannot create the key file %s: %s; " ADVICE, file,
				  strerror(-error));
	/* In a directory that others can write, their symlink could lead to a file they know. */
	if (st.st_uid != geteuid())
		return error_fail(why, -EACCES,
				  "the key file %s belongs to another user: remove it, or " ADVICE,
				  file);
	return 0;
}
