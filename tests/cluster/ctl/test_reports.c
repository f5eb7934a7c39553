/* Tests how the outcome of each `tallyctl on-change` reaches the operator. */
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

/* The script ends its own watchers, also after a failure.
 *
 *   soon COMMAND...     Waits until COMMAND succeeds.
 *   watch DATA WORD...  Starts an on-change, whose pid is then in $!.
 *   ok N                Succeeds if N watchers report "ok".
 *   send [WORD...]      Publishes with --wait, and prints the status, the count and the errors. */
#define PRELUDE                                                                                    \
	"trap 'kill $pids 2>/dev/null || :; wait' EXIT\n"                                          \
	"soon() { for i in $(seq 600); do \"$@\" && return; sleep 0.1; done; cat log >&2; exit "   \
	"1; }\n"                                                                                   \
	"watch() { d=$1; shift\n"                                                                  \
	"  $ctl --endpoints $d on-change --settle 50ms \"$@\" >>log 2>&1 & pids=\"$pids $!\"; }\n" \
	"ok() { [ $({ ctl1 status --json; ctl1 mirror list --json; } |\n"                          \
	"  grep -o 'outcome\":\"ok' | wc -l) = $1 ]; }\n"                                          \
	"plain() { sed -n 's/ at revision [0-9]*//p'; }\n"                                         \
	"send() { s=0; ctl1 publish ${*:-new app} --wait --timeout 60s >out 2>err || s=$?\n"       \
	"  echo $s $(grep -o '.* on-change' out); plain <err; }\n"                                 \
	"mkdir -p new/sub; echo 1 >new/f; ctl1 publish new app >out\n"

static void a_refusal_two_levels_down_is_shown_everywhere(void **state)
{
	struct cluster *c = mirrors_cluster(2, "");

	(void)state;
	mirror_sync(c, mirror_up(c, mirror_key_file(c, 0, "site"), "2", NULL));
	mirror_sync(c, mirror_up(c, mirror_key_file(c, 0, "site/web"), "3", NULL));
	script_says(c,
		    PRELUDE
		    "watch $d2 $m2/app -- cp $m2/app/f loaded; soon test -e $m4/app/f\n"
		    "watch $d4 $m4/app --test \"! grep secret $m4/app/f\" -- true; soon ok 2\n"
		    "printf 'secret\\033\\n' >new/f; send; cmp new/f loaded; send | sed 1q\n"
		    "for command in 'ctl1 status' 'ctl4 status' 'ctl1 doctor' 'ctl4 doctor'; do\n"
		    "  $command | grep -c 'n4: app: failed.*secret?'; done | xargs\n"
		    "ctl1 mirror list 2>err | cut -d' ' -f1,6 | xargs; grep -c secret err\n"
		    "grep -h 'on_change_problems 1' $m2/@metrics $m4/@metrics\n"
		    "if grep 'secret.$' $m4/@metrics $m4/@status; then exit 1; fi\n"
		    "echo 2 >new/f; send; ctl1 status | plain",
		    "1 1 of 2 on-change\n"
		    "tallyctl: n4: app: failed: the test failed with status 1: secret?\n"
		    "1 1 of 2 on-change\n1 1 1 1\nn3 current n4 failed\n1\n"
		    "tallyfs_fleet_on_change_problems 1\ntallyfs_on_change_problems 1\n"
		    "0 2 of 2 on-change\n");
}

static void publish_expects_the_watchers_of_changed_names_even_if_dead(void **state)
{
	struct cluster *c = mirrors_cluster(1, "");

	(void)state;
	script_says(c,
		    PRELUDE
		    "watch $d1 $m1/app --exclude f --exclude g -- false\n"
		    "watch $d1 $m1/app/sub -- true; soon ok 2; kill -9 $!; wait $! 2>out || :\n"
		    "echo 2 >new/f; send; echo 1 >new/sub/g; send | cut -d: -f1-4\n"
		    "watch $d1 $m1/app/sub -- true; soon ok 2; echo 2 >new/sub/g; send\n"
		    "kill $!; wait $!; ls $d1/watchers | wc -l",
		    "0 1 of 1 on-change\n3 1 of 2 on-change\n"
		    "tallyctl: n1: app/sub: stopped\n0 2 of 2 on-change\n1\n");
}

static void a_copy_reports_edits_conflicts_and_refusals(void **state)
{
	struct cluster *c = mirrors_cluster(1, "");

	(void)state;
	script_says(c,
		    PRELUDE
		    "copy() { export TALLYCTL_STATE=$PWD/state$1; ctl1 adopt \"$@\" --name app "
		    ">out 2>&1\n"
		    "  $ctl pull --follow $1 >>log 2>&1 & pids=\"$pids $!\"; }\n"
		    "chmod 755 .; copy b --test \"! grep broken $PWD/b/f\"; copy a; soon ok 2\n"
		    "echo 2 >new/f; send; cat a/f b/f\n"
		    "echo mine >b/f; echo 1 >new/g; send | cut -d: -f1,4\n"
		    "echo 3 >new/f; send | cut -d: -f1,4; echo 2 >b/f\n"
		    "echo broken >a/f; send $PWD/a | sed 1q; grep -c 'n1: .*failed.*broken' err",
		    "0 2 of 2 on-change\n2\n2\n0 2 of 2 on-change\ntallyctl: drift\n"
		    "1 1 of 2 on-change\ntallyctl: conflict\n1 1 of 2 on-change\n1\n");
}

