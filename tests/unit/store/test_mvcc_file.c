/* Tests how much memory and disk the LMDB file takes.
 *
 * After a compaction has freed most of the file, the store shrinks it by copying it to data.new.
 * The waits here take up to 6000 naps of 20 ms.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "store/mvcc/dump.h"
#include "store/health/disk_space.h"
#include "tests/unit/fixtures/mvcc.h"

#include <malloc.h>
#include <stdatomic.h>
#include <sys/statvfs.h>
#include <time.h>

#define MIB (UINT64_C(1) << 20)
#define VERSIONS_PER_MIB 256
#define DISK_MIB 8192u

static const struct timespec nap = {.tv_nsec = 20000000};
static atomic_uint free_mib = DISK_MIB;
static atomic_uint measurements;

/* Overrides the C library's function, by which the store learns whether a copy would fit. */
int fstatvfs(int fd, struct statvfs *out)
{
	(void)fd;
	*out = (struct statvfs){.f_frsize = MIB, .f_blocks = DISK_MIB, .f_bavail = free_mib};
	measurements++;
	return 0;
}

/* Writes versions of one file until they take `mib`. */
static void write_history(struct fixture *f, int mib)
{
	static const char data[3500];
	for (int i = 0; i < mib * VERSIONS_PER_MIB; i++) {
		begin_command(f);
		put_key(f, "history", S_IFREG | 0644, data, sizeof(data));
		end_command(f);
	}
	assert_int_equal(mvcc_flush(f->m), 0);
}

/* Returns the resident bytes of all mappings of a file named data.mdb. */
static uint64_t resident_bytes(void)
{
	char line[512];
	unsigned long kib, sum = 0;
	bool in_store = false;
	FILE *maps = fopen("/proc/self/smaps", "re");
	assert_non_null(maps);
	while (fgets(line, sizeof(line), maps)) {
		in_store |= strstr(line, "/data.mdb") != NULL;
		if (in_store && sscanf(line, "Rss: %lu", &kib) == 1) {
			sum += kib;
			in_store = false;
		}
	}
	fclose(maps);
	return sum * 1024;
}

/* A start and a dump each read the whole file of 32 MiB, which must not stay in the daemon's
 * resident memory. */
static void startup_and_dumps_release_the_mapped_pages(void **state)
{
	struct fixture *f = *state;
	struct dump_position at = {0};
	struct writer chunk = {0};
	struct mvcc_dump *d;
	write_history(f, /*mib=*/32);
	store_restart(f);
	assert_in_range(resident_bytes(), 0, 8 * MIB);

	assert_int_equal(mvcc_dump_open(f->m, &d), 0);
	while (mvcc_dump_read(d, &at, &chunk) == 1)
		writer_clear(&chunk);
	assert_true(resident_bytes() > 24 * MIB);
	mvcc_dump_close(d);
	assert_in_range(resident_bytes(), 0, 8 * MIB);
	writer_free(&chunk);
}

