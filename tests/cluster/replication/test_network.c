/* Tests partial network failures: no quorum, late frames, slow links and single broken links.
 *
 * netns_cut(A, B) drops the packets from A to B.
 *
 * node_pause sends SIGSTOP. cluster_leader also waits for an election. With degraded=serial, a node
 * without a quorum or a working disk reads its own replica instead of failing. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOSS_PERCENT 20
#define READS_SUCCEED 0

enum first_writeback { WRITEBACK_AT_CLOSE, WRITEBACK_WHEN_IDLE };

enum { N1, N2, N3 }; /* The indexes of the nodes. */

/* This many calls take far longer than CLUSTER_WAIT_MS if each waits for timeout=. */
#define CALLS 60

static const char *file_on(const struct cluster *c, int node)
{
	return path("%s/f", c->nodes[node].mount);
}

static bool can_write(void *name)
{
	return file_write(name, "again") == 0;
}

/* Reads and changes on the first node must fail without each waiting for its own timeout. Each open
 * must give `read_error`, and each mkdir ETIMEDOUT. */
static void assert_calls_on_n1_do_not_wait(const struct cluster *c, int read_error)
{
	double begin = now_seconds();
	for (int i = 0; i < CALLS; i++) {
		assert_int_equal(try_open(file_on(c, N1), O_RDONLY), read_error);
		assert_int_equal(mkdir(path("%s/d%d", c->nodes[N1].mount, i), 0755) < 0 ? errno : 0,
				 ETIMEDOUT);
		if (now_seconds() - begin > CLUSTER_WAIT_MS / 1000)
			cluster_fail("only %d calls have ended: each of them waits", 2 * i);
	}
}

static void calls_fail_fast_after_the_majority_was_silent_for_the_timeout(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=2s");
	assert_int_equal(file_write(file_on(c, N1), "one"), 0);
	node_kill(c, N2);
	node_kill(c, N3);
	assert_calls_on_n1_do_not_wait(c, -ETIMEDOUT);

	/* A node that starts alone measures the outage from its start. With degraded=serial it
	 * still serves reads. */
	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "degraded=serial");
	node_start(c, N1);
	assert_calls_on_n1_do_not_wait(c, READS_SUCCEED);

	node_start(c, N2);
	assert_true(wait_until(can_write, (void *)file_on(c, N1), CLUSTER_WAIT_MS));
}

/* Only two of the five nodes ever start. */
static void calls_fail_fast_on_a_new_node_that_never_had_a_quorum(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(5, "timeout=1s");
	node_spawn(c, N2);
	node_start(c, N1);
	assert_calls_on_n1_do_not_wait(c, -ETIMEDOUT);
}

/* The release of the lock can't commit without n2 and n3, and lock_ttl= keeps it from expiring. n1
 * must stop in less than timeout= all the same. */
