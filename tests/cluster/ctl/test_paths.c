/* Tests how tallyctl finds its node, and what its paths, times and mistyped words mean. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>

#define PATIENT "timeout=30s,publish_idle=0"
/* `t` is tallyctl without endpoints. `keys` prints the keys that a PATH covers. */
#define WORDS                                                                                      \
	"t() { $ctl --timeout 30s \"$@\"; }\n"                                                     \
	"keys() { t diff 1 \"$@\" --keys-only | cut -c9- | xargs; }\n"

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, path(WORDS "%s", script), out);
}

static void refuses(const char *script, int status, const char *words)
{
	script_refuses(c, path(WORDS "%s", script), status, words);
}

/* Returns a script that runs `script` in a mount namespace without the nodes of other clusters. */
static const char *alone(const char *script)
{
	assert_int_equal(
		file_write(path("%s/alone", c->dir),
			   path(WORDS
				"findmnt -rn -t fuse.tallyfs -o TARGET | grep -v \"^$PWD/\" | "
				"xargs -rn1 umount -ilc 2>/dev/null || :\n%s",
				script)),
		0);
	return "export ctl m1 m2 d1 d2; unshare -m sh -e alone";
}

static void a_path_means_what_it_means_to_the_shell(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("cd $m1; mkdir -p web/conf conf; touch web/conf/a conf/db web/7; ln -s web/conf short;"
	     "ln -s $m1/web ../outside; ln -s outside/gone ../dangling",
	     "");
	says("cd $m1/web; keys conf; keys ./conf/; keys ../conf; keys /conf; keys ./7; keys now 7",
	     "web/conf web/conf/a\nweb/conf web/conf/a\nconf conf/db\nconf "
	     "conf/db\nweb/7\nweb/7\n");
	says("keys $m1/web/7; keys $PWD/outside/7; cd $m1; keys short; keys short/a; keys "
	     "short/../7",
	     "web/7\nweb/7\nshort\nweb/conf/a\nweb/7\n");
	says("cd $m1/web; t put k 1 >/dev/null; t get $m1/k; t get $m1/conf/ --prefix --keys-only",
	     "1conf/db\n");
	says("ctl1 diff 1 conf --keys-only; $ctl --endpoints $m1 get k",
	     "added   conf\nadded   conf/db\n1");
	refuses("cd $m1; t log ..", 1, "not in a tallyfs mount");
	refuses("ln -s loop loop; t log $PWD/loop", 1, "Too many levels");
	refuses("mkdir -m 1777 tmp; ln -s $m1/web tmp/trap; chown -h 4711 tmp/trap; t log "
		"$PWD/tmp/trap",
		1, "Permission denied");

	/* The path and even the working directory may be gone. */
	says("r=$(t put web/gone 1 --endpoints $m1 | cut -d' ' -f2); rm $m1/web/gone;"
	     "t rollback $PWD/dangling $r | tail -1; cd $m1/web/conf; rm -r ../conf;"
	     "t rollback . $r | tail -1; ls $m1/web/conf",
	     path("path %s/web/gone\npath %s/web/conf\na\n", c->nodes[0].mount, c->nodes[0].mount));
	says(alone("mkdir bound; mount --bind $m1/web bound; t get k; cd bound; keys conf/a;"
		   "mount -t tmpfs none conf; t log conf 2>&1 | grep -c 'not in a tallyfs mount'"),
	     "1web/conf/a\n1\n");
}

static void a_path_follows_a_working_directory_that_another_machine_has_moved(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT);
	/* The kernel first keeps the old path. It has none once that path is used again. */
	says("mkdir -p $m1/live/d $m1/new/d; touch $m1/live/d/a $m1/new/d/b; cd $m2/live/d\n"
	     "mv $m1/live $m1/old; mv $m1/new $m1/live; ls; keys .\n"
	     "ls $m2/live/d; keys .; env -u PWD $ctl diff 1 a --keys-only",
	     "a\nold/d old/d/a\nb\nold/d old/d/a\nadded   old/d/a\n");
}

