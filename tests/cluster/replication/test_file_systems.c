/* Tests what depends on the file system of DATA: starting on a full disk, and copy-on-write. The
 * step `disks` of `.ci/run full` runs this program with each TEST_DISK_FS (tests/lib/disks.h).
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing.
 * - keep_mount= keeps the mount while its daemon restarts.
 * - disk_fill takes all free space with the file DATA/ballast. */
#include "ext/keep_mount/keeper.h"
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

enum { N1 }; /* The index of the first node. */

static struct cluster *start_on_disk_of_mib(int megabytes, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, options);
	disk_mount(c->nodes[N1].data, megabytes);
	cluster_start(c);
	assert_script_prints(c, "echo old >$m1/kept; cat $m1/kept", "old\n");
	return c;
}

/* The node is stopped and killed by turns, in the last two rounds together with its keeper. Each
 * time it must start on a full disk, and have the sockets for tallyctl and the keeper. */
static void a_full_member_starts_with_its_sockets(void **state)
{
	(void)state;
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/40, "degraded=serial,keep_mount=5m");
	for (int round = 0; round < 4; round++) {
		if (round % 2)
			node_kill(c, N1);
		else
			assert_int_equal(node_terminate(c, N1), 0);
		if (round >= 2)
			keeper_end(c->nodes[N1].data);
		disk_fill(c->nodes[N1].data);
		node_start(c, N1);
		assert_script_succeeds(c, "cat $m1/kept; ctl1 get kept; test -S $d1/keeper");
	}
}

static void a_full_mirror_starts(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");
	assert_script_prints(c, "echo old >$m1/kept", "");
	const int mirror = mirror_add(c, mirror_key_file(c, /*node=*/0, "web"), /*upstreams=*/"1",
				      DEFAULT_OPTIONS);
	disk_mount(c->nodes[mirror].data, /*megabytes=*/40);
	node_start(c, mirror);
	assert_script_prints(c, "cat $m2/kept", "old\n");
	assert_int_equal(node_terminate(c, mirror), 0);
	disk_fill(c->nodes[mirror].data);
	node_start(c, mirror);
	assert_script_prints(c, "cat $m2/kept; test -S $d2/ctl", "old\n");
}

/* On btrfs, which has no limit for inodes, this uses up the space for metadata. */
static void use_up_inodes(const char *data)
{
	char name[512];
	int fd = 0;

	if (!getenv("TEST_DISK_FS"))
		assert_int_equal(mount(NULL, data, NULL, MS_REMOUNT, "nr_inodes=100"), 0);
	for (int i = 0; fd >= 0; i++) {
		snprintf(name, sizeof(name), "%s/many/%0200d", data, i);
		if ((fd = open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) >= 0)
			close(fd);
	}
	assert_int_equal(errno, ENOSPC);
}

static bool socket_exists(void *data)
{
	return access(path("%s/ctl", (char *)data), F_OK) == 0;
}

/* ctl.reserve is the spare inode for the socket. Without it, the node must serve reads, and create
 * the socket once inodes are free. */
static void a_member_without_inodes_starts_and_gets_its_socket_later(void **state)
{
	(void)state;
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/40, "degraded=serial");
	char *data = c->nodes[N1].data;
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "rm -f $d1/ctl.reserve; mkdir $d1/many", "");
	if (disk_is("xfs") || disk_is("btrfs"))
		disk_fill(data);
	use_up_inodes(data);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "keep_mount=5m");
	node_start(c, N1);
	assert_script_prints(c, "cat $m1/kept; rm -rf $d1/ballast $d1/many", "old\n");
	assert_true(wait_until(socket_exists, data, CLUSTER_WAIT_MS));
	assert_script_succeeds(c, "ctl1 get kept");
}

static void on_btrfs_new_data_is_not_copy_on_write(void **state)
{
	(void)state;
	disk_require("btrfs");
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/200, DEFAULT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
}

/* Writes new files until the disk is full. Returns their number. */
static int fill_store(const char *mount, char prefix)
{
	static char data[1 << 20];

	for (int i = 0;; i++) {
		noise_fill(data, sizeof(data), (uint64_t)(prefix * 1000 + i));
		int rc = file_put(path("%s/%c%d", mount, prefix, i), O_TRUNC, data, sizeof(data));
		if (rc == -ENOSPC)
			return i;
		assert_int_equal(rc, 0);
	}
}

static bool saves_large_file(void *mount)
{
	static char data[4 << 20];

	return file_put(path("%s/large", (char *)mount), O_TRUNC, data, sizeof(data)) == 0;
}

