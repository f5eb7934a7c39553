/* Tests that today's programs read the data directories and snapshots of 0.8.0, and can change
 * the files in them. They must refuse data that they cannot read. A new cluster must start in the
 * newest format.
 *
 * tests/fixtures/make.sh made most of them. It did the same work in two directories. In
 * data.tar.gz, "stored" is in the store, and "logged" is only in the log. make_format.sh describes
 * format.tar.gz.
 *
 * A format is the version of the commands and records that a cluster writes. The variables since_*
 * describe data that was created by that release, and upgraded ever since.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FROM_0_8_0 "tests/fixtures/0.8.0"
#define FROM_0_7_0 "tests/fixtures/0.7.0"
#define FROM_0_6_0 "tests/fixtures/0.6.0"
#define FROM_0_5_0 "tests/fixtures/0.5.0"
#define FROM_0_4_0 "tests/fixtures/0.4.0"
/* The fixtures grow older every day, so history is kept by count and not by age. */
#define OPTIONS "allow_other,retain=1000,timeout=25s"
#define AS(uid) "setpriv --reuid " #uid " --regid " #uid " --clear-groups "

enum { N1, N2 };

/* What the old programs printed while they made a fixture. */
struct fixture_facts {
	const char *hash_and_revision; /* Without a hash, it begins with the blank. */
	const char *stored_lease;
	const char *logged_lease;
};

static const struct fixture_facts fresh_0_8_0 = {"39767081caf92972 51\n", "780188c048592eb3",
						 "77aec9e93d8c8596"};
static const struct fixture_facts since_0_7_0 = {"c13613d962075420 52\n", "04a75c35e7a78118",
						 "5595fa2628d93604"};
static const struct fixture_facts since_0_6_0 = {"f19944e448dbca4c 53\n", "293e196a89dd0ef9",
						 "1c27c51e9aca8f6d"};
static const struct fixture_facts since_0_5_0 = {"c8566b8d5cb8341b 53\n", "1a894e5b994a73d5",
						 "004562ae3802ab7b"};
static const struct fixture_facts since_0_4_0 = {"a6d68aaf61d92934 53\n", "9dbdbcd9945904f9",
						 "59277593ab75a30a"};
static const struct fixture_facts since_0_2_0 = {"0668618330aaaa83 57\n", "22639fa54c85ee32",
						 "83bbe053dde7cb27"};

struct expectation {
	const char *script;
	const char *output;
};

/* Each script runs in both directories. $d is the name of the directory, and $r is the revision
 * that created it. */
static const struct expectation old_state[] = {
	{"echo *", "after conf home large leased link linked site symlink\n"},
	{"cat conf after leased home/own site/*", "two and threemovedaliveminesecond"},
	{"cksum <large", "1111436518 600000\n"},
	{"stat -c '%h %.9Y' link", "2 1000000000.500000000\n"},
	{"test link -ef linked && cat link", "two names"},
	{"readlink symlink", "conf\n"},
	{"stat -c '%a %u %g' conf home home/own", "644 0 0\n2750 1234 5678\n640 1234 5678\n"},
	{"getfattr --only-values -n user.colour link", "green"},
	{"getfattr --only-values -n user.long link | cksum", "921393201 20000\n"},
	{"getfacl -cn home | grep 4321", "user:4321:r-x\ndefault:user:4321:r--\n"},
	{AS(4321) "cat home/own", "mine"},
	{AS(4322) "cat home/own 2>&1 | grep -o denied", "denied\n"},
	{"cat conf@-2 conf@-1", "onetwo"},
	{"cksum <large@-1", "3325848770 600000\n"},
	{"cat gone@$((r + 4)) before@$((r + 6))", "it was heremoved"},
	{"cat site/@$((r + 23))/*", "firstdropped"},
	{"cd conf@ && stat -c %s $(ls -v)", "3\n3\n13\n"},
	{"ctl log --all home/own | cut -d' ' -f3-5", "n1 1234 put\n"},
	{"ctl log --all after | cut -d' ' -f5", "rename\n"},
};

