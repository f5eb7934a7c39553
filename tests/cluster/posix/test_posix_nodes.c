/* Tests POSIX rules across three nodes: a change on one node binds the users of the others.
 *
 * enter_as_root() changes into a node's mount, so relative paths then refer to that node.
 * posix_as() switches to a user with a primary and a supplementary group. The expect_ macros record
 * a failure and let the test continue (posix.h). A descriptor called `there` is the root of the
 * node that makes the changes. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

enum deadline { IMMEDIATELY, EVENTUALLY };
enum mount_consistency { LINEARIZABLE, SERIAL };

enum { N1, N2 }; /* The indexes of the nodes. */

#define ALICE 65534
#define BOB 65533
#define STAFF 65530
#define SOON_MS 2000
#define CHMOD_ROUNDS 60
#define ALICES_DIRECTORIES 200
#define REPLACE_ROUNDS 30

static void enter_as_root(const struct cluster *c, int node)
{
	posix_as_root();
	expect_ok(chdir(c->nodes[node].mount));
}

static void same_times(struct timespec a, struct timespec b)
{
	expect_equal(a.tv_sec, b.tv_sec);
	expect_equal(a.tv_nsec, b.tv_nsec);
}

/* All nodes must show the same attributes as `node`. On a linearizable mount, the kernel requests a
 * file's attributes each time. Those of directories, and all on a serial mount, are updated
 * soon. */
static void assert_same_stat_on_all_nodes(struct cluster *c, int node, const char *name,
					  bool serial)
{
	enter_as_root(c, node);
	if (serial || S_ISDIR(posix_stat(name).st_mode))
		cluster_settle(c);
	const struct stat one = posix_stat(name);
	for (int i = 0; i < c->count; i++) {
		enter_as_root(c, i);

		struct stat st = posix_stat(name);
		expect_equal(st.st_ino, one.st_ino);
		expect_equal(st.st_mode, one.st_mode);
		expect_equal(st.st_nlink, one.st_nlink);
		expect_equal(st.st_uid, one.st_uid);
		expect_equal(st.st_gid, one.st_gid);
		expect_equal(st.st_rdev, one.st_rdev);
		expect_equal(st.st_size, one.st_size);
		expect_equal(st.st_blocks, one.st_blocks);
		same_times(st.st_atim, one.st_atim);
		same_times(st.st_mtim, one.st_mtim);
		same_times(st.st_ctim, one.st_ctim);
	}
	enter_as_root(c, node);
}

static bool exists(void *name)
{
	return lstat(name, &(struct stat){0}) == 0;
}

static bool is_gone(void *name)
{
	return lstat(name, &(struct stat){0}) < 0 && errno == ENOENT;
}

/* Becomes root, and waits for the daemons' background work. */
static void settle(struct cluster *c)
{
	posix_as_root();
	cluster_settle(c);
}

/* Becomes root, and settles the cluster if the next check depends on background work. */
static void settle_if(struct cluster *c, bool needed)
{
	posix_as_root();
	if (needed)
		cluster_settle(c);
}

/* Creates, changes and renames each type on one node, and removes it on the next. All nodes must
 * agree after each step. */
static void assert_every_file_type_replicates(struct cluster *c, bool serial)
{
	char f[] = "f", g[] = "g";

	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		int node = (int)type % c->count;
		posix_failure_context("%s made on node %d", posix_type_name(type), node);
		enter_as_root(c, node);
		posix_make(type, f);
		/* close(2) does not wait for the writeback of an empty file. */
		enter_as_root(c, (node + 1) % c->count);
		settle_if(c, serial || type == REGULAR);
		expect_true(exists(f));
		assert_same_stat_on_all_nodes(c, node, f, serial);
		assert_same_stat_on_all_nodes(c, node, ".", serial);
		expect_ok(lchown(f, ALICE, STAFF));
		expect_ok(utimensat(AT_FDCWD, f, (struct timespec[]){{1, 2}, {3, 4}},
				    AT_SYMLINK_NOFOLLOW));
		settle_if(c, serial);
		assert_same_stat_on_all_nodes(c, node, f, serial);
		expect_ok(rename(f, g));
		settle_if(c, serial);
		assert_same_stat_on_all_nodes(c, node, g, serial);
		enter_as_root(c, (node + 1) % c->count);
		posix_remove(type, g);
		settle_if(c, serial || type == DIRECTORY);
		for (int i = 0; i < c->count; i++) {
			enter_as_root(c, i);
			expect_true(is_gone(g));
			expect_true(is_gone(f));
		}
	}
}

