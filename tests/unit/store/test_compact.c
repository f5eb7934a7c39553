/* Tests compaction: retained data stays readable and unreachable data is deleted, whatever
 * interrupts the work.
 *
 * set_compact_revision only applies the command, and the backend thread deletes the data later.
 * compact_to also waits for that. count_stored counts the records and blocks in LMDB. Reading at
 * revision 0 reads the newest. A `struct model` remembers all that model_step has randomly put, and
 * so knows what must remain (tests/unit/fixtures/compact.h).
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. touch_dir
 * updates a directory's link count, as a new entry does. */
#include "base/error.h"
#include "tests/unit/fixtures/compact.h"
#include "tests/lib/shorthand.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>

enum { LARGE_INO = 900 };

/* The five commands make the revisions 2 to 6. */
static void compact_revision_is_readable_but_older_revisions_are_not(void **state)
{
	struct fixture *f = *state;
	struct mvcc_version *versions;
	struct mvcc_list list = {0};
	size_t count;
	put_dir(f, "d");
	put_file(f, "d/a", "one");
	put_file(f, "d/a", "two");
	put_file(f, "d/b", "other");
	uint64_t last = put_file(f, "d/a", "three");
	assert_int_equal(last, 6);
	compact_to(f, /*revision=*/5);
	assert_int_equal(mvcc_compact_revision(f->m), 5);
	assert_string_equal(content_or_error(f, "d/a", /*revision=*/5), "two");
	assert_string_equal(content_or_error(f, "d/a", /*revision=*/6), "three");
	assert_string_equal(content_or_error(f, "d/a", /*revision=*/0), "three");
	assert_string_equal(content_or_error(f, "d/a", /*revision=*/4), "ENODATA");
	assert_string_equal(names_in_dir(f, "d", /*revision=*/5), "a b ");
	assert_int_equal(mvcc_list(f->m, text("d"), /*revision=*/4, &list), -ENODATA);
	uint64_t keys = 7;
	assert_int_equal(mvcc_count(f->m, text(""), text(""), /*revision=*/4, &keys), -ENODATA);
	assert_int_equal(mvcc_count(f->m, text(""), text(""), /*revision=*/5, &keys), 0);
	assert_int_equal(keys, 3);
	assert_int_equal(mvcc_history(f->m, text("d/a"), &versions, &count), 0);
	assert_int_equal(count, 2);
	/* This version was put at revision 4, and is listed at the compact revision. */
	assert_int_equal(versions[0].rev.main, 5);
	assert_int_equal(versions[1].rev.main, 6);
	free(versions);
	store_restart(f);
	assert_string_equal(content_or_error(f, "d/a", /*revision=*/5), "two");
	assert_string_equal(content_or_error(f, "d/a", /*revision=*/4), "ENODATA");
}

static void history_is_the_same_before_and_after_background_deletion(void **state)
{
	struct fixture *f = *state;
	struct mvcc_version *versions;
	size_t count;
	put_dir(f, "d");
	put_file(f, "gone", "x");
	delete_key(f, "gone");
	touch_dir(f, "d", /*nlink=*/3);
	touch_dir(f, "d", /*nlink=*/4);
	/* Without a flush, LMDB has not seen the compact revision, so nothing is deleted yet. */
	set_compact_revision(f, /*revision=*/6);
	for (int round = 0; round < 2; round++) {
		assert_int_equal(mvcc_history(f->m, text("gone"), &versions, &count), -ENOENT);
		assert_int_equal(mvcc_history(f->m, text("d"), &versions, &count), 0);
		assert_int_equal(count, 1);
		assert_int_equal(versions[0].rev.main, 6);
		free(versions);
		assert_int_equal(mvcc_flush(f->m), 0);
		await_compacted(f, /*revision=*/6);
	}
}

static void tombstone_is_kept_until_compaction_passes_its_revision(void **state)
{
	struct fixture *f = *state;
	struct mvcc_version *versions;
	size_t count;
	put_file(f, "k", "x");
	uint64_t died = delete_key(f, "k");
	put_file(f, "other", "y");
	compact_to(f, died);
	assert_non_null(index_find(&f->m->index, text("k")));
	assert_string_equal(content_or_error(f, "k", died), "ENOENT");
	assert_int_equal(mvcc_history(f->m, text("k"), &versions, &count), 0);
	assert_int_equal(count, 1);
	assert_true(versions[0].tombstone);
	free(versions);
	compact_to(f, died + 1);
	assert_null(index_find(&f->m->index, text("k")));
	assert_int_equal(mvcc_history(f->m, text("k"), &versions, &count), -ENOENT);
	store_restart(f);
	assert_null(index_find(&f->m->index, text("k")));
	assert_string_equal(content_or_error(f, "other", /*revision=*/0), "y");
}

