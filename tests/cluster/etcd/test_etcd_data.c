/* Tests what etcd's clients read, write and watch, and how that meets the mounts. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* tests/scripts/deps.sh unpacks Debian's etcd here. */
#define ETCD_PROGRAM "build-etcd/usr/bin/etcd"

/* The scripts below can use these functions. `await` repeats a command until it succeeds. `e` runs
 * etcdctl on the first node, and `post` sends JSON to the last node. */
static const char prelude[] =
	"set -e; trap 'kill $pids 2>/dev/null || :' EXIT; export ETCDCTL_API=3 no_proxy='*'\n"
	"await() { n=0; until eval \"$1\"; do [ $((n += 1)) -lt 400 ]; sleep 0.05; done; }\n"
	"e() { etcdctl --command-timeout 20s --dial-timeout 20s --endpoints $FIRST \"$@\"; }\n"
	"post() { curl -sN -d \"$2\" http://$LAST/v3/$1; }\n"
	"start() { out=$1; shift; \"$@\" >$out 2>&1 & pids=\"$pids $!\"; }\n";

static int ports[CLUSTER_NODES_MAX];

/* Runs a script in the cluster's directory, and checks its output. $M is the last node's mount. */
static void expect(const struct cluster *c, const char *script, const char *expected)
{
	struct run_result r;
	const struct cluster_node *last = &c->nodes[c->count - 1];
	char *ctl = realpath(tallyctl_binary(), NULL);
	const char *all = path("%sFIRST=127.0.0.1:%d LAST=127.0.0.1:%d M=%s; cd %s\n"
			       "CTL='%s --timeout 30s --endpoints %s'\n"
			       "ctl() { $CTL \"$@\"; }\n%s",
			       prelude, ports[0], ports[c->count - 1], last->mount, c->dir, ctl,
			       last->data, script);
	free(ctl);
	run_command(&r, (const char *[]){"sh", "-c", all, NULL}, NULL, 0, 4 * CLUSTER_WAIT_MS);
	if (r.status != 0 || strcmp(r.out, expected) != 0)
		cluster_fail("%s\nstatus %d, output:\n%s%s\nexpected:\n%s", script, r.status, r.out,
			     r.err, expected);
	run_done(&r);
}

/* Waits until each member accepts a write. */
static void await_writes(const struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		expect(c, path("FIRST=127.0.0.1:%d; await 'e del absent >/dev/null'", ports[i]),
		       "");
}

static struct cluster *etcd_up(int count, const char *options)
{
	cluster_require();
	struct cluster *c = cluster_new(count, options);
	for (int i = 0; i < count; i++) {
		ports[i] = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
			 "etcd=127.0.0.1:%d,etcd_tls=off", ports[i]);
	}
	cluster_start(c);
	await_writes(c);
	return c;
}

static void keys_and_files_show_each_other_s_changes(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(3, "etcd_root=r,inotify");
	expect(c,
	       "e put /a/b 1; cat $M/r/%/a/b; ctl log r/%/a/b | grep -c "
	       "'n1[[:space:]]*etcd[[:space:]]'",
	       "OK\n11\n");
	expect(c,
	       "start events etcdctl --endpoints $FIRST watch --rev 3 --prefix ''\n"
	       "printf x >$M/outside; printf 2 >$M/r/f; mv $M/r/f $M/r/g; ln -s g $M/r/l; rm "
	       "$M/r/g\n"
	       "await '[ $(grep -c DELETE events) = 2 ]'; echo $(cat events)",
	       "PUT f 2 DELETE f PUT g 2 DELETE g\n");
	expect(c,
	       "ls $M/r/%/a; start lines cat $M/r/@watch\n"
	       "start notes inotifywait -m -e close_write,delete $M/r/%/a\n"
	       "await 'grep -q established notes'\n"
	       "await 'e put /a/b 2 >/dev/null && grep -q \"put.*%/a/b\" lines'\n"
	       "await 'grep -q \"CLOSE_WRITE.* b\" notes'; e del /a/b; ls $M/r",
	       "b\n1\nl\n");
	/* A value of this size takes several log entries. */
	expect(c,
	       "head -c 1400000 /dev/urandom >big; e put big <big; cmp big $M/r/big\n"
	       "e get big --print-value-only | head -c 1400000 | cmp big",
	       "OK\n");
}