/* All nodes have cached a file and a directory before another node changes their permissions. On a
 * linearizable mount, those of a file apply at once, and those of a directory a moment later. */
static void assert_remote_chmod_is_enforced(struct cluster *c, bool serial)
{
	enter_as_root(c, N1);
	expect_ok(mkdir("dir", 0755));
	posix_create_file("dir/f", "text", 4);
	settle(c);
	for (int round = 0; round < 6; round++) {
		int writer = round % c->count, user = (round + 1) % c->count;
		posix_failure_context("round %d", round);
		enter_as_root(c, user);
		posix_as(BOB, STAFF, STAFF);
		expect_equal(try_open("dir/f", O_RDONLY), 0);
		enter_as_root(c, writer);
		expect_ok(chmod("dir/f", 0600));
		settle_if(c, serial);
		enter_as_root(c, user);
		posix_as(BOB, STAFF, STAFF);
		expect_equal(try_open("dir/f", O_RDONLY), -EACCES);
		enter_as_root(c, writer);
		expect_ok(chown("dir/f", BOB, STAFF));
		settle_if(c, serial);
		enter_as_root(c, user);
		posix_as(BOB, STAFF, STAFF);
		expect_equal(try_open("dir/f", O_RDWR), 0);
		enter_as_root(c, writer);
		expect_ok(chmod("dir", 0700));
		settle(c);
		enter_as_root(c, user);
		posix_as(BOB, STAFF, STAFF);
		expect_equal(try_open("dir/f", O_RDONLY), -EACCES);
		expect_errno(EACCES, mkdir("dir/new", 0755));
		enter_as_root(c, writer);
		expect_ok(chmod("dir", 0755));
		expect_ok(chown("dir/f", 0, 0));
		expect_ok(chmod("dir/f", 0644));
		settle(c);
	}
}

/* Bob's node has cached him as the owner of a file. After another node gives the file away, he has
 * no owner's rights to it. */
static void assert_former_owner_is_refused(struct cluster *c, bool serial)
{
	enter_as_root(c, N1);
	expect_ok(mkdir("sticky", 0777));
	expect_ok(chmod("sticky", 01777));
	posix_as(BOB, STAFF, STAFF);
	posix_create_file("sticky/f", "text", 4);
	posix_create_file("sticky/g", "text", 4);
	settle_if(c, serial);
	enter_as_root(c, N2);
	posix_as(BOB, STAFF, STAFF);
	expect_ok(chmod("sticky/f", 0666));
	expect_ok(rename("sticky/g", "sticky/h"));
	settle_if(c, serial);
	enter_as_root(c, N2);
	posix_as(BOB, STAFF, STAFF);
	int fd = (int)expect_ok(open("sticky/f", O_RDWR | O_CLOEXEC)),
	    known = (int)expect_ok(open("sticky/f", O_RDONLY | O_CLOEXEC));
	enter_as_root(c, N1);
	expect_ok(chown("sticky/f", ALICE, STAFF));
	expect_ok(chown("sticky/h", ALICE, STAFF));
	settle(c);
	enter_as_root(c, N2);
	posix_as(BOB, STAFF, STAFF);
	/* Avoid the name, because a lookup would update the kernel. A notification has done so. */
	struct stat st;
	expect_ok(fstat(known, &st));
	expect_equal(st.st_uid, ALICE);
	expect_errno(EPERM, fchmod(known, 0600));
	expect_errno(EPERM, fchown(known, (uid_t)-1, STAFF));
	expect_errno(EPERM, futimens(known, (struct timespec[]){{1, 2}, {3, 4}}));
	expect_ok(close(known));
	expect_errno(EPERM, chmod("sticky/f", 0600));
	expect_equal(write(fd, "T", 1), 1);
	expect_errno(EPERM, fchmod(fd, 0600));
	expect_ok(close(fd));
	expect_errno(EPERM,
		     utimensat(AT_FDCWD, "sticky/f", (struct timespec[]){{1, 2}, {3, 4}}, 0));
	expect_errno(EPERM, chown("sticky/f", (uid_t)-1, STAFF));
	expect_errno(EPERM, unlink("sticky/h"));
	expect_errno(EPERM, rename("sticky/h", "sticky/g"));
	expect_errno(EPERM, rename("sticky/f", "sticky/h"));
	expect_ok(truncate("sticky/f", 2));
	expect_ok(utimensat(AT_FDCWD, "sticky/f", NULL, 0));
	posix_as(ALICE, STAFF, STAFF);
	char hers[] = "sticky/f", other[] = "sticky/h";
	expect_ok(chmod(hers, 0600));
	expect_ok(unlink(other));
	expect_equal(posix_mode(hers), 0600);
	expect_errno(ENOENT, lstat(other, &(struct stat){0}));
}

