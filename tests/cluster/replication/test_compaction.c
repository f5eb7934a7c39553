/* Tests compaction: manual, by retain=, and near quota=. It also tests nodes whose store has
 * diverged from the others.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. writeback_idle=0 keeps
 * a slow machine from splitting a save into two revisions. */
#include "base/crc32c.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROOT 0
#define ALICE 1001
#define BOB 1002
#define CAROL 1003
#define NO_REV NULL
#define SUCCEEDS 0
#define FAILS 1

enum { N1, N2, N3 }; /* The indexes of the nodes. */

#define LARGE 300000 /* The size of a file of several blocks, in bytes. */

/* Runs `tallyctl A B [--rev REV]`, which must exit with `status`, and print `words`: on stdout
 * after a success, and otherwise on stderr. */
static void assert_tallyctl(struct cluster *c, int node, int status, const char *words,
			    const char *a, const char *b, const char *rev)
{
	struct run_result r;
	tallyctl(c, node, &r, a, b, rev ? "--rev" : NULL, rev, NULL);
	if (r.status != status || !strstr(status ? r.err : r.out, words))
		cluster_fail("%s %s: status %d: %s%s", a, b, r.status, r.out, r.err);
	run_result_free(&r);
}

static const char *number(uint64_t n)
{
	return formatted("%llu", (unsigned long long)n);
}

static void fill(char *data, char byte)
{
	memset(data, byte, LARGE);
}

/* d/f gets the contents 1 to 5, and the compaction keeps the last two. On each node, every way to
 * name an older version must fail with ENODATA. */
static void compaction_removes_the_same_revisions_on_every_node(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	const char *m = c->nodes[N1].mount;
	char names[256];
	assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
	for (int i = 1; i <= 5; i++)
		assert_int_equal(file_write(path("%s/d/f", m), number((uint64_t)i)), 0);
	cluster_settle(c);
	uint64_t last = node_status_number(c, N1, "revision");
	assert_tallyctl(c, N2, SUCCEEDS, "compacted revision", "compact", number(last - 1), NO_REV);
	assert_tallyctl(c, N3, FAILS, "has already been compacted", "compact", number(last - 1),
			NO_REV);
	assert_tallyctl(c, N3, FAILS, "does not exist yet", "compact", number(last + 1), NO_REV);
	cluster_settle(c);
	for (int i = 0; i < 3; i++) {
		const char *mount = c->nodes[i].mount;
		assert_int_equal(node_status_number(c, i, "compact_revision"), last - 1);
		assert_tallyctl(c, i, FAILS, formatted("the oldest is %s", number(last - 1)), "get",
				"d/f", number(last - 2));
		assert_tallyctl(c, i, SUCCEEDS, "4", "get", "d/f", number(last - 1));
		assert_int_equal(try_open(path("%s/d/f@%s", mount, number(last - 2)), O_RDONLY),
				 -ENODATA);
		assert_int_equal(try_open(path("%s/d/@%s/f", mount, number(last - 2)), O_RDONLY),
				 -ENODATA);
		assert_true(file_is(path("%s/d/f@%s", mount, number(last - 1)), "4"));
		assert_true(file_is(path("%s/@%s/d/f", mount, number(last - 1)), "4"));
		dir_names(path("%s/d/f@", mount), names, sizeof(names));
		assert_string_equal(names, formatted("%s %s ", number(last - 1), number(last)));
		assert_true(file_is(path("%s/d/f@/%s", mount, number(last - 1)), "4"));
		assert_true(file_is(path("%s/d/f@-1", mount), "4"));
		/* This version existed and was compacted. The newer file below never had an earlier
		 * version. */
		assert_int_equal(try_open(path("%s/d/f@-2", mount), O_RDONLY), -ENODATA);
	}
	assert_int_equal(file_write(path("%s/d/new", m), "1"), 0);
	assert_int_equal(try_open(path("%s/d/new@-1", m), O_RDONLY), -ENOENT);
	/* All nodes have applied the same entries, but may have deleted different amounts of
	 * history. Their hashes must agree, also after a restart. */
	node_terminate(c, N3);
	node_start(c, N3);
	assert_int_equal(file_write(path("%s/d/f", m), "6"), 0);
	cluster_settle(c);
	char hashes[3][80];
	for (int i = 0; i < 3; i++) {
		struct run_result r;
		tallyctl(c, i, &r, "status", "--hash", NULL);
		assert_int_equal(r.status, 0);
		snprintf(hashes[i], sizeof(hashes[i]), "%s", strchr(r.out, ' '));
		run_result_free(&r);
	}
	assert_string_equal(hashes[0], hashes[1]);
	assert_string_equal(hashes[0], hashes[2]);
}

struct revision_wait {
	struct cluster *c;
	const char *field;
	uint64_t revision;
};