static void leases_expire_and_those_of_others_are_out_of_reach(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "exec 9>$M/locked; flock 9; id=$(ctl lease list | grep -o '[0-9a-f]\\{16\\}')\n"
	       "id=$(python3 -c \"print((0x$id + 2**63) % 2**64 - 2**63)\"); e lease list\n"
	       "post lease/revoke \"{\\\"ID\\\":$id}\" | grep -c 'lease not found'\n"
	       "post kv/put \"{\\\"key\\\":\\\"YQ==\\\",\\\"lease\\\":$id}\" | grep -c 'lease not "
	       "found'\n"
	       "post lease/timetolive \"{\\\"ID\\\":$id}\" | grep -o '\"TTL\":[^,}]*'",
	       "found 0 leases\n1\n1\n\"TTL\":\"-1\"\n");
	expect(c,
	       "await 'e put --lease $(e lease grant 2 | cut -d\" \" -f2) d/k v'\n"
	       "await '[ ! -e $M/d ]'",
	       "OK\n");
}

static void undo_and_rollback_leave_keys_with_leases_alone_and_say_so(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "exec 3>&1 >/dev/null; id=$(e lease grant 600 | cut -d' ' -f2)\n"
	       "e put app/setting good; e put --lease $id app/lock/a 1\n"
	       "e put app/setting bad; e del app/lock/a\n"
	       "e put --lease $id app/beat 1; e put --lease $id app/beat 2\n"
	       "say() { ctl \"$@\" 2>&1 | sed \"s|$M/||\" | grep 'lease\\|changed' >&3; }\n"
	       "say undo app/beat; say undo 5; say undo app; echo $(ls $M/app) >&3\n"
	       "say rollback app 4; echo $(ls $M/app) $(cat $M/app/*) >&3\n"
	       "mv $M/app $M/moved; e lease revoke $id; ls $M/moved >&3",
	       "tallyctl: left app/beat alone because of a lease\n"
	       "tallyctl: nothing was undone: files that belong to a lease stay as they are\n"
	       "tallyctl: left app/lock/a alone because of a lease\n"
	       "tallyctl: nothing was undone: files that belong to a lease stay as they are\n"
	       "tallyctl: left app/beat alone because of a lease\n"
	       "tallyctl: left app/lock/a alone because of a lease\n"
	       "changed app/setting (content)\nbeat setting\n"
	       "tallyctl: left app/beat alone because of a lease\n"
	       "tallyctl: left app/lock/a alone because of a lease\n"
	       "0 added, 1 changed, 0 deleted\n2 left alone because of a lease\n"
	       "beat setting 2bad\nsetting\n");
}

static void a_dry_run_omits_the_keys_that_the_real_run_leaves_alone(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "exec 3>&1 >/dev/null; id=$(e lease grant 600 | cut -d' ' -f2)\n"
	       "e put app/setting good; e put --lease $id app/dead/a 1; cp -r $M/app copy\n"
	       "e put app/setting bad; e del app/dead/a; e put --lease $id app/living/b 1\n"
	       "say() { ctl \"$@\" >out 2>err; cat err out | grep -v '^path\\|^rev' >&3; }\n"
	       "say rollback app 3 --dry-run; say publish copy app --dry-run; say publish copy app",
	       "tallyctl: would leave app/living/b alone because of a lease\n"
	       "tallyctl: would leave app/dead/a alone because of a lease\n"
	       "changed app/setting (content)\n"
	       "tallyctl: would leave app/living/b alone because of a lease\n"
	       "tallyctl: would leave app/dead/a alone because of a lease\n"
	       "added   app/dead\nchanged app/setting (content)\n"
	       "tallyctl: left app/living/b alone because of a lease\n"
	       "tallyctl: left app/dead/a alone because of a lease\n"
	       "1 added, 1 changed, 0 deleted\n2 left alone because of a lease\n");
}

static void a_rollback_that_would_double_a_living_key_says_so(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "exec 3>&1 >/dev/null; id=$(e lease grant 600 | cut -d' ' -f2)\n"
	       "e put app/k plain; e del app/k; e put app/k/below 1; e put --lease $id app/k 1\n"
	       "ctl rollback app 2 2>&1 | grep -o 'would get two paths' >&3 || :",
	       "would get two paths\n");
}

static void each_call_is_a_save_of_its_own(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "for key in d/a d/b.tmp d/c; do e put $key 1; done >/dev/null\n"
	       "e put d/c 2 >/dev/null; ctl log d | awk '{ print $1, $4, $5, $6 }'\n"
	       "ctl undo d >/dev/null; echo $(ls $M/d) $(cat $M/d/c)",
	       "5 etcd content d/c\n4 etcd added d/c\n3 etcd added d/b.tmp\n2 etcd added d\n"
	       "2 etcd added d/a\na b.tmp c 1\n");
}

