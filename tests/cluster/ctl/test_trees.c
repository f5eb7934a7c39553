/* Tests tallyctl log, diff, rollback and publish on real mounts. */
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

#define FILES 5000
/* A slow machine must neither fail a write nor split it into two revisions. */
#define PATIENT "timeout=30s,publish_idle=0"

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, script, out);
}

static void refuses(const char *script, int status, const char *words)
{
	script_refuses(c, script, status, words);
}

static bool succeeds(void *script)
{
	struct run_result r;
	script_run(c, &r, script);
	bool done = r.status == 0;
	run_done(&r);
	if (!done)
		poll(NULL, 0, 100);
	return done;
}

static void eventually(const char *script)
{
	if (!wait_until(succeeds, (void *)script, CLUSTER_WAIT_MS))
		cluster_fail("never succeeded: %s", script);
}

static void the_log_names_node_and_user_for_as_long_as_the_history_lasts(void **state)
{
	(void)state;
	static const char all[] = "6 n1 root delete d/b\\ c\n5 n3 4711 rename d/a d/b\\ c\n4 n2 "
				  "root put dx\n3 n3 daemon put d/a\n2 n1 root put d\n";
	c = cluster_up(3, "allow_other," PATIENT);
	says("umask 0; mkdir $m1/d; cd $m3/d; setpriv --reuid 1 sh -c 'echo x > a'; ctl2 put dx 1;"
	     "setpriv --reuid 4711 mv a 'b c'; ctl1 del 'd/b c'",
	     NULL);
	says("ctl2 log --all | cut -d' ' -f1,3-", all);
	says("ctl2 log --all d/ --limit 3 --since 1h | cut -c1", "6\n5\n3\n");
	says("ctl2 log --all 'd/b c' | cut -c1; ctl2 log --all --since 6 | cut -c1; ctl2 log --all "
	     "--since "
	     "2100-01-01 --output json",
	     "6\n5\n6\n[]\n");
	says("ctl2 log --all dx --output json | sed 's/\"20[^\"]*Z\"/T/'",
	     "[{\"revision\":4,\"time\":T,\"node\":\"n2\",\"user\":\"root\",\"uid\":0,\"what\":"
	     "\"put\",\"key\":\"dx\"}]\n");
	says("t=$(ctl2 log --all dx --output json | cut -d'\"' -f6); ctl2 log --all --since $t | "
	     "cut -c1; ctl2 "
	     "diff 3 $t --keys-only",
	     "6\n5\n4\nadded   dx\n");
	refuses("ctl1 log nothing", 1, "no change");
	refuses("ctl1 log --since someday", 2, "--since: malformed value \"someday\": write 120");

	/* The restored cluster has neither n2 nor n3. */
	says("ctl1 snapshot save saved; grep -q daemon saved", NULL);
	for (int i = 0; i < 3; i++)
		assert_int_equal(node_end(c, i), 0);
	dir_remove(c->nodes[0].data);
	says(path("$ctl snapshot restore saved %s", c->nodes[0].data), NULL);
	snprintf(c->nodes[0].cluster, sizeof(c->nodes[0].cluster), "n1=127.0.0.1:%d",
		 c->nodes[0].port);
	node_start(c, 0);
	says("ctl1 log --all | cut -d' ' -f1,3-", all);
	says("ctl1 compact 4 >/dev/null; ctl1 log --all | cut -c1", "6\n5\n");
}

/* rsync compares content, modes, owners, and links of both kinds. */
#define DIFFERENCES "rsync -nic -rlpgoDH --delete "

