/* Tests stat=cached: walks need few read barriers, and no open, listing or check of rights is old.
 *
 * Most daemons here send no notifications, so the kernel keeps every name that it was given. */
#include "tests/lib/files.h"
#include "tests/lib/notifications.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof(*(array)))
#define OPTIONS "timeout=30s,election=2s,allow_other,stat=cached"
#define FILES 200
#define USER 54321
/* A read barrier serves a scan for this long (fs/fuse/scan.h). */
#define SCAN_SECONDS 0.2

static struct cluster *c;
static int reader, writer; /* The reader is a follower, and the writer is the leader. */

static void choose_nodes(struct cluster *started)
{
	c = started;
	writer = cluster_leader(c);
	reader = (writer + 1) % c->count;
	assert_int_equal(chmod(c->dir, 0755), 0);
}

static const char *here(const char *name)
{
	return path("%s/%s", c->nodes[reader].mount, name);
}

static const char *there(const char *name)
{
	return path("%s/%s", c->nodes[writer].mount, name);
}

static long metric(const char *name)
{
	static char text[256 << 10];
	const char *line = path("\ntallyfs_%s ", name);

	assert_true(file_read(here("@metrics"), text, sizeof(text)) > 0);
	assert_non_null(strstr(text, line));
	return strtol(strstr(text, line) + strlen(line), NULL, 10);
}

static long barriers(void)
{
	return metric("read_barriers_total");
}

/* --- counts --- */

static void make_files(const char *dir)
{
	assert_int_equal(mkdir(there(dir), 0755), 0);
	for (int i = 0; i < FILES; i++)
		assert_int_equal(mknod(there(path("%s/%d", dir, i)), S_IFREG | 0644, 0), 0);
}

static void walks_share_barriers_and_each_open_passes_one(void **state)
{
	struct run_result r;
	struct stat st;
	(void)state;
	choose_nodes(cluster_up(3, OPTIONS));
	make_files("listed");
	make_files("scanned");
	cluster_agree(c);

	long before = barriers();
	run_shell(&r, "ls -l %s", here("listed"));
	assert_int_equal(r.status, 0);
	run_done(&r);
	assert_in_range(barriers() - before, 1, 5);

	before = barriers();
	for (int i = 0; i < 10; i++)
		assert_int_equal(try_open(here("listed/0"), O_RDONLY), 0);
	assert_in_range(barriers() - before, 10, 12);

	/* A slow machine needs more barriers, and a long pause makes the scan begin again. */
	before = barriers();
	double began = now_seconds();
	for (int i = 0; i < FILES; i++)
		assert_int_equal(stat(here(path("scanned/%d", i)), &st), 0);
	assert_in_range(barriers() - before, 8, 10 + 5 * (now_seconds() - began) / SCAN_SECONDS);
}

/* --- opens and listings: each change starts from d/f and next/f, and a link to d --- */

static void move(const char *dir, const char *from, const char *to, unsigned flags)
{
	assert_int_equal(renameat2(AT_FDCWD, path("%s/%s", dir, from), AT_FDCWD,
				   path("%s/%s", dir, to), flags),
			 0);
}

static void overwrite(const char *dir)
{
	assert_int_equal(file_write(path("%s/d/f", dir), "new"), 0);
}

static void append(const char *dir)
{
	assert_int_equal(file_append(path("%s/d/f", dir), "er"), 0);
}

static void replace(const char *dir)
{
	move(dir, "next/f", "d/f", 0);
}

static void rename_away(const char *dir)
{
	move(dir, "d/f", "d/g", 0);
}

static void delete_file(const char *dir)
{
	assert_int_equal(unlink(path("%s/d/f", dir)), 0);
}

static void keep_backup(const char *dir)
{
	assert_int_equal(link(path("%s/d/f", dir), path("%s/d/g", dir)), 0);
	replace(dir);
}

static void replace_by_link(const char *dir)
{
	assert_int_equal(symlink("../next/f", path("%s/d/g", dir)), 0);
	move(dir, "d/g", "d/f", RENAME_EXCHANGE);
}

static void exchange_directories(const char *dir)
{
	move(dir, "next", "d", RENAME_EXCHANGE);
}

static void switch_link(const char *dir)
{
	assert_int_equal(symlink("next", path("%s/other", dir)), 0);
	move(dir, "other", "link", 0);
}