static bool field_has_reached_revision(void *ctx)
{
	const struct revision_wait *w = ctx;
	return node_status_number(w->c, N1, w->field) >= w->revision;
}

/* The open file is replaced four times, deleted and compacted. Once the store has deleted that
 * history, the descriptor must still read the first version. */
static void open_file_stays_readable_after_its_version_is_compacted(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[N1].mount;
	char data[LARGE], got[LARGE];
	fill(data, 'a');
	assert_int_equal(file_put(path("%s/f", m), O_TRUNC, data, LARGE), 0);
	int fd = open(path("%s/f", m), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, got, 1000, 0), 1000);
	for (char byte = 'b'; byte < 'f'; byte++) {
		fill(data, byte);
		assert_int_equal(file_put(path("%s/new", m), O_TRUNC, data, LARGE), 0);
		assert_int_equal(rename(path("%s/new", m), path("%s/f", m)), 0);
	}
	assert_int_equal(unlink(path("%s/f", m)), 0);
	assert_int_equal(file_write(path("%s/other", m), "x"), 0);
	assert_tallyctl(c, N1, SUCCEEDS, "compacted", "compact",
			number(node_status_number(c, N1, "revision")), NO_REV);
	struct revision_wait w = {c, "deleted_revision",
				  node_status_number(c, N1, "compact_revision")};
	assert_true(wait_until(field_has_reached_revision, &w, CLUSTER_WAIT_MS));
	fill(data, 'a');
	for (int at = 1000; at < LARGE; at += 10000)
		assert_int_equal(pread(fd, got + at, 10000, at),
				 at + 10000 > LARGE ? LARGE - at : 10000);
	assert_memory_equal(got, data, LARGE);
	close(fd);
}

/* The file gets the contents 0 to 199, so 50 revisions before the last it held 149. */
static void retain_option_compacts_history_automatically(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "retain=50");
	const char *m = c->nodes[N1].mount;
	for (int i = 0; i < 200; i++)
		assert_int_equal(file_write(path("%s/f", m), number((uint64_t)i)), 0);
	struct revision_wait w = {c, "compact_revision",
				  node_status_number(c, N1, "revision") - 50};
	assert_true(wait_until(field_has_reached_revision, &w, CLUSTER_WAIT_MS));
	assert_int_equal(node_status_number(c, N1, "compact_revision"), w.revision);
	assert_true(file_is(path("%s/f@%s", m, number(w.revision)), "149"));
}

static bool health_says(struct cluster *c, int node, const char *words)
{
	char health[256] = "";
	return node_status_field(c, node, "health", health, sizeof(health)) &&
	       strstr(health, words);
}

static bool version_is_deleted(void *version)
{
	return access(version, F_OK) != 0 && errno == ENODATA;
}

static void quota_compacts_history_and_refuses_only_live_data(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "quota=8M");
	const char *m = c->nodes[N1].mount;
	char *data = malloc(1 << 20);
	uint64_t most = 0;
	/* Versions of one file add up to ten times the quota, and no write is refused. Each
	 * megabyte takes a while, so compaction keeps up. */
	for (int i = 0; i < 80; i++) {
		noise_fill(data, 1 << 20, (uint64_t)i);
		assert_int_equal(file_put(path("%s/f", m), O_TRUNC, data, 1 << 20), 0);
		uint64_t bytes = node_status_number(c, N1, "db_bytes");
		most = bytes > most ? bytes : most;
		if (i >= 12 && i % 4 == 3) {
			const char *old =
				path("%s/f@%llu", m,
				     (unsigned long long)node_status_number(c, N1, "revision") - 9);
			assert_true(wait_until(version_is_deleted, (void *)old, CLUSTER_WAIT_MS));
		}
	}
	note("quota=8M, 80M of versions: the store's file is %llu bytes at most",
	     (unsigned long long)most);
	assert_true(most < 32u << 20);
	/* Live data is refused when it exceeds the quota, and only then. */
	int error = 0, files = 0;
	for (; !error && files < 20; files++)
		error = file_put(path("%s/live%d", m, files), O_TRUNC, data, 1 << 20);
	assert_int_equal(error, -ENOSPC);
	assert_in_range(files, 7, 8);
	assert_true(health_says(c, N1, "quota reached"));
	assert_int_equal(unlink(path("%s/live0", m)), 0);
	assert_int_equal(unlink(path("%s/live1", m)), 0);
	assert_true(health_says(c, N1, "ok"));
	assert_int_equal(file_put(path("%s/again", m), O_TRUNC, data, 1 << 20), 0);
	free(data);
}

/* --- a node whose store has diverged --- */

/* A stored record has the size of its key at offset 2, and the key at offset 112. */
static bool is_record_of(const MDB_val *record, const char *key)
{
	const uint8_t *bytes = record->mv_data;
	size_t size = strlen(key);
	return record->mv_size > 112 + size && (bytes[2] | bytes[3] << 8) == (int)size &&
	       memcmp(bytes + 112, key, size) == 0;
}

