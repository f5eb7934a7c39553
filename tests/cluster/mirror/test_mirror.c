/* Tests how a mirror follows its upstreams: copies, jumps, failover, refusals, repair and reset.
 *
 * The shell functions are in mirror.sh. A label such as site/web lies below site, whose mirror may
 * feed it. In a mirror's @status, "jumps" counts the snapshots that it has fetched since its start.
 * log2 is the log of n2.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write.
 * - node_pause sends SIGSTOP.
 * - cluster_leader also waits for an election.
 * - disk_fill takes all free space with the file DATA/ballast. */
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

enum { N1, N2 }; /* Node indexes. */

#define SMALL_DISK_MB 16

struct content {
	const char *file;
	const char *text;
};

static bool has_content(void *ctx)
{
	const struct content *c = ctx;

	return file_is(c->file, c->text);
}

/* Waits for a change without a read barrier, so that only the long poll can bring it. */
static void await_file(const struct cluster *c, int i, const char *name, const char *text)
{
	struct content wanted = {path("%s/%s", c->nodes[i].mount, name), text};

	if (!wait_until(has_content, &wanted, CLUSTER_WAIT_MS))
		cluster_fail("%s never holds %s", wanted.file, text);
}

/* Starts the member n1 with some files, and n2 as a mirror of `web` and `tls/web`. *key gets the
 * path of the mirror's key file. */
static struct cluster *member_and_mirror(const char **key)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	assert_script_prints(c, "create_mirrored_and_hidden_files", "");
	*key = mirror_key_file(c, N1, "web --only web --only tls/web");
	mirror_up(c, *key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	return c;
}

/* The key covers web and tls/web. All other files contain the word HIDDEN. The mirror must have
 * none of them, even after files have moved out of its paths and back. */
static void a_mirror_receives_only_the_paths_of_its_key(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	assert_script_prints(
		c, "cd $m2; find . | sort | xargs; diff -r $m1/web web",
		". ./tls ./tls/web ./tls/web/crt ./web ./web/big ./web/f ./web/link ./web/sub\n");
	assert_script_prints(
		c,
		"cd $m1; echo HIDDEN >>db/HIDDEN; mv web/big db/; mv db/big web/back; echo two "
		">web/f",
		"");
	await_file(c, N2, "web/f", "two\n");
	assert_script_prints(
		c, "cmp $m1/web/back $m2/web/back; cat $m2/web/f@-1; ! grep -rq HIDDEN $d2/store",
		"one\n");
	assert_script_fails(c, "touch $m2/web/f", /*status=*/1, "Read-only file system");
	/* "jumps" counts snapshot transfers. Only the initial one was needed. */
	assert_int_equal(node_status_number(c, N2, "jumps"), 1);
}

/* 9 MB move into the mirror's paths by one rename. The revision before it must show nothing of
 * them. */
static void a_large_change_reaches_a_mirror_as_one_revision(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	assert_script_prints(
		c,
		"mkdir $m1/db/t; for i in 1 2 3; do head -c 3000000 /dev/urandom >$m1/db/t/$i; "
		"done;"
		"mv $m1/db/t $m1/web/t",
		"");
	mirror_sync(c, N2);
	const uint64_t revision = node_status_number(c, N1, "revision");
	const uint64_t received = node_status_number(c, N2, "received_bytes");
	assert_script_prints(
		c, formatted("diff -r $m1/web $m2/web; test ! -e $m2/web/t@%d", (int)revision - 1),
		"");
	assert_script_prints(
		c, "mv $m1/web/t $m1/web/u; printf x | dd of=$m1/web/u/1 conv=notrunc status=none",
		"");
	mirror_sync(c, N2);
	assert_script_prints(c, "diff -r $m1/web $m2/web", "");
	/* The rename and the one-byte edit have not sent the 9 MB again. */
	assert_in_range(node_status_number(c, N2, "received_bytes") - received, 1, 4000);
}

static void a_hard_linked_file_is_sent_to_a_mirror_once(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	const uint64_t received = node_status_number(c, N2, "received_bytes");
	/* Two files of 500 kB have six names each. */
	assert_script_prints(
		c,
		"mkdir $m1/db/t; cd $m1/db/t; for f in a b; do head -c 500000 /dev/urandom >$f;"
		"for i in 1 2 3 4 5; do ln $f $i$f; done; done; mv $m1/db/t $m1/web/t",
		"");
	mirror_sync(c, N2);
	assert_in_range(node_status_number(c, N2, "received_bytes") - received, 1000000, 1100000);
	/* A new mirror, fed by n2, also needs the 1 MB of web/big. */
	const int late = mirror_up(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS);
	assert_in_range(node_status_number(c, late, "received_bytes"), 2000000, 2100000);
	assert_script_prints(c, "diff -r $m1/web $m2/web; diff -r $m1/web $m3/web", "");
}