/* The other node's kernel does not know of the chown yet and allows the calls. tallyfs must still
 * refuse them at once. */
static void assert_former_owner_is_refused_immediately(struct cluster *c)
{
	posix_as_root();
	const int one = (int)expect_ok(open(c->nodes[N1].mount, O_PATH | O_CLOEXEC)),
		  other = (int)expect_ok(open(c->nodes[N2].mount, O_PATH | O_CLOEXEC));

	for (int i = 0; i < 20; i++) {
		const char *name = path("given%d", i), *in_sticky = path("sticky/given%d", i);
		posix_failure_context("%s", name);
		posix_as_root();
		expect_ok(mknodat(one, name, S_IFREG | 0644, 0));
		expect_ok(mknodat(one, in_sticky, S_IFREG | 0644, 0));
		expect_ok(fchownat(one, name, BOB, STAFF, 0));
		expect_ok(fchownat(one, in_sticky, BOB, STAFF, 0));
		posix_as(BOB, STAFF, STAFF);
		expect_ok(fchmodat(other, name, 0600, 0));
		expect_ok(fchmodat(other, in_sticky, 0600, 0));
		posix_as_root();
		expect_ok(fchownat(one, in_sticky, ALICE, STAFF, 0));
		expect_ok(fchownat(one, name, ALICE, STAFF, 0));
		posix_as(BOB, STAFF, STAFF);
		expect_errno(EPERM, fchmodat(other, name, 0777, 0));
		expect_errno(EPERM, unlinkat(other, in_sticky, 0));
	}
	posix_as_root();
	expect_ok(close(one));
	expect_ok(close(other));
}

/* N1 gives two files to Bob, whom N2 has just refused. The kernel refuses by its cached attributes,
 * without a request. A notification corrects them soon. */
static void assert_new_owner_is_admitted(struct cluster *c, bool serial)
{
	char mine[] = "mine", sticky[] = "sticky/new";

	enter_as_root(c, N1);
	posix_create_file(mine, "text", 4);
	posix_create_file(sticky, "text", 4);
	settle_if(c, serial);
	enter_as_root(c, N2);
	posix_as(BOB, STAFF, STAFF);
	expect_errno(EPERM, chmod(mine, 0600));
	expect_errno(EPERM, unlink(sticky));
	enter_as_root(c, N1);
	expect_ok(chown(mine, BOB, STAFF));
	expect_ok(chown(sticky, BOB, STAFF));
	settle(c);
	enter_as_root(c, N2);
	posix_as(BOB, STAFF, STAFF);
	expect_ok(chmod(mine, 0600));
	expect_ok(unlink(sticky));
	expect_errno(ENOENT, lstat(sticky, &(struct stat){0}));
	expect_equal(posix_mode(mine), 0600);
}

static bool has_type(const char *name, mode_t type)
{
	struct stat st;
	return lstat(name, &st) == 0 && (st.st_mode & S_IFMT) == type;
}

