/* Tests opening a store. A restart gives the same store. A foreign file is refused with a clear
 * one-line message, and is left unchanged.
 *
 * The "state" is the store's own record of its format, cluster and counters. mvcc_durable is the
 * last log index that would survive a power cut.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "base/error.h"
#include "tests/unit/fixtures/mvcc.h"

#include "base/clock.h"
#include "base/crc32c.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/state.h"

#include <fcntl.h>
#include <lmdb.h>
#include <sys/resource.h>
#include <time.h>

static uint64_t dice = 1234567;

static uint64_t next_random(void)
{
	dice ^= dice << 13;
	dice ^= dice >> 7;
	dice ^= dice << 17;
	return dice;
}

static int sum_record(void *ctx, const struct record *r)
{
	uint64_t numbers[] = {r->ino,          r->size,           r->version,
			      r->nlink,        (uint64_t)r->mode, r->stored.main,
			      r->flags,        r->stored.sub,     r->modified.main,
			      r->created.main, r->modified.sub};
	uint32_t *sum = ctx;
	*sum = crc32c(*sum, numbers, sizeof numbers);
	*sum = crc32c(*sum, r->key.data, r->key.size);
	*sum = crc32c(*sum, r->data.data, r->data.size);
	return 0;
}

/* Returns a checksum of everything that can be read. */
static uint32_t checksum_store(struct fixture *f)
{
	uint32_t sum = 0;
	for (uint64_t rev = 1; rev <= mvcc_revision(f->m); rev += 7) {
		assert_int_equal(
			mvcc_range(f->m, text(""), text(""), rev, /*limit=*/0, sum_record, &sum),
			0);
		const char *list = names_in_dir(f, "", rev);
		sum = crc32c(sum, list, strlen(list));
	}
	struct mvcc_stats s;
	mvcc_stats(f->m, &s);
	char key[MVCC_KEY_MAX];
	for (uint64_t ino = 1; ino < 600; ino++) {
		int size = mvcc_key_of(f->m, ino, key);
		sum = crc32c(sum, key, size > 0 ? (size_t)size : 0);
	}
	uint64_t numbers[] = {s.keys, s.live_bytes, mvcc_revision(f->m), mvcc_applied(f->m),
			      (uint64_t)mvcc_last_time(f->m)};
	return crc32c(sum, numbers, sizeof numbers);
}

static void random_command(struct fixture *f)
{
	char key[16];
	struct record old = {0};
	snprintf(key, sizeof key, "k%d", (int)(next_random() % 60));
	begin_command(f);
	bool there = mvcc_get(f->m, text(key), LATEST_REVISION, &old) == 0;
	record_done(&old);
	if (there && next_random() % 3 == 0)
		mvcc_tombstone(f->m, text(key));
	else
		put_key(f, key, S_IFREG | 0600, "0123456789", next_random() % 10);
	end_command(f);
}

/* The counters continue too: no inode number or revision is used twice. */
static void a_restart_changes_nothing_that_can_be_read(void **state)
{
	struct fixture *f = *state;
	for (int i = 0; i < 500; i++)
		random_command(f);
	uint32_t before = checksum_store(f);
	store_restart(f);
	assert_int_equal(checksum_store(f), before);
	begin_command(f);
	uint64_t ino = mvcc_next_ino(f->m);
	end_command(f);
	char key[MVCC_KEY_MAX];
	assert_int_equal(mvcc_key_of(f->m, ino, key), -ENOENT);
	uint64_t revision = mvcc_revision(f->m);
	assert_int_equal(put_file(f, "after", "x"), revision + 1);
}

static void the_applied_index_is_durable_after_a_flush_and_never_ahead(void **state)
{
	struct fixture *f = *state;
	assert_int_equal(mvcc_durable(f->m), 0);
	for (int i = 0; i < 50; i++) {
		put_file(f, "k", "v");
		assert_true(mvcc_durable(f->m) <= mvcc_applied(f->m));
	}
	assert_int_equal(mvcc_flush(f->m), 0);
	assert_int_equal(mvcc_durable(f->m), 50);
	begin_command(f); /* Only the applied index changes. */
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	assert_int_equal(mvcc_durable(f->m), 51);
	store_restart(f);
	assert_int_equal(mvcc_applied(f->m), 51);
	assert_int_equal(mvcc_durable(f->m), 51);
}

