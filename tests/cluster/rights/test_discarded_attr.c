/* Tests that rights end although the kernel never takes the new permissions, and that the daemon's
 * own check admits those whom the kernel would admit.
 *
 * Root acts on the first machine, "there", and a user on the second, "here".
 *
 * A preloaded library makes the kernel discard all new attributes, so each inode keeps its first
 * mode and owner. All tests share the files of prepare(). posix_as() switches to a user with a
 * primary and a supplementary group, and the expect_ macros record a failure and continue
 * (posix.h). */
#include "base/clock.h"
#include "fs/cache/permission.h"
#include "tests/lib/files.h"
#include "tests/lib/notifications.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#define STAFF 61000
#define ALICE 61001
#define BOB 61002
#define CAROL 61003

static struct cluster *cluster;
static int file, dir, public_dir, program;

static const char *there(const char *name)
{
	return path("%s/%s", cluster->nodes[0].mount, name);
}

static const char *here(const char *name)
{
	return path("%s/%s", cluster->nodes[1].mount, name);
}

static void set_there(const char *name, uid_t owner, gid_t group, mode_t mode)
{
	expect_ok(chown(there(name), owner, group));
	expect_ok(chmod(there(name), mode));
}

/* Changes the permissions of a file that is open here, and returns the descriptor. The file goes
 * from root with the mode `old` to Bob and STAFF with `mode`. The kernel must still have `old`. */
static int change_while_open(const char *name, mode_t old, mode_t mode)
{
	struct statx cached;

	set_there(name, 0, ALICE, old);
	int fd = (int)expect_ok(open(here(name), O_RDONLY | O_CLOEXEC));
	set_there(name, BOB, STAFF, mode);
	cluster_settle(cluster);
	expect_equal(posix_mode(here(name)), mode);
	expect_ok(statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_MODE, &cached));
	expect_equal(cached.stx_mode & 07777, old);
	return fd;
}

/* The tests are about the time after this period, in which the daemon checks every caller. */
static bool has_settled(void *changed_ns)
{
	return clock_mono_ns() - *(int64_t *)changed_ns > PERMISSION_SETTLE_NS;
}

/* Leaves "f" and "d" to Bob and the staff, while the kernel here takes them for public. */
static void prepare(void)
{
	expect_ok(chmod(cluster->dir, 0755));
	expect_ok(mkdir(there("d"), 0777));
	expect_ok(mkdir(there("public"), 0777));
	expect_equal(file_write(there("d/in"), "secret"), 0);
	expect_equal(file_write(there("f"), "secret"), 0);
	expect_equal(file_write(there("program"), "no program"), 0);
	expect_ok(setxattr(there("f"), "user.a", "1", 1, 0));
	file = change_while_open("f", 0666, 0660);
	dir = change_while_open("d", 0777, 0770);
	public_dir = change_while_open("public", 02777, 02777);
	program = change_while_open("program", 04755, 0755);
	int64_t changed_ns = clock_mono_ns();
	expect_true(wait_until(has_settled, &changed_ns, CLUSTER_WAIT_MS));
}

static void assert_no_writes(void)
{
	expect_errno(EACCES, open(here("f"), O_WRONLY));
	expect_errno(EACCES, truncate(here("f"), 0));
	expect_errno(EACCES, openat(dir, "new", O_WRONLY | O_CREAT, 0600));
	expect_errno(EACCES, mkdirat(dir, "sub", 0700));
	expect_errno(EACCES, renameat(dir, "in", dir, "out"));
}

static void assert_no_access(void)
{
	expect_errno(EACCES, open(here("f"), O_RDONLY));
	expect_errno(EACCES, getxattr(here("f"), "user.a", NULL, 0));
	expect_errno(EACCES, open(here("d"), O_RDONLY));
	expect_errno(EACCES, openat(dir, "in", O_RDONLY));
	assert_no_writes();
}

static void assert_reads(void)
{
	expect_true(file_is(here("f"), "secret"));
	expect_true(file_is(here("d/in"), "secret"));
	close((int)expect_ok(open(here("d"), O_RDONLY)));
}

static void assert_access(void)
{
	assert_reads();
	close((int)expect_ok(open(here("f"), O_WRONLY)));
	expect_ok(close((int)expect_ok(openat(dir, "mine", O_WRONLY | O_CREAT | O_EXCL, 02755))));
	expect_ok(renameat(dir, "mine", dir, "moved"));
	expect_ok(unlinkat(dir, "moved", 0));
}

/* Becomes `user`, with this one effective capability. */
static void as_user_with(uid_t user, int capability)
{
	struct __user_cap_header_struct head = {_LINUX_CAPABILITY_VERSION_3, 0};
	struct __user_cap_data_struct sets[2];

	posix_as(user, user, user);
	expect_ok(syscall(SYS_capget, &head, sets));
	sets[0].effective = 1u << capability;
	expect_ok(syscall(SYS_capset, &head, sets));
}

/* Gives Alice more groups than a command can list. `highest` comes last in /proc. */
static void as_alice_in_many_groups(gid_t highest)
{
	gid_t groups[2 * RIGHTS_GROUPS_MAX];

	posix_as_root();
	for (gid_t i = 0; i < 2 * RIGHTS_GROUPS_MAX; i++)
		groups[i] = highest - i;
	expect_ok(setgroups(2 * RIGHTS_GROUPS_MAX, groups));
	expect_ok(setegid(ALICE));
	expect_ok(seteuid(ALICE));
}