/* N1 replaces a directory with each other type, and the reverse, after N2 has cached the name. The
 * kernel refuses by the cached file type, without a request. A notification corrects it soon. */
static void assert_new_file_type_is_seen(struct cluster *c, bool serial)
{
	char name[] = "turns";

	for (enum posix_type from = 0; from < POSIX_TYPES; from++) {
		for (enum posix_type to = 0; to < POSIX_TYPES; to++) {
			if (from != DIRECTORY && to != DIRECTORY)
				continue;
			posix_failure_context("%s that turns into %s", posix_type_name(from),
					      posix_type_name(to));
			enter_as_root(c, N1);
			posix_make(from, name);
			settle_if(c, serial || from == REGULAR);
			enter_as_root(c, N2);
			expect_true(has_type(name, posix_type_mode(from)));
			enter_as_root(c, N1);
			posix_remove(from, name);
			posix_make(to, name);
			settle(c);
			enter_as_root(c, N2);
			if (to == DIRECTORY)
				expect_equal(try_open(name, O_RDONLY | O_DIRECTORY), 0);
			expect_ok(to == DIRECTORY ? rmdir(name) : unlink(name));
			expect_errno(ENOENT, lstat(name, &(struct stat){0}));
			settle_if(c, serial);
		}
	}
}

/* Another directory has taken the name. The kernel sends a request for the old directory, and must
 * then find the new one by itself. */
static void assert_replaced_directory_accepts_new_names(int there)
{
	for (int i = 0; i < REPLACE_ROUNDS; i++) {
		posix_failure_context("round %d", i);
		expect_ok(mkdir("is", 0755));
		expect_ok(mkdir("comes", 0755));
		expect_true(has_type("is", S_IFDIR));
		expect_true(has_type("comes", S_IFDIR));
		expect_ok(renameat(there, "comes", there, "is"));
		if (i % 3 == 0)
			expect_ok(mkdir("is/new", 0755));
		else if (i % 3 == 1)
			expect_ok(symlink("nowhere", "is/new"));
		else
			expect_ok(mkfifo("is/new", 0600));
		expect_ok(i % 3 ? unlink("is/new") : rmdir("is/new"));
		expect_ok(rmdir("is"));
	}
}

/* The kernel opens a FIFO without a request, and such an open would wait for the other end. */
static void assert_file_that_replaced_a_fifo_is_read(int there)
{
	for (int i = 0; i < REPLACE_ROUNDS; i++) {
		posix_failure_context("round %d", i);
		posix_make(FIFO, "f");
		posix_create_file("g", "text", 4);
		expect_true(has_type("f", S_IFIFO));
		expect_ok(renameat(there, "g", there, "f"));
		int fd = (int)expect_ok(open("f", O_RDONLY | O_NONBLOCK));
		char text[8];
		expect_equal(read(fd, text, sizeof(text)), 4);
		expect_ok(close(fd));
		expect_ok(unlink("f"));
	}
}

/* Here the kernel checks no permissions, so it sends no requests for the directories of a path. The
 * changes are made on the leader, which learns of them first. */
static void remotely_replaced_name_leads_to_the_new_file_immediately(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	int leader = cluster_leader(c);
	posix_start();
	enter_as_root(c, leader);
	int there = (int)expect_ok(open(".", O_PATH | O_CLOEXEC));
	enter_as_root(c, 1 - leader);
	assert_replaced_directory_accepts_new_names(there);
	assert_file_that_replaced_a_fifo_is_read(there);
	expect_ok(close(there));
	posix_finish();
}

struct attempt {
	const char *name;
	int flags;
	int result;
};

static bool open_gives_result(void *ctx)
{
	const struct attempt *a = ctx;
	return try_open(a->name, a->flags) == a->result;
}

/* Opens the file and expects `result`. With EVENTUALLY, it repeats the call until then. The next
 * tests don't settle, because their calls must race with the notifications. */
static void assert_open_result(const char *name, enum deadline deadline, int flags, int result)
{
	struct attempt a = {name, flags, result};

	if (deadline == EVENTUALLY)
		wait_until(open_gives_result, &a, SOON_MS);
	expect_equal(try_open(name, flags), result);
}