/* Waits until the store has made exactly this many LMDB commits since it was opened. */
static void await_commits(struct fixture *f, uint64_t commits)
{
	const struct timespec nap = {.tv_nsec = 1000000};
	struct mvcc_stats s = {.commits = 0};
	for (int i = 0; i < 10000 && s.commits < commits; i++) {
		nanosleep(&nap, NULL);
		mvcc_stats(f->m, &s);
	}
	assert_int_equal(s.commits, commits);
}

/* The store's first change is committed without a flush. commit_soon applies an empty command that
 * asks for the second commit. */
static void a_commit_is_durable_only_after_the_next_commit_or_a_sync(void **state)
{
	struct fixture *f = *state;
	const int64_t began_ns = clock_mono_ns();
	put_file(f, "a", "1");
	await_commits(f, /*commits=*/1);
	const uint64_t first = mvcc_durable(f->m);
	commit_soon(f);
	await_commits(f, /*commits=*/2);
	const uint64_t second = mvcc_durable(f->m);
	/* After two quiet seconds, the store syncs by itself. */
	if (clock_mono_ns() - began_ns < 2000000000) {
		assert_int_equal(first, 0);
		assert_int_equal(second, 1);
	}
	for (int i = 0; i < 10000 && mvcc_durable(f->m) < 2; i++)
		nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
	assert_int_equal(mvcc_durable(f->m), 2);
}

/* "Lazy" means up to 30 s later. Even 1 MiB of changes waits while a staged write is unfinished,
 * and is committed when that ends. */
static void small_changes_and_unfinished_writes_wait_for_a_lazy_commit(void **state)
{
	static const uint8_t data[MVCC_INLINE_MAX];
	const struct stage_id id = {1, 2, 3};
	struct fixture *f = *state;
	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), 0);
	for (int i = 0; i < 100; i++)
		put_file(f, "a", "small");
	assert_int_equal(atomic_load(&f->m->committer.urgency), COMMIT_LAZY);
	begin_command(f);
	mvcc_stage_put(f->m, &id, /*chunk=*/0, text("chunk"));
	for (size_t i = 0; i < MVCC_COMMIT_LAZY_BYTES / sizeof(data); i++)
		put_key(f, "b", S_IFREG | 0644, data, sizeof(data));
	end_command(f);
	assert_int_equal(atomic_load(&f->m->committer.urgency), COMMIT_LAZY);
	await_commits(f, /*commits=*/1);
	begin_command(f);
	mvcc_stage_drop_one(f->m, &id);
	end_command(f);
	await_commits(f, /*commits=*/2);
	/* A save of the same content changes nothing, but fills the log. */
	mvcc_note_command_size(f->m, MVCC_COMMIT_LAZY_BYTES);
	begin_command(f);
	end_command(f);
	await_commits(f, /*commits=*/3);
}

/* Two calls say that space is short: mvcc_compact_soon directly, and mvcc_allocate_ahead by a
 * preallocation of which the next put takes a quarter. */
static void low_disk_space_triggers_an_early_commit(void **state)
{
	static const uint8_t data[MVCC_INLINE_MAX];
	struct fixture *f = *state;
	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), 0);
	put_file(f, "a", "small");
	mvcc_compact_soon(f->m);
	await_commits(f, /*commits=*/2);
	mvcc_allocate_ahead(f->m, 4 * sizeof(data));
	begin_command(f);
	put_key(f, "b", S_IFREG | 0644, data, sizeof(data));
	end_command(f);
	await_commits(f, /*commits=*/3);
}

static void file_of(const struct fixture *f, char *path, size_t size)
{
	snprintf(path, size, "%s/data.mdb", f->dir);
}

static uint32_t sum_file(const struct fixture *f)
{
	char path[300];
	static uint8_t bytes[1 << 20];
	file_of(f, path, sizeof path);
	int fd = open(path, O_RDONLY);
	assert_true(fd >= 0);
	ssize_t n = read(fd, bytes, sizeof bytes);
	close(fd);
	return crc32c((uint32_t)n, bytes, n > 0 ? (size_t)n : 0);
}

/* Asserts that opening fails with `error` and a message with `words`, and leaves the file
 * unchanged. */
static void assert_open_fails(struct fixture *f, uint64_t cluster, int error, const char *words)
{
	struct error why = {0};
	char path[300];
	uint32_t before = sum_file(f);
	struct mvcc *untouched = f->m = NULL;
	assert_int_equal(store_try_open(f, cluster, &why), error);
	assert_ptr_equal(f->m, untouched);
	file_of(f, path, sizeof path);
	assert_memory_equal(why.text, path, strlen(path));
	if (!strstr(why.text, words))
		fail_msg("\"%s\" does not say \"%s\"", why.text, words);
	assert_null(strchr(why.text, '\n'));
	assert_int_equal(sum_file(f), before);
}

