/* faults.c: implements the functions that faults.h describes. */
#include "tests/lib/faults.h"

#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/mixed_load.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"
#include "tests/lib/wall_clock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define LOSS_PERCENT 20
#define DISORDER "delay 20ms 15ms loss 2% duplicate 5% reorder 20% 50%"
#define FILL_BYTES 65536
#define ATTRIBUTE_BYTES 60000
#define ATTRIBUTES 2000
#define STILL_ATTRIBUTES 10
#define MONTH_S 2592000L
#define EXT4_SHUTDOWN _IOR('X', 125, uint32_t)
#define EXT4_SHUTDOWN_NO_FLUSH 2

static bool disks;

const char *fault_name(enum fault_kind kind)
{
	static const char *const names[FAULT_KINDS] = {
		[FAULT_CUT_FOLLOWER] = "a follower is cut off",
		[FAULT_CUT_LEADER] = "the leader is cut off",
		[FAULT_LEADER_DEAF] = "nothing reaches the leader",
		[FAULT_LEADER_MUTE] = "nothing comes from the leader",
		[FAULT_LINK_DOWN] = "a cable is pulled",
		[FAULT_LOSS] = "every fifth packet is lost",
		[FAULT_DISORDER] = "packets are late, doubled and out of order",
		[FAULT_STOP_FOLLOWER] = "a follower is stopped",
		[FAULT_STOP_LEADER] = "the leader is stopped",
		[FAULT_KILL_FOLLOWER] = "a follower is killed",
		[FAULT_KILL_LEADER] = "the leader is killed",
		[FAULT_KILL_ALL] = "all nodes are killed",
		[FAULT_TWO_LOST] = "a follower is cut off, the leader is killed",
		[FAULT_MINORITY] = "the leader and a follower are cut off",
		[FAULT_ONE_WAY] = "only the leader hears a follower",
		[FAULT_DISK_LOST] = "a follower loses its disk",
		[FAULT_FOLLOWER_ROLLED_BACK] = "a follower is rolled back",
		[FAULT_LEADER_ROLLED_BACK] = "the leader is rolled back",
		[FAULT_DISK_FULL] = "a disk is full",
		[FAULT_DISKS_FULL] = "all disks are full but one",
		[FAULT_WRONG_CLOCK] = "a clock is wrong",
	};
	return names[kind];
}

bool fault_lets_read(enum fault_kind kind)
{
	return kind == FAULT_DISK_FULL || kind == FAULT_DISKS_FULL || kind == FAULT_WRONG_CLOCK;
}

const char *faults_disks(struct cluster *c, int megabytes)
{
	char why[256];
	struct run_result r;
	disks = false;
	for (int i = 0; i < c->count; i++) {
		const char *data = c->nodes[i].data;
		run_shell(&r,
			  "truncate -s %dM %s.img && mkfs.ext4 -q -F -m 0 -E nodiscard %s.img && "
			  "mount -o loop %s.img %s && rmdir "
			  "%s/lost+found",
			  megabytes, data, data, data, data, data);
		if (r.status != 0)
			snprintf(why, sizeof(why), "no ext4 on a loop device here: %.200s", r.err);
		int status = r.status;
		run_result_free(&r);
		if (status != 0)
			return intern(why);
	}
	disks = true;
	return NULL;
}

static bool unmounts(void *data)
{
	return umount(data) == 0;
}

void faults_lose_unsynced(struct cluster *c, int node)
{
	struct run_result r;
	char *data = c->nodes[node].data;
	int fd = open(data, O_RDONLY | O_CLOEXEC);
	assert_true(disks);
	assert_int_equal(ioctl(fd, EXT4_SHUTDOWN, &(uint32_t){EXT4_SHUTDOWN_NO_FLUSH}), 0);
	close(fd);
	/* The daemon's helper processes may still be exiting. */
	assert_true(wait_until(unmounts, data, CLUSTER_WAIT_MS));
	run_shell(&r, "mount -o loop %s.img %s", data, data);
	if (r.status != 0)
		cluster_fail("cannot mount %s again: %s", data, r.err);
	run_result_free(&r);
}

