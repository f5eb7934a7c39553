/* Tests startup after a crash at each step of installing a snapshot. The log and the store must
 * match afterwards, without manual repair. A log and a store that do not belong together are still
 * refused.
 *
 * A snapshot is received into store.new. datadir_switch installs it by two renames: store to
 * store.old, and store.new to store. The log is then reset to begin after the snapshot, and
 * store.old is removed. */
#include "base/error.h"
#include "store/datadir.h"
#include "store/mvcc/dump.h"
#include "store/recovery/startup_check.h"
#include "tests/lib/intern.h"
#include "tests/lib/shorthand.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define CLUSTER 5u

struct fixture {
	char data[128];
	struct error why;
	struct wal *wal;
	struct mvcc *store;
};

static const char *data_path(const struct fixture *f, const char *folder)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(f->data, folder, path);
	return intern(path);
}

static bool exists(const struct fixture *f, const char *folder)
{
	return access(data_path(f, folder), F_OK) == 0;
}

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	const char *tmp = getenv("TMPDIR");
	snprintf(f->data, sizeof(f->data), "%s/test_recover.XXXXXX", tmp ? tmp : "/tmp");
	assert_non_null(mkdtemp(f->data));
	*state = f;
	return 0;
}

static void stop_node(struct fixture *f)
{
	if (f->store)
		mvcc_close(f->store);
	wal_close(f->wal);
	f->store = NULL;
	f->wal = NULL;
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	stop_node(f);
	dir_remove(f->data);
	free(f);
	return 0;
}

static struct mvcc *open_store(struct fixture *f, const char *folder)
{
	struct mvcc *m = NULL;
	struct mvcc_config config = {.dir = data_path(f, folder),
				     .cluster_id = CLUSTER,
				     .map_bytes = 1 << 28,
				     .no_sync = true};
	if (mvcc_open(&config, &m, &f->why) < 0)
		fail_msg("%s", f->why.text);
	return m;
}

static void apply(struct mvcc *m, uint64_t index, uint64_t term)
{
	struct record r = {.mode = S_IFREG | 0644,
			   .nlink = 1,
			   .version = 1,
			   .key = {"k", 1},
			   .data = {"v", 1},
			   .size = 1};
	mvcc_begin(m, index, term);
	r.ino = mvcc_next_ino(m);
	r.modified.main = r.created.main = mvcc_next_revision(m);
	mvcc_put(m, &r);
	mvcc_end(m, (int64_t)index);
}

static void open_log(struct fixture *f)
{
	struct wal_config config = {.dir = data_path(f, "wal"),
				    .cluster_id = CLUSTER,
				    .node_id = 1,
				    .segment_bytes = 16384};
	if (wal_open(&config, &f->wal, &f->why) < 0)
		fail_msg("%s", f->why.text);
}

/* Creates a node whose log holds the entries 1 to `last` of term 2. Its store has applied the
 * entries up to `applied`. */
static void make_node(struct fixture *f, uint64_t last, uint64_t applied)
{
	struct raft_hard_state hard = {.term = 4, .vote = 9};
	open_log(f);
	assert_int_equal(wal_save(f->wal, &hard, /*entries=*/NULL, 0), 0);
	for (uint64_t i = 1; i <= last; i++)
		assert_int_equal(wal_save(f->wal, /*hard=*/NULL,
					  &(struct raft_entry){
						  .term = 2, .index = i, .size = 900, .data = f},
					  1),
				 0);
	f->store = open_store(f, DATADIR_STORE);
	for (uint64_t i = 1; i <= applied; i++)
		apply(f->store, i, /*term=*/2);
	assert_int_equal(mvcc_flush(f->store), 0);
	stop_node(f);
}

enum received { PARTIAL, COMPLETE };