/* The mirror is killed, and the member compacts the changes that it misses. It must serve its old
 * files while the member is frozen, and then catch up. */
static void a_mirror_starts_offline_and_later_fetches_only_differences(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	assert_script_prints(c, "echo two >$m1/web/f", "");
	await_file(c, N2, "web/f", "two\n");
	node_kill(c, N2);
	assert_script_prints(
		c,
		"cd $m1; echo three >web/f; rm web/link; echo more >>web/big; echo >db/x;"
		"ctl1 compact $(sed -n 's/^revision: //p' @status) >/dev/null",
		"");
	node_pause(c, N1);
	node_start(c, N2);
	assert_script_prints(c, "cat $m2/web/f", "two\n");
	mirror_await_status(c, N2, "health", "does not answer");
	node_resume(c, N1);
	mirror_sync(c, N2);
	await_file(c, N2, "web/f", "three\n");
	assert_script_prints(c, "diff -r $m1/web $m2/web", "");
	/* The compaction has forced one snapshot transfer, which skipped most of web/big (1 MB). */
	assert_int_equal(node_status_number(c, N2, "jumps"), 1);
	assert_in_range(node_status_number(c, N2, "received_bytes"), 1, 40000);
}

/* The mirror site (n4) may follow any of the three members, and feeds the leaf. The leaf is
 * linearizable, so it must see each write immediately. */
static void a_chain_of_mirrors_fails_over_when_its_upstream_member_dies(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/3, /*options=*/"");
	char upstream[128];

	(void)state;
	assert_script_prints(c, "mkdir $m1/web $m1/db; echo 0 >$m1/web/f", "");
	const int site =
		mirror_up(c, mirror_key_file(c, N1, "site"), /*upstreams=*/"123", DEFAULT_OPTIONS);
	const int leaf = mirror_up(c, mirror_key_file(c, site, "site/web --only web"),
				   /*upstreams=*/"4", "consistency=linearizable");
	for (int i = 1; i <= 20; i++) {
		assert_int_equal(
			file_write(path("%s/web/f", c->nodes[i % 3].mount), formatted("%d", i)), 0);
		assert_true(file_is(path("%s/web/f", c->nodes[leaf].mount), formatted("%d", i)));
	}
	/* Kill the member that the site follows. */
	assert_true(node_status_field(c, site, "upstream", upstream, sizeof(upstream)));
	int followed = 0;
	while (c->nodes[followed].client_port != strtol(strchr(upstream, ':') + 1, NULL, 10))
		followed++;
	node_kill(c, followed);
	assert_int_equal(file_write(path("%s/web/f", c->nodes[cluster_leader(c)].mount), "on"), 0);
	await_file(c, site, "web/f", "on");
	await_file(c, leaf, "web/f", "on");
}

/* twin has the key of site, and web a key below it; both follow site. Revoking site/web stops only
 * web, and revoking site the other two. A new key and SIGHUP revive site. */
static void revoking_a_key_stops_its_mirrors_at_every_level(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	assert_script_prints(c, "echo one >$m1/f", "");
	const char *key = mirror_key_file(c, N1, "site");
	const int site = mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS),
		  twin = mirror_up(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS);
	const int web = mirror_up(c, mirror_key_file(c, site, "site/web"), /*upstreams=*/"2",
				  DEFAULT_OPTIONS);
	assert_script_succeeds(c, "ctl1 mirror revoke site/web; echo two >$m1/f");
	mirror_await_status(c, web, "health", "revoked");
	await_file(c, twin, "f", "two\n");
	assert_script_succeeds(c, "ctl1 mirror revoke site; echo three >$m1/f");
	mirror_await_status(c, site, "health", "revoked");
	mirror_await_status(c, twin, "health", "revoked");
	/* site, twin and web each keep what they had when they were revoked. */
	assert_script_prints(c, "cat $m2/f $m3/f $m4/f", "two\ntwo\none\n");
	assert_script_prints(c, formatted("ctl1 mirror key site >%s", key), "");
	kill(c->nodes[site].pid, SIGHUP);
	await_file(c, site, "f", "three\n");
}

/* A wiped cluster with the same three members gets the same cluster id again. Only its random birth
 * number distinguishes it from the old cluster. */
