/* Tests files that programs on several machines map and lock, or read with O_DIRECT.
 *
 * Taking a lock refreshes a mapping, and releasing one publishes the bytes that changed. A file
 * whose mapping changes in other ways under locks counts as shared memory, and only one machine may
 * map it. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/shell_tests.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* The indexes of the nodes. */

/* No timer publishes an open file, so only locks, syncs and closes do. */
#define OPTIONS "writeback_idle=0"
#define PAGE 4096
#define WORK_MS 120000

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

static int open_on(const struct cluster *c, int node, int flags)
{
	int fd = open(at(c, node, "f"), flags | O_CLOEXEC);
	assert_true(fd >= 0);
	return fd;
}

static bool lock_byte(int fd, short type, off_t byte)
{
	return fcntl(fd, F_OFD_SETLKW,
		     &(struct flock){.l_type = type, .l_start = byte, .l_len = 1}) == 0;
}

/* The file "f" is one page of zeros. */
static struct cluster *cluster_with_page(int count, const char *options)
{
	static const char zeros[PAGE];
	struct cluster *c = cluster_up(count, options);
	assert_int_equal(file_put(at(c, N1, "f"), 0, zeros, PAGE), 0);
	cluster_settle(c);
	return c;
}

struct mapped {
	int fd;
	uint8_t *bytes;
};

static struct mapped map_on(const struct cluster *c, int node)
{
	struct mapped m = {.fd = open_on(c, node, O_RDWR)};
	m.bytes = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, m.fd, 0);
	assert_ptr_not_equal(m.bytes, MAP_FAILED);
	return m;
}

static void unmap(struct mapped m)
{
	munmap(m.bytes, PAGE);
	assert_int_equal(close(m.fd), 0);
}

/* Returns one byte of "f", as a new open on that node reads it. */
static int byte_on(const struct cluster *c, int node, size_t offset)
{
	static char text[2 * PAGE];
	assert_true(file_read(at(c, node, "f"), text, sizeof(text)) > (ssize_t)offset);
	return (uint8_t)text[offset];
}

static void mapped_counter_under_a_lock_is_coherent_across_nodes(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	struct mapped m[2] = {map_on(c, N1), map_on(c, N2)};
	for (int turn = 0; turn < 4; turn++) {
		struct mapped *own = &m[turn % 2];
		assert_int_equal(ftruncate(own->fd, PAGE), 0);
		assert_true(lock_byte(own->fd, F_WRLCK, 0));
		assert_int_equal(own->bytes[0]++, turn);
		assert_true(lock_byte(own->fd, F_UNLCK, 0));
	}
	/* The lock may belong to another descriptor, and end when that descriptor is closed. */
	for (int turn = 4; turn < 8; turn++) {
		int fd = open_on(c, turn % 2, O_RDONLY);
		assert_int_equal(flock(fd, LOCK_EX), 0);
		assert_int_equal(m[turn % 2].bytes[0]++, turn);
		close(fd);
	}
	unmap(m[0]);
	unmap(m[1]);
}