/* Creates store.new with a complete or partial snapshot as of the entry (index, term). */
static void receive_snapshot(struct fixture *f, uint64_t index, uint64_t term,
			     enum received received)
{
	struct mvcc *from = open_store(f, "from");
	struct mvcc_dump *d;
	struct mvcc_load *l;
	struct dump_position at = {0};
	struct writer w = {0};
	apply(from, index, term);
	assert_int_equal(mvcc_flush(from), 0);
	assert_int_equal(mvcc_dump_open(from, &d), 0);
	struct mvcc_load_config config = {
		.dir = data_path(f, DATADIR_NEW), .cluster_id = CLUSTER, .map_bytes = 1 << 28};
	assert_int_equal(
		mvcc_load_open(&config, (struct span){"x", 1}, mvcc_dump_manifest(d), &l, &f->why),
		0);
	assert_int_equal(mvcc_dump_read(d, &at, &w), 0);
	assert_int_equal(mvcc_load_chunk(l, (struct span){w.data, w.size}), 0);
	if (received == COMPLETE)
		assert_int_equal(mvcc_load_finish(l, mvcc_load_progress(l)->sum), 0);
	mvcc_load_close(l);
	mvcc_dump_close(d);
	mvcc_close(from);
	writer_free(&w);
}

/* Runs the steps of a node's start, and returns the result of checking the log against the
 * store. */
static int start(struct fixture *f)
{
	assert_int_equal(datadir_settle(f->data), 0);
	open_log(f);
	f->store = open_store(f, DATADIR_STORE);
	return startup_check_log(f->wal, f->store, f->data, &f->why);
}

/* The term and the vote of make_node must have survived the reset of the log. */
static void assert_snapshot_installed(struct fixture *f, uint64_t index, uint64_t term)
{
	assert_int_equal(mvcc_applied(f->store), index);
	assert_int_equal(wal_first(f->wal), index + 1);
	assert_int_equal(wal_last(f->wal), index);
	assert_int_equal(wal_base_term(f->wal), term);
	assert_int_equal(wal_hard_state(f->wal).term, 4);
	assert_int_equal(wal_hard_state(f->wal).vote, 9);
	assert_false(exists(f, DATADIR_OLD));
}

static void startup_leaves_a_matching_log_and_store_unchanged(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	assert_int_equal(start(f), 0);
	assert_int_equal(wal_first(f->wal), 1);
	assert_int_equal(wal_last(f->wal), 20);
}

static void startup_keeps_a_partial_snapshot_without_installing_it(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, PARTIAL);
	assert_int_equal(start(f), 0);
	assert_int_equal(wal_last(f->wal), 20);
	assert_true(exists(f, DATADIR_NEW));
}

static void startup_keeps_a_complete_snapshot_without_installing_it(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	assert_int_equal(start(f), 0);
	assert_int_equal(mvcc_applied(f->store), 15);
	assert_true(exists(f, DATADIR_NEW));
}

static void startup_finishes_an_install_that_crashed_between_renames(void **state)
{
	struct fixture *f = *state;
	char old[DATADIR_PATH_BYTES];
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	datadir_path(f->data, DATADIR_OLD, old);
	assert_int_equal(rename(data_path(f, DATADIR_STORE), old), 0);
	assert_int_equal(start(f), 0);
	assert_snapshot_installed(f, /*index=*/100, /*term=*/3);
	assert_false(exists(f, DATADIR_NEW));
}

static void startup_resets_a_log_that_ends_before_the_snapshot(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	assert_true(exists(f, DATADIR_OLD));
	assert_int_equal(start(f), 0);
	assert_snapshot_installed(f, /*index=*/100, /*term=*/3);
}

/* The log's entries have term 2. A second start finds the same state. */
static void startup_resets_a_log_that_conflicts_with_the_snapshot(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/5);
	receive_snapshot(f, /*index=*/12, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	assert_int_equal(start(f), 0);
	assert_snapshot_installed(f, /*index=*/12, /*term=*/3);
	stop_node(f);
	assert_int_equal(start(f), 0);
	assert_snapshot_installed(f, /*index=*/12, /*term=*/3);
}

