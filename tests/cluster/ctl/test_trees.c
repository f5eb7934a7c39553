/* Tests tallyctl log, diff, rollback and publish on real mounts.
 *
 * The shell functions are in trees.sh. A new cluster is at revision 1. A publish with --confirm is
 * rolled back unless it is confirmed in time; its timer is a lease, so revoking that rolls it back
 * too.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
 * - 4711 is the uid of an ordinary user. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <dirent.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* Node indexes. */

#define FILES 5000
/* A slow machine must neither fail a write nor split it into two revisions. */
#define MOUNT_OPTIONS "timeout=30s,writeback_idle=0"

static struct cluster *c;

static void assert_prints(const char *script, const char *out)
{
	assert_script_prints(c, script, out);
}

static void assert_fails(const char *script, int status, const char *words)
{
	assert_script_fails(c, script, status, words);
}

static void assert_warns(const char *script, const char *words)
{
	assert_script_fails(c, script, EXIT_SUCCESS, words);
}

static bool succeeds(void *script)
{
	struct run_result r;
	script_run(c, &r, script);
	bool done = r.status == 0;
	run_result_free(&r);
	if (!done)
		poll(NULL, 0, 100);
	return done;
}

static void assert_eventually_succeeds(const char *script)
{
	if (!wait_until(succeeds, (void *)script, CLUSTER_WAIT_MS))
		cluster_fail("never succeeded: %s", script);
}

/* The first script makes the revisions 2 to 6, as three users on three nodes, and assert_full_log
 * lists their authors. Those must survive in a snapshot, without the other nodes. */
static void log_shows_node_and_user_also_after_restore_and_compaction(void **state)
{
	(void)state;
	c = cluster_up(3, "allow_other," MOUNT_OPTIONS);
	assert_prints("write_as_several_users_on_several_nodes", "");
	assert_prints("assert_full_log ctl2", "");
	assert_prints("assert_log_filters_by_path_and_time", "");
	assert_fails("ctl1 log nothing", /*status=*/1, "no change");
	assert_fails("ctl1 log --since someday", /*status=*/2,
		     "--since: malformed value \"someday\": write 120");

	/* The restored cluster has neither n2 nor n3. */
	assert_prints("ctl1 snapshot save - >saved 2>said; grep -q daemon saved", NULL);
	for (int i = 0; i < 3; i++)
		assert_int_equal(node_terminate(c, i), 0);
	dir_remove(c->nodes[N1].data);
	assert_prints(formatted("$ctl snapshot restore saved %s", c->nodes[N1].data), NULL);
	snprintf(c->nodes[N1].cluster, sizeof(c->nodes[N1].cluster), "n1=127.0.0.1:%d",
		 c->nodes[N1].port);
	node_start(c, N1);
	assert_prints("assert_full_log ctl1", "");
	assert_prints("ctl1 compact 4 >/dev/null; ctl1 log --all 2>note | cut -c1", "6\n5\n");
}

/* The local tree a has every kind of file, and b is an edited copy. The test publishes a (revision
 * 2) and b (3), checks how diff describes that, adds a file (4), and rolls back to a (5). */