/* These scripts change what the old version stored. They run in this order. */
static const struct expectation changes[] = {
	{"printf ' and four' >>conf", ""},
	{"printf again | dd of=large bs=5 seek=100 conv=notrunc status=none", ""},
	{"setfattr -n user.colour -v red linked && rm linked", ""},
	{AS(1234) "sh -c 'printf new >home/new'", ""},
	{"ctl rollback site $((r + 23)) >/dev/null", ""},
};

static const struct expectation new_state[] = {
	{"cat conf conf@-3", "two and three and fourone"},
	{"cksum <large", "1929937946 600000\n"},
	{"stat -c %h link && getfattr --only-values -n user.colour link", "1\nred"},
	{"getfattr --only-values -n user.long link | cksum", "921393201 20000\n"},
	{AS(4321) "cat home/new", "new"},
	{"cat site/*", "firstdropped"},
};

/* Runs a script that must succeed, and returns its output. */
static const char *shell(const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	if (r.status != 0)
		cluster_fail("status %d: %s: %s", r.status, r.err, script);
	const char *output = intern(r.out);
	run_result_free(&r);
	return output;
}

/* Runs a script at the top of the mount. Its command `ctl` is tallyctl for this node. */
static const char *on_node(const struct cluster *c, const char *script)
{
	const struct cluster_node *n = &c->nodes[0];
	const char *program = formatted("program=$(realpath '%s')", tallyctl_binary());
	const char *ctl = formatted("ctl() { \"$program\" --endpoints %s \"$@\"; }", n->data);
	return shell(formatted("%s; %s; cd %s && %s", program, ctl, n->mount, script));
}

/* Runs each script of the list in the directory "stored", and then each in "logged". */
static void assert_outputs(const struct cluster *c, const struct expectation *list, size_t count)
{
	static const char *const places[] = {"d=stored r=2", "d=logged r=27"};
	for (size_t i = 0; i < 2 * count; i++) {
		const struct expectation *e = &list[i % count];
		const char *script = formatted("%s && cd $d && %s", places[i / count], e->script);
		const char *output = on_node(c, script);
		if (strcmp(output, e->output) != 0)
			cluster_fail("%s: printed \"%s\", not \"%s\"", script, output, e->output);
	}
}

#define ASSERT_OUTPUTS(c, list) assert_outputs(c, list, sizeof(list) / sizeof((list)[0]))

/* Starts the node, checks the fixture's files and hash, changes the files, and checks them again
 * after a crash. The hash would include this machine's accounts, so it is taken without them. */
static void assert_readable_and_writable(struct cluster *c, const struct fixture_facts *old)
{
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "owners=numbers");
	cluster_start(c);
	ASSERT_OUTPUTS(c, old_state);
	const char *hash = on_node(c, "ctl status --hash | cut -d' ' -f2,3");
	assert_string_equal(*old->hash_and_revision == ' ' ? strchr(hash, ' ') : hash,
			    old->hash_and_revision);
	node_kill(c, /*node=*/0);
	c->nodes[0].options[0] = '\0';
	cluster_start(c);
	ASSERT_OUTPUTS(c, old_state);

	ASSERT_OUTPUTS(c, changes);
	on_node(c, formatted("ctl lease revoke %s && ! test -e stored/leased", old->stored_lease));
	on_node(c, "test -e logged/leased");
	on_node(c, formatted("ctl lease revoke %s && ! test -e logged/leased", old->logged_lease));
	node_kill(c, /*node=*/0);
	cluster_start(c);
	ASSERT_OUTPUTS(c, new_state);
}

static struct cluster *node_with_data(const char *archive)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, OPTIONS);
	shell(formatted("tar -C %s -xzf %s", c->nodes[0].data, archive));
	return c;
}

static void a_data_directory_of_0_8_0_is_readable_and_writable(void **state)
{
	(void)state;
	assert_readable_and_writable(node_with_data(FROM_0_8_0 "/data.tar.gz"), &fresh_0_8_0);
}