static void an_unanswered_unlock_does_not_delay_the_stop(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=3s,lock_ttl=120s");
	int fd = open(file_on(c, N1), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
	assert_int_equal(fsync(fd), 0);
	assert_int_equal(flock(fd, LOCK_EX), 0);
	node_kill(c, N2);
	node_kill(c, N3);
	assert_calls_on_n1_do_not_wait(c, -ETIMEDOUT);
	assert_int_equal(flock(fd, LOCK_UN), 0);
	close(fd);

	double begin = now_seconds();
	assert_int_equal(node_terminate(c, N1), 0);
	assert_true(now_seconds() - begin < 3);
}

#define LATE_OPTIONS "timeout=1s,writeback_idle=100ms"

static bool has_come(void *seconds)
{
	return now_seconds() >= *(double *)seconds;
}

/* Waits for twice timeout=. Only after that time is a failed change guaranteed not to take
 * effect. */
static void let_changes_expire(void)
{
	double at = now_seconds() + 2;
	wait_until(has_come, &at, CLUSTER_WAIT_MS);
}

static int pending_commands(const struct cluster_node *node)
{
	static const char name[] = "\ntallyfs_pending_commands ";
	size_t size;
	char *text = file_load(path("%s/@metrics", node->mount), &size);
	const char *at = text ? strstr(text, name) : NULL;
	int count = at ? (int)strtol(at + strlen(name), NULL, 10) : -1;
	free(text);
	return count;
}

static bool has_a_command(void *node)
{
	return pending_commands(node) > 0;
}

/* True once the node can write again, and has no command pending. */
static bool is_settled(void *ctx)
{
	const struct cluster_node *node = ctx;
	return file_write(path("%s/other", node->mount), "x") == 0 && pending_commands(node) == 0;
}

static bool can_write_newer(void *name)
{
	return file_write(name, "newer") == 0;
}

/* The follower `late` loses the other two nodes, so its save times out. It is then frozen while
 * they return and write "newer", which its old save must not overwrite. With WRITEBACK_WHEN_IDLE,
 * the idle timer has begun to write back a part of the save before the close. */
static void assert_failed_save_never_replaces_a_newer_one(enum first_writeback first)
{
	struct cluster *c = cluster_up(3, LATE_OPTIONS);
	int late = (cluster_leader(c) + 1) % 3, a = (late + 1) % 3, b = (late + 2) % 3;
	assert_int_equal(file_write(file_on(c, late), "one"), 0);
	int fd = open(file_on(c, late), O_WRONLY | O_CLOEXEC);
	node_kill(c, a);
	node_kill(c, b);
	assert_int_equal(write(fd, "fai", 3), 3);
	assert_true(first == WRITEBACK_AT_CLOSE ||
		    wait_until(has_a_command, &c->nodes[late], CLUSTER_WAIT_MS));
	assert_int_equal(write(fd, "led", 3), 3);
	assert_int_equal(close(fd) < 0 ? errno : 0, ETIMEDOUT);
	let_changes_expire();

	node_pause(c, late);
	node_spawn(c, a);
	node_start(c, b);
	assert_true(wait_until(can_write_newer, (void *)file_on(c, b), CLUSTER_WAIT_MS));
	node_resume(c, late);
	assert_true(wait_until(is_settled, &c->nodes[late], CLUSTER_WAIT_MS));
	assert_true(file_is(file_on(c, late), "newer"));
	/* At shutdown, the daemon writes back whatever is still pending. */
	assert_int_equal(node_terminate(c, late), 0);
	cluster_leader(c);
	assert_true(file_is(file_on(c, b), "newer"));
}

static void timed_out_save_never_takes_effect_later(void **state)
{
	(void)state;
	assert_failed_save_never_replaces_a_newer_one(WRITEBACK_AT_CLOSE);
}

static void a_save_that_timed_out_is_not_repeated_in_the_background(void **state)
{
	(void)state;
	assert_failed_save_never_replaces_a_newer_one(WRITEBACK_WHEN_IDLE);
}

/* Only the old leader can be elected, because the member that comes back lacks its last entry. It
 * must drop that entry, whose save has timed out, instead of committing it. */
static void timed_out_entry_of_an_isolated_leader_never_takes_effect(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, LATE_OPTIONS);
	int late = cluster_leader(c), a = (late + 1) % 3;
	assert_int_equal(file_write(file_on(c, late), "one"), 0);
	int fd = open(file_on(c, late), O_WRONLY | O_CLOEXEC);
	node_kill(c, a);
	node_kill(c, (late + 2) % 3);
	assert_int_equal(write(fd, "failed", 6), 6);
	assert_int_equal(close(fd) < 0 ? errno : 0, ETIMEDOUT);
	let_changes_expire();
	node_start(c, a);
	assert_true(wait_until(is_settled, &c->nodes[late], CLUSTER_WAIT_MS));
	assert_true(file_is(file_on(c, a), "one"));
}

/* The frame waits in the leader's socket. The long election timeout keeps the leader in office.
 * n2's save times out while the leader n1 is frozen. When n1 resumes, the file must keep "again",
 * which can_write has written. */