static uint64_t file_bytes(const struct fixture *f, const char *name)
{
	char path[300];
	struct stat st;
	snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	return stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

static uint64_t db_bytes(const struct fixture *f)
{
	struct mvcc_stats stats;
	mvcc_stats(f->m, &stats);
	return stats.db_bytes;
}

/* Writes and reads continue meanwhile, and a dump stays open on the old file. */
static void the_file_shrinks_after_a_compaction_while_it_is_used(void **state)
{
	struct fixture *f = *state;
	struct dump_position at = {0};
	struct writer chunk = {0};
	struct mvcc_dump *d;
	char moved[sizeof(f->dir)], number[16];
	int writes = 0;
	put_file(f, "kept", "from before");
	write_history(f, /*mib=*/72);
	assert_true(file_bytes(f, "data.mdb") > 70 * MIB);
	/* A store that came as a snapshot has been renamed since it was opened. */
	snprintf(moved, sizeof(moved), "%.200s.moved", f->dir);
	assert_int_equal(rename(f->dir, moved), 0);
	memcpy(f->dir, moved, sizeof(moved));
	assert_int_equal(mvcc_dump_open(f->m, &d), 0);
	begin_command(f);
	mvcc_compact(f->m, mvcc_revision(f->m));
	end_command(f);
	for (; db_bytes(f) > 16 * MIB; nanosleep(&nap, NULL)) {
		assert_true(++writes < 6000);
		snprintf(number, sizeof(number), "%d", writes);
		put_file(f, number, number);
		assert_string_equal(content_or_error(f, "kept", LATEST_REVISION), "from before");
	}
	assert_in_range(file_bytes(f, "data.mdb"), 1, 16 * MIB);

	/* A reader of the old file finishes there. */
	int more;
	while ((more = mvcc_dump_read(d, &at, &chunk)) == 1)
		writer_clear(&chunk);
	assert_int_equal(more, 0);
	mvcc_dump_close(d);
	writer_free(&chunk);

	put_file(f, "later", "from after");
	store_restart(f);
	assert_string_equal(content_or_error(f, "kept", LATEST_REVISION), "from before");
	assert_string_equal(content_or_error(f, "later", LATEST_REVISION), "from after");
	for (; writes > 0; writes--) {
		snprintf(number, sizeof(number), "%d", writes);
		assert_string_equal(content_or_error(f, number, LATEST_REVISION), number);
	}
}

/* The old file keeps its space until its last reader has finished. If the disk counted as full
 * meanwhile, all members would refuse writes and give up history. The disk has just enough space
 * not to be full. The store must look twice without copying, and shrink once there is space. */
static void the_file_does_not_shrink_if_the_disk_would_count_as_full(void **state)
{
	struct fixture *f = *state;
	struct disk_measurement disk = {.size = DISK_MIB * MIB};
	while (disk_space_of(&disk).left == 0)
		disk.free += MIB;
	free_mib = (unsigned)(disk.free / MIB);
	measurements = 0;
	write_history(f, /*mib=*/72);
	begin_command(f);
	mvcc_compact(f->m, mvcc_revision(f->m));
	end_command(f);
	for (int waits = 0; measurements < 2; nanosleep(&nap, NULL)) {
		assert_true(++waits < 6000);
		assert_true(db_bytes(f) > 70 * MIB);
	}
	free_mib = DISK_MIB;
	for (int waits = 0; db_bytes(f) > 16 * MIB; nanosleep(&nap, NULL))
		assert_true(++waits < 6000);
}

/* LMDB keeps the page buffers of its largest transaction until it is closed. The sanitizers replace
 * malloc, so with them this test measures nothing. */
static void shrinking_the_file_leaves_no_memory_behind(void **state)
{
	static const char data[3500];
	struct fixture *f = *state;
	char name[16];
	for (int i = 0; i < 6 * VERSIONS_PER_MIB; i++) {
		snprintf(name, sizeof(name), "%d", i);
		begin_command(f);
		put_key(f, name, S_IFREG | 0644, data, sizeof(data));
		end_command(f);
	}
	write_history(f, /*mib=*/72);
	begin_command(f);
	mvcc_compact(f->m, mvcc_revision(f->m));
	end_command(f);
	for (int waits = 0; db_bytes(f) > 16 * MIB; nanosleep(&nap, NULL))
		assert_true(++waits < 6000);
	assert_int_equal(mvcc_flush(f->m), 0); /* Waits until the old file is closed. */
	const size_t after_shrinking = mallinfo2().uordblks;
	store_restart(f);
	assert_in_range(after_shrinking, 0, mallinfo2().uordblks + 2 * MIB);
}

static void startup_removes_the_file_of_an_interrupted_shrink(void **state)
{
	struct fixture *f = *state;
	char path[300];
	snprintf(path, sizeof(path), "%s/data.new", f->dir);
	FILE *copy = fopen(path, "we");
	assert_non_null(copy);
	fputs("half of a store", copy);
	fclose(copy);
	store_restart(f);
	assert_int_equal(file_bytes(f, "data.new"), 0);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
	const struct CMUnitTest tests[] = {
		STORY(startup_and_dumps_release_the_mapped_pages),
		STORY(the_file_shrinks_after_a_compaction_while_it_is_used),
		STORY(the_file_does_not_shrink_if_the_disk_would_count_as_full),
		STORY(shrinking_the_file_leaves_no_memory_behind),
		STORY(startup_removes_the_file_of_an_interrupted_shrink),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