static void publish_copies_a_tree_exactly_and_rollback_restores_it(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_prints("create_tree_a_and_edited_copy_b", "");
	assert_prints("ctl1 publish a --to etc/t; assert_same_tree -t a/ $m1/etc/t",
		      "13 added, 0 changed, 0 deleted\nRevision 2 is saved.\n");
	assert_prints("touch a/same; ctl1 publish a/ --to etc/t/", "Nothing to change.\n");
	static const char changes[] = "changed etc/t/conf (content, mode 0644 -> 0600)\n"
				      "changed etc/t/dir (type)\n"
				      "deleted etc/t/dir/sub\n"
				      "deleted etc/t/dir/sub/x\n"
				      "changed etc/t/fifo (type)\n"
				      "changed etc/t/hard (content)\n"
				      "changed etc/t/large (content)\n"
				      "changed etc/t/link (content)\n"
				      "changed etc/t/medium (content)\n";
	assert_prints("ctl1 publish b --to etc/t --exclude .git --dry-run", changes);
	assert_prints(
		"ls -i $m1/etc/t/medium > inode; ctl1 publish b --to etc/t --exclude '.g*' "
		"--output "
		"json | cut -d, -f1-8; rmdir b/.git",
		"{\"changed\":true,\"path\":\"etc/t\",\"revision\":3,\"added\":0,\"modified\":7,"
		"\"deleted\":2,\"skipped\":0,\"confirm_seconds\":0\n");
	assert_eventually_succeeds(
		"test -f $m1/etc/t/dir"); /* The kernel had cached it as a directory. */
	assert_prints("assert_same_tree b/ $m1/etc/t; ls -i $m1/etc/t/medium | cmp inode", "");
	assert_prints("ctl1 diff 2 --keys-only", changes);
	assert_prints("ctl1 diff 2 3 etc/t/conf",
		      "changed etc/t/conf (content, mode 0644 -> 0600)\n--- etc/t/conf\t@2\n+++ "
		      "etc/t/conf\t@3\n@@ -1,3 +1,3 @@\n 1\n-2\n+two\n 3\n");
	assert_prints(
		"ctl1 rollback etc/t/dir/sub/x 2 --dry-run --output json | grep -o '\\[.*]'",
		"[{\"what\":\"added\",\"key\":\"etc/t/dir/sub/x\",\"differs\":[],\"old\":null,"
		"\"new\":{\"type\":\"file\",\"mode\":\"0644\",\"uid\":0,\"gid\":0,\"size\":2}}]\n");
	assert_prints("echo > $m1/etc/t/added; ctl1 rollback / 2; ctl1 diff 2",
		      "2 added, 7 changed, 1 deleted\nRevision 5 is saved.\n");
	assert_eventually_succeeds("test -p $m1/etc/t/fifo");
	/* The unchanged file was written only once. The tree survives compaction and a crash. */
	assert_prints("ctl1 log --all etc/t/same | cut -c1; ctl1 compact 5 >/dev/null", "2\n");
	assert_eventually_succeeds("grep -qx 'deleted_revision: 5' $m1/@status");
	node_kill(c, N1);
	node_start(c, N1);
	assert_prints("assert_same_tree a/ $m1/etc/t", "");
}

/* The script compares many values of both options with rsync's result. The rest are malformed
 * ones. */
static void publish_chown_and_chmod_behave_like_rsync(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("ctl1 publish a --to t --chown no-such-user", /*status=*/2,
		     "--chown: found no user");
	assert_fails("ctl1 publish a --to t --chown 0:no-such-group", /*status=*/2,
		     "--chown: found no group");
	assert_fails("ctl1 publish a --to t --chown 4294967295", /*status=*/2, "too large");
	assert_fails("ctl1 publish a --to t --chown ''", /*status=*/2,
		     "write USER, USER:GROUP or :GROUP");
	assert_fails("ctl1 publish a --to t --chmod D755,F888", /*status=*/2,
		     "--chmod: malformed mode \"F888\"");
	assert_fails("ctl1 publish a --to t --chmod 17777", /*status=*/2, "malformed mode");
	assert_fails("ctl1 publish a --to t --chmod u+r,", /*status=*/2, "malformed mode");
	assert_fails("ctl1 rollback t1 2 --chown 0", /*status=*/2, "usage");
}

/* The local tree a has 8 paths of 4711:4712. Publishing it over root's files must warn, unless
 * --chown names the part that changes. A set-ID file that gets a new owner is warned of too. */
