/* Counts the bytes that a changed line costs two levels of mirrors. Also tests the repair
 * after the base of a delta was damaged. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

/* Each script saves `next` as $f, or makes the same change in $f itself. */
static const char *const saves[] = {
	"cat next >$f",
	"sed -i '3s/^/longer /' $f",
	"rsync -I next $f",
	"mv $f $f~; cat next >$f; rm $f~",
	"cp next local/hosts; ctl1 publish local web >/dev/null",
};

/* Starts the member n1 with the file web/hosts, its mirror n2, and n3 as a mirror of n2. */
static struct cluster *chain_with_file(int size)
{
	struct cluster *c = mirrors_cluster(1, "");

	script_says(c,
		    path("mkdir local; lines() { base64 /dev/urandom 2>&- | head -c $1; };"
			 "lines %d >local/hosts; lines 50000 >local/a; lines 150000 >local/z;"
			 "cp local/hosts next; ctl1 publish local web",
			 size),
		    NULL);
	const char *key = mirror_key_file(c, 0, "web --only web");
	mirror_up(c, key, "1", NULL);
	mirror_up(c, key, "2", NULL);
	return c;
}

static void expect_cheap_saves(int size)
{
	struct cluster *c = chain_with_file(size);

	for (size_t i = 0; i < sizeof(saves) / sizeof(saves[0]); i++) {
		const uint64_t before[] = {0, node_number(c, 1, "received_bytes"),
					   node_number(c, 2, "received_bytes")};
		script_says(c, path("f=$m1/web/hosts; sed -i '3s/^/longer /' next; %s", saves[i]),
			    "");
		mirror_sync(c, 2);
		script_says(c, "cmp next $m2/web/hosts; cmp next $m3/web/hosts", "");
		for (int n = 1; n <= 2; n++) {
			const int bytes = (int)(node_number(c, n, "received_bytes") - before[n]);
			if (bytes > size / 25)
				cluster_fail("`%s` has cost n%d %d bytes", saves[i], n + 1, bytes);
		}
	}
	assert_int_equal(node_number(c, 1, "jumps") + node_number(c, 2, "jumps"), 2);
}

static void a_line_in_100_kb_costs_little(void **state)
{
	(void)state;
	expect_cheap_saves(100000);
}

static void a_line_in_5_mb_costs_little(void **state)
{
	(void)state;
	expect_cheap_saves(5000000);
}

static void a_damaged_base_costs_one_repair(void **state)
{
	struct cluster *c = mirrors_cluster(1, "");

	(void)state;
	script_says(c, "mkdir $m1/web; yes NEEDLE | head -c 20000 >$m1/web/f", "");
	mirror_up(c, mirror_key_file(c, 0, "web --only web"), "1", NULL);
	node_end(c, 1);
	script_says(c,
		    "at=$(grep -abo NEEDLE $d2/store/data.mdb | sed -n '100s/:.*//p');"
		    "printf X | dd of=$d2/store/data.mdb bs=1 seek=$at conv=notrunc status=none;"
		    "sed -i 1d $m1/web/f",
		    "");
	node_start(c, 1);
	mirror_await(c, 1, "jumps", "1");
	script_says(c, "sed -i 1d $m1/web/f", "");
	mirror_sync(c, 1);
	script_says(c, "cmp $m1/web/f $m2/web/f; grep -c 'copy differs' log2", "1\n");
	assert_int_equal(node_number(c, 1, "jumps"), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
		TEST(a_line_in_100_kb_costs_little),
		TEST(a_line_in_5_mb_costs_little),
		TEST(a_damaged_base_costs_one_repair),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
