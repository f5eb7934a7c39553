/* Tests tallyctl doctor, and the reasons that tallyctl status gives for a member that is down.
 *
 * doctor prints one finding per check, as "RESULT CHECK MESSAGE", and a remedy after "->".
 * `printed` holds the output of the last command that the test has waited for.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing. */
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

enum { N1, N2, N3 }; /* Node indexes. */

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
	printed = formatted("%s%s", r.out, r.err);
	int status = r.status;
	run_result_free(&r);
	return status == a->status && has_printed(a->pattern);
}

static void await(struct awaited a)
{
	if (!wait_until(prints, &a, CLUSTER_WAIT_MS))
		cluster_fail("%s does not print %s, but:\n%s", a.command, a.pattern, printed);
}

/* Waits until doctor exits with 0, and prints a line that matches. */
static void await_doctor_passes(int node, const char *pattern)
{
	await((struct awaited){
		.node = node, .command = "doctor", .output = "text", .pattern = pattern});
}

/* Waits until doctor exits with 1, and prints a matching fault that has a remedy. */
static void await_doctor_fault(int node, const char *pattern)
{
	await((struct awaited){.node = node,
			       .command = "doctor",
			       .output = "text",
			       .status = 1,
			       .pattern = formatted("^fault +%s.*\n +-> ", pattern)});
}

/* Waits until status on n1 reports the cluster as down (3), and prints a line that matches. */
static void await_status_line(const char *pattern)
{
	await((struct awaited){.node = N1,
			       .command = "status",
			       .output = "text",
			       .status = 3,
			       .pattern = pattern});
}

static void assert_printed(const char *pattern)
{
	if (!has_printed(pattern))
		cluster_fail("no %s in:\n%s", pattern, printed);
}

/* Runs a script with doctor's last output in the file "said". */
static void run_with_doctor_output(const char *script, const char *out)
{
	assert_int_equal(file_write(path("%s/said", c->dir), printed), 0);
	assert_script_prints(c, formatted("%s%s", SCRIPT_REMEDY, script), out);
}

/* Requires a line for each check that docs/monitor.md lists. */
static void assert_all_checks_are_listed(void)
{
	static const char *const checks[] = {"node",    "keys",    "addresses", "majority",
					     "health",  "clocks",  "disks",     "versions",
					     "options", "mount",   "voters",    "saves",
					     "locks",   "history", "inotify",   "owners"};

	for (size_t i = 0; i < sizeof(checks) / sizeof(*checks); i++)
		assert_printed(formatted("^(ok|skipped|warning|fault) +%s +[^ ]", checks[i]));
}

/* A single node without a mount or a key lacks the subject of several checks. A stopped one lacks
 * more. */
static void doctor_lists_each_skipped_check_with_its_reason(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	c = cluster_new(1, DEFAULT_OPTIONS);
	c->nodes[N1].nomount = true;
	cluster_start(c);
	await_doctor_passes(N1, "^ok +majority ");
	assert_all_checks_are_listed();
	assert_printed("^skipped +mount +no mount point of .*/data1 is in the mount table");
	assert_printed("^skipped +saves +the node has no mount");
	assert_printed("^skipped +keys +no key file");
	assert_printed("^skipped +clocks +no other member");
	await((struct awaited){.node = N1,
			       .command = "doctor",
			       .output = "json",
			       .status = 0,
			       .pattern = "\\{\"check\":\"mount\",\"result\":\"skipped\","
					  "\"message\":\"no mount point[^\"]*\",\"remedy\":null"});
	assert_int_equal(node_terminate(c, N1), 0);
	await_doctor_fault(N1, "node ");
	assert_all_checks_are_listed();
	assert_printed("^skipped +majority +this check needs a node that answers");
}

/* The script's four saves, of "a\nb", c, d and e, exceed max_file= and are dropped, which marks
 * their files. The suggested search must find four lines in the daemon's log. */
