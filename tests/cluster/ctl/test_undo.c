/* Tests tallyctl log, show, blame and undo after real tools, on real mounts. */
#include "base/error.h"
#include "store/wire/client/client.h"
#include "store/machine/command/author.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/terminal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PATIENT "allow_other,timeout=30s,publish_idle=0"
#define STALLS_MAX 8

static struct cluster *c;

/* Runs a script in the mount of n1, with tallyctl as `ctl`. The mount of the last node is $far, and
 * a local directory is $tmp. The script must succeed and print exactly `out`. */
static void says(const char *script, const char *out)
{
	struct run_result r;
	const char *text = path(
		"set -e; umask 022; export LC_ALL=C; exe=$(realpath %s); tmp=%s; far=%s;"
		"cd %s; ctl() { $exe --timeout 30s \"$@\"; }\n%s",
		tallyctl_binary(), c->dir, c->nodes[c->count - 1].mount, c->nodes[0].mount, script);
	run_command(&r, (const char *[]){"sh", "-c", text, NULL}, NULL, 0, 4 * CLUSTER_WAIT_MS);
	if (r.status != 0 || strcmp(r.out, out) != 0)
		cluster_fail("%s: status %d, said:\n%s%s", script, r.status, r.out, r.err);
	run_done(&r);
}

static bool has_passed(void *time)
{
	return now_seconds() > *(double *)time;
}

/* Revisions that are less than a second apart count as one save, so this pause begins a new
 * save. */
static void end_the_save(void)
{
	assert_true(wait_until(has_passed, &(double){now_seconds() + 1.1}, CLUSTER_WAIT_MS));
}

/* Returns the number of pauses that divide the revisions below a directory, from revision `since`
 * on, into saves. */
static int pauses_below(const char *dir, uint64_t since)
{
	struct run_result r;
	double newer = -1, second;
	int pauses = 0;
	tallyctl(c, 0, &r, "log", dir, "--all", "--json", "--since", path("%" PRIu64, since), NULL);
	for (const char *at = r.out; (at = strstr(at, "\"time\":\""));) {
		struct tm tm = {0};
		assert_non_null(at = strptime(at, "\"time\":\"%Y-%m-%dT%H:%M:", &tm));
		second = (double)timegm(&tm) + strtod(at, NULL);
		pauses += newer - second >= 1;
		newer = second;
	}
	run_done(&r);
	assert_true(newer > 0);
	return pauses;
}

/* Lets a tool change DIR/f from "old" to "new", and checks f@-1, the log and undo. Returns false
 * without a check if the tool has stalled for a second, which by definition makes two saves. */
static bool tool_makes_one_save(const char *dir, const char *command)
{
	uint64_t since = node_number(c, 0, "revision") + 1;
	says(path("cd %s; %s; cat f", dir, command), "new\n");
	if (pauses_below(dir, since) > 0)
		return false;
	says(path("cd %s; cat f@-1; setpriv --reuid 1234 cat f@-1; ctl log . --limit 1 -p |"
		  "grep -o 'content.*\\|^[-+][a-z].*'; ctl undo . >/dev/null; ls -A; cat f",
		  dir),
	     path("old\nold\ncontent %s/f\n-old\n+new\nf\nold\n", dir));
	return true;
}

/* Every tool must pass the check once. A tool is retried in a fresh directory only if it has
 * stalled for a second. */
static void real_tools_make_one_save_each(void **state)
{
	(void)state;
	static const char *const tools[][2] = {
		{"vim",
		 "vim -u DEFAULTS -i NONE --cmd 'set backupskip=' --not-a-term -c s/old/new/ "
		 "-c wq f </dev/null >/dev/null"},
		{"sed", "sed -i s/old/new/ f"},
		{"install", "install -m 644 $tmp/src/f f"},
		{"rsync", "rsync -I $tmp/src/f f"},
		{"patch", "diff -u f $tmp/src/f | patch -s f"},
		{"tar", "tar xf $tmp/f.tar"},
		{"git", "git --git-dir=$tmp/src/.git --work-tree=. checkout -q HEAD -- f"}};
	c = cluster_up(1, PATIENT);
	for (size_t i = 0; i < sizeof(tools) / sizeof(*tools); i++)
		says(path("for d in $(seq -f %s%%g %d); do mkdir $d; echo old > $d/f; done",
			  tools[i][0], STALLS_MAX),
		     "");
	says("mkdir $tmp/src; cd $tmp/src; echo new > f; tar cf ../f.tar f; git init -q; git add f;"
	     "git -c user.name=a -c user.email=a@b commit -qm new",
	     "");
	end_the_save();
	for (size_t i = 0; i < sizeof(tools) / sizeof(*tools); i++)
		for (int n = 1; !tool_makes_one_save(path("%s%d", tools[i][0], n), tools[i][1]);
		     n++)
			if (n == STALLS_MAX)
				cluster_fail("%s has stalled in each of %d runs", tools[i][0], n);
}

