/* test_loss_marks.c: no user can push another user's marks out of the table of lost saves.
 *
 * A file whose save was dropped gets a "mark" with that error. losses_check() returns the error if
 * the file may not be renamed or linked, and losses_check_replacing() if it may not replace another
 * file. `bars` limits a mark: BARS_WHILE_EMPTY applies while the file is empty, and BARS_REPLACING
 * only to replacing. A new file that was dropped leaves its mark on its name. */
#include "fs/fuse/mount.h"

#include "fs/fuse/internal.h"
#include "tests/unit/fixtures/mvcc.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

enum { ROOT, ALICE, BOB, CAROL }; /* user ids */

static struct fs_fuse part;
static struct fs fs = {.fuse = &part};

static int setup(void **state)
{
	fs.mvcc = ((struct fixture *)*state)->m;
	part.losses = (struct losses){.lock = PTHREAD_MUTEX_INITIALIZER};
	return 0;
}

/* Marks `count` files from the inode number `first` on. */
static void mark_enospc(uint32_t uid, uint64_t first, uint32_t count)
{
	for (uint64_t ino = first; ino < first + count; ino++)
		losses_mark(&fs, (struct loss_mark){.ino = ino, .uid = uid, .error = -ENOSPC});
}

static void a_file_has_one_mark_with_its_last_error(void **state)
{
	(void)state;
	mark_enospc(ALICE, /* first inode */ 10, /* count */ 3);
	/* An append that is lost later does not weaken the mark. */
	losses_mark(&fs, (struct loss_mark){.ino = 11, .error = -EIO, .bars = BARS_WHILE_EMPTY});
	assert_int_equal(part.losses.marked, 3);
	assert_int_equal(losses_check(&fs, /*ino=*/11), -EIO);
	losses_unmark(&fs, /*ino=*/11);
	losses_unmark(&fs, /*ino=*/99);
	assert_int_equal(part.losses.marked, 2);
	assert_int_equal(losses_check(&fs, /*ino=*/11), 0);
	assert_int_equal(losses_check(&fs, /*ino=*/12), -ENOSPC);
	/* A rename asks with the number 0 for a name that does not exist. */
	assert_int_equal(losses_check(&fs, /*ino=*/0), 0);
}

static void mark_eio(uint64_t ino, enum loss_bars bars)
{
	losses_mark(&fs, (struct loss_mark){.ino = ino, .error = -EIO, .bars = bars});
}

static void two_loss_marks_on_one_file_combine_their_restrictions(void **state)
{
	uint64_t ino;

	put_file(*state, "log", "");
	assert_int_equal(mvcc_locate(fs.mvcc, text("log"), &ino, &(struct rev){0}), 0);
	mark_eio(ino, BARS_REPLACING);
	assert_int_equal(losses_check(&fs, ino), 0);
	mark_eio(ino, BARS_WHILE_EMPTY);
	assert_int_equal(losses_check(&fs, ino), -EIO);
	/* A log that has content again can be rotated. */
	put_file(*state, "log", "a line");
	assert_int_equal(losses_check(&fs, ino), 0);
	assert_int_equal(losses_check_replacing(&fs, ino), -EIO);
}

/* A user may fill half of the slots that others leave. */
static void a_user_over_the_limit_evicts_only_their_own_loss_marks(void **state)
{
	(void)state;
	mark_enospc(ROOT, /* first inode */ 1, /* count */ 1);
	mark_enospc(ALICE, /* first inode */ 2, /* count */ 1);
	mark_enospc(BOB, /* first inode */ 10000, /* count */ LOSSES_MARKS_MAX);
	assert_int_equal(part.losses.marked, 2 + (LOSSES_MARKS_MAX - 2) / 2);
	assert_int_equal(losses_check(&fs, /*ino=*/10000), 0);
	assert_int_equal(losses_check(&fs, 10000 + LOSSES_MARKS_MAX - 1), -ENOSPC);
	mark_enospc(CAROL, /* first inode */ 3, /* count */ 1);
	for (uint64_t ino = 1; ino <= 3; ino++)
		assert_int_equal(losses_check(&fs, ino), -ENOSPC);
}

/* Root's next mark pushes Alice's out. Her new one does not push out any of root's. */
static void root_evicts_the_oldest_loss_mark_from_a_full_table(void **state)
{
	(void)state;
	mark_enospc(ALICE, /* first inode */ 1, /* count */ 1);
	mark_enospc(ROOT, /* first inode */ 10000, /* count */ LOSSES_MARKS_MAX - 1);
	assert_int_equal(losses_check(&fs, /*ino=*/1), -ENOSPC);
	mark_enospc(ROOT, /* first inode */ 2, /* count */ 1);
	assert_int_equal(part.losses.marked, LOSSES_MARKS_MAX);
	assert_int_equal(losses_check(&fs, /*ino=*/1), 0);
	assert_int_equal(losses_check(&fs, /*ino=*/2), -ENOSPC);
	mark_enospc(ALICE, /* first inode */ 3, /* count */ 1);
	assert_int_equal(losses_check(&fs, /*ino=*/10000), -ENOSPC);
}

/* Marks the name "t" in the directory `ino`. The lost file has the same number. */
static void mark_name(uint64_t ino)
{
	losses_mark(&fs,
		    (struct loss_mark){.ino = ino, .error = -EIO, .name = losses_name(ino, "t")});
}

/* There is one mark too many. The first name's goes, although the file's is older. */
static void loss_marks_of_names_are_evicted_before_those_of_files(void **state)
{
	(void)state;
	mark_enospc(ROOT, /* first inode */ 1, /* count */ 1);
	for (uint64_t ino = 2; ino < 2 + LOSSES_MARKS_MAX; ino++)
		mark_name(ino);
	assert_int_equal(losses_check(&fs, /*ino=*/1), -ENOSPC);
	assert_int_equal(losses_take_name(&fs, losses_name(2, "t"), /*uid=*/0).error, 0);
	assert_int_equal(losses_take_name(&fs, losses_name(3, "u"), /*uid=*/0).error, 0);
	assert_int_equal(losses_take_name(&fs, losses_name(3, "t"), /*uid=*/0).error, -EIO);
}

/* The test ages the mark by its whole lifetime. */
static void the_mark_of_a_name_expires(void **state)
{
	(void)state;
	mark_name(2);
	part.losses.marks[0].made_ns -= LOSSES_NAME_NS;
	assert_int_equal(losses_take_name(&fs, losses_name(2, "t"), /*uid=*/0).error, 0);
	assert_int_equal(part.losses.marked, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_file_has_one_mark_with_its_last_error, setup),
		cmocka_unit_test_setup(a_user_over_the_limit_evicts_only_their_own_loss_marks,
				       setup),
		cmocka_unit_test_setup(root_evicts_the_oldest_loss_mark_from_a_full_table, setup),
		cmocka_unit_test_setup(loss_marks_of_names_are_evicted_before_those_of_files,
				       setup),
		cmocka_unit_test_setup(the_mark_of_a_name_expires, setup),
		cmocka_unit_test_setup(two_loss_marks_on_one_file_combine_their_restrictions,
				       setup),
	};

	return cmocka_run_group_tests(tests, fixture_setup, fixture_teardown);
}