static void a_published_tree_is_like_its_source_and_can_be_rolled_back(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir -p a/dir/sub a/empty; cd a; seq 3 > conf; echo same > same; seq 3000 > medium; "
	     "seq 200000 > large; echo x > dir/sub/x;"
	     "ln medium hard; ln -s conf link; mkfifo fifo; truncate -s 100000 holes; chown 7:8 "
	     "conf; chmod 4750 large; cd ..; cp -a a b; "
	     "cd b;"
	     "sed -i s/2/two/ conf; chmod 600 conf; seq 2 9000 > medium; echo >> large; rm -r dir "
	     "fifo; echo > dir; mkdir fifo .git; ln "
	     "-sf same link",
	     "");
	says("ctl1 publish a etc/t; " DIFFERENCES "-t a/ $m1/etc/t",
	     "revision 2\n13 added, 0 changed, 0 deleted\npath etc/t\n");
	says("touch a/same; ctl1 publish a/ etc/t/", "revision 2\nnothing to change\npath etc/t\n");
	static const char changes[] =
		"changed etc/t/conf (content, mode 0644 -> 0600)\nchanged etc/t/dir "
		"(type)\ndeleted etc/t/dir/sub\n"
		"deleted etc/t/dir/sub/x\nchanged etc/t/fifo (type)\nchanged etc/t/hard (content)\n"
		"changed etc/t/large (content)\nchanged etc/t/link (content)\nchanged etc/t/medium "
		"(content)\n";
	says("ctl1 publish b etc/t --exclude .git --dry-run", changes);
	says("ls -i $m1/etc/t/medium > inode; ctl1 publish b etc/t --exclude '.g*' --output json; "
	     "rmdir b/.git",
	     "{\"revision\":3,\"added\":0,\"changed\":7,\"deleted\":2,\"confirm_seconds\":0,"
	     "\"path\":\"etc/t\"}\n");
	eventually("test -f $m1/etc/t/dir"); /* The kernel had cached it as a directory. */
	says(DIFFERENCES "b/ $m1/etc/t; ls -i $m1/etc/t/medium | cmp inode", "");
	says("ctl1 diff 2 --keys-only", changes);
	says("ctl1 diff 2 3 etc/t/conf",
	     "changed etc/t/conf (content, mode 0644 -> 0600)\n--- etc/t/conf@2\n+++ "
	     "etc/t/conf@3\n@@ -1,3 +1,3 @@\n 1\n-2\n+two\n 3\n");
	says("ctl1 rollback etc/t/dir/sub/x 2 --dry-run --output json",
	     "[{\"what\":\"added\",\"key\":\"etc/t/dir/sub/x\",\"differs\":[],\"old\":null,"
	     "\"new\":{\"type\":\"file\",\"mode\":\"0644\",\"uid\":0,\"gid\":0,\"size\":2}}]\n");
	says("echo > $m1/etc/t/added; ctl1 rollback / 2; ctl1 diff 2",
	     "revision 5\n2 added, 7 changed, 1 deleted\npath /\n");
	eventually("test -p $m1/etc/t/fifo");
	says("ctl1 log --all etc/t/same | cut -c1; ctl1 compact 5 >/dev/null", "2\n");
	eventually("grep -qx 'deleted_revision: 5' $m1/@status");
	node_kill(c, 0);
	node_start(c, 0);
	says(DIFFERENCES "a/ $m1/etc/t", "");
}

#define CHECKOUT                                                                                   \
	"mkdir -p a/d; cd a; echo f >f; echo x >x; echo s >s; ln f hard; ln -s f link\n"           \
	"mkfifo fifo; chown -hR 4711:4712 .; chmod 640 f; chmod 750 x; chmod 3750 d; cd ..\n"

static void chown_and_chmod_give_what_rsync_gives(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says(CHECKOUT
	     "chmod 7754 a/s; umask 027; n=0\n"
	     "for o in --chown=root:root --chown=7 --chown=7: --chown=:daemon \\\n"
	     "  '--chown=7:8 --chmod=D755,F644' '--chmod=Fgo-w --chmod=a+rX' --chmod=D2775,F0440 "
	     "\\\n"
	     "  --chmod=Dg+s,ug+w,Fo-w,+X --chmod=a-x,a+X --chmod=u=rw,go= --chmod==rw \\\n"
	     "  --chmod=Fug-s,D-t --chmod=g=u,o+g --chmod=u=rws,g=t; do n=$((n + 1))\n"
	     "  rsync -aH $o a/ want$n; ctl1 publish a t$n $o >/dev/null 2>&1\n"
	     "  " DIFFERENCES "want$n/ $m1/t$n | sed \"s/^/$o: /\"\n"
	     "  ctl1 publish a t$n $o 2>/dev/null | grep -q 'nothing to change'\n"
	     "done",
	     "");
	refuses("ctl1 publish a t --chown no-such-user", 2, "--chown: found no user");
	refuses("ctl1 publish a t --chown 0:no-such-group", 2, "--chown: found no group");
	refuses("ctl1 publish a t --chown 4294967295", 2, "too large");
	refuses("ctl1 publish a t --chown ''", 2, "write USER, USER:GROUP or :GROUP");
	refuses("ctl1 publish a t --chmod D755,F888", 2, "--chmod: malformed mode \"F888\"");
	refuses("ctl1 publish a t --chmod 17777", 2, "malformed mode");
	refuses("ctl1 publish a t --chmod u+r,", 2, "malformed mode");
	refuses("ctl1 rollback t1 2 --chown 0", 2, "usage");
}

