/* Tests that root's tools refuse the directories and names that another user controls. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <limits.h>
#include <stdlib.h>

#define PATIENT "timeout=30s,publish_idle=0"
/* `give` hands names to a user. `node DATA [OPTIONS]` starts a daemon, and stops it again. */
#define WORDS                                                                                      \
	"unset SUDO_UID; chmod 755 .; give() { chown -h 4711 \"$@\"; }\n"                          \
	"stop() { kill $(cut -d' ' -f1 $1/lock); flock $1/lock true; }\n"                          \
	"node() { ${ctl%%ctl}fs $1 -o nomount$2; stop $1; }\n"

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, path(WORDS "%s", script), out);
}

static void refuses(const char *script, int status, const char *words)
{
	script_refuses(c, path(WORDS "%s", script), status, words);
}

static void without_nodes(void)
{
	cluster_require();
	c = cluster_new(1, NULL);
}

static void the_daemon_uses_no_data_that_a_user_controls(void **state)
{
	(void)state;
	without_nodes();
	says("echo kept > victim; mkdir -m 1777 tmp tmp/open; mkdir -m 777 all; mkdir tmp/a home "
	     "real;"
	     "ln -s $PWD/victim tmp/a/lock; ln -s $PWD/victim tmp/open/lock; ln -s ../real tmp/l;"
	     "ln -s home via; give tmp/a tmp/l tmp/open/lock home",
	     "");
	refuses("node tmp/a", 1, "user 4711");
	refuses("node tmp/open", 1, "user 4711");
	refuses("node tmp/l", 1, "user 4711");
	says("for d in home via all; do node $d/d 2>&1 | grep -c 'could mislead root'; done",
	     "1\n1\n1\n");
	refuses("touch tmp/a/node; $ctl recover tmp/a", 1, "user 4711");
	refuses("mkdir from; ${ctl%ctl}fs from -o nomount; $ctl --endpoints from snapshot save "
		"snap "
		"> /dev/null; stop from; $ctl snapshot restore snap home/r",
		1, "user 4711");
	says("cat victim; node tmp/own; mkdir -m 1777 disk; node disk; stat -c %a disk;"
	     "export SUDO_UID=4711; node home/d",
	     "kept\n1755\n");
}

static void the_daemon_uses_no_key_that_a_user_chooses(void **state)
{
	(void)state;
	without_nodes();
	refuses("seq 20 > known; chmod 600 known; mkdir u; ln -s ../known u/key; give u u/key;"
		"node d ,secret=u/key",
		1, "user 4711");
	refuses("touch u/ca.crt u/server.crt u/server.key; node d ,etcd=127.0.0.1:1,etcd_tls=u", 1,
		"user 4711");
}

static void init_takes_nothing_from_a_user(void **state)
{
	(void)state;
	without_nodes();
	says("mkdir conf home vault; touch vault/f; ln -s ../vault home/m; give conf home home/m;"
	     "printf 'DATA=%s\\nMOUNTPOINT=%s\\nOPTIONS=planted\\n' $PWD/d $PWD/m > conf/m.conf",
	     "");
#define INIT "$ctl init --no-service --address 127.0.0.1:1 -o wrong "
	refuses(INIT "m --config conf --data d", 1, "user 4711");
	refuses(INIT "m --config etc --data home/d", 1, "user 4711");
	refuses(INIT "home/m --config etc --data d", 1, "symlink of another user");
}

static void a_directory_named_like_a_host_is_no_node(void **state)
{
	(void)state;
	without_nodes();
	says("mkdir 127.0.0.1:1; cd 127.0.0.1:1; touch mirror; give .; cd ..\n"
	     "sh -c 'exec 7>127.0.0.1:1/lock; flock 7; echo $$ >&7; exec sleep 60' >&- 2>&- &\n"
	     "until [ -s 127.0.0.1:1/lock ]; do sleep .01; done\n"
	     "t() { $ctl --timeout 1s --endpoints 127.0.0.1:1 $1 2>&1 || :; }\n"
	     "t doctor | grep -c $PWD || :; t leave | grep -c 'has left' || :; kill $!",
	     "0\n0\n");
}

static void remount_takes_no_options_from_a_user(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir u; give u; ln -s /bin/sh u/tallyfs; echo 'echo $$ >lock; kill -STOP $$' >u/d\n"
	     "(cd u; exec ./tallyfs d m -o allow_suid) &\n"
	     "until [ -s u/lock ]; do sleep .01; done\n"
	     "${ctl%ctl}fs u $m1 -o remount 2> /dev/null || :; kill -9 $!; findmnt -no OPTIONS $m1 "
	     "| grep -c "
	     "nosuid",
	     "1\n");
}

static void remount_warns_if_it_does_not_trust_the_running_options(void **state)
{
	(void)state;
	without_nodes();
	says("mkdir -m 775 open; mkdir m; fs() { ${ctl%ctl}fs open/d m -o $1 2>&1; }\n"
	     "fs allow_suid > /dev/null; fs remount,ro | grep -c allow_suid || :; stop open/d",
	     "1\n");
}