static void publish_warns_if_an_owner_changes_without_chown(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_prints("create_tree_a_owned_by_4711", "");
	assert_prints("ctl1 publish a --to new >/dev/null; ctl1 publish a --to new --chown 0:0",
		      "0 added, 8 changed, 0 deleted\nRevision 3 is saved.\n");
	assert_prints("ctl1 publish a --to new --chown 0:0 --chmod Fo+r --dry-run | grep new/x",
		      "changed new/x (mode 0750 -> 0754)\n");
	assert_warns(
		"ctl1 publish a --to new --dry-run >out",
		"owner of new/d changes from root (0) to no name (4711), and likewise for 6 more");
	assert_warns("ctl1 publish a --to new --chown :0 --json >out",
		     "the owner of new/d changes");
	assert_prints("cut -d, -f5 out; ctl1 publish a --to new --chown :0 | grep Nothing",
		      "\"modified\":7\nNothing to change.\n");
	assert_warns("ctl1 publish a --to new >out", "the group of new changes");
	assert_warns("ctl1 publish a --to / --dry-run >out", "the group of / changes");
	assert_warns("chmod u+s a/s; ctl1 publish a --to new --chown 0 >out",
		     "new/s keeps its set-ID bit");
	assert_prints("ctl1 publish a --to new --chown 0 --chmod Fug-s | grep added",
		      "0 added, 1 changed, 0 deleted\n");
}

/* These commands write the cluster's key or data. Each script reaches a mount in another way. */
static void backup_restore_and_init_refuse_to_write_into_a_mount(void **state)
{
	(void)state;
	static const char *const scripts[] = {
		"ctl1 backup $m1/b",
		"cd $m1/d; ctl1 backup b",
		"ctl1 backup adopted/b",
		"ctl1 backup adopted/../b",
		"ctl1 backup dangling",
		"ctl1 backup /dev/stdout >$m1/empty",
		"mkdir bound; unshare -m sh -c \"mount --bind $m1/d bound; "
		"$ctl --endpoints $d1 backup bound/b\"",
		"mkdir other; ${ctl%ctl}fs other.data other 2>/dev/null; s=0\n"
		"ctl1 backup other/b || s=$?; umount other; flock other.data/lock true; exit $s",
		"ctl1 snapshot save $m1/b",
		"$ctl snapshot restore local/b $m1/d/data",
		"$ctl init fresh --no-service --address 127.0.0.1 --data $PWD/data --config $m1/d"};

	c = cluster_up(1, MOUNT_OPTIONS);
	/* A symlink that leads out of the mount is allowed. */
	assert_prints("mkdir $m1/d local; ln -s $m1/d adopted; ln -s $m1/d/b dangling\n"
		      "ln -s $PWD/local $m1/out; ctl1 backup $m1/out/b >$m1/said; test -s local/b",
		      "");
	for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++)
		assert_fails(scripts[i], /*status=*/1, "is inside a mount of tallyfs");
	/* Only the names that this test has created itself were ever written. */
	assert_prints("ctl1 log --all | awk '{print $NF}' | sort -u | xargs", "d empty out said\n");
}

/* The two puts make the revisions 2 and 3. After all refusals, the revision must still be 3, and no
 * draft may have left its lease. */
static void a_refused_publish_or_rollback_changes_nothing(void **state)
{
	(void)state;
	c = cluster_up(1, "quota=16M,max_file=1M," MOUNT_OPTIONS);
	assert_prints("mkdir a; ctl1 put f 1; ctl1 put f 2; ctl1 compact 3", NULL);
	assert_fails("ctl1 publish missing --to t", /*status=*/1, "missing: No such file");
	assert_fails("ctl1 publish a --to ''", /*status=*/2, "--to: malformed");
	assert_fails("ctl1 publish a --to .", /*status=*/1, "or / for everything");
	assert_fails("ctl1 rollback ./ 3 --dry-run", /*status=*/1, "or / for everything");
	assert_fails("ctl1 publish a --to $PWD/t", /*status=*/1, "below the mount point");
	assert_fails("ctl1 publish a --to f/t", /*status=*/1, "a parent of the path is a file");
	assert_fails("touch a/x@1; ctl1 publish a --to t", /*status=*/1, "a/x@1: a name reserved");
	assert_fails("rm a/*; truncate -s 2M a/x; ctl1 publish a --to t", /*status=*/1,
		     "t/x: larger than max_file=");
	assert_fails("cd a; truncate -s 1M x $(seq 16); ctl1 publish . --to t", /*status=*/1,
		     "quota=");
	assert_fails("ctl1 publish a --to t --confirm 0", /*status=*/2, "--confirm");
	assert_fails("ctl1 publish a --to t --exclude .git/", /*status=*/2,
		     "write --exclude '.git'");
	assert_fails("ctl1 publish a --to t --exclude './logs/*.tmp'", /*status=*/2,
		     "write a name without a slash");
	assert_fails("ctl1 publish a --to t --exclude /", /*status=*/2,
		     "write a name without a slash");
	assert_fails("ctl1 rollback f 2", /*status=*/1, "compacted");
	assert_fails("ctl1 rollback f 4", /*status=*/1, "does not exist yet");
	assert_fails("ctl1 rollback g 3", /*status=*/1, "did not exist");
	assert_fails("ctl1 diff nothing", /*status=*/2, "not a revision or a time");
	assert_prints("ctl1 lease list; grep ^revision $m1/@status",
		      "found 0 leases\nrevision: 3\n");
}

