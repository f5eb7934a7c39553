/*
 * tallyctl adopt: makes a local file or directory a copy of a shared one (copy/README.md).
 *
 * It imports LOCAL if the cluster lacks the name, makes one pass, and starts the copy's service.
 * After a crash, a second run finishes the work.
 */
#include "base/clock.h"
#include "base/dir_sync.h"
#include "base/path_trust.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/copy/pass.h"
#include "cmd/tallyctl/copy/source.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/locate/path_walk.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/setup/adopt_check.h"
#include "cmd/tallyctl/setup/copy_service.h"
#include "cmd/tallyctl/setup/links.h"
#include "cmd/tallyctl/setup/setup.h"
#include "cmd/tallyctl/tree/publish.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct adoption {
	struct ctl *ctl;
	struct copy copy;
	struct copy_pass pass;
	char local[PATH_MAX];
	char endpoints[2 * PATH_MAX];
	char mountpoint[PATH_MAX]; /* The path is empty without a local mount. */
	char linked[PATH_MAX];     /* The key to which LOCAL is a symlink, or an empty string. */
	char key[PATH_MAX];
	char shared[2 * PATH_MAX];
	bool mirror;
};

static void find_node(struct adoption *a)
{
	const char *given = a->ctl->options->endpoints;
	struct local_node *nodes;
	const size_t count = local_nodes_list(&nodes);

	if (!realpath(given, a->endpoints))
		snprintf(a->endpoints, sizeof(a->endpoints), "%s", given);
	for (size_t i = 0; i < count; i++)
		if (strcmp(nodes[i].data, a->endpoints) == 0)
			memcpy(a->mountpoint, nodes[i].mountpoint, PATH_MAX);
	free(nodes);
}

/* Another user who can redirect a path could choose what root shares, or what it installs. */
static int check_parents(const char *path)
{
	struct error why;

	if (path_trust_parents(path, &why) == 0)
		return CTL_DONE;
	ctl_message("%s", why.text);
	return CTL_REFUSED;
}

static int find_local(struct adoption *a)
{
	const char *given = a->ctl->args[0];
	char target[PATH_MAX];
	struct mount_table mounts;
	int error = given[0] ? copy_resolve(given, a->local) : -ENOENT;

	mount_table_read(&mounts);
	if (!error)
		error = path_walk(&mounts, a->local, a->ctl->options->timeout_ns, LINKS_TRUSTED,
				  target);
	mount_table_free(&mounts);
	if (error) {
		ctl_message("\"%s\": %s", given,
			    error == -EPERM ? "it leads through a symlink of another user"
					    : strerror(-error));
		return error == -ETIMEDOUT ? CTL_NO_ANSWER : CTL_REFUSED;
	}
	if (strcmp(target, a->local) != 0) {
		const char *key = a->mountpoint[0] ? path_below(a->mountpoint, target) : NULL;
		if (!key || !key[0]) {
			ctl_message("%s is a link to %s: give a real file or directory", a->local,
				    target);
			return CTL_REFUSED;
		}
		snprintf(a->linked, sizeof(a->linked), "%s", key);
	}
	return check_parents(a->local) == CTL_DONE ? adopt_check_local(a->local) : CTL_REFUSED;
}

static int choose_key(struct adoption *a)
{
	const char *name = a->linked[0]       ? a->linked
			   : a->copy.recorded ? a->copy.options.key
					      : strrchr(a->local, '/') + 1;
	struct span key;
	const int status = ctl_tree_path(a->ctl->args[1] ? a->ctl->args[1] : name, &key);

	if (status != CTL_DONE)
		return status;
	if (key.size == 0) {
		ctl_message("adopt needs a NAME below the top of the mount");
		return CTL_REFUSED;
	}
	snprintf(a->key, sizeof(a->key), "%.*s", (int)key.size, (const char *)key.data);
	snprintf(a->shared, sizeof(a->shared), "%s%s%s", a->mountpoint, a->mountpoint[0] ? "/" : "",
		 a->key);
	if (!a->linked[0] || strcmp(a->linked, a->key) == 0)
		return CTL_DONE;
	ctl_message("%s is a link to %s/%s: leave out the NAME", a->local, a->mountpoint,
		    a->linked);
	return CTL_REFUSED;
}