static void a_watch_starts_at_the_oldest_revision_and_tells_its_progress(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c, "e put a 1; e put a 2; ctl compact 3 >/dev/null", "OK\nOK\n");
	expect(c,
	       "create='{\"create_request\":{\"key\":\"YQ==\",\"start_revision\":%d}}'\n"
	       "start out curl -sN http://$LAST/v3/watch \\\n"
	       "  -d \"$(printf \"$create\" 3 2){\\\"progress_request\\\":{}}\"\n"
	       "await 'grep -q \\\"-1\\\" out'\n"
	       "grep -c created out; grep -o '\"\\(mod\\|compact\\)_revision\":\"3\"' out | sort\n"
	       "tail -1 out | grep -o '\"\\(revision\\|watch_id\\)\":[^,}]*'",
	       "2\n\"compact_revision\":\"3\"\n\"mod_revision\":\"3\"\n\"revision\":\"3\"\n\"watch_"
	       "id\":\"-1\"\n");
}

static void a_watch_gets_nothing_from_before_its_start(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "create='{\"create_request\":{\"key\":\"YQ==\",\"start_revision\":%d}}'\n"
	       "e put a 1; start out curl -sN http://$LAST/v3/watch \\\n"
	       "  -d \"$(printf \"$create\" 4){\\\"progress_request\\\":{}}$(printf \"$create\" "
	       "-1)\"\n"
	       "await 'grep -q canceled out'; e put a 2; e put a 3; await 'grep -q events out'\n"
	       "grep -o 'etcdserver[^\"]*\\|\"mod_revision[^,]*' out; wc -l <out",
	       "OK\nOK\nOK\netcdserver: mvcc: required revision has been compacted\n"
	       "\"mod_revision\":\"4\"\n3\n");
}

/* Stops the node under a running `etcdctl watch`, and starts it again after `script`. */
static void expect_watch_to_be_canceled(struct cluster *c, const char *script)
{
	expect(c,
	       "rm -f out; { timeout 100 etcdctl --endpoints $FIRST watch seen || echo $?; } >out "
	       "2>&1 &\n"
	       "await 'e put seen 1 >/dev/null; grep -q PUT out'",
	       "");
	assert_int_equal(node_end(c, 0), 0);
	expect(c, path("DATA=%s; { %s; } >/dev/null 2>&1", c->nodes[0].data, script), "");
	node_start(c, 0);
	expect(c, "await 'grep -qx 5 out'; grep -c 'required revision has been compacted' out",
	       "1\n");
}

static void a_restore_and_a_recovery_tell_watchers_to_read_again(void **state)
{
	(void)state;
	const char *restore = "rm -r $DATA; ${CTL%% *} snapshot restore saved $DATA";
	struct cluster *c = etcd_up(1, "retain=1000");
	expect(c, "e put a 1; e put a 2; ctl snapshot save saved >/dev/null", "OK\nOK\n");
	expect_watch_to_be_canceled(c, restore);
	/* This watcher has seen revisions of the first restored cluster. */
	expect_watch_to_be_canceled(c, restore);
	expect_watch_to_be_canceled(c, "${CTL%% *} recover $DATA");
	expect(c,
	       "e get --rev 2 a 2>&1 | grep -c '^Error.*compacted'; cat $M/a@2 $M/a@-1\n"
	       "ctl log / | grep -c '[[:space:]]a$'; ctl undo a >/dev/null 2>&1; cat $M/a",
	       "1\n112\n1");
}

/* The puts are concurrent, so that several of them are applied at once. */
static void a_watcher_that_is_up_to_date_gets_a_response_for_each_revision(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "create='{\"create_request\":{\"key\":\"YQ==\",\"start_revision\":2}}'\n"
	       "start now curl -sN -d $create http://$LAST/v3/watch; await 'grep -q created now'\n"
	       "curl -s -Z --parallel-immediate -d '{\"key\":\"YQ==\"}' \\\n"
	       "  \"http://$LAST/v3/kv/put?[1-200]\" >puts 2>&1\n"
	       "start past curl -sN -d $create http://$LAST/v3/watch\n"
	       "for f in now past; do await \"grep -q 'mod_revision.:.201' $f\"; done\n"
	       "grep -c '\"revision\":\\(\"[0-9]*\"\\).*\"mod_revision\":\\1' now; grep -c events "
	       "past",
	       "200\n1\n");
}

