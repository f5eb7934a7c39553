/* Tests bind mounts of single files, and other opens for which the kernel sends no LOOKUP.
 *
 * Most tests save a file on the leader (`there`), and open it through a follower (`here`), whose
 * file is bind-mounted at `bound`. Without a LOOKUP, the OPEN itself must pass the read barrier.
 * The tests that use victim.h stop a daemon (the "victim") at a breakpoint; those need
 * keep_mount=. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/victim.h"

#include "base/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

enum mount_lag { NEVER_LAGS, MAY_LAG };
enum remote_change { DURING_CHMOD, DURING_SAVE };

#define OPENERS 4
#define OPENS 200

static struct cluster *c;
/* These are the file's paths on a follower, on the leader, and at the bind mount. */
static const char *here, *there, *bound;
static int follower;

static void start_cluster_with_file(const char *options)
{
	c = cluster_up(3, options);
	int leader = cluster_leader(c);
	follower = (leader + 1) % 3;
	here = path("%s/f", c->nodes[follower].mount);
	there = path("%s/f", c->nodes[leader].mount);
	bound = path("%s/bound", c->dir);
	assert_int_equal(file_write(bound, ""), 0);
	assert_int_equal(file_write(there, "first"), 0);
	cluster_settle(c);
}

static int teardown(void **state)
{
	if (bound)
		umount2(bound, MNT_DETACH);
	return cluster_teardown(state);
}

/* Returns the content of save number i. The versions grow and shrink in turn. */
static const char *version(int i)
{
	return formatted("%0*d", i % 2 ? 3 : 5000 + i, i);
}

static void assert_content(const char *name, const char *text)
{
	char got[8192] = "";
	struct stat st;
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	ssize_t size = read(fd, got, sizeof(got) - 1);
	int error = fstat(fd, &st);

	close(fd);
	assert_int_equal(error, 0);
	assert_int_equal(size, strlen(text));
	assert_int_equal(st.st_size, size);
	assert_string_equal(got, text);
}

/* Saves the file 40 times on the leader, and reads each version through the follower's bind mount.
 * With MAY_LAG, it first waits for the follower to catch up. Some rounds call stat(2), which must
 * not make the open stale. */
static void assert_each_open_reads_latest_save(const char *options, enum mount_lag lag)
{
	struct stat st;

	start_cluster_with_file(options);
	assert_int_equal(mount(here, bound, NULL, MS_BIND, NULL), 0);
	for (int i = 0; i < 40; i++) {
		/* The LOOKUP of an earlier call must not count for the open, once the follower has
		 * received the save. Until then it counts for 0.1 s
		 * (docs/semantics.md). */
		bool looks_up = i % 3 == 0;
		if (looks_up)
			assert_int_equal(stat(here, &st), 0);
		assert_int_equal(file_write(there, version(i)), 0);
		if (lag == MAY_LAG || looks_up) {
			assert_content(there, version(i));
			cluster_settle(c);
		}
		if (i % 5 == 4)
			assert_int_equal(stat(bound, &st), 0);
		assert_content(bound, version(i));
	}
}

static void a_bound_file_is_up_to_date_at_each_open(void **state)
{
	(void)state;
	assert_each_open_reads_latest_save(DEFAULT_OPTIONS, NEVER_LAGS);
	/* An append through the bind mount, and a save on the follower itself, use the newest
	 * version too. */
	assert_int_equal(file_write(there, "a"), 0);
	assert_int_equal(file_append(bound, "b"), 0);
	assert_content(there, "ab");
	assert_int_equal(file_write(here, "local"), 0);
	assert_content(bound, "local");
}

static void bind_mounted_file_is_current_on_a_leased_mount(void **state)
{
	(void)state;
	assert_each_open_reads_latest_save("consistency=leased", NEVER_LAGS);
}

static void bind_mounted_file_is_current_once_a_serial_mount_catches_up(void **state)
{
	(void)state;
	assert_each_open_reads_latest_save("consistency=serial", MAY_LAG);
}

static void file_reopened_through_proc_is_current(void **state)
{
	(void)state;
	start_cluster_with_file(DEFAULT_OPTIONS);
	int fd = open(here, O_PATH | O_CLOEXEC);
	for (int i = 0; i < 20; i++) {
		assert_int_equal(file_write(there, version(i)), 0);
		/* The LOOKUP for O_PATH counts until the follower has received a save. */
		if (i == 0)
			cluster_settle(c);
		assert_content(path("/proc/self/fd/%d", fd), version(i));
	}
	close(fd);
}

/* The bind mount shares the descriptor's inode, so an open moves both to the newest version. */
static void assert_open_moves_a_descriptor(const char *options)
{
	char got[8] = "";

	start_cluster_with_file(options);
	assert_int_equal(mount(here, bound, NULL, MS_BIND, NULL), 0);
	int fd = open(bound, O_RDONLY | O_CLOEXEC);
	assert_int_equal(file_append(there, "+"), 0);
	cluster_settle(c);
	assert_content(bound, "first+");
	assert_int_equal(file_write(there, "second"), 0);
	cluster_settle(c);
	assert_content(here, "second");
	assert_int_equal(pread(fd, got, sizeof(got) - 1, 0), 6);
	assert_string_equal(got, "first+");
	assert_content(bound, "second");
	assert_int_equal(pread(fd, got, sizeof(got) - 1, 0), 6);
	assert_string_equal(got, "second");
	close(fd);
}