static void a_forwarded_change_that_arrives_late_is_dropped(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=1s,consistency=serial");
	snprintf(c->nodes[N2].options, sizeof(c->nodes[N2].options), "election=60s");
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "election=60s");
	cluster_start(c);
	assert_int_equal(cluster_leader(c), N1);
	assert_true(wait_until(can_write, (void *)file_on(c, N2), CLUSTER_WAIT_MS));
	int fd = open(file_on(c, N2), O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "failed", 6), 6);
	node_pause(c, N1);
	assert_int_equal(close(fd) < 0 ? errno : 0, ETIMEDOUT);
	let_changes_expire();
	node_resume(c, N1);
	assert_true(wait_until(is_settled, &c->nodes[N2], CLUSTER_WAIT_MS));
	assert_true(file_is(file_on(c, N2), "again"));
}

/* Starts three nodes, each in its own network namespace. */
static struct cluster *hosts_up(const char *options)
{
	struct cluster *c = netns_cluster(3, options);
	cluster_start(c);
	return c;
}

static bool shell_succeeds(const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	int status = r.status;
	run_result_free(&r);
	return status == 0;
}

static uint64_t bytes_sent(int host)
{
	struct run_result r;
	run_shell(&r, "ip netns exec %s cat /sys/class/net/eth0/statistics/tx_bytes",
		  netns_name(host));
	assert_int_equal(r.status, 0);
	uint64_t bytes = strtoull(r.out, NULL, 10);
	run_result_free(&r);
	return bytes;
}

/* A follower's link takes two seconds for the save of 1 MiB. It must not forward the command again
 * meanwhile. */
static void save_over_a_slow_link_is_sent_only_once(void **state)
{
	(void)state;
	static char content[1 << 20];
	struct cluster *c = hosts_up("timeout=30s,election=2s");
	int slow = (cluster_leader(c) + 1) % 3;
	if (!shell_succeeds(formatted(
		    "ip netns exec %s tc qdisc add dev eth0 root tbf rate 4mbit burst 32k limit 4m",
		    netns_name(slow)))) {
		printf("# skip: tc can't limit the rate of a link\n");
		skip();
	}
	assert_int_equal(file_put(file_on(c, slow), /*flags=*/0, content, sizeof(content)), 0);
	/* This write queues behind every copy of the first write that was sent. */
	assert_int_equal(file_write(file_on(c, slow), "x"), 0);
	assert_in_range(bytes_sent(slow), sizeof(content), sizeof(content) * 3 / 2);
}

/* The copies need 13 s on the leader's link, which is more than twice timeout=. */
static void parallel_copies_over_a_slow_link_do_not_time_out(void **state)
{
	enum { COPIES = 32 };
	static char content[1 << 20];
	struct blocked_call *calls[COPIES];
	int fds[COPIES], failures = 0;

	(void)state;
	struct cluster *c = hosts_up("timeout=5s,election=2s,writeback_idle=0");
	const int leader = cluster_leader(c);
	const char *mount = c->nodes[(leader + 1) % 3].mount;
	if (!shell_succeeds(formatted("ip netns exec %s tc qdisc add dev eth0 root tbf rate 20mbit "
				      "burst 64k latency 50ms",
				      netns_name(leader)))) {
		printf("# skip: tc can't limit the rate of a link\n");
		skip();
	}
	/* Every other file is large enough to be sent in chunks. */
	for (int i = 0; i < COPIES; i++) {
		const size_t size = i % 2 ? sizeof(content) : 32 << 10;
		fds[i] = must_open(path("%s/%d", mount, i), O_WRONLY | O_CREAT);
		assert_int_equal(write(fds[i], content, size), size);
	}
	for (int i = 0; i < COPIES; i++)
		calls[i] = blocked_call_start((struct blocked_call){CALL_FSYNC, .fd = fds[i]});
	for (int i = 0; i < COPIES; i++)
		failures += (blocked_call_join(calls[i]) != 0) | (close(fds[i]) != 0);
	assert_int_equal(failures, 0);
}

