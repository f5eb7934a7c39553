/*
 * tallyctl adopt: moves a local directory into the mount, and leaves a symlink in its place.
 *
 * The steps are ordered so that a crash loses nothing, and a second run finishes the work:
 *
 *   1. The directory is copied in as one revision, unless the cluster has the path already.
 *   2. A symlink into the mount is made beside the directory, as DIR.before-tallyfs.
 *   3. One rename exchanges the two names. So DIR always exists, and the original is kept.
 *   4. The link is recorded in DATA, so that doctor notices if something replaces it.
 */
#include "base/dir_sync.h"
#include "base/error.h"
#include "base/path_trust.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/locate/path_walk.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/setup/adopt_check.h"
#include "cmd/tallyctl/setup/adopted.h"
#include "cmd/tallyctl/setup/links.h"
#include "cmd/tallyctl/tree/owners.h"
#include "cmd/tallyctl/service/service_conf.h"
#include "cmd/tallyctl/setup/setup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ORIGINALS_MAX 100

struct adoption {
	struct ctl *ctl;
	/* The directory to adopt, as an absolute path without symlinks. */
	char directory[PATH_MAX];
	struct span key;
	/* The path in this machine's mount to which the adopted directory will link. */
	char target[2 * PATH_MAX];
	/* The path to which the original directory is moved, or an empty string. */
	char original[PATH_MAX + 32];
	uint64_t revision; /* The revision that the import has made, or 0. */
	/* The number of files that differ between the local directory and the tree that the cluster
	 * already has. */
	size_t differences;
};

static void print_json(const struct adoption *a)
{
	ctl_json_print_line(json_pack("{s:o, s:o, s:o, s:o, s:o}", "directory",
				      ctl_json_string_or_null(a->directory), "path",
				      ctl_json_string_or_null(a->target), "original",
				      ctl_json_string_or_null(a->original), "revision",
				      a->revision ? ctl_json_u64(a->revision) : json_null(),
				      "differences", ctl_json_u64(a->differences)));
}

static bool mounts_path(const struct service_conf *c, const void *path)
{
	return c->mountpoint[0] && path_below(c->mountpoint, path);
}

static void print_linked(const struct adoption *a)
{
	/* The shell command that reverses the adoption is printed only if the directory's path
	 * needs no quoting. */
	bool plain = !strpbrk(a->directory, " \t\n!\"#$&'()*;<>?[\\`{|");
	struct service_conf c = {.dir = SERVICE_CONF_DIR};

	setup_say(a->ctl, "%s now links to %s", a->directory, a->target);
	setup_say(a->ctl, "the original is kept in %s", a->original);
	if (plain)
		setup_say(a->ctl, "to go back: rm %s && mv %s %s", a->directory, a->original,
			  a->directory);
	if (service_conf_find(&c, mounts_path, a->target))
		printf("a service that reads it must wait for the mount at boot: add "
		       "After=tallyfs@%s.service\nto its unit; see tallyctl help services\n",
		       c.instance);
}

/* Refuses a path that another user can redirect. That user could choose what root adopts, or later
 * replace the shared directory. */
static int check_parents(const char *path)
{
	struct error why;

	if (path_trust_parents(path, &why) == 0)
		return CTL_DONE;
	ctl_message("%s", why.text);
	return CTL_REFUSED;
}

/* Finds the mount point of the node whose data directory is the endpoint. */
static void find_mountpoint(const char *endpoint, char out[PATH_MAX])
{
	struct local_node *nodes;
	size_t count = local_nodes_list(&nodes);
	char data[PATH_MAX];

	for (size_t i = 0; i < count; i++)
		if (realpath(endpoint, data) && strcmp(nodes[i].data, data) == 0)
			memcpy(out, nodes[i].mountpoint, PATH_MAX);
	free(nodes);
}

