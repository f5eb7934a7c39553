/* Tests that `tallyctl recover` gets past each reason for which a node refuses its data.
 *
 * Each test starts from a stopped node with FILES files, which were stored in two runs. So LMDB's
 * file holds two transactions with files, and the log has all entries unless the test trims it. */
#include "base/crc32c.h"
#include "raft/wal/wal.h"
#include "store/mvcc/backend/backend.h"
#include "store/mvcc/dump.h"
#include "store/members/identity.h"
#include "store/owners/accounts.h"
#include "store/recovery/force_new_cluster.h"
#include "store/store.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/store_file.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define FILES 40
#define PAGE_BYTES 4096

static char data[128];
static struct writer losses; /* The lines that the last recovery has reported. */
static sem_t answered;

static const char *store_dir(void)
{
	return path("%s/store", data);
}

static const char *content_of(int number)
{
	return formatted("file %d %01500d", number, number);
}

static int open_node(struct store **out, struct error *why)
{
	const struct store_config config = {.data = data,
					    .name = "n1",
					    .timeout_ns = 30000000000,
					    .heartbeat_ms = 50,
					    .election_ms = 500,
					    .max_file = 64 << 20,
					    .quota = 1ull << 30};
	return store_open(&config, out, why);
}

static struct store *start(void)
{
	struct store *s = NULL;
	struct error why;
	if (open_node(&s, &why) < 0)
		fail_msg("%s", why.text);
	store_settle(s);
	return s;
}

static void on_done(struct store_op *op)
{
	(void)op;
	sem_post(&answered);
}

static void put_files(int from, int end)
{
	struct store *s = start();
	for (int i = from; i < end; i++) {
		struct store_op op = {.done = on_done};
		const struct command c = {.type = COMMAND_PUT,
					  .key = span_of_string(formatted("f%d", i)),
					  .value = span_of_string(content_of(i)),
					  .write.truncate_to = COMMAND_NO_TRUNCATE};
		store_submit(s, &c, &op);
		sem_wait(&answered);
		assert_int_equal(op.result.error, 0);
	}
	store_close(s);
}

static int setup(void **state)
{
	const char *tmp = getenv("TMPDIR");
	(void)state;
	snprintf(data, sizeof(data), "%s/tallyfs-recover-XXXXXX", tmp ? tmp : "/tmp");
	assert_non_null(mkdtemp(data));
	put_files(0, FILES / 2);
	put_files(FILES / 2, FILES);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	dir_remove(data);
	writer_free(&losses);
	return 0;
}

/* Leaves an empty log that begins after the store, as in a node that has run for long. */
static void trim_log(void)
{
	dir_remove(path("%s/wal", data));
	assert_int_equal(mvcc_mark_loaded(store_dir()), 0);
	const struct mvcc_config config = {.dir = store_dir(),
					   .cluster_id = identity_read_cluster_id(data)};
	const struct wal_config log = {.dir = path("%s/wal", data),
				       .cluster_id = config.cluster_id,
				       .node_id = members_initial_id("n1")};
	struct wal *w;
	assert_int_equal(wal_open(&log, &w, NULL), 0);
	wal_close(w);
	store_close(start());
}

static void note_loss(void *ctx, const char *line)
{
	(void)ctx;
	writer_line(&losses, "%s", line);
}

static bool has_lost(const char *words)
{
	return losses.size > 0 && memmem(losses.data, losses.size, words, strlen(words));
}

static int count_intact_files(void)
{
	struct store *s = start();
	int count = 0;
	for (int i = 0; i < FILES; i++) {
		struct record r = {0};
		if (mvcc_get(store_mvcc(s), span_of_string(formatted("f%d", i)), MVCC_NEWEST, &r))
			continue;
		assert_true(span_equal(r.data, span_of_string(content_of(i))));
		record_done(&r);
		count++;
	}
	store_close(s);
	return count;
}

/* Asserts that the node refuses to start with `error`, and recovers it. Returns the number of files
 * that it has then. The data as it was must be kept if, and only if, a loss was reported. */