/* Changes the owner of the newest version of `key` in one node's store, and fixes the checksum.
 * Only a comparison with other nodes can detect this. */
static void corrupt_owner_in_store(const char *dir, const char *key)
{
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi dbi;
	MDB_cursor *cursor;
	MDB_val k, v;
	assert_int_equal(mdb_env_create(&env), 0);
	mdb_env_set_maxdbs(env, 8);
	mdb_env_set_mapsize(env, (size_t)1 << 32);
	assert_int_equal(mdb_env_open(env, dir, 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, "records", 0, &dbi), 0);
	assert_int_equal(mdb_cursor_open(txn, dbi, &cursor), 0);
	int rc = mdb_cursor_get(cursor, &k, &v, MDB_LAST);
	while (rc == 0 && !is_record_of(&v, key))
		rc = mdb_cursor_get(cursor, &k, &v, MDB_PREV);
	assert_int_equal(rc, 0);
	uint8_t record[8192];
	assert_true(v.mv_size <= sizeof(record));
	memcpy(record, v.mv_data, v.mv_size);
	record[60] ^= 1; /* uid */
	uint32_t crc = htobe32(crc32c(0, record, v.mv_size - 4));
	memcpy(record + v.mv_size - 4, &crc, 4);
	MDB_val wrong = {v.mv_size, record};
	assert_int_equal(mdb_cursor_put(cursor, &k, &wrong, MDB_CURRENT), 0);
	mdb_cursor_close(cursor);
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_sync(env, 1);
	mdb_env_close(env);
}

static bool has_diverged(void *ctx)
{
	return health_says(ctx, N3, "diverged at index");
}

static int put_as(uid_t uid, const char *name, const char *data, size_t size)
{
	setfsuid(uid);
	int error = file_put(name, O_TRUNC, data, size);
	setfsuid(ROOT);
	return error;
}

/* Returns how many files of 500,000 bytes the user could add. */
static int count_files_until_enospc(uid_t uid, const char *mount, const char *name)
{
	static const char data[500000];
	int count = 0, error;
	while ((error = put_as(uid, path("%s/%s%d", mount, name, count), data, sizeof(data))) == 0)
		count++;
	assert_int_equal(error, -ENOSPC);
	return count;
}

/* Ordinary users share 7.97 MB of the quota, and each may take half of the space that the others
 * leave. Each file has 0.5 MB. So Bob gets 7 files, also counted after a restart, and Alice 4 in
 * the rest. Root may use all that is left. */
static void no_user_takes_the_whole_quota(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "quota=8M,allow_other");
	const char *m = c->nodes[N1].mount;
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(chmod(m, 0777), 0);
	assert_int_equal(count_files_until_enospc(BOB, m, "a"), 7);
	assert_true(health_says(c, N1, "ok"));
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	assert_int_equal(count_files_until_enospc(BOB, m, "b"), 0);
	assert_int_equal(count_files_until_enospc(ALICE, m, "c"), 4);
	/* A file with two names counts once, for its new owner. Then Bob has one file, and 2.97 MB
	 * are free. */
	struct run_result r;
	run_shell(&r, "cd %s && ln a0 0 && ln a1 z && chown %d a[1-5] && rm a6", m, CAROL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(count_files_until_enospc(CAROL, m, "d"), 0);
	assert_int_equal(count_files_until_enospc(BOB, m, "e"), 2);
	assert_int_equal(count_files_until_enospc(ROOT, m, "f"), 4);
}

/* Alice's share is about 4 MB. Each file of 3.5 MB fits while neither is stored, so only the second
 * close can fail. */
static void close_fails_if_two_open_files_together_exceed_the_users_share(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "quota=8M,allow_other,writeback_idle=0");
	int fds[2], failed = 0;
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(chmod(c->nodes[N1].mount, 0777), 0);
	setfsuid(ALICE);
	for (int i = 0; i < 2; i++) {
		fds[i] = open(path("%s/%d", c->nodes[N1].mount, i), O_WRONLY | O_CREAT | O_CLOEXEC,
			      0644);
		failed += ftruncate(fds[i], 3500000) != 0;
	}
	setfsuid(ROOT);
	assert_int_equal(failed, 0);
	assert_int_equal(close(fds[0]), 0);
	assert_int_equal(close(fds[1]), -1);
	assert_int_equal(errno, ENOSPC);
}