static void a_mirror_refuses_a_wiped_cluster_until_it_is_reset(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/3, /*options=*/"");

	(void)state;
	assert_script_prints(c, "echo old >$m1/f", "");
	const int mirror =
		mirror_up(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"123", DEFAULT_OPTIONS);
	for (int i = 0; i < 3; i++)
		node_terminate(c, i);
	for (int i = 0; i < 3; i++) {
		dir_remove(c->nodes[i].data);
		node_spawn(c, i);
	}
	for (int i = 0; i < 3; i++)
		node_await_mount(c, i);
	assert_script_succeeds(c, "for i in 1 2 3 4 5; do echo new >$m1/f; done; ctl1 compact 5");
	mirror_await_status(c, mirror, "health", "another cluster");
	assert_script_prints(c, "cat $m4/f", "old\n");
	assert_script_succeeds(c, "ctl4 mirror reset");
	assert_script_prints(c, "cat $m4/f; echo newer >$m1/f", "new\n");
	await_file(c, mirror, "f", "newer\n");
}

/* The member goes back to before the write of "two". It is first behind the mirror, and after new
 * writes it has other changes under the same revisions. */
static void a_mirror_refuses_a_member_that_runs_on_an_old_copy_of_its_data(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	node_terminate(c, N1);
	assert_script_prints(c, "cp -a $d1 saved", "");
	node_start(c, N1);
	assert_script_prints(c, "echo two >$m1/web/f", "");
	await_file(c, N2, "web/f", "two\n");
	node_terminate(c, N1);
	assert_script_prints(c, "rm -r $d1; mv saved $d1", "");
	node_start(c, N1);
	mirror_await_status(c, N2, "health", "is behind this mirror");
	assert_script_prints(c, "for i in 1 2 3; do echo other >$m1/web/f; done", "");
	mirror_await_status(c, N2, "health", "has another history");
	assert_script_prints(c, "cat $m2/web/f", "two\n");
}

/* n3 has the label "other", so the member feeds it, but the mirror n2 (label web) must not. */
static void a_mirror_refuses_to_feed_a_mirror_with_an_unrelated_label(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	const char *other = mirror_key_file(c, N1, "other --only web");
	const int mirror = mirror_up(c, other, /*upstreams=*/"1", DEFAULT_OPTIONS);
	node_terminate(c, mirror);
	mirror_configure(c, mirror, other, /*upstreams=*/"2", DEFAULT_OPTIONS);
	node_start(c, mirror);
	mirror_await_status(c, mirror, "health", "refuses this key");
	assert_script_prints(c, "cat $m3/web/f", "one\n");
}

static void a_mirror_drops_the_paths_that_its_new_key_lacks(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	node_terminate(c, N2);
	mirror_configure(c, N2, mirror_key_file(c, N1, "web --only tls/web"), /*upstreams=*/"1",
			 DEFAULT_OPTIONS);
	node_start(c, N2);
	assert_script_prints(c, "cd $m2; find . | sort | xargs",
			     ". ./tls ./tls/web ./tls/web/crt\n");
}

static void a_mirror_detects_and_repairs_a_corrupt_store_at_startup(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	assert_script_prints(c, "yes NEEDLE | head -c 20000 >$m1/web/g", "");
	mirror_sync(c, N2);
	node_terminate(c, N2);
	node_start(c, N2);
	/* The check of an intact store causes no snapshot transfer ("jump"). */
	mirror_await_status(c, N2, "checks", "1");
	assert_int_equal(node_status_number(c, N2, "jumps"), 0);
	node_terminate(c, N2);
	assert_script_prints(c, "corrupt_one_byte_in_the_store_of_n2", "");
	node_start(c, N2);
	char *text = file_load(path("%s/web/g", c->nodes[N1].mount), &(size_t){0});
	await_file(c, N2, "web/g", text);
	free(text);
	assert_script_prints(c, "grep -c 'copy differs' log2", "1\n");
}

/* The ballast leaves 2 MB of the disk, too little for the file big, so the later change of f waits
 * too. */
static void a_mirror_with_a_full_disk_serves_old_files_and_recovers(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	assert_script_prints(c, "echo one >$m1/f", "");
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	disk_mount(c->nodes[mirror].data, SMALL_DISK_MB);
	node_start(c, mirror);
	assert_script_prints(
		c,
		"head -c 14000000 /dev/zero >$d2/ballast; head -c 4000000 /dev/urandom >$m1/big;"
		"echo two >$m1/f",
		"");
	mirror_await_status(c, mirror, "health", "is full");
	assert_script_prints(c, "cat $m2/f; rm $d2/ballast", "one\n");
	await_file(c, mirror, "f", "two\n");
	assert_script_prints(c, "cmp $m1/big $m2/big", "");
}