static void a_store_of_another_cluster_is_refused(void **state)
{
	struct fixture *f = *state;
	put_file(f, "k", "v");
	mvcc_close(f->m);
	assert_open_fails(f, CLUSTER + 1, -EPERM,
			  "belongs to cluster 0000000000c0ffee, not 0000000000c0ffef");
	store_start(f);
	assert_string_equal(content_or_error(f, "k", LATEST_REVISION), "v");
}

/* Overwrites the store's state record, as another program might. */
static void overwrite_state(struct fixture *f, const void *bytes, size_t size)
{
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi dbi;
	MDB_val key = {6, "sstate"}, value = {size, (void *)bytes};
	assert_int_equal(mdb_env_create(&env), 0);
	mdb_env_set_maxdbs(env, 8);
	assert_int_equal(mdb_env_open(env, f->dir, 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, "metas", MDB_CREATE, &dbi), 0);
	assert_int_equal(mdb_put(txn, dbi, &key, &value, 0), 0);
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_close(env);
}

/* The state begins with the format as a u32. 99 could be a future format, but 0x02000002 can't. */
static void a_store_of_another_format_is_refused(void **state)
{
	struct fixture *f = *state;
	mvcc_close(f->m);
	overwrite_state(f, "\x63\0\0\0whatever format 99 has here", 31);
	assert_open_fails(f, CLUSTER, -EPROTONOSUPPORT,
			  "in format 99, this tallyfs reads up to format");
	overwrite_state(f, "\x02\0\0\x02two bits have flipped here", 30);
	assert_open_fails(f, CLUSTER, -EBADMSG, "its state is damaged");
}

static void a_damaged_state_is_refused(void **state)
{
	struct fixture *f = *state;
	struct state s = {
		.format = MVCC_FORMAT, .cluster_id = CLUSTER, .revision = 1, .next_ino = 2};
	struct writer w = {0};
	mvcc_close(f->m);
	state_encode(&s, &w);
	for (size_t i = 0; i < w.size; i++) {
		w.data[i] ^= 4;
		overwrite_state(f, w.data, w.size);
		assert_open_fails(f, CLUSTER, -EBADMSG, "its state is damaged");
		w.data[i] ^= 4;
	}
	writer_free(&w);
}

static void overwrite_file(const struct fixture *f, off_t offset, const void *bytes, size_t size)
{
	char path[300];
	file_of(f, path, sizeof path);
	int fd = open(path, O_WRONLY);
	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, bytes, size, offset), size);
	close(fd);
}

static void a_file_that_is_not_lmdb_is_refused(void **state)
{
	struct fixture *f = *state;
	char zeros[8192] = "hello";
	mvcc_close(f->m);
	overwrite_file(f, /*offset=*/0, zeros, sizeof zeros);
	assert_open_fails(f, CLUSTER, -EBADMSG, "not an LMDB file");
}

static void a_file_of_another_lmdb_version_is_refused(void **state)
{
	struct fixture *f = *state;
	uint32_t version = 99;
	mvcc_close(f->m);
	/* This is the offset of mm_version, after the page header and mm_magic. */
	overwrite_file(f, 16 + 4, &version, sizeof version);
	assert_open_fails(f, CLUSTER, -EPROTONOSUPPORT, "another version of LMDB");
}

static void a_file_of_another_program_is_refused(void **state)
{
	struct fixture *f = *state;
	mvcc_close(f->m);
	store_remove(f);
	assert_int_equal(mkdir(f->dir, 0700), 0);
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi dbi;
	mdb_env_create(&env);
	mdb_env_set_maxdbs(env, 8);
	assert_int_equal(mdb_env_open(env, f->dir, 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, "strangers", MDB_CREATE, &dbi), 0);
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_close(env);
	assert_open_fails(f, CLUSTER, -EBADMSG, "not a tallyfs store");
}

/* Puts files with names that are easy to find in LMDB's file, in one revision. */
static void put_needle_files(struct fixture *f, int count)
{
	char key[32], value[1500];
	memset(value, 'v', sizeof value);
	begin_command(f);
	for (int i = 0; i < count; i++) {
		snprintf(key, sizeof key, "needle%05d", i);
		put_key(f, key, S_IFREG | 0600, value, sizeof value);
	}
	end_command(f);
}

static void a_truncated_store_file_is_refused(void **state)
{
	struct fixture *f = *state;
	char path[300];
	put_needle_files(f, /*count=*/2000);
	mvcc_close(f->m);
	file_of(f, path, sizeof path);
	assert_int_equal(truncate(path, 512 * 1024), 0);
	assert_open_fails(f, CLUSTER, -EBADMSG, "truncated");
}