/* The kernel has to learn the new size without a call of fstat(2). */
static void lock_makes_a_remote_extension_visible_in_a_mapping(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	int fd = open_on(c, N1, O_RDWR), other = open_on(c, N2, O_RDWR);
	char *bytes = mmap(NULL, 2 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(bytes, MAP_FAILED);
	assert_int_equal(pwrite(other, "ab", 2, PAGE - 1), 2);
	assert_int_equal(close(other), 0);
	assert_true(lock_byte(fd, F_WRLCK, 0));
	assert_int_equal(bytes[PAGE], 'b');
	munmap(bytes, 2 * PAGE);
	close(fd);
}

static void lock_downgrade_publishes_mapped_writes(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	struct mapped m = map_on(c, N1);
	assert_int_equal(flock(m.fd, LOCK_EX), 0);
	m.bytes[0] = 1;
	assert_int_equal(flock(m.fd, LOCK_SH), 0);
	assert_int_equal(byte_on(c, N2, /*offset=*/0), 1);
	unmap(m);
}

static void mapped_writes_of_two_nodes_to_one_page_merge(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	struct mapped m[2] = {map_on(c, N1), map_on(c, N2)};
	for (int i = 0; i < 2; i++) {
		assert_true(lock_byte(m[i].fd, F_WRLCK, i));
		m[i].bytes[i] = 7;
	}
	for (int i = 0; i < 2; i++)
		assert_true(lock_byte(m[i].fd, F_UNLCK, i));
	assert_int_equal(byte_on(c, N1, /*offset=*/0), 7);
	assert_int_equal(byte_on(c, N1, /*offset=*/1), 7);
	unmap(m[0]);
	unmap(m[1]);
}

/* The page is dirty whenever the first node advances to a version that the second node wrote. */
static void a_page_that_is_dirty_all_the_time_undoes_no_other_write(void **state)
{
	(void)state;
	int status;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	struct mapped m[2] = {map_on(c, N1), map_on(c, N2)};
	assert_true(lock_byte(m[0].fd, F_WRLCK, 100));
	pid_t child = fork();
	if (child == 0) {
		for (double until = now_seconds() + WORK_MS / 1000.0; now_seconds() < until;)
			((volatile uint8_t *)m[0].bytes)[100]++;
		_exit(0);
	}
	int turn = 0;
	for (bool right = true; right && turn < 40; turn += right) {
		struct mapped *own = &m[turn % 2];
		right = lock_byte(own->fd, F_WRLCK, 0) && own->bytes[0]++ == turn;
		right = lock_byte(own->fd, F_UNLCK, 0) && right;
	}
	kill(child, SIGKILL);
	assert_true(await_child_exit(child, CLUSTER_WAIT_MS, &status));
	assert_int_equal(turn, 40);
	unmap(m[0]);
	unmap(m[1]);
}

/* Each changed byte would be a separate range, and one command holds at most 65,536 ranges. */
static void a_mapping_takes_more_changes_than_a_command_has_ranges(void **state)
{
	(void)state;
	const size_t size = 64 * PAGE;
	size_t got;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	int fd = open_on(c, N1, O_RDWR);
	assert_int_equal(ftruncate(fd, (off_t)size), 0);
	char *bytes = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(bytes, MAP_FAILED);
	for (size_t i = 0; i < size; i += 2)
		bytes[i] = 'x';
	assert_int_equal(msync(bytes, size, MS_SYNC), 0);
	char *text = file_load(at(c, N2, "f"), &got);
	assert_int_equal(got, size);
	assert_memory_equal(text, bytes, size);
	free(text);
	munmap(bytes, size);
	close(fd);
}

/* N1 changes a page under a write lock, and downgrades to a read lock, as LMDB does with its lock
 * file. Until N1 unlocks, only N1 may map the file. */
static void shared_memory_is_mapped_on_one_machine_only(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	struct mapped first = map_on(c, N1);
	assert_true(lock_byte(first.fd, F_WRLCK, 0));
	first.bytes[0] = 1;
	assert_true(lock_byte(first.fd, F_RDLCK, 0));
	unmap(map_on(c, N1));
	int second = open_on(c, N2, O_RDWR | O_SYNC);
	assert_ptr_equal(mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, second, 0),
			 MAP_FAILED);
	assert_int_equal(errno, ENODEV);
	char *log = file_load(c->nodes[N2].log, &(size_t){0});
	assert_non_null(strstr(log, "another machine uses the file as shared memory"));
	free(log);
	/* Programs such as tdb continue without a mapping. */
	assert_int_equal(byte_on(c, N2, /*offset=*/9), 0);
	assert_int_equal(pwrite(second, "\2", 1, 9), 1);
	assert_int_equal(byte_on(c, N1, /*offset=*/9), 2);
	assert_int_equal(byte_on(c, N2, /*offset=*/9), 2);
	close(second);
	assert_true(lock_byte(first.fd, F_UNLCK, 0));
	unmap(map_on(c, N2));
	unmap(first);
}