static int recover_after_refusal(int error)
{
	const struct mvcc_salvage_events events = {NULL, note_loss};
	struct restored got;
	struct error why;
	struct store *s;
	assert_int_equal(open_node(&s, &why), error);
	if (store_recover(data, &(struct recover_options){.salvage = &events}, &got, &why) < 0)
		fail_msg("%s", why.text);
	assert_int_equal(access(path("%s/store.kept.1/store/data.mdb", data), F_OK) == 0,
			 losses.size > 0);
	return count_intact_files();
}

static void overwrite(off_t offset, const void *bytes, size_t size)
{
	const int fd = open(path("%s/data.mdb", store_dir()), O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, bytes, size, offset), size);
	close(fd);
}

/* Overwrites the header of each page that holds `text`. */
static void destroy_pages_with(const char *text)
{
	static const uint8_t zeros[16];
	size_t size;
	char *bytes = file_load(path("%s/data.mdb", store_dir()), &size);
	for (size_t at = 0; at < size; at += PAGE_BYTES)
		if (memmem(bytes + at, PAGE_BYTES, text, strlen(text)))
			overwrite((off_t)at, zeros, sizeof(zeros));
	free(bytes);
}

/* Stores a metadata value with the right checksum. */
static void plant_meta(const char *key, const char *value)
{
	struct writer w = {0};
	const uint32_t crc = htobe32(crc32c(crc32c(0, key, strlen(key)), value, strlen(value)));
	writer_raw(&w, value, strlen(value));
	writer_raw(&w, &crc, sizeof(crc));
	store_file_put(store_dir(), "metas", span_of_string(key), span_of_writer(&w));
	writer_free(&w);
}

static void whole_log_rebuilds_a_truncated_store(void **state)
{
	(void)state;
	store_file_truncate(store_dir(), (off_t)3 * PAGE_BYTES);
	assert_int_equal(recover_after_refusal(-EBADMSG), FILES);
	assert_int_equal(losses.size, 0);
}

static void one_meta_page_is_enough(void **state)
{
	static const uint8_t zeros[64];
	(void)state;
	trim_log();
	overwrite(0, zeros, sizeof(zeros));
	assert_int_equal(recover_after_refusal(-EBADMSG), FILES);
}

static void files_survive_a_damaged_state(void **state)
{
	(void)state;
	trim_log();
	store_file_flip(store_dir(), "sstate");
	assert_int_equal(recover_after_refusal(-EBADMSG), FILES);
	assert_true(has_lost("the store's state"));
}

static void other_files_survive_a_page_on_which_lmdb_would_crash(void **state)
{
	(void)state;
	trim_log();
	destroy_pages_with("file 7 ");
	assert_in_range(recover_after_refusal(-EBADMSG), FILES - 2, FILES - 1);
	assert_true(has_lost("some pages of the store"));
}

static void store_without_any_readable_file_is_left_as_it_is(void **state)
{
	const struct mvcc_salvage_events events = {NULL, note_loss};
	struct restored got;
	struct error why;
	(void)state;
	trim_log();
	store_file_truncate(store_dir(), (off_t)2 * PAGE_BYTES);
	assert_int_equal(
		store_recover(data, &(struct recover_options){.salvage = &events}, &got, &why),
		-EBADMSG);
	assert_non_null(strstr(why.text, "recover another member"));
	assert_int_equal(store_file_size(store_dir()), 2 * PAGE_BYTES);
}

static void record_from_the_future_is_refused_and_then_dropped(void **state)
{
	uint8_t key[RECORD_KEY_BYTES];
	const uint32_t crc_of_nothing = 0;
	(void)state;
	backend_record_key(key, (struct rev){.main = 1000});
	store_file_put(store_dir(), "records", (struct span){key, sizeof(key)},
		       (struct span){&crc_of_nothing, sizeof(crc_of_nothing)});
	assert_int_equal(recover_after_refusal(-EUCLEAN), FILES);
	assert_true(has_lost("revision 1000"));
}

static void undecodable_table_of_cuts_costs_only_the_history(void **state)
{
	(void)state;
	plant_meta("ucuts", "?");
	assert_int_equal(recover_after_refusal(-EUCLEAN), FILES);
	assert_true(has_lost("the history of all files"));
}