static const struct change {
	void (*make)(const char *dir);
	const char *text;  /* The content of link/f afterwards, or NULL if the name is missing. */
	const char *names; /* The listing of link afterwards. */
} changes[] = {
	{overwrite, "new", "f "},         {append, "older", "f "},
	{replace, "new", "f "},           {rename_away, NULL, "g "},
	{delete_file, NULL, ""},          {keep_backup, "new", "f g "},
	{replace_by_link, "new", "f g "}, {exchange_directories, "new", "f next "},
	{switch_link, "new", "f next "},
};

static void make_scene(const char *dir)
{
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(mkdir(path("%s/d", dir), 0755), 0);
	assert_int_equal(mkdir(path("%s/next", dir), 0755), 0);
	assert_int_equal(file_write(path("%s/d/f", dir), "old"), 0);
	assert_int_equal(file_write(path("%s/next/f", dir), "new"), 0);
	assert_int_equal(mkfifo(path("%s/next/next", dir), 0644), 0);
	assert_int_equal(symlink("d", path("%s/link", dir)), 0);
}

static bool is_cached(void *name)
{
	struct stat st;
	long before = metric("read_barriers_total") + metric("leased_reads_total");

	return stat(name, &st) == 0 &&
	       metric("read_barriers_total") + metric("leased_reads_total") == before;
}

/* Makes the kernel cache the name and the pages of a file. */
static void cache(const char *name)
{
	assert_true(file_is(name, "old"));
	assert_true(wait_until(is_cached, (void *)name, CLUSTER_WAIT_MS));
}

static bool is_waiting(void *pid)
{
	char text[512];
	return file_read(path("/proc/%d/stat", *(pid_t *)pid), text, sizeof(text)) > 0 &&
	       !strstr(text, ") R ");
}

static bool shows(const struct change *change, const char *dir, bool lists)
{
	const char *file = path("%s/link/f", dir);
	char names[64];

	if (!lists)
		return change->text ? file_is(file, change->text)
				    : try_open(file, O_RDONLY) == -ENOENT;
	dir_names(path("%s/link", dir), names, sizeof(names));
	return strcmp(names, change->names) == 0;
}

enum variant { STOPPED = 1, LISTS = 2, HELD_OPEN = 4, VARIANTS = 6 };

static void try_change(size_t number, unsigned variant, const char *dir)
{
	int status;

	make_scene(there(dir));
	const char *file = here(path("%s/d/f", dir));
	cache(file);
	int held = variant & HELD_OPEN ? open(file, O_RDONLY) : -1;
	if (variant & STOPPED)
		node_stop(c, reader);
	changes[number].make(there(dir));
	pid_t pid = fork();
	if (pid == 0)
		_exit(!shows(&changes[number], here(dir), variant & LISTS));
	if (variant & STOPPED) {
		assert_true(wait_until(is_waiting, &pid, CLUSTER_WAIT_MS));
		node_continue(c, reader);
	}
	assert_true(run_wait(pid, CLUSTER_WAIT_MS, &status));
	if (held >= 0)
		close(held);
	if (status != 0)
		cluster_fail("change %zu is not shown in variant %u", number, variant);
}

static void no_open_and_no_listing_is_old(void **state)
{
	(void)state;
	choose_nodes(cluster_up_without_notifications(3, OPTIONS));
	/* An append to a file that is open here needs a notification on any mount. */
	for (size_t i = 0; i < COUNT(changes); i++)
		for (unsigned variant = 0; variant < VARIANTS; variant++)
			if (changes[i].make != append || !(variant & HELD_OPEN))
				try_change(i, variant, path("%zu-%u", i, variant));
}

static void nor_is_it_under_a_lease(void **state)
{
	(void)state;
	choose_nodes(cluster_up_without_notifications(3, OPTIONS ",consistency=leased"));
	for (size_t i = 0; i < COUNT(changes); i++)
		try_change(i, i % 3 == 0 ? STOPPED : 0, path("%zu", i));
}

