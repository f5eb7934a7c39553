/* Tests `tallyctl publish LOCAL`, and the commands of history on the paths of a copy. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

/* Machine N has its copies below eN. Their test runs the file "hook". `no WORDS COMMAND...` expects
 * the status 1 and these words. */
static const char words[] =
	"umask 022; chmod 755 .; t() (n=$1; shift; export TALLYCTL_STATE=$PWD/s$n; ctl$n \"$@\")\n"
	"pub() (n=$1; shift; t $n publish e$n/app \"$@\")\n"
	"pass() { t $1 adopt $PWD/e$1/$2 --name $2 \\\n"
	"  --test \"sh $PWD/hook $1\" >out 2>&1 || cat out; }\n"
	"no() { w=$1; shift; s=0; \"$@\" >said 2>&1 || s=$?\n"
	"  [ $s = 1 ] && grep -q \"$w\" said || { echo \"$w: $s\"; cat said; }; }\n"
	"revision() { ls $m1 >out; sed -n 's/^revision: //p' $m1/@status; }\n";

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, path("%s%s", words, script), out);
}

static void two_copies(void)
{
	c = cluster_up(2, "timeout=30s,publish_idle=0");
	says("mkdir -p e1 e2 $m1/app/d; for f in a b d/f; do echo 1 >$m1/app/$f; done\n"
	     ": >hook; pass 1 app; pass 2 app\n",
	     "");
}

static void only_the_edits_are_sent(void **state)
{
	(void)state;
	two_copies();
	says("echo theirs >$m2/app/b; seq 30000 >e1/app/a; chown 7:7 e1/app/a; : >e1/app/a~\n"
	     "before=$(revision); pub 1 --dry-run | sed s,$PWD/,,; pub 1 >out; pub 1 | grep "
	     "nothing\n"
	     "cmp e1/app/a $m2/app/a; stat -c %u:%g $m2/app/a; cat $m2/app/b\n"
	     "echo $(ls $m2/app) $(($(revision) - before))\n",
	     "changed e1/app/a (content, owner 0:0 -> 7:7)\nnothing to change\n0:0\ntheirs\na b d "
	     "1\n");
	says("rm -r e1/app/d; ln -s /etc/shadow e1/app/l; (umask 077; : >e1/app/key); no 'key: a "
	     "new private' pub 1\n"
	     "echo exclude = key | tee -a s1/copies/*.conf >out\n"
	     ": >$m2/app/d/late; no d/late pub 1; rm $m2/app/d/late\n"
	     "pub 1 >out; echo $(ls $m2/app); readlink $m2/app/l\n"
	     "echo 2 >e2/app/d/f; no 'd: conflict' pub 2; pub 2 --force >out; cat $m1/app/d/f\n",
	     "a b l\n/etc/shadow\n2\n");
}

static void a_refusal_sends_nothing(void **state)
{
	(void)state;
	two_copies();
	says("before=$(revision); echo mine >e1/app/a\n"
	     "echo false >hook; no 'test failed' pub 1\n"
	     "echo \"echo more >>$PWD/e1/app/a\" >hook; no 'during the test' pub 1; : >hook\n"
	     "chmod o+w e1/app/a; no 'all users' pub 1; chmod o-w e1/app/a\n"
	     ": >'e1/app/b##x'; no reserved pub 1; rm e1/app/b?*\n"
	     "no variants pub 1 $m1/app; no 'not in an adopted' t 1 publish e1\n"
	     "mv e1/app away; no missing pub 1 --force; mv away e1/app\n"
	     "test $(revision) = $before\n"
	     "echo \"echo theirs >$m2/app/a\" >hook; no 'a: conflict' pub 1; cat $m1/app/a\n"
	     ": >hook; rm -r $m1/app; no 'missing in' pub 1\n"
	     "pub 1 --force >out; diff -r -x .tallyfs-owners~ e1/app $m2/app\n",
	     "theirs\n");
}

static void a_variant_takes_the_edits_and_the_undo_of_its_node(void **state)
{
	(void)state;
	two_copies();
	says("v=\"one##$(sed -n 's/^name: //p' $m2/@status)\"; echo 1 >$m1/one; echo 2 >$m1/$v\n"
	     "pass 1 one; pass 2 one; echo 11 >e1/one; echo 22 >e2/one\n"
	     "t 1 publish e1/one >out 2>said; grep -c \"$v\" said; t 2 publish e2/one >out\n"
	     "cat $m1/one $m1/$v; no $m2/one t 2 undo $PWD/e2/one; t 2 undo $m2/$v >out; cat "
	     "$m1/one $m1/$v\n",
	     "1\n11\n22\n11\n2\n");
}