static void a_relative_path_can_lead_into_a_mount(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("m=${m1##*/}; mkdir new; echo 1 >new/f; t publish new $m/site >/dev/null; ls $m1\n"
	     "keys $m/site/f; t get ./$m/site/f; (cd $m/site; t get ./f)",
	     "site\nsite/f\n1\n1\n");
	/* Somebody else's link in the working directory does not redirect a key. */
	says("ln -s $m1/site link; echo 2 >new/f; t publish new link >/dev/null; cat $m1/site/f "
	     "$m1/link/f",
	     "1\n2\n");
	refuses("t publish new ${m1##*/}", 1, "give the full path");
	/* A bare KEY stays a key, and a PATH that could be one is not written to. */
	says("m=${m1##*/}; t put $m/k 3 >/dev/null; cat $m1/$m/k; t get $m/k", "33");
	refuses("t publish new ${m1##*/}/site", 1, "give the full path");
	says("t put site@2026-11-22 4 >/dev/null; cat $m1/site/f", "1\n");
}

static void commands_that_read_take_the_path_of_an_old_version(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("cd $m1; for v in a b c; do echo $v | t put d/f; done >/dev/null\n"
	     "t get d/f@-1; t get d/f@2; t get d/@3/f; t get d/f@/2; t get d/f@now\n"
	     "t get d/f@-2 --consistency serial; t get d@2/ --prefix --keys-only",
	     "b\na\nb\na\nc\na\nd/f\n");
	says("cd $m1/d; for a in f@-1 'f@-2 f@-1' 'f@2 f' '@-1 f'; do t diff $a | grep '^[-+].$'; "
	     "done | xargs -d'\\n'\n"
	     "t blame f@-1 | cut -d' ' -f1,5; t show f@-1 | tail -1; t log f@-1 --all | cut -c1",
	     "-b +c -a +b -a +c -b +c\n3 b\n+b\n3\n2\n");
	says("cd $m1; for k in x@1d getty@a; do t put $k $k; done >/dev/null; t get x@1d; t get "
	     "getty@ --prefix --keys-only",
	     "x@1dgetty@a\n");
	refuses("ctl1 get d/f@-9", 1, "no version -9");
	refuses("ctl1 get d/f@-1 --rev 2", 2, "leave out --rev");
	refuses("ctl1 diff x@-1 d/f", 2, "one path");
	refuses("ctl1 rollback d/f@-1", 2, "tallyctl rollback d/f -1");
	refuses("ctl1 undo d/f@-1", 1, "tallyctl rollback d/f -1");
	refuses("ctl1 del d/f@2", 1, "old version");
	refuses("ctl1 put d/f@1s x", 1, "old version");
	says("cd $m1; rm d/f; t get d/f@-1; t get d/f@-2; cat d/f@-1 d/f@-2", "c\nb\nc\nb\n");
}

/* Starts two nodes with these options. Each is a cluster of its own. */
static void start_two_clusters(const char *first, const char *second)
{
	cluster_require();
	c = cluster_new(2, PATIENT);
	for (int i = 0; i < 2; i++) {
		snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster), "n%d=127.0.0.1:%d",
			 i + 1, c->nodes[i].port);
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "%s",
			 i ? second : first);
		node_start(c, i);
	}
}

static void the_node_is_that_of_the_path_of_the_directory_or_of_the_machine(void **state)
{
	(void)state;
	start_two_clusters("allow_other", "fsname=x");
	says("echo 1 > $m1/f; echo 2 > $m2/f; cd $m1; t get f; t get $m2/f; cd $m2; t get f",
	     "1\n2\n2\n");
	refuses(alone("t get f"), 2, "has 2 nodes");
	says(alone("umount -l $m1; t get f"), "2\n");
	refuses(alone("umount -l $m1 $m2; t get f"), 2, "runs no node");
	refuses("cd $m2; ctl1 rollback f 1", 1, "another cluster");
	refuses("chmod 755 .; cp $ctl copy; cd $m1; setpriv --reuid 4711 ../copy get f", 1,
		c->nodes[0].data);

	/* Only a path below the top makes tallyctl look into the mount. */
	says("mkdir -p $m1/d/e", "");
	node_stop(c, 0);
	refuses("$ctl --timeout 100ms undo $m1/x/f", 3, "the mount does not answer");
	refuses("$ctl --timeout 100ms log $m1/x/f", 3, "no answer");
	refuses("$ctl --timeout 100ms --endpoints $m1 get f", 3, "no answer");
	says("t get $m2/f", "2\n");
	node_kill(c, 0);
	refuses("$ctl --timeout 100ms log $m1/x/f", 3, c->nodes[0].data);
}

