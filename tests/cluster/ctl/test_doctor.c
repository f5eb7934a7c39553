/* Tests tallyctl doctor, and the reasons that tallyctl status gives for a member that is down. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"
#include "tests/lib/wall_clock.h"

#include <fcntl.h>
#include <regex.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

static struct cluster *c;
static const char *printed;

struct awaited {
	int node;
	const char *command;
	const char *output;
	int status;
	const char *pattern;
};

static bool has_printed(const char *pattern)
{
	regex_t compiled;

	assert_int_equal(regcomp(&compiled, pattern, REG_EXTENDED | REG_NEWLINE | REG_NOSUB), 0);
	bool found = regexec(&compiled, printed, 0, NULL, 0) == 0;
	regfree(&compiled);
	return found;
}

static bool prints(void *ctx)
{
	const struct awaited *a = ctx;
	struct run_result r;

	tallyctl(c, a->node, &r, a->command, "--output", a->output, NULL);
	printed = path("%s%s", r.out, r.err);
	int status = r.status;
	run_done(&r);
	return status == a->status && has_printed(a->pattern);
}

static void await(struct awaited a)
{
	if (!wait_until(prints, &a, CLUSTER_WAIT_MS))
		cluster_fail("%s does not print %s, but:\n%s", a.command, a.pattern, printed);
}

static void await_fault(int node, const char *pattern)
{
	await((struct awaited){node, "doctor", "text", 1, path("^fault +%s.*\n +-> ", pattern)});
}

static void await_reason(const char *pattern)
{
	await((struct awaited){0, "status", "text", 3, pattern});
}

static void expect(const char *pattern)
{
	if (!has_printed(pattern))
		cluster_fail("no %s in:\n%s", pattern, printed);
}

/* Runs a script with doctor's last output in the file "said". */
static void follow(const char *script, const char *out)
{
	assert_int_equal(file_write(path("%s/said", c->dir), printed), 0);
	script_says(c, path("%s%s", SCRIPT_REMEDY, script), out);
}

/* Requires a line for each check that docs/reference/monitoring.md lists. */
static void expect_all_checks(void)
{
	static const char *const checks[] = {"node",   "keys",  "addresses", "majority", "health",
					     "clocks", "disks", "versions",  "options",  "mount",
					     "voters", "saves", "locks",     "history",  "inotify"};

	for (size_t i = 0; i < sizeof(checks) / sizeof(*checks); i++)
		expect(path("^(ok|skipped|warning|fault) +%s +[^ ]", checks[i]));
}

static void a_check_that_is_skipped_is_named_with_its_reason(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, NULL);
	c->nodes[0].nomount = true;
	cluster_start(c);
	await((struct awaited){0, "doctor", "text", 0, "^ok +majority "});
	expect_all_checks();
	expect("^skipped +mount +no mount point of .*/data1 is in the mount table");
	expect("^skipped +saves +the node has no mount");
	expect("^skipped +keys +no key file");
	expect("^skipped +clocks +no other member");
	await((struct awaited){0, "doctor", "json", 0,
			       "\\{\"check\":\"mount\",\"result\":\"skipped\","
			       "\"message\":\"no mount point[^\"]*\",\"remedy\":null"});
	assert_int_equal(node_end(c, 0), 0);
	await_fault(0, "node ");
	expect_all_checks();
	expect("^skipped +majority +this check needs a node that answers");
}

static void dropped_saves_are_counted_and_marked_files_are_named(void **state)
{
	(void)state;
	c = cluster_up(1, "max_file=1M");
	await((struct awaited){0, "doctor", "text", 0,
			       "^ok +saves +this node has dropped no save"});
	script_says(c,
		    "grep -oP '^tallyfs_dropped_saves_total.reason=.\\K\\w+(?=.. 0$)' $m1/@metrics",
		    "refused\ntimeout\nlock\nname\nkeeper\ncrash\nunmount\ndeleted\n");
	script_says(c,
		    "for f in \"$(printf 'a\\nb')\" c d e; do echo old >\"$m1/$f\"\n"
		    "  if head -c 2M /dev/zero >\"$m1/$f\" 2>/dev/null; then exit 1; fi; done\n"
		    "grep 'dropped_saves_total.*[1-9]$' $m1/@metrics; ! grep marked $m1/@status",
		    "tallyfs_dropped_saves_total{reason=\"refused\"} 4\n");
	await((struct awaited){0, "doctor", "text", 0,
			       "^warning +saves +this node has dropped 4 saves .*\\(refused: 4\\)"
			       ".*\n +-> search .* for \"is dropped\""});
	expect("^warning +saves +4 files .*: /[^ ]*/a\\\\nb /[^ ]*/c /[^ ]*/d \\.\\.\\.\n +-> "
	       "write ");
	follow(path("grep -cF \"$(proposed ' for \"' '\"')\" %s", c->nodes[0].log), "4\n");
	/* Each of the two remedies clears a mark. */
	script_says(c, "echo new >$m1/c; rm $m1/a?b $m1/d", "");
	await((struct awaited){0, "doctor", "json", 0,
			       "\\{\"check\":\"saves\",\"result\":\"warning\",\"message\":"
			       "\"1 file has [^\"]*: /[^ ]*/e\",\"remedy\":\"write "});
}

