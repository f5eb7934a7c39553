/* Tests tallyctl adopt, and the warning of a mount that hides files. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>

#define PATIENT "timeout=30s,publish_idle=0"
/* `on N` runs tallyctl as machine N. `adopt N` must succeed, and prints into the file "out". */
#define WORDS                                                                                      \
	"chmod 755 .; on() { n=$1; shift; TALLYCTL_STATE=$PWD/s$n ctl$n \"$@\"; }\n"               \
	"adopt() { n=$1; shift; on $n adopt \"$@\" >out 2>&1 || { cat out >&2; exit 1; }; }\n"     \
	"short() { sed \"s|$m1|M1|g; s|$d1|D1|g; s|$PWD/||g\"; }\n"

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, path(WORDS "%s", script), out);
}

static void refuses(const char *script, const char *words)
{
	script_refuses(c, path(WORDS "%s", script), 1, words);
}

static void two_machines_adopt_and_lose_nothing(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT);
	says("mkdir -p a/web b; echo one >a/web/conf; ln -s conf a/web/l; cp -a a/web b\n"
	     "echo two >b/web/conf; echo mine >b/web/local\n"
	     "adopt 1 a/web/ --name web; tail -n 1 out | short; ls -AF a; diff -r -x "
	     ".tallyfs-owners~ a/web $m2/web",
	     "Edit M1/web, or edit a/web and run: tallyctl publish a/web\nweb/\n");
	says("on 2 adopt b/web --name web >out 2>&1 || echo $?; grep -q b/web/conf out; cat "
	     "b/web/conf\n"
	     "on 2 pull b/web --force 2>out; cat b/web/conf s2/*/replaced/local.*\n"
	     "on 2 unadopt b/web >out; adopt 2 missing --name web; cat missing/l; grep ^revision: "
	     "$m2/@status",
	     "1\ntwo\none\nmine\none\nrevision: 2\n");
	/* Of two first adopts, one imports. */
	says("for i in p q r; do mkdir a/$i b/$i; touch a/$i/a b/$i/b\n"
	     "on 1 adopt a/$i --name $i >out1 2>&1 & on 2 adopt b/$i --name $i >out2 2>&1 || :; "
	     "wait\n"
	     "ls $m1/$i | wc -l; done",
	     "1\n1\n1\n");
}

static void a_first_conflict_keeps_the_name_and_the_options(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir $m1/etc; echo shared | tee $m1/etc/f >$m1/etc/g; echo mine | tee f >g", "");
	says("on 1 adopt f --name etc/f --test \"! grep -q bad $PWD/f\" -- cp $PWD/f $PWD/live "
	     ">out 2>&1 ||\n"
	     "echo $?; on 1 pull f --force 2>out; ls $m1; cat live",
	     "1\netc\nshared\n");
	says("echo bad >$m1/etc/f; on 1 adopt f >out 2>&1 || echo $?; cat f", "1\nshared\n");
	says("on 1 adopt g --name etc/g >out 2>&1 || grep -c 'publish .* --force' out", "1\n");
	says("on 1 publish $PWD/g --force >out; adopt 1 g; cat $m1/etc/g", "mine\n");
}

static void the_service_runs_with_the_recorded_options(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("echo 1 >f; adopt 1 f --name etc/f --test \"test 'a' = a\" --exclude a -- cp $PWD/f "
	     "$PWD/live\n"
	     "adopt 1 f --max-time 1m --exclude '*.db'\n"
	     "on 1 adopt | grep -e ^test -e ^exclude -e ^max -e ^command -e ^state | short\n"
	     "adopt 1 f --json --exclude a; grep -o 'changed.:[a-z]*' out",
	     "test = test 'a' = a\ncommand = cp f live\nexclude = a\nexclude = *.db\nmax-time = "
	     "60s\n"
	     "state = stopped: its service is not running\nchanged\":false\n");
	says("TALLYCTL_STATE=$PWD/s1 $ctl pull --follow f >out 2>&1 & trap \"kill $!; wait\" EXIT\n"
	     "echo 2 >$m1/etc/f; until grep -qs 2 live; do sleep 0.05; done",
	     "");
}