/* The disk has no space for the first byte of the journal. */
static void a_mirror_recovers_from_a_full_disk_without_a_new_snapshot(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	assert_script_prints(c, "echo one >$m1/f", "");
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	disk_mount(c->nodes[mirror].data, SMALL_DISK_MB);
	node_start(c, mirror);
	assert_script_prints(c, "cat $m2/f", "one\n");
	disk_fill(c->nodes[mirror].data);
	assert_script_prints(c, "echo two >$m1/f", "");
	mirror_await_status(c, mirror, "health", "is full");
	assert_script_prints(c, "rm $d2/ballast", "");
	await_file(c, mirror, "f", "two\n");
	mirror_await_status(c, mirror, "health", "ok");
	/* This counts only the initial snapshot transfer. */
	assert_int_equal(node_status_number(c, mirror, "jumps"), 1);
}

static bool mirror_is_nearly_empty(void *c)
{
	return node_status_number(c, N2, "used_bytes") < 500 << 10;
}

/* The store has free pages. The disk has space for a few batches, but not for their padding. The
 * journal is the file in which a mirror keeps its latest revisions. The test frees pages by
 * deleting big, and then leaves 24 KiB of the disk for ten changes. */
static void a_mirror_trims_its_journal_to_keep_following_on_a_full_disk(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	assert_script_prints(c, "head -c 1M /dev/urandom >$m1/big", "");
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	disk_mount(c->nodes[mirror].data, SMALL_DISK_MB);
	node_start(c, mirror);
	assert_script_prints(c, "cmp $m1/big $m2/big; rm $m1/big", "");
	/* A mirror that missed the deletion would fetch a new store, which has no free pages. */
	mirror_sync(c, mirror);
	assert_script_succeeds(c, "ctl1 compact now");
	mirror_sync(c, mirror);
	if (!wait_until(mirror_is_nearly_empty, c, CLUSTER_WAIT_MS))
		cluster_fail("the mirror keeps its history");
	node_terminate(c, mirror);
	node_start(c, mirror);
	disk_fill(c->nodes[mirror].data);
	assert_script_prints(c, "truncate -s -24K $d2/ballast", "");
	for (int i = 0; i < 10; i++) {
		assert_script_prints(
			c, formatted("head -c 4000 /dev/urandom >$m1/g; echo %d >$m1/f", i), "");
		await_file(c, mirror, "f", formatted("%d\n", i));
	}
}

/* Saves versions of 2 MiB, and waits until the mirror n2 has the last. */
static void save_large_versions(struct cluster *c, int count)
{
	assert_script_prints(
		c,
		formatted("for i in $(seq %d); do head -c 2M /dev/urandom >$m1/big; done;"
			  "echo %d >$m1/f",
			  count, count),
		"");
	await_file(c, N2, "f", formatted("%d\n", count));
}

static bool mirror_has_little_history(void *c)
{
	return node_status_number(c, N2, "used_bytes") < 17 << 20;
}

enum reserve_file { RESERVE_KEPT, RESERVE_DELETED };

/* The mirror must delete history before its disk is full. Then another program fills the disk, and
 * the mirror must free space by itself, and keep following without a snapshot. */
static void assert_mirror_keeps_following_on_a_small_disk(enum reserve_file reserve)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	disk_mount(c->nodes[mirror].data, /*megabytes=*/56);
	node_start(c, mirror);
	save_large_versions(c, 30);
	assert_script_prints(
		c, "! grep 'is full' log2 && test $(df -m --output=avail $d2 | tail -1) -ge 10",
		"");
	assert_false(mirror_has_little_history(c));
	/* The mirror starts on a disk that another program has filled, and has no upstream. */
	node_terminate(c, N1);
	node_kill(c, mirror);
	assert_script_prints(
		c, reserve == RESERVE_DELETED ? "rm $d2/reserve" : "test -s $d2/reserve", "");
	disk_fill(c->nodes[mirror].data);
	node_start(c, mirror);
	if (!wait_until(mirror_has_little_history, c, CLUSTER_WAIT_MS))
		cluster_fail("the mirror keeps its history");
	node_start(c, N1);
	cluster_leader(c);
	save_large_versions(c, 6);
	assert_script_prints(c, "cmp $m1/big $m2/big", "");
	assert_int_equal(node_status_number(c, mirror, "jumps"), 0);
}

