/* Tests names that are replaced by rename again and again, on this mount and on another. An open,
 * stat or readlink must get a whole version that the name had during the call. It must never get
 * ESTALE, although the kernel retries a path walk only once.
 *
 * Version v of a file is the number v, padded to a length that also encodes v. The target of a link
 * is the number. Each name has one writer, so versions rise. Each actor is a process.
 *
 * The floor of a call is the oldest version that it may return: the version that any node had put
 * in place before the call. On a serial mount, it is the newest version that this mount has shown
 * or written.
 *
 * tests/kernel plays these races for several users. This test adds links and real threads. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

enum mount_consistency { LINEARIZABLE, SERIAL };

#define NODES 3
/* The last name is a symbolic link, and node 0 writes it. Every other name i is written on node
 * i. */
#define NAMES 3
#define LINK (NAMES - 1)
#define READERS 3 /* on each of the first two nodes */
#define ACTORS (NAMES + 2 * READERS)
#define DIGITS 15
#define LENGTHS 2000

/* The state that all processes share. `begun` and `done` are each name's newest version whose
 * replacement has begun or has completed. `shown` is the newest that a node has shown. */
struct shared {
	struct cluster *c;
	double until;
	_Atomic long begun[NAMES];
	_Atomic long done[NAMES];
	_Atomic long shown[NODES][NAMES];
	bool serial;
	atomic_uint calls;
	atomic_flag told;
	atomic_bool failed;
	char why[512];
};

/* One writing or reading process. `what` is the index of the name that it works on. */
struct actor {
	struct shared *s;
	int node;
	int what;
	unsigned seed;
	char name[192];
	char text[DIGITS + LENGTHS + 2];
};

static void record_failure(struct actor *a, const char *what, long value, long other)
{
	if (!atomic_flag_test_and_set(&a->s->told))
		snprintf(a->s->why, sizeof(a->s->why), "n%d, %s: %s: %ld, %ld", a->node + 1,
			 a->name, what, value, other);
	a->s->failed = true;
}

static bool should_continue(const struct shared *s)
{
	/* A slow machine gets more time to make enough calls. */
	return !s->failed &&
	       now_seconds() < s->until + (s->calls > 100 ? 0 : CLUSTER_WAIT_MS / 1e3);
}

/* --- writers --- */

static size_t length_of(long version)
{
	return DIGITS + 1 + (size_t)(version % LENGTHS);
}

static int put_file(struct actor *a, const char *name, long version)
{
	size_t size = length_of(version);
	snprintf(a->text, sizeof(a->text), "%0*ld\n", DIGITS, version);
	memset(a->text + DIGITS + 1, 'a' + (int)(version % 26), size - DIGITS - 1);
	return file_put(name, O_TRUNC, a->text, size);
}

static int put_link(struct actor *a, const char *name, long version)
{
	snprintf(a->text, sizeof(a->text), "%0*ld", DIGITS, version);
	return symlink(a->text, name) == 0 ? 0 : -errno;
}

static void raise_to(_Atomic long *at, long value)
{
	long now = *at;
	while (now < value && !atomic_compare_exchange_weak(at, &now, value))
		;
}

static void replace(struct actor *a)
{
	struct shared *s = a->s;
	char fresh[224];
	long version = ++s->begun[a->what];
	snprintf(fresh, sizeof(fresh), "%s.new", a->name);
	int error = a->what == LINK ? put_link(a, fresh, version) : put_file(a, fresh, version);
	if (!error && rename(fresh, a->name) != 0)
		error = -errno;
	if (error)
		record_failure(a, "cannot be replaced", version, error);
	s->done[a->what] = version;
	raise_to(&s->shown[a->node][a->what], version);
}

static void set_path(struct actor *a)
{
	snprintf(a->name, sizeof(a->name), "%s/r%d", a->s->c->nodes[a->node].mount, a->what);
}

static void writer_loop(struct actor *a)
{
	set_path(a);
	while (should_continue(a->s))
		replace(a);
}

/* --- readers --- */

static long floor_of(const struct actor *a)
{
	return a->s->serial ? a->s->shown[a->node][a->what] : a->s->done[a->what];
}

/* Checks that a version that was read is between the floor and the newest one. */
static void accept(struct actor *a, long version, long floor, const char *how)
{
	if (version < floor)
		record_failure(a, how, version, floor);
	else if (version > a->s->begun[a->what])
		record_failure(a, "from the future", version, a->s->begun[a->what]);
	raise_to(&a->s->shown[a->node][a->what], version);
}

static void check_open_and_read(struct actor *a, int flags)
{
	char *end;
	long floor = floor_of(a);
	int fd = open(a->name, flags | O_CLOEXEC);
	if (fd < 0) {
		record_failure(a, "cannot be opened", errno, 0);
		return;
	}
	ssize_t size = read(fd, a->text, sizeof(a->text));
	close(fd);
	long version = size > DIGITS ? strtol(a->text, &end, 10) : -1;
	if (version < 1 || (size_t)size != length_of(version) || *end != '\n') {
		record_failure(a, "torn", version, (long)size);
		return;
	}
	for (char *at = end + 1; at < a->text + size; at++)
		if (*at != 'a' + (int)(version % 26))
			record_failure(a, "a mix", version, at - a->text);
	accept(a, version, floor, "old, by open");
}