static void startup_keeps_entries_saved_after_an_installed_snapshot(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	open_log(f);
	assert_int_equal(wal_reset(f->wal, /*index=*/100, /*term=*/3), 0);
	assert_int_equal(
		wal_save(f->wal, /*hard=*/NULL,
			 &(struct raft_entry){.term = 4, .index = 101, .size = 5, .data = f}, 1),
		0);
	stop_node(f);
	assert_int_equal(start(f), 0);
	assert_int_equal(wal_first(f->wal), 101);
	assert_int_equal(wal_last(f->wal), 101);
	assert_int_equal(mvcc_applied(f->store), 100);
}

static void a_second_snapshot_installs_before_the_old_store_is_removed(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	receive_snapshot(f, /*index=*/200, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	assert_int_equal(start(f), 0);
	assert_snapshot_installed(f, /*index=*/200, /*term=*/3);
}

static void startup_refuses_a_store_that_is_ahead_of_its_log(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/10, /*applied=*/10);
	f->store = open_store(f, DATADIR_STORE);
	apply(f->store, /*index=*/11, /*term=*/2);
	stop_node(f);
	assert_int_equal(start(f), -EBADMSG);
	assert_non_null(strstr(f->why.text, "has applied entry 11 of term 2"));
	assert_null(strchr(f->why.text, '\n'));
	assert_int_equal(wal_last(f->wal), 10);
}

/* A log may be reset only for a store that is exactly at its snapshot. */
static void startup_refuses_a_snapshot_with_later_unlogged_entries(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	f->store = open_store(f, DATADIR_STORE);
	apply(f->store, /*index=*/101, /*term=*/3);
	stop_node(f);
	assert_int_equal(start(f), -EBADMSG);
}

/* Another copy of the store's directory was put back. Accepting it would lose what the log has
 * acknowledged since. */
static void startup_refuses_a_snapshot_older_than_the_start_of_the_log(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/20, /*applied=*/15);
	receive_snapshot(f, /*index=*/100, /*term=*/3, COMPLETE);
	assert_int_equal(datadir_switch(f->data), 0);
	open_log(f);
	assert_int_equal(wal_reset(f->wal, /*index=*/200, /*term=*/3), 0);
	assert_int_equal(
		wal_save(f->wal, /*hard=*/NULL,
			 &(struct raft_entry){.term = 4, .index = 201, .size = 5, .data = f}, 1),
		0);
	stop_node(f);
	assert_int_equal(start(f), -EBADMSG);
	assert_int_equal(wal_last(f->wal), 201);
}

/* The log's entries have term 2. */
static void startup_refuses_a_log_and_store_that_disagree_on_a_term(void **state)
{
	struct fixture *f = *state;
	make_node(f, /*last=*/10, /*applied=*/9);
	f->store = open_store(f, DATADIR_STORE);
	apply(f->store, /*index=*/10, /*term=*/1);
	stop_node(f);
	assert_int_equal(start(f), -EBADMSG);
	assert_non_null(strstr(f->why.text, "another term"));
}

#define story(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(startup_leaves_a_matching_log_and_store_unchanged),
		story(startup_keeps_a_partial_snapshot_without_installing_it),
		story(startup_keeps_a_complete_snapshot_without_installing_it),
		story(startup_finishes_an_install_that_crashed_between_renames),
		story(startup_resets_a_log_that_ends_before_the_snapshot),
		story(startup_resets_a_log_that_conflicts_with_the_snapshot),
		story(startup_keeps_entries_saved_after_an_installed_snapshot),
		story(a_second_snapshot_installs_before_the_old_store_is_removed),
		story(startup_refuses_a_store_that_is_ahead_of_its_log),
		story(startup_refuses_a_snapshot_with_later_unlogged_entries),
		story(startup_refuses_a_snapshot_older_than_the_start_of_the_log),
		story(startup_refuses_a_log_and_store_that_disagree_on_a_term),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