/* The leader's packets to one follower are dropped. Only the third node reaches both, so it must
 * take over. */
static void broken_link_to_the_leader_moves_leadership_to_the_third_node(void **state)
{
	(void)state;
	struct cluster *c = hosts_up("timeout=1s");
	int leader = cluster_leader(c), cut_off = (leader + 1) % 3;
	netns_cut(leader, cut_off);
	assert_true(wait_until(can_write, (void *)file_on(c, cut_off), CLUSTER_WAIT_MS));
	assert_int_equal(cluster_leader(c), (leader + 2) % 3);
	assert_true(wait_until(can_write, (void *)file_on(c, leader), CLUSTER_WAIT_MS));
}

/* Begins to replace the file, as `{ /bin/echo first; ...; } > f` does. The save is held. */
static int begin_held_save(struct cluster *c, int node)
{
	assert_int_equal(file_write(file_on(c, node), "old"), 0);
	int fd = open(file_on(c, node), O_WRONLY | O_TRUNC | O_CLOEXEC);
	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(write(fd, "first", 5), 5);
	assert_int_equal(close(dup(fd)), 0);
	cluster_await_same_index(c);
	return fd;
}

/* A listing, a change and a read each ask the holder whether its save is complete. None may publish
 * it. */
static void assert_old_file(const struct cluster *c, int node)
{
	char names[64];

	dir_names(c->nodes[node].mount, names, sizeof(names));
	assert_int_equal(chmod(file_on(c, node), 0600), 0);
	assert_int_equal(chmod(file_on(c, node), 0644), 0);
	assert_true(file_is(file_on(c, node), "old"));
}

static void assert_held_save_completes(const struct cluster *c, int fd, int reader)
{
	assert_int_equal(write(fd, " second", 7), 7);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(file_on(c, reader), "first second"));
}

/* Three nodes can't talk to the holder of a save directly, and must not conclude that it is
 * dead. */
static void broken_links_publish_no_half_of_a_save(void **state)
{
	(void)state;
	struct cluster *c = netns_cluster(5, "timeout=20s");
	cluster_start(c);
	int leader = cluster_leader(c), holder = (leader + 1) % 5;
	int fd = begin_held_save(c, holder);

	/* Questions are lost, then answers, and then both. The leader is the last relay. */
	netns_cut((leader + 2) % 5, holder);
	netns_cut(holder, (leader + 3) % 5);
	netns_cut((leader + 4) % 5, holder);
	netns_cut(holder, (leader + 4) % 5);
	for (int i = 2; i < 5; i++)
		assert_old_file(c, (leader + i) % 5);
	assert_held_save_completes(c, fd, (leader + 4) % 5);
}

/* The long election timeout keeps the leader in office for longer than it waits for a holder. The
 * leader first loses the holder of a save, and then the third node too. It must not publish the
 * save's first half, then or after the links are back. */
static void a_leader_with_broken_links_publishes_no_half_of_a_save(void **state)
{
	(void)state;
	struct cluster *c = hosts_up("election=3s,timeout=30s");
	int leader = cluster_leader(c), holder = (leader + 1) % 3, third = (leader + 2) % 3;
	int fd = begin_held_save(c, holder);

	netns_cut(leader, holder);
	netns_cut(holder, leader);
	assert_old_file(c, leader);
	netns_cut(leader, third);
	netns_cut(third, leader);
	assert_true(wait_until(can_write, (void *)path("%s/g", c->nodes[third].mount),
			       CLUSTER_WAIT_MS));
	netns_heal();
	assert_true(wait_until(can_write, (void *)path("%s/g", c->nodes[leader].mount),
			       CLUSTER_WAIT_MS));
	assert_old_file(c, leader);
	assert_held_save_completes(c, fd, leader);
}

