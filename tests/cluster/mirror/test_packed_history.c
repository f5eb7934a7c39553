/* Saves versions of a large file on three members, which feed a site's mirror and its leaf. Each
 * version that is kept must read back right on each node, after kills, compaction, a snapshot and a
 * full disk. After a flipped bit, a version may give EIO instead.
 *
 * The store packs similar old versions as deltas, so one version may depend on the blocks of
 * another.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - disk_fill takes all free space with the file DATA/ballast. */
#include "store/mvcc/pack/pack.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FILE_BYTES 100000
#define VERSIONS_MAX 200

/* The faults hit the member VICTIM, which has a small disk. The first member takes the saves. */
enum { VICTIM = 2, MEMBERS, SITE = MEMBERS, LEAF, NODES };

static struct {
	struct cluster *c;
	char versions[VERSIONS_MAX][FILE_BYTES];
	uint64_t revisions[VERSIONS_MAX];
	int first, count; /* The versions from `first` on are kept. */
	size_t new_bytes; /* Each version has this many new bytes, followed by the previous one. */
} t;

static const char *version_path(int node, int i)
{
	return path("%s/@%d/d/f", t.c->nodes[node].mount, (int)t.revisions[i]);
}

/* Saves `count` more versions of d/f through n1, in four ways by turns, and notes the revision of
 * each. */
static void save_versions(int count)
{
	static const char *const ways[] = {"cat new/f >$m1/d/f",
					   "cp new/f $m1/d/tmp; mv $m1/d/tmp $m1/d/f",
					   "mv $m1/d/f $m1/d/f~; cp new/f $m1/d/f; rm $m1/d/f~",
					   "ctl1 publish new --to d --no-wait"};

	for (; count-- > 0; t.count++) {
		char *data = t.versions[t.count];

		assert_true(t.count < VERSIONS_MAX);
		noise_fill(data, t.count > 0 ? t.new_bytes : FILE_BYTES, (uint64_t)t.count);
		if (t.count > 0)
			memcpy(data + t.new_bytes, t.versions[t.count - 1],
			       FILE_BYTES - t.new_bytes);
		assert_int_equal(file_put(path("%s/new/f", t.c->dir), O_TRUNC, data, FILE_BYTES),
				 0);
		assert_script_succeeds(t.c, formatted("%s; ls $m1/d", ways[t.count % 4]));
		t.revisions[t.count] = node_status_number(t.c, /*node=*/0, "revision");
	}
}

/* Returns false for EIO. Any other error, and any wrong byte, fails the test. */
static bool reads_back(int fd, int i)
{
	static char got[FILE_BYTES];
	ssize_t size = 0;

	assert_true(fd >= 0);
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	for (size_t at = 0; at < FILE_BYTES; at += (size_t)size) {
		size = pread(fd, got, FILE_BYTES - at, (off_t)at);
		if (size < 0 && errno == EIO)
			return false;
		if (size <= 0 || memcmp(got, t.versions[i] + at, (size_t)size) != 0)
			cluster_fail("version %d is wrong at byte %zu", i, at);
	}
	return true;
}

struct field_wait {
	int node;
	const char *field;
	uint64_t least;
};

static bool field_is_reached(void *ctx)
{
	const struct field_wait *w = ctx;
	char text[32];

	return node_status_field(t.c, w->node, w->field, text, sizeof(text)) &&
	       strtoull(text, NULL, 10) >= w->least;
}

static void await_field(int node, const char *field, uint64_t least)
{
	if (!wait_until(field_is_reached, &(struct field_wait){node, field, least},
			CLUSTER_WAIT_MS))
		cluster_fail("%s of n%d does not reach %d", field, node + 1, (int)least);
}

/* Waits until the node has the newest version, and counts the kept ones that give EIO. */
static int unreadable_versions(int node)
{
	int count = 0;

	await_field(node, "revision", t.revisions[t.count - 1]);
	for (int i = t.first; i < t.count; i++) {
		const int fd = open(version_path(node, i), O_RDONLY | O_CLOEXEC);

		count += !reads_back(fd, i);
		close(fd);
	}
	return count;
}