static void doctor_counts_dropped_saves_and_names_their_files(void **state)
{
	(void)state;
	c = cluster_up(1, "max_file=1M");
	await_doctor_passes(N1, "^ok +saves +this node has dropped no save");
	assert_script_prints(
		c, "grep -oP '^tallyfs_dropped_saves_total.reason=.\\K\\w+(?=.. 0$)' $m1/@metrics",
		"refused\ntimeout\nlock\nname\nkeeper\ncrash\nunmount\ndeleted\nunknown\n");
	assert_script_prints(c, "save_four_files_larger_than_max_file", "");
	await_doctor_passes(N1, "^warning +saves +this node has dropped 4 saves .*\\(refused: 4\\)"
				".*\n +-> search .* for \"is dropped\"");
	assert_printed(
		"^warning +saves +4 files .*: /[^ ]*/a\\\\nb /[^ ]*/c /[^ ]*/d \\.\\.\\.\n +-> "
		"write ");
	run_with_doctor_output(
		formatted("grep -cF \"$(proposed ' for \"' '\"')\" %s", c->nodes[N1].log), "4\n");
	/* Each of the two remedies clears a mark. */
	assert_script_prints(c, "echo new >$m1/c; rm $m1/a?b $m1/d", "");
	await((struct awaited){.node = N1,
			       .command = "doctor",
			       .output = "json",
			       .status = 0,
			       .pattern =
				       "\\{\"check\":\"saves\",\"result\":\"warning\",\"message\":"
				       "\"1 file has [^\"]*: /[^ ]*/e\",\"remedy\":\"write "});
}

static void await_history_warning(int node, const char *files)
{
	await_doctor_passes(node,
			    formatted("^warning +history +these paths .* nearly full: %s", files));
}

static void await_history_ok(int node)
{
	await_doctor_passes(node, "^ok +history ");
	assert_script_prints(c, formatted("grep ^health: $m%d/@status", node + 1), "health: ok\n");
}

/* A manual compaction causes no warning. Versions of the file "busy" then fill the quota, and the
 * warning must name only such paths, also after a restart. Another manual compaction clears it. */
static void doctor_warns_on_each_member_if_the_quota_shortens_the_history(void **state)
{
	(void)state;
	c = cluster_up(2, "quota=8M,timeout=30s");
	assert_script_prints(c, "echo 1 >$m1/conf; echo 2 >$m1/conf; ctl1 compact now >out", "");
	await_history_ok(N1);
	assert_script_prints(c, "exceed_quota_with_versions_of_busy_and_spool", "");
	await_history_warning(N1, "busy");
	assert_false(has_printed("conf(,|$)|all paths"));
	assert_int_equal(node_terminate(c, N2), 0);
	node_start(c, N2);
	await_history_warning(N2, "busy");
	assert_script_prints(c, "ctl1 compact now >out", "");
	await_history_ok(N1);
	await_history_ok(N2);
}

/* 700 saves of 3,000 bytes exceed a quota of 2 MiB, but not one of 1 GiB. */
static void the_history_warning_appears_and_clears_as_the_quota_changes(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	assert_script_prints(c,
			     "mkdir $m1/keys; for i in $(seq 700); do\n"
			     "  head -c 3000 /dev/urandom >$m1/keys/$((i % 100)); done",
			     "");
	await_history_ok(N1);
	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "quota=2M");
	node_start(c, N1);
	await_history_warning(N1, "keys/");
	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "quota=1G");
	node_start(c, N1);
	await_history_ok(N1);
}

static int add_inotify_watch(const char *directory)
{
	int fd = inotify_init1(IN_CLOEXEC);

	assert_true(inotify_add_watch(fd, directory, IN_CLOSE_WRITE) > 0);
	return fd;
}

/* Without the mount option inotify, a watch misses the changes of other machines. This test program
 * is the watcher that doctor must name. */
static void doctor_names_inotify_users_if_the_mount_lacks_the_option(void **state)
{
	struct run_result r;

	(void)state;
	c = cluster_up(1, "timeout=30s");
	const char *named =
		formatted("^warning +inotify +.*: test_doctor \\(pid %d\\)$", (int)getpid());
	/* A watch outside the mount causes no warning. */
	int fd = add_inotify_watch(c->dir);
	await_doctor_passes(N1, "^(ok|skipped) +inotify ");
	assert_false(has_printed("^warning +inotify"));
	close(fd);
	fd = add_inotify_watch(c->nodes[N1].mount);
	await_doctor_passes(N1, named);
	assert_printed("-> add inotify to OPTIONS= .* restart all programs that use the mount");

	/* The check also works while the daemon is frozen. */
	assert_int_equal(kill(c->nodes[N1].pid, SIGSTOP), 0);
	tallyctl(c, N1, &r, "doctor", "--timeout=1s", NULL);
	assert_int_equal(kill(c->nodes[N1].pid, SIGCONT), 0);
	printed = formatted("%s", r.out);
	run_result_free(&r);
	assert_printed("^fault +node +the node does not answer");
	assert_printed(named);
	close(fd);

	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "inotify");
	node_start(c, N1);
	fd = add_inotify_watch(c->nodes[N1].mount);
	await_doctor_passes(N1, "^ok +inotify +the mount has the option");
	close(fd);
}

