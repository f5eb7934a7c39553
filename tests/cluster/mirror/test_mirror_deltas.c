/* Counts the bytes that a changed line costs two levels of mirrors. Also tests the repair
 * after the base of a delta was damaged.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

enum { N1, N2, N3 }; /* Node indexes. */

/* Each script saves `next` as $f, or makes the same change in $f itself. */
static const char *const saves[] = {
	"cat next >$f",
	"sed -i '3s/^/longer /' $f",
	"rsync -I next $f",
	"mv $f $f~; cat next >$f; rm $f~",
	"cp next local/hosts; ctl1 publish local --to web >/dev/null",
};

/* Starts the member n1 with the file web/hosts, its mirror n2, and n3 as a mirror of n2. */
static struct cluster *chain_with_file(int size)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	assert_script_succeeds(
		c, formatted("mkdir local; lines() { base64 /dev/urandom 2>&- | head -c $1; };"
			     "lines %d >local/hosts; lines 50000 >local/a; lines 150000 >local/z;"
			     "cp local/hosts next; ctl1 publish local --to web",
			     size));
	const char *key = mirror_key_file(c, N1, "web --only web");
	mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	mirror_up(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS);
	return c;
}

/* Changes one line of a file of `size` bytes, in each way of `saves`, and counts what n2 and n3
 * receive. Each mirror may have fetched only its first snapshot ("jumps"). */
static void assert_edits_send_at_most_4_percent_of(int size)
{
	struct cluster *c = chain_with_file(size);

	for (size_t i = 0; i < sizeof(saves) / sizeof(saves[0]); i++) {
		const uint64_t before[] = {0, node_status_number(c, N2, "received_bytes"),
					   node_status_number(c, N3, "received_bytes")};
		assert_script_prints(
			c, formatted("f=$m1/web/hosts; sed -i '3s/^/longer /' next; %s", saves[i]),
			"");
		mirror_sync(c, N3);
		assert_script_prints(c, "cmp next $m2/web/hosts; cmp next $m3/web/hosts", "");
		for (int n = 1; n <= 2; n++) {
			const int bytes =
				(int)(node_status_number(c, n, "received_bytes") - before[n]);
			if (bytes > size / 25)
				cluster_fail("`%s` has cost n%d %d bytes", saves[i], n + 1, bytes);
		}
	}
	assert_int_equal(node_status_number(c, N2, "jumps") + node_status_number(c, N3, "jumps"),
			 2);
}

static void editing_a_line_of_a_100_kb_file_sends_mirrors_only_a_delta(void **state)
{
	(void)state;
	assert_edits_send_at_most_4_percent_of(100000);
}

static void editing_a_line_of_a_5_mb_file_sends_mirrors_only_a_delta(void **state)
{
	(void)state;
	assert_edits_send_at_most_4_percent_of(5000000);
}

/* The mirror applies the next delta to wrong bytes, notices, and fetches a snapshot. Later deltas
 * must work again. */
static void a_delta_against_a_corrupt_file_causes_one_snapshot_transfer(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	assert_script_prints(c, "mkdir $m1/web; yes NEEDLE | head -c 20000 >$m1/web/f", "");
	mirror_up(c, mirror_key_file(c, N1, "web --only web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	node_terminate(c, N2);
	/* Corrupt one byte of the file in the mirror's store. */
	assert_script_prints(
		c,
		"at=$(grep -abo NEEDLE $d2/store/data.mdb | sed -n '100s/:.*//p');"
		"printf X | dd of=$d2/store/data.mdb bs=1 seek=$at conv=notrunc status=none",
		"");
	assert_script_prints(c, "sed -i 1d $m1/web/f", "");
	node_start(c, N2);
	/* "jumps" counts the snapshot transfers since the start. */
	mirror_await_status(c, N2, "jumps", "1");
	assert_script_prints(c, "sed -i 1d $m1/web/f", "");
	mirror_sync(c, N2);
	assert_script_prints(c, "cmp $m1/web/f $m2/web/f; grep -c 'copy differs' log2", "1\n");
	assert_int_equal(node_status_number(c, N2, "jumps"), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
		TEST(editing_a_line_of_a_100_kb_file_sends_mirrors_only_a_delta),
		TEST(editing_a_line_of_a_5_mb_file_sends_mirrors_only_a_delta),
		TEST(a_delta_against_a_corrupt_file_causes_one_snapshot_transfer),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
