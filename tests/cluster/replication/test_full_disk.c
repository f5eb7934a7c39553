/* Tests nodes on small disks that fill up, by writes to the mounts or by other files on the disk.
 * No case may need a restart. disk_fill takes all free space with the file "ballast". In scripts,
 * $m1 is the mount of n1, $d1 its data directory, and ctl1 runs tallyctl on it. timeout= is how
 * long a call waits for the cluster, and keep_mount= keeps the mount while its daemon restarts.
 * With degraded=serial, a node that can't keep up reads its stale store instead of failing. */
#include "store/snapshot/send.h"
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define SHORT_RETRY_MS 500
#define LONG_RETRY_MS 5000
#define ALL_NODES (-1)

enum { N1, N2, N3 }; /* The indexes of the nodes. */

#define FILE_BYTES 100000
#define REFUSALS 40

static struct cluster *start_on_disks_of_mib(int megabytes, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, options);
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, megabytes);
	cluster_start(c);
	return c;
}

struct health_wait {
	struct cluster *c;
	int node; /* -1 for all nodes */
	const char *words;
};

static bool health_is(void *ctx)
{
	const struct health_wait *w = ctx;
	char health[320];
	for (int i = 0; i < w->c->count; i++) {
		if (w->node >= 0 && i != w->node)
			continue;
		if (!node_status_field(w->c, i, "health", health, sizeof(health)) ||
		    strncmp(health, w->words, strlen(w->words)) != 0)
			return false;
	}
	return true;
}

static void await_health(struct cluster *c, int node, const char *words)
{
	char health[320] = "";
	struct health_wait w = {c, node, words};
	if (wait_until(health_is, &w, CLUSTER_WAIT_MS))
		return;
	node_status_field(c, node < 0 ? 0 : node, "health", health, sizeof(health));
	cluster_fail("health is not '%s' but '%s'", words, health);
}

/* Forks a user who writes until REFUSALS writes were refused. It also rewrites files, which takes
 * space for their history. The exit status is 0 if the only error was ENOSPC. */
static pid_t start_user(const struct cluster *c, int node)
{
	const char *mount = c->nodes[node].mount;
	pid_t pid = fork();
	assert_true(pid >= 0);
	if (pid > 0)
		return pid;
	static char data[FILE_BYTES];
	int error = chdir(mount) || setgid(1000) || setuid((uid_t)(1000 + node)) ? errno : 0;
	for (int i = 0, refused = 0; error == 0 && refused < REFUSALS; i++) {
		noise_fill(data, sizeof(data), (uint64_t)i);
		int rc = file_put(path("users/%d.%d", node, i % 120), O_TRUNC, data, sizeof(data));
		refused += rc == -ENOSPC;
		error = rc == -ENOSPC ? 0 : -rc;
	}
	_exit(error);
}

static void fill_as_users(struct cluster *c)
{
	pid_t users[3];
	int running = 3, reads = 0;
	for (int i = 0; i < 3; i++)
		users[i] = start_user(c, i);
	while (running > 0) {
		int status;
		pid_t ended = waitpid(-1, &status, WNOHANG);
		for (int i = 0; i < 3; i++)
			if (ended == users[i]) {
				assert_int_equal(status, 0);
				running--;
			}
		const char *name = path("%s/kept", c->nodes[reads++ % 3].mount);
		if (!file_is(name, "for all to read"))
			cluster_fail("%s cannot be read while the disks fill up", name);
	}
	note("%d reads while the disks were filled", reads);
}

static void assert_no_daemon_has_exited(const struct cluster *c, const int pids[3])
{
	for (int i = 0; i < c->count; i++)
		assert_int_equal(kill(pids[i], 0), 0);
}