static void an_unconfirmed_publish_is_reverted_even_if_the_leader_dies(void **state)
{
	(void)state;
	c = cluster_up(3, MOUNT_OPTIONS);
	assert_prints(
		"mkdir a b; seq 9000 > a/old; echo > b/new; ctl1 publish a --to t --confirm 1h "
		">said; "
		"sed \"s|$d1|DATA|\" said",
		"2 added, 0 changed, 0 deleted\n"
		"The cluster will undo this in 3600 s, unless you run: "
		"tallyctl confirm 2 --endpoints DATA\nRevision 2 is saved.\n");
	assert_fails("ctl2 publish b --to t/below", /*status=*/1, "revision 2 is unconfirmed");
	assert_fails("ctl2 compact 2", /*status=*/1, "unconfirmed publish");
	assert_prints("grep unconfirmed $m1/@status", "unconfirmed: 2\n");
	assert_prints("ctl2 confirm 2; ctl2 lease list", "confirmed revision 2\nfound 0 leases\n");
	/* A manual rollback cancels the pending confirmation. */
	assert_prints("(ctl1 publish b --to t --confirm 1h; ctl3 rollback t 2) >/dev/null; ctl3 "
		      "lease list",
		      "found 0 leases\n");

	/* The next publish is revision 5, and its revert is 6. Scripts number the nodes from 1. */
	int leader = cluster_leader(c), other = (leader + 1) % 3 + 1;
	assert_prints(formatted("ctl%d publish b --to t --confirm 2s", leader + 1), NULL);
	node_kill(c, leader);
	assert_eventually_succeeds(formatted("grep -qx 'revision: 6' $m%d/@status", other));
	assert_prints(
		formatted("diff -r a $m%d/t; ctl%d log --all --since 6 | cut -d' ' -f4-", other,
			  other),
		"- delete t/new rolled back: publish --confirm expired, not confirmed in time\n"
		"- put t/old\n");
	assert_fails(formatted("ctl%d confirm 5", other), /*status=*/1, "awaits no confirmation");
}

/* The restore drops the rollback, so the published directory t stays for good. */
static void a_restored_cluster_keeps_an_unconfirmed_publish(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_prints("mkdir a; ctl1 publish a --to t --confirm 1h; ctl1 snapshot save saved",
		      NULL);
	assert_int_equal(node_terminate(c, N1), 0);
	dir_remove(c->nodes[N1].data);
	assert_prints(formatted("$ctl snapshot restore saved %s", c->nodes[N1].data), NULL);
	node_start(c, N1);
	/* Before the restore, compact would be refused, and the revoke would remove t. */
	assert_prints(
		"ctl1 compact 2; ctl1 lease revoke $(ctl1 lease list | tail -1); test -d $m1/t",
		NULL);
}

static void lease_revoke_reports_a_publish_that_cannot_be_reverted(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_prints("mkdir a; ctl1 put d/t/f 1; ctl1 publish a --to d/t --confirm 1h", NULL);
	/* The parent becomes a file, so d/t/f can't be restored. */
	assert_prints("rm -r $m1/d; ctl1 put d 1", NULL);
	assert_fails("ctl1 lease revoke $(ctl1 lease list | tail -1)", /*status=*/1,
		     "revision 3 cannot be undone");
}