const char *fault_missing(const struct cluster *c, enum fault_kind kind)
{
	if ((kind == FAULT_TWO_LOST || kind == FAULT_MINORITY) && c->count < 5)
		return "the rest would be no majority";
	if (kind == FAULT_DISORDER)
		return netns_netem_missing();
	if ((kind == FAULT_DISK_FULL || kind == FAULT_DISKS_FULL) && !disks)
		return "the nodes have no disks of their own";
	return NULL;
}

/* --- networks --- */

enum { INCOMING = 1, OUTGOING = 2 };

static void cut(struct cluster *c, int node, unsigned directions)
{
	for (int i = 0; i < c->count; i++) {
		if (i != node && directions & INCOMING)
			netns_cut(i, node);
		if (i != node && directions & OUTGOING)
			netns_cut(node, i);
	}
}

static void cut_pair(struct cluster *c, int a, int b)
{
	for (int i = 0; i < c->count; i++) {
		if (i == a || i == b)
			continue;
		netns_cut(a, i);
		netns_cut(b, i);
		netns_cut(i, a);
		netns_cut(i, b);
	}
}

static void cut_to_followers(struct cluster *c, int node)
{
	int leader = cluster_leader(c);
	for (int i = 0; i < c->count; i++)
		if (i != node && i != leader)
			netns_cut(node, i);
}

static void lose_everywhere(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		netns_lose(i, LOSS_PERCENT);
}

static void disorder_everywhere(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		netns_netem(i, DISORDER);
}

/* --- disks --- */

static const char *ballast(const struct cluster *c, int node)
{
	return path("%s/ballast", c->nodes[node].data);
}