static void publish_warns_of_an_owner_that_nobody_has_chosen(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says(CHECKOUT "ctl1 publish a new >/dev/null; ctl1 publish a new --chown 0:0",
	     "revision 3\n0 added, 8 changed, 0 deleted\npath new\n");
	says("ctl1 publish a new --chown 0:0 --chmod Fo+r --dry-run | grep new/x",
	     "changed new/x (mode 0750 -> 0754)\n");
	refuses("ctl1 publish a new --dry-run >out", 0,
		"owner of new changes from root (0) to no name (4711), and likewise for 7 more");
	refuses("ctl1 publish a new --chown :0 --json >out", 0, "the owner of new changes");
	says("cut -d, -f3 out; ctl1 publish a new --chown :0 | grep nothing",
	     "\"changed\":8\nnothing to change\n");
	refuses("ctl1 publish a new >out", 0, "the group of new changes");
	refuses("ctl1 publish a / --dry-run >out", 0, "the owner of / changes");
	refuses("chmod u+s a/s; ctl1 publish a new --chown 0 >out", 0,
		"new/s keeps its set-ID bit");
	says("ctl1 publish a new --chown 0 --chmod Fug-s | grep added",
	     "0 added, 1 changed, 0 deleted\n");
}

static void secrets_are_not_written_into_a_mount(void **state)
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

	c = cluster_up(1, PATIENT);
	says("mkdir $m1/d local; ln -s $m1/d adopted; ln -s $m1/d/b dangling\n"
	     "ln -s $PWD/local $m1/out; ctl1 backup $m1/out/b >$m1/said; test -s local/b",
	     "");
	for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++)
		refuses(scripts[i], 1, "is inside a mount of tallyfs");
	says("ctl1 log --all | awk '{print $NF}' | sort -u | xargs", "d empty out said\n");
}

static void what_is_refused_changes_nothing(void **state)
{
	(void)state;
	c = cluster_up(1, "quota=16M,max_file=1M," PATIENT);
	says("mkdir a; ctl1 put f 1; ctl1 put f 2; ctl1 compact 3", NULL);
	refuses("ctl1 publish missing t", 1, "missing: No such file");
	refuses("ctl1 publish a ''", 1, "not a valid key");
	refuses("ctl1 publish a .", 1, "or / for everything");
	refuses("ctl1 rollback ./ 3 --dry-run", 1, "or / for everything");
	refuses("ctl1 publish a $PWD/t", 1, "below the mount point");
	refuses("ctl1 publish a f/t", 1, "a parent of the path is a file");
	refuses("touch a/x@1; ctl1 publish a t", 1, "a/x@1: a name reserved");
	refuses("rm a/*; truncate -s 2M a/x; ctl1 publish a t", 1, "t/x: larger than max_file=");
	refuses("cd a; truncate -s 1M x $(seq 16); ctl1 publish . t", 1, "quota=");
	refuses("ctl1 publish a t --confirm 0", 2, "--confirm");
	refuses("ctl1 publish a t --exclude .git/", 2, "write --exclude '.git'");
	refuses("ctl1 publish a t --exclude './logs/*.tmp'", 2, "write a name without a slash");
	refuses("ctl1 publish a t --exclude /", 2, "write a name without a slash");
	refuses("ctl1 rollback f 2", 1, "compacted");
	refuses("ctl1 rollback f 4", 1, "does not exist yet");
	refuses("ctl1 rollback g 3", 1, "did not exist");
	refuses("ctl1 diff nothing", 2, "not a revision or a time");
	says("ctl1 lease list; grep ^revision $m1/@status", "found 0 leases\nrevision: 3\n");
}