/* The stores of a cluster that has had no write are still in the format of a new store. */
static void the_first_write_needs_only_a_majority_after_a_restart(void **state)
{
	(void)state;
	c = cluster_up(3, MOUNT_OPTIONS);
	assert_prints("ctl1 log --all; ctl2 log --all; ctl3 log --all; mkdir a", "");
	for (int i = 0; i < 3; i++)
		assert_int_equal(node_terminate(c, i), 0);
	node_spawn(c, N1);
	node_start(c, N2);
	node_await_mount(c, N1);
	assert_prints("ctl1 publish a --to t --no-wait >/dev/null; ctl2 log --all | cut -d' ' -f3-",
		      "n1 root put t\n");
}

/* Each event is noted as + (created), - (deleted) or ~ (written), and the file's name. */
static void publish_raises_inotify_events_for_changed_files(void **state)
{
	(void)state;
	char event[sizeof(struct inotify_event) + 16] __attribute__((aligned(8)));
	const struct inotify_event *e = (const void *)event;
	char seen[64] = "";
	c = cluster_up(1, "inotify," MOUNT_OPTIONS);
	assert_prints("mkdir $m1/t; cd $m1/t; echo 1 >f; echo >g; ln -s f l", "");
	assert_prints("mkdir a; echo 2 >a/f; ln -s x a/l", "");
	struct pollfd watch = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};
	assert_true(inotify_add_watch(watch.fd, path("%s/t", c->nodes[N1].mount),
				      IN_CLOSE_WRITE | IN_CREATE | IN_DELETE) >= 0);
	assert_prints("ctl1 publish a --to t", NULL);
	for (int i = 0; i < 4 && poll(&watch, 1, CLUSTER_WAIT_MS) == 1 &&
			read(watch.fd, event, sizeof(event)) > 0;
	     i++)
		snprintf(seen + 3 * i, 4, "%c%c ",
			 e->mask & IN_CREATE   ? '+'
			 : e->mask & IN_DELETE ? '-'
					       : '~',
			 e->name[0]);
	close(watch.fd);
	/* g is deleted, f is written, and the symlink l is deleted and created again. */
	assert_string_equal(seen, "-g ~f -l +l ");
}

/* --- readers never see a mix of two trees --- */

/* A thread that reads files in a scattered order and lists the directory, while the tree changes
 * from `old` to `fresh`. */
struct tree_reader {
	pthread_t thread;
	const char *mount;
	const char *old;
	const char *fresh;
	atomic_int reads;
	atomic_bool changed; /* Every node has the new tree. */
	char wrong[128];
};

/* Each tree has two names that the other lacks, one at each end of the listing, such as "-a" and
 * "~a". Both must come from the same tree. */
static bool listing_is_whole(const char *dir)
{
	char ends[2] = {0};
	int count = 0;
	DIR *d = opendir(dir);
	for (const struct dirent *e; d && (e = readdir(d)); count++)
		if (e->d_name[0] == '-' || e->d_name[0] == '~')
			ends[e->d_name[0] == '~'] = e->d_name[1];
	if (d)
		closedir(d);
	return count == FILES + 4 && ends[0] == ends[1];
}

/* Reads until it has made 100 reads after the change. Once it has seen the new tree, it must never
 * see the old one. The first mistake goes into `wrong`. */
static void *look(void *ctx)
{
	struct tree_reader *l = ctx;
	bool fresh = false;
	for (int after = 0; after < 100 && !l->wrong[0]; l->reads++) {
		char content[8] = "";
		int file = l->reads % 100 * 1999 % FILES;
		after += l->changed;
		ssize_t size = file_read(path("%s/t/%d", l->mount, file), content, sizeof(content));
		fresh = fresh || after > 0 || strcmp(content, l->fresh) == 0;
		if (size < 0)
			snprintf(l->wrong, sizeof(l->wrong), "file %d: %s", file,
				 strerrorname_np((int)-size));
		else if (strcmp(content, fresh ? l->fresh : l->old) != 0)
			snprintf(l->wrong, sizeof(l->wrong), "file %d holds \"%s\"", file, content);
		if (file == 0 && !listing_is_whole(path("%s/t", l->mount)))
			snprintf(l->wrong, sizeof(l->wrong), "a listing is mixed");
	}
	return NULL;
}