static void compact_holds_on_all_nodes_and_leaves_the_history_of_the_files(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(3, "etcd_root=r");
	expect(c,
	       "e put a 1; e put a 2; e compact 3; FIRST=$LAST\n"
	       "e get --rev 2 a 2>&1 | grep -c '^Error: .*has been compacted'; e get --rev 3 a\n"
	       "start out curl -sN http://$LAST/v3/watch \\\n"
	       "  -d '{\"create_request\":{\"key\":\"YQ==\",\"start_revision\":2}}'\n"
	       "await 'grep -q canceled out'; grep -o 'events\\|\"compact_revision[^,}]*' out\n"
	       "cat $M/r/a@2; ctl undo r/a >/dev/null; cat $M/r/a",
	       "OK\nOK\ncompacted revision 3\n1\na\n2\n\"compact_revision\":\"3\"\n11");
}

static void a_put_starts_on_change_and_an_idle_watcher_hears_of_progress(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	expect(c,
	       "mkdir $M/d; start said $CTL on-change d/ -- sh -c \"cat $M/d/k >>$PWD/seen\"\n"
	       "await 'grep -q watching said'; e put d/k new; await 'grep -qs new seen'",
	       "OK\n");
	/* Only the watcher 2 asks for progress. The put is no event for either watcher. */
	expect(c,
	       "create='{\"create_request\":{\"key\":\"YQ==\",\"watch_id\":%d,%s}}'\n"
	       "notify='\"progress_notify\"'; start out curl -sN http://$LAST/v3/watch \\\n"
	       "  -d \"$(printf \"$create\" 1 $notify:false 2 $notify:true)\"\n"
	       "await '[ $(grep -c created out) = 2 ]'; e put other 1\n"
	       "await 'grep -q \"revision.:.4\" out'\n"
	       "grep -v created out | grep -o 'events\\|\"watch_id\":[^,}]*' | sort -u",
	       "OK\n\"watch_id\":\"2\"\n");
}

/* The paused writer cannot say whether it has closed the file, so its save must come first. */
static void a_put_does_not_overtake_a_held_save(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(3, "timeout=50s,publish_idle=0");
	expect(c,
	       path("e put k old; daemon=%d\n"
		    "hold='exec 8>$0; printf held >&8; mkdir ready; exec sleep 600'\n"
		    "start out sh -c \"$hold\" $M/k\n"
		    "await '[ -d ready ]'; kill -STOP $daemon\n"
		    "e put --prev-kv k new || :; kill -CONT $daemon; kill $pids; wait\n"
		    "cat $M/k",
		    (int)c->nodes[2].pid),
	       "OK\nOK\nk\nheld\nnew");
}

static void calls_that_require_a_leader_end_on_a_node_without_one(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, NULL);
	expect(c,
	       path("e put a 1; create='{\"create_request\":{\"key\":\"YQ==\"}}'\n"
		    "json() { out=$1; shift; start $out curl -sN -d $create \"$@\" \\\n"
		    "  http://$FIRST/v3/watch; }; header='Grpc-Metadata-Hasleader: true'\n"
		    "start grpc etcdctl --dial-timeout 20s --endpoints $FIRST watch --rev 1 a\n"
		    "json needs -H \"$header\"; json patient\n"
		    "await 'grep -q PUT grpc && grep -q created needs && grep -q created patient'\n"
		    "peer=%d; kill -STOP $peer\n"
		    "await 'grep -q \"no leader\" grpc && grep -q \"no leader\" needs'\n"
		    "curl -s -H \"$header\" -d '{}' http://$FIRST/v3/maintenance/status |\n"
		    "  grep -c 'etcdserver: no leader'\n"
		    "kill -CONT $peer; await 'e put a 2 >/dev/null'; await 'grep -q Mg== patient'",
		    (int)c->nodes[1].pid),
	       "OK\n1\n");
}

static void probes_that_ask_for_no_majority_succeed_without_one(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "timeout=2s");
	node_stop(c, 1);
	expect(c,
	       "for p in health readyz livez 'health?exclude=NOSPACE&serializable=true' \\\n"
	       "  'readyz?exclude=linearizable_read' readyz/serializable_read \\\n"
	       "  readyz/data_corruption\n"
	       "do curl -so /dev/null -w '%{http_code} ' \"http://$FIRST/$p\"; done",
	       "503 503 200 200 200 200 200 ");
	node_continue(c, 1);
}