static void a_bound_file_is_up_to_date_while_it_is_open(void **state)
{
	(void)state;
	assert_open_moves_a_descriptor(DEFAULT_OPTIONS);
}

static void a_bound_file_is_up_to_date_while_it_is_open_on_a_serial_mount(void **state)
{
	(void)state;
	assert_open_moves_a_descriptor("consistency=serial");
}

/* The file is rewritten between the LOOKUP and the OPEN of a second reader. */
static void a_slow_open_by_path_leaves_an_earlier_reader_its_version(void **state)
{
	char got[8] = "";

	(void)state;
	victim_cluster_up(2, "keep_mount=60s");
	assert_int_equal(file_write(other_node_path("f"), "first"), 0);
	int early = must_open(victim_path("f"), O_RDONLY);
	breakpoint_set(AT_RECEIVED(FUSE_OPEN));
	struct blocked_call *opener = blocked_call_start((struct blocked_call){
		.kind = CALL_OPEN, .text = victim_path("f"), .flags = O_RDONLY});
	breakpoint_await(AT_RECEIVED(FUSE_OPEN));
	assert_int_equal(file_write(other_node_path("f"), "other"), 0);
	breakpoint_clear(AT_RECEIVED(FUSE_OPEN));
	assert_int_equal(close(blocked_call_join(opener)), 0);
	assert_int_equal(read(early, got, sizeof(got) - 1), 5);
	assert_string_equal(got, "first");
	close(early);
}

/* Returns 0 if the read yields only the bytes of "short", and -ERANGE if zeros follow them or it
 * fails. */
static int read_two_pages(int fd)
{
	char got[8192];
	ssize_t size = read(fd, got, sizeof(got));

	return size == (ssize_t)strlen("short") ? 0 : -ERANGE;
}

static bool has_grown(void *fd)
{
	struct stat st;

	return fstat(*(int *)fd, &st) == 0 && st.st_size > 1;
}

/* Starts two nodes. The other node creates "f" with 20,000 bytes, and "later" with one. With two
 * nodes, the victim has received each save that has succeeded. */
static void start_with_long_file(void)
{
	static const char zeros[20000];

	victim_cluster_up(2, "keep_mount=60s");
	assert_int_equal(file_put(other_node_path("f"), /*flags=*/0, zeros, sizeof(zeros)), 0);
	assert_int_equal(file_write(other_node_path("later"), "1"), 0);
}

/* `fd` is open on "f", which has shrunk to "short". Holds the reply to its first READ while the
 * other node changes the file, and asserts that the read does not get the old length. Closes `fd`.
 * The kernel learns the shorter size from the reply to the READ, unless an invalidation overtakes
 * that reply. The file "later" shows when the daemon has handled the next change. */
static void assert_no_zeros(int fd, enum remote_change change)
{
	int later = must_open(victim_path("later"), O_RDONLY);

	breakpoint_set(AT_REPLYING(FUSE_READ));
	struct blocked_call *reader = blocked_call_start((struct blocked_call){
		.kind = CALL_FUNCTION, .function = read_two_pages, .flags = fd});
	breakpoint_await(AT_REPLYING(FUSE_READ));
	assert_int_equal(change == DURING_SAVE ? file_write(other_node_path("f"), "more")
					       : chmod(other_node_path("f"), 0600),
			 0);
	assert_int_equal(file_append(other_node_path("later"), "2"), 0);
	bool handled = wait_until(has_grown, &later, CLUSTER_WAIT_MS);
	breakpoint_clear(AT_REPLYING(FUSE_READ));
	int result = blocked_call_join(reader);
	close(fd);
	close(later);
	assert_true(handled);
	assert_int_equal(result, 0);
}

static void a_save_during_the_first_read_of_a_shorter_version_adds_no_zeros(void **state)
{
	(void)state;
	start_with_long_file();
	int held = must_open(victim_path("f"), O_PATH);
	/* After a LOOKUP of another file, the open below is not taken for one by path. */
	assert_int_equal(access(victim_path("later"), F_OK), 0);
	assert_int_equal(file_write(other_node_path("f"), "short"), 0);
	int fd = must_open(path("/proc/self/fd/%d", held), O_RDONLY);
	close(held);
	assert_no_zeros(fd, DURING_SAVE);
}

/* Another node shortens the file between the LOOKUP and the OPEN. The daemon takes this open for
 * one without a LOOKUP, and so switches its inode. */