static void users_who_fill_the_disks_stop_neither_readers_nor_root(void **state)
{
	(void)state;
	struct cluster *c = start_on_disks_of_mib(/*megabytes=*/40, "allow_other");
	const char *m = c->nodes[N1].mount;
	const int pids[] = {c->nodes[N1].pid, c->nodes[N2].pid, c->nodes[N3].pid};
	assert_int_equal(file_write(path("%s/kept", m), "for all to read"), 0);
	assert_int_equal(mkdir(path("%s/users", m), 0755), 0);
	assert_int_equal(chmod(path("%s/users", m), 0777), 0);
	fill_as_users(c);
	for (int i = 0; i < 3; i++)
		assert_int_equal(
			file_write(path("%s/root%d", c->nodes[i].mount, i), "root has a reserve"),
			0);
	struct run_result r;
	run_shell(&r, "rm -r %s/users", m);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	await_health(c, ALL_NODES, "ok");
	assert_int_equal(file_write(path("%s/again", m), "there is room"), 0);
	cluster_settle(c);
	assert_no_daemon_has_exited(c, pids);
}

static int set_xattr_as_user(const char *mount)
{
	int fd = open(path("%s/kept", mount), O_RDONLY | O_CLOEXEC);
	assert_int_equal(fchmod(fd, 0666), 0);
	setfsuid(1000);
	int error = fsetxattr(fd, "user.more", "", 0, 0) ? -errno : 0;
	setfsuid(0);
	close(fd);
	return error;
}

static bool third_node_follows(void *c)
{
	return cluster_leader(c) != N3;
}

/* Fills the disk of n3 while it leads, so that it hands over, and saves more than its log can take.
 * The file "kept" then changes from "old" to "new", which n3 therefore misses. */
static void fill_third_member(struct cluster *c)
{
	assert_script_prints(c, "echo old >$m1/kept; ctl1 move-leader n3 >/dev/null; cat $m3/kept",
			     "old\n");
	disk_fill(c->nodes[N3].data);
	await_health(c, N1, "ok, but n3 is full");
	assert_true(wait_until(third_node_follows, c, CLUSTER_WAIT_MS));
	assert_script_prints(c,
			     "for i in $(seq 30); do head -c 100K /dev/urandom >$m1/$i; done\n"
			     "echo new >new; install new $m2/kept; cmp new $m2/kept; cat $m1/kept",
			     "new\n");
	await_health(c, N3, "disk is nearly full: n3 refuses");
}

static struct cluster *start_with_n3_full(const char *options)
{
	struct cluster *c = start_on_disks_of_mib(40, options);
	fill_third_member(c);
	return c;
}

static void a_full_member_fails_only_its_own_calls(void **state)
{
	(void)state;
	struct cluster *c = start_with_n3_full("allow_other,timeout=30s");
	const int pids[] = {c->nodes[N1].pid, c->nodes[N2].pid, c->nodes[N3].pid};
	assert_int_equal(file_write(path("%s/own", c->nodes[N3].mount), "own"), -ENOSPC);
	assert_script_fails(c, "cat $m3/kept", /*status=*/1, "No space left");
	assert_int_equal(set_xattr_as_user(c->nodes[N1].mount), 0); /* Even a user can write. */
	assert_int_equal(unlink(path("%s/ballast", c->nodes[N3].data)), 0);
	cluster_settle(c);
	await_health(c, ALL_NODES, "ok");
	assert_script_prints(c, "test ! -e $m1/own; echo more >$m3/more; cat $m3/kept", "new\n");
	assert_no_daemon_has_exited(c, pids);
}

/* The leader is n1 or n2 (index 0 or 1). The other, 1 - leader, needs n3's vote to succeed it. */
static void a_full_member_reads_serially_deletes_nothing_and_votes(void **state)
{
	(void)state;
	struct cluster *c = start_with_n3_full("degraded=serial,timeout=30s");
	assert_script_prints(c, "cat $m3/kept", "old\n");
	assert_script_fails(c, "rm $m3/kept", /*status=*/1, "No space left");
	int leader = cluster_leader(c);
	node_kill(c, leader);
	assert_int_equal(cluster_leader(c), 1 - leader);
	assert_true(file_is(path("%s/kept", c->nodes[1 - leader].mount), "new\n"));
}

/* The entries that wait for the disk of n3 must not need more space than its log has, because its
 * vote would wait behind them. A full btrfs is slow enough for this. The small files take most of a
 * log segment, and a large one is more than the rest. */
