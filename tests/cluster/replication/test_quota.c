/* Tests that no change takes more space than it was admitted for. It works through the mount, with
 * real quotas and disks.
 *
 * quota= limits the size of the store, with its history. An ordinary user's share is about half of
 * the space that the others leave, and root has a reserve.
 *
 * In scripts, $d1 is the data directory of node n1. assert_script_prints requires success and
 * exactly the given output. */
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ROOT 0
#define UNLIMITED_DISK 0

enum { N1 }; /* The index of the first node. */

#define USER 1000
#define MIB (1u << 20)
#define QUOTA (8 * MIB)

static char bytes[2 * MIB];

/* Starts one node. Its mount becomes the working directory, and is writable for all users. */
static struct cluster *start_node(const char *options, int megabytes)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, formatted("allow_other,%s", options));
	if (megabytes > 0)
		disk_mount(c->nodes[N1].data, megabytes);
	cluster_start(c);
	assert_int_equal(chdir(c->nodes[N1].mount), 0);
	assert_int_equal(chmod(".", 0777), 0);
	return c;
}

static int teardown(void **state)
{
	setfsuid(ROOT);
	return chdir("/") | cluster_teardown(state);
}

static void assert_shell_succeeds(struct cluster *c, const char *script)
{
	struct run_result r;
	run_shell(&r, "ctl() { %s --endpoints %s \"$@\"; }; cd %s && %s", tallyctl_binary(),
		  c->nodes[N1].data, c->dir, script);
	if (r.status != 0)
		cluster_fail("%s: %s", script, r.err);
	run_result_free(&r);
}

/* Each save has new noise, because the history of similar saves takes little space. It saves as a
 * shell does, which learns only of the errors from open(2) and write(2). */
static int put_as(uid_t uid, const char *name, size_t size)
{
	static uint64_t saves;
	noise_fill(bytes, size, saves++);
	setfsuid(uid);
	const int fd = open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	int error = fd < 0 ? -errno : 0;
	for (size_t at = 0; !error && at < size;) {
		const ssize_t put = write(fd, bytes + at, size - at);
		error = put < 0 ? -errno : 0;
		at += (size_t)put;
	}
	const int late = fd >= 0 && close(fd) < 0 && !error ? errno : 0;
	setfsuid(ROOT);
	if (late)
		cluster_fail("only the close of %s has failed: %s", name, strerror(late));
	return error;
}

/* Writes the file `times` times as the user. Returns the first error, or 0. */
static int rewrite_as(uid_t uid, const char *name, size_t size, int times)
{
	int error = 0;
	while (!error && times-- > 0)
		error = put_as(uid, name, size);
	return error;
}

static void assert_within_quota(struct cluster *c)
{
	assert_in_range(node_status_number(c, N1, "used_bytes"), 1, QUOTA + QUOTA / 4);
}

static bool is_renamed(void *ctx)
{
	(void)ctx;
	return rename("zones", "moved") == 0;
}

/* Starts a node with zones/1 to zones/4, of 1,000 files each. They are published on a tmpfs,
 * because a small btrfs can briefly report almost no free space during such a burst. */
static struct cluster *start_with_16_mb_of_zones_on_40_mib(void)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, "allow_other,timeout=5s");

	assert_int_equal(mount("tmpfs", c->nodes[N1].data, "tmpfs", 0, "size=40m,mode=700"), 0);
	cluster_start(c);
	assert_script_prints(c, "publish_four_trees", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "cp -a $d1 saved; umount -l $d1", "");
	disk_mount(c->nodes[N1].data, /*megabytes=*/40);
	assert_script_prints(c, "copy_saved_data_to_disk", "");
	cluster_start(c);
	assert_int_equal(chdir(c->nodes[N1].mount), 0);
	return c;
}

/* A rename stores each small file of the tree again. Half of the tree fits. So the rename must
 * succeed once two of the four zones are deleted. */