/* strace delays the thread with which the node reads the reports. */
static void status_shows_a_running_service_once_adopt_has_returned(void **state)
{
	(void)state;
	script_says(mirrors_cluster(1, ""),
		    PRELUDE "export TALLYCTL_STATE=$PWD/state; chmod 755 .\n"
			    "adopt() { ctl1 adopt a --name app >out 2>&1; }\n"
			    "stopped() { ctl1 status | grep -q stopped; }\n"
			    "runs() { ! ctl1 adopt | grep -q 'state = stopped'; }\n"
			    "adopt; soon stopped; read -r node rest <$d1/lock || :\n"
			    "thread=$(grep -lx watchers /proc/$node/task/*/comm | cut -d/ -f5)\n"
			    "strace -p $thread -e inject=getdents64:delay_enter=3s 2>trace &\n"
			    "pids=$!; soon grep -qs getdents64 trace\n"
			    "$ctl pull --follow a >>log 2>&1 & pids=\"$pids $!\"\n"
			    "soon runs; adopt; if stopped; then echo stopped; fi",
		    "");
}

/* The node still serves the watch, but fails linearizable reads, as a full member does too. */
static void a_copy_that_cannot_reach_the_cluster_is_not_ok(void **state)
{
	(void)state;
	script_says(mirrors_cluster(2, ""),
		    PRELUDE "export TALLYCTL_STATE=$PWD/state; chmod 755 .\n"
			    "ctl1 adopt a --name app >out 2>&1\n"
			    "$ctl pull --follow a --timeout 1s >>log 2>&1 & pids=$!; soon ok 1\n"
			    "waits() { ctl1 status 2>&1 | grep -q '^app  *n1  *waiting'; }\n"
			    "read -r node rest <$d2/lock || :; kill -STOP $node\n"
			    "soon waits; kill -CONT $node; soon ok 1 2>out",
		    "");
}

static void the_command_runs_again_after_the_mount_has_failed_a_read(void **state)
{
	struct cluster *c = mirrors_cluster(2, "");

	(void)state;
	script_says(c,
		    PRELUDE
		    "watch $d1 $m1/app -- touch ran; soon ok 1; test ! -e ran\n"
		    "fails() { ! ls $m1/app >out 2>&1; }; read -r node rest <$d2/lock || :\n"
		    "kill -STOP $node; soon fails; kill -CONT $node; soon test -e ran",
		    "");
}

static void a_daemon_that_the_command_starts_can_still_print(void **state)
{
	(void)state;
	script_says(mirrors_cluster(1, ""),
		    PRELUDE
		    "mkfifo go; watch $d1 $m1/app --initial -- sh -c 'timeout 60 cat go &'\n"
		    "soon ok 1; kill $!; wait $!; echo alive >go; soon grep -q alive log",
		    "");
}

static void publish_misses_a_silent_member_after_a_restart_too(void **state)
{
	struct cluster *c = mirrors_cluster(3, "");

	(void)state;
	assert_int_equal(node_end(c, 2), 0);
	assert_int_equal(node_end(c, 0), 0);
	node_start(c, 0);
	script_says(c, PRELUDE "echo 2 >new/f; send; grep -c 'silent: n3' err",
		    "3 0 of 0 on-change\n1\n");
}

/* The third member stands for one whose connection is still being made. It is silent for two
 * seconds, which is longer than the shortest wait of a publish. */
static void publish_waits_for_the_first_report_of_a_member(void **state)
{
	struct cluster *c = mirrors_cluster(3, "");

	(void)state;
	assert_int_equal(node_end(c, 0), 0);
	node_stop(c, 2);
	node_start(c, 0);
	script_says(c,
		    PRELUDE "echo 2 >new/f; send & soon grep -qs 2 $m2/app/f\n"
			    "timeout 2 tail --pid=$! -s 0.1 -f /dev/null || :\n"
			    "read -r node rest <$d3/lock || :; kill -CONT $node; wait",
		    "0 0 of 0 on-change\n");
	node_continue(c, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_daemon_that_the_command_starts_can_still_print,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_refusal_two_levels_down_is_shown_everywhere,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			publish_expects_the_watchers_of_changed_names_even_if_dead,
			cluster_teardown),
		cmocka_unit_test_teardown(a_copy_reports_edits_conflicts_and_refusals,
					  cluster_teardown),
		cmocka_unit_test_teardown(status_shows_a_running_service_once_adopt_has_returned,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_copy_that_cannot_reach_the_cluster_is_not_ok,
					  cluster_teardown),
		cmocka_unit_test_teardown(the_command_runs_again_after_the_mount_has_failed_a_read,
					  cluster_teardown),
		cmocka_unit_test_teardown(publish_misses_a_silent_member_after_a_restart_too,
					  cluster_teardown),
		cmocka_unit_test_teardown(publish_waits_for_the_first_report_of_a_member,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
