/* Tests space accounting on small disks, with random operations that store more than they write.
 * Users make hard links, xattrs and long paths, rename directories, and keep deleted files open.
 * Root writes all the while.
 *
 * ROOM_SECONDS is the length of both runs together, 14 by default. ROOM_SEED repeats the users'
 * choices.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. */
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define NODES 3
#define USERS 6 /* processes: each of three users works on two nodes */
#define DIRECTORIES 4
#define FILES 12
#define KEPT_MAX 24
#define MIB (UINT64_C(1) << 20)
/* The sum of the table in store/replica/README.md, with an index of 8 MiB. */
#define MEMORY_BYTES_MAX (316 * MIB)

/* Counters in memory that the user processes share with the test. */
struct tally {
	_Atomic bool stop;
	_Atomic uint64_t done;
	_Atomic uint64_t refused;
};

struct user {
	unsigned seed;
	int kept[KEPT_MAX];
	char dir[16];
	char file[32];
};

static char bytes[3 * MIB];

static unsigned draw(struct user *u, unsigned below)
{
	return (unsigned)rand_r(&u->seed) % below;
}

static int errno_of(long result)
{
	return result < 0 ? -errno : 0;
}

static int user_writes(struct user *u)
{
	static const unsigned sizes[] = {100, 4096, 4096, 100000, 100000, 2 * MIB};
	int flags = draw(u, 4) == 0 ? O_APPEND : O_TRUNC;
	return file_put(u->file, flags, bytes + draw(u, MIB), sizes[draw(u, 6)] - draw(u, 100));
}

static int user_links(struct user *u)
{
	char name[64];
	int error = 0;
	for (unsigned left = draw(u, 40); left > 0 && !error; left--) {
		snprintf(name, sizeof(name), "%s.%u", u->file, draw(u, 1000000));
		error = errno_of(link(u->file, name));
	}
	return error;
}

static int user_sets_attribute(struct user *u)
{
	const char *target = draw(u, 4) == 0 ? u->dir : u->file;
	size_t size = draw(u, 2) == 0 ? 480 : draw(u, 60000);
	return errno_of(setxattr(target, "user.a", bytes + draw(u, MIB), size, 0));
}

static int user_touches(struct user *u)
{
	return errno_of(draw(u, 2) == 0 ? utimensat(AT_FDCWD, u->file, NULL, 0)
					: chmod(u->file, 0600 + draw(u, 64)));
}

/* Exchanges the directory with another, which is sometimes at the end of a long path. */
static int user_exchanges(struct user *u)
{
	char other[4000];
	int size = snprintf(other, sizeof(other), "d%u", draw(u, DIRECTORIES));
	for (unsigned depth = draw(u, 3) == 0 ? 1 + draw(u, 12) : 0, i = 0; i < depth; i++) {
		if (i == 0)
			size = snprintf(other, sizeof(other), "long");
		else
			size += snprintf(other + size, sizeof(other) - (size_t)size, "/%0250u", 0);
		mkdir(other, 0755);
	}
	return errno_of(renameat2(AT_FDCWD, u->dir, AT_FDCWD, other, RENAME_EXCHANGE));
}

static int user_keeps_open(struct user *u)
{
	int *kept = &u->kept[draw(u, KEPT_MAX)];
	if (*kept > 0)
		close(*kept);
	*kept = open(u->file, O_RDONLY | O_CLOEXEC);
	if (*kept < 0 && errno == EIO) /* A save of this file was dropped for lack of space. */
		return -ENOSPC;
	return *kept < 0 ? -errno : draw(u, 2) == 0 ? errno_of(unlink(u->file)) : user_writes(u);
}

static int user_symlinks(struct user *u)
{
	char name[64], target[4000];
	snprintf(name, sizeof(name), "%s/s%u", u->dir, draw(u, 1000));
	snprintf(target, sizeof(target), "%0*u", (int)draw(u, sizeof(target) - 1), 0);
	return errno_of(symlink(target, name));
}