static void fill_disk(struct cluster *c, int node)
{
	static const char zeros[FILL_BYTES];
	struct statvfs st;
	int fd = open(ballast(c, node), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_true(fd >= 0);
	assert_int_equal(statvfs(c->nodes[node].data, &st), 0);
	/* Allocate nearly all free space at once, then fill the rest with ever smaller writes. The
	 * daemon uses up space at the same time. */
	off_t size = (off_t)(st.f_bavail * st.f_frsize) - FILL_BYTES;
	if (size > 0 && posix_fallocate(fd, 0, size) != 0)
		size = 0;
	lseek(fd, 0, SEEK_END);
	for (size_t piece = FILL_BYTES; piece > 0;)
		if (write(fd, zeros, piece) < 0)
			piece /= 2;
	fsync(fd);
	close(fd);
}

static void empty_disk(struct cluster *c, int node)
{
	struct run_result r;
	run_shell(&r, "rm -rf %s/*", c->nodes[node].data);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

static bool is_rollback(enum fault_kind kind)
{
	return kind == FAULT_FOLLOWER_ROLLED_BACK || kind == FAULT_LEADER_ROLLED_BACK;
}

/* Copies the node's data directory. The shell itself stops the node, because a program that the
 * test starts while the node is stopped would block on the node's mount. */
static void take_snapshot(const struct cluster_node *n)
{
	struct run_result r;
	run_shell(&r,
		  "kill -STOP %d; while grep -L '^State:.[TZ]' /proc/%d/task/*/status | grep -q .; "
		  "do :; done; "
		  "cp -a --sparse=always -T %s %s.snapshot; copied=$?; kill -CONT %d; exit $copied",
		  n->pid, n->pid, n->data, n->data, n->pid);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

static bool is_filled(const struct fault *f, int node)
{
	return f->kind == FAULT_DISK_FULL ? node == f->victim
					  : f->kind == FAULT_DISKS_FULL && node != f->victim;
}

struct filling {
	struct cluster *c;
	const struct fault *f;
};

/* Returns true once all filled nodes report a full disk. Each call grows the ballast files by the
 * space that was freed meanwhile. */
static bool say_disk_full(void *ctx)
{
	const struct filling *w = ctx;
	char health[256];
	bool all = true;
	for (int i = 0; i < w->c->count; i++) {
		if (!is_filled(w->f, i))
			continue;
		fill_disk(w->c, i);
		all = all && node_status_field(w->c, i, "health", health, sizeof(health)) &&
		      strstr(health, "disk is nearly full: ");
	}
	return all;
}

static uint64_t applied_with_full_disks(const struct cluster *c, const struct fault *f)
{
	uint64_t sum = 0;
	for (int i = 0; i < c->count; i++)
		sum += is_filled(f, i) ? node_status_number(c, i, "applied_index") : 0;
	return sum;
}

/* Sets large xattrs until the log has no free space either. The nodes with full disks then stop
 * applying. If they are the majority, the cluster accepts no more writes. */
static void fill_log(struct cluster *c, const struct fault *f)
{
	static char value[ATTRIBUTE_BYTES];
	int still = 0, writer = f->kind == FAULT_DISK_FULL ? (f->victim + 1) % c->count : f->victim;
	uint64_t before = 0;
	for (int i = 0; i < ATTRIBUTES && still < STILL_ATTRIBUTES; i++) {
		memset(value, 'a' + i % 26, sizeof(value));
		if (setxattr(c->nodes[writer].mount, "user.large", value, sizeof(value), 0) != 0) {
			assert_int_equal(errno, ETIMEDOUT);
			return;
		}
		uint64_t now = applied_with_full_disks(c, f);
		still = now == before ? still + 1 : 0;
		before = now;
	}
	if (still < STILL_ATTRIBUTES)
		cluster_fail("%s, and the nodes go on writing", f->what);
}

static void fill_until_they_say_so(struct cluster *c, const struct fault *f)
{
	struct filling w = {c, f};
	if (!wait_until(say_disk_full, &w, CLUSTER_WAIT_MS))
		cluster_fail("%s, and the nodes do not say so", f->what);
	if (f->fills_log)
		fill_log(c, f);
}

/* --- clocks --- */

/* Returns a jump of 79 seconds to 30 days. Each power of two is equally likely. */
static long draw_jump(uint32_t random)
{
	long jump_s = MONTH_S >> (random >> 8) % 16;
	return random >> 16 & 1 ? jump_s : -jump_s;
}

/* --- injecting and healing --- */

static int choose(struct cluster *c, enum fault_kind kind, uint32_t random)
{
	int leader = cluster_leader(c);
	switch (kind) {
	case FAULT_CUT_LEADER:
	case FAULT_LEADER_DEAF:
	case FAULT_LEADER_MUTE:
	case FAULT_STOP_LEADER:
	case FAULT_KILL_LEADER:
	case FAULT_LEADER_ROLLED_BACK:
	case FAULT_TWO_LOST:
	case FAULT_MINORITY:
		return leader;
	case FAULT_ONE_WAY:
	case FAULT_CUT_FOLLOWER:
	case FAULT_STOP_FOLLOWER:
	case FAULT_KILL_FOLLOWER:
	case FAULT_FOLLOWER_ROLLED_BACK:
	case FAULT_DISK_LOST:
		return (leader + 1 + (int)(random % (uint32_t)(c->count - 1))) % c->count;
	case FAULT_LINK_DOWN:
	case FAULT_DISK_FULL:
	case FAULT_DISKS_FULL:
	case FAULT_WRONG_CLOCK:
		return (int)(random % (uint32_t)c->count);
	default:
		return -1;
	}
}

static void kill_all(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		node_kill(c, i);
}

static void kill_one_and_cut_next(struct cluster *c, int victim)
{
	cut(c, (victim + 1) % c->count, INCOMING | OUTGOING);
	node_kill(c, victim);
}

static void kill_and_empty_disk(struct cluster *c, int victim)
{
	node_kill(c, victim);
	empty_disk(c, victim);
}

static void happen(struct cluster *c, const struct fault *f)
{
	switch (f->kind) {
	case FAULT_CUT_FOLLOWER:
	case FAULT_CUT_LEADER:
		cut(c, f->victim, INCOMING | OUTGOING);
		break;
	case FAULT_LEADER_DEAF:
		cut(c, f->victim, INCOMING);
		break;
	case FAULT_LEADER_MUTE:
		cut(c, f->victim, OUTGOING);
		break;
	case FAULT_LINK_DOWN:
		netns_link(f->victim, LINK_DOWN);
		break;
	case FAULT_LOSS:
		lose_everywhere(c);
		break;
	case FAULT_DISORDER:
		disorder_everywhere(c);
		break;
	case FAULT_STOP_FOLLOWER:
	case FAULT_STOP_LEADER:
		node_pause(c, f->victim);
		break;
	case FAULT_KILL_FOLLOWER:
	case FAULT_KILL_LEADER:
		node_kill(c, f->victim);
		break;
	case FAULT_KILL_ALL:
		kill_all(c);
		break;
	case FAULT_TWO_LOST:
		kill_one_and_cut_next(c, f->victim);
		break;
	case FAULT_MINORITY:
		cut_pair(c, f->victim, (f->victim + 1) % c->count);
		break;
	case FAULT_ONE_WAY:
		cut_to_followers(c, f->victim);
		break;
	case FAULT_DISK_LOST:
		kill_and_empty_disk(c, f->victim);
		break;
	case FAULT_FOLLOWER_ROLLED_BACK:
	case FAULT_LEADER_ROLLED_BACK:
		take_snapshot(&c->nodes[f->victim]);
		break;
	case FAULT_DISK_FULL:
	case FAULT_DISKS_FULL:
		fill_until_they_say_so(c, f);
		break;
	case FAULT_WRONG_CLOCK:
		wall_clock_set(c, f->victim, f->ahead_s);
		break;
	case FAULT_KINDS:
		break;
	}
}

struct fault fault_begin(struct cluster *c, enum fault_kind kind, uint32_t random)
{
	struct fault f = {.kind = kind, .victim = choose(c, kind, random)};
	char more[32] = "";
	if (kind == FAULT_WRONG_CLOCK) {
		f.ahead_s = draw_jump(random);
		snprintf(more, sizeof(more), " by %+ld s", f.ahead_s);
	} else if (kind == FAULT_DISK_FULL || kind == FAULT_DISKS_FULL) {
		f.fills_log = random >> 8 & 1;
		snprintf(more, sizeof(more), "%s", f.fills_log ? ", logs too" : "");
	} else if (is_rollback(kind)) {
		f.reboots = random >> 8 & 1;
		snprintf(more, sizeof(more), "%s", f.reboots ? " over a boot" : "");
	}
	int size = snprintf(f.what, sizeof(f.what), "%s%s", fault_name(kind), more);
	if (f.victim >= 0)
		snprintf(f.what + size, sizeof(f.what) - (size_t)size, " (n%d)", f.victim + 1);
	happen(c, &f);
	return f;
}

static void restart(struct cluster *c, int node, struct mixed_load *load)
{
	if (load)
		mixed_node_restarted(load, node);
	node_spawn(c, node);
}

static void roll_back(struct cluster *c, const struct fault *f, struct mixed_load *load)
{
	const char *data = c->nodes[f->victim].data, *snapshot = path("%s.snapshot", data);
	if (f->reboots) {
		node_kill(c, f->victim);
		restart(c, f->victim, load);
		node_await_mount(c, f->victim);
	}
	kill_and_empty_disk(c, f->victim);
	dir_copy(snapshot, data);
	dir_remove(snapshot);
}

void fault_heal(struct cluster *c, const struct fault *f, struct mixed_load *load)
{
	/* Resume stopped nodes first. A child process closes the files that this process has open
	 * on the mounts, and would block on a stopped node. */
	for (int i = 0; i < c->count; i++)
		if (c->nodes[i].stopped)
			node_resume(c, i);
	netns_heal();
	if (is_rollback(f->kind))
		roll_back(c, f, load);
	for (int i = 0; i < c->count; i++)
		if (c->nodes[i].pid == 0)
			restart(c, i, load);
	for (int i = 0; i < c->count; i++)
		node_await_mount(c, i);
	/* The daemons resume by themselves once space is free. */
	for (int i = 0; i < c->count; i++)
		if (is_filled(f, i))
			unlink(ballast(c, i));
	if (f->kind == FAULT_WRONG_CLOCK)
		wall_clock_set(c, f->victim, 0);
}
