/* Tests that the content of a large file is written twice: to the log, and to the store.
 *
 * writeback_idle=0 keeps a slow machine from splitting a save into two revisions. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The file is larger than a segment of the log, and than a write buffer. */
#define FILE_BYTES (24u << 20)

struct growth {
	const struct cluster *cluster;
	uint64_t db_bytes;
};

/* Returns the bytes that the daemon has passed to write(2) and its kin, on any file system. */
static uint64_t bytes_written(const struct cluster *c)
{
	char text[512] = "";
	assert_true(file_read(path("/proc/%d/io", c->nodes[0].pid), text, sizeof(text)) > 0);
	return strtoull(strstr(text, "wchar: ") + strlen("wchar: "), NULL, 10);
}

static bool store_has_grown(void *ctx)
{
	const struct growth *g = ctx;
	return node_status_number(g->cluster, /*node=*/0, "db_bytes") >= g->db_bytes;
}

/* With `held`, a duplicate of the descriptor is closed first, as a shell does. */
static void assert_save_writes_each_byte_twice(struct cluster *c, const char *data, bool held)
{
	struct growth g = {c, node_status_number(c, /*node=*/0, "db_bytes") + FILE_BYTES};
	uint64_t before = bytes_written(c);
	int fd = open(path("%s/large", c->nodes[0].mount), O_WRONLY | O_CREAT | O_TRUNC, 0644);
	if (held)
		assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(write(fd, data, FILE_BYTES), FILE_BYTES);
	assert_int_equal(close(fd), 0);
	assert_true(wait_until(store_has_grown, &g, CLUSTER_WAIT_MS));
	double times = (double)(bytes_written(c) - before) / FILE_BYTES;
	if (times < 2 || times > 2.5)
		cluster_fail("each byte was written %.2f times", times);
}

/* The three rounds create the file, overwrite it, and overwrite it as a held save. The last content
 * must survive a crash. */
static void new_overwritten_and_held_files_reach_the_store_once(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0");
	char *data = malloc(FILE_BYTES);
	size_t size;
	for (uint32_t round = 0; round < 3; round++) {
		/* Similar versions would be packed, and the next would fill their free pages. */
		noise_fill(data, FILE_BYTES, round + 1);
		assert_save_writes_each_byte_twice(c, data, round == 2);
	}
	node_kill(c, /*node=*/0);
	node_start(c, /*node=*/0);
	char *found = file_load(path("%s/large", c->nodes[0].mount), &size);
	assert_int_equal(size, FILE_BYTES);
	assert_true(memcmp(found, data, size) == 0);
	free(found);
	free(data);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(new_overwritten_and_held_files_reach_the_store_once,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