static void undo_restores_every_kind_of_file_and_has_a_way_back(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT ",acl");
	says("mkdir -p d/sub/deep; cd d/sub; head -c 9000000 /dev/urandom > large; ln -s large "
	     "link;"
	     "echo 1 > a; ln a b; mkfifo fifo; chown 12:34 a deep; chmod 2750 deep; echo 2 > x.tmp;"
	     "setfacl -m u:77:r a; setfattr -n user.colour -v red large; cd ../..;"
	     "cat > $tmp/state <<'END'\n"
	     "cd $1/d; find . -printf '%p %M %U %G %n %l\\n' | sort; cksum sub/large sub/a;"
	     "getfattr -dm 'colour|acl' sub/a sub/large\nEND\n"
	     "sh $tmp/state . > $tmp/before; cd $far; ctl del d/sub --recursive > /dev/null;"
	     "ctl undo d --dry-run | grep -c '^added'; ls d; ctl undo d > $tmp/said;"
	     "sh $tmp/state $far | diff $tmp/before -;"
	     "ctl $(sed -n 's/^to undo this: tallyctl //p' $tmp/said) | grep -c '^deleted'; ls d",
	     "8\n8\n");
	/* One change is undone, and a later change of another name stays. */
	says("echo 1 > f; (cd $far; chmod 600 f; ctl log f --limit 1 | cut -d' ' -f1 > $tmp/rev);"
	     "echo 2 > g; ctl show $(cat $tmp/rev) | tail -1; ctl undo $(cat $tmp/rev) >/dev/null;"
	     "stat -c %a f; cat g; echo 3 > f; ctl undo $(cat $tmp/rev) 2>&1 | grep -c 'changed "
	     "again'",
	     "changed f (mode 0644 -> 0600)\n644\n2\n1\n");
}

/* A user puts a copy in the place of root's file, and keeps it open. Descriptor 3 stands for the
 * user's descriptor. */
static void a_planted_file_never_becomes_roots_file(void **state)
{
	(void)state;
	static const char *const plants[] = {"cp f t; chown 1234 t; mv t f",
					     "cp f t; chmod 664 t; mv t f", "chown 1234 f",
					     "chmod 666 f"};
	static const char *const mends[] = {"undo $rev", "rollback . $before",
					    "publish $tmp/src ."};
	c = cluster_up(1, PATIENT);
	says("mkdir $tmp/src; echo good > $tmp/src/f", "");
	for (size_t i = 0; i < sizeof(plants) / sizeof(*plants); i++)
		for (size_t j = 0; j < sizeof(mends) / sizeof(*mends); j++)
			says(path("now() { ctl log . --all --limit 1 | cut -d' ' -f1; };"
				  "ctl publish $tmp/src d%zu%zu > /dev/null; cd d%zu%zu;"
				  "before=$(now); %s; rev=$(now); exec 3>> f; ctl %s > /dev/null;"
				  "(echo evil >&3) 2> /dev/null || :; exec 3>&-;"
				  "stat -c '%%a %%u' f; cat f",
				  i, j, i, j, plants[i], mends[j]),
			     "644 0\ngood\n");
}

static void a_file_does_not_come_back_into_a_more_open_directory(void **state)
{
	(void)state;
	static const char *const replacements[][2] = {
		{"mkdir -m 700 d; chown 1234 d", "1\n"},
		{"mkdir -m 755 d", "1\n"},
		{"mkdir -m 750 d; chgrp 1234 d", "1\n"},
		{"mkdir -m 700 d", "0\nsecret\n"},
	};
	c = cluster_up(1, PATIENT);
	says("mkdir -p $tmp/src/d/sub; chmod 750 $tmp/src/d; echo > $tmp/src/d/sub/secret", "");
	for (size_t i = 0; i < sizeof(replacements) / sizeof(*replacements); i++)
		says(path("ctl publish $tmp/src %zu/top > /dev/null; cd %zu/top;"
			  "ctl del %zu/top/d --recursive > /dev/null; %s; mkdir d/sub;"
			  "ctl undo d/sub/secret 2>&1 | grep -c 'top/d has been replaced' || :;"
			  "ls d/sub",
			  i, i, i, replacements[i][0]),
		     replacements[i][1]);
}