/* The index keeps a "mark" for each version of a key, and sets NODE_MANY if it has several. The
 * directory was created at revision 2, and touching it does not count as a modification. */
static void compaction_keeps_one_record_of_a_busy_directory(void **state)
{
	struct fixture *f = *state;
	struct mark one;
	size_t count;
	uint64_t last = put_dir(f, "d");
	for (uint32_t i = 0; i < 5000; i++)
		last = touch_dir(f, "d", 2 + i % 7);
	compact_to(f, last);
	const struct index_node *n = index_find(&f->m->index, text("d"));
	index_marks(n, &one, &count);
	assert_int_equal(count, 1);
	assert_false(n->bits & NODE_MANY);
	struct record r = {0};
	assert_int_equal(mvcc_get(f->m, text("d"), last, &r), 0);
	assert_int_equal(r.nlink, 2 + 4999 % 7);
	assert_int_equal(r.modified.main, 2);
	record_done(&r);
}

static void random_compactions_of_random_histories_match_the_model(void **state)
{
	struct model m = {.f = *state, .seed = 88172645463325252u};
	for (int round = 0; round < 12; round++) {
		for (int step = 0; step < 150; step++)
			model_step(&m);
		uint64_t last = mvcc_revision(m.f->m);
		m.compact_rev += 1 + model_random(&m, last - m.compact_rev);
		compact_to(m.f, m.compact_rev);
		assert_revisions_match_model(&m, /*stride=*/7);
		assert_only_needed_data_left(&m);
		if (round % 3 == 2) {
			store_restart(m.f);
			assert_revisions_match_model(&m, /*stride=*/31);
			assert_only_needed_data_left(&m);
		}
	}
	model_free(&m);
}

/* Counts the records and blocks in LMDB, as another process sees them. */
static size_t entries_left(MDB_env *env)
{
	static const char *const names_of[] = {"records", "blocks"};
	MDB_txn *txn;
	size_t entries = 0;
	assert_int_equal(mdb_txn_begin(env, NULL, MDB_RDONLY, &txn), 0);
	for (int i = 0; i < 2; i++) {
		MDB_dbi dbi;
		MDB_stat stat;
		assert_int_equal(mdb_dbi_open(txn, names_of[i], 0, &dbi), 0);
		assert_int_equal(mdb_stat(txn, dbi, &stat), 0);
		entries += stat.ms_entries;
	}
	mdb_txn_abort(txn);
	return entries;
}

/* The child shares no lock file with this process, so it must pause while its store is read. */
static size_t entries_left_by(pid_t child, MDB_env *env)
{
	kill(child, SIGSTOP);
	waitpid(child, NULL, WUNTRACED);
	size_t entries = entries_left(env);
	kill(child, SIGCONT);
	return entries;
}

/* Runs the store in a child process, which resumes compaction. Kills the child soon after it has
 * deleted more entries. Returns the number of entries left. */
static size_t run_and_kill(struct model *m)
{
	MDB_env *env;
	int64_t until_ns = clock_mono_ns() + INT64_C(20000000000);
	pid_t child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		struct error why;
		if (store_try_open(m->f, CLUSTER, &why) == 0)
			for (;;)
				poll(NULL, 0, -1);
		_exit(1);
	}
	assert_int_equal(mdb_env_create(&env), 0);
	mdb_env_set_maxdbs(env, 8);
	mdb_env_set_mapsize(env, (size_t)1 << 32);
	assert_int_equal(mdb_env_open(env, m->f->dir, MDB_RDONLY | MDB_NOLOCK, 0600), 0);
	size_t before = entries_left_by(child, env);
	while (entries_left_by(child, env) == before && clock_mono_ns() < until_ns)
		ppoll(NULL, 0, &(struct timespec){.tv_nsec = 500000}, NULL);
	ppoll(NULL, 0, &(struct timespec){.tv_nsec = (long)model_random(m, /*sides=*/1500000)},
	      NULL);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	size_t left = entries_left(env);
	mdb_env_close(env);
	assert_true(left < before);
	return left;
}

/* The child is killed again and again until only the necessary entries are left. At least three
 * kills must have hit it in the middle of the work. */