/* SQLite sets up its WAL index like this. A connection that only reads changes nothing later. */
static void shared_memory_is_recognised_if_it_was_set_up_under_two_write_locks(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_page(2, OPTIONS);
	struct mapped first = map_on(c, N1);
	/* A change under an earlier lock does not count. */
	assert_true(lock_byte(first.fd, F_WRLCK, 0));
	first.bytes[0] = 1;
	assert_true(lock_byte(first.fd, F_UNLCK, 0) && lock_byte(first.fd, F_RDLCK, 0));
	unmap(map_on(c, N2));
	assert_true(lock_byte(first.fd, F_WRLCK, 1) && lock_byte(first.fd, F_WRLCK, 2));
	first.bytes[0] = 2;
	assert_true(lock_byte(first.fd, F_UNLCK, 2) && lock_byte(first.fd, F_UNLCK, 1));
	int second = open_on(c, N2, O_RDWR);
	void *map = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, second, 0);
	assert_int_equal(map == MAP_FAILED ? errno : 0, ENODEV);
	close(second);
	unmap(first);
}

static void assert_o_direct_reads_see_remote_writes(const char *options)
{
	static _Alignas(PAGE) char buffer[2 * PAGE], text[2 * PAGE];
	struct cluster *c = cluster_with_page(2, options);
	int direct = open_on(c, N1, O_RDWR | O_DIRECT), plain = open_on(c, N1, O_RDONLY);
	memset(text, 'a', sizeof(text));
	assert_int_equal(file_put(at(c, N2, "f"), 0, text, PAGE), 0);
	assert_int_equal(pread(direct, buffer, PAGE, 0), PAGE);
	assert_memory_equal(buffer, text, PAGE);
	/* Other descriptors keep their version. */
	assert_int_equal(pread(plain, buffer, 1, 0), 1);
	assert_int_equal(buffer[0], 0);
	/* The file is rewritten and grows, and then shrinks. */
	memset(text, 'b', sizeof(text));
	assert_int_equal(file_put(at(c, N2, "f"), 0, text, sizeof(text)), 0);
	assert_int_equal(pread(direct, buffer, sizeof(buffer), 0), sizeof(buffer));
	assert_memory_equal(buffer, text, sizeof(text));
	assert_int_equal(file_write(at(c, N2, "f"), "c"), 0);
	assert_int_equal(pread(direct, buffer, sizeof(buffer), 0), 1);
	/* This descriptor's writes that are not yet written back overlay the newest version. */
	assert_int_equal(pwrite(direct, text, PAGE, PAGE), PAGE);
	assert_int_equal(file_write(at(c, N2, "f"), "d"), 0);
	assert_int_equal(pread(direct, buffer, sizeof(buffer), 0), sizeof(buffer));
	assert_string_equal(buffer, "d");
	assert_memory_equal(buffer + PAGE, text, PAGE);
	close(direct);
	close(plain);
}

static void direct_reads_are_fresh_on_a_linearizable_mount(void **state)
{
	(void)state;
	assert_o_direct_reads_see_remote_writes(OPTIONS);
}

static void direct_reads_are_fresh_on_a_serial_mount(void **state)
{
	(void)state;
	assert_o_direct_reads_see_remote_writes(OPTIONS ",consistency=serial");
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(mapped_counter_under_a_lock_is_coherent_across_nodes),
		TEST(lock_makes_a_remote_extension_visible_in_a_mapping),
		TEST(lock_downgrade_publishes_mapped_writes),
		TEST(mapped_writes_of_two_nodes_to_one_page_merge),
		TEST(a_page_that_is_dirty_all_the_time_undoes_no_other_write),
		TEST(a_mapping_takes_more_changes_than_a_command_has_ranges),
		TEST(shared_memory_is_mapped_on_one_machine_only),
		TEST(shared_memory_is_recognised_if_it_was_set_up_under_two_write_locks),
		TEST(direct_reads_are_fresh_on_a_linearizable_mount),
		TEST(direct_reads_are_fresh_on_a_serial_mount),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
