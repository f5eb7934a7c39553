/* Tests that today's programs read the data directories and a snapshot of version 0.3.0, and can
 * write on. They must refuse those of version 0.2.0.
 *
 * tests/fixtures/make.sh made all of them. It did the same work in two directories. In data.tar.gz,
 * "stored" is in the store, and "logged" is only in the log. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <string.h>

#define FIXTURES "tests/fixtures/0.3.0"
#define TOO_OLD "tests/fixtures/0.2.0"
/* The fixtures grow older every day, so history is kept by count and not by age. */
#define OPTIONS "allow_other,retain=1000,timeout=25s"
#define AS(uid) "setpriv --reuid " #uid " --regid " #uid " --clear-groups "

/* What the old programs printed while they made a fixture. */
struct printed {
	const char *hash_and_revision;
	const char *stored_lease;
	const char *logged_lease;
};

static const struct printed made = {"3b6721d93f491ca2 51\n", "1f86ec1ddf7e6920",
				    "44ff72cfd8a289e7"};
static const struct printed upgraded = {"573731694014326c 52\n", "22639fa54c85ee32",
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
	run_done(&r);
	return output;
}

/* Runs a script at the top of the mount. Its command `ctl` is tallyctl for this node. */
static const char *on_node(const struct cluster *c, const char *script)
{
	const struct cluster_node *n = &c->nodes[0];
	const char *program = path("program=$(realpath '%s')", tallyctl_binary());
	const char *ctl = path("ctl() { \"$program\" --endpoints %s \"$@\"; }", n->data);
	return shell(path("%s; %s; cd %s && %s", program, ctl, n->mount, script));
}

static void expect(const struct cluster *c, const struct expectation *list, size_t count)
{
	static const char *const places[] = {"d=stored r=2", "d=logged r=27"};
	for (size_t i = 0; i < 2 * count; i++) {
		const struct expectation *e = &list[i % count];
		const char *script = path("%s && cd $d && %s", places[i / count], e->script);
		const char *output = on_node(c, script);
		if (strcmp(output, e->output) != 0)
			cluster_fail("%s: printed \"%s\", not \"%s\"", script, output, e->output);
	}
}

#define EXPECT(c, list) expect(c, list, sizeof(list) / sizeof((list)[0]))

static void check_and_write_on(struct cluster *c, const struct printed *old)
{
	cluster_start(c);
	EXPECT(c, old_state);
	const char *hash = on_node(c, "ctl endpoint hash | cut -d' ' -f2,3");
	assert_string_equal(hash, old->hash_and_revision);

	EXPECT(c, changes);
	on_node(c, path("ctl lease revoke %s && ! test -e stored/leased", old->stored_lease));
	on_node(c, "test -e logged/leased");
	on_node(c, path("ctl lease revoke %s && ! test -e logged/leased", old->logged_lease));
	node_kill(c, 0);
	cluster_start(c);
	EXPECT(c, new_state);
}

static struct cluster *node_with_data(const char *archive)
{
	cluster_require();
	struct cluster *c = cluster_new(1, OPTIONS);
	shell(path("tar -C %s -xzf %s", c->nodes[0].data, archive));
	return c;
}

static void old_data_directory_is_read(void **state)
{
	(void)state;
	check_and_write_on(node_with_data(FIXTURES "/data.tar.gz"), &made);
}

static void records_from_before_an_earlier_upgrade_are_read(void **state)
{
	(void)state;
	check_and_write_on(node_with_data(FIXTURES "/upgraded.tar.gz"), &upgraded);
}

/* A new member applies the whole log in the same way. */
static void commands_from_before_an_earlier_upgrade_give_the_same_store(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(FIXTURES "/upgraded.tar.gz");
	shell(path("rm -r %s/store", c->nodes[0].data));
	check_and_write_on(c, &upgraded);
}

static void old_snapshot_is_restored(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, OPTIONS);
	const char *file = path("%s/snapshot", c->dir);
	shell(path("gzip -dc " FIXTURES "/snapshot.gz >%s", file));
	shell(path("'%s' snapshot restore %s %s", tallyctl_binary(), file, c->nodes[0].data));
	check_and_write_on(c, &made);
}

static void data_that_was_never_upgraded_is_refused_and_left_alone(void **state)
{
	(void)state;
	struct cluster *c = node_with_data(TOO_OLD "/data.tar.gz");
	const char *sums = path("cd %s && find . -type f ! -name 'lock*' | sort | xargs cksum",
				c->nodes[0].data);
	const char *before = shell(sums);
	const char *program = shell(path("realpath -z '%s'", tallyfs_binary()));
	script_refuses(c, path("'%s' $d1 $m1 -f -o name=n1", program), 1, "upgrade through 0.3.0");
	script_refuses(c, "$ctl recover $d1", 1, "upgrade through 0.3.0");
	assert_string_equal(shell(sums), before);
}

static void snapshot_that_was_never_upgraded_is_refused(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, OPTIONS);
	shell(path("gzip -dc " TOO_OLD "/snapshot.gz >%s/snapshot", c->dir));
	script_refuses(c, "$ctl snapshot status snapshot", 1, "upgrade through 0.3.0");
	script_refuses(c, "$ctl snapshot restore snapshot $d1", 1, "upgrade through 0.3.0");
	script_says(c, "ls $d1", "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(old_data_directory_is_read),
		STORY(records_from_before_an_earlier_upgrade_are_read),
		STORY(commands_from_before_an_earlier_upgrade_give_the_same_store),
		STORY(old_snapshot_is_restored),
		STORY(data_that_was_never_upgraded_is_refused_and_left_alone),
		STORY(snapshot_that_was_never_upgraded_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