/* Fills in the key and the target of the link. The default key is the last name of DIR. */
static int find_target(struct adoption *a)
{
	const struct ctl_location *l = a->ctl->location;
	const char *given = a->ctl->args[1];
	char mountpoint[PATH_MAX] = "";
	int status = ctl_tree_path(given ? given : strrchr(a->directory, '/') + 1, &a->key);

	if (status != CTL_DONE)
		return status;
	if (a->key.size == 0) {
		ctl_message("adopt needs a PATH below the top of the mount");
		return CTL_REFUSED;
	}
	if (given && l->whole_path[0] == '/') {
		snprintf(a->target, sizeof(a->target), "%s", l->whole_path);
		return CTL_DONE;
	}
	find_mountpoint(l->endpoints, mountpoint);
	if (!mountpoint[0]) {
		ctl_message("%s has no mount here to link to: give PATH as a path in a mount",
			    l->endpoints);
		return CTL_REFUSED;
	}
	snprintf(a->target, sizeof(a->target), "%s/%.*s", mountpoint, (int)a->key.size,
		 (const char *)a->key.data);
	return CTL_DONE;
}

/* Records the link in the DATA of the node whose mount has the target. */
static void record_link(const struct adoption *a)
{
	struct local_node *nodes;
	struct mount_table mounts;
	size_t count = local_nodes_list(&nodes);
	const char *data = a->ctl->location->endpoints;

	mount_table_read(&mounts);
	const struct mount_entry *m = mount_table_find(&mounts, a->target);
	for (size_t i = 0; m && i < count; i++)
		if (nodes[i].device == m->device && nodes[i].data[0])
			data = nodes[i].data;
	int error = adopted_record(data, a->directory, a->original);
	if (error)
		ctl_message("warning: doctor may not notice if the link is replaced: %s/%s: %s",
			    data, DATADIR_ADOPTED, strerror(-error));
	mount_table_free(&mounts);
	free(nodes);
}

/* Another user's symlink does not count, because that user could replace it later. */
static bool links_to(const char *path, const char *target)
{
	char found[PATH_MAX] = "";
	struct stat st;

	return lstat(path, &st) == 0 && owner_trusted(st.st_uid) &&
	       readlink(path, found, sizeof(found) - 1) > 0 && strcmp(found, target) == 0;
}

/* Creates the symlink into the mount under a free name next to the directory being adopted. The
 * link of an interrupted run is reused. */
static int link_beside(struct adoption *a)
{
	for (int n = 1; n <= ORIGINALS_MAX; n++) {
		snprintf(a->original, sizeof(a->original), n == 1 ? "%s%s" : "%s%s-%d",
			 a->directory, LINKS_ORIGINAL_SUFFIX, n);
		if (links_to(a->original, a->target) || symlink(a->target, a->original) == 0)
			return 0;
		if (errno != EEXIST)
			return -errno;
	}
	return -EEXIST;
}

static int replace_with_link(struct adoption *a)
{
	struct stat st;

	if (stat(a->target, &st) != 0) {
		ctl_message("%s: %s; %s is unchanged", a->target, strerror(errno), a->directory);
		return CTL_REFUSED;
	}
	/* In a sticky directory, a user may have made a missing parent meanwhile. */
	if (check_parents(a->target) != CTL_DONE)
		return CTL_REFUSED;
	int error = link_beside(a);
	if (!error && renameat2(AT_FDCWD, a->original, AT_FDCWD, a->directory, RENAME_EXCHANGE)) {
		error = -errno;
		unlink(a->original);
	}
	if (error) {
		ctl_message("%s is unchanged, because it can't be exchanged with a link (%s): move "
			    "it away, and run this command again",
			    a->directory, strerror(-error));
		return CTL_REFUSED;
	}
	if ((error = dir_sync_parent(a->directory)))
		ctl_message("warning: a power cut may undo the link: %s", strerror(-error));
	return CTL_DONE;
}

/*
 * Refuses to link to anything but a directory. Also refuses a directory that an unrelated user has
 * made, because that user would then control what programs read in DIR.
 */
static int check_shared(const struct adoption *a, const struct listing *shared, uid_t local_owner)
{
	const struct tree_entry *top = &shared->items[0].entry;

	if (!S_ISDIR(top->mode))
		ctl_message("%s exists, and is not a directory: give another PATH", a->target);
	else if (top->uid != local_owner && !owner_trusted(top->uid))
		ctl_message("%s belongs to user %u, who would control %s: give another PATH, or "
			    "make the owners equal",
			    a->target, top->uid, a->directory);
	else
		return CTL_DONE;
	return CTL_REFUSED;
}