/* At boot the daemon starts without sudo, and then refuses a DATA of that user. */
static void a_node_that_was_set_up_with_sudo_starts_without_it(void **state)
{
	(void)state;
	without_nodes();
	says("mkdir d; give d; SUDO_UID=4711 unshare -n sh -c \"ip link set lo up; $ctl init m "
	     "--no-service --timeout 30s --address 127.0.0.1 --config etc --data d\" > /dev/null\n"
	     "stop d; stat -c %u d",
	     "0\n");
	says("mkdir e; give e; export SUDO_UID=4711; node e 2>&1 | grep -c 'at boot'", "1\n");
}

static void an_endpoint_may_be_a_directory_of_the_user_who_called_sudo(void **state)
{
	(void)state;
	without_nodes();
	says("mkdir d; give d; export SUDO_UID=4711; ${ctl%ctl}fs d -o nomount 2> /dev/null\n"
	     "$ctl --timeout 30s --endpoints d member list > /dev/null && echo found; stop d",
	     "found\n");
}

static void a_refusal_names_a_way_out(void **state)
{
	(void)state;
	without_nodes();
	refuses("mkdir u; give u; touch u/node; $ctl recover u", 1, "as that user");
	refuses("$ctl --endpoints u status", 2, "./");
	refuses("mkdir -m 775 open; mkdir open/d; $ctl --endpoints open/d leave", 1,
		"member remove");
}

static void adopt_shares_nothing_that_a_user_can_replace(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir etc home vault $m1/u $m1/u/x; touch etc/f vault/f $m1/u/x/f;"
	     "ln -s ../vault home/conf; give home home/conf $m1/u",
	     "");
	refuses("ctl1 adopt etc --name u/etc", 1, "users other than root");
	says("ctl1 adopt missing --name u/x >out 2>&1 || grep -c 'users other than root' out; "
	     "test ! -e missing",
	     "1\n");
	refuses("ctl1 adopt home/conf", 1, "is a link to");
	refuses("ctl1 adopt home/conf/f", 1, "symlink of another user");
	says("e=$(printf 'a\\033b'); mkdir $e; ctl1 adopt $e 2>&1 | grep -cF $e || :", "0\n");
}

static void a_link_in_tmp_is_not_followed_if_its_owner_removes_it_in_time(void **state)
{
	(void)state;
	preload_require();
	c = cluster_up(1, PATIENT);
	says("mkdir -m 1777 tmp; echo kept > $m1/f; ln -s $m1 tmp/vanishing; give tmp/vanishing\n"
	     "export ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0\n"
	     "LD_PRELOAD=${ctl%/*}/tests/cluster/exchange_after_stat.so "
	     "ctl1 put $PWD/tmp/vanishing/f lost > /dev/null 2>&1 || :; cat $m1/f",
	     "kept\n");
}

static void recover_keeps_the_identity_closed_whatever_the_umask(void **state)
{
	(void)state;
	without_nodes();
	says("node d; umask 0; $ctl recover d > /dev/null 2>&1; stat -c %a d/node", "600\n");
}

static void the_names_of_a_user_push_out_no_nightly_snapshot(void **state)
{
	char service[PATH_MAX];

	(void)state;
	c = cluster_up(1, PATIENT);
	assert_non_null(realpath("cmd/packaging/system/service", service));
	says(path("sed \"s|@PREFIX@/bin/tallyctl|$ctl --timeout 30s|\" %s > service\n"
		  "mkdir -m 1777 s; cd s; touch n-2001-01-01T000000Z.snap "
		  "n-2002-01-01T000000Z.snap\n"
		  "touch n-9999-01-01T000000Z.snap; mkdir n-9999-01-01T000000Z.snap.tmp; give "
		  "n-9*\n"
		  "KEEP=2 DATA=$d1 SNAPSHOTS=$PWD sh ../service snapshot n > /dev/null; ls n-200*",
		  service),
	     "n-2002-01-01T000000Z.snap\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(the_daemon_uses_no_data_that_a_user_controls),
		STORY(the_daemon_uses_no_key_that_a_user_chooses),
		STORY(init_takes_nothing_from_a_user),
		STORY(a_directory_named_like_a_host_is_no_node),
		STORY(remount_takes_no_options_from_a_user),
		STORY(remount_warns_if_it_does_not_trust_the_running_options),
		STORY(a_node_that_was_set_up_with_sudo_starts_without_it),
		STORY(an_endpoint_may_be_a_directory_of_the_user_who_called_sudo),
		STORY(a_refusal_names_a_way_out),
		STORY(adopt_shares_nothing_that_a_user_can_replace),
		STORY(a_link_in_tmp_is_not_followed_if_its_owner_removes_it_in_time),
		STORY(recover_keeps_the_identity_closed_whatever_the_umask),
		STORY(the_names_of_a_user_push_out_no_nightly_snapshot),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
