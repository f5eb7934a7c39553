/* scene_paths.c: a call by path succeeds, and reaches a file that had the path during the call. */
#include "tests/kernel/order.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <stdio.h>

/* Each place where a directory that was `order.dir` can be now. */
static const char *places[8];
static size_t places_count;
static unsigned links_begun;
/* For each caller, the revision at which its running rename(2) began, or 0. */
static uint64_t renaming_since[2];

static void begin(void)
{
	places[0] = order.dir;
	places_count = 1;
	links_begun = 0;
}

static void exchange_directory(void)
{
	const char *next = order_new_name(order.top);
	const char *dir = order_format("%s%s", next, order.dir + strlen(order.live));

	remote_mkdir(next);
	if (order.dir != order.live)
		remote_mkdir(dir);
	remote_save(order_format("%s/f", dir), order_new_text());
	places[places_count++] = dir;
	remote_rename(next, order.live, RENAME_EXCHANGE);
}

/* --- What the store has had since a revision --- */

/* Returns the revision at which a call begins. It can still come before the other caller's
 * rename. */
static uint64_t call_begins(void)
{
	return renaming_since[0] ?: renaming_since[1] ?: remote_revision();
}

static bool led_to(const char *path, uint64_t ino, uint64_t since)
{
	for (uint64_t revision = remote_revision(); revision >= since; revision--)
		if (remote_read(path, revision).ino == ino)
			return true;
	return false;
}

static bool was_replaced(const char *path, uint64_t since)
{
	return remote_read(path, since).ino != remote_read(path, 0).ino;
}

/* Returns whether `v` has each property that is set in `wanted`. */
static bool matches(const struct version *v, const struct version *wanted)
{
	return v->ino && (!wanted->ino || v->ino == wanted->ino) &&
	       (!wanted->mode || v->mode == wanted->mode) &&
	       (!wanted->size || v->size == wanted->size) &&
	       (!wanted->text[0] || strcmp(v->text, wanted->text) == 0) &&
	       memmem(v->xattrs, v->xattrs_size, wanted->xattrs, strlen(wanted->xattrs));
}

/* Returns whether the last name of `path` had such a version. A walk is not atomic, so each
 * directory counts that has had the path since that revision. */
static bool existed(const char *path, const struct version *wanted, uint64_t since)
{
	char key[TEXT_BYTES];

	for (size_t i = 0; i < places_count; i++) {
		snprintf(key, sizeof(key), "%s/%s", places[i], basename(path));
		for (uint64_t revision = remote_revision(); revision >= since; revision--) {
			struct version v = remote_read(key, revision);
			if (matches(&v, wanted) &&
			    led_to(order.dir, remote_read(places[i], revision).ino, since))
				return true;
		}
	}
	return false;
}

/* --- The exceptions that docs/semantics.md makes for serial mounts --- */

/* Returns the oldest revision whose file a change may reach if it has begun at `since`. A file with
 * hard links can be reached by a name that it has just lost. */
static uint64_t change_floor(uint64_t since, unsigned links)
{
	return setup.serial && links > 0 ? order.first_revision : since;
}

/* Returns whether the directory was replaced, and the file in the new one has changed since. */
static bool changed_after_exchange(void)
{
	for (uint64_t r = remote_revision(); r > order.first_revision; r--) {
		uint64_t dir = remote_read(order.dir, r - 1).ino;
		if (dir == remote_read(order.dir, order.first_revision).ino)
			break;
		if (remote_read(order.file, r).modified == r)
			return true;
	}
	return false;
}

/* Requires that a change succeeds, or meets that exception. Returns whether it has succeeded. */
static bool succeeds(int error, const char *call)
{
	if (error == -ESTALE && setup.serial && changed_after_exchange())
		return false;
	order_require_success(error, call);
	return true;
}

/* --- Programs --- */

static void read_file(const struct caller *c)
{
	int flags = draw(3) ? O_RDONLY : O_RDWR;
	uint64_t since = flags == O_RDWR ? call_begins() : order_read_floor();
	struct version seen = {0};
	struct open_file f;
	char text[PAGE_BYTES];

	if (flags == O_RDONLY)
		MUST(sys_open(c, order.file, flags, &f));
	else if (!succeeds(sys_open(c, order.file, flags, &f), "an open for writing"))
		return;
	since = change_floor(since, links_begun);
	seen.size = MUST(sys_read(c, &f, text));
	REQUIRE(text_is_whole(text, seen.size), "%c reads %zu torn bytes: %s", c->name, seen.size,
		text);
	memcpy(seen.text, text, seen.size);
	REQUIRE(existed(order.file, &seen, since), "%c reads the stale %s", c->name, text);
	MUST(sys_close(c, &f));
}