static void a_full_member_votes_after_its_disk_was_slow(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=30s");
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, /*megabytes=*/40);
	disks_allow_delays(c);
	cluster_start(c);
	assert_script_prints(c, "ctl1 --timeout 30s move-leader n1", "leader n1\n");
	disk_fill(c->nodes[N3].data);
	await_health(c, N1, "ok, but n3 is full");
	disk_delay_syncs(c, N3, DISK_HANGS_MS);
	assert_script_succeeds(c, "for i in $(seq 9); do head -c 100K /dev/urandom >$m1/$i; done\n"
				  "for i in 1 2 3; do head -c 400K /dev/urandom >$m1/$i; done");
	disk_delay_syncs(c, N3, /*ms=*/0);
	int leader = cluster_leader(c);
	node_kill(c, leader);
	assert_int_equal(cluster_leader(c), 1 - leader);
}

/* All writes of the cluster wait during each attempt to hand over. */
static void a_full_member_that_lags_is_not_asked_to_lead(void **state)
{
	(void)state;
	struct cluster *c = start_with_n3_full("timeout=30s");
	assert_script_fails(c, "ctl1 --timeout 30s move-leader n3", /*status=*/1,
			    "n3 cannot keep up");
	assert_int_equal(unlink(path("%s/ballast", c->nodes[N3].data)), 0);
	cluster_settle(c);
	await_health(c, ALL_NODES, "ok");
	assert_script_prints(c, "ctl1 --timeout 30s move-leader n3", "leader n3\n");
}

/* A client that stays with a full member would never learn of another change. */
static void clients_leave_a_full_member(void **state)
{
	(void)state;
	const int port = free_port();
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=30s");
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, /*megabytes=*/40);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options),
		 "etcd=127.0.0.1:%d,etcd_tls=off", port);
	cluster_start(c);
	fill_third_member(c);
	assert_script_fails(c, "cat $m3/kept", /*status=*/1, "No space left");
	assert_script_prints(c, formatted("assert_etcd_watch_reports_no_leader %d", port), "");
	assert_script_prints(c, "$ctl --timeout 30s --endpoints $d3,$d1 get kept", "new\n");
}

static bool has_taken_over_twice(void *log)
{
	struct run_result r;
	run_shell(&r, "test $(grep -c 'took over the mount' %s) = 2", (char *)log);
	bool found = r.status == 0;
	run_result_free(&r);
	return found;
}

/* The last revisions that the mount has shown are only in the Raft log. A command would wait for
 * timeout=, which is longer than this test waits. */
static void restarted_full_member_takes_over_its_mount_without_a_commit(void **state)
{
	(void)state;
	struct cluster *c =
		start_on_disks_of_mib(/*megabytes=*/40, "degraded=serial,keep_mount=5m,timeout=5m");
	/* A node whose store has never reached the disk must first catch up. A stop writes it. */
	assert_script_prints(c, "echo first >$m3/first", "");
	assert_int_equal(node_terminate(c, N3), 0);
	node_start(c, N3);
	cluster_settle(c);
	fill_third_member(c);
	assert_script_prints(c, "ls -l $m3 >before", "");
	assert_int_equal(node_terminate(c, N3), 0);
	node_spawn(c, N3); /* This is the second restart, and so the second takeover. */
	assert_true(wait_until(has_taken_over_twice, c->nodes[N3].log, CLUSTER_WAIT_MS));
	assert_script_prints(c, "cat $m3/kept", "old\n");
}

/* A member with over 1 GiB free reports less often than a full one. So a new daemon first hears of
 * the full disk, and must not take the other member for down. */
static void a_healthy_member_restarts_while_another_has_a_full_disk(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "keep_mount=5m,timeout=5m");
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, /*megabytes=*/i < 2 ? 4096 : 40);
	cluster_start(c);
	fill_third_member(c);
	assert_script_prints(c, "ctl1 --timeout 30s move-leader n1", "leader n1\n");
	for (int round = 0; round < 4; round++) {
		assert_int_equal(node_terminate(c, N2), 0);
		node_spawn(c, N2); /* Does not wait, so the saves meet the new daemon's start. */
		for (int i = 0; i < 50; i++)
			assert_int_equal(file_write(path("%s/saved", c->nodes[N2].mount), "1"), 0);
	}
}