/* Checks the size from stat(2). Of all versions with that size, it assumes the one nearest to the
 * floor. */
static void check_stat(struct actor *a)
{
	struct stat st;
	long floor = floor_of(a);
	if (stat(a->name, &st) != 0) {
		record_failure(a, "cannot be asked for attributes", errno, 0);
		return;
	}
	long ahead = (st.st_size - (off_t)length_of(floor) + LENGTHS) % LENGTHS;
	if (ahead < LENGTHS / 2)
		accept(a, floor + ahead, floor, "old, by stat");
	else
		record_failure(a, "old, by stat", (long)st.st_size, floor);
}

static void check_readlink(struct actor *a)
{
	long floor = floor_of(a);
	ssize_t size = readlink(a->name, a->text, sizeof(a->text) - 1);
	if (size < 0) {
		record_failure(a, "cannot be followed", errno, 0);
		return;
	}
	a->text[size] = '\0';
	accept(a, strtol(a->text, NULL, 10), floor, "old, by readlink");
}

static void check_other_call(struct actor *a)
{
	char value[32];
	const char *what;
	bool well = true;
	switch (rand_r(&a->seed) % 3) {
	case 0:
		what = "cannot be asked for its version";
		well = getxattr(a->name, "user.tallyfs.version", value, sizeof(value)) > 0;
		break;
	case 1:
		what = "cannot be asked for access";
		well = access(a->name, R_OK) == 0;
		break;
	default:
		what = "cannot be changed";
		well = chmod(a->name, 0644) == 0;
	}
	if (!well)
		record_failure(a, what, errno, 0);
}

static void reader_loop(struct actor *a)
{
	while (should_continue(a->s)) {
		a->what = (int)(rand_r(&a->seed) % NAMES);
		set_path(a);
		unsigned how = rand_r(&a->seed) % 8;
		if (a->what == LINK)
			check_readlink(a);
		else if (how == 0)
			check_other_call(a);
		else if (how < 3)
			check_stat(a);
		else
			check_open_and_read(a, how == 3 ? O_RDWR : O_RDONLY);
		a->s->calls++;
	}
}

/* --- running the test --- */

/* Starts actor i in its own process. The first NAMES actors write, and the others read. */
static pid_t start(struct shared *s, int i, unsigned seed)
{
	static struct actor actor;
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	bool writes = i < NAMES;
	actor = (struct actor){.s = s, .seed = seed + (unsigned)i, .what = i, .node = i % 2};
	writes ? writer_loop(&actor) : reader_loop(&actor);
	_exit(0);
}

static void make_all(struct shared *s)
{
	static struct actor actor;
	for (int i = 0; i < NAMES; i++) {
		actor = (struct actor){.s = s, .what = i};
		set_path(&actor);
		replace(&actor);
	}
	cluster_settle(s->c);
}

static void assert_reads_succeed_during_renames(const char *options,
						enum mount_consistency consistency)
{
	pid_t actors[ACTORS];
	unsigned seed = (unsigned)time(NULL);
	struct shared *s =
		mmap(NULL, sizeof(*s), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int status = 0, failed = 0;

	assert_ptr_not_equal(s, MAP_FAILED);
	s->c = cluster_up(NODES, options);
	s->serial = consistency == SERIAL;
	make_all(s);
	note("%s: seed %u", options, seed);
	s->until = now_seconds() + scaled_count(3);
	for (int i = 0; i < ACTORS; i++)
		actors[i] = start(s, i, seed);
	for (int i = 0; i < ACTORS; i++)
		failed +=
			actors[i] < 0 || waitpid(actors[i], &status, 0) != actors[i] || status != 0;
	note("%ld, %ld and %ld versions, %u calls", s->done[0], s->done[1], s->done[2], s->calls);
	if (s->failed || failed)
		cluster_fail("%s (%d of them failed)", s->why, failed);
	assert_true(s->calls > 100);
	munmap(s, sizeof(*s));
}

/* Writers on two nodes keep renaming new versions over three names. Each open, stat and readlink
 * must find a complete and current version. */
static void replace_by_rename_is_atomic_on_linearizable_mounts(void **state)
{
	(void)state;
	assert_reads_succeed_during_renames("timeout=30s", LINEARIZABLE);
}

/* Writers on two nodes keep renaming new versions over three names. Each open, stat and readlink
 * must find a complete version, no older than the last that its mount returned. */
static void replace_by_rename_is_atomic_on_serial_mounts(void **state)
{
	(void)state;
	assert_reads_succeed_during_renames("timeout=30s,consistency=serial", SERIAL);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(replace_by_rename_is_atomic_on_linearizable_mounts),
		TEST(replace_by_rename_is_atomic_on_serial_mounts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