static void reads_use_the_read_lease(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "consistency=leased,timeout=50s");
	/* Reading @metrics counts as leased reads too, but as far fewer than 100. */
	expect(c,
	       "count() { sed -n 's/^tallyfs_leased_reads_total //p' $M/@metrics; }\n"
	       "get() { curl -s -d '{\"key\":\"YQ==\"}' \"http://$LAST/v3/kv/range?[1-$1]\"; }\n"
	       "await 'before=$(count); get 200 >/dev/null; [ $(($(count) - before)) -gt 100 ]'\n"
	       "for value in 1 2 3; do e put a $value >/dev/null\n"
	       "  get 1 | grep -o '\"value\":[^,}]*'; done",
	       "\"value\":\"MQ==\"\n\"value\":\"Mg==\"\n\"value\":\"Mw==\"\n");
}

static void reads_are_serial_only_on_request(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "consistency=leased,degraded=serial,timeout=2s");
	/* On a busy machine, a put can take longer than this short timeout. */
	expect(c, "FIRST=$LAST; await 'e put a 3 >/dev/null'", "");
	node_stop(c, 0);
	expect(c,
	       "await 'grep -q \"read_lease: none\" $M/@status'\n"
	       "post kv/range '{\"key\":\"YQ==\"}' | grep -c 'timed out'\n"
	       "post kv/range '{\"key\":\"YQ==\",\"serializable\":true}' | grep -c Mw==; cat $M/a",
	       "1\n1\n3");
	node_continue(c, 0);
}

/* ETCD_REQUESTS=100000 makes a long run. TEST_ONLY='random_*' omits the other tests. */
static void compare_with_etcd(const char *script)
{
	struct run_result r;
	const char *requests = getenv("ETCD_REQUESTS");
	if (access(ETCD_PROGRAM, X_OK) != 0) {
		printf("# skip: %s is missing: make deps\n", ETCD_PROGRAM);
		skip();
	}
	struct cluster *c = etcd_up(3, "timeout=50s");
	run_command(&r,
		    (const char *[]){"python3", "-B", script, ETCD_PROGRAM, c->dir,
				     requests ? requests : "1500", path("%d", ports[0]),
				     path("%d", ports[1]), path("%d", ports[2]), NULL},
		    NULL, 0, requests ? 7200 * 1000 : 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

static void random_requests_get_the_answers_and_events_of_etcd(void **state)
{
	(void)state;
	compare_with_etcd("tests/system/etcd_differential.py");
}

static void random_locks_and_elections_end_as_those_of_etcd(void **state)
{
	(void)state;
	compare_with_etcd("tests/system/etcd_services.py");
}

static void history_commands_at_random_respect_leases_and_locks(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = etcd_up(3, "timeout=50s");
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/etcd_leases.py",
				     tallyctl_binary(), c->dir, "600", c->nodes[0].mount,
				     path("%d", ports[1]), path("%d", ports[2]), NULL},
		    NULL, 0, 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(keys_and_files_show_each_other_s_changes),
		TEST(leases_expire_and_those_of_others_are_out_of_reach),
		TEST(undo_and_rollback_leave_keys_with_leases_alone_and_say_so),
		TEST(a_dry_run_omits_the_keys_that_the_real_run_leaves_alone),
		TEST(a_rollback_that_would_double_a_living_key_says_so),
		TEST(each_call_is_a_save_of_its_own),
		TEST(a_watch_starts_at_the_oldest_revision_and_tells_its_progress),
		TEST(a_watch_gets_nothing_from_before_its_start),
		TEST(a_restore_and_a_recovery_tell_watchers_to_read_again),
		TEST(a_watcher_that_is_up_to_date_gets_a_response_for_each_revision),
		TEST(compact_holds_on_all_nodes_and_leaves_the_history_of_the_files),
		TEST(a_put_starts_on_change_and_an_idle_watcher_hears_of_progress),
		TEST(a_put_does_not_overtake_a_held_save),
		TEST(calls_that_require_a_leader_end_on_a_node_without_one),
		TEST(probes_that_ask_for_no_majority_succeed_without_one),
		TEST(reads_use_the_read_lease),
		TEST(reads_are_serial_only_on_request),
		TEST(random_requests_get_the_answers_and_events_of_etcd),
		TEST(random_locks_and_elections_end_as_those_of_etcd),
		TEST(history_commands_at_random_respect_leases_and_locks),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