static void history_takes_local_paths(void **state)
{
	(void)state;
	two_copies();
	says("export TALLYCTL_STATE=$PWD/s1; echo 2 >e1/app/a; $ctl publish e1/app/ >out\n"
	     "for verb in log show blame; do\n"
	     "  $ctl $verb $m1/app/a >out; $ctl $verb $PWD/e1/app/a | cmp - out\n"
	     "  (cd e1/app/d; $ctl $verb ../a) | cmp - out\n"
	     "  (cd e1/app; $ctl $verb a) | cmp - out\n"
	     "done\n"
	     "edited=$(revision); no 'pull .* --force' $ctl undo ./e1/app\n"
	     "(cd e1/app; no $m1/app $ctl rollback . 1; no $m1/app $ctl undo; rm said)\n"
	     "(cd e1; no $m1/app $ctl undo app/a); test $(revision) = $edited\n"
	     "echo 3 >e1/app/a; $ctl diff e1/app | grep '^[-+][0-9]'\n",
	     "-2\n+3\n");
}

static void two_members_publish_at_once(void **state)
{
	(void)state;
	two_copies();
	/* The tests meet at a pipe, so both members have listed the tree before either commits. */
	says("mkfifo gate; echo \"[ \\$1 = 1 ] && : >$PWD/gate || : <$PWD/gate\" >hook\n"
	     "for i in $(seq 2 6); do\n"
	     "  echo $i >e1/app/a; echo $i >e2/app/b; pub 1 >out1 & pub 2 >out2; wait $!\n"
	     "  echo $(cat $m1/app/a $m1/app/b) | grep -x \"$i $i\"\n"
	     "done | wc -l\n",
	     "5\n");
}

/* Defines `soon COMMAND...`, which waits until the command succeeds. */
#define SOON "soon() { for i in $(seq 600); do \"$@\" && return; sleep 0.1; done; false; }\n"

/* Adopts two files, saves a snapshot, and then deletes the file b everywhere. */
static void delete_after_a_backup(void)
{
	c = cluster_up(1, "timeout=30s,publish_idle=0");
	says("mkdir e1 $m1/app; echo 1 | tee $m1/app/a >$m1/app/b; : >hook; pass 1 app\n"
	     "ctl1 snapshot save snap >out; rm $m1/app/b; pass 1 app; echo 2 >e1/app/a\n",
	     "");
}

static void restore_the_backup(void)
{
	assert_int_equal(node_end(c, 0), 0);
	says("rm -r $d1; $ctl snapshot restore snap $d1 >out", "");
	node_start(c, 0);
}

static void a_publish_whose_test_spans_a_restore_sends_nothing(void **state)
{
	(void)state;
	delete_after_a_backup();
	says(SOON "mkfifo gate; echo \": >$PWD/testing; timeout 120 cat $PWD/gate\" >hook\n"
		  "(set +e; pub 1 --force; echo status $?) >said 2>&1 &\n"
		  "soon test -e testing\n",
	     "");
	restore_the_backup();
	says(SOON ": >gate; soon grep -q ^status said\n"
		  "grep -o -e 'was restored' -e '^status.*' said; cat $m1/app/*\n",
	     "was restored\nstatus 1\n1\n1\n");
}

static void the_service_publishes_no_edit_from_before_a_restore(void **state)
{
	(void)state;
	delete_after_a_backup();
	says("cp $m1/app/a e1/app/b; sed -i 's/= keep/= publish/' s1/copies/*.conf", "");
	restore_the_backup();
	says(SOON "TALLYCTL_STATE=$PWD/s1 $ctl pull --follow $PWD/e1/app >log 2>&1 &\n"
		  "trap \"kill $!; wait\" EXIT; soon grep -qs app/a log\n"
		  "no 'was restored' pub 1; cat $m1/app/a\n",
	     "1\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(only_the_edits_are_sent, cluster_teardown),
		cmocka_unit_test_teardown(a_refusal_sends_nothing, cluster_teardown),
		cmocka_unit_test_teardown(a_variant_takes_the_edits_and_the_undo_of_its_node,
					  cluster_teardown),
		cmocka_unit_test_teardown(history_takes_local_paths, cluster_teardown),
		cmocka_unit_test_teardown(two_members_publish_at_once, cluster_teardown),
		cmocka_unit_test_teardown(a_publish_whose_test_spans_a_restore_sends_nothing,
					  cluster_teardown),
		cmocka_unit_test_teardown(the_service_publishes_no_edit_from_before_a_restore,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