static void only_the_undecodable_entries_of_other_tables_are_dropped(void **state)
{
	(void)state;
	plant_meta("ulease/7", "?");
	plant_meta("udrafts", "?");
	assert_int_equal(recover_after_refusal(-EUCLEAN), FILES);
	assert_true(span_equal(span_of_writer(&losses),
			       span_of_string("the metadata entry drafts\n"
					      "the metadata entry lease/7\n")));
}

/* Binds ann's name to the ID 1000 if that is free, and returns her cluster ID. */
static uint32_t bind_ann(void)
{
	struct store *s = start();
	struct writer lists[2] = {{0}};
	struct accounts *table;

	accounts_add(&lists[0], ACCOUNT_MEMBER, 0, span_of_string("n1"));
	accounts_add(&lists[1], ACCOUNT_USER, 1000, span_of_string("ann"));
	for (int i = 0; i < 2; i++) {
		struct store_op op = {.done = on_done};
		store_submit(s,
			     &(struct command){.type = COMMAND_ACCOUNTS,
					       .value = span_of_writer(&lists[i]),
					       .write.truncate_to = COMMAND_NO_TRUNCATE},
			     &op);
		sem_wait(&answered);
		assert_int_equal(op.result.error, 0);
		writer_free(&lists[i]);
	}
	uint64_t stamp = 0;
	assert_int_equal(accounts_load(store_mvcc(s), &table), 0);
	assert_int_equal(accounts_stamp(store_mvcc(s), &stamp), 0);
	assert_int_equal(stamp, accounts_stamp_of(span_of_writer(&table->bytes)));
	const uint64_t id = accounts_find(table, ACCOUNT_USER, span_of_string("ann"))->number;
	accounts_free(table);
	store_close(s);
	return (uint32_t)id;
}

static void damage_meta(const char *key)
{
	store_file_put(store_dir(), "metas", span_of_string(key), span_of_string("damaged"));
	assert_int_equal(recover_after_refusal(-EBADMSG), FILES);
}

/* Nobody knows any more whose files have the ID 1000, so no name may get it. */
static void no_name_gets_the_ids_of_a_lost_table_of_accounts(void **state)
{
	(void)state;
	assert_int_equal(bind_ann(), 1000);
	damage_meta("uaccounts");
	assert_true(has_lost("the names of the owners"));
	assert_true(bind_ann() >= ID_AFTER_LOSS);
}

static void lost_page_of_the_table_of_accounts_counts_likewise(void **state)
{
	(void)state;
	assert_int_equal(bind_ann(), 1000);
	trim_log();
	destroy_pages_with("uaccounts");
	recover_after_refusal(-EBADMSG);
	assert_true(bind_ann() >= ID_AFTER_LOSS);
}

/* Without its stamp, the table would not reach mirrors. */
static void lost_stamp_of_the_accounts_is_rebuilt(void **state)
{
	uint64_t stamp = 0;

	(void)state;
	assert_int_equal(bind_ann(), 1000);
	damage_meta("uaccounts-stamp");
	struct store *s = start();
	assert_int_equal(accounts_stamp(store_mvcc(s), &stamp), 0);
	store_close(s);
	assert_int_not_equal(stamp, 0);
	assert_int_equal(bind_ann(), 1000);
}

static void store_without_its_log_is_recovered(void **state)
{
	(void)state;
	dir_remove(path("%s/wal", data));
	assert_int_equal(recover_after_refusal(-EBADMSG), FILES);
	assert_true(has_lost("the log from entry"));
}

#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(whole_log_rebuilds_a_truncated_store),
		STORY(one_meta_page_is_enough),
		STORY(files_survive_a_damaged_state),
		STORY(other_files_survive_a_page_on_which_lmdb_would_crash),
		STORY(store_without_any_readable_file_is_left_as_it_is),
		STORY(record_from_the_future_is_refused_and_then_dropped),
		STORY(undecodable_table_of_cuts_costs_only_the_history),
		STORY(only_the_undecodable_entries_of_other_tables_are_dropped),
		STORY(no_name_gets_the_ids_of_a_lost_table_of_accounts),
		STORY(lost_page_of_the_table_of_accounts_counts_likewise),
		STORY(lost_stamp_of_the_accounts_is_rebuilt),
		STORY(store_without_its_log_is_recovered),
	};
	sem_init(&answered, 0, 0);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