static void a_data_directory_of_0_5_0_is_read_and_backed_up(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FROM_0_5_0 "/data.tar.gz");
	cluster_start(c);
	ASSERT_OUTPUTS(c, old_state);
	assert_script_succeeds(c, "ctl1 snapshot save new && $ctl snapshot status new");
}

static void data_that_0_8_0_upgraded_from_0_7_0_is_readable_and_writable(void **state)
{
	(void)state;
	assert_readable_and_writable(node_with_data(FROM_0_8_0 "/upgraded.tar.gz"), &since_0_7_0);
}

static void data_upgraded_ever_since_0_2_0_is_readable_and_writable(void **state)
{
	(void)state;
	assert_readable_and_writable(node_with_data(FROM_0_8_0 "/oldest.tar.gz"), &since_0_2_0);
}

static uint64_t live_bytes(const struct cluster *c)
{
	return strtoull(on_node(c, "sed -n 's/^tallyfs_store_live_bytes //p' @metrics"), NULL, 10);
}

/* Version 0.2.0 stored the 20,000 bytes of an attribute under each of the file's two names. A chmod
 * stores it only once, which frees space, and so must work although the quota refuses a mkdir. */
static void old_attributes_are_converted_even_above_the_quota(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FROM_0_8_0 "/oldest.tar.gz");
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "quota=1M");
	cluster_start(c);
	assert_script_fails(c, "mkdir $m1/full", EXIT_FAILURE, "No space left");
	uint64_t before = live_bytes(c);
	assert_script_prints(c, "chmod 600 $m1/stored/linked", "");
	assert_in_range(before - live_bytes(c), 19000, 21000);
	assert_script_prints(
		c, "getfattr --absolute-names --only-values -n user.long $m1/stored/link | cksum",
		"921393201 20000\n");
}

/* This log has the commands of 0.4.0, 0.5.0 and 0.6.0, which 0.8.0 can have left in place.
 * Without its store, the node must apply them all again. */
static void replaying_a_log_of_formats_5_to_7_rebuilds_the_same_store(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FROM_0_6_0 "/upgraded-twice.tar.gz");
	shell(formatted("rm -r %s/store", c->nodes[0].data));
	assert_readable_and_writable(c, &since_0_4_0);
}

/* Without its store, the node must apply the whole log again. */
static void replaying_a_log_of_formats_6_to_8_rebuilds_the_same_store(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FROM_0_7_0 "/upgraded-twice.tar.gz");
	shell(formatted("rm -r %s/store", c->nodes[0].data));
	assert_readable_and_writable(c, &since_0_5_0);
}

static void replaying_a_log_of_formats_7_to_9_rebuilds_the_same_store(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FROM_0_8_0 "/upgraded-twice.tar.gz");
	shell(formatted("rm -r %s/store", c->nodes[0].data));
	assert_readable_and_writable(c, &since_0_6_0);
}

/* A node that first listens on a network tells its cluster the address a moment after its start. */
static bool has_its_address(void *ctx)
{
	const struct cluster_node *n = ctx;
	char members[1024] = "";
	file_read(path("%s/@members", n->mount), members, sizeof(members));
	return strstr(members, formatted("127.0.0.1:%d", n->port));
}

/* The log still begins with commands of version 0.2.0, which the new member could not apply. */
static void a_new_member_gets_a_snapshot_instead_of_old_commands(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FROM_0_8_0 "/oldest.tar.gz");
	struct cluster_node *old = &c->nodes[0];
	old->port = free_port();
	snprintf(old->options, sizeof(old->options), "listen=127.0.0.1:%d", old->port);
	cluster_start(c);
	assert_true(wait_until(has_its_address, old, CLUSTER_WAIT_MS));
	int added = cluster_add_node(c);
	c->nodes[added].port = free_port();
	assert_script_succeeds(
		c, formatted("ctl1 member add n2 127.0.0.1:%d 2>&1", c->nodes[added].port));
	node_start(c, added);
	assert_script_prints(c, "echo new >$m2/f; cat $m1/f $m2/stored/conf@-2", "new\none");
	assert_script_prints(c, formatted("grep -c 'installed a snapshot' %s", c->nodes[added].log),
			     "1\n");
}

