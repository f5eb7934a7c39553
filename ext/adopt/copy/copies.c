/* Finds the copies of this machine (local files that `tallyctl adopt` keeps in sync with the
 * cluster) by reading their options files. A PATH is a file or directory that was adopted. */
#include "ext/adopt/copy/copies.h"

#include "base/alloc.h"
#include "base/path_trust.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/state.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Reads the options in the file `name`. Returns false if that is no options file of a copy. */
static bool read_options(const char *name, struct copy_options *out)
{
	const size_t size = strlen(name), suffix = strlen(COPY_OPTIONS_SUFFIX);
	char id[COPY_ID_BYTES];

	if (size <= suffix || size - suffix >= sizeof(id) ||
	    strcmp(name + size - suffix, COPY_OPTIONS_SUFFIX) != 0)
		return false;
	span_copy_string(id, (struct span){name, size - suffix});
	return copy_options_read(id, out);
}

void copy_list_read(struct copy_list *out)
{
	char directory[COPY_FILE_BYTES];
	struct dirent **names = NULL;
	const int count = scandir(copy_options_directory(directory), &names, NULL, alphasort);

	*out = (struct copy_list){0};
	for (int i = 0; i < count; i++) {
		ARRAY_RESERVE(out->items, out->capacity, out->count + 1);
		if (read_options(names[i]->d_name, &out->items[out->count]))
			out->count++;
		free(names[i]);
	}
	free(names);
}

void copy_list_free(struct copy_list *l)
{
	for (size_t i = 0; i < l->count; i++)
		copy_options_free(&l->items[i]);
	free(l->items);
}

/* Appends one name to the resolved path `out`. With `follows`, a symlink is resolved, or gives
 * -EPERM if an untrusted user could replace it. Checking its owner, as path_walk does, is not
 * enough: a copy's links belong to root even in a user's directory. */
static int resolve_step(const struct mount_table *mounts, char out[PATH_MAX], const char *name,
			bool follows)
{
	char next[PATH_MAX], below[PATH_MAX + 2];
	struct stat st;

	if (strcmp(name, ".") == 0)
		return 0;
	if (strcmp(name, "..") == 0) {
		char *slash = strrchr(out, '/');
		slash[slash == out] = '\0'; /* Keep the slash of the root. */
		return 0;
	}
	if (snprintf(next, sizeof(next), "%s/%s", out[1] ? out : "", name) >= PATH_MAX)
		return -ENAMETOOLONG;
	/* Skip lstat in a tallyfs mount: it could hang, and no copy is there. */
	const struct mount_entry *m = mount_table_find(mounts, next);
	if (!follows || (m && m->tallyfs) || lstat(next, &st) < 0 || !S_ISLNK(st.st_mode)) {
		snprintf(out, PATH_MAX, "%s", next);
		return 0;
	}
	snprintf(below, sizeof(below), "%s/x", next); /* Makes the link a parent to check. */
	if (path_trust_parents(below, NULL) < 0)
		return -EPERM;
	return realpath(next, out) ? 0 : -errno;
}

/* Like realpath(3), but allows missing files, and follows no final or untrusted symlink. */
static int copy_resolve(const char *path, char out[PATH_MAX])
{
	char *names = xstrdup(path), *rest = NULL;
	struct mount_table mounts;
	int error = 0;

	mount_table_read(&mounts);
	snprintf(out, PATH_MAX, "/");
	if (path[0] != '/' && (!path[0] || !getcwd(out, PATH_MAX)))
		error = -ENOENT;
	for (char *name = strtok_r(names, "/", &rest), *next; name && !error; name = next) {
		next = strtok_r(NULL, "/", &rest);
		error = resolve_step(&mounts, out, name, next != NULL);
	}
	mount_table_free(&mounts);
	free(names);
	return error;
}

int copy_resolve_argument(const char *path, char out[PATH_MAX])
{
	const int error = copy_resolve(path, out);

	if (error)
		ctl_message(
			"\"%s\": %s", path,
			error == -EPERM
				? "it leads through a symlink of another user: give the real path"
				: strerror(-error));
	return error ? CTL_REFUSED : CTL_DONE;
}

/* Finds a copy whose options file is missing, or no longer names the PATH that it was made for. */
static bool find_by_id(const char *real, struct copy_options *out)
{
	char id[COPY_ID_BYTES];

	if (!copy_state_stamp(copy_id_of_path(real, id)))
		return false;
	copy_options_read(id, out);
	copy_options_fail(out, "the options of the copy %s no longer name that path", real);
	return true;
}

/* Reads the options of the copy that contains `path`, if there is one. `real` gets it resolved. */
bool copy_find(const char *path, struct copy_options *out, char real[PATH_MAX])
{
	struct copy_list all;
	struct copy_options *found = NULL;

	if (copy_resolve(path, real) < 0)
		return false;
	copy_list_read(&all);
	/* If several copies match, one with saved state wins. */
	for (size_t i = 0; i < all.count; i++)
		if (copy_top(&all.items[i], real) && (!found || copy_state_stamp(all.items[i].id)))
			found = &all.items[i];
	const bool listed = found;
	if (listed) {
		*out = *found;
		found->text = (struct writer){0}; /* *out owns the buffer now. */
	}
	copy_list_free(&all);
	return listed || find_by_id(real, out);
}

/* Prints why no copy contains `real`. A damaged options file is reported first, because it may
 * belong to the copy that the user means. */
static void explain_no_copy(const char *real)
{
	char directory[COPY_FILE_BYTES];
	struct copy_list all;
	size_t i = 0;

	copy_list_read(&all);
	while (i < all.count && !all.items[i].problem[0])
		i++;
	if (i < all.count)
		ctl_message("%s", all.items[i].problem);
	else if (access(copy_options_directory(directory), R_OK) < 0 && errno == EACCES)
		ctl_message("%s: %s; run this command as root", directory, strerror(errno));
	else
		ctl_message("%s is not in an adopted copy; `tallyctl adopt` lists the copies",
			    real);
	copy_list_free(&all);
}

int copy_find_argument(const char *path, struct copy_argument *out)
{
	struct copy_options o;

	if (!copy_find(path, &o, out->path)) {
		if (copy_resolve_argument(path, out->path) == CTL_DONE)
			explain_no_copy(out->path);
		return CTL_REFUSED;
	}
	memcpy(out->id, o.id, COPY_ID_BYTES);
	out->is_part = copy_top(&o, out->path) && !copy_is_top(&o, out->path);
	copy_options_free(&o);
	return CTL_DONE;
}