static void await_short_history(int node, const char *files)
{
	await((struct awaited){node, "doctor", "text", 0,
			       path("^warning +history +.* the quota was full: .*%s", files)});
	script_says(
		c,
		path("m=$m%d; ctl%d status --health >out; grep ^health $m/@status | cut -c9-29\n"
		     "grep -cE '^tallyfs_(healthy 1|history_short 1|history_seconds [0-9]+)$' "
		     "$m/@metrics\n"
		     "grep -q 'healthy.*; warning: the history is shorter' out\n"
		     "ctl%d status --health --json | grep -q '\"warning\":\"the history is'",
		     node + 1, node + 1, node + 1),
		"ok, but the history i\n3\n");
}

static void await_whole_history(int node)
{
	await((struct awaited){node, "doctor", "text", 0, "^ok +history "});
	script_says(c, path("grep ^health $m%d/@status", node + 1), "health: ok\n");
}

static void a_history_that_the_quota_shortens_is_a_warning_on_each_member(void **state)
{
	(void)state;
	c = cluster_up(2, "quota=8M,timeout=30s");
	script_says(c, "echo 1 >$m1/conf; echo 2 >$m1/conf; ctl1 compact now >out", "");
	await_whole_history(0);
	script_says(c,
		    "mkdir $m1/spool; for i in $(seq 24); do\n"
		    "  head -c 400K /dev/urandom >$m1/busy\n"
		    "  head -c 250K /dev/urandom >$m1/spool/$i; rm $m1/spool/$i; done",
		    "");
	const char *files = "versions: busy \\([0-9.]+M\\), spool/[0-9]+ .*by directory: spool \\(";
	await_short_history(0, files);
	expect("-> move busy .* the warning can stay for a day or more");
	assert_int_equal(node_end(c, 1), 0);
	node_start(c, 1);
	await_short_history(1, files);
	script_says(c, "ctl1 compact now >out", "");
	await_whole_history(0);
	await_whole_history(1);
}

static void the_warning_follows_a_change_of_the_quota(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	script_says(c,
		    "mkdir $m1/keys; for i in $(seq 700); do\n"
		    "  head -c 3000 /dev/urandom >$m1/keys/$((i % 100)); done",
		    "");
	await_whole_history(0);
	assert_int_equal(node_end(c, 0), 0);
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "quota=2M");
	node_start(c, 0);
	await_short_history(0, "by directory: keys \\(");
	assert_int_equal(node_end(c, 0), 0);
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "quota=1G");
	node_start(c, 0);
	await_whole_history(0);
}

static int watch(const char *directory)
{
	int fd = inotify_init1(IN_CLOEXEC);

	assert_true(inotify_add_watch(fd, directory, IN_CLOSE_WRITE) > 0);
	return fd;
}