static bool has_read_all(void *ctx)
{
	return ((struct tree_reader *)ctx)->reads >= 100;
}

/* Runs `script` while a thread reads on each node. The get on n3, whose mount is serial, brings
 * that node up to date. */
static void assert_readers_switch_atomically(const char *script, const char *old, const char *fresh)
{
	static struct tree_reader tree_readers[3];
	bool done = true;
	for (int i = 0; i < 3; i++) {
		tree_readers[i] = (struct tree_reader){
			.mount = c->nodes[i].mount, .old = old, .fresh = fresh};
		assert_int_equal(
			pthread_create(&tree_readers[i].thread, NULL, look, &tree_readers[i]), 0);
	}
	for (int i = 0; i < 3; i++)
		done &= wait_until(has_read_all, &tree_readers[i], CLUSTER_WAIT_MS);
	done &= succeeds((void *)formatted("%s; ctl3 get t/0", script));
	for (int i = 0; i < 3; i++)
		tree_readers[i].changed = true;
	for (int i = 0; i < 3; i++)
		pthread_join(tree_readers[i].thread, NULL);
	for (int i = 0; i < 3; i++)
		assert_string_equal(tree_readers[i].wrong, "");
	assert_true(done);
}

/* The trees a and b have the same 5,000 names, whose content is the tree's letter. */
static void publish_and_rollback_are_atomic_for_readers_on_all_nodes(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	c = cluster_new(3, MOUNT_OPTIONS);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "consistency=serial");
	cluster_start(c);
	assert_prints("mkdir a b; touch a/-a a/~a b/-b b/~b", "");
	for (int i = 0; i < 2 * FILES; i++)
		assert_int_equal(file_write(path("%s/%s/%d", c->dir, i % 2 ? "a" : "b", i / 2),
					    i % 2 ? "a" : "b"),
				 0);
	assert_prints("ctl3 publish a --to t",
		      "5003 added, 0 changed, 0 deleted\nRevision 2 is saved.\n");
	assert_readers_switch_atomically("ctl1 publish b --to t", "a", "b");
	assert_readers_switch_atomically("ctl2 rollback t 2", "b", "a");
	/* Each change is one revision: 5000 files, two names added and two deleted. */
	assert_prints(
		"ctl1 log --all | cut -c1 | uniq -c; ctl1 diff 3 --keys-only | wc -l; ctl1 diff 2",
		"   5004 4\n   5004 3\n   5003 2\n5004\n");
}

/* A user who can write a directory of the source exchanges a name with one of root's. */
static void publish_takes_owner_and_mode_from_the_file_that_it_reads(void **state)
{
	(void)state;
	skip_unless_preload_works();
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
}

static void json_results_have_the_documented_fields_and_types(void **state)
{
	(void)state;
	c = cluster_up(3, MOUNT_OPTIONS);
	const char *script = realpath("tests/cluster/ctl/json_results.py", (char[PATH_MAX]){0});
	assert_prints(formatted("python3 %s $ctl $d1", script), "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(log_shows_node_and_user_also_after_restore_and_compaction),
		STORY(publish_copies_a_tree_exactly_and_rollback_restores_it),
		STORY(publish_chown_and_chmod_behave_like_rsync),
		STORY(publish_warns_if_an_owner_changes_without_chown),
		STORY(backup_restore_and_init_refuse_to_write_into_a_mount),
		STORY(a_refused_publish_or_rollback_changes_nothing),
		STORY(an_unconfirmed_publish_is_reverted_even_if_the_leader_dies),
		STORY(a_restored_cluster_keeps_an_unconfirmed_publish),
		STORY(lease_revoke_reports_a_publish_that_cannot_be_reverted),
		STORY(the_first_write_needs_only_a_majority_after_a_restart),
		STORY(publish_raises_inotify_events_for_changed_files),
		STORY(publish_and_rollback_are_atomic_for_readers_on_all_nodes),
		STORY(publish_takes_owner_and_mode_from_the_file_that_it_reads),
		STORY(json_results_have_the_documented_fields_and_types),
	};
	script_use("tests/cluster/ctl/trees.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