static void assert_all_nodes_read_all_versions(void)
{
	for (int node = 0; node < NODES; node++)
		assert_int_equal(unreadable_versions(node), 0);
}

/* Compacts all but the last `kept` versions. */
static void compact(int kept)
{
	t.first = t.count - kept;
	assert_script_succeeds(t.c, formatted("ctl1 compact %d", (int)t.revisions[t.first]));
}

static void start_nodes(void)
{
	skip_unless_mounts_work();
	t.c = cluster_new(MEMBERS, "timeout=30s");
	cluster_secret(t.c);
	for (int i = 0; i < MEMBERS; i++)
		t.c->nodes[i].client_port = free_port();
	disk_mount(t.c->nodes[VICTIM].data, /*megabytes=*/128);
	cluster_start(t.c);
	assert_script_prints(t.c, "mkdir new $m1/d", "");
	mirror_up(t.c, mirror_key_file(t.c, /*node=*/0, "site --only d"), /*upstreams=*/"123",
		  DEFAULT_OPTIONS);
	mirror_up(t.c, mirror_key_file(t.c, SITE, "site/leaf --only d"), /*upstreams=*/"4",
		  DEFAULT_OPTIONS);
}

/* While n1 is down, nothing is saved, because the saves go through it. */
static void assert_versions_survive_killing_each_node(void)
{
	for (int node = 0; node < NODES; node++) {
		save_versions(3);
		node_kill(t.c, node);
		if (node > 0)
			save_versions(2);
		node_start(t.c, node);
	}
	assert_all_nodes_read_all_versions();
	/* Plain history would take twice this much, on the member and on both mirrors. */
	for (int node = VICTIM; node < NODES; node++) {
		assert_int_equal(node_terminate(t.c, node), 0);
		node_start(t.c, node);
		assert_in_range(node_status_number(t.c, node, "used_bytes"), 1,
				t.count * FILE_BYTES / 2);
	}
}

enum disk { DISK_HAS_SPACE, DISK_IS_FULL };

/* Each node keeps an old version open, which must stay readable after it is compacted. With
 * DISK_IS_FULL, the victim's disk is full during the compaction. */
static void assert_open_versions_survive_compaction(enum disk disk)
{
	const int held = t.first + 1;
	int fds[NODES];

	for (int node = 0; node < NODES; node++)
		fds[node] = open(version_path(node, held), O_RDONLY | O_CLOEXEC);
	save_versions(8);
	assert_all_nodes_read_all_versions();
	if (disk == DISK_IS_FULL)
		disk_fill(t.c->nodes[VICTIM].data);
	compact(4);
	if (disk == DISK_IS_FULL) {
		mirror_await_status(t.c, VICTIM, "health", "full");
		mirror_await_status(t.c, 0, "health", "full");
		assert_true(reads_back(fds[VICTIM], held));
		assert_script_prints(t.c, "rm $d3/ballast", "");
		for (int node = 0; node < MEMBERS; node++)
			mirror_await_status(t.c, node, "health", "ok");
	}
	for (int node = 0; node < NODES; node++) {
		if (node < MEMBERS)
			await_field(node, "deleted_revision", t.revisions[t.first]);
		assert_true(reads_back(fds[node], held));
		close(fds[node]);
	}
	assert_all_nodes_read_all_versions();
}

