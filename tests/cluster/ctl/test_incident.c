/* Tests what an operator asks in an incident: locks, doctor on a terminal, and a stopped node. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

/* `soon` repeats a command until it succeeds. `typed` runs tallyctl on a terminal. */
static const char words[] = SCRIPT_REMEDY
	"soon() { i=0; until eval \"$1\" >/dev/null 2>&1; do\n"
	"  [ $((i += 1)) -lt 600 ] || { echo \"never: $1\" >&2; exit 1; }; sleep 0.05; done; }\n"
	"typed() { NO_COLOR=1 script -qec \"stty cols 80; $ctl $*\" /dev/null | tr -d '\\r'; }\n";

static void says(const struct cluster *c, const char *script, const char *out)
{
	assert_int_equal(file_write(path("%s/words", c->dir), words), 0);
	script_says(c, path(". ./words; %s", script), out);
}

static void locks_names_holders_and_waiters(void **state)
{
	(void)state;
	says(cluster_up(2, "timeout=30s"),
	     "mkdir $m1/d; touch $m1/d/f $m1/dx; ln $m1/d/f $m1/link; ctl1 locks\n"
	     "exec 8<$m2/d/f 9<$m1/dx; flock 8\n"
	     "setpriv --reuid 54321 flock -s 9\n"
	     "flock $m1/d/f true 8<&- 9<&- &\n"
	     "soon 'ctl1 locks | grep waiting'; ctl1 locks $m1/d; ctl2 locks dx\n"
	     "ctl1 locks link --json | python3 -m json.tool | grep -c '\"path\": \"link\"'\n"
	     "flock -u 8; wait; rm $m1/dx; ctl2 locks; fails ctl1 locks typo\n"
	     "python3 -c 'import fcntl, os, sys; f = open(sys.argv[1], \"r+\")\n"
	     "fcntl.lockf(f, fcntl.LOCK_EX, 3, 5); os.system(sys.argv[2] % os.getpid())' \\\n"
	     "  $m2/d/f \"$ctl locks $m1/d | sed 's/ %d / PID /'\"\n",
	     "held n2 root - flock write 0-end d/f\n"
	     "waiting n1 root - flock write 0-end d/f\n"
	     "held n1 54321 - flock read 0-end dx\n"
	     "2\n"
	     "held n1 54321 - flock read 0-end (deleted)\n"
	     "held n2 root PID fcntl write 5-7 d/f\n");
}

static void one_of_two_members_is_stopped(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "timeout=30s");
	says(c, "ls $m1 $m2", NULL);
	assert_int_equal(node_end(c, 1), 0);
	says(c,
	     "$ctl --endpoints $d2 --timeout 100ms status 2>said || echo $?\n"
	     "grep -c 'the node is stopped (n2' said\n"
	     "fails ctl2 leave; grep -c 'not the only member' said; test -e $d2/node\n"
	     "typed --endpoints $d2 doctor >out; grep -c '^fault  *node' out\n"
	     "fails grep -E '^(ok|skipped)|^[^/`]{81}' out\n"
	     "typed --endpoints $d2 doctor -v >out; grep -cm1 ^ok out\n"
	     "soon '$ctl --endpoints $d1 --timeout 1s locks 2>said && grep warning said'\n",
	     "3\n1\n1\n1\n1\n");
}

static void the_only_member_leaves_after_a_yes(void **state)
{
	(void)state;
	cluster_require();
	says(cluster_new(1, ""),
	     "tallyfs $PWD/a -o nomount,name=a; at=$PWD/a\n"
	     "trap '[ ! -e a/lock ] || kill $(cut -d\" \" -f1 a/lock)' EXIT\n"
	     "echo n | typed --endpoints $at leave | grep -c 'nothing has changed'\n"
	     "tallyctl put k v >out\n"
	     "echo y | typed --endpoints $at leave | grep -c 'a has left'\n"
	     "test ! -e a/node; test -e a.old.*/node\n",
	     "1\n1\n");
}

static void a_stopped_node_is_found_only_if_there_is_no_other(void **state)
{
	(void)state;
	cluster_require();
	says(cluster_new(1, ""),
	     "tallyfs $PWD/a -o nomount,name=a; kill $(cut -d' ' -f1 a/lock); flock a/lock true\n"
	     "mkdir etc; export ctl; unshare -mpf --mount-proc sh -e <<'END'\n"
	     ". ./words; umount -ailc -t fuse.tallyfs 2>out || :; mount --bind etc /etc\n"
	     "for n in a b; do echo \"$PWD/$n /$n tallyfs defaults\"; done >/etc/fstab\n"
	     "fails $ctl leave; sed -i 2d /etc/fstab\n"
	     "$ctl status 2>said || echo $?; proposed 'the node is stopped.*run `'\n"
	     "$ctl leave --json 2>out; test ! -e a/node\n"
	     "END\n",
	     "2\nmount /a\n{\"left\":\"a\"}\n");
}

static void a_stopped_node_leaves_no_configuration_behind(void **state)
{
	(void)state;
	cluster_require();
	says(cluster_new(1, ""),
	     path("$ctl init $PWD/m --no-service --data $PWD/a --config $PWD/c --name a \\\n"
		  "  --address 127.0.0.1:%d -o keep_mount=0 >out 2>&1\n"
		  "trap 'umount -lc $PWD/m 2>out || :' EXIT\n"
		  "kill -9 $(cut -d' ' -f1 a/lock); flock a/lock true\n"
		  "cp c/m.key was; at=$PWD/a; tallyctl leave >out; find c m -mindepth 1\n"
		  "cmp was a.old.*/m.key; find a.old.*/m.key -perm /077",
		  free_port()),
	     "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(locks_names_holders_and_waiters),
		STORY(one_of_two_members_is_stopped),
		STORY(the_only_member_leaves_after_a_yes),
		STORY(a_stopped_node_is_found_only_if_there_is_no_other),
		STORY(a_stopped_node_leaves_no_configuration_behind),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