static void a_crash_at_any_point_of_compaction_leaves_a_correct_store(void **state)
{
	struct model m = {.f = *state, .seed = 1234567u};
	int crashes = 0;
	for (int step = 0; step < 16000; step++)
		model_step(&m);
	m.compact_rev = mvcc_revision(m.f->m) - 100;
	size_t end = records_to_stay(&m) + blocks_to_stay(&m);
	set_compact_revision(m.f, m.compact_rev);
	mvcc_close(m.f->m);
	m.f->m = NULL;
	while (crashes <= 100 && run_and_kill(&m) > end)
		crashes++;
	assert_in_range(crashes, 3, 100);
	store_start(m.f);
	assert_revisions_match_model(&m, /*stride=*/23);
	await_compacted(m.f, m.compact_rev);
	assert_revisions_match_model(&m, /*stride=*/101);
	assert_only_needed_data_left(&m);
	model_free(&m);
}

static void put_blocks(struct fixture *f, uint64_t ino, char byte, uint32_t blocks)
{
	static char data[MVCC_BLOCK_BYTES];
	struct record r = {
		.mode = S_IFREG | 0644, .nlink = 1, .version = 1, .key = text("large"), .ino = ino};
	memset(data, byte, sizeof data);
	r.size = (uint64_t)blocks * MVCC_BLOCK_BYTES;
	r.modified.main = r.created.main = mvcc_next_revision(f->m);
	for (uint32_t i = 0; i < blocks; i++)
		mvcc_put_block(f->m, ino, i, (struct span){data, sizeof data});
	mvcc_put(f->m, &r);
}

/* Writes a version of the file "large", whose blocks are all filled with `byte`. Returns the
 * revision. */
static uint64_t write_blocks(struct fixture *f, uint64_t ino, char byte, uint32_t blocks)
{
	begin_command(f);
	put_blocks(f, ino, byte, blocks);
	return end_command(f);
}

static void assert_filled_with(struct fixture *f, const struct record *r, char byte)
{
	char got;
	for (uint64_t at = 0; at < r->size; at += MVCC_BLOCK_BYTES) {
		assert_int_equal(mvcc_read(f->m, r, at, &got, /*size=*/1), 1);
		assert_int_equal(got, byte);
	}
}

/* Two readers hold two versions of 20 blocks each, while the file is rewritten, deleted and
 * compacted. */
static void a_record_that_is_being_read_keeps_its_blocks(void **state)
{
	struct fixture *f = *state;
	struct record reader = {0}, second = {0};
	uint64_t records, blocks;
	write_blocks(f, LARGE_INO, 'a', /*blocks=*/20);
	assert_int_equal(mvcc_get(f->m, text("large"), /*revision=*/0, &reader), 0);
	write_blocks(f, LARGE_INO, 'b', /*blocks=*/20);
	assert_int_equal(mvcc_get(f->m, text("large"), /*revision=*/0, &second), 0);
	write_blocks(f, LARGE_INO, 'c', /*blocks=*/20);
	uint64_t last = put_file(f, "x", "x");
	compact_to(f, last);
	assert_filled_with(f, &reader, 'a');
	assert_filled_with(f, &second, 'b');
	delete_key(f, "large");
	last = put_file(f, "x", "y");
	compact_to(f, last);
	assert_filled_with(f, &reader, 'a');
	count_stored(f, &records, &blocks);
	assert_int_equal(blocks, 40);
	/* Pinned blocks are deleted when their reader is done, or at a restart, which ends all
	 * readers. */
	record_done(&second);
	int64_t until_ns = clock_mono_ns() + INT64_C(20000000000);
	while (blocks > 20 && clock_mono_ns() < until_ns) {
		poll(NULL, 0, 1);
		count_stored(f, &records, &blocks);
	}
	assert_int_equal(blocks, 20);
	assert_filled_with(f, &reader, 'a');
	record_done(&reader);
	while (blocks > 0 && clock_mono_ns() < until_ns) {
		poll(NULL, 0, 1);
		count_stored(f, &records, &blocks);
	}
	assert_int_equal(blocks, 0);
}

/* A hole is an empty version of a block. If it went, the current file would show the old reader's
 * block. */