static void a_watcher_is_named_while_the_option_inotify_is_off(void **state)
{
	struct run_result r;

	(void)state;
	c = cluster_up(1, "timeout=30s");
	const char *named = path("^warning +inotify +.*: test_doctor \\(pid %d\\)$", (int)getpid());
	int fd = watch(c->dir);
	await((struct awaited){0, "doctor", "text", 0, "^(ok|skipped) +inotify "});
	assert_false(has_printed("^warning +inotify"));
	close(fd);
	fd = watch(c->nodes[0].mount);
	await((struct awaited){0, "doctor", "text", 0, named});
	expect("-> add inotify to OPTIONS= .* restart all programs that use the mount");

	assert_int_equal(kill(c->nodes[0].pid, SIGSTOP), 0);
	tallyctl(c, 0, &r, "doctor", "--timeout=1s", NULL);
	assert_int_equal(kill(c->nodes[0].pid, SIGCONT), 0);
	printed = path("%s", r.out);
	run_done(&r);
	expect("^fault +node +the node does not answer");
	expect(named);
	close(fd);

	assert_int_equal(node_end(c, 0), 0);
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "inotify");
	node_start(c, 0);
	fd = watch(c->nodes[0].mount);
	await((struct awaited){0, "doctor", "text", 0, "^ok +inotify +the mount has the option"});
	close(fd);
}

/* The kernel lists all watches again for each copy of the descriptor. */
static void a_process_with_many_watches_does_not_hold_doctor_up(void **state)
{
	int fds[900];

	(void)state;
	c = cluster_up(1, "timeout=30s");
	script_says(c, "mkdir many; cd many; seq 4000 | xargs touch", "");
	fds[0] = watch(c->dir);
	for (int i = 1; i <= 4000; i++)
		assert_true(inotify_add_watch(fds[0], path("%s/many/%d", c->dir, i), IN_OPEN) > 0);
	for (size_t i = 1; i < sizeof(fds) / sizeof(*fds); i++)
		assert_true((fds[i] = fcntl(fds[0], F_DUPFD_CLOEXEC, 0)) >= 0);
	script_says(c, "ctl1 doctor --timeout=100ms | grep -c '^skipped *inotify .*--timeout'",
		    "1\n");
	for (size_t i = 0; i < sizeof(fds) / sizeof(*fds); i++)
		close(fds[i]);
}

static void a_good_cluster_passes_and_each_difference_is_a_fault(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(3, "timeout=30s");
	wall_clocks(c);
	cluster_start(c);
	await((struct awaited){0, "doctor", "text", 0, "^ok +addresses +each member reaches"});
	expect("^ok +mount ");
	expect_all_checks();
	assert_int_equal(node_end(c, 2), 0);
	assert_int_equal(file_write(path("%s/lost\033[2J", c->nodes[2].mount), ""), 0);
	snprintf(c->nodes[2].options, sizeof(c->nodes[2].options), "quota=1G,retain=50");
	wall_clock_set(c, 2, 95);
	node_start(c, 2);
	await_fault(2, "clocks +the clock of n3 is 9[45]\\.. s ahead");
	/* A test must not set this machine's clock. So it only looks the arguments up. */
	follow("set -- $(proposed 'for example with `'); [ \"$# $3\" = '3 true' ]\n"
	       "! command -v $1 >/dev/null || $1 --help | grep -q \"^ *$2 BOOL\"",
	       "");
	await_fault(2, "options +n1 has quota=8G, but n3 has quota=1G$");
	await_fault(2, "options +n2 has retain=7d, but n3 has retain=50$");
	expect("^fault +mount +local files are hidden below .*: lost[^\033]*$");
	await((struct awaited){2, "doctor", "json", 1,
			       "^\\{\"faults\":[1-9].*\\{\"check\":\"mount\",\"result\":\"fault\","
			       "\"message\":\"local[^\"]*\",\"remedy\":\"move"});
}