/* Each option that is left out keeps its recorded value. */
static void merge_options(struct adoption *a)
{
	const struct copy_options *old = &a->copy.options;
	struct copy_options o = copy_options_given(a->ctl, a->key, a->ctl->options->command);

	o.shared = a->shared;
	o.endpoints = a->endpoints;
	if (a->copy.recorded) {
		o.test = o.test ? o.test : old->test;
		o.verify = o.verify ? o.verify : old->verify;
		o.command = o.command ? o.command : old->command;
		o.owner = o.owner.has_uid || o.owner.has_gid ? o.owner : old->owner;
		o.rolling |= old->rolling;
		o.max_time_ns = a->ctl->options->max_time_ns ? o.max_time_ns : old->max_time_ns;
		o.settle_ns = old->settle_ns;
		o.ttl_s = old->ttl_s;
		if (!o.excludes[0])
			memcpy(o.excludes, old->excludes, sizeof(o.excludes));
	}
	a->copy.options = o;
}

/* A service may read a linked file through its group, so the copy of the file needs that group. */
static int copy_groups(const struct copy *c, const struct copy_source *s)
{
	const bool chosen = c->options.owner.has_gid;
	int error = 0;

	for (size_t i = 0; i < s->listing.count && !chosen && !error; i++) {
		const struct tree_entry *e = &s->listing.items[i].entry;
		const size_t top = strlen(c->options.key);
		char name[PATH_MAX];
		const char *last;

		snprintf(name, sizeof(name), "%.*s", (int)(e->key.size - top),
			 (const char *)e->key.data + top);
		if (e->gid == 0 || !copy_files_find(&s->files, name))
			continue;
		const int dir = copy_local_parent(c, name, &last);
		if (dir < 0)
			return dir;
		error = fchownat(dir, last, COPY_SAME_ID, e->gid, AT_SYMLINK_NOFOLLOW) ? -errno : 0;
		close(dir);
	}
	return error;
}

/* Makes a copy beside the link, and exchanges the two. So LOCAL has all its files at all times. */
static int replace_link(struct adoption *a, const struct copy_source *s)
{
	const char *name = strrchr(a->local, '/') + 1;
	char beside[PATH_MAX + 16];
	struct copy c;

	snprintf(beside, sizeof(beside), "%.*s.%s.tallyfs~", (int)(name - a->local), a->local,
		 name);
	int status = copy_open(beside, &c);
	c.options = (struct copy_options){.key = a->key,
					  .shared = a->shared,
					  .endpoints = a->endpoints,
					  .owner = a->copy.options.owner};
	if (status == CTL_DONE)
		status = copy_pass(a->ctl, &c,
				   &(struct copy_pass){.force = true, .revision = s->revision});
	int error = status == CTL_DONE ? copy_groups(&c, s) : 0;
	if (status == CTL_DONE)
		status = copy_end(&c);
	copy_close(&c);
	if (status != CTL_DONE)
		return status;
	if (!error)
		error = renameat2(AT_FDCWD, beside, AT_FDCWD, a->local, RENAME_EXCHANGE) ||
					unlink(beside)
				? -errno
				: dir_sync_parent(a->local);
	if (!error)
		return CTL_DONE;
	ctl_message("cannot put %s in the place of the link: %s", beside, strerror(-error));
	return CTL_REFUSED;
}

/* The shared file is root's. The upload fails if the content no longer has the digest. */
static void list_for_import(const struct adoption *a, const struct copy_file *f, struct listing *l)
{
	char path[2 * PATH_MAX], key[2 * PATH_MAX];
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	struct stat st;

	snprintf(path, sizeof(path), "%s%s", a->local, f->name);
	snprintf(key, sizeof(key), "%s%s", a->key, f->name);
	memcpy(digests, f->digest, TREE_DIGEST_BYTES);
	const struct tree_entry e = {.key = {key, strlen(key)},
				     .mode = f->mode | (S_ISLNK(f->mode) ? ACCESSPERMS : 0),
				     .source = TREE_DIGESTS,
				     .size = copy_has_content(f->mode) && lstat(path, &st) == 0
						     ? (uint64_t)st.st_size
						     : 0,
				     .mtime_ns = clock_wall_ns(),
				     .data = {digests, sizeof(digests)}};
	tree_entry_encode(&l->bytes, &e);
}