/* Another process, or root, may have moved or deleted anything. */
static bool is_expected(int error)
{
	static const int expected[] = {0,      ENOSPC, ENOENT, ESTALE,
				       EEXIST, EMLINK, EINVAL, ENAMETOOLONG};
	for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++)
		if (-error == expected[i])
			return true;
	return false;
}

/* Runs random steps as the user. Returns the first errno that neither a lack of space nor another
 * process explains. */
static int user_runs(const char *mount, unsigned uid, unsigned seed, struct tally *t)
{
	static int (*const steps[])(struct user * u) = {
		user_writes,  user_writes,    user_writes,     user_links,    user_sets_attribute,
		user_touches, user_exchanges, user_keeps_open, user_symlinks,
	};
	struct user u = {.seed = seed};
	if (chdir(path("%s/%u", mount, uid)) || setgid(uid) || setuid(uid) ||
	    prctl(PR_SET_PDEATHSIG, SIGKILL))
		return errno;
	while (!t->stop) {
		snprintf(u.dir, sizeof(u.dir), "d%u", draw(&u, DIRECTORIES));
		snprintf(u.file, sizeof(u.file), "%s/f%u", u.dir, draw(&u, FILES));
		mkdir(u.dir, 0755);
		int error = steps[draw(&u, sizeof(steps) / sizeof(steps[0]))](&u);
		if (!is_expected(error))
			return -error;
		t->done += error == 0;
		t->refused += error == -ENOSPC;
	}
	return 0;
}

static unsigned number_from(const char *variable, unsigned otherwise)
{
	const char *text = getenv(variable);
	return text ? (unsigned)strtoul(text, NULL, 10) : otherwise;
}

static void start_users(struct cluster *c, struct tally *t, pid_t users[USERS])
{
	unsigned seed = number_from("ROOM_SEED", (unsigned)getpid());
	note("ROOM_SEED=%u", seed);
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (char)rand_r(&seed);
	for (unsigned uid = 1000; uid < 1000 + USERS / 2; uid++) {
		assert_int_equal(mkdir(path("%s/%u", c->nodes[0].mount, uid), 0755), 0);
		assert_int_equal(chown(path("%s/%u", c->nodes[0].mount, uid), uid, uid), 0);
	}
	for (unsigned i = 0; i < USERS; i++) {
		assert_true((users[i] = fork()) >= 0);
		if (users[i] == 0)
			_exit(user_runs(c->nodes[i % NODES].mount, 1000 + i / 2, seed + i, t));
	}
}

static uint64_t memory_of(int pid)
{
	char status[4096];
	assert_true(file_read(path("/proc/%d/status", pid), status, sizeof(status)) > 0);
	const char *line = strstr(status, "RssAnon:");
	if (!line)
		cluster_fail("the daemon %d has ended", pid);
	return line ? strtoull(line + strlen("RssAnon:"), NULL, 10) << 10 : 0;
}

/* Root compacts, which frees space for new history, so the users never wait for long. Now and then
 * root also deletes one of their directories. */
static void root_tidies(struct cluster *c, unsigned round)
{
	struct run_result r;
	if (round % 4 == 3) {
		const char *tree = path("%u/%s", 1000 + round % 3, round % 8 == 3 ? "long" : "d0");
		tallyctl(c, /*node=*/0, &r, "del", tree, "--recursive", NULL);
		if (r.status != 0 && !strstr(r.err, "no such key"))
			cluster_fail("root cannot delete: %s", r.err);
		run_result_free(&r);
	}
	tallyctl(c, /*node=*/0, &r, "compact",
		 formatted("%llu",
			   (unsigned long long)node_status_number(c, /*node=*/0, "revision")),
		 NULL);
	run_result_free(&r);
}

struct peaks {
	uint64_t used;
	uint64_t memory;
	unsigned writes;
};

/* Writes through all nodes in turn, which must never fail, and tidies up every two seconds. Records
 * the largest store and memory in *most. */