/* Each round uses a new path. A file's new mode applies at once, and a directory's soon. */
static void assert_chmod_of_any_component_is_enforced(struct cluster *c)
{
	int leader = cluster_leader(c), other = (leader + 1) % c->count;

	enter_as_root(c, leader);
	const int there = (int)expect_ok(open(".", O_PATH | O_CLOEXEC));
	for (int i = 0; i < CHMOD_ROUNDS; i++) {
		expect_ok(mkdir(path("way%d", i), 0755));
		expect_ok(mkdir(path("way%d/on", i), 0755));
		posix_create_file(path("way%d/on/f", i), "text", 4);
	}
	enter_as_root(c, other);
	for (int i = 0; i < CHMOD_ROUNDS; i++) {
		const char *f = path("way%d/on/f", i), *closed = path(i % 3 == 0   ? "way%d"
								      : i % 3 == 1 ? "way%d/on"
										   : "way%d/on/f",
								      i);
		posix_failure_context("%s", closed);
		posix_as(BOB, STAFF, STAFF);
		expect_equal(try_open(f, O_RDONLY), 0);
		posix_as_root();
		/* Make the kernel look up the file's name again, which adds a request to the path
		 * walk. */
		if (i % 2)
			expect_ok(fchmodat(there, f, 0744, 0));
		expect_ok(fchmodat(there, closed, 0700, 0));
		posix_as(BOB, STAFF, STAFF);
		assert_open_result(f, i % 3 < 2 ? EVENTUALLY : IMMEDIATELY, O_RDONLY, -EACCES);
		if (i % 3 < 2)
			expect_errno(EACCES, lstat(f, &(struct stat){0}));
		posix_as_root();
		expect_ok(fchmodat(there, closed, 0755, 0));
		posix_as(BOB, STAFF, STAFF);
		assert_open_result(f, i % 3 < 2 ? EVENTUALLY : IMMEDIATELY, O_RDONLY, 0);
		expect_ok(lstat(f, &(struct stat){0}));
	}
	posix_as_root();
	expect_ok(close(there));
}

/* Alice owns the directory and opens its file all the time. The answers to her must not decide the
 * access of Bob, who is in the directory's group. */