static void a_snapshot_of_0_8_0_is_restored(void **state)
{
	(void)state;
	struct fixture_facts restored = fresh_0_8_0;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, OPTIONS);
	const char *file = path("%s/snapshot", c->dir);
	shell(formatted("gzip -dc " FROM_0_8_0 "/snapshot.gz >%s", file));
	assert_string_equal(shell(formatted("'%s' snapshot status %s | grep ^revision",
					    tallyctl_binary(), file)),
			    "revision: 51\n");
	/* The new revision comes from the clock, and is a part of the hash. */
	restored.hash_and_revision =
		shell(formatted("'%s' snapshot restore %s %s | sed -n 's/^revision://p'",
				tallyctl_binary(), file, c->nodes[0].data));
	assert_readable_and_writable(c, &restored);
}

static const char *options_of_a_pair(struct cluster *c)
{
	return formatted("name=n1,cluster=n1=127.0.0.1:1/n2=127.0.0.1:2,secret=%s",
			 cluster_secret(c));
}

/* Starts node i with `options`, and expects a refusal that changes nothing in its DATA. */
static void assert_refused_and_unchanged(const struct cluster *c, int i, const char *options,
					 const char *words)
{
	const struct cluster_node *n = &c->nodes[i];
	const char *sums = formatted(
		"cd %s && find . -printf '%%p %%T@\\n' -type f -exec cksum {} + | sort", n->data);
	const char *before = shell(sums);
	const char *program = shell(formatted("realpath -z '%s'", tallyfs_binary()));
	assert_script_fails(c,
			    formatted("'%s' %s %s -f -o %s", program, n->data, n->mount, options),
			    EXIT_FAILURE, words);
	if (!n->mirror) {
		assert_script_fails(c, formatted("$ctl recover %s", n->data), EXIT_FAILURE, words);
		assert_script_fails(c, formatted("$ctl renumber %s n1=127.0.0.1:1", n->data),
				    EXIT_FAILURE, words);
	}
	assert_string_equal(shell(sums), before);
}

/* Gives a new node one of the data directories in a release's format.tar.gz. */
static struct cluster *node_with_part(const char *release, const char *folder)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, OPTIONS);
	shell(formatted("tar -C %s -xzf %s/format.tar.gz --strip-components=2 ./%s",
			c->nodes[0].data, release, folder));
	return c;
}

static void an_unapplied_txn_is_refused_and_left_unchanged(void **state)
{
	(void)state;
	const char *const remedy = "start tallyfs 0.4.0";
	struct cluster *c = node_with_part(FROM_0_4_0, "txn");
	assert_refused_and_unchanged(c, N1, "name=n1", remedy);
	/* A node that knows other members would move damaged data aside. */
	assert_refused_and_unchanged(c, N1, options_of_a_pair(c), remedy);
}

/* The stores of mirrors are alike in all versions. Only 0.3.0 does not record the machine. */
static void a_mirror_of_0_3_0_keeps_its_data(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);
	const char *key = mirror_key_file(c, N1, "all");
	int mirror = mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	assert_script_prints(c, "echo old >$m1/f", "");
	mirror_sync(c, mirror);
	assert_int_equal(node_terminate(c, mirror), 0);
	assert_script_prints(c, "sed -i /^machine/d $d2/mirror; echo new >$m1/f", "");
	node_start(c, mirror);
	mirror_sync(c, mirror);
	assert_script_prints(c, "cat $m2/f@-1 $m2/f", "old\nnew\n");
}

static void a_snapshot_of_0_5_0_is_restored(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, OPTIONS);
	shell(formatted("gzip -dc " FROM_0_5_0 "/snapshot.gz >%s/snapshot", c->dir));
	assert_script_succeeds(c, "$ctl snapshot restore snapshot $d1");
	cluster_start(c);
	ASSERT_OUTPUTS(c, old_state);
}

static bool has_logged_rename(void *ctx)
{
	const struct cluster_node *n = ctx;
	char log[16384] = "";
	file_read(n->log, log, sizeof(log));
	return strstr(log, "renamed @copies at the top of the mount to _copies.2 in revision 4");
}

