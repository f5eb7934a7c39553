/*
 * The private view of a test. A thread takes a mount namespace of its own, mounts an overlay on
 * LOCAL or on its directory, and installs the changes there. The overlay's upper layer is a tmpfs,
 * so the view ends with the thread, and a crash leaves nothing behind.
 */
#include "cmd/tallyctl/copy/view.h"

#include "base/alloc.h"
#include "cmd/tallyctl/copy/install.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#define FD_PATH "/proc/self/fd/%d"

struct view {
	const struct copy *copy;
	const struct copy_files *changes;
	bool (*test)(void *ctx);
	void *ctx;
	char top[PATH_MAX]; /* The directory that gets the overlay. */
	int lower;          /* That directory beneath the overlay, or -1. */
	struct error why;   /* Why there is no view, or an empty text. */
	bool passed;
};

static bool view_fail(struct view *v, const char *what, int number)
{
	error_set(&v->why, "%s: %s", what, strerror(number));
	return false;
}

static bool view_open_top(struct view *v)
{
	const char *last;

	snprintf(v->top, sizeof(v->top), "%s", v->copy->local);
	v->lower = copy_local_parent(v->copy, "/", &last);
	if (v->lower == -ENOENT) {
		*strrchr(v->top, '/') = '\0';
		v->lower = copy_local_parent(v->copy, "", &last);
	}
	if (!v->top[0])
		return view_fail(v, "an overlay on /", ENOTSUP);
	return v->lower >= 0 || view_fail(v, v->top, -v->lower);
}

static bool view_mount(struct view *v)
{
	const char *scratch = v->copy->directory;
	char lower[32], options[96];
	struct stat st;

	if (mount("tallyctl", scratch, "tmpfs", 0, "mode=700") < 0 || chdir(scratch) < 0 ||
	    mkdir("upper", 0700) < 0 || mkdir("work", 0700) < 0 || fstat(v->lower, &st) < 0 ||
	    chown("upper", st.st_uid, st.st_gid) < 0 || chmod("upper", st.st_mode & ALLPERMS) < 0)
		return view_fail(v, "tmpfs", errno);
	snprintf(lower, sizeof(lower), FD_PATH, v->lower);
	snprintf(options, sizeof(options), "lowerdir=%s,upperdir=upper,workdir=work", lower);
	return mount("tallyctl", lower, "overlay", 0, options) == 0 ||
	       view_fail(v, "overlay", errno);
}

/* Shows a mount that the overlay hides, unless the view has a new file in its place. */
static bool view_bind(struct view *v, const char *target)
{
	const char *local = v->copy->local, *below = path_below(v->top, target);
	char source[PATH_MAX + 32];

	if (!below || !below[0])
		return true;
	for (size_t i = 0; path_below(local, target) && i < v->changes->count; i++) {
		const struct copy_file *f = &v->changes->items[i];
		const char *name = target + strlen(local);
		if (strcmp(name, f->name) == 0 && !S_ISDIR(f->mode))
			return true;
		if (path_below(name, f->name))
			return view_fail(v, target, EXDEV);
	}
	snprintf(source, sizeof(source), FD_PATH "/%s", v->lower, below);
	return mount(source, target, NULL, MS_BIND | MS_REC, NULL) == 0 || errno == ENOENT ||
	       view_fail(v, target, errno);
}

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
	if (!view_open_top(v) || !view_mount(v) ||
	    copy_install(v->copy, v->changes, NULL, false, &v->why) < 0)
		return false;
	mount_table_read(&mounts);
	for (size_t i = 0; i < mounts.count && bound; i++)
		bound = view_bind(v, mounts.entries[i].target);
	mount_table_free(&mounts);
	return bound && (chdir(here) == 0 || chdir("/") == 0 || view_fail(v, "/", errno));
}

static void *view_run(void *ctx)
{
	struct view *v = ctx;

	if (view_enter(v))
		v->passed = v->test(v->ctx);
	if (v->lower >= 0)
		close(v->lower);
	return NULL;
}

bool copy_view_test(const struct copy *c, const struct copy_files *changes, bool (*test)(void *ctx),
		    void *ctx)
{
	struct view v = {.copy = c,
			 .changes = changes,
			 .test = test,
			 .ctx = ctx,
			 .lower = -1,
			 .passed = true};
	pthread_t thread;

	/* thread_start would block all signals, and the test would inherit that. */
	alloc_check(pthread_create(&thread, NULL, view_run, &v) == 0);
	pthread_join(thread, NULL);
	if (v.why.text[0])
		ctl_message("warning: %s has no private view (%s), so the test runs only after the "
			    "install",
			    c->local, v.why.text);
	return v.passed;
}