/* Each lookup compares 1 GiB, while the kernel keeps writers out of the directory. */
static void a_user_cannot_queue_expensive_lookups_without_bound(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("head -c 8M /dev/zero | tr '\\0' x > f; for i in $(seq 70); do printf %4d $i |"
	     "dd of=f bs=4 seek=2097151 conv=notrunc status=none; done;"
	     "seq -f f@-%g 100 199 | setpriv --reuid 1234 xargs -P100 -n1 stat 2>&1 |"
	     "grep -o 'resource busy' | uniq; setpriv --reuid 1234 tail -c4 f@-1",
	     "resource busy\n  69");
}

static void blame_and_log_name_the_person_who_logged_in(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("as() { sh -c \"echo $1 > /proc/self/loginuid; $2\"; };"
	     "as 1 'printf \"a\\nb\\nc\\n\" > f'; as 4711 'sed -i \"s/b/B\\nB2/\" f'; as 0 'sed -i "
	     "1d f';"
	     "as 2 \"printf 'B\\nB2\\nc\\nd\\n' | $exe put f\" > /dev/null; as 1 'chmod 666 f';"
	     "as 1 'setpriv --reuid 2 sh -c \"echo e >> f\"'; ctl blame f | cut -d' ' -f3-;"
	     "ctl log f --limit 2 | cut -d' ' -f4-",
	     "n1 4711 (as root) B\nn1 4711 (as root) B2\nn1 daemon (as root) c\nn1 bin (as root) "
	     "d\n"
	     "n1 bin e\nbin content f\ndaemon (as root) mode f\n");
}

static void a_client_of_the_socket_cannot_claim_another_name(void **state)
{
	(void)state;
	static const struct author claims[] = {{.uid = 4711, .user = "alice"},
					       {.user = "alice"},
					       {.login_uid = 4711, .login = "alice"}};
	struct client *client;
	struct error why;
	c = cluster_up(1, PATIENT);
	const struct client_config config = {.endpoints = c->nodes[0].data,
					     .timeout_ns = CLUSTER_WAIT_MS * INT64_C(1000000)};
	assert_int_equal(client_open(&config, &client, &why), 0);
	for (size_t i = 0; i < sizeof(claims) / sizeof(*claims); i++) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		struct writer from = {0};
		author_encode(&from, &claims[i]);
		client_call(client, &call,
			    &(struct rpc_request){.type = REQUEST_PUT,
						  .key = {"f", 1},
						  .from = {from.data, from.size}});
		client_call_done(&call);
		writer_free(&from);
	}
	client_close(client);
	says("ctl log --all | grep -v 'alice\\|4711 ' | grep -c root", "3\n");
}

static void history_is_read_as_with_git_and_journalctl(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir -m 777 d; echo 1 >d/f; echo t >d/today; chmod 666 d/f;"
	     "setpriv --reuid 4711 sh -c 'echo 2 >d/f; true'; echo x >other; ctl get other",
	     "x\n");
	says("for a in show 'show d' 'diff d/f'; do PATH= ctl $a | grep '^[-+].$'; done",
	     "+x\n-1\n+2\n-1\n+2\n");
	says("for a in '' --all; do ctl log $a -n 1 --user 4711 | cut -d' ' -f6; done;"
	     "ctl log -n 0; ctl log d --user nobody; cd d; ctl diff 1 today --keys-only",
	     "d/f\nd/f\nadded   d/today\n");
	says("export TZ=XYZ-9; ctl log --since $(date -Is -d -1hour) other | grep -c 'Z n1';"
	     "ctl log --since $(TZ=XYZ+9 date -Is -d +1hour)",
	     "1\n");
	says("mkfifo $tmp/p; $exe log -f -n 2 >$tmp/p & trap \"kill $!\" EXIT; exec <$tmp/p;"
	     "next() { read l; echo ${l##* }; }; next; next; mkdir new; next; mkdir dd; next",
	     "d/f\nother\nnew\ndd\n");
	says(path("mkdir d2 d/e; top=$PWD; cd d; for a in d d/ . $top; do rm $tmp/p;"
		  "mkfifo $tmp/p; $exe watch $a --rev %" PRIu64 " >$tmp/p &\n"
		  "grep -om1 'd2\\|d/e' $tmp/p; kill $! || true; done",
		  node_number(c, 0, "revision") + 1),
	     "d/e\nd/e\nd/e\nd2\n");
}