/* A daemon outlives its mount, and the kernel gives the device number to the next mount.
 * `claim A B` makes that state: it puts the number of the mount of B into the record of A. */
#define CLAIM                                                                                      \
	"claim() { read pid old rest <$1/lock; read other new more <$2/lock;"                      \
	"echo $pid $new $rest >$1/lock; }\n"

static void a_daemon_that_once_had_the_device_number_gets_no_command(void **state)
{
	(void)state;
	start_two_clusters("allow_other", "fsname=/x");
	says(CLAIM "echo 1 >$m1/f; echo 2 >$m2/f; cp $d1/lock saved;"
		   "claim $d1 $d2; t get $m2/f; ctl2 doctor | grep -c '^ok  *mount ';"
		   "cat saved >$d1/lock;"
		   "claim $d2 $d1; t get $m1/f; ctl1 doctor | grep -c '^ok  *mount '",
	     "2\n1\n1\n1\n");
	node_kill(c, 0);
	refuses("$ctl --timeout 100ms --endpoints $m1 get f", 3, c->nodes[0].data);
}

static void tallyctl_does_not_guess_between_daemons_with_the_same_fsname(void **state)
{
	(void)state;
	start_two_clusters("fsname=x", "fsname=x");
	says("echo 1 >$m1/f; echo 2 >$m2/f; t get $m1/f; t get $m2/f", "1\n2\n");
	refuses(CLAIM "claim $d2 $d1; t get $m1/f", 2, "fsname= hides the data directory");
}

static void a_node_without_a_mount_is_found(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	says(alone(path("%s $PWD/witness -o nomount; trap 'kill $(cut -d\" \" -f1 witness/lock); "
			"flock witness/lock true' EXIT; t put k v",
			realpath(tallyfs_binary(), (char[PATH_MAX]){0}))),
	     "revision 2\n");
}

/* The fake names the real node as its source, and hangs whoever looks into it. */
#define FAKE                                                                                       \
	"mkdir -p fake; cd fake; exec 7<>/dev/fuse; mount -ic -t fuse -o subtype=tallyfs,"         \
	"fd=7,rootmode=40000,user_id=4711,group_id=4711,allow_other $d1 $PWD; f=$PWD;"

static void the_mount_of_another_user_catches_nothing(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	refuses(alone(FAKE "t put k v"), 1, "mounted by user 4711");
	refuses(alone(FAKE "cd /; t put $f/d/k v"), 1, "mounted by user 4711");
	refuses(alone(FAKE "cd /; t --endpoints $f put k v"), 1, "mounted by user 4711");
	refuses(alone(FAKE "cd /; t --endpoints h:1 log $f/k"), 1, "mounted by user 4711");
	refuses(alone(FAKE "cd /; umount -l $m1; t put k v"), 2, "runs no node");
	says(alone(FAKE "cd /; t put k v"), "revision 2\n");
}

static void paths_and_commands_take_the_same_times(void **state)
{
	(void)state;
	c = cluster_up(1, "allow_other," PATIENT);
	says("chmod 755 .; cd $m1; echo old | t put f >../out; w=$(date -u +%FT%T.%NZ); echo new | "
	     "t put f >../out;"
	     "for x in $w 0s now; do cat f@$x @$x/f; t get f --rev $x; t get f --rev @$x; done | "
	     "uniq -c; setpriv --reuid 4711 cat f@0s; t compact now >/dev/null",
	     "      4 old\n      8 new\nnew\n");
	/* Dates and ages are not reserved, even where the history is gone. */
	says("cd $m1; for x in 2020-01-01 1h; do echo $x > f@$x; cat f@$x; done; echo g > g@now;"
	     "echo other > g; cat g@now; chmod 600 f; setpriv --reuid 4711 cat f@0s 2>/dev/null || "
	     "echo no",
	     "2020-01-01\n1h\ng\nno\n");
	refuses("ctl1 get f --rev soon", 2, "--rev");
}

