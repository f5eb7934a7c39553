/* Tests how much memory and disk the LMDB file takes. */
#include "store/machine/mvcc/dump.h"
#include "tests/unit/fixtures/mvcc.h"

#define MIB (UINT64_C(1) << 20)
#define VERSIONS_PER_MIB 256

/* Writes versions of one file until they take `mib`. */
static void write_history(struct fixture *f, int mib)
{
	static const char data[3500];
	for (int i = 0; i < mib * VERSIONS_PER_MIB; i++) {
		begin(f);
		put(f, "history", S_IFREG | 0644, data, sizeof(data));
		end(f);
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

static void a_start_and_a_snapshot_leave_little_resident(void **state)
{
	struct fixture *f = *state;
	struct dump_position at = {0};
	struct writer chunk = {0};
	struct mvcc_dump *d;
	write_history(f, 32);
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

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_start_and_a_snapshot_leave_little_resident),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