static void assert_access_is_not_shared_between_users(struct cluster *c)
{
	int leader = cluster_leader(c), other = (leader + 1) % c->count;
	_Atomic int *now =
		mmap(NULL, sizeof(*now), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t busy;

	expect_true(now != MAP_FAILED);
	enter_as_root(c, leader);
	for (int i = 0; i < ALICES_DIRECTORIES; i++) {
		expect_ok(mkdir(path("hers%d", i), 0750));
		posix_create_file(path("hers%d/f", i), "text", 4);
		expect_ok(chown(path("hers%d", i), ALICE, STAFF + 1));
	}
	const int there = (int)expect_ok(open(".", O_PATH | O_CLOEXEC));
	enter_as_root(c, other);
	if ((busy = fork()) == 0) {
		posix_as(ALICE, STAFF, STAFF);
		for (;;)
			try_open(path("hers%d/f", *now), O_RDONLY);
	}
	for (int i = 0; i < ALICES_DIRECTORIES; i++) {
		const char *hers = path("hers%d", i), *f = path("hers%d/f", i);
		posix_failure_context("%s", hers);
		*now = i;
		posix_as(BOB, STAFF, STAFF + 1);
		expect_equal(try_open(f, O_RDONLY), 0);
		posix_as_root();
		expect_ok(fchmodat(there, hers, 0700, 0));
		posix_as(BOB, STAFF, STAFF + 1);
		assert_open_result(f, EVENTUALLY, O_RDONLY, -EACCES);
		posix_as_root();
		expect_ok(fchmodat(there, hers, 0750, 0));
		posix_as(BOB, STAFF, STAFF + 1);
		assert_open_result(f, EVENTUALLY, O_RDONLY, 0);
	}
	posix_as_root();
	expect_ok(kill(busy, SIGKILL));
	expect_equal(waitpid(busy, NULL, 0), busy);
	expect_ok(close(there));
	munmap(now, sizeof(*now));
}

/* The kernel discards attributes that it requested before a write to the same file. Under constant
 * writes it would keep the old attributes. So a lookup by name must return another node id. */
static void assert_chmod_of_a_busy_file_is_enforced(struct cluster *c)
{
	int leader = cluster_leader(c), other = (leader + 1) % c->count;
	pid_t busy;

	enter_as_root(c, leader);
	posix_create_file("busy", "text", 4);
	const int there = (int)expect_ok(open(".", O_PATH | O_CLOEXEC));
	enter_as_root(c, other);
	if ((busy = fork()) == 0) {
		int fd = open("busy", O_WRONLY | O_APPEND | O_CLOEXEC);
		for (unsigned i = 0; pwrite(fd, "line\n", 5, i % 4096) == 5; i++)
			;
		_exit(1);
	}
	for (int i = 0; i < 40; i++) {
		posix_failure_context("round %d", i);
		posix_as_root();
		expect_ok(fchmodat(there, "busy", 0600, 0));
		posix_as(BOB, STAFF, STAFF);
		expect_equal(try_open("busy", O_RDONLY), -EACCES);
		posix_as_root();
		expect_ok(fchmodat(there, "busy", 0644, 0));
	}
	expect_ok(kill(busy, SIGKILL));
	expect_equal(waitpid(busy, NULL, 0), busy);
	expect_ok(close(there));
}

static void assert_xattrs_replicate(struct cluster *c, bool serial)
{
	char value[16];

	enter_as_root(c, N1);
	posix_create_file("x", "text", 4);
	for (int i = 0; i < 6; i++) {
		enter_as_root(c, i % c->count);
		expect_ok(setxattr("x", "user.a", formatted("%d", i), 1, 0));
		if (serial)
			assert_same_stat_on_all_nodes(c, i % c->count, "x", serial);
		enter_as_root(c, (i + 1) % c->count);
		expect_equal(getxattr("x", "user.a", value, sizeof(value)), 1);
		expect_equal(value[0], '0' + i);
	}
}

static void assert_open_file_survives_remote_unlink(struct cluster *c, bool serial)
{
	char text[16] = "";

	enter_as_root(c, N1);
	posix_create_file("open", "Hello", 5);
	settle_if(c, serial);
	enter_as_root(c, N2);
	int fd = (int)expect_ok(open("open", O_RDWR | O_CLOEXEC));
	expect_equal(pread(fd, text, sizeof(text), 0), 5);
	enter_as_root(c, N1);
	expect_ok(unlink("open"));
	settle_if(c, serial);
	enter_as_root(c, N2);
	expect_errno(ENOENT, open("open", O_RDONLY));
	expect_equal(pread(fd, text, sizeof(text), 0), 5);
	expect_true(memcmp(text, "Hello", 5) == 0);
	cluster_settle(c);
	struct stat st;
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_nlink, 0);
	expect_equal(pwrite(fd, "J", 1, 0), 1);
	expect_equal(pread(fd, text, sizeof(text), 0), 5);
	expect_true(memcmp(text, "Jello", 5) == 0);
	expect_ok(close(fd));
	expect_errno(ENOENT, open("open", O_RDONLY));
}

/* Runs the scenarios above on three nodes. Those that allow no delay run only on linearizable
 * mounts. */
static void assert_changes_apply_on_other_nodes(enum mount_consistency consistency)
{
	const bool serial = consistency == SERIAL;
	struct cluster *c =
		cluster_up(3, serial ? "consistency=serial,allow_other,default_permissions"
				     : "allow_other,default_permissions");

	posix_start();
	assert_every_file_type_replicates(c, serial);
	assert_remote_chmod_is_enforced(c, serial);
	assert_former_owner_is_refused(c, serial);
	if (!serial) {
		assert_former_owner_is_refused_immediately(c);
		assert_chmod_of_any_component_is_enforced(c);
		assert_access_is_not_shared_between_users(c);
		assert_chmod_of_a_busy_file_is_enforced(c);
	}
	assert_new_owner_is_admitted(c, serial);
	assert_new_file_type_is_seen(c, serial);
	assert_xattrs_replicate(c, serial);
	assert_open_file_survives_remote_unlink(c, serial);
	posix_finish();
}