/* Reads and deletions still work, because deleting is how one frees space. */
static void a_majority_of_full_disks_refuses_writes(void **state)
{
	(void)state;
	struct cluster *c = start_on_disks_of_mib(/*megabytes=*/40, "allow_other");
	const char *m = c->nodes[N1].mount;
	assert_int_equal(file_write(path("%s/kept", m), "for all to read"), 0);
	/* A disk that is measured while it fills can be "nearly full", and still take writes. */
	for (int i = 1; i <= 2; i++) {
		node_pause(c, i);
		disk_fill(c->nodes[i].data);
		node_resume(c, i);
	}
	await_health(c, ALL_NODES, "disk is nearly full: ");
	assert_int_equal(set_xattr_as_user(m), -ENOSPC);
	assert_int_equal(file_write(path("%s/more", m), "more"), -ENOSPC);
	assert_true(file_is(path("%s/kept", c->nodes[N3].mount), "for all to read"));
	assert_int_equal(unlink(path("%s/kept", m)), 0);
}

/* The file is sent in 80 chunks. Before each chunk, only the remaining size is compared with the
 * free space. */
static void a_large_file_is_admitted_for_its_own_size(void **state)
{
	(void)state;
	struct cluster *c = start_on_disks_of_mib(/*megabytes=*/400, "allow_other,timeout=30s");
	static char data[20 << 20];
	int status;
	memset(data, 'a', sizeof(data));
	assert_int_equal(chmod(c->nodes[N1].mount, 0777), 0);
	pid_t pid = fork();
	assert_true(pid >= 0);
	if (pid == 0)
		_exit(chdir(c->nodes[N1].mount) || setgid(1000) || setuid(1000)
			      ? errno
			      : -file_put("large", O_TRUNC, data, sizeof(data)));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(WEXITSTATUS(status), 0);
}

struct put {
	const char *data;
	size_t size;
	int error;
};

static bool is_admitted(void *ctx)
{
	struct put *p = ctx;
	p->error = -file_put("often", O_TRUNC, p->data, p->size);
	return p->error != ENOSPC;
}

/* Rewrites one file as a user, until its versions exceed what the small disk can hold. A write that
 * is refused for lack of space is repeated for up to `retry_ms`. Returns 0 or an errno. */
static int rewrite_beyond_disk_size(const char *mount, int retry_ms)
{
	static char data[1 << 20];
	int status;
	pid_t pid = fork();
	assert_true(pid >= 0);
	if (pid > 0) {
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_true(WIFEXITED(status));
		return WEXITSTATUS(status);
	}
	struct put p = {data, sizeof(data),
			chdir(mount) || setgid(1000) || setuid(1000) ? errno : 0};
	for (int i = 0; i < 20 && p.error == 0; i++) {
		noise_fill(data, sizeof(data), (uint64_t)i);
		wait_until(is_admitted, &p, retry_ms);
	}
	_exit(p.error);
}

#define SMALL 2 /* The index of the node with the small disk. */

/* The free space that statvfs(2) reports is limited by the majority with the most space. */
static bool knows_small_disk(void *mount)
{
	struct statvfs st;
	assert_int_equal(statvfs(mount, &st), 0);
	return st.f_bavail * st.f_frsize < 24 << 20;
}

/* Starts a cluster in which the first node leads, and the last `count` have small disks. */
static struct cluster *up_with_small_followers(int count)
{
	struct run_result r;
	/* A node sets a quarter of the disk's size aside, and btrfs adds 28 MiB to that size. */
	const int small = disk_is("btrfs") ? 24 + 28 / 4 : 24;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "allow_other");
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, i > SMALL - count ? small : 4096);
	cluster_start(c);
	tallyctl(c, N1, &r, "move-leader", "n1", NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(chmod(c->nodes[N1].mount, 0777), 0);
	assert_true(count == 1 ||
		    wait_until(knows_small_disk, c->nodes[N1].mount, CLUSTER_WAIT_MS));
	return c;
}

static void history_is_compacted_to_fit_the_small_disks_of_followers(void **state)
{
	(void)state;
	struct cluster *c = up_with_small_followers(2);
	assert_int_equal(rewrite_beyond_disk_size(c->nodes[N1].mount, LONG_RETRY_MS), 0);
	await_health(c, ALL_NODES, "ok");
}

