/* Normalizes etcd_root=, the directory of etcd's keys, to a path relative to the mount point. */
#include "cmd/lib/etcd_root.h"

#include <string.h>

/* Returns the rest of `path` after the directory `top`, or NULL if it is not at or below `top`. */
const char *path_after(const char *path, const char *top)
{
	size_t size = strlen(top);

	return size > 0 && strncmp(path, top, size) == 0 && (!path[size] || path[size] == '/')
		       ? path + size
		       : NULL;
}

/* Copies a path without needless slashes and dots. Returns false for ".." or an overlong name. */
static bool normalize(const char *path, char out[PATH_MAX])
{
	char *end = out;

	for (size_t size; *(path += strspn(path, "/")); path += size) {
		size = strcspn(path, "/");
		if (size > NAME_MAX || (size == 2 && strncmp(path, "..", 2) == 0))
			return false;
		if (size == 1 && path[0] == '.')
			continue;
		if (end > out)
			*end++ = '/';
		end = mempcpy(end, path, size);
	}
	*end = '\0';
	return true;
}

bool etcd_root_resolve(const char *given, const char *mountpoint, char out[PATH_MAX])
{
	const char *in_mount = path_after(given, mountpoint);

	return strlen(given) < PATH_MAX && normalize(in_mount ? in_mount : given, out);
}