/* The mirror follows 60 MiB of versions on a disk of 56 MiB, which another program then fills. */
static void a_mirror_deletes_history_to_fit_its_disk(void **state)
{
	(void)state;
	assert_mirror_keeps_following_on_a_small_disk(RESERVE_KEPT);
}

/* The reserve is a file that the mirror deletes when it needs space to compact its history. */
static void a_mirror_without_a_reserve_releases_free_pages_on_a_full_disk(void **state)
{
	(void)state;
	assert_mirror_keeps_following_on_a_small_disk(RESERVE_DELETED);
}

static bool mirror_has_small_file(void *c)
{
	return node_status_number(c, N2, "db_bytes") < 17 << 20;
}

/* A store that has only grown has too few free pages for the commits of compaction. The reserve is
 * a file that the mirror deletes to get that space. After 40 MiB of versions, the store's file must
 * shrink on a full disk. */
static void an_idle_mirror_uses_its_reserve_to_delete_history(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	disk_mount(c->nodes[mirror].data, /*megabytes=*/128);
	node_start(c, mirror);
	assert_script_prints(c,
			     "for i in $(seq 20); do for f in a b c d e f g h; do "
			     "head -c 256K /dev/urandom >$m1/$f; done; done; echo end >$m1/f",
			     "");
	await_file(c, mirror, "f", "end\n");
	node_terminate(c, mirror);
	assert_script_succeeds(c, "ctl1 compact now");
	disk_fill(c->nodes[mirror].data);
	node_start(c, mirror);
	if (!wait_until(mirror_has_small_file, c, CLUSTER_WAIT_MS))
		cluster_fail("the mirror keeps its history");
}

/* The file has only one version, so the erasure cuts nothing. */
static void an_erased_message_leaves_the_files_of_a_mirror(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	assert_script_succeeds(
		c, "mkdir site; echo 1 >site/f; ctl1 publish site --to /web/a -m hunter2");
	await_file(c, N2, "web/a/f", "1\n");
	assert_script_succeeds(c, "grep -rqa hunter2 $d2; ctl1 compact now /web/a/f 2>said");
	assert_script_succeeds(c, "is_erased() { ! grep -rqsa hunter2 $d2; }\n"
				  "eventually is_erased");
	await_file(c, N2, "web/a/f", "1\n");
}

static void members_and_mirrors_refuse_each_others_data(void **state)
{
	const char *key;
	struct cluster *c = member_and_mirror(&key);

	(void)state;
	node_terminate(c, N1);
	node_terminate(c, N2);
	assert_script_fails(c, formatted("%s $d2 $m2", tallyfs_binary()), /*status=*/1,
			    "holds the copy of a mirror");
	assert_script_fails(
		c, formatted("%s $d1 $m1 -o mirror=localhost,secret=%s", tallyfs_binary(), key),
		/*status=*/1, "holds the data of a member");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
		TEST(a_mirror_receives_only_the_paths_of_its_key),
		TEST(a_large_change_reaches_a_mirror_as_one_revision),
		TEST(a_hard_linked_file_is_sent_to_a_mirror_once),
		TEST(a_mirror_starts_offline_and_later_fetches_only_differences),
		TEST(a_chain_of_mirrors_fails_over_when_its_upstream_member_dies),
		TEST(revoking_a_key_stops_its_mirrors_at_every_level),
		TEST(a_mirror_refuses_a_wiped_cluster_until_it_is_reset),
		TEST(a_mirror_refuses_a_member_that_runs_on_an_old_copy_of_its_data),
		TEST(a_mirror_refuses_to_feed_a_mirror_with_an_unrelated_label),
		TEST(a_mirror_drops_the_paths_that_its_new_key_lacks),
		TEST(a_mirror_detects_and_repairs_a_corrupt_store_at_startup),
		TEST(a_mirror_with_a_full_disk_serves_old_files_and_recovers),
		TEST(a_mirror_recovers_from_a_full_disk_without_a_new_snapshot),
		TEST(a_mirror_trims_its_journal_to_keep_following_on_a_full_disk),
		TEST(a_mirror_deletes_history_to_fit_its_disk),
		TEST(a_mirror_without_a_reserve_releases_free_pages_on_a_full_disk),
		TEST(an_idle_mirror_uses_its_reserve_to_delete_history),
		TEST(an_erased_message_leaves_the_files_of_a_mirror),
		TEST(members_and_mirrors_refuse_each_others_data),
	};
	script_use("tests/cluster/mirror/mirror.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