static void the_cluster_undoes_what_is_not_confirmed(void **state)
{
	(void)state;
	c = cluster_up(3, PATIENT);
	says("mkdir a b; seq 9000 > a/old; echo > b/new; ctl1 publish a t --confirm 1h",
	     "revision 2\n2 added, 0 changed, 0 deleted\npath t\nthe cluster will undo this in "
	     "3600 s, unless "
	     "you run: tallyctl publish confirm 2\n");
	refuses("ctl2 publish b t/below", 1, "revision 2 is unconfirmed");
	refuses("ctl2 compact 2", 1, "unconfirmed publish");
	says("grep unconfirmed $m1/@status", "unconfirmed: 2\n");
	says("ctl2 publish confirm 2; ctl2 lease list", "confirmed revision 2\nfound 0 leases\n");
	says("(ctl1 publish b t --confirm 1h; ctl3 rollback t 2) >/dev/null; ctl3 lease list",
	     "found 0 leases\n");

	int leader = cluster_leader(c), other = (leader + 1) % 3 + 1;
	says(path("ctl%d publish b t --confirm 2s", leader + 1), NULL);
	node_kill(c, leader);
	eventually(path("grep -qx 'revision: 6' $m%d/@status", other));
	says(path("diff -r a $m%d/t; ctl%d log --all --since 6 | cut -d' ' -f4-", other, other),
	     "- delete t/new\n- put t/old\n");
	refuses(path("ctl%d publish confirm 5", other), 1, "awaits no confirmation");
}

static void a_restored_cluster_undoes_nothing(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir a; ctl1 publish a t --confirm 1h; ctl1 snapshot save saved", NULL);
	assert_int_equal(node_end(c, 0), 0);
	dir_remove(c->nodes[0].data);
	says(path("$ctl snapshot restore saved %s", c->nodes[0].data), NULL);
	node_start(c, 0);
	says("ctl1 compact 2; ctl1 lease revoke $(ctl1 lease list | tail -1); test -d $m1/t", NULL);
}

static void an_undo_that_cannot_be_done_is_reported(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir a; ctl1 put d/t/f 1; ctl1 publish a d/t --confirm 1h; rm -r $m1/d; ctl1 put d "
	     "1",
	     NULL);
	refuses("ctl1 lease revoke $(ctl1 lease list | tail -1)", 1, "revision 3 cannot be undone");
}

/* The stores of a cluster that has had no write are still in the format of a new store. */
static void the_first_write_needs_only_a_majority_after_a_restart(void **state)
{
	(void)state;
	c = cluster_up(3, PATIENT);
	says("ctl1 log --all; ctl2 log --all; ctl3 log --all; mkdir a", "");
	for (int i = 0; i < 3; i++)
		assert_int_equal(node_end(c, i), 0);
	node_spawn(c, 0);
	node_start(c, 1);
	node_wait(c, 0);
	says("ctl1 publish a t >/dev/null; ctl2 log --all | cut -d' ' -f3-", "n1 root put t\n");
}

static void a_replaced_inode_raises_inotify_events(void **state)
{
	(void)state;
	char event[sizeof(struct inotify_event) + 16] __attribute__((aligned(8)));
	const struct inotify_event *e = (const void *)event;
	char seen[64] = "";
	c = cluster_up(1, "inotify," PATIENT);
	says("mkdir $m1/t a; cd $m1/t; echo 1 > f; echo > g; ln -s f l; cd - >/dev/null; echo 2 > "
	     "a/f; ln -s x a/l",
	     "");
	struct pollfd watch = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};
	assert_true(inotify_add_watch(watch.fd, path("%s/t", c->nodes[0].mount),
				      IN_CLOSE_WRITE | IN_CREATE | IN_DELETE) >= 0);
	says("ctl1 publish a t", NULL);
	for (int i = 0; i < 4 && poll(&watch, 1, CLUSTER_WAIT_MS) == 1 &&
			read(watch.fd, event, sizeof(event)) > 0;
	     i++)
		snprintf(seen + 3 * i, 4, "%c%c ",
			 e->mask & IN_CREATE   ? '+'
			 : e->mask & IN_DELETE ? '-'
					       : '~',
			 e->name[0]);
	close(watch.fd);
	assert_string_equal(seen, "-g ~f -l +l ");
}