static bool has_no_connection_to_the_third(void *ctx)
{
	const struct cluster *c = ctx;
	return shell_succeeds(formatted(
		"s=$(ip netns exec %s ss -Htn state established dst %s:%d) && test -z \"$s\"",
		netns_name(N1), netns_address(N3), c->nodes[N3].port));
}

/* TCP would keep the blocked connection, and back off for as long as the port was closed. The
 * connection that the third node has opened stays. */
static void a_connection_to_a_closed_port_is_given_up(void **state)
{
	(void)state;
	struct cluster *c = hosts_up("timeout=1s");
	assert_true(wait_until(can_write, (void *)file_on(c, N3), CLUSTER_WAIT_MS));
	assert_true(shell_succeeds(
		formatted("ip netns exec %s nft add rule ip tally in tcp dport %d drop",
			  netns_name(N3), c->nodes[N3].port)));
	assert_true(wait_until(has_no_connection_to_the_third, c, CLUSTER_WAIT_MS));
	netns_heal();
	assert_true(wait_until(can_write, (void *)file_on(c, N3), CLUSTER_WAIT_MS));
}

static bool doctor_names_the_third(void *c)
{
	struct run_result r;
	tallyctl(c, N1, &r, "doctor", NULL);
	bool named = strstr(r.out, "the network of n3 loses packets");
	run_result_free(&r);
	return named;
}

/* netns_lose makes n3 drop that share of its incoming packets. */
static void doctor_names_a_member_that_loses_packets(void **state)
{
	(void)state;
	struct cluster *c = hosts_up("election=2s");
	assert_false(doctor_names_the_third(c));
	netns_lose(N3, LOSS_PERCENT);
	assert_true(wait_until(doctor_names_the_third, c, 3 * CLUSTER_WAIT_MS));
}

static bool first_node_stalls(void *c)
{
	char health[400];
	return node_status_field(c, N1, "health", health, sizeof(health)) &&
	       strstr(health, "disk has stalled");
}

static bool first_node_is_healthy(void *c)
{
	char health[400];
	return node_status_field(c, N1, "health", health, sizeof(health)) &&
	       strcmp(health, "ok") == 0;
}

/* Starts three nodes. The first has its data on an ext4 of its own, at DIR/disk. */
static struct cluster *up_with_disk(const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, options);
	const char *disk = path("%s/disk", c->dir);
	if (!shell_succeeds(
		    formatted("d=%s; mkdir $d && truncate -s 200M $d.img && mkfs.ext4 -q $d.img "
			      "&& mount -o loop $d.img $d",
			      disk))) {
		printf("# skip: no ext4 on a loop device\n");
		skip();
	}
	snprintf(c->nodes[N1].data, sizeof(c->nodes[N1].data), "%.120s/data", disk);
	cluster_start(c);
	assert_true(wait_until(first_node_is_healthy, c, CLUSTER_WAIT_MS));
	return c;
}

/* Nothing may fail the test while the disk is frozen, because the daemon could not be stopped
 * then. */
static void health_reports_a_frozen_disk_until_it_thaws(void **state)
{
	(void)state;
	struct cluster *c = up_with_disk("timeout=20s");
	const char *disk = path("%s/disk", c->dir);
	assert_true(shell_succeeds(formatted("fsfreeze -f %s", disk)));
	int error = file_write(file_on(c, N2), "one");
	bool said = wait_until(first_node_stalls, c, CLUSTER_WAIT_MS);
	assert_true(shell_succeeds(formatted("fsfreeze -u %s", disk)));
	bool recovered = wait_until(first_node_is_healthy, c, CLUSTER_WAIT_MS);
	assert_true(shell_succeeds(formatted("umount -l %s", disk)));
	assert_int_equal(error, 0);
	assert_true(said && recovered);
}

static bool has_appeared(void *name)
{
	return access(name, F_OK) == 0;
}