/* The files now belong to Bob and STAFF, but the kernel still caches them as public. */
static void only_the_new_owner_and_group_have_access(void)
{
	posix_as(BOB, BOB, BOB);
	assert_access();
	posix_as(ALICE, ALICE, STAFF);
	assert_access();
	posix_as(ALICE, ALICE, ALICE);
	assert_no_access();
}

/* The files belong to STAFF. The argument is the highest of Alice's groups. */
static void last_of_many_supplementary_groups_grants_access(void)
{
	as_alice_in_many_groups(STAFF);
	assert_access();
	as_alice_in_many_groups(STAFF - 1);
	assert_no_access();
}

static void capabilities_grant_the_same_access_as_on_a_local_disk(void)
{
	as_user_with(ALICE, CAP_DAC_OVERRIDE);
	assert_access();
	as_user_with(ALICE, CAP_DAC_READ_SEARCH);
	assert_reads();
	assert_no_writes();
	as_user_with(ALICE, CAP_NET_BIND_SERVICE);
	assert_no_access();
}

/* The files' owner and group both lie just beyond the ranges that the namespace has. */
static void assert_no_access_as_root_of_own_namespace(void)
{
	posix_as(ALICE, STAFF - 1, STAFF - 1);
	/* Some systems forbid this, and the thread sanitizer's own thread prevents it. */
	if (unshare(CLONE_NEWUSER) != 0) {
		note("Alice can't have a user namespace");
		return;
	}
	expect_ok(prctl(PR_SET_DUMPABLE, 1));
	expect_equal(file_write("/proc/self/setgroups", "deny"), 0);
	expect_equal(file_write("/proc/self/uid_map", formatted("%d %d 1", BOB, ALICE)), 0);
	expect_equal(file_write("/proc/self/gid_map", formatted("%d %d 1", STAFF, STAFF - 1)), 0);
	assert_no_access();
}

static void capabilities_in_a_user_namespace_grant_no_access(void)
{
	posix_in_child(assert_no_access_as_root_of_own_namespace);
}

/* An overlay reads its layers as its mounter, but /proc shows the capabilities of its reader. */
static void assert_overlay_of_carol_hides_private_file(void)
{
	const char *layers = formatted("lowerdir=%s:%s", here("public"), here("d"));
	const char *overlay = path("%s/overlay", cluster->dir);

	expect_ok(mkdir(overlay, 0755));
	expect_ok(unshare(CLONE_NEWNS));
	expect_ok(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
	as_user_with(CAROL, CAP_SYS_ADMIN);
	/* On Linux 5.10, an overlay opens only the files that its mounter owns. */
	expect_equal(file_write(here("public/notice"), "public"), 0);
	int mounted = mount("overlay", overlay, "overlay", MS_RDONLY, layers);
	if (mounted != 0 && errno == ENODEV) {
		note("this kernel has no overlays");
		return;
	}
	expect_ok(mounted);
	as_user_with(ALICE, CAP_DAC_OVERRIDE);
	expect_true(file_is(path("%s/notice", overlay), "public"));
	/* The daemon can't know Carol's groups, so it gives the refusal for an undecided check. */
	expect_errno(ESTALE, open(path("%s/in", overlay), O_RDONLY));
}

static void overlay_does_not_borrow_the_capabilities_of_its_reader(void)
{
	posix_in_child(assert_overlay_of_carol_hides_private_file);
}

/* The set-group-ID directory now belongs to STAFF, while the kernel still has Alice's own group. So
 * the daemon must clear the bit. */
static void a_new_file_is_not_setgid_to_a_foreign_group(void)
{
	posix_as(ALICE, ALICE, ALICE);
	expect_ok(mknodat(public_dir, "node", S_IFREG | 02755, 0));
	expect_equal(posix_mode(here("public/node")), 0755);
}

/* The kernel's inode of the open file is still set-user-ID root, so its exec must be refused. The
 * path leads to a new inode. The file is no valid program, so ENOEXEC shows that the kernel has
 * opened it. */
static void a_program_does_not_run_with_its_old_setuid(void)
{
	posix_as(ALICE, ALICE, ALICE);
	expect_errno(ESTALE, execl(path("/proc/self/fd/%d", program), "program", (char *)NULL));
	expect_errno(ENOEXEC, execl(here("program"), "program", (char *)NULL));
}

static void run_prepared(void **state)
{
	const struct posix_rule *rule = *state;
	bool first = !cluster;

	if (first)
		cluster = cluster_up_with_discarded_attr(2, "allow_other,timeout=30s");
	posix_start();
	if (first)
		prepare();
	rule->check();
	posix_finish();
}

#define TEST(body)                                                                                 \
	{                                                                                          \
		.name = #body, .test_func = run_prepared, .teardown_func = posix_leave,            \
		.initial_state = &(struct posix_rule)POSIX_RULE(body)                              \
	}

static int teardown(void **state)
{
	if (cluster) {
		close(file);
		close(dir);
		close(public_dir);
		close(program);
	}
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_new_owner_and_group_have_access),
		TEST(last_of_many_supplementary_groups_grants_access),
		TEST(capabilities_grant_the_same_access_as_on_a_local_disk),
		TEST(capabilities_in_a_user_namespace_grant_no_access),
		TEST(overlay_does_not_borrow_the_capabilities_of_its_reader),
		TEST(a_new_file_is_not_setgid_to_a_foreign_group),
		TEST(a_program_does_not_run_with_its_old_setuid),
	};

	return cmocka_run_group_tests(tests, NULL, teardown);
}
