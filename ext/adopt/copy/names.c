/* Maps the local paths of a copy to keys in the cluster, and back. A top (or PATH) is a file or
 * directory that was adopted. KEY##NODE is a variant, which replaces KEY on that node only. */
#include "ext/adopt/copy/names.h"

#include "base/assertion.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "store/history/change.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

const char *copy_default_name(const char *path)
{
	return path + (strncmp(path, "/etc/", strlen("/etc/")) == 0 ? strlen("/etc/") : 1);
}

bool copy_paths_overlap(const char *a, const char *b)
{
	return path_below(a, b) || path_below(b, a);
}

const char *copy_top(const struct copy_options *o, const char *path)
{
	const char *const *top = o->paths;

	while (*top && !path_below(*top, path))
		top++;
	return *top;
}

bool copy_is_top(const struct copy_options *o, const char *path)
{
	const char *top = copy_top(o, path);

	return top && strcmp(top, path) == 0;
}

/* Returns the key of a local path, or of its variant for `node` unless that is NULL. The key is the
 * copy's name, then the top's default name if there are several tops, then the rest of the path. */
const char *copy_key(const struct copy_options *o, const char *path, const char *node,
		     char out[COPY_KEY_BYTES])
{
	const char *top = copy_top(o, path);
	const bool several = o->paths[1];

	ASSERT(top);
	snprintf(out, COPY_KEY_BYTES, "%s%s%s%s%s%s", o->name, several ? "/" : "",
		 several ? copy_default_name(top) : "", path + strlen(top),
		 node ? COPY_VARIANT : "", node ? node : "");
	return out;
}

/* The inverse of copy_key. *node gets a variant's node, or NULL. Fails outside the copy. */
bool copy_path_of_key(const struct copy_options *o, struct span key, char out[COPY_KEY_BYTES],
		      const char **node)
{
	for (const char *const *top = o->paths; *top; top++) {
		const size_t size = strlen(copy_key(o, *top, NULL, out));
		if (key.size < size || memcmp(key.data, out, size) != 0)
			continue;
		snprintf(out, COPY_KEY_BYTES, "%s%.*s", *top, (int)(key.size - size),
			 (const char *)key.data + size);
		char *mark = strstr(out + strlen(*top), COPY_VARIANT);
		if (node)
			*node = mark ? mark + strlen(COPY_VARIANT) : NULL;
		if (mark)
			*mark = '\0';
		/* The key "conf" is also a prefix of "config". */
		if (path_below(*top, out))
			return true;
	}
	return false;
}

const char *copy_shown_key(const struct copy_options *o, struct span key, char out[COPY_KEY_BYTES])
{
	snprintf(out, COPY_KEY_BYTES, "%s%s%.*s", o->mountpoint ? o->mountpoint : "",
		 o->mountpoint || key.size == 0 ? "/" : "", (int)key.size,
		 key.size ? (const char *)key.data : "");
	return out;
}

bool copy_excludes_name(const struct copy_options *o, const char *name)
{
	static const char *const always[] = {
		/* Editors and package managers leave these. vim creates "4913" to learn whether it
		 * may write to a directory. */
		"*~", "4913", "*.dpkg-*", "*.ucf-*", "*.rpmnew", "*.rpmsave",
		/* Even `git status` writes to the repository. */
		".git",
		/* Each machine needs its own host keys, and its own set of tallyfs's units. */
		"ssh_host_*", "tallyfs*@*",
		/* This holds at any depth, because another machine may adopt a user's subdirectory,
		 * and would then trust such a file. */
		COPY_OWNERS, NULL};

	return ctl_name_matches(always, name) || ctl_name_matches(o->excludes, name) ||
	       change_name_is_temporary(span_of_string(name));
}

bool copy_excludes(const struct copy_options *o, const char *path)
{
	const char *top = copy_top(o, path);
	char name[NAME_MAX + 1];

	ASSERT(top);
	for (path += strlen(top); *(path += strspn(path, "/"));) {
		const size_t size = strcspn(path, "/");
		span_copy_string(name, (struct span){path, MIN(size, NAME_MAX)});
		if (copy_excludes_name(o, name))
			return true;
		path += size;
	}
	return false;
}