/* Closes the store, and replaces the first occurrence of `words` in its file with `others`, of the
 * same length. */
static void close_and_replace_bytes(struct fixture *f, const char *words, const char *others)
{
	char path[300];
	static char bytes[8 << 20];
	if (f->m)
		mvcc_close(f->m);
	f->m = NULL;
	file_of(f, path, sizeof path);
	int fd = open(path, O_RDWR);
	ssize_t n = read(fd, bytes, sizeof bytes);
	const char *at = memmem(bytes, (size_t)n, words, strlen(words));
	assert_non_null(at);
	close(fd);
	overwrite_file(f, at - bytes, others, strlen(others));
}

static void a_damaged_record_is_refused(void **state)
{
	struct fixture *f = *state;
	put_needle_files(f, /*count=*/100);
	close_and_replace_bytes(f, "needle00050", "nEedle");
	assert_open_fails(f, CLUSTER, -EBADMSG, "a record is damaged");
}

struct losses {
	char lines[2000];
	int count;
};

static void note_loss(void *ctx, const char *line)
{
	struct losses *l = ctx;
	size_t used = strlen(l->lines);
	snprintf(l->lines + used, sizeof l->lines - used, "%s\n", line);
	l->count++;
}

/* Salvages the closed store, which deletes what fails its checksum, and opens it. */
static void salvage(struct fixture *f, struct losses *l)
{
	struct error why = {0};
	const struct mvcc_config config = {.dir = f->dir,
					   .cluster_id = CLUSTER,
					   .map_bytes = (uint64_t)1 << 32,
					   .no_sync = true};
	const struct mvcc_salvage_events events = {l, note_loss};
	if (mvcc_salvage(&config, /*stand_in=*/NULL, &events, &why))
		fail_msg("%s", why.text);
	store_start(f);
}

/* One of the 100 records and one metadata value are damaged. A second salvage finds nothing. */
static void salvage_drops_and_reports_only_the_damaged_entries(void **state)
{
	struct fixture *f = *state;
	struct losses lost = {0};
	put_file(f, "other", "as it was");
	put_file(f, "needle00050", "before");
	put_needle_files(f, /*count=*/100);
	mvcc_begin(f->m, ++f->index, /*term=*/1);
	mvcc_put_meta(f->m, text("session/7"), text("applied up to here"));
	mvcc_end(f->m, /*time_ns=*/1);
	close_and_replace_bytes(f, "vvvvvvvv", "vvvvvvvV");
	close_and_replace_bytes(f, "applied up to here", "Applied");
	salvage(f, &lost);
	assert_int_equal(lost.count, 2);
	assert_non_null(strstr(lost.lines, "the metadata entry session/7\n"));
	assert_non_null(strstr(lost.lines, "revision 4 of needle"));
	assert_string_equal(content_or_error(f, "other", LATEST_REVISION), "as it was");
	struct mvcc_stats s;
	mvcc_stats(f->m, &s);
	assert_in_range(s.keys, 100, 101);
	lost = (struct losses){0};
	mvcc_close(f->m);
	salvage(f, &lost);
	assert_int_equal(lost.count, 0);
}

/* Blocks are checked only when they are read. The newline in the name is replaced for the
 * report. */
static void a_damaged_block_gives_eio_and_other_files_stay_readable(void **state)
{
	struct fixture *f = *state;
	static char block[MVCC_BLOCK_BYTES];
	char key[MVCC_DAMAGED_BYTES];
	struct record r = {0};
	memset(block, 'b', sizeof block);
	put_file(f, "small", "fine");
	begin_command(f);
	struct record large = {.mode = S_IFREG | 0644,
			       .nlink = 1,
			       .version = 1,
			       .key = text("large\n"),
			       .size = sizeof block};
	large.ino = mvcc_next_ino(f->m);
	large.modified.main = large.created.main = mvcc_next_revision(f->m);
	mvcc_put_block(f->m, large.ino, /*block=*/0, (struct span){block, sizeof block});
	mvcc_put(f->m, &large);
	end_command(f);
	close_and_replace_bytes(f, "bbbbbbbb", "bbbbBbbb");
	store_start(f);
	assert_false(mvcc_damaged(f->m, key));
	assert_int_equal(mvcc_get(f->m, text("large\n"), LATEST_REVISION, &r), 0);
	assert_int_equal(mvcc_read(f->m, &r, /*offset=*/0, block, 10), -EIO);
	record_done(&r);
	assert_true(mvcc_damaged(f->m, key));
	assert_string_equal(key, "large?");
	assert_string_equal(content_or_error(f, "small", LATEST_REVISION), "fine");
}