/* The reader runs in the background, because no signal would end its wait for the disk. */
static void degraded_reads_work_while_the_disk_is_frozen(void **state)
{
	(void)state;
	struct cluster *c = up_with_disk("timeout=20s,degraded=serial");
	assert_int_equal(file_write(file_on(c, N1), "one"), 0);
	/* After a restart, the file is in LMDB and in no cache. */
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	assert_true(wait_until(first_node_is_healthy, c, CLUSTER_WAIT_MS));
	assert_true(shell_succeeds(formatted("fsfreeze -f %s/disk", c->dir)));
	int error = file_write(path("%s/other", c->nodes[N2].mount), "x");
	shell_succeeds(formatted("m=%s; (grep one $m/f && grep health $m/@status && touch %s/read) "
				 ">/dev/null 2>&1 &",
				 c->nodes[N1].mount, c->dir));
	bool answered = wait_until(has_appeared, (void *)path("%s/read", c->dir), CLUSTER_WAIT_MS);
	assert_true(shell_succeeds(formatted("d=%s/disk; fsfreeze -u $d && umount -l $d", c->dir)));
	assert_int_equal(error, 0);
	assert_true(answered);
	assert_true(wait_until(first_node_is_healthy, c, CLUSTER_WAIT_MS));
	assert_true(file_is(path("%s/other", c->nodes[N1].mount), "x"));
}

static bool first_node_reads_from_a_failed_disk(void *c)
{
	char health[400];
	return node_status_field(c, N1, "health", health, sizeof(health)) &&
	       strstr(health, "disk failed") && strstr(health, "may be stale");
}

#define EXT4_SHUTDOWN _IOR('X', 125, uint32_t)
#define EXT4_SHUTDOWN_NO_FLUSH 2

/* The ioctl makes n1's ext4 fail all further I/O. n1 notices at the next write of the cluster. It
 * must keep reading, and refuse writes. */
static void degraded_reads_work_after_the_disk_has_failed(void **state)
{
	(void)state;
	struct cluster *c = up_with_disk("timeout=20s,degraded=serial");
	assert_int_equal(file_write(file_on(c, N1), "one"), 0);
	int fd = open(path("%s/disk", c->dir), O_RDONLY | O_CLOEXEC);
	assert_true(shell_succeeds(formatted("umount -l %s/disk", c->dir)));
	assert_int_equal(ioctl(fd, EXT4_SHUTDOWN, &(uint32_t){EXT4_SHUTDOWN_NO_FLUSH}), 0);
	close(fd);
	assert_int_equal(file_write(path("%s/other", c->nodes[N2].mount), "x"), 0);
	assert_true(wait_until(first_node_reads_from_a_failed_disk, c, CLUSTER_WAIT_MS));
	for (int i = 0; i < CALLS; i++)
		assert_true(file_is(file_on(c, N1), "one"));
	assert_int_equal(file_write(file_on(c, N1), "two"), -EIO);
	node_kill(c, N1);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(calls_fail_fast_after_the_majority_was_silent_for_the_timeout),
		STORY(calls_fail_fast_on_a_new_node_that_never_had_a_quorum),
		STORY(an_unanswered_unlock_does_not_delay_the_stop),
		STORY(timed_out_save_never_takes_effect_later),
		STORY(a_save_that_timed_out_is_not_repeated_in_the_background),
		STORY(timed_out_entry_of_an_isolated_leader_never_takes_effect),
		STORY(a_forwarded_change_that_arrives_late_is_dropped),
		STORY(save_over_a_slow_link_is_sent_only_once),
		STORY(parallel_copies_over_a_slow_link_do_not_time_out),
		STORY(broken_link_to_the_leader_moves_leadership_to_the_third_node),
		STORY(broken_links_publish_no_half_of_a_save),
		STORY(a_leader_with_broken_links_publishes_no_half_of_a_save),
		STORY(a_connection_to_a_closed_port_is_given_up),
		STORY(doctor_names_a_member_that_loses_packets),
		STORY(health_reports_a_frozen_disk_until_it_thaws),
		STORY(degraded_reads_work_while_the_disk_is_frozen),
		STORY(degraded_reads_work_after_the_disk_has_failed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