/* The file has 5 MiB of a quota of 8 MiB, so counting it twice would give ENOSPC. */
static void quota_charges_a_file_for_its_size_however_it_is_written(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "quota=8M,allow_other");
	const char *m = c->nodes[N1].mount, *f = path("%s/f", m);
	size_t size = 5u << 20;
	char *data = malloc(size);
	/* Rewriting the file needs no more space, whether with O_TRUNC, in place, or by tallyctl
	 * put. */
	for (int i = 0; i < 3; i++) {
		memset(data, 'a' + i, size);
		assert_int_equal(file_put(f, i == 2 ? 0 : O_TRUNC, data, size), 0);
	}
	struct run_result r;
	for (int i = 0; i < 2; i++) {
		run_shell(&r, "head -c 1900K /dev/zero | %s --endpoints %s put key -",
			  tallyctl_binary(), c->nodes[N1].data);
		if (r.status != 0)
			cluster_fail("put: %s", r.err);
		run_result_free(&r);
	}
	/* Four writers open the empty file and write separate parts. None is charged for the parts
	 * of the others. */
	int parts[4];
	assert_int_equal(file_put(f, O_TRUNC, data, 0), 0);
	for (int i = 0; i < 4; i++)
		assert_true((parts[i] = open(f, O_WRONLY | O_CLOEXEC)) >= 0);
	for (int i = 0; i < 4; i++) {
		size_t part = size / 4;
		assert_int_equal(pwrite(parts[i], data, part, (off_t)(part * (size_t)i)), part);
		assert_int_equal(close(parts[i]), 0);
	}
	/* Every call that would enlarge the file is refused, and leaves it unchanged. */
	assert_int_equal(truncate(f, 60 << 20), -1);
	assert_int_equal(errno, ENOSPC);
	int fd = open(f, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(ftruncate(fd, 60 << 20), -1);
	assert_int_equal(errno, ENOSPC);
	assert_int_equal(fallocate(fd, 0, 0, 60 << 20), -1);
	assert_int_equal(errno, ENOSPC);
	assert_int_equal(pwrite(fd, "x", 1, 60 << 20), -1);
	assert_int_equal(errno, ENOSPC);
	assert_int_equal(close(fd), 0);
	struct stat st;
	assert_int_equal(stat(f, &st), 0);
	assert_int_equal(st.st_size, size);
	/* One request that was far too large does not make the node unhealthy. */
	assert_true(health_says(c, N1, "ok"));
	/* 1.2 MB are left, of which 0.4 MB are reserved for root. */
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(mkdir(path("%s/all", m), 0777), 0);
	assert_int_equal(chmod(path("%s/all", m), 0777), 0);
	assert_int_equal(put_as(ALICE, path("%s/all/1", m), data, 800000), -ENOSPC);
	assert_int_equal(put_as(BOB, path("%s/all/2", m), data, 800000), -ENOSPC);
	assert_int_equal(put_as(ROOT, path("%s/all/0", m), data, 800000), 0);
	free(data);
}

/* n3's store gets a wrong owner for f while n3 is stopped. */
static void diverged_node_stops_serving_and_reports_it(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial,timeout=2s");
	const char *m = c->nodes[N1].mount;
	char text[16];
	assert_int_equal(file_write(path("%s/f", m), "one"), 0);
	assert_int_equal(file_write(path("%s/other", m), "x"), 0);
	cluster_settle(c);
	assert_int_equal(node_terminate(c, N3), 0);
	corrupt_owner_in_store(path("%s/store", c->nodes[N3].data), "f");
	node_start(c, N3);
	/* The wrong record goes unnoticed until the node stores something. The next change of the
	 * file makes it store a different record than the other nodes. */
	assert_int_equal(file_append(path("%s/f", m), "two"), 0);
	assert_true(wait_until(has_diverged, c, CLUSTER_WAIT_MS));
	assert_int_equal(file_read(path("%s/other", c->nodes[N3].mount), text, sizeof(text)), -EIO);
	assert_int_equal(file_write(path("%s/other", c->nodes[N3].mount), "y"), -EIO);
	assert_tallyctl(c, N3, FAILS, "diverged at index", "get", "other", NO_REV);
	/* The other nodes continue. If the diverged node was the leader, it has stepped down. */
	assert_int_equal(file_append(path("%s/f", m), "three"), 0);
	assert_true(file_is(path("%s/f", m), "onetwothree"));
	assert_true(health_says(c, N1, "ok"));
	assert_true(health_says(c, N2, "ok"));
	assert_true(cluster_leader(c) != N3);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(compaction_removes_the_same_revisions_on_every_node),
		STORY(open_file_stays_readable_after_its_version_is_compacted),
		STORY(retain_option_compacts_history_automatically),
		STORY(quota_compacts_history_and_refuses_only_live_data),
		STORY(no_user_takes_the_whole_quota),
		STORY(close_fails_if_two_open_files_together_exceed_the_users_share),
		STORY(quota_charges_a_file_for_its_size_however_it_is_written),
		STORY(diverged_node_stops_serving_and_reports_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