static int check_packages(const struct adoption *a)
{
	return a->ctl->options->force ? CTL_DONE : adopt_check_packages(a->directory);
}

/* Checks that the tree which the cluster has may take the place of the local directory. */
static int check_replacement(const struct adoption *a, const struct import *i)
{
	int status = check_shared(a, &i->shared, i->local.items[0].entry.uid);

	/* An empty directory in the cluster gets the local owners. */
	if (status != CTL_DONE || import_key_is_vacant(i) || a->ctl->options->force)
		return status;
	return adopt_check_owners(i);
}

static int copy_in(struct adoption *a, const struct import *i)
{
	struct published result;
	int status = import_commit(a->ctl, i, &result);

	if (status != CTL_DONE)
		return status;
	a->revision = result.revision;
	if (a->ctl->options->json)
		return CTL_DONE;
	printf("revision %" PRIu64 "\n%" PRIu64 " added\n", result.revision, result.outcome.added);
	setup_say(a->ctl, "path %s", a->target);
	return CTL_DONE;
}

static int show_differences(struct adoption *a, const struct import *i)
{
	a->differences = import_count_differences(i);
	if (a->ctl->options->json)
		return CTL_DONE;
	if (a->differences == 0) {
		setup_say(a->ctl, "%s has the same files as %s", a->target, a->directory);
		return CTL_DONE;
	}
	setup_say(a->ctl,
		  "%s exists, and stays as it is. Programs that read %s will see these changes:",
		  a->target, a->directory);
	return import_print_differences(a->ctl, i, a->target);
}

/*
 * Handles a refused import. If another machine has adopted the same path meanwhile, this machine
 * goes on as if it had come later.
 */
static int compare_with_winner(struct adoption *a)
{
	struct import i;
	int status = import_open(a->ctl, a->directory, a->key, &i);

	if (status == CTL_DONE)
		status = import_key_is_vacant(&i) ? CTL_REFUSED : check_replacement(a, &i);
	if (status == CTL_DONE)
		status = show_differences(a, &i);
	import_close(&i);
	return status;
}

/* Copies the directory in, or shows how it differs from the tree that the cluster has already. */
static int copy_or_compare(struct adoption *a, bool dry_run)
{
	struct import i;
	int status = import_open(a->ctl, a->directory, a->key, &i);
	bool vacant = status == CTL_DONE && import_key_is_vacant(&i);

	if (vacant && mirror_owns_data(a->ctl->location->endpoints)) {
		ctl_message("%s has no files, and a mirror can't write: adopt the directory on a "
			    "member first, and check that this mirror has the path",
			    a->target);
		status = CTL_REFUSED;
	}
	if (status == CTL_DONE && i.shared.count > 0)
		status = check_replacement(a, &i);
	if (status == CTL_DONE)
		status = check_parents(a->target);
	if (status == CTL_DONE)
		adopt_warn(&i);
	if (status == CTL_DONE && dry_run && (vacant || a->ctl->options->json))
		status = vacant ? listing_print_changes(a->ctl, &i.shared, &i.local, false)
				: import_print_differences(a->ctl, &i, a->target);
	else if (status == CTL_DONE && !vacant)
		status = show_differences(a, &i);
	else if (status == CTL_DONE && (status = copy_in(a, &i)) == CTL_REFUSED &&
		 !ctl_interrupted())
		status = compare_with_winner(a);
	import_close(&i);
	fflush(stdout);
	return status;
}

/* Warns if a program has written to DIR between the import and the exchange. */
static void warn_of_late_changes(struct adoption *a)
{
	struct import i;

	if (import_open(a->ctl, a->original, a->key, &i) == CTL_DONE &&
	    (a->differences = import_count_differences(&i)) > 0)
		ctl_message("warning: files have changed during the copy: see diff -r %s %s",
			    a->original, a->target);
	import_close(&i);
}