/* The kernel lists all watches again for each copy of the descriptor. So 900 copies with 4,000
 * watches take longer to read than the timeout allows. */
static void doctor_skips_the_inotify_check_when_it_exceeds_the_timeout(void **state)
{
	int fds[900];

	(void)state;
	c = cluster_up(1, "timeout=30s");
	assert_script_prints(c, "mkdir many; cd many; seq 4000 | xargs touch", "");
	fds[0] = add_inotify_watch(c->dir);
	for (int i = 1; i <= 4000; i++)
		assert_true(inotify_add_watch(fds[0], path("%s/many/%d", c->dir, i), IN_OPEN) > 0);
	for (size_t i = 1; i < sizeof(fds) / sizeof(*fds); i++)
		assert_true((fds[i] = fcntl(fds[0], F_DUPFD_CLOEXEC, 0)) >= 0);
	assert_script_prints(
		c, "ctl1 doctor --timeout=100ms | grep -c '^skipped *inotify .*--timeout'", "1\n");
	for (size_t i = 0; i < sizeof(fds) / sizeof(*fds); i++)
		close(fds[i]);
}

static void doctor_finds_clock_skew_differing_options_and_hidden_files(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	c = cluster_new(3, "timeout=30s");
	wall_clocks(c);
	cluster_start(c);
	await_doctor_passes(N1, "^ok +addresses +each member reaches");
	assert_printed("^ok +mount ");
	assert_all_checks_are_listed();
	/* n3 restarts with a file under its mount point, other options, and a clock 95 s ahead. */
	assert_int_equal(node_terminate(c, N3), 0);
	assert_int_equal(file_write(path("%s/lost\033[2J", c->nodes[N3].mount), ""), 0);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "quota=1G,retain=50");
	wall_clock_set(c, N3, /*ahead_s=*/95);
	node_start(c, N3);
	await_doctor_fault(N3, "clocks +the clock of n3 is 9[45]\\.. s ahead");
	/* A test must not set this machine's clock. So it only looks the arguments up. */
	run_with_doctor_output("set -- $(proposed 'for example with `'); [ \"$# $3\" = '3 true' ]\n"
			       "! command -v $1 >/dev/null || $1 --help | grep -q \"^ *$2 BOOL\"",
			       "");
	await_doctor_fault(N3, "options +n1 has quota=8G, but n3 has quota=1G$");
	await_doctor_fault(N3, "options +n2 has no retain=, but n3 has retain=50$");
	assert_printed("^fault +mount +local files are hidden below .*: lost[^\033]*$");
	await((struct awaited){
		.node = N3,
		.command = "doctor",
		.output = "json",
		.status = 1,
		.pattern = "^\\{\"faults\":[1-9].*\\{\"check\":\"mount\",\"result\":\"fault\","
			   "\"message\":\"local[^\"]*\",\"remedy\":\"move"});
}

static void status_and_doctor_explain_why_a_member_is_down(void **state)
{
	struct run_result r;

	(void)state;
	skip_unless_mounts_work();
	c = cluster_new(2, "timeout=30s");
	const char *key = cluster_secret(c), *other = path("%s/other.key", c->dir);
	struct cluster_node *n2 = &c->nodes[N2];
	n2->nomount = true;
	cluster_start(c);
	await_doctor_passes(N1, "^warning +voters +an even number");

	/* First reason: n2 is not running. */
	assert_int_equal(node_terminate(c, N2), 0);
	await_status_line("^n2: down: connection refused");
	await((struct awaited){.node = N1,
			       .command = "status",
			       .output = "json",
			       .status = 3,
			       .pattern = "\"reason\":\"connection refused"});
	await_doctor_fault(N2, "node +the node in .* is not running");
	assert_printed("^ok +addresses +n1 accepts connections");
	await_doctor_fault(N1, "addresses +n2 .* connection refused");
	run_with_doctor_output(
		"at=$d2; remedy 'if it runs, `' | grep -c '^fault .* is not running'", "1\n");

	/* Second reason: n2 has another key. */
	assert_int_equal(file_write(other, "another key of sufficient length"), 0);
	assert_int_equal(chmod(other, 0600), 0);
	snprintf(n2->options, sizeof(n2->options), "secret=%s", other);
	node_start(c, N2);
	await_status_line("^n2: down: wrong key");
	assert_int_equal(chmod(key, 0644), 0);
	await_doctor_fault(N1, "keys +n2 at .* wrong key");
	assert_printed("^fault +majority +no majority: n1 is in contact with 1 of 2 voters");
	assert_printed("get --consistency serial.*degraded=serial");
	assert_printed("^skipped +members +n2 is down");
	assert_all_checks_are_listed();
	assert_printed("^fault +keys +the node can't start with its key file");
	assert_int_equal(chmod(key, 0600), 0);

	assert_int_equal(node_terminate(c, N2), 0);
	/* Third reason: n2 belongs to another cluster. */
	dir_remove(n2->data);
	n2->options[0] = '\0';
	snprintf(n2->cluster, sizeof(n2->cluster), "n2=127.0.0.1:%d", n2->port);
	node_start(c, N2);
	await_doctor_passes(N2, "^ok +majority +1 of 1");
	/* n2 has founded its own cluster. It would refuse the address of n1 if n1 answered. */
	assert_int_equal(node_terminate(c, N1), 0);
	tallyctl(c, N2, &r, "--timeout=30s", "member", "add", "n9",
		 formatted("127.0.0.1:%d", c->nodes[N1].port), "--learner", NULL);
	assert_string_equal(r.err, "");
	run_result_free(&r);
	c->nodes[N1].nomount = true;
	node_start(c, N1);
	await_status_line("^n2: down: it belongs to another cluster");
}