static void a_large_change_is_one_row_of_the_log(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	/* The long names make the change span several pages. */
	says("mkdir -p $tmp/t/a; (cd $tmp/t/a; seq -f %0250g 3000 | xargs touch)\n"
	     "ctl publish $tmp/t top >/dev/null; mkdir last; ctl log | cut -d' ' -f5-\n"
	     "ctl log top/a -n 1 | cut -d' ' -f5-; ctl log top --json | grep -o '\"key\"' | wc -l\n"
	     "mkfifo $tmp/p; $exe log -f >$tmp/p & head -1 $tmp/p | cut -d' ' -f5-; kill $! || "
	     "true",
	     "added last\nadded top (3002 paths)\nadded top/a (3001 paths)\n3002\nadded top (3002 "
	     "paths)\n");
}

static void a_terminal_gets_a_pager_and_local_times(void **state)
{
	(void)state;
	static const char *const shown[] = {"paged 1 ",   "+09:00",    "paged 1 +", "\nA\r\nREV",
					    "\nB\r\nREV", "\nC\r\n[{", "Z\"",       "\nD\r\nREV"};
	static const char script[] =
		"unset SUDO_UID; export NO_COLOR=1 TZ=XYZ-9 TALLYCTL_ENDPOINTS=$1;"
		"PAGER='sed \"s/^/paged $LESSSECURE /\"'; $0 show; echo A; $0 --no-pager log;"
		"echo B; PAGER=missing $0 log; echo C; $0 log --json;"
		"echo D; SUDO_UID=1 PATH=/missing $0 log";
	struct terminal t;

	c = cluster_up(1, PATIENT);
	says("printf '\\033x\\n' >f", "");
	const char *const argv[] = {"sh", "-c", script, tallyctl_binary(), c->nodes[0].data, NULL};
	assert_int_equal(terminal_start(&t, ".", c->dir, argv), 0);
	for (size_t i = 0; i < sizeof(shown) / sizeof(*shown); i++)
		if (!terminal_shows(&t, shown[i], CLUSTER_WAIT_MS))
			cluster_fail("no %s in %s", shown[i], t.text);
	assert_null(strchr(t.text, '\033'));
	assert_int_equal(terminal_end(&t, CLUSTER_WAIT_MS), 0);
}

static void history_is_read_without_a_majority(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT ",consistency=linearizable");
	says(path("mkdir -p d/e; cd d; echo line >e/f; ctl log 2>&1 >/dev/null; kill -9 %d; i=0;"
		  "for a in 'log -p e/f' show \"diff $PWD/e/f\" 'blame e/f'; do i=$((i+1));"
		  "$exe --timeout 3s $a >$tmp/out$i 2>$tmp/err$i & done; cd $tmp;"
		  "$exe --endpoints %s --timeout 1s log --consistency linearizable || echo $?;"
		  "wait; cat out? | grep -c line; cat err? | grep -c 'warning: no quorum'",
		  c->nodes[1].pid, c->nodes[0].data),
	     "3\n4\n4\n");
	node_kill(c, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_large_change_is_one_row_of_the_log, cluster_teardown),
		cmocka_unit_test_teardown(history_is_read_as_with_git_and_journalctl,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_terminal_gets_a_pager_and_local_times,
					  cluster_teardown),
		cmocka_unit_test_teardown(history_is_read_without_a_majority, cluster_teardown),
		cmocka_unit_test_teardown(real_tools_make_one_save_each, cluster_teardown),
		cmocka_unit_test_teardown(undo_restores_every_kind_of_file_and_has_a_way_back,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_planted_file_never_becomes_roots_file,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_file_does_not_come_back_into_a_more_open_directory,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_user_cannot_queue_expensive_lookups_without_bound,
					  cluster_teardown),
		cmocka_unit_test_teardown(blame_and_log_name_the_person_who_logged_in,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_client_of_the_socket_cannot_claim_another_name,
					  cluster_teardown),
	};
	return cmocka_run_group_tests_name("undo", tests, NULL, NULL);
}