/* Revision 2 made the file "_copies", and revision 3 made "@copies/notes". */
static void a_users_older_copies_is_renamed_and_stays_in_the_history(void **state)
{
	(void)state;
	struct cluster *c = node_with_part(FROM_0_8_0, "copies-stored");
	cluster_start(c);
	assert_true(wait_until(has_logged_rename, &c->nodes[0], CLUSTER_WAIT_MS));
	assert_script_prints(c, "cd $m1; echo */*; cat */notes", "_copies.2/notes\nprecious");
	assert_script_prints(c, "cd $m1/@3; echo */*; cat */notes", "@copies/notes\nprecious");
}

/* Replaces the start of node i's store by that of LMDB 1.0: a page header of 24 bytes with the flag
 * of a meta page, and then the magic number and the version of the format. */
static void write_header_of_lmdb_1_0(const struct cluster *c, int i)
{
	static const uint8_t header[32] = {[18] = 8, [24] = 0xde, 0xc0, 0xef, 0xbe, 3};
	int fd = open(path("%s/store/data.mdb", c->nodes[i].data), O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, header, sizeof(header), 0), sizeof(header));
	close(fd);
}

static void a_store_of_lmdb_1_0_is_refused_and_left_unchanged(void **state)
{
	(void)state;
	const char *const refusal = "data.mdb: made by another version of LMDB";
	struct cluster *c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);
	const char *key = mirror_key_file(c, N1, "all");
	int mirror = mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	assert_int_equal(node_terminate(c, mirror), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	write_header_of_lmdb_1_0(c, N1);
	write_header_of_lmdb_1_0(c, mirror);
	assert_refused_and_unchanged(c, N1, "name=n1", refusal);
	/* A node that knows other members would move damaged data aside. */
	assert_refused_and_unchanged(c, N1, options_of_a_pair(c), refusal);
	assert_refused_and_unchanged(
		c, mirror, formatted("name=n2,mirror=127.0.0.1:1,secret=%s", key), refusal);
}

/* Only in format 10 does a chmod that changes nothing make no revision. */
static void assert_format_10(const struct cluster *c, int i)
{
	const uint64_t revision = node_status_number(c, i, "revision");
	assert_script_prints(c, formatted("chmod u+r $m%d", i + 1), "");
	assert_int_equal(node_status_number(c, i, "revision"), revision);
}

/* n3 never starts. */
static void a_new_cluster_has_the_newest_format_before_its_last_member_starts(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, OPTIONS);
	node_spawn(c, N1);
	node_start(c, N2);
	node_await_mount(c, N1);
	assert_format_10(c, N1);
	assert_format_10(c, N2);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_data_directory_of_0_8_0_is_readable_and_writable),
		STORY(data_that_0_8_0_upgraded_from_0_7_0_is_readable_and_writable),
		STORY(data_upgraded_ever_since_0_2_0_is_readable_and_writable),
		STORY(old_attributes_are_converted_even_above_the_quota),
		STORY(replaying_a_log_of_formats_5_to_7_rebuilds_the_same_store),
		STORY(a_new_member_gets_a_snapshot_instead_of_old_commands),
		STORY(a_snapshot_of_0_8_0_is_restored),
		STORY(a_data_directory_of_0_5_0_is_read_and_backed_up),
		STORY(replaying_a_log_of_formats_6_to_8_rebuilds_the_same_store),
		STORY(replaying_a_log_of_formats_7_to_9_rebuilds_the_same_store),
		STORY(an_unapplied_txn_is_refused_and_left_unchanged),
		STORY(a_mirror_of_0_3_0_keeps_its_data),
		STORY(a_snapshot_of_0_5_0_is_restored),
		STORY(a_users_older_copies_is_renamed_and_stays_in_the_history),
		STORY(a_store_of_lmdb_1_0_is_refused_and_left_unchanged),
		STORY(a_new_cluster_has_the_newest_format_before_its_last_member_starts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