static void compaction_keeps_a_hole_that_hides_a_pinned_block(void **state)
{
	struct fixture *f = *state;
	struct record reader = {0}, now = {0};
	char byte;
	write_blocks(f, LARGE_INO, 'a', /*blocks=*/2);
	assert_int_equal(mvcc_get(f->m, text("large"), /*revision=*/0, &reader), 0);
	begin_command(f); /* The file is truncated to one block, and extended again with zeros. */
	mvcc_put_block(f->m, LARGE_INO, /*block=*/1, (struct span){NULL, 0});
	struct record r = {.mode = S_IFREG | 0644,
			   .nlink = 1,
			   .version = 2,
			   .key = text("large"),
			   .ino = LARGE_INO,
			   .size = 2 * MVCC_BLOCK_BYTES};
	r.modified.main = mvcc_next_revision(f->m);
	mvcc_put(f->m, &r);
	compact_to(f, end_command(f));
	assert_filled_with(f, &reader, 'a');
	assert_int_equal(mvcc_get(f->m, text("large"), /*revision=*/0, &now), 0);
	assert_int_equal(mvcc_read(f->m, &now, MVCC_BLOCK_BYTES, &byte, /*size=*/1), 1);
	assert_int_equal(byte, 0);
	record_done(&now);
	record_done(&reader);
}

static void pinned_blocks_are_freed_after_a_restart(void **state)
{
	struct fixture *f = *state;
	struct record reader = {0};
	uint64_t records, blocks;
	write_blocks(f, LARGE_INO, 'a', /*blocks=*/20);
	assert_int_equal(mvcc_get(f->m, text("large"), /*revision=*/0, &reader), 0);
	delete_key(f, "large");
	uint64_t last = put_file(f, "x", "x");
	compact_to(f, last);
	count_stored(f, &records, &blocks);
	assert_int_equal(blocks, 20);
	mvcc_close(f->m); /* The reader is still open, so for LMDB this is a crash. */
	free(reader.hold);
	reader.hold = NULL;
	store_start(f);
	int64_t until_ns = clock_mono_ns() + INT64_C(20000000000);
	while (blocks > 0 && clock_mono_ns() < until_ns) {
		poll(NULL, 0, 1);
		count_stored(f, &records, &blocks);
	}
	assert_int_equal(blocks, 0);
	record_done(&reader);
}

static uint64_t file_bytes(struct fixture *f)
{
	struct mvcc_stats s = {0};
	mvcc_stats(f->m, &s);
	return s.db_bytes;
}

/* Writes small files, large files, and files that are saved under a temporary name and then
 * renamed. */
static uint64_t busy_cycle(struct fixture *f, uint64_t *ino)
{
	char key[32], data[256];
	uint64_t last = 0;
	memset(data, 'x', sizeof data);
	for (int i = 0; i < 1500; i++) {
		snprintf(key, sizeof key, "small/%d", i % 50);
		begin_command(f);
		put_key(f, key, S_IFREG | 0644, data, sizeof data);
		end_command(f);
		snprintf(key, sizeof key, ".tmp.%llu", (unsigned long long)++*ino);
		put_file(f, key, "saved");
		last = delete_key(f, key);
	}
	for (int i = 0; i < 6; i++)
		last = write_blocks(f, LARGE_INO + *ino % 3, (char)('a' + i), /*blocks=*/40);
	return last;
}

/* After ten cycles of writing and compacting, neither LMDB's file nor the index may keep
 * growing. */
static void pages_that_are_freed_are_used_again(void **state)
{
	struct fixture *f = *state;
	uint64_t ino = 1000, high = 0;
	size_t nodes = 0;
	for (int cycle = 0; cycle < 40; cycle++) {
		compact_to(f, busy_cycle(f, &ino));
		if (cycle == 9) {
			high = file_bytes(f);
			nodes = f->m->index.nodes.arena.bytes;
		}
	}
	assert_in_range(file_bytes(f), 1, high + high / 10);
	assert_int_equal(f->m->index.nodes.arena.bytes, nodes);
}

/* Each command is 1 ns after the previous one. The result 0 means that no such revision is
 * known. */
static void a_revision_is_found_by_its_time(void **state)
{
	struct fixture *f = *state;
	uint64_t first = put_file(f, "k", "x");
	int64_t first_ns = mvcc_last_time(f->m);
	for (int i = 0; i < 20000; i++)
		put_file(f, "k", "x");
	assert_int_equal(mvcc_revision_by(f->m, first_ns - 1000), 0);
	/* The time index is sparse. The revision that it returns is never newer than requested, and
	 * not much older. */
	for (int64_t ns = 5000; ns <= 20000; ns += 777) {
		uint64_t rev = mvcc_revision_by(f->m, first_ns + ns);
		assert_in_range(rev, first + (uint64_t)ns - 16, first + (uint64_t)ns);
	}
	store_restart(f);
	assert_in_range(mvcc_revision_by(f->m, first_ns + 9999), first + 9999 - 16, first + 9999);
	compact_to(f, first + 19000);
	assert_in_range(mvcc_revision_by(f->m, INT64_MAX), first + 19990, first + 20000);
	assert_int_equal(mvcc_revision_by(f->m, first_ns + 9999), 0);
}