static void a_boot_repairs_a_crash_without_a_node_or_a_command(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("echo good >f; : >hook; adopt 1 f --name f -- sh -c \". $PWD/hook\"\n"
	     "echo 'kill -9 $PPID' >hook; echo bad >$m1/f; (on 1 adopt f || :) >out 2>&1; cat f\n"
	     "TALLYCTL_STATE=$PWD/s1 $ctl --endpoints ./none pull --repair f >out 2>&1; cat f",
	     "bad\ngood\n");
}

static void end_and_leave_keep_the_files(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir d; echo 1 >d/f; echo 2 >g; adopt 1 d --name d; adopt 1 g --name g", "");
	refuses("on 1 adopt d/f", "tallyctl unadopt");
	refuses("on 1 unadopt d/f", "only a part");
	says("on 1 unadopt d >out; cat d/f $m1/d/f", "1\n1\n");
	refuses("on 1 unadopt d", "not in an adopted copy");
	says("mkdir m; ${ctl%ctl}fs data m; trap 'umount -l m 2>out || :' EXIT\n"
	     "adopt 1 d --name d --endpoints ./data; on 1 leave --endpoints ./data | grep 'a copy' "
	     "| short\n"
	     "on 1 unadopt g >out; cat d/f",
	     "d is no longer a copy. Its files stay.\n1\n");
}

static void adopt_refuses(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	const char *key = cluster_secret(c);
	cluster_start(c);
	says("mkdir full; touch full/forgotten; ${ctl%ctl}fs data full 2> said; umount full; "
	     "flock data/lock grep -c 'the mount hides its files, such as forgotten' said",
	     "1\n");
	refuses("on 1 adopt $d1", "the data that the node needs");
	refuses("on 1 adopt $d1/wal", "the data that the node needs");
	refuses("on 1 adopt $d1/new", "the data that the node needs");
	refuses(path("mkdir k; mv %s k/key; ln -s k/key %s; on 1 adopt k", key, key),
		"the key that the node needs");
	refuses("on 1 adopt /etc/tallyfs", "it must stay local");
	refuses("on 1 adopt nothing", "No such file");
	refuses("on 1 adopt full --name /", "below the top");
	refuses("ln -s full link; on 1 adopt link", "is a link to");
	refuses("chmod 600 full/forgotten; on 1 adopt full", "forgotten: a new private");
	says("on 1 adopt full --private --test false >out 2>&1 || echo $?; ls $m1", "1\n");
}

static void join_prints_no_private_content_of_the_files_that_it_hides(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(2, PATIENT);
	cluster_secret(c);
	cluster_start(c);
	says(path("for d in t $m1; do mkdir -p $d/closed; for f in open here there closed/f; do\n"
		  "echo \"secret $f\" $d >$d/$f; done; done; echo secret >t/gone\n"
		  "chmod 640 t/here t/gone $m1/there; chmod 750 t/closed; trap 'umount t; flock "
		  "data/lock true' EXIT\n"
		  "ctl1 token | $ctl --timeout 30s join - $PWD/t --name t --data data --config "
		  "conf "
		  "--no-service --address 127.0.0.1:%d >said\n"
		  "grep -c '^changed.*content' said; grep '^.secret' said | short",
		  free_port()),
	     "4\n-secret open t\n+secret open M1\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(two_machines_adopt_and_lose_nothing, cluster_teardown),
		cmocka_unit_test_teardown(a_first_conflict_keeps_the_name_and_the_options,
					  cluster_teardown),
		cmocka_unit_test_teardown(the_service_runs_with_the_recorded_options,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_boot_repairs_a_crash_without_a_node_or_a_command,
					  cluster_teardown),
		cmocka_unit_test_teardown(end_and_leave_keep_the_files, cluster_teardown),
		cmocka_unit_test_teardown(adopt_refuses, cluster_teardown),
		cmocka_unit_test_teardown(join_prints_no_private_content_of_the_files_that_it_hides,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