static void each_reason_for_a_member_that_is_down_is_named_without_a_majority(void **state)
{
	struct run_result r;

	(void)state;
	cluster_require();
	c = cluster_new(2, "timeout=30s");
	const char *key = cluster_secret(c), *other = path("%s/other.key", c->dir);
	struct cluster_node *n2 = &c->nodes[1];
	n2->nomount = true;
	cluster_start(c);
	await((struct awaited){0, "doctor", "text", 0, "^warning +voters +an even number"});

	assert_int_equal(node_end(c, 1), 0);
	await_reason("^n2: down: connection refused");
	await((struct awaited){0, "status", "json", 3, "\"reason\":\"connection refused"});
	await_fault(1, "node +the node in .* is not running");
	expect("^ok +addresses +n1 accepts connections");
	await_fault(0, "addresses +n2 .* connection refused");
	follow("at=$d2; remedy 'if it runs, `' | grep -c '^fault .* is not running'", "1\n");

	assert_int_equal(file_write(other, "another key of sufficient length"), 0);
	assert_int_equal(chmod(other, 0600), 0);
	snprintf(n2->options, sizeof(n2->options), "secret=%s", other);
	node_start(c, 1);
	await_reason("^n2: down: wrong key");
	assert_int_equal(chmod(key, 0644), 0);
	await_fault(0, "keys +n2 at .* wrong key");
	expect("^fault +majority +no majority: n1 is in contact with 1 of 2 voters");
	expect("get --consistency serial.*degraded=serial");
	expect("^skipped +members +n2 is down");
	expect_all_checks();
	expect("^fault +keys +the node can't start with its key file");
	assert_int_equal(chmod(key, 0600), 0);

	assert_int_equal(node_end(c, 1), 0);
	dir_remove(n2->data);
	n2->options[0] = '\0';
	snprintf(n2->cluster, sizeof(n2->cluster), "n2=127.0.0.1:%d", n2->port);
	node_start(c, 1);
	await((struct awaited){1, "doctor", "text", 0, "^ok +majority +1 of 1"});
	/* n2 has founded its own cluster. It would refuse the address of n1 if n1 answered. */
	assert_int_equal(node_end(c, 0), 0);
	tallyctl(c, 1, &r, "--timeout=30s", "member", "add", "n9",
		 path("127.0.0.1:%d", c->nodes[0].port), "--learner", NULL);
	assert_string_equal(r.err, "");
	run_done(&r);
	c->nodes[0].nomount = true;
	node_start(c, 0);
	await_reason("^n2: down: it belongs to another cluster");
}

static void a_reinstalled_member_warns_while_its_old_cluster_keeps_sending(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(2, "timeout=30s");
	const char *keys[] = {cluster_secret(c), path("%s/new.key", c->dir)};
	struct cluster_node *n2 = &c->nodes[1];
	n2->nomount = true;
	cluster_start(c);
	assert_int_equal(file_write(keys[1], "another key of sufficient length"), 0);
	assert_int_equal(chmod(keys[1], 0600), 0);
	snprintf(n2->cluster, sizeof(n2->cluster), "n2=127.0.0.1:%d", n2->port);
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
		assert_int_equal(node_end(c, 1), 0);
		dir_remove(n2->data);
		snprintf(n2->options, sizeof(n2->options), "secret=%s", keys[i]);
		node_start(c, 1);
		await((struct awaited){1, "doctor", "text", 0,
				       "^warning +keys +n2 keeps receiving"});
	}
	assert_int_equal(node_end(c, 0), 0);
	await((struct awaited){1, "doctor", "text", 0, "^skipped +keys +there is no other member"});
	assert_false(has_printed("^warning +keys"));
}

static void a_firewall_that_blocks_one_direction_is_named_from_all_sides(void **state)
{
	struct run_result r;

	(void)state;
	c = netns_cluster(3, "timeout=30s");
	cluster_start(c);
	await((struct awaited){0, "doctor", "text", 0, "^ok +addresses +each member reaches"});
	run_shell(&r,
		  "ip netns exec %s nft 'add table ip wall; "
		  "add chain ip wall in { type filter hook input priority 0; }; "
		  "add rule ip wall in ip saddr %s tcp dport %d drop'",
		  netns_name(2), netns_address(1), c->nodes[2].port);
	assert_int_equal(r.status, 0);
	run_done(&r);
	await_fault(0,
		    "addresses +(messages from n2 do not reach n3|n3 runs, but n2 can't connect)");
	await_fault(2, "addresses +n2 runs and reaches n1, but not n3 at");
	expect("-> check that firewalls let n2 connect .* the same MTU");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_check_that_is_skipped_is_named_with_its_reason),
		STORY(dropped_saves_are_counted_and_marked_files_are_named),
		STORY(a_history_that_the_quota_shortens_is_a_warning_on_each_member),
		STORY(the_warning_follows_a_change_of_the_quota),
		STORY(a_watcher_is_named_while_the_option_inotify_is_off),
		STORY(a_process_with_many_watches_does_not_hold_doctor_up),
		STORY(a_good_cluster_passes_and_each_difference_is_a_fault),
		STORY(each_reason_for_a_member_that_is_down_is_named_without_a_majority),
		STORY(a_reinstalled_member_warns_while_its_old_cluster_keeps_sending),
		STORY(a_firewall_that_blocks_one_direction_is_named_from_all_sides),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