/* Returns the revision at a time, or a positive errno. */
static uint64_t revision_at_or_errno(struct fixture *f, int64_t ns)
{
	uint64_t rev = 0;
	int error = mvcc_revision_at(f->m, ns, &rev);
	return error ? (uint64_t)-error : rev;
}

/* ENOENT means that the time is before the first revision, and ENODATA that the revision is
 * compacted. Each check runs again after a restart. */
static void revision_at_returns_the_newest_revision_up_to_a_time(void **state)
{
	struct fixture *f = *state;
	assert_int_equal(revision_at_or_errno(f, INT64_MAX), ENOENT);
	f->now = 1000000;
	uint64_t first = put_file(f, "k", "x");
	int64_t first_ns = mvcc_last_time(f->m);
	/* Writes more revisions than the time index holds, ten nanoseconds apart, with several
	 * records each. Some end up in LMDB and some in the write buffer. */
	for (int i = 1; i <= 9000; i++) {
		f->now = first_ns + i * 10 - 1;
		begin_command(f);
		put_key(f, "k", S_IFREG | 0644, "y", 1);
		put_key(f, "l", S_IFREG | 0644, "y", 1);
		end_command(f);
		if (i == 6000)
			assert_int_equal(mvcc_flush(f->m), 0);
	}
	for (int round = 0; round < 2; round++) {
		assert_int_equal(revision_at_or_errno(f, INT64_MIN), ENOENT);
		assert_int_equal(revision_at_or_errno(f, 0), ENOENT);
		assert_int_equal(revision_at_or_errno(f, first_ns - 1), ENOENT);
		for (int64_t i = 0; i < 9000; i += 7) {
			assert_int_equal(revision_at_or_errno(f, first_ns + i * 10),
					 first + (uint64_t)i);
			assert_int_equal(revision_at_or_errno(f, first_ns + i * 10 + 9),
					 first + (uint64_t)i);
		}
		assert_int_equal(revision_at_or_errno(f, first_ns + 90000), first + 9000);
		assert_int_equal(revision_at_or_errno(f, INT64_MAX), first + 9000);
		store_restart(f);
	}
	compact_to(f, first + 4321);
	for (int round = 0; round < 2; round++) {
		assert_int_equal(revision_at_or_errno(f, 0), ENODATA);
		assert_int_equal(revision_at_or_errno(f, first_ns + 43209), ENODATA);
		assert_int_equal(revision_at_or_errno(f, first_ns + 43210), first + 4321);
		assert_int_equal(revision_at_or_errno(f, first_ns + 43219), first + 4321);
		assert_int_equal(revision_at_or_errno(f, first_ns + 43220), first + 4322);
		assert_int_equal(revision_at_or_errno(f, INT64_MAX), first + 9000);
		store_restart(f);
	}
	/* Compacts all history except the current revision, including deletions. */
	delete_key(f, "l");
	compact_to(f, mvcc_revision(f->m));
	assert_int_equal(revision_at_or_errno(f, mvcc_last_time(f->m) - 1), ENODATA);
	assert_int_equal(revision_at_or_errno(f, mvcc_last_time(f->m)), first + 9001);
}

/* Stores the record of revision `from` under the LMDB key of revision `to`. No checksum covers that
 * key. */
static void move_record(struct fixture *f, uint64_t from, uint64_t to)
{
	uint8_t name[RECORD_KEY_BYTES], record[512];
	MDB_val key = {sizeof name, name}, value;
	MDB_txn *txn;
	const struct backend *b = f->m->backend;
	assert_int_equal(mdb_txn_begin(b->env, NULL, 0, &txn), 0);
	backend_record_key(name, (struct rev){from, 0});
	assert_int_equal(mdb_get(txn, b->records, &key, &value), 0);
	assert_in_range(value.mv_size, 1, sizeof record);
	value.mv_data = memcpy(record, value.mv_data, value.mv_size);
	assert_int_equal(mdb_del(txn, b->records, &key, NULL), 0);
	backend_record_key(name, (struct rev){to, 1});
	assert_int_equal(mdb_put(txn, b->records, &key, &value, 0), 0);
	assert_int_equal(mdb_txn_commit(txn), 0);
}