static void help_and_suggestions(void **state)
{
	(void)state;
	c = cluster_new(1, NULL);
	says("t help | head -1; t help put | head -1; t version | cut -c1-9; t version --json | "
	     "cut -c1-11",
	     "usage: tallyctl [OPTION...] COMMAND [ARG...]\nusage: tallyctl put KEY [VALUE | -]\n"
	     "tallyctl \n{\"version\":\n");
	refuses("t stauts", 2, "did you mean status?");
	refuses("t help rolback", 2, "did you mean rollback?");
	says("t help remove | head -1 | cut -d' ' -f1-3; t help remove | grep -c 'remove NAME'",
	     "usage: tallyctl member\n1\n");
	refuses("t remove n3", 2, "remove: no such command: did you mean member remove?");
	refuses("t revoke", 2, "did you mean token revoke or mirror revoke or lease revoke?");
	refuses("t help frobnicate", 2, "not in the manual: try tallyctl help all");
	says("t help status | head -1",
	     "usage: tallyctl status [--watch] [--health] [--hash] [--raw]\n");
	says("${ctl%ctl}fs --help | grep -A1 '^options' | cut -c1-21",
	     "options in common use\n  consistency=lineari\n");
	refuses("t rollback a 1 --dryrun", 2, "--dryrun: unknown option: did you mean --dry-run?");
	refuses("t log -since=1h", 2, "did you mean --since?");
	refuses("t undo a -1", 2, "read NAME@-1, or run tallyctl rollback PATH -1");
	refuses("t status -o json", 2, "-o: unknown option: did you mean --json?");
	refuses("t -w json member list", 2, "-w: unknown option: did you mean --json?");
	refuses("t leave --force", 2, "--force: unknown option: ");
	refuses("t put a b --ttl", 2, "--ttl: unknown option: see the usage in tallyctl help put");
	refuses("t history --oneline", 2, "use tallyctl log");
	refuses("t log -3", 2, "tallyctl log -n 3");
	refuses("t log --author root", 2, "did you mean --user?");
	refuses("t endpoint health", 2, "use status --health, --hash or --raw");
	refuses("t lock", 2, "use tallyctl locks");
	refuses("t uninit", 2, "help leave");
	refuses("t revert", 2, "use undo");
	refuses("t restore app", 2, "use undo, rollback");
	refuses("t restore backup.snap", 2, "init --from FILE");
	refuses("t status -w", 2, "did you mean --watch?");
	refuses("t join --mirror", 2, "tallyctl token --mirror LABEL");
	refuses("t stop", 2, "use systemctl stop");
	refuses("t lost", 2, "did you mean help lost-majority?");
	refuses("t member", 2, "usage: tallyctl member list|add|update|promote|remove;");
	refuses("t snapshot restore", 2, "usage: tallyctl snapshot restore FILE DATA;");
	refuses("t frobnicate", 2, "try tallyctl help all");
	refuses("${ctl%ctl}fs $d1 $m1 -o alow_other", 1, "did you mean 'allow_other'?");
}

static void the_directory_of_another_user_does_not_stand_in_for_a_host(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("ln -s $d1 127.0.0.1:1; t --endpoints 127.0.0.1:1 put own 1", NULL);
	says("chown -h 4711 127.0.0.1:1\n"
	     "$ctl --timeout 1s --endpoints 127.0.0.1:1 put caught 1 > /dev/null 2>&1 || :; ls $m1",
	     "own\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(commands_that_read_take_the_path_of_an_old_version,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_relative_path_can_lead_into_a_mount, cluster_teardown),
		STORY(a_path_means_what_it_means_to_the_shell),
		STORY(a_path_follows_a_working_directory_that_another_machine_has_moved),
		STORY(the_node_is_that_of_the_path_of_the_directory_or_of_the_machine),
		STORY(a_daemon_that_once_had_the_device_number_gets_no_command),
		STORY(tallyctl_does_not_guess_between_daemons_with_the_same_fsname),
		STORY(a_node_without_a_mount_is_found),
		STORY(the_mount_of_another_user_catches_nothing),
		STORY(paths_and_commands_take_the_same_times),
		STORY(help_and_suggestions),
		STORY(the_directory_of_another_user_does_not_stand_in_for_a_host),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
