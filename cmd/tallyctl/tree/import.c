/* Compares a local directory with the tree below a key, such as a mount point's old files. */
#include "cmd/tallyctl/tree/import.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int import_open(struct ctl *ctl, const char *directory, struct span key, struct import *out)
{
	static const char *const no_excludes[] = {NULL};

	*out = (struct import){.tree = {.name = directory,
					.fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
					.path = key.size ? key : (struct span){"", 0},
					.excludes = no_excludes}};
	if (out->tree.fd < 0)
		return ctl_refuse("%s: %s", directory, strerror(errno));
	const int status = listing_fetch_now(ctl, key, &out->shared);
	out->tree.ctl = status == CTL_DONE && import_key_is_vacant(out) ? ctl : NULL;
	return status == CTL_DONE ? listing_scan(&out->tree, &out->local) : status;
}

void import_close(struct import *i)
{
	if (i->tree.fd >= 0)
		close(i->tree.fd);
	listing_free(&i->local);
	listing_free(&i->shared);
}

bool import_key_is_vacant(const struct import *i)
{
	return i->shared.count == 0 ||
	       (i->shared.count == 1 && S_ISDIR(i->shared.items[0].entry.mode));
}

static bool same_file(const struct listing_item *a, const struct listing_item *b)
{
	return a->entry.mode == b->entry.mode && a->entry.uid == b->entry.uid &&
	       a->entry.gid == b->entry.gid && listing_same_content(a, b) &&
	       listing_same_links(a, b);
}

size_t import_count_differences(const struct import *i)
{
	size_t differences = 0, only_shared = i->shared.count;

	for (size_t n = 0; n < i->local.count; n++) {
		const struct listing_item *here = &i->local.items[n];
		const struct listing_item *there = listing_find(&i->shared, here->entry.key);

		only_shared -= there != NULL;
		differences += !there || !same_file(here, there);
	}
	return differences + only_shared;
}

/* Returns the nearest directory above `path` that other users can't enter, or NULL. */
const char *import_closed_parent(const char *path, char out[PATH_MAX])
{
	struct stat st;

	snprintf(out, PATH_MAX, "%s", path);
	for (char *slash; (slash = strrchr(out, '/')) && slash != out;) {
		*slash = '\0';
		if (stat(out, &st) == 0 && !(st.st_mode & S_IXOTH))
			return out;
	}
	return NULL;
}

int import_print_differences(struct ctl *ctl, const struct import *i, const char *target)
{
	char parent[PATH_MAX];
	const bool closed =
		import_closed_parent(i->tree.name, parent) || import_closed_parent(target, parent);

	return listing_print_changes(ctl, &i->local, &i->shared, closed ? DIFF_NAMES : DIFF_LINES,
				     NULL);
}