static void a_damaged_meta_is_refused(void **state)
{
	struct fixture *f = *state;
	char path[300];
	static char bytes[1 << 20];
	mvcc_begin(f->m, mvcc_applied(f->m) + 1, /*term=*/1);
	mvcc_put_meta(f->m, text("session/7"), text("applied up to here"));
	mvcc_end(f->m, /*time_ns=*/1);
	mvcc_close(f->m);
	file_of(f, path, sizeof path);
	int fd = open(path, O_RDWR);
	ssize_t n = read(fd, bytes, sizeof bytes);
	const char *at = memmem(bytes, (size_t)n, "applied up to here", 18);
	assert_non_null(at);
	close(fd);
	overwrite_file(f, at - bytes, "Applied", 7);
	assert_open_fails(f, CLUSTER, -EBADMSG, "a record is damaged");
}

static void mvcc_open_reports_an_unusable_directory(void **state)
{
	struct fixture *f = *state;
	struct mvcc *m = NULL;
	struct error why;
	struct mvcc_config config = {.dir = "/proc/no/such/place", .cluster_id = 1};
	(void)f;
	assert_int_equal(mvcc_open(&config, &m, &why), -ENOENT);
	assert_string_equal(why.text,
			    "/proc/no/such/place: cannot be created: No such file or directory");
	config.dir = "/dev/null";
	assert_int_equal(mvcc_open(&config, &m, &why), -ENOTDIR);
	assert_string_equal(why.text, "/dev/null/data.mdb: cannot open: Not a directory");
	assert_null(m);
}

/* The 3 MB of files do not fit into LMDB's map of 1 MiB, and stay in the write buffer. */
static void a_full_map_stops_commits_but_not_reads(void **state)
{
	struct fixture *f = *state;
	struct error why;
	struct mvcc_config config = {
		.dir = f->dir, .cluster_id = CLUSTER, .map_bytes = 1 << 20, .no_sync = true};
	put_file(f, "first", "1");
	mvcc_close(f->m);
	assert_int_equal(mvcc_open(&config, &f->m, &why), 0);
	put_needle_files(f, /*count=*/2000);
	assert_int_equal(mvcc_flush(f->m), -ENOSPC);
	struct mvcc_stats s;
	mvcc_stats(f->m, &s);
	assert_true(s.full); /* As on a full disk, the store has not failed. */
	assert_int_equal(s.error, 0);
	assert_int_equal(s.map_bytes, 1 << 20);
	assert_int_equal(s.keys, 2001);
	struct record r = {0};
	assert_int_equal(mvcc_get(f->m, text("needle00001"), LATEST_REVISION, &r), 0);
	assert_int_equal(r.data.size, 1500);
	record_done(&r);
	assert_string_equal(content_or_error(f, "first", LATEST_REVISION), "1");
	assert_int_equal(mvcc_durable(f->m), 1);
	/* A restart with a larger map finds the committed data, and none of the uncommitted
	 * data. */
	store_restart(f);
	assert_int_equal(mvcc_applied(f->m), 1);
	assert_string_equal(content_or_error(f, "needle00001", LATEST_REVISION), "ENOENT");
	assert_string_equal(content_or_error(f, "first", LATEST_REVISION), "1");
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_restart_changes_nothing_that_can_be_read),
		STORY(the_applied_index_is_durable_after_a_flush_and_never_ahead),
		STORY(a_commit_is_durable_only_after_the_next_commit_or_a_sync),
		STORY(small_changes_and_unfinished_writes_wait_for_a_lazy_commit),
		STORY(low_disk_space_triggers_an_early_commit),
		STORY(a_store_of_another_cluster_is_refused),
		STORY(a_store_of_another_format_is_refused),
		STORY(a_damaged_state_is_refused),
		STORY(a_file_that_is_not_lmdb_is_refused),
		STORY(a_file_of_another_lmdb_version_is_refused),
		STORY(a_file_of_another_program_is_refused),
		STORY(a_truncated_store_file_is_refused),
		STORY(a_damaged_record_is_refused),
		STORY(salvage_drops_and_reports_only_the_damaged_entries),
		STORY(a_damaged_block_gives_eio_and_other_files_stay_readable),
		STORY(a_damaged_meta_is_refused),
		STORY(mvcc_open_reports_an_unusable_directory),
		STORY(a_full_map_stops_commits_but_not_reads),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
