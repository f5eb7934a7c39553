/* Tests the limits on the size of a save that apply whatever max_file= allows. write(2) must report
 * them, because a shell ignores an error from close(2). The tests need 2 GB of memory and disk. */
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPTIONS "timeout=60s,writeback_idle=0,max_file=1G"
#define MIB (1 << 20)
#define SAVE_BYTES_MAX (512 * MIB)

/* Writes as much as one save can hold, in separate ranges that each start `step` bytes apart. */
static void write_largest_save(int fd, off_t step)
{
	static const char piece[MIB];

	for (off_t i = 0; i < SAVE_BYTES_MAX / MIB; i++)
		assert_int_equal(pwrite(fd, piece, MIB, i * step), MIB);
}

static void a_write_beyond_the_largest_save_fails_and_the_old_content_stays(void **state)
{
	(void)state;
	victim_cluster_up(1, OPTIONS);
	assert_int_equal(file_write(victim_path("f"), "old"), 0);
	int fd = must_open(victim_path("f"), O_WRONLY | O_TRUNC);
	write_largest_save(fd, MIB);
	assert_int_equal(negative_errno(pwrite(fd, "x", 1, SAVE_BYTES_MAX)), -EFBIG);
	assert_int_equal(close(fd), -1);
	assert_true(file_is(victim_path("f"), "old"));
}

/* The offsets and lengths of the ranges make the command larger than its data. */
static void the_largest_save_is_stored_and_the_file_can_grow_after_fsync(void **state)
{
	struct stat st;

	(void)state;
	victim_cluster_up(1, OPTIONS);
	int fd = must_open(victim_path("f"), O_WRONLY | O_CREAT);
	write_largest_save(fd, MIB + 1);
	assert_int_equal(negative_errno(fsync(fd)), 0);
	assert_int_equal(pwrite(fd, "x", 1, 600 * MIB), 1);
	assert_int_equal(close(fd), 0);
	assert_int_equal(stat(victim_path("f"), &st), 0);
	assert_int_equal(st.st_size, 600 * MIB + 1);
}

/* A hole is saved as zeros. */
static void punching_a_hole_larger_than_a_save_fails(void **state)
{
	const int mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;

	(void)state;
	victim_cluster_up(1, OPTIONS);
	int fd = must_open(victim_path("f"), O_WRONLY | O_CREAT);
	assert_int_equal(ftruncate(fd, 600 * MIB), 0);
	assert_int_equal(fsync(fd), 0);
	assert_int_equal(negative_errno(fallocate(fd, mode, 0, SAVE_BYTES_MAX + 1)), -EFBIG);
	close(fd);
}

static bool has_first_part(void *name)
{
	return file_is(name, "first");
}

/* The cluster publishes the first part when the daemon dies. The close then sends the whole file
 * again, including its hole. */
static void a_save_that_was_split_by_a_crash_counts_as_a_whole(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS ",keep_mount=60s");
	int fd = must_open(victim_path("f"), O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(write_text(fd, "first"), 0);
	assert_int_equal(close(dup(fd)), 0);
	victim_kill();
	assert_true(wait_until(has_first_part, (void *)other_node_path("f"), CLUSTER_WAIT_MS));
	victim_start();
	assert_int_equal(negative_errno(ftruncate(fd, SAVE_BYTES_MAX + 1)), -EFBIG);
	assert_int_equal(negative_errno(pwrite(fd, "x", 1, SAVE_BYTES_MAX)), -EFBIG);
	close(fd);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, victim_teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_write_beyond_the_largest_save_fails_and_the_old_content_stays),
		TEST(the_largest_save_is_stored_and_the_file_can_grow_after_fsync),
		TEST(punching_a_hole_larger_than_a_save_fails),
		TEST(a_save_that_was_split_by_a_crash_counts_as_a_whole),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