static void attributes_and_permissions_apply_across_linearizable_nodes(void **state)
{
	(void)state;
	assert_changes_apply_on_other_nodes(LINEARIZABLE);
}

static void attributes_and_permissions_apply_across_serial_nodes(void **state)
{
	(void)state;
	assert_changes_apply_on_other_nodes(SERIAL);
}

/* Creates a directory with a file in it, and then mounts again read-only. */
static void nothing_changes_on_a_read_only_mount(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other,default_permissions");

	posix_start();
	enter_as_root(c, N1);
	expect_ok(mkdir("d", 0777));
	posix_create_file("d/f", "text", 4);
	expect_ok(chmod("d/f", 0666));
	expect_ok(chdir("/"));
	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "ro");
	node_start(c, N1);
	enter_as_root(c, N1);
	expect_errno(EROFS, chmod("d/f", 0600));
	expect_errno(EROFS, chown("d/f", 1, 2));
	expect_errno(EROFS, truncate("d/f", 0));
	expect_errno(EROFS, open("d/f", O_WRONLY));
	expect_errno(EROFS, open("d/f", O_RDWR));
	expect_errno(EROFS, open("d/f", O_RDONLY | O_TRUNC));
	expect_errno(EROFS, open("d/g", O_WRONLY | O_CREAT, 0644));
	expect_errno(EROFS, mkdir("d/g", 0755));
	expect_errno(EROFS, mkfifo("d/g", 0644));
	expect_errno(EROFS, mknod("d/g", S_IFCHR | 0644, 1));
	expect_errno(EROFS, symlink("x", "d/g"));
	expect_errno(EROFS, link("d/f", "d/g"));
	expect_errno(EROFS, unlink("d/f"));
	expect_errno(EROFS, rmdir("d"));
	expect_errno(EROFS, rename("d/f", "d/g"));
	expect_errno(EROFS, utimensat(AT_FDCWD, "d/f", NULL, 0));
	expect_errno(EROFS, setxattr("d/f", "user.a", "b", 1, 0));
	expect_errno(EROFS, removexattr("d/f", "user.a"));
	expect_errno(EEXIST, mkdir("d", 0755));
	expect_equal(access("d/f", W_OK), -1);
	expect_equal(errno, EROFS);
	expect_true(posix_file_is("d/f", "text", 4));
	expect_ok(close((int)expect_ok(open("d/f", O_RDONLY | O_CREAT, 0644))));
	posix_finish();
}

/* max_file= allows the size, and the hole takes no space. */
static void a_file_may_be_larger_than_2_gib(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other,default_permissions,max_file=4G");
	const off_t far = (INT64_C(2) << 30) + 1;
	char byte = 0;

	posix_start();
	enter_as_root(c, N1);
	int fd = (int)expect_ok(open("f", O_CREAT | O_WRONLY | O_CLOEXEC, 0755));
	expect_equal(pwrite(fd, "a", 1, far), 1);
	expect_ok(close(fd));
	expect_equal(posix_stat("f").st_size, far + 1);
	fd = (int)expect_ok(open("f", O_RDONLY | O_CLOEXEC));
	expect_equal(pread(fd, &byte, 1, far), 1);
	expect_equal(byte, 'a');
	expect_equal(pread(fd, &byte, 1, far - 1), 1);
	expect_equal(byte, 0);
	expect_ok(close(fd));
	expect_ok(unlink("f"));
	posix_finish();
}

#define TEST(body) cmocka_unit_test_teardown(body, posix_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(attributes_and_permissions_apply_across_linearizable_nodes),
		TEST(attributes_and_permissions_apply_across_serial_nodes),
		TEST(remotely_replaced_name_leads_to_the_new_file_immediately),
		TEST(nothing_changes_on_a_read_only_mount),
		TEST(a_file_may_be_larger_than_2_gib),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