/* --- readers never see a mix of two trees --- */

/* A thread that reads files in a scattered order and lists the directory, while the tree changes
 * from `old` to `fresh`. */
struct looker {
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

static void *look(void *ctx)
{
	struct looker *l = ctx;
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
	return ((struct looker *)ctx)->reads >= 100;
}

static void change_under_readers(const char *script, const char *old, const char *fresh)
{
	static struct looker lookers[3];
	bool done = true;
	for (int i = 0; i < 3; i++) {
		lookers[i] =
			(struct looker){.mount = c->nodes[i].mount, .old = old, .fresh = fresh};
		assert_int_equal(pthread_create(&lookers[i].thread, NULL, look, &lookers[i]), 0);
	}
	for (int i = 0; i < 3; i++)
		done &= wait_until(has_read_all, &lookers[i], CLUSTER_WAIT_MS);
	done &= succeeds((void *)path("%s; ctl3 get t/0", script));
	for (int i = 0; i < 3; i++)
		lookers[i].changed = true;
	for (int i = 0; i < 3; i++)
		pthread_join(lookers[i].thread, NULL);
	for (int i = 0; i < 3; i++)
		assert_string_equal(lookers[i].wrong, "");
	assert_true(done);
}

static void no_reader_on_any_node_sees_a_mixture(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(3, PATIENT);
	snprintf(c->nodes[2].options, sizeof(c->nodes[2].options), "consistency=serial");
	cluster_start(c);
	says("mkdir a b; touch a/-a a/~a b/-b b/~b", "");
	for (int i = 0; i < 2 * FILES; i++)
		assert_int_equal(file_write(path("%s/%s/%d", c->dir, i % 2 ? "a" : "b", i / 2),
					    i % 2 ? "a" : "b"),
				 0);
	says("ctl3 publish a t", "revision 2\n5003 added, 0 changed, 0 deleted\npath t\n");
	change_under_readers("ctl1 publish b t", "a", "b");
	change_under_readers("ctl2 rollback t 2", "b", "a");
	says("ctl1 log --all | cut -c1 | uniq -c; ctl1 diff 3 --keys-only | wc -l; ctl1 diff 2",
	     "   5004 4\n   5004 3\n   5003 2\n5004\n");
}

/* A user who can write a directory of the source exchanges a name with one of root's. */
static void a_file_that_is_exchanged_during_a_publish_keeps_its_owner_and_mode(void **state)
{
	(void)state;
	preload_require();
	c = cluster_up(1, PATIENT);
	says("publish() { ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "
	     "LD_PRELOAD=${ctl%/*}/tests/cluster/exchange_after_stat.so ctl1 publish $1 $1; }\n"
	     "mkdir f d; echo public > f/exchanged; chown 4711 f/exchanged\n"
	     "echo secret > spare; chmod 600 spare; publish f > /dev/null; rm spare\n"
	     "mkdir d/exchanged; chown 4711 d/exchanged; mkdir -m 700 spare; publish d > "
	     "/dev/null\n"
	     "cat $m1/f/exchanged; stat -c '%u %a' $m1/f/exchanged $m1/d/exchanged",
	     "secret\n0 600\n0 700\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(the_log_names_node_and_user_for_as_long_as_the_history_lasts),
		STORY(a_published_tree_is_like_its_source_and_can_be_rolled_back),
		STORY(chown_and_chmod_give_what_rsync_gives),
		STORY(publish_warns_of_an_owner_that_nobody_has_chosen),
		STORY(secrets_are_not_written_into_a_mount),
		STORY(what_is_refused_changes_nothing),
		STORY(the_cluster_undoes_what_is_not_confirmed),
		STORY(a_restored_cluster_undoes_nothing),
		STORY(an_undo_that_cannot_be_done_is_reported),
		STORY(the_first_write_needs_only_a_majority_after_a_restart),
		STORY(a_replaced_inode_raises_inotify_events),
		STORY(no_reader_on_any_node_sees_a_mixture),
		STORY(a_file_that_is_exchanged_during_a_publish_keeps_its_owner_and_mode),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
