/* Lets a copy's test see the new files before they are installed. A thread enters its own mount
 * namespace (the view), mounts an overlay on each outermost adopted directory, and installs the
 * changes there. The upper layers are in a tmpfs, so even a crash leaves nothing behind. */
#include "ext/adopt/copy/view.h"

#include "base/alloc.h"
#include "ext/adopt/copy/install.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define FD_PATH "/proc/self/fd/%d"

struct overlay {
	char *top; /* The directory that gets the overlay. */
	int lower; /* That directory beneath the overlay. */
};

struct view {
	const struct copy *copy;
	const struct copy_files *changes;
	bool (*test)(void *ctx);
	void *ctx;
	struct overlay overlays[COPY_PATHS_MAX];
	size_t count;
	struct error why; /* Why there is no view, or an empty text. */
	bool passed;
};

static bool view_fail(struct view *v, const char *what, int number)
{
	error_set(&v->why, "%s: %s", what, strerror(number));
	return false;
}

/* Opens the directory to overlay: `path` if it is one, and otherwise its parent. The trailing slash
 * makes copy_local_parent open `path` itself. */
static bool view_add(struct view *v, const char *path)
{
	struct overlay *o = &v->overlays[v->count++];

	alloc_check(asprintf(&o->top, "%s/", path) >= 0);
	o->lower = copy_local_parent(o->top, NULL);
	*strrchr(o->top, '/') = '\0';
	if (o->lower == -ENOENT) {
		o->lower = copy_local_parent(path, NULL);
		*strrchr(o->top, '/') = '\0';
	}
	if (!o->top[0])
		return view_fail(v, "an overlay on /", ENOTSUP);
	return o->lower >= 0 || view_fail(v, o->top, -o->lower);
}

/* Returns true if no other overlay contains this one. Of equal directories, the first counts. */
static bool view_is_outermost(const struct view *v, size_t index)
{
	for (size_t i = 0; i < v->count; i++) {
		const char *below = path_below(v->overlays[i].top, v->overlays[index].top);
		if (below && (below[0] || i < index))
			return false;
	}
	return true;
}

/* Copies a directory's xattrs to the upper layer, whose xattrs the overlay's root shows. With the
 * SELinux label of a tmpfs, a confined test could not enter it. */
static void view_copy_xattrs(int from, const char *to)
{
	char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
	const ssize_t end = flistxattr(from, names, sizeof(names));

	for (const char *name = names; name - names < end; name += strlen(name) + 1) {
		const ssize_t size = fgetxattr(from, name, value, sizeof(value));
		if (size >= 0 && !strstr(name, ".overlay."))
			setxattr(to, name, value, (size_t)size, 0);
	}
}

/* Mounts one overlay. Its layers are created in the working directory, which is the tmpfs. */
static bool view_mount(struct view *v, const struct overlay *o)
{
	char lower[32], upper[32], work[32], options[160];
	struct stat st;

	snprintf(lower, sizeof(lower), FD_PATH, o->lower);
	snprintf(upper, sizeof(upper), "upper%d", o->lower);
	snprintf(work, sizeof(work), "work%d", o->lower);
	if (mkdir(upper, 0700) < 0 || mkdir(work, 0700) < 0 || fstat(o->lower, &st) < 0 ||
	    chown(upper, st.st_uid, st.st_gid) < 0 || chmod(upper, st.st_mode & ALLPERMS) < 0)
		return view_fail(v, "tmpfs", errno);
	view_copy_xattrs(o->lower, upper);
	snprintf(options, sizeof(options), "lowerdir=%s,upperdir=%s,workdir=%s", lower, upper,
		 work);
	return mount("tallyctl", lower, "overlay", 0, options) == 0 ||
	       view_fail(v, "overlay", errno);
}

/* Bind-mounts `target`, a mount point that the overlay hides, back into the view, unless a new file
 * replaces it. Fails if a change is inside that mount. */
static bool view_bind(struct view *v, const struct overlay *o, const char *target)
{
	const char *below = path_below(o->top, target);
	char source[PATH_MAX + 32];

	if (!below || !below[0])
		return true;
	for (size_t i = 0; i < v->changes->count; i++) {
		const struct copy_file *f = &v->changes->items[i];
		if (strcmp(target, f->path) == 0 && !S_ISDIR(f->mode))
			return true;
		if (path_below(target, f->path))
			return view_fail(v, target, EXDEV);
	}
	snprintf(source, sizeof(source), FD_PATH "/%s", o->lower, below);
	return mount(source, target, NULL, MS_BIND | MS_REC, NULL) == 0 || errno == ENOENT ||
	       view_fail(v, target, errno);
}

/* Mounts a tmpfs over the state directory, then the overlays. c->fd still reaches the state. */
static bool view_mount_all(struct view *v)
{
	const char *scratch = v->copy->directory;

	for (const char *const *path = v->copy->options.paths; *path; path++)
		if (!view_add(v, *path))
			return false;
	if (mount("tallyctl", scratch, "tmpfs", 0, "mode=700") < 0 || chdir(scratch) < 0)
		return view_fail(v, "tmpfs", errno);
	for (size_t i = 0; i < v->count; i++)
		if (view_is_outermost(v, i) && !view_mount(v, &v->overlays[i]))
			return false;
	return true;
}

/* Builds the view for this thread: overlays, new files, and the mounts that the overlays hide. */
static bool view_enter(struct view *v)
{
	struct mount_table mounts;
	char here[PATH_MAX];
	bool bound = true;

	if (!getcwd(here, sizeof(here)))
		here[0] = '\0';
	if (unshare(CLONE_NEWNS) < 0 || mount("none", "/", NULL, MS_REC | MS_SLAVE, NULL) < 0)
		return view_fail(v, "mount namespace", errno);
	/* The install comes before the binds, so that it can't reach a real file through them. */
	if (!view_mount_all(v) || copy_install(v->copy, v->changes, NULL, &v->why) < 0)
		return false;
	mount_table_read(&mounts);
	for (size_t k = 0; k < v->count; k++)
		for (size_t i = 0; i < mounts.count && bound && view_is_outermost(v, k); i++)
			bound = view_bind(v, &v->overlays[k], mounts.entries[i].target);
	mount_table_free(&mounts);
	return bound && (chdir(here) == 0 || chdir("/") == 0 || view_fail(v, "/", errno));
}

/* The view's thread. The mount namespace ends with it. */
static void *view_run(void *ctx)
{
	struct view *v = ctx;

	if (view_enter(v))
		v->passed = v->test(v->ctx);
	for (size_t i = 0; i < v->count; i++) {
		if (v->overlays[i].lower >= 0)
			close(v->overlays[i].lower);
		free(v->overlays[i].top);
	}
	return NULL;
}

/* Returns the result of `test`, or true with a reason in `no_view` if no view can be built. */
bool copy_view_test(const struct copy *c, const struct copy_files *changes, bool (*test)(void *ctx),
		    void *ctx, struct error *no_view)
{
	struct view v = {.copy = c, .changes = changes, .test = test, .ctx = ctx, .passed = true};
	pthread_t thread;

	/* thread_start would block all signals, and the test would inherit that. */
	alloc_check(pthread_create(&thread, NULL, view_run, &v) == 0);
	pthread_join(thread, NULL);
	*no_view = v.why;
	return v.passed;
}