static int adopt_directory(struct adoption *a, bool dry_run)
{
	int status = adopt_check_directory(a->directory);

	if (status == CTL_DONE)
		status = check_packages(a);
	if (status == CTL_DONE)
		status = copy_or_compare(a, dry_run);
	if (status != CTL_DONE || dry_run || (status = replace_with_link(a)) != CTL_DONE)
		return status;
	record_link(a);
	if (a->revision)
		warn_of_late_changes(a);
	if (a->ctl->options->json)
		print_json(a);
	else
		print_linked(a);
	return CTL_DONE;
}

/* Links a DIR that does not exist on this machine to the tree that another machine has adopted. */
static int adopt_missing(struct adoption *a, bool dry_run)
{
	struct listing shared = {0};
	int status = listing_fetch(a->ctl, a->key, 0, 0, &shared);

	if (status == CTL_DONE && shared.count == 0) {
		ctl_message("%s: %s", a->directory, strerror(ENOENT));
		status = CTL_REFUSED;
	}
	if (status == CTL_DONE)
		status = check_shared(a, &shared, geteuid());
	if (status == CTL_DONE)
		status = check_parents(a->target);
	if (status == CTL_DONE)
		status = check_packages(a);
	if (status == CTL_DONE)
		owners_warn_unchecked(NULL, &shared);
	listing_free(&shared);
	if (status != CTL_DONE)
		return status;
	if (!dry_run && (symlink(a->target, a->directory) != 0 || dir_sync_parent(a->directory))) {
		ctl_message("%s: cannot make the link: %s", a->directory, strerror(errno));
		return CTL_REFUSED;
	}
	if (!dry_run)
		record_link(a);
	if (a->ctl->options->json)
		print_json(a);
	else
		setup_say(a->ctl, "%s %s to %s", a->directory, dry_run ? "would link" : "now links",
			  a->target);
	return CTL_DONE;
}

/* Handles `tallyctl adopt` of a path that already leads into a tallyfs mount. a->directory is the
 * resolved path inside that mount. */
static int adopt_again(struct adoption *a, bool dry_run)
{
	const char *name = a->ctl->args[0];
	struct stat st;
	int status = a->ctl->args[1] ? find_target(a) : CTL_DONE;

	if (status != CTL_DONE)
		return status;
	if (a->ctl->args[1] && strcmp(a->target, a->directory) != 0) {
		ctl_message("%s is shared already, but as %s", name, a->directory);
		return CTL_REFUSED;
	}
	if (stat(a->directory, &st) != 0) {
		ctl_message("%s leads to %s: %s", name, a->directory, strerror(errno));
		return CTL_REFUSED;
	}
	snprintf(a->target, sizeof(a->target), "%s", a->directory);
	snprintf(a->directory, sizeof(a->directory), "%s", name);
	if (!dry_run)
		record_link(a);
	if (a->ctl->options->json)
		print_json(a);
	else
		setup_say(a->ctl, "%s is shared already, as %s", name, a->target);
	return CTL_DONE;
}

int ctl_adopt(struct ctl *ctl)
{
	struct adoption a = {.ctl = ctl};
	bool dry_run = ctl->options->dry_run;
	struct mount_table mounts;

	mount_table_read(&mounts);
	int error = ctl->args[0][0] ? path_walk(&mounts, ctl->args[0], ctl->options->timeout_ns,
						LINKS_TRUSTED, a.directory)
				    : -ENOENT;
	const struct mount_entry *m = error ? NULL : mount_table_find(&mounts, a.directory);
	bool shared = m && m->tallyfs, foreign = m && !owner_trusted(m->owner);
	mount_table_free(&mounts);
	if (error == -EPERM) {
		ctl_message("%s leads through a symlink of another user: give the real path",
			    ctl->args[0]);
		return CTL_REFUSED;
	}
	if (error || foreign) {
		ctl_message("\"%s\": %s", ctl->args[0],
			    error ? strerror(-error) : "it is in a mount of another user");
		return error == -ETIMEDOUT ? CTL_NO_ANSWER : CTL_REFUSED;
	}
	if (shared)
		return adopt_again(&a, dry_run);
	bool missing = access(a.directory, F_OK) != 0 && errno == ENOENT;
	int status = find_target(&a);
	if (status == CTL_DONE)
		status = check_parents(a.directory);
	if (status != CTL_DONE)
		return status;
	return missing ? adopt_missing(&a, dry_run) : adopt_directory(&a, dry_run);
}