static int import_files(struct adoption *a, const struct copy_source *s,
			const struct copy_files *files)
{
	const struct local_tree tree = {.name = a->local,
					.fd = open(a->local, O_PATH | O_NOFOLLOW | O_CLOEXEC),
					.path = {a->key, strlen(a->key)}};
	struct listing local = {.tree = &tree};
	struct published result;

	for (size_t i = 0; i < files->count; i++)
		list_for_import(a, &files->items[i], &local);
	int status = listing_index(&local);
	if (status == CTL_DONE)
		status = publish_listing(a->ctl, &local, &s->listing, &result);
	listing_free(&local);
	if (tree.fd >= 0)
		close(tree.fd);
	return status == CTL_DONE ? copy_note_sent(&a->copy, files, s->origin) : status;
}

static int import_local(struct adoption *a, const struct copy_source *s)
{
	struct copy_files files = {0};

	if (s->mirror) {
		ctl_message("%s is missing, and a mirror can't write: adopt it on a member first, "
			    "and check that this mirror has the path",
			    a->shared);
		return CTL_REFUSED;
	}
	int status = copy_local_scan(&a->copy, &files);
	if (status == CTL_DONE && files.count == 0) {
		ctl_message("%s: %s", a->local, strerror(ENOENT));
		status = CTL_REFUSED;
	}
	if (status == CTL_DONE)
		status = adopt_check_import(&a->copy, &files, a->ctl->options->all);
	if (status == CTL_DONE && !copy_test(a->ctl->options, &a->copy)) {
		ctl_message("the test of %s has failed, so nothing was shared", a->local);
		status = CTL_REFUSED;
	}
	if (status == CTL_DONE)
		status = import_files(a, s, &files);
	copy_files_free(&files);
	return status;
}

static int make_copy(struct adoption *a)
{
	/* A copy whose SHARED was deleted must not bring the files back unasked. */
	const bool is_new = a->copy.good.count == 0 || strcmp(a->copy.options.key, a->key) != 0;
	struct copy_source s;

	merge_options(a);
	int status = copy_source_fetch(a->ctl, &a->copy, 0, &s);
	a->mirror = s.mirror;
	if (status == CTL_DONE && s.mirror && a->copy.options.rolling) {
		ctl_message("a mirror can't take turns: leave out --rolling");
		status = CTL_REFUSED;
	}
	if (status == CTL_DONE && a->mountpoint[0] && !a->copy.options.owner.has_uid)
		status = check_parents(a->shared);
	if (status == CTL_DONE && a->linked[0])
		status = replace_link(a, &s);
	else if (status == CTL_DONE && is_new && s.files.count == 0)
		status = import_local(a, &s);
	copy_source_free(&s);
	if (status != CTL_DONE)
		return status;
	status = copy_pass(a->ctl, &a->copy, &a->pass);
	/* Otherwise `adopt LOCAL --force` would make a copy without the NAME and the test. */
	if (a->pass.outcome == COPY_CONFLICT && a->copy.good.count == 0 &&
	    copy_save(&a->copy) == CTL_DONE)
		ctl_message("the options are recorded, but no service starts until you run adopt "
			    "again");
	return status;
}

int ctl_adopt(struct ctl *ctl)
{
	struct adoption a = {.ctl = ctl, .pass.force = ctl->options->force};
	char record[LINKS_RECORD_BYTES];

	find_node(&a);
	int status = find_local(&a);
	if (status != CTL_DONE)
		return status;
	status = copy_open(a.local, &a.copy);
	ctl_catch_interrupts();
	if (status == CTL_DONE)
		status = copy_recover(ctl->options, &a.copy);
	if (status == CTL_DONE)
		status = choose_key(&a);
	if (status == CTL_DONE)
		status = make_copy(&a);
	if (status == CTL_DONE)
		status = copy_service_stop(ctl, a.local);
	copy_close(&a.copy);
	if (status != CTL_DONE)
		return status;
	unlink(links_record(a.endpoints, a.local, record));
	setup_say(ctl, "%s is a copy of %s.", a.local, a.shared);
	if ((status = copy_service_start(ctl, a.local)) != CTL_DONE)
		return status;
	setup_say(ctl, "%s %s, or edit %s and run: tallyctl publish %s",
		  a.mirror ? "On a member, edit" : "Edit", a.shared, a.local, a.local);
	if (ctl->options->json)
		ctl_json_print_line(json_pack("{s:o, s:o, s:o}", "local",
					      ctl_json_string_or_null(a.local), "path",
					      ctl_json_string_or_null(a.shared), "revision",
					      ctl_json_u64(a.pass.revision)));
	return CTL_DONE;
}
