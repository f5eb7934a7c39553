/* test_shared_table.c: the records of keep_mount= survive a kill of their writer, and damage to
 * them is noticed.
 *
 * A record is found by its kind and index. The table's memory has two halves, of which one is in
 * use, and the word `head` has its end and a checksum. */
#include "ext/keep_mount/shared_table.h"

#include <errno.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

enum { KIND = 2, SLOT = 7 }; /* an arbitrary record */

#define HALF_BYTES (1u << 20)
#define RECORDS 500u

struct memory {
	char halves[2 * HALF_BYTES];
	_Atomic uint64_t head;
	_Atomic uint64_t puts; /* The number of calls of shared_table_put that have returned. */
};

static struct memory *memory_new(void)
{
	return mmap(NULL, sizeof(struct memory), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
		    -1, 0);
}

/* Opens the table as the next daemon would. Returns 0 or -EBADMSG. */
static int check_memory(struct memory *m)
{
	struct shared_table t;
	int error = shared_table_open(&t, &m->head, m->halves, HALF_BYTES, HALF_BYTES);

	shared_table_close(&t);
	return error;
}

/* Put number n stores n in the record n % RECORDS, with a size that also depends on n. */
static _Noreturn void put_for_ever(struct memory *m, struct shared_table *t)
{
	for (;; m->puts++) {
		const uint64_t value[40] = {m->puts};
		shared_table_put(t, 1, value[0] % RECORDS,
				 (struct span){value, 8 + value[0] % 300});
	}
}

/* Each round kills a child that keeps writing. The next round must find the latest put of each
 * record, except the one that may have been in progress. */
static void a_kill_loses_at_most_the_put_in_progress(void **state)
{
	struct memory *m = memory_new();
	struct shared_table t;

	(void)state;
	for (int round = 0; round < 50; round++) {
		const uint64_t puts = m->puts;
		assert_int_equal(shared_table_open(&t, &m->head, m->halves, HALF_BYTES, HALF_BYTES),
				 0);
		for (uint64_t back = 1; round > 0 && back < RECORDS; back++) {
			const uint64_t value = puts - back;
			const struct span got = shared_table_get(&t, 1, value % RECORDS);
			assert_int_equal(got.size, 8 + value % 300);
			assert_memory_equal(got.data, &value, sizeof(value));
		}
		pid_t child = fork();
		if (child == 0)
			put_for_ever(m, &t);
		while (m->puts < puts + RECORDS) {
			assert_int_equal(waitpid(child, NULL, WNOHANG), 0);
			sched_yield();
		}
		kill(child, SIGKILL);
		waitpid(child, NULL, 0);
		shared_table_close(&t);
	}
	munmap(m, sizeof(*m));
}

static void a_flipped_bit_or_an_overflow_makes_open_fail_with_ebadmsg(void **state)
{
	struct memory *m = memory_new();
	struct shared_table t;

	(void)state;
	assert_int_equal(shared_table_open(&t, &m->head, m->halves, HALF_BYTES, HALF_BYTES), 0);
	shared_table_put(&t, KIND, SLOT, (struct span){"12345678", 8});
	shared_table_put(&t, KIND, SLOT, (struct span){0});
	assert_int_equal(shared_table_get(&t, KIND, SLOT).size, 0);
	for (size_t bit = 0; bit < 8 * t.end; bit++) {
		m->halves[bit / 8] ^= (char)(1 << bit % 8);
		assert_int_equal(check_memory(m), -EBADMSG);
		m->halves[bit / 8] ^= (char)(1 << bit % 8);
	}
	for (int bit = 0; bit < 64; bit++) {
		m->head ^= UINT64_C(1) << bit;
		assert_int_equal(check_memory(m), -EBADMSG);
		m->head ^= UINT64_C(1) << bit;
	}
	assert_int_equal(check_memory(m), 0);
	/* A record of a whole half does not fit. */
	shared_table_put(&t, 0, /*index=*/0, (struct span){m->halves + HALF_BYTES, HALF_BYTES});
	assert_int_equal(check_memory(m), -EBADMSG);
	shared_table_close(&t);
	munmap(m, sizeof(*m));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_kill_loses_at_most_the_put_in_progress),
		cmocka_unit_test(a_flipped_bit_or_an_overflow_makes_open_fail_with_ebadmsg),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