/* Overwrites the LMDB key of revision `from` in the closed store's file, so that it is out of
 * order. */
static void overwrite_key(struct fixture *f, uint64_t from, uint64_t to)
{
	static uint8_t bytes[1 << 20];
	/* LMDB stores the size of a key in front of it. */
	uint8_t sized[2 + RECORD_KEY_BYTES];
	char path[300];
	snprintf(path, sizeof path, "%s/data.mdb", f->dir);
	int fd = open(path, O_RDWR);
	ssize_t size = read(fd, bytes, sizeof bytes);
	assert_true(size > 0);
	memcpy(sized, &(uint16_t){RECORD_KEY_BYTES}, 2);
	backend_record_key(sized + 2, (struct rev){from, 0});
	uint8_t *at = bytes, *end = bytes + size;
	while ((at = memmem(at, (size_t)(end - at), sized, sizeof sized)))
		backend_record_key(at += 2, (struct rev){to, 0});
	assert_int_equal(pwrite(fd, bytes, (size_t)size, 0), size);
	close(fd);
}

static void put_revisions_2_to_9(struct fixture *f)
{
	for (int i = 0; i < 8; i++)
		put_file(f, "k", "v");
	assert_int_equal(mvcc_flush(f->m), 0);
}

static void assert_compaction_fails(struct fixture *f, uint64_t revision)
{
	struct mvcc_stats s;
	int64_t until_ns = clock_mono_ns() + INT64_C(20000000000);
	set_compact_revision(f, revision);
	for (mvcc_stats(f->m, &s); s.error == 0 && s.compacted < revision; mvcc_stats(f->m, &s)) {
		assert_true(clock_mono_ns() < until_ns);
		poll(NULL, 0, 1);
	}
	assert_int_equal(s.error, -EIO);
}

/* The record moves to a revision under which the index does not know it. */
static void a_record_that_the_index_lacks_is_a_disk_error(void **state)
{
	struct fixture *f = *state;
	put_revisions_2_to_9(f);
	move_record(f, /*from=*/7, /*to=*/1);
	assert_compaction_fails(f, /*revision=*/9);
}

static void records_out_of_order_are_a_disk_error(void **state)
{
	struct fixture *f = *state;
	put_revisions_2_to_9(f);
	mvcc_close(f->m);
	overwrite_key(f, /*from=*/7, /*to=*/1);
	store_start(f);
	assert_compaction_fails(f, /*revision=*/9);
}

/* A snapshot can hold such a revision. So can a salvaged store, after a rename onto a lost
 * directory. The three records that remain are those of the root, "k" and "other". */
static void compaction_keeps_the_later_of_two_records_in_one_revision(void **state)
{
	struct fixture *f = *state;
	uint64_t records, blocks;
	begin_command(f);
	put_key(f, "k", S_IFREG | 0644, "first", 5);
	put_key(f, "k", S_IFREG | 0644, "later", 5);
	end_command(f);
	compact_to(f, put_file(f, "other", "v"));
	count_stored(f, &records, &blocks);
	assert_int_equal(records, 3);
	assert_string_equal(content_or_error(f, "k", /*revision=*/0), "later");
	store_restart(f);
	assert_string_equal(content_or_error(f, "k", /*revision=*/0), "later");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			compact_revision_is_readable_but_older_revisions_are_not, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(
			history_is_the_same_before_and_after_background_deletion, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(
			tombstone_is_kept_until_compaction_passes_its_revision, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(compaction_keeps_one_record_of_a_busy_directory,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			random_compactions_of_random_histories_match_the_model, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(
			a_crash_at_any_point_of_compaction_leaves_a_correct_store, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(a_record_that_is_being_read_keeps_its_blocks,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(compaction_keeps_a_hole_that_hides_a_pinned_block,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(pinned_blocks_are_freed_after_a_restart,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(pages_that_are_freed_are_used_again, fixture_setup,
						fixture_teardown),
		cmocka_unit_test_setup_teardown(
			revision_at_returns_the_newest_revision_up_to_a_time, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(a_revision_is_found_by_its_time, fixture_setup,
						fixture_teardown),
		cmocka_unit_test_setup_teardown(a_record_that_the_index_lacks_is_a_disk_error,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(records_out_of_order_are_a_disk_error,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			compaction_keeps_the_later_of_two_records_in_one_revision, fixture_setup,
			fixture_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