/* Twice: fills the disk, deletes those files, and waits until a file of 4 MiB fits again. It also
 * deletes a tenth of the files b0, b1 and so on. btrfs frees only whole extents, so those files
 * keep up to a third of the disk in use for nothing, and a round may have too few of its own. */
static void assert_deleting_frees_a_full_store(struct cluster *c)
{
	for (int round = 0; round < 2; round++) {
		note("%d files fit", fill_store(c->nodes[N1].mount, (char)('c' + round)));
		assert_script_prints(c, formatted("rm -f $m1/[cd]* $m1/b*%d", 6 + round), "");
		assert_true(wait_until(saves_large_file, c->nodes[N1].mount, 2 * CLUSTER_WAIT_MS));
	}
}

/* Restarts the node on copy-on-write files, as an older version or cp(1) has left them. */
static void restart_with_copy_on_write(struct cluster *c)
{
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_succeeds(c, "make_data_copy_on_write");
	node_start(c, N1);
}

static void on_btrfs_old_data_is_converted_and_stays_writable(void **state)
{
	(void)state;
	disk_require("btrfs");
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/200, "timeout=15s");
	restart_with_copy_on_write(c);
	assert_script_prints(c, "eventually is_converted; cat $m1/kept", "old\n");
	fill_store(c->nodes[N1].mount, 'b');
	assert_script_prints(c, "rm -f $m1/b*[0-5]", "");
	assert_true(wait_until(saves_large_file, c->nodes[N1].mount, 2 * CLUSTER_WAIT_MS));
	assert_deleting_frees_a_full_store(c);
}

static void on_btrfs_old_data_is_converted_once_the_disk_has_space(void **state)
{
	(void)state;
	disk_require("btrfs");
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/200, "timeout=15s");
	assert_script_succeeds(c, "for i in $(seq 60); do head -c 1M /dev/urandom >$m1/b$i; done\n"
				  "cat $m1/b* | cksum >sum");
	restart_with_copy_on_write(c);
	assert_script_prints(c,
			     "echo new >$m1/kept\n"
			     "ctl1 doctor >said || :; grep -c 'is copy-on-write' said",
			     "1\n");
	disk_grow(c->nodes[N1].data, /*megabytes=*/500);
	assert_script_succeeds(c, "eventually is_converted");
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	assert_script_prints(c, "cat $m1/b* | cksum | cmp - sum; cat $m1/kept", "new\n");
}

static void on_btrfs_an_old_log_is_converted_after_a_start_on_a_full_disk(void **state)
{
	(void)state;
	disk_require("btrfs");
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/200, "timeout=15s");
	assert_int_equal(node_terminate(c, N1), 0);
	/* The spare bytes suffice for a start, but not for a segment. */
	assert_script_succeeds(c, "make_data_copy_on_write; fallocate -l 3M $d1/spare");
	disk_fill(c->nodes[N1].data);
	assert_script_succeeds(c, "rm $d1/spare; sync -f $d1");
	node_start(c, N1);
	assert_script_succeeds(c, "rm $d1/ballast; sync -f $d1\n"
				  "eventually ctl1 put kept new 2>said; eventually is_converted");
}

/* The free pages of LMDB stay in the snapshot, so each of them needs a new block. */
static void on_btrfs_a_store_stays_writable_next_to_its_snapshot(void **state)
{
	(void)state;
	disk_require("btrfs");
	/* btrfs frees only whole extents, so each round can cost some 10 MiB for good. */
	struct cluster *c = start_on_disk_of_mib(/*megabytes=*/240, "timeout=15s");
	assert_script_prints(c,
			     "for i in $(seq 90); do head -c 1M /dev/urandom >$m1/b$i; done\n"
			     "rm $m1/b*[0-5]; ctl1 compact now >/dev/null",
			     "");
	cluster_settle(c);
	assert_script_prints(c, "take_snapshot_that_doctor_reports", "");
	assert_deleting_frees_a_full_store(c);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_full_member_starts_with_its_sockets),
		STORY(a_full_mirror_starts),
		STORY(a_member_without_inodes_starts_and_gets_its_socket_later),
		STORY(on_btrfs_new_data_is_not_copy_on_write),
		STORY(on_btrfs_old_data_is_converted_and_stays_writable),
		STORY(on_btrfs_old_data_is_converted_once_the_disk_has_space),
		STORY(on_btrfs_an_old_log_is_converted_after_a_start_on_a_full_disk),
		STORY(on_btrfs_a_store_stays_writable_next_to_its_snapshot),
	};
	script_use("tests/cluster/replication/file_systems.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