/* Flips a bit in the last packed block of the victim's store, which belongs to a kept version. */
static void flip_a_bit(void)
{
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi dbi;
	MDB_cursor *cursor;
	MDB_val k, v;
	char value[MVCC_BLOCK_BYTES];

	assert_int_equal(mdb_env_create(&env), 0);
	mdb_env_set_maxdbs(env, 8);
	mdb_env_set_mapsize(env, (size_t)1 << 32);
	assert_int_equal(mdb_env_open(env, path("%s/store", t.c->nodes[VICTIM].data), 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, "blocks", 0, &dbi), 0);
	assert_int_equal(mdb_cursor_open(txn, dbi, &cursor), 0);
	do
		assert_int_equal(mdb_cursor_get(cursor, &k, &v, MDB_PREV), 0);
	while (!pack_is_valid((struct span){k.mv_data, k.mv_size},
			      (struct span){v.mv_data, v.mv_size}));
	v.mv_data = memcpy(value, v.mv_data, v.mv_size);
	value[v.mv_size / 2] ^= 1;
	assert_int_equal(mdb_cursor_put(cursor, &k, &v, MDB_CURRENT), 0);
	mdb_cursor_close(cursor);
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_close(env);
}

static bool logs_are_trimmed(void *ctx)
{
	struct run_result r;

	(void)ctx;
	script_run(t.c, &r, "ls $d1/wal $d2/wal | grep -q '^0*1-'");
	const bool trimmed = r.status == 1;
	run_result_free(&r);
	return trimmed;
}

/* Some of the victim's versions, but not all, must give EIO. After it is wiped, a snapshot brings
 * all back. */
static void assert_flipped_bit_gives_eio_until_resync(void)
{
	save_versions(4);
	assert_all_nodes_read_all_versions();
	assert_int_equal(node_terminate(t.c, VICTIM), 0);
	flip_a_bit();
	node_start(t.c, VICTIM);
	assert_in_range(unreadable_versions(VICTIM), 1, t.count - t.first - 1);
	mirror_await_status(t.c, VICTIM, "health", "damaged");
	/* These writes make the others trim their logs, so the empty victim needs a snapshot. */
	assert_script_prints(t.c, "for i in $(seq 18); do head -c 1M /dev/zero >$m1/z; done", "");
	if (!wait_until(logs_are_trimmed, NULL, CLUSTER_WAIT_MS))
		cluster_fail("the logs were not trimmed");
	assert_int_equal(node_terminate(t.c, VICTIM), 0);
	assert_script_prints(t.c, "rm -r $d3/*", "");
	node_start(t.c, VICTIM);
	save_versions(4);
	assert_all_nodes_read_all_versions();
	assert_script_prints(t.c, "grep -q 'installed a snapshot' log3", "");
}

static void every_version_reads_correctly_or_gives_eio_after_faults(void **state)
{
	(void)state;
	t.new_bytes = 16;
	start_nodes();
	assert_versions_survive_killing_each_node();
	assert_open_versions_survive_compaction(DISK_HAS_SPACE);
	assert_open_versions_survive_compaction(DISK_IS_FULL);
	assert_flipped_bit_gives_eio_until_resync();
}

static bool history_is_small(void *ctx)
{
	return node_status_number(t.c, *(int *)ctx, "used_bytes") < 2 << 20;
}

static void a_mirror_keeps_no_more_history_than_its_quota(void **state)
{
	int mirror = 1;

	(void)state;
	skip_unless_mounts_work();
	t.first = t.count = 0;
	t.new_bytes = FILE_BYTES; /* Deltas would fit the quota. */
	t.c = cluster_new(1, "timeout=30s");
	cluster_secret(t.c);
	t.c->nodes[0].client_port = free_port();
	cluster_start(t.c);
	assert_script_prints(t.c, "mkdir new $m1/d", "");
	mirror_up(t.c, mirror_key_file(t.c, /*node=*/0, "site --only d"), /*upstreams=*/"1",
		  "quota=1M");
	save_versions(40);
	await_field(mirror, "revision", t.revisions[t.count - 1]);
	if (!wait_until(history_is_small, &mirror, CLUSTER_WAIT_MS))
		cluster_fail("the mirror keeps all history");
	/* The member still has all 40 versions of 100 kB. The mirror has at least the last two. */
	assert_int_equal(unreadable_versions(0), 0);
	t.first = t.count - 2;
	assert_int_equal(unreadable_versions(mirror), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(every_version_reads_correctly_or_gives_eio_after_faults,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_keeps_no_more_history_than_its_quota,
					  cluster_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