static void chmod_during_first_read_of_a_shrunken_file_adds_no_zeros(void **state)
{
	(void)state;
	start_with_long_file();
	breakpoint_set(AT_RECEIVED(FUSE_OPEN));
	struct blocked_call *opener = blocked_call_start((struct blocked_call){
		.kind = CALL_OPEN, .text = victim_path("f"), .flags = O_RDONLY});
	breakpoint_await(AT_RECEIVED(FUSE_OPEN));
	assert_int_equal(file_write(other_node_path("f"), "short"), 0);
	breakpoint_clear(AT_RECEIVED(FUSE_OPEN));
	int fd = blocked_call_join(opener);
	void *mapping = mmap(NULL, 1, PROT_READ, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(mapping, MAP_FAILED);
	munmap(mapping, 1);
	assert_no_zeros(fd, DURING_CHMOD);
}

/* Returns how many read barriers the follower has passed. */
static long read_barrier_count(void)
{
	static const char name[] = "\ntallyfs_read_barriers_total ";
	size_t size;
	char *text = file_load(path("%s/@metrics", c->nodes[follower].mount), &size);

	assert_non_null(text);
	const char *line = strstr(text, name);
	assert_non_null(line);
	long count = strtol(line + strlen(name), NULL, 10);
	free(text);
	return count;
}

/* The body of a thread. Returns NULL unless an open fails. */
static void *open_often(void *name)
{
	for (int i = 0; i < OPENS; i++)
		if (try_open(name, O_RDONLY))
			return name;
	return NULL;
}

/* Returns the number of barriers that OPENERS threads cause with OPENS opens each. */
static long barriers_of_opens(const char *name)
{
	pthread_t threads[OPENERS];
	long before = read_barrier_count();
	void *failed;

	for (int i = 0; i < OPENERS; i++)
		assert_int_equal(
			pthread_create(&threads[i], NULL, open_often, (void *)(uintptr_t)name), 0);
	for (int i = 0; i < OPENERS; i++) {
		assert_int_equal(pthread_join(threads[i], &failed), 0);
		assert_null(failed);
	}
	return read_barrier_count() - before;
}

/* A thread that is not scheduled for long between LOOKUP and OPEN passes a second barrier. */
static void open_costs_one_read_barrier_with_or_without_a_bind_mount(void **state)
{
	(void)state;
	start_cluster_with_file(DEFAULT_OPTIONS);
	assert_int_equal(mount(here, bound, NULL, MS_BIND, NULL), 0);
	assert_int_equal(barriers_of_opens(bound), OPENERS * OPENS);
	assert_in_range(barriers_of_opens(here), OPENERS * OPENS, OPENERS * OPENS + OPENERS);
}

/* Binds and unbinds the file for 10 ms. */
static void bind_for_a_while(const char *name)
{
	for (int64_t end_ns = clock_mono_ns() + 10000000; clock_mono_ns() < end_ns;) {
		if (mount(name, bound, NULL, MS_BIND, NULL) < 0)
			cluster_fail("binding %s: %s", name, strerror(errno));
		assert_int_equal(umount2(bound, MNT_DETACH), 0);
	}
}

/* The follower binds each file just after the leader has created it, which races with the daemon's
 * replay of that create for inotify. Each bind must succeed, and each IN_CREATE must arrive in
 * order. */
static void with_inotify_a_new_file_can_be_bound_and_raises_its_event(void **state)
{
	const int files = 150;
	char events[4096] __attribute__((aligned(__alignof__(struct inotify_event))));

	(void)state;
	start_cluster_with_file("inotify");
	struct pollfd watch = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};
	assert_true(inotify_add_watch(watch.fd, c->nodes[follower].mount, IN_CREATE) > 0);
	for (int i = 0; i < files; i++) {
		assert_int_equal(file_write(formatted("%s%d", there, i), "text"), 0);
		bind_for_a_while(formatted("%s%d", here, i));
	}
	for (int seen = 0; seen < files;) {
		assert_int_equal(poll(&watch, 1, CLUSTER_WAIT_MS), 1);
		ssize_t size = read(watch.fd, events, sizeof(events));
		for (ssize_t at = 0; at < size;) {
			const struct inotify_event *e = (const void *)(events + at);
			if (strcmp(e->name, "f") != 0)
				assert_string_equal(e->name, path("f%d", seen++));
			at += (ssize_t)(sizeof(*e) + e->len);
		}
	}
	close(watch.fd);
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)
#define VICTIM_TEST(name) cmocka_unit_test_teardown(name, victim_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_bound_file_is_up_to_date_at_each_open),
		TEST(bind_mounted_file_is_current_on_a_leased_mount),
		VICTIM_TEST(a_save_during_the_first_read_of_a_shorter_version_adds_no_zeros),
		VICTIM_TEST(chmod_during_first_read_of_a_shrunken_file_adds_no_zeros),
		TEST(bind_mounted_file_is_current_once_a_serial_mount_catches_up),
		TEST(a_bound_file_is_up_to_date_while_it_is_open),
		TEST(a_bound_file_is_up_to_date_while_it_is_open_on_a_serial_mount),
		VICTIM_TEST(a_slow_open_by_path_leaves_an_earlier_reader_its_version),
		TEST(open_costs_one_read_barrier_with_or_without_a_bind_mount),
		TEST(with_inotify_a_new_file_can_be_bound_and_raises_its_event),
		TEST(file_reopened_through_proc_is_current),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