static void stat_file(const struct caller *c)
{
	uint64_t since = order_read_floor();
	struct fuse_attr attr;

	MUST(sys_stat(c, order.file, &attr));
	attr.ino = daemon_stored_ino(attr.ino);
	/* The reply to a chmod(2) can give a new mode to the inode of an older version. */
	const struct version size = {.ino = attr.ino, .size = attr.size};
	const struct version mode = {.ino = attr.ino, .mode = attr.mode & 0777};
	REQUIRE(attr.size && existed(order.file, &size, since), "%c gets a stale size", c->name);
	REQUIRE(existed(order.file, &mode, since) || was_replaced(order.file, since),
		"%c gets a stale mode", c->name);
}

/* A change leaves no trace if its file is replaced during the call. */
static void require_change(const struct caller *c, const struct version *wanted, uint64_t since)
{
	since = change_floor(since, links_begun);
	REQUIRE(existed(order.file, wanted, since) || was_replaced(order.file, since),
		"%c has not changed the file of that path", c->name);
}

static void chmod_file(const struct caller *c)
{
	const struct version wanted = {.mode = 0700 | order_number()};
	uint64_t since = call_begins();

	if (succeeds(sys_chmod(c, order.file, wanted.mode), "sys_chmod"))
		require_change(c, &wanted, since);
}

static void label_file(const struct caller *c)
{
	struct version wanted = {0};
	uint64_t since = call_begins();
	char names[PAGE_BYTES];

	snprintf(wanted.xattrs, sizeof(wanted.xattrs), "user.%02u", order_number());
	if (!succeeds(sys_setxattr(c, order.file, wanted.xattrs), "sys_setxattr"))
		return;
	require_change(c, &wanted, since);
	size_t size = MUST(sys_listxattr(c, order.file, names));
	REQUIRE(memmem(names, size, wanted.xattrs, strlen(wanted.xattrs)) ||
			was_replaced(order.file, change_floor(since, links_begun)),
		"%c misses its own attribute", c->name);
}

static void link_file(const struct caller *c)
{

	const char *name = order_new_name(order.top);
	uint64_t since = call_begins(), floor = order_read_floor();

	links_begun++;
	int error = sys_link(c, order.file, name);
	/* On a local disk too, a file can lose its last name between the walk and the link.
	 * And the kernel counts the other caller's unlink twice if a LOOKUP overtakes its reply. */
	if (error == -ENOENT && (was_replaced(order.file, floor) || links_begun > 1))
		return;
	if (!succeeds(error, "sys_link"))
		return;
	since = change_floor(since, links_begun - 1);
	const struct version linked = {.ino = remote_read(name, 0).ino};
	REQUIRE(linked.ino && existed(order.file, &linked, since), "%c links a stale file",
		c->name);
	MUST(sys_remove(c, name));
	REQUIRE(!remote_read(name, 0).ino, "%c has not removed its link", c->name);
}

static void replace_file(const struct caller *c)
{
	const char *name = order_new_name(draw(2) ? order.dir : order.top);
	uint64_t began = remote_revision();
	struct version saved = {0};
	struct open_file f;
	struct caller owner = *c;

	/* The other caller must have the right to change the new file. */
	owner.uid = OWNER;
	saved.size = snprintf(saved.text, sizeof(saved.text), "%s", order_new_text());
	MUST(sys_open(&owner, name, O_WRONLY | O_CREAT | (draw(2) ? O_EXCL : O_TRUNC), &f));
	MUST(sys_write(c, &f, saved.text, saved.size));
	MUST(sys_close(c, &f));
	uint64_t since = remote_revision();
	renaming_since[c->name - 'a'] = since;
	int error = sys_rename(c, name, order.file);
	renaming_since[c->name - 'a'] = 0;
	if (error == -ENOENT && was_replaced(order.dir, began) && existed(name, &saved, began))
		return;
	order_require_success(error, "sys_rename");
	REQUIRE(existed(order.file, &saved, since), "%c renames to a stale path", c->name);
}

static void make_and_list(const struct caller *c)
{
	const char *name = order_new_name(order.dir);
	uint64_t since = remote_revision();
	char names[PAGE_BYTES];

	MUST(sys_mkdir(c, name));
	REQUIRE(existed(name, &(struct version){0}, since), "%c makes a directory at a stale path",
		c->name);
	MUST(sys_list(c, order.dir, names));
	bool listed = strstr(names, strrchr(name, '/'));
	REQUIRE(strstr(names, "/f/") && (listed || was_replaced(order.dir, since)),
		"%c lists only %s", c->name, names);
	int error = sys_remove(c, name);
	if (error != -ENOENT || !was_replaced(order.dir, since))
		order_require_success(error, "sys_remove");
}

const struct scene scene_files = {
	.name = "files",
	.programs = {read_file, read_file, stat_file, chmod_file, label_file, link_file,
		     replace_file},
	.changes = {change_rewrite, change_replace},
	.begin = begin,
};

const struct scene scene_directories = {
	.name = "directories",
	.programs = {read_file, read_file, read_file, stat_file, chmod_file, label_file, link_file,
		     replace_file, make_and_list},
	.changes = {change_rewrite, change_replace, exchange_directory, exchange_directory},
	.begin = begin,
};