static bool small_follower_has_caught_up(void *c)
{
	return node_status_number(c, SMALL, "applied_index") >=
	       node_status_number(c, N1, "applied_index");
}

/* The follower gets all the writes together when it resumes. They must fit on its disk, and its log
 * must leave the store enough space to commit them. */
static void a_small_follower_catches_up_after_a_burst(void **state)
{
	(void)state;
	struct cluster *c = up_with_small_followers(2);
	node_pause(c, SMALL);
	int error = rewrite_beyond_disk_size(c->nodes[N1].mount, SHORT_RETRY_MS);
	assert_true(error == 0 || error == ENOSPC);
	node_resume(c, SMALL);
	/* btrfs can set a third of this disk aside for metadata, and returns that only after 30
	 * seconds. The store may have to wait for it. */
	const int stall_ms = disk_is("btrfs") ? 60000 : 0;
	assert_true(wait_until(small_follower_has_caught_up, c, CLUSTER_WAIT_MS + stall_ms));
	cluster_settle(c);
	assert_int_equal(rewrite_beyond_disk_size(c->nodes[N1].mount, LONG_RETRY_MS + stall_ms), 0);
	await_health(c, ALL_NODES, "ok");
}

static bool doctor_names_small_disk(void *c)
{
	struct run_result r;
	tallyctl(c, N1, &r, "doctor", NULL);
	bool named = strstr(r.out, "outgrow the disk of n3");
	run_result_free(&r);
	return named;
}

static void dead_follower_with_a_small_disk_does_not_limit_roots_writes(void **state)
{
	(void)state;
	static char data[1 << 20];
	struct cluster *c = up_with_small_followers(1);
	assert_true(wait_until(doctor_names_small_disk, c, CLUSTER_WAIT_MS));
	node_kill(c, SMALL);
	for (int i = 0; i < 20; i++) { /* More history than the disk of n3 could hold. */
		memset(data, 'a' + i, sizeof(data));
		assert_int_equal(
			file_put(path("%s/often", c->nodes[N1].mount), O_TRUNC, data, sizeof(data)),
			0);
	}
}

static bool third_node_is_silent(void *c)
{
	char names[100];
	return node_status_field(c, cluster_leader(c), "silent", names, sizeof(names)) &&
	       strcmp(names, "n3") == 0;
}

/* The segments grow with the size of the disk, which is larger for btrfs. */
static uint64_t trimmed_log_bytes(void)
{
	return disk_is("btrfs") ? 14 << 20 : 8 << 20;
}

static bool log_is_trimmed(void *c)
{
	return node_status_number(c, N1, "wal_bytes") <= trimmed_log_bytes() &&
	       node_status_number(c, N2, "wal_bytes") <= trimmed_log_bytes();
}

/* All disks are equal, and a snapshot does not fit beside the old store (20 MiB) of n3. The others
 * accept writes even once its disk is full, and n3 catches up when that disk is enlarged. */
static void member_without_space_for_a_snapshot_blocks_no_writes(void **state)
{
	(void)state;
	static char data[1 << 20];
	struct cluster *c = start_on_disks_of_mib(disk_is("btrfs") ? 45 : 40, "allow_other");
	char *m = c->nodes[N1].mount;
	for (int i = 0; i < 20; i++)
		assert_int_equal(file_put(path("%s/%d", m, i), O_TRUNC, data, sizeof(data)), 0);
	cluster_settle(c);
	node_kill(c, N3);
	/* A new leader counts every member as alive for one election timeout. If it trims its log
	 * within that time, it offers the dead member a snapshot, and retains the log for
	 * SENDER_IDLE_NS. This wait avoids that after the death of a leader. */
	assert_true(wait_until(third_node_is_silent, c, CLUSTER_WAIT_MS));
	/* Commands that apply refuses push the entries that the third node lacks out of the log. */
	for (int i = 0; i < 300; i++) {
		assert_int_equal(setxattr(path("%s/0", m), "user.none", data, 60000, XATTR_REPLACE),
				 -1);
		assert_int_equal(errno, ENODATA);
	}
	/* A busy machine can have another election at any time. */
	assert_true(wait_until(log_is_trimmed, c, SENDER_IDLE_NS / 1000000 + CLUSTER_WAIT_MS));
	node_start(c, N3);
	await_health(c, N3, "this node cannot catch up: ");
	disk_fill(c->nodes[N3].data);
	await_health(c, N1, "ok, but n3 is full");
	assert_int_equal(file_write(path("%s/own", c->nodes[N3].mount), "own"), -ENOSPC);
	for (int i = 0; i < 2; i++)
		assert_int_equal(file_put(path("%s/more", m), O_TRUNC, data, sizeof(data)), 0);
	assert_int_equal(unlink(path("%s/ballast", c->nodes[N3].data)), 0);
	disk_grow(c->nodes[N3].data, /*megabytes=*/96);
	await_health(c, ALL_NODES, "ok");
	cluster_settle(c);
}