/* The kernel repeats an open only once. A second ESTALE would reach the program. */
static void a_file_that_is_replaced_over_and_over_can_always_be_opened(void **state)
{
	pid_t readers[3];
	int status;
	(void)state;
	choose_nodes(cluster_up_without_notifications(3, OPTIONS));
	make_scene(there("s"));
	for (size_t i = 0; i < COUNT(readers); i++) {
		if ((readers[i] = fork()) != 0)
			continue;
		int error = 0;
		while (!error && access(here("end"), F_OK) != 0)
			error = try_open(here("s/d/f"), O_RDONLY);
		_exit(-error);
	}
	for (int i = 0; i < rounds(600); i++)
		move(there("s"), i % 3 ? "next/f" : "next", i % 3 ? "d/f" : "d", RENAME_EXCHANGE);
	assert_int_equal(file_write(there("end"), "x"), 0);
	for (size_t i = 0; i < COUNT(readers); i++) {
		assert_true(run_wait(readers[i], CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
	}
}

static void descriptors_and_unpublished_writes_survive_a_rename(void **state)
{
	char text[8] = "";
	(void)state;
	choose_nodes(cluster_up(3, OPTIONS ",publish_idle=0"));
	make_scene(there("s"));
	cache(here("s/d/f"));
	int fd = open(here("s/d/f"), O_RDWR);
	assert_int_equal(write(fd, "own", 3), 3);
	move(here("s"), "d", "e", 0);
	assert_true(file_is(here("s/e/f"), "own"));
	move(here("s"), "e/f", "next/f", RENAME_EXCHANGE);
	assert_int_equal(pwrite(fd, "two", 3, 0), 3);
	assert_true(file_is(here("s/next/f"), "two"));
	move(here("s"), "e/f", "next/f", RENAME_EXCHANGE);
	assert_int_equal(pwrite(fd, "own", 3, 0), 3);
	assert_int_equal(fsync(fd), 0);
	move(there("s"), "next/f", "e/f", 0);
	assert_true(file_is(here("s/e/f"), "new"));
	assert_true(file_is(path("/proc/self/fd/%d", fd), "own"));
	assert_int_equal(pread(fd, text, sizeof(text), 0), 3);
	assert_int_equal(close(fd), 0);
}

struct renamed {
	int fd;
	struct stat now;
};

static bool has_followed(void *ctx)
{
	const struct renamed *r = ctx;
	struct statx held;

	return statx(r->fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_CTIME, &held) == 0 &&
	       held.stx_ctime.tv_nsec == r->now.st_ctim.tv_nsec;
}

/* The kernel does not send a rename whose two names lead to one inode, and reports success. */
static void only_one_machine_renames_an_open_file(void **state)
{
	(void)state;
	choose_nodes(cluster_up_without_notifications(2, OPTIONS));
	for (int writes = 0; writes < 2; writes++) {
		const char *dir = writes ? "written" : "read";
		make_scene(there(dir));
		cache(here(path("%s/d/f", dir)));
		struct renamed r = {
			.fd = open(here(path("%s/d/f", dir)), writes ? O_RDWR : O_RDONLY)};
		rename_away(there(dir));
		assert_int_equal(stat(there(path("%s/d/g", dir)), &r.now), 0);
		assert_true(wait_until(has_followed, &r, CLUSTER_WAIT_MS));
		int renamed = rename(here(path("%s/d/f", dir)), here(path("%s/d/g", dir)));
		int error = renamed < 0 ? errno : 0;
		assert_int_equal(close(r.fd), 0);
		assert_int_equal(error, ENOENT);
	}
}

/* The retry of link(2) looks up the new name, which is missing. */
static void an_overwritten_file_can_be_linked_through_its_descriptor(void **state)
{
	(void)state;
	choose_nodes(cluster_up(2, OPTIONS));
	make_scene(there("s"));
	cache(here("s/d/f"));
	int fd = open(here("s/d/f"), O_RDONLY);
	overwrite(there("s"));
	assert_int_equal(linkat(AT_FDCWD, path("/proc/self/fd/%d", fd), AT_FDCWD, here("g"),
				AT_SYMLINK_FOLLOW),
			 0);
	assert_true(file_is(here("g"), "new"));
	assert_int_equal(close(fd), 0);
}

/* --- rights: the user owns d/f, until root takes the file or its directory away --- */

static int try_call(size_t number, const char *file)
{
	char value[8];

	switch (number) {
	case 0:
		return try_open(file, O_RDONLY);
	case 1:
		return try_open(file, O_WRONLY);
	case 2:
		return execl(file, file, NULL) < 0 ? -errno : 0;
	case 3:
		return chmod(file, 0666) < 0 ? -errno : 0;
	case 4:
		return truncate(file, 0) < 0 ? -errno : 0;
	case 5:
		return link(file, here(path("open/%d", getpid()))) < 0 ? -errno : 0;
	case 6:
		return setxattr(file, "user.a", "2", 1, 0) < 0 ? -errno : 0;
	case 7:
		return getxattr(file, "user.a", value, sizeof(value)) < 0 ? -errno : 0;
	case 8:
		return try_open(path("%s@now", file), O_RDONLY);
	case 9:
		return unlink(file) < 0 ? -errno : 0;
	default:
		return rename(file, here(path("open/%d", getpid()))) < 0 ? -errno : 0;
	}
}

#define CALLS 11

static void take_file(const char *dir)
{
	assert_int_equal(chown(path("%s/d/f", dir), 0, 0), 0);
}

static void put_secret(const char *dir)
{
	assert_int_equal(chmod(path("%s/next/f", dir), 0600), 0);
	replace(dir);
}

static void close_directory(const char *dir)
{
	assert_int_equal(chmod(path("%s/d", dir), 0700), 0);
}

static void close_directory_above(const char *dir)
{
	assert_int_equal(chmod(dir, 0700), 0);
}

static void try_revocation(void (*revoke)(const char *dir), size_t call, const char *dir)
{
	const char *file = path("%s/d/f", dir);
	int status;

	make_scene(there(dir));
	assert_int_equal(chmod(there(path("%s/d", dir)), 01777), 0);
	assert_int_equal(chmod(there(file), 0700), 0);
	assert_int_equal(setxattr(there(file), "user.a", "1", 1, 0), 0);
	assert_int_equal(chown(there(file), USER, USER), 0);
	cache(here(file));
	/* The attributes that come with the name of a directory last only briefly. */
	for (int i = 0; i < 2; i++)
		assert_int_equal(statx(AT_FDCWD, here(path(i ? "%s/d" : "%s", dir)),
				       AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &(struct statx){0}),
				 0);
	revoke(there(dir));
	pid_t pid = fork();
	if (pid == 0)
		_exit(setgid(USER) < 0 || setuid(USER) < 0 ? 0 : -try_call(call, here(file)));
	assert_true(run_wait(pid, CLUSTER_WAIT_MS, &status));
	if (status != EACCES && status != EPERM)
		cluster_fail("call %zu in %s ends with %d", call, dir, status);
}

static void a_cached_name_gives_no_right_that_was_taken_away(void **state)
{
	static void (*const revocations[])(const char *dir) = {
		take_file, put_secret, close_directory, close_directory_above};
	(void)state;
	choose_nodes(cluster_up_without_notifications(3, OPTIONS));
	assert_int_equal(mkdir(there("open"), 0777) + chmod(there("open"), 0777), 0);
	for (size_t i = 0; i < COUNT(revocations); i++)
		for (size_t call = 0; call < CALLS; call++)
			try_revocation(revocations[i], call, path("%zu-%zu", i, call));
}

/* The first open gets ESTALE, and the kernel itself refuses its retry. The daemon must not take the
 * second open for that retry. */
static void an_open_after_a_refused_open_is_not_old(void **state)
{
	(void)state;
	choose_nodes(cluster_up_without_notifications(2, OPTIONS));
	assert_int_equal(mkdir(there("d"), 0755), 0);
	assert_int_equal(file_write(there("d/f"), "old"), 0);
	cache(here("d/f"));
	assert_int_equal(statx(AT_FDCWD, here("d"), AT_STATX_FORCE_SYNC, STATX_BASIC_STATS,
			       &(struct statx){0}),
			 0);
	assert_int_equal(chmod(there("d"), 0700), 0);
	setfsuid(USER);
	int refused = try_open(here("d/f"), O_RDONLY);
	setfsuid(0);
	assert_int_equal(refused, -EACCES);
	assert_int_equal(chmod(there("d"), 0755), 0);
	assert_int_equal(file_write(there("d/f"), "new"), 0);
	cluster_agree(c);
	setfsuid(USER);
	bool fresh = file_is(here("d/f"), "new");
	setfsuid(0);
	assert_true(fresh);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(walks_share_barriers_and_each_open_passes_one),
		TEST(no_open_and_no_listing_is_old),
		TEST(nor_is_it_under_a_lease),
		TEST(a_file_that_is_replaced_over_and_over_can_always_be_opened),
		TEST(descriptors_and_unpublished_writes_survive_a_rename),
		TEST(only_one_machine_renames_an_open_file),
		TEST(an_overwritten_file_can_be_linked_through_its_descriptor),
		TEST(a_cached_name_gives_no_right_that_was_taken_away),
		TEST(an_open_after_a_refused_open_is_not_old),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