static void a_rename_that_the_disk_cannot_take_is_refused(void **state)
{
	(void)state;
	struct cluster *c = start_with_16_mb_of_zones_on_40_mib();
	assert_int_equal(rename("zones", "moved"), -1);
	assert_int_equal(errno, ENOSPC);
	assert_int_equal(file_write("other", "goes on"), 0);
	assert_shell_succeeds(c, "ctl del zones/1 --recursive && ctl del zones/2 --recursive");
	assert_true(wait_until(is_renamed, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(access("moved/4/aa", F_OK), 0);
}

/* Each unlink stores the other names again: 40 MB in all. */
static void root_removes_hard_links_whose_history_exceeds_the_disk(void **state)
{
	(void)state;
	/* btrfs takes some 12 MiB for metadata, and the log's share grows with the disk's size. */
	start_node("timeout=10s", disk_is("btrfs") ? 48 : 32);
	assert_int_equal(put_as(USER, "f", /*size=*/1), 0);
	for (int i = 0; i < 100; i++)
		assert_int_equal(link("f", formatted("%d", i)), 0);
	assert_int_equal(put_as(USER, "f", /*size=*/4000), 0);
	for (int i = 0; i < 100; i++)
		if (unlink(formatted("%d", i)) != 0)
			cluster_fail("unlink of name %d: %s", i, strerror(errno));
}

/* A user may take almost half of the quota, which is 15 or 16 xattrs of 60,000 bytes. */
static void xattrs_count_towards_the_users_share(void **state)
{
	(void)state;
	start_node("quota=2M", UNLIMITED_DISK);
	int files = 0;
	setfsuid(USER);
	for (; files < 40; files++)
		if (mknod(formatted("%d", files), S_IFREG | 0644, 0) ||
		    setxattr(formatted("%d", files), "user.a", bytes, 60000, 0))
			break;
	assert_int_equal(errno, ENOSPC);
	assert_in_range(files, 15, 16);
}

/* Each touch stores all 51 names of the file again, which adds about 200 KB of history. The user
 * must be refused before that pushes root's previous version of app out. Another user can still
 * write. */
static void user_gets_enospc_before_roots_history_is_compacted(void **state)
{
	(void)state;
	struct cluster *c = start_node("quota=8M", UNLIMITED_DISK);
	int touches = 0;
	assert_int_equal(file_write("app", "good"), 0);
	assert_int_equal(file_write("app", "bad"), 0);
	assert_int_equal(put_as(USER, "f", /*size=*/1), 0);
	setfsuid(USER);
	for (int i = 0; i < 50; i++)
		assert_int_equal(link("f", formatted("%d", i)), 0);
	assert_int_equal(put_as(USER, "f", /*size=*/4000), 0);
	setfsuid(USER);
	while (touches < 100 && utimensat(AT_FDCWD, "f", NULL, 0) == 0)
		touches++;
	assert_int_equal(errno, ENOSPC);
	assert_in_range(touches, 8, 16);
	assert_int_equal(put_as(USER, "f", /*size=*/4000), -ENOSPC);
	assert_int_equal(put_as(USER + 1, "other", /*size=*/4000), 0);
	assert_int_equal(node_status_number(c, N1, "compact_revision"), 0);
	assert_true(file_is("app@-1", "good"));
}

/* The 100 versions add up to 30 MB. Nobody else has history, so compaction may delete them. */
static void sole_user_can_rewrite_a_file_without_exceeding_the_quota(void **state)
{
	(void)state;
	struct cluster *c = start_node("quota=8M", UNLIMITED_DISK);
	for (int i = 0; i < 100; i++) {
		assert_int_equal(put_as(USER, "f", /*size=*/300000), 0);
		assert_within_quota(c);
	}
}

/* An unconfirmed publish blocks compaction, because its rollback needs the history. So first the
 * user and then root run out of space, until it is confirmed. */
static void history_that_an_unconfirmed_publish_keeps_has_a_limit(void **state)
{
	(void)state;
	struct cluster *c = start_node("quota=8M", UNLIMITED_DISK);
	assert_shell_succeeds(c,
			      "mkdir t && echo new > t/f && ctl publish t --to tree --confirm 10m");
	uint64_t published = node_status_number(c, N1, "revision");
	assert_int_equal(rewrite_as(USER, "f", /*size=*/100000, 200), -ENOSPC);
	assert_int_equal(file_write("root", "has a reserve"), 0);
	assert_int_equal(rewrite_as(ROOT, "root", /*size=*/100000, 200), -ENOSPC);
	assert_within_quota(c);
	assert_shell_succeeds(c, formatted("ctl confirm %llu", (unsigned long long)published));
	assert_int_equal(rewrite_as(ROOT, "root", /*size=*/100000, 20), 0);
}

/* A user may take almost half of the quota, so the fourth file of 1 MiB is refused. */
static void deleted_files_that_are_open_count_towards_the_share(void **state)
{
	(void)state;
	start_node("quota=8M", UNLIMITED_DISK);
	int kept[16], count = 0;
	char byte;
	setfsuid(USER);
	for (; count < 16; count++) {
		assert_true((kept[count] = open("f", O_RDWR | O_CREAT | O_CLOEXEC, 0644)) >= 0);
		if (write(kept[count], bytes, MIB) != MIB || fsync(kept[count]) != 0)
			break;
		assert_int_equal(unlink("f"), 0);
	}
	assert_int_equal(errno, ENOSPC);
	assert_int_equal(count, 3);
	close(kept[count]);
	assert_int_equal(put_as(USER + 1, "other", MIB), 0);
	while (count-- > 0) {
		assert_int_equal(pread(kept[count], &byte, 1, MIB / 2), 1);
		close(kept[count]);
	}
}

static uint64_t free_bytes(void)
{
	struct statvfs st;
	assert_int_equal(statvfs(".", &st), 0);
	return st.f_bfree * st.f_frsize;
}

/* Root's deleted file of 2 MiB stays in the store while root has it open. The user has opened it
 * too, but closed it, and must still be able to write 2.25 MiB. */
static void a_user_does_not_pay_for_what_only_root_keeps_open(void **state)
{
	(void)state;
	start_node("quota=8M", UNLIMITED_DISK);
	assert_int_equal(put_as(ROOT, "lib", 2 * MIB), 0);
	int kept = open("lib", O_RDONLY | O_CLOEXEC);
	setfsuid(USER);
	assert_int_equal(try_open("lib", O_RDONLY), 0);
	setfsuid(ROOT);
	assert_int_equal(unlink("lib"), 0);
	assert_in_range(free_bytes(), 5 * MIB, 6 * MIB);
	assert_int_equal(put_as(USER, "a", MIB), 0);
	assert_int_equal(put_as(USER, "b", MIB), 0);
	assert_int_equal(put_as(USER, "c", MIB / 4), 0);
	close(kept);
}

static bool is_stale(void *ctx)
{
	char byte;
	posix_fadvise(*(int *)ctx, 0, 0, POSIX_FADV_DONTNEED);
	return pread(*(int *)ctx, &byte, 1, 0) < 0 && errno == ESTALE;
}

/* A user keeps each of twelve versions of root's file open, which would exceed the quota. Root's
 * writes must succeed, so the oldest descriptor goes stale. */
static void a_reader_cannot_fill_the_store_with_old_versions_of_root(void **state)
{
	(void)state;
	start_node("quota=8M", UNLIMITED_DISK);
	int kept[12];
	for (int i = 0; i < 12; i++) {
		assert_int_equal(put_as(ROOT, "new", MIB), 0);
		assert_int_equal(rename("new", "f"), 0);
		setfsuid(USER);
		assert_true((kept[i] = open("f", O_RDONLY | O_CLOEXEC)) >= 0);
		setfsuid(ROOT);
	}
	assert_true(wait_until(is_stale, &kept[0], CLUSTER_WAIT_MS));
	assert_false(is_stale(&kept[11]));
	for (int i = 0; i < 12; i++)
		close(kept[i]);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_rename_that_the_disk_cannot_take_is_refused),
		TEST(root_removes_hard_links_whose_history_exceeds_the_disk),
		TEST(xattrs_count_towards_the_users_share),
		TEST(user_gets_enospc_before_roots_history_is_compacted),
		TEST(sole_user_can_rewrite_a_file_without_exceeding_the_quota),
		TEST(history_that_an_unconfirmed_publish_keeps_has_a_limit),
		TEST(deleted_files_that_are_open_count_towards_the_share),
		TEST(a_user_does_not_pay_for_what_only_root_keeps_open),
		TEST(a_reader_cannot_fill_the_store_with_old_versions_of_root),
	};
	script_use("tests/cluster/replication/quota.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