/* n2 is wiped and founds its own cluster, first with the old key and then with a new one. n1 keeps
 * sending to it, so the warning lasts until n1 stops. */
static void doctor_warns_while_a_reinstalled_node_hears_its_old_cluster(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	c = cluster_new(2, "timeout=30s");
	const char *keys[] = {cluster_secret(c), path("%s/new.key", c->dir)};
	struct cluster_node *n2 = &c->nodes[N2];
	n2->nomount = true;
	cluster_start(c);
	assert_int_equal(file_write(keys[1], "another key of sufficient length"), 0);
	assert_int_equal(chmod(keys[1], 0600), 0);
	snprintf(n2->cluster, sizeof(n2->cluster), "n2=127.0.0.1:%d", n2->port);
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
		assert_int_equal(node_terminate(c, N2), 0);
		dir_remove(n2->data);
		snprintf(n2->options, sizeof(n2->options), "secret=%s", keys[i]);
		node_start(c, N2);
		await_doctor_passes(N2, "^warning +keys +n2 keeps receiving");
		assert_true(has_printed("tallyctl leave"));
	}
	assert_int_equal(node_terminate(c, N1), 0);
	await_doctor_passes(N2, "^skipped +keys +there is no other member");
	assert_false(has_printed("^warning +keys"));
}

/* n3 drops what n2 sends to its Raft port. Both the bystander n1 and n3 itself must name that
 * link. */
static void doctor_finds_a_firewall_that_blocks_one_direction(void **state)
{
	struct run_result r;

	(void)state;
	c = netns_cluster(3, "timeout=30s");
	cluster_start(c);
	await_doctor_passes(N1, "^ok +addresses +each member reaches");
	run_shell(&r,
		  "ip netns exec %s nft 'add table ip wall; "
		  "add chain ip wall in { type filter hook input priority 0; }; "
		  "add rule ip wall in ip saddr %s tcp dport %d drop'",
		  netns_name(N3), netns_address(N2), c->nodes[N3].port);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	await_doctor_fault(
		N1, "addresses +(messages from n2 do not reach n3|n3 runs, but n2 can't connect)");
	await_doctor_fault(N3, "addresses +n2 runs and reaches n1, but not n3 at");
	assert_printed("-> check that firewalls let n2 connect .* the same MTU");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(doctor_lists_each_skipped_check_with_its_reason),
		STORY(doctor_counts_dropped_saves_and_names_their_files),
		STORY(doctor_warns_on_each_member_if_the_quota_shortens_the_history),
		STORY(the_history_warning_appears_and_clears_as_the_quota_changes),
		STORY(doctor_names_inotify_users_if_the_mount_lacks_the_option),
		STORY(doctor_skips_the_inotify_check_when_it_exceeds_the_timeout),
		STORY(doctor_finds_clock_skew_differing_options_and_hidden_files),
		STORY(status_and_doctor_explain_why_a_member_is_down),
		STORY(doctor_warns_while_a_reinstalled_node_hears_its_old_cluster),
		STORY(doctor_finds_a_firewall_that_blocks_one_direction),
	};
	script_use("tests/cluster/doctor/doctor.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