static bool logs_have_grown(void *mount)
{
	return file_is(path("%s/0", (char *)mount), "ab") &&
	       file_is(path("%s/1", (char *)mount), "a-b");
}

static bool second_log_is_trimmed(void *c)
{
	char bytes[32];
	return node_status_field(c, N2, "wal_bytes", bytes, sizeof(bytes)) &&
	       strtoull(bytes, NULL, 10) <= trimmed_log_bytes();
}

/* Saves "held" in a new file as a shell does. A mapping delays the RELEASE that commits it. */
static void *save_until_unmapped(const char *name)
{
	int fd = open(name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	assert_true(close(dup(fd)) == 0 && write(fd, "held", 4) == 4);
	void *mapping = mmap(NULL, 1, PROT_READ, MAP_PRIVATE, fd, 0);
	assert_true(mapping != MAP_FAILED && close(fd) == 0);
	return mapping;
}

static bool save_is_visible(void *mount)
{
	return file_is(path("%s/saved", (char *)mount), "held");
}

/* Lets the frozen third node commit its save and write to its logs, while it lags too far to get
 * their entries. Nothing may fail the test here, because that daemon could not be stopped. */
static bool write_beyond_log(struct cluster *c, const int logs[2], void *save)
{
	static char data[60000];
	char *m = c->nodes[N1].mount;
	for (int i = 0; i < 300; i++)
		setxattr(path("%s/0", m), "user.none", data, sizeof(data), XATTR_REPLACE);
	if (munmap(save, 1) != 0 || !wait_until(save_is_visible, m, CLUSTER_WAIT_MS) ||
	    file_write(path("%s/saved", m), "newer") != 0)
		return false;
	if (file_put(path("%s/1", m), O_APPEND, "-", 1) != 0 || write(logs[0], "b", 1) != 1 ||
	    write(logs[1], "b", 1) != 1 || !wait_until(logs_have_grown, m, CLUSTER_WAIT_MS))
		return false;
	if (!wait_until(second_log_is_trimmed, c, SENDER_IDLE_NS / 1000000 + CLUSTER_WAIT_MS))
		return false;
	/* The leader may have begun a snapshot before these writes. */
	node_kill(c, N1);
	return true;
}

static bool shell_succeeds(const struct cluster *c, const char *line)
{
	struct run_result r;
	run_shell(&r, "PATH=$PATH:/usr/sbin; d=%s; %s", c->nodes[N3].data, line);
	bool succeeds = r.status == 0;
	run_result_free(&r);
	return succeeds;
}

/* Two log files are open on n3, the second with O_APPEND, while its disk is frozen. n3 writes "b"
 * to both, after n1 has appended "-" to the second. With "c", they hold "abc" and "a-bc".
 * n3 also commits the save of a new file, which n1 then overwrites. n3 must not repeat its save. */
static void open_logs_stay_writable_after_a_snapshot_delivers_their_writes(void **state)
{
	(void)state;
	int logs[2];
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=60s");
	for (int i = 0; i < 2; i++)
		disk_mount(c->nodes[i].data, /*megabytes=*/40);
	if (!shell_succeeds(c, "truncate -s 200M $d.img && mkfs.ext4 -q $d.img && "
			       "mount -o loop $d.img $d && rmdir $d/lost+found")) {
		printf("# skip: no ext4 on a loop device\n");
		skip();
	}
	cluster_start(c);
	assert_script_succeeds(c, "ctl1 --timeout 30s move-leader n1");
	for (int i = 0; i < 2; i++) {
		int flags = O_WRONLY | O_CREAT | O_CLOEXEC | (i ? O_APPEND : O_TRUNC);
		logs[i] = open(path("%s/%d", c->nodes[N3].mount, i), flags, 0644);
		assert_true(write(logs[i], "a", 1) == 1 && fsync(logs[i]) == 0);
	}
	void *save = save_until_unmapped(path("%s/saved", c->nodes[N3].mount));
	int disk = open(c->nodes[N3].data, O_RDONLY | O_CLOEXEC);
	assert_int_equal(ioctl(disk, FIFREEZE, 0), 0);
	bool written = write_beyond_log(c, logs, save);
	assert_int_equal(ioctl(disk, FITHAW, 0) || close(disk), 0);
	assert_true(written);
	assert_int_equal(file_write(path("%s/later", c->nodes[N3].mount), "later"), 0);
	for (int i = 0; i < 2; i++)
		assert_true(write(logs[i], "c", 1) == 1 && close(logs[i]) == 0);
	assert_script_prints(c,
			     formatted("grep -q 'installed a snapshot' %s; cat $m2/[01] $m3/[01]",
				       c->nodes[N3].log),
			     "abca-bcabca-bc");
	assert_script_succeeds(c, "eventually grep -qx 'tallyfs_dirty_files 0' $m3/@metrics");
	assert_script_prints(c, "cat $m3/saved $m2/saved", "newernewer");
	assert_script_succeeds(c, formatted("! grep 'is dropped' %s", c->nodes[N3].log));
}

/* LMDB's map gets 512 MiB of this address space, which is far less than the disk and the quota. */
static void a_store_that_fills_its_address_space_counts_as_a_full_disk(void **state)
{
	struct rlimit was;
	(void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
	skip(); /* A sanitizer needs terabytes of address space. */
#endif
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, "timeout=30s");
	assert_int_equal(getrlimit(RLIMIT_AS, &was), 0);
	assert_int_equal(setrlimit(RLIMIT_AS, &(struct rlimit){1020u << 20, was.rlim_max}), 0);
	node_spawn(c, N1);
	assert_int_equal(setrlimit(RLIMIT_AS, &was), 0);
	node_await_mount(c, N1);
	assert_script_succeeds(
		c, "head -c 8M /dev/urandom >large; n=0\n"
		   "while [ $n -lt 75 ] && cp large $m1/f$n 2>said; do n=$((n + 1)); done\n"
		   "grep -q 'No space left' said; rm $m1/f0");
	assert_script_succeeds(c, formatted("grep -q 'raise ulimit -v' %s", c->nodes[N1].log));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(users_who_fill_the_disks_stop_neither_readers_nor_root),
		STORY(a_full_member_fails_only_its_own_calls),
		STORY(a_full_member_reads_serially_deletes_nothing_and_votes),
		STORY(a_full_member_votes_after_its_disk_was_slow),
		STORY(a_full_member_that_lags_is_not_asked_to_lead),
		STORY(clients_leave_a_full_member),
		STORY(restarted_full_member_takes_over_its_mount_without_a_commit),
		STORY(a_healthy_member_restarts_while_another_has_a_full_disk),
		STORY(a_majority_of_full_disks_refuses_writes),
		STORY(a_large_file_is_admitted_for_its_own_size),
		STORY(history_is_compacted_to_fit_the_small_disks_of_followers),
		STORY(a_small_follower_catches_up_after_a_burst),
		STORY(dead_follower_with_a_small_disk_does_not_limit_roots_writes),
		STORY(member_without_space_for_a_snapshot_blocks_no_writes),
		STORY(open_logs_stay_writable_after_a_snapshot_delivers_their_writes),
		STORY(a_store_that_fills_its_address_space_counts_as_a_full_disk),
	};
	script_use("tests/cluster/replication/full_disk.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