static void root_works(struct cluster *c, double seconds, struct peaks *most)
{
	double begin = now_seconds();
	for (unsigned tidied = 0; now_seconds() < begin + seconds; most->writes++) {
		int node = (int)(most->writes % NODES);
		const char *name = path("%s/root%u", c->nodes[node].mount, most->writes % 7);
		int error = file_put(name, O_TRUNC, bytes + most->writes % MIB,
				     most->writes % 16 ? 100 : 50000);
		if (error)
			cluster_fail("root's write %u on node %d: %s", most->writes, node + 1,
				     strerror(-error));
		uint64_t used = node_status_number(c, node, "used_bytes"),
			 memory = memory_of(c->nodes[node].pid);
		most->used = MAX(most->used, used);
		most->memory = MAX(most->memory, memory);
		if (now_seconds() > begin + 2 * (tidied + 1))
			root_tidies(c, tidied++);
	}
}

static bool nothing_waits(void *mount)
{
	struct run_result r;
	run_shell(&r, "grep -qx 'tallyfs_dirty_files 0' %s/@metrics", (const char *)mount);
	bool none = r.status == 0;
	run_result_free(&r);
	return none;
}

/* Refused appends wait for space until their files are gone. A daemon would send them at its stop,
 * and wait timeout= for peers that have stopped too. */
static void remove_users_files(struct cluster *c)
{
	for (unsigned uid = 1000; uid < 1000 + USERS / 2; uid++) {
		struct run_result r;
		tallyctl(c, /*node=*/0, &r, "del", formatted("%u", uid), "--recursive", NULL);
		if (r.status != 0)
			cluster_fail("root cannot delete: %s", r.err);
		run_result_free(&r);
	}
	for (int i = 0; i < NODES; i++)
		assert_true(wait_until(nothing_waits, c->nodes[i].mount, CLUSTER_WAIT_MS));
}

/* The store may exceed `quota` by a quarter, and the daemon's memory must stay within its
 * documented bound. */
static void assert_random_load_respects_limits(uint64_t quota)
{
	pid_t users[USERS];
	struct peaks most = {0};
	struct tally *t =
		mmap(NULL, sizeof(*t), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	assert_true(t != MAP_FAILED);
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(
		NODES, formatted("allow_other,timeout=30s,quota=%llu", (unsigned long long)quota));
	for (int i = 0; i < NODES; i++)
		disk_mount(c->nodes[i].data, /*megabytes=*/96);
	cluster_start(c);
	start_users(c, t, users);
	root_works(c, number_from("ROOM_SECONDS", 14) / 2.0, &most);
	t->stop = true;
	for (int i = 0, status; i < USERS; i++) {
		assert_true(await_child_exit(users[i], CLUSTER_WAIT_MS, &status));
		if (status != 0)
			cluster_fail("user process %d: %s", i, strerror(status));
	}
	note("quota %llu MiB: %llu steps, %llu refused, %u writes of root; store at most %.1f MiB, "
	     "file %.1f MiB, daemon %.0f MiB",
	     (unsigned long long)(quota / MIB), (unsigned long long)t->done,
	     (unsigned long long)t->refused, most.writes, (double)most.used / MIB,
	     (double)node_status_number(c, /*node=*/0, "db_bytes") / MIB,
	     (double)most.memory / MIB);
	assert_true(t->done > 0);
	assert_in_range(most.used, 1, quota + quota / 4);
	/* Sanitizers retain freed memory. */
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
	assert_in_range(most.memory, 1, MEMORY_BYTES_MAX);
#endif
	cluster_settle(c);
	remove_users_files(c);
	munmap(t, sizeof(*t));
}

static void random_user_load_stays_within_the_quota_and_never_blocks_root(void **state)
{
	(void)state;
	const uint64_t quota = 24 * MIB; /* Each disk has 96 MiB. */
	assert_random_load_respects_limits(quota);
}

/* The quota is far larger than the disks, so they are the limit. */
static void random_user_load_on_small_disks_never_blocks_root(void **state)
{
	(void)state;
	const uint64_t quota = 8192 * MIB; /* Each disk has 96 MiB. */
	assert_random_load_respects_limits(quota);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(random_user_load_stays_within_the_quota_and_never_blocks_root),
		STORY(random_user_load_on_small_disks_never_blocks_root),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
