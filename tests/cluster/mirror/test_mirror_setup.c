/* Tests how a machine becomes a mirror: keys, tokens, join, and the other commands on a mirror. */
#include "store/config.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <string.h>

/* Each machine NAME has the directories NAME, NAME.data and NAME.conf. `on NAME` runs tallyctl
 * there, and `enter NAME` runs init or join. `soon` repeats a command until it succeeds. */
#define MACHINES                                                                                   \
	"on() { d=$PWD/$1.data; shift; $ctl --timeout 30s --endpoints $d \"$@\"; }\n"              \
	"enter() { n=$1; verb=$2; shift 2; [ $verb = init ] || { verb=\"$verb $1\"; shift; }\n"    \
	"  $ctl --timeout 30s $verb $PWD/$n --name $n --data $n.data --config $n.conf \\\n"        \
	"    --no-service \"$@\"; }\n"                                                             \
	"token() { ctl1 token \"$@\" | cut -d' ' -f3; }\n"                                         \
	"soon() { i=0; until eval \"$1\" >/dev/null 2>&1; do\n"                                    \
	"  [ $((i += 1)) -lt 600 ] || { echo \"never: $1\" >&2; exit 1; }; sleep 0.05; done; }\n"  \
	"signal() { read pid rest <$2/lock; kill -$1 $pid; }\n"                                    \
	"stop() { signal TERM $1; flock -w 30 $1/lock true; }\n"

static struct cluster *cluster;

static const char *with_machines(const char *script)
{
	static char whole[4096];

	snprintf(whole, sizeof(whole), ". ./machines.sh; %s", script);
	return whole;
}

static void says(const char *script, const char *out)
{
	script_says(cluster, with_machines(script), out);
}

static void refuses(const char *script, int status, const char *words)
{
	script_refuses(cluster, with_machines(script), status, words);
}

static void make_machines(void)
{
	cluster_require();
	cluster = cluster_new(1, NULL);
	script_says(cluster, "cat >machines.sh <<'END'\n" SCRIPT_REMEDY MACHINES "END", "");
}

/* Starts a member with the files a/f, a/x/f and b/f. Its client address is in the file "client". */
static void start_member(bool client)
{
	char script[256];

	make_machines();
	cluster_secret(cluster);
	cluster->nodes[0].client_port = client ? free_port() : 0;
	cluster_start(cluster);
	snprintf(script, sizeof(script),
		 "mkdir -p $m1/a/x $m1/b; for d in a a/x b; do echo $d >$m1/$d/f; done\n"
		 "echo 127.0.0.1:%d >client; echo 127.0.0.1:%d >free",
		 cluster->nodes[0].client_port, free_port());
	says(script, "");
}

static int stop_machines(void **state)
{
	struct run_result r;

	if (cluster) {
		script_run(cluster, &r,
			   with_machines("for d in *.data; do [ ! -e $d/lock ] || flock -n $d/lock "
					 "true || stop $d; done"));
		run_done(&r);
	}
	cluster = NULL;
	return cluster_teardown(state);
}

static void a_key_stays_the_same_until_it_is_revoked(void **state)
{
	(void)state;
	start_member(false);
	says("ctl1 mirror key web --only a --only b >k; cut -d: -f1,2 k\n"
	     "$ctl mirror key web --only $m1/b/ --only $m1/a/x --only a | cmp - k\n"
	     "ctl1 mirror key db >db; ctl1 mirror key db --only $m1 | cmp - db\n"
	     "ctl1 mirror revoke web; ctl1 mirror key db | cmp - db\n"
	     "ctl1 mirror key web --only a --only b >new; ! cmp -s k new",
	     "tallyfs-mirror:web\nrevoked web\n");
	refuses("ctl1 mirror key web --only nginx >k", 0, "nginx does not exist yet");
	refuses("ctl1 mirror key web --only /etc/nginx", 1, "not in a tallyfs mount");
	refuses("ctl1 mirror key web --only a/../b", 1, "not a valid key");
	refuses("ctl1 mirror key web --only ''", 2, "--only");
	refuses("ctl1 mirror key web --only .", 1, "/ for everything");
	refuses("ctl1 mirror key 'a b'", 2, "not a label");
	refuses("ctl1 mirror key site/web", 1, "tallyctl mirror key site first");
	refuses("ctl1 mirror key site --only a >k; ctl1 mirror key site/web --only b", 1, "beyond");
	refuses("ctl1 mirror revoke wep", 1, "did you mean web?");
	says("ctl1 mirror revoke site/unknown", "revoked site/unknown\n");
	refuses("ctl1 token --only a", 2, "needs --mirror");
	refuses("ctl1 token --mirror web", 1, "add client=");
	refuses("chmod 600 k; ctl1 --secret k status", 2, "this is a mirror's key");
}

static void revocations_survive_restore_and_recover(void **state)
{
	(void)state;
	start_member(false);
	says("ctl1 mirror key web >old; ctl1 mirror revoke web; ctl1 mirror key web >new\n"
	     "ctl1 snapshot save snap; ctl1 snapshot restore snap restored.data",
	     NULL);
	assert_int_equal(node_end(cluster, 0), 0);
	says("ctl1 recover $d1 >/dev/null 2>&1", "");
	node_start(cluster, 0);
	says("ctl1 mirror key web | cmp - new", "");
	assert_int_equal(node_end(cluster, 0), 0);
	says("rm -r $d1; mv restored.data $d1", "");
	node_start(cluster, 0);
	says("ctl1 mirror key web | cmp - new", "");
}

static void a_token_works_after_a_plain_init_and_join(void **state)
{
	(void)state;
	char script[1024];

	make_machines();
	snprintf(script, sizeof(script),
		 "t=$(enter one init --address 127.0.0.1:%d -o rev_mark=%%,consistency=leased | "
		 "tail -n 1 | cut -d' ' -f3)\n"
		 "enter two join $t --address 127.0.0.1:%d >/dev/null; mkdir one/a one/b; echo 1 "
		 ">one/a/f\n"
		 "soon '[ $(on one status | grep -c " TALLYFS_VERSION ") = 2 ]'\n"
		 "t=$(on one token --mirror web --only a | cut -d' ' -f3)\n"
		 "enter w1 join $t >/dev/null; ls w1; grep '^role' w1/%%status\n"
		 "grep -o 'mirror=[^,]*' w1.conf/w1.conf | tr / '\\n' | wc -l\n"
		 "stop one.data; enter w2 join $t >/dev/null; cat w2/a/f",
		 free_port(), free_port());
	says(script, "a\nrole: mirror\n2\n1\n");
}

static void the_default_client_port_moves_with_its_member(void **state)
{
	(void)state;
	const int port = free_port();
	char script[1024];

	make_machines();
	snprintf(script, sizeof(script),
		 "enter one init --address 127.0.0.1:%d >/dev/null; stop one.data\n"
		 "$ctl renumber one.data one=127.0.0.2:%d >/dev/null; enter one init >/dev/null\n"
		 "soon 'on one member list | grep 127.0.0.2'\n"
		 "enter w1 join $(on one token --mirror web | cut -d' ' -f3) >/dev/null\n"
		 "grep -o 'mirror=[^:]*' w1.conf/w1.conf",
		 port, port);
	says(script, "mirror=127.0.0.2\n");
}

static void a_token_joins_many_machines_until_it_is_revoked(void **state)
{
	(void)state;
	start_member(true);
	says("token --mirror web --only a >t; token --mirror web --only a --ttl 1 >brief\n"
	     "enter w1 join $(cat t) | grep -c 'label web'; enter w2 join - <t >/dev/null\n"
	     "cat w1/a/f; ls w2; ctl1 mirror key web --only a | cmp - w1.conf/w1.key\n"
	     "cp w1.data/lock pid; enter w1 join $(cat t); cmp pid w1.data/lock",
	     "1\na\na\nw1 is already a mirror, and its node is running.\n");
	refuses("enter w3 join $(cat t) --witness", 2, "does not vote");
	refuses("enter w3 join $(cat t) --replace n1", 2, "replaces no member");
	refuses("enter w3 join $(cat t) --address 127.0.0.1", 2, "needs no address");
	says("stop w1.data; soon \"enter w1 join $(cat brief) --json | grep 'label.:null'\"; cat "
	     "w1/a/f",
	     "a\n");
	refuses("enter w3 join $(cat brief)", 1, "has expired");
	refuses("ctl1 mirror revoke web >/dev/null; enter w3 join $(cat t)", 1, "was revoked");
	refuses("enter w1 join $(cat t)", 1, "was revoked");
	says("find . -maxdepth 1 -name 'w3*'; soon 'grep revoked w1/@status'; echo new >$m1/a/f\n"
	     "token --mirror web --only a >t; enter w1 join $(cat t) | grep -c 'now uses this "
	     "token'\n"
	     "soon 'grep new w1/a/f'; cat w2/a/f",
	     "1\na\n");
	assert_int_equal(node_end(cluster, 0), 0);
	refuses("enter w3 join $(cat t)", 3, "cannot reach");
	says("stop w1.data; enter w1 join $(cat t) >/dev/null; cat w1/a/f", "new\n");
}

static void a_feeder_makes_keys_and_follows_a_change_of_the_cluster_key(void **state)
{
	(void)state;
	char script[1024];

	start_member(true);
	says("enter site join $(token --mirror site --only a) -o client=$(cat free) >/dev/null\n"
	     "token --mirror site/web --only a/x >t; enter web join $(cat t) -o mirror=$(cat free) "
	     ">/dev/null\n"
	     "ls web/a; grep -c $(cat client) web.conf/web.conf || :\n"
	     "on site mirror key site/web --only a/x | cmp - web.conf/web.key",
	     "x\n0\n");
	refuses("on site mirror key site/web --only b", 1, "beyond");
	refuses("on site mirror key web", 1, "below its own label");
	refuses("on site mirror revoke site/web", 1, "mirror");
	refuses("on site token --mirror site/web", 1, "on a member");
	refuses("on site token", 1, "on a member");
	snprintf(script, sizeof(script),
		 "flows() { echo $1 >$m1/a/x/f; soon \"grep -x $1 web/a/x/f\"; }\n"
		 "renew() { ctl1 mirror key $2 --only $3 >$1.conf/$1.key; signal HUP $1.data; }\n"
		 "lines() { signal HUP $d1; soon \"[ \\$(ctl1 mirror key web | wc -l) = $1 ]\"; }\n"
		 "k=%s; old=$(cat $k); printf '%%s\\n' the-new-key-of-the-cluster \"$old\" >$k\n"
		 "lines 2; flows one; renew web site/web a/x; flows two; renew site site a\n"
		 "flows three; signal HUP web.data; soon 'on site mirror list | grep ok$'\n"
		 "sed -i 2d $k; lines 1; flows four\n"
		 "renew site site a; flows five; renew web site/web a/x; flows six",
		 cluster->secret);
	says(script, "");
	refuses("enter late join $(cat t)", 1, "does not accept this token");
}

static void the_commands_for_members_know_a_mirror(void **state)
{
	(void)state;
	start_member(true);
	says("enter web join $(token --mirror web --only a) >/dev/null\n"
	     "on web doctor | grep -c 'mirror follows'; (cd web/a; $ctl get a/f)\n"
	     "mkdir -m 700 other; $ctl --endpoints $PWD/web adopt local --name $PWD/web/a >out "
	     "2>&1; cat local/f",
	     "1\na\na\n");
	refuses("touch other/f; on web adopt other --name b", 1, "a mirror can't write");
	refuses("on web snapshot save snap", 1, "mirror");
	refuses("on web mirror forget web", 1, "on a member");
	refuses("on web mirror forget --missing", 1, "on a member");
	refuses("enter web init", 1, "is a mirror");
	refuses("$ctl recover web.data", 1, "belongs to a mirror");
	refuses("$ctl renumber web.data web=127.0.0.1:1", 1, "belongs to a mirror");
	says("ctl1 mirror revoke web >/dev/null; soon 'grep revoked web/@status'\n"
	     "on web doctor >found || echo $?; grep -c 'token --mirror' found",
	     "1\n1\n");
	assert_int_equal(node_end(cluster, 0), 0);
	says("on web leave | head -n 2 | sed 's|.*/||'; ls web web.conf; ! ls -d web.data "
	     "2>/dev/null",
	     "local is no longer a copy. Its files stay.\n"
	     "web has left the cluster, and its node is stopped.\nweb:\n\nweb.conf:\n");
}

static void reset_returns_when_the_mount_shows_the_new_history(void **state)
{
	(void)state;
	start_member(true);
	says("enter web join $(token --mirror web --only a) >/dev/null", "");
	refuses("ctl1 mirror reset", 1, "member");
	assert_int_equal(node_end(cluster, 0), 0);
	refuses("$ctl --endpoints web.data --timeout 2s mirror reset", 3, "upstream");
	says("rm -r $d1", "");
	node_start(cluster, 0);
	refuses("ctl1 put $PWD/web/a/f x", 1, "another cluster");
	says("ctl1 put a/f wiped >/dev/null; soon 'grep \"mirror reset\" web/@status'\n"
	     "cat web/a/f; on web mirror reset >/dev/null; cat web/a/f; ls web/a",
	     "a\nwipedf\n");
}

static void join_leaves_nothing_behind_if_no_upstream_gives_a_copy(void **state)
{
	(void)state;
	start_member(true);
	refuses("enter web join $(token --mirror web) --timeout 1s -o timeout=1s,mirror=$(cat "
		"free)",
		3, "cannot be read: not following");
	says("find . -maxdepth 1 -name 'web*'", "");
}

static void join_returns_when_the_new_key_is_in_effect(void **state)
{
	(void)state;
	start_member(true);
	says("enter web join $(token --mirror web --only a) >/dev/null\n"
	     "ctl1 mirror revoke web >/dev/null; soon 'grep revoked web/@status'\n"
	     "enter web join $(token --mirror web --only a) >/dev/null; grep health web/@status\n"
	     "token --mirror web --only b >t; enter web join $(cat t) >/dev/null; cat web/b/f",
	     "health: ok\nb\n");
	says("enter web join $(cat t) --timeout 1s -o mirror=$(cat free) >said 2>&1 || echo $?\n"
	     "grep -c 'its earlier options' said; soon 'grep health:.ok web/@status'",
	     "1\n1\n");
	refuses("enter web join $(token --mirror db)", 1, "the copy of a mirror");
}

static void reset_fails_below_a_mirror_that_has_the_old_history(void **state)
{
	(void)state;
	start_member(true);
	says("token --mirror site >t; $ctl --timeout 30s join $(cat t) --data site.data \\\n"
	     "  --config site.conf --no-service -o nomount,client=$(cat free) >/dev/null\n"
	     "enter web join $(cat t) -o mirror=$(cat free) >/dev/null",
	     "");
	assert_int_equal(node_end(cluster, 0), 0);
	says("rm -r $d1", "");
	node_start(cluster, 0);
	says("ctl1 put f wiped >/dev/null; soon 'grep \"lost touch\" web/@status'", "");
	refuses("on web --timeout 3s mirror reset", 3, "reset that one first");
	says("on site mirror reset >/dev/null; on web mirror reset >/dev/null; cat web/f", "wiped");
}

static void a_stopped_copy_is_listed_after_a_restore(void **state)
{
	(void)state;
	make_machines();
	says(path("export TALLYCTL_STATE=$PWD/state; chmod 755 .; echo 1 >hosts\n"
		  "enter one init --address 127.0.0.1:%d >/dev/null\n"
		  "on one adopt hosts --name hosts >/dev/null; on one backup saved >/dev/null\n"
		  "stop one.data; rm -r one.data one.conf\n"
		  "enter one init --from saved --address 127.0.0.1:%d >/dev/null\n"
		  "soon 'on one status | grep \"hosts: stopped\"'",
		  free_port(), free_port()),
	     "");
}

static void one_backup_is_enough_for_a_new_machine(void **state)
{
	(void)state;
	make_machines();
	says(path("enter one init --address 127.0.0.1:%d -o retain=30d >/dev/null\n"
		  "echo 1 >one/f; echo 2 >one/f; on one backup saved >/dev/null; stat -c %%a "
		  "saved\n"
		  "on one snapshot save plain >/dev/null; $ctl snapshot status saved | tail -n 1\n"
		  "stop one.data; mkdir two; touch two/local\n"
		  "cat saved | enter two init --from - --address 127.0.0.1:%d >/dev/null\n"
		  "cat two/f two/f@-1; ls two two.local; cmp one.conf/one.key two.conf/two.key\n"
		  "grep -o retain=30d two.conf/two.conf\n"
		  "enter three init --from plain --address 127.0.0.1:%d | grep -c 'no key'; cat "
		  "three/f",
		  free_port(), free_port(), free_port()),
	     "600\nchecksum: ok\n2\n1\ntwo:\nf\n\ntwo.local:\nlocal\nretain=30d\n1\n2\n");
	refuses("enter two init --from saved", 1, "is already set up");
	refuses("head -c -9 saved | enter four init --from - --address 127.0.0.1", 1,
		"standard input is damaged");
	says("on two --secret three.conf/three.key backup again >/dev/null\n"
	     "grep -cFf two.conf/two.key again",
	     "1\n");
	refuses("head -c -9 saved >cut; enter four init --from cut --address 127.0.0.1", 1,
		"is damaged");
	refuses("printf '!' | dd of=cut bs=1 seek=20 conv=notrunc status=none\n"
		"enter four init --from cut --address 127.0.0.1",
		1, "key and options have a bad checksum");
	says("find . -maxdepth 1 -name 'four*'", "");
}

static void tokens_are_listed_revoked_and_used_once(void **state)
{
	(void)state;
	const char *third = path("--address 127.0.0.1:%d", free_port());

	make_machines();
	says(path("enter one init --address 127.0.0.1:%d | tail -n 1 | cut -d' ' -f3 >first\n"
		  "on one token --once | cut -d' ' -f3 >once\n"
		  "on one token --mirror web | cut -d' ' -f3 >web\n"
		  "on one token list | awk '{ print $2, $3, $4 }'\n"
		  "enter two join $(cat once) --address 127.0.0.1:%d >/dev/null\n"
		  "for id in $(on two token list | cut -d' ' -f1); do on one token revoke $id; "
		  "done |"
		  "wc -l; on one token list --json",
		  free_port(), free_port()),
	     "member - many\nmember - once\nmirror web many\n2\n[]\n");
	refuses(path("enter three join $(cat once) %s", third), 1, "revoked or used");
	refuses(path("enter three join $(cat first) %s", third), 1, "revoked or used");
	refuses("enter three join $(cat web)", 1, "the token was revoked");
	refuses("on one token revoke $(cat once)", 1, "no such token");
	says("on one token --once --mirror web | cut -d' ' -f3 >t\n"
	     "for n in w1 w2; do enter $n join $(cat t) >$n.said 2>&1 & done; wait\n"
	     "cat w?.said | grep -c 'is a mirror'; cat w?.said | grep -c 'revoked or used'",
	     "1\n1\n");
	/* Without a service, the same command starts the mirror after a reboot. */
	says("w=$(grep -l 'is a mirror' w?.said | cut -d. -f1); stop $w.data\n"
	     "enter $w join $(cat t) 2>said | grep -c 'already'; grep -c 'revoked or used' said",
	     "1\n1\n");
	says(path("on one member list | wc -l; on one token | cut -d' ' -f3 >t\n"
		  "enter three join $(cat t) %s >/dev/null; stop two.data\n"
		  "enter four join $(cat t) --address 127.0.0.1:%d 2>said >/dev/null\n"
		  "enter four join $(cat t) $(grep -o -e '--replace two' said) >/dev/null\n"
		  "on one member list | grep -c two || :",
		  third, free_port()),
	     "2\n0\n");
}

static void a_mirror_outlives_all_members_that_it_was_given(void **state)
{
	(void)state;
	make_machines();
	says(path("enter one init --address 127.0.0.1:%d >/dev/null; echo 1 >one/f\n"
		  "enter web join $(on one token --mirror web | cut -d' ' -f3) >/dev/null\n"
		  "enter two join $(on one token | cut -d' ' -f3) --address 127.0.0.1:%d "
		  ">/dev/null\n"
		  "port=$(grep -oP 'client=\\K:\\d+' two.conf/two.conf)\n"
		  "soon 'grep $port web.data/upstreams'\n"
		  "on one leave >/dev/null; echo 2 >two/f; soon 'grep -x 2 web/f'\n"
		  "stop web.data; echo 3 >two/f; . web.conf/web.conf\n"
		  "${ctl%%ctl}fs $DATA $MOUNTPOINT -o $OPTIONS; soon 'grep -x 3 web/f'\n"
		  "stop web.data; rm web.data/upstreams; echo 4 >two/f\n"
		  "enter web join $(on two token --mirror web | cut -d' ' -f3) >/dev/null\n"
		  "soon 'grep -x 4 web/f'",
		  free_port(), free_port()),
	     "");
}

static void join_mends_a_mirror_only_if_its_cluster_is_gone(void **state)
{
	(void)state;
	make_machines();
	says(path("enter one init --address 127.0.0.1:%d >/dev/null; echo saved >one/f\n"
		  "on one snapshot save plain >/dev/null; echo lost >one/f\n"
		  "enter web join $(on one token --mirror web | cut -d' ' -f3) >/dev/null\n"
		  "enter two init --from plain --address 127.0.0.1:%d >/dev/null\n"
		  "on two token --mirror web | cut -d' ' -f3 >t",
		  free_port(), free_port()),
	     "");
	refuses("enter web join $(cat t)", 1, "follows another cluster");
	says("stop one.data; soon 'grep \"not following\" web/@status'; cat web/f\n"
	     "enter web join $(cat t) >/dev/null; cat web/f",
	     "lost\nsaved\n");
}

static void a_clone_gets_its_own_row_and_is_missed_until_it_is_forgotten(void **state)
{
	(void)state;
	start_member(true);
	says("$ctl --timeout 30s join $(token --mirror web) $PWD/web --data web.data \\\n"
	     "  --config web.conf --no-service >/dev/null; stop web.data; . web.conf/web.conf\n"
	     "for n in twin clone; do cp -a web.data $n.data; mkdir $n; done\n"
	     "for n in web twin; do ${ctl%ctl}fs $n.data $n -o $OPTIONS; done\n"
	     "unshare -u sh -c \"hostname clone; ${ctl%ctl}fs clone.data clone -o $OPTIONS\"\n"
	     "soon '[ $(ctl1 mirror list | grep -c current) = 3 ]'\n"
	     "soon 'grep -ra \"mirror/web clone\" $d1/store'; stop clone.data",
	     "");
	assert_int_equal(node_end(cluster, 0), 0);
	node_start(cluster, 0);
	says("ctl1 mirror list | grep -c '^clone .* missing'; mkdir new; touch new/f", "1\n");
	refuses("ctl1 publish new a --wait >/dev/null", 3, "the mirror clone (web) lacks");
	refuses("ctl1 mirror forget nobody", 1, "no such mirror");
	says("ctl1 doctor >found || grep -c '^fault  *mirrors .* clone' found\n"
	     "ctl1 $(grep -o 'mirror forget [a-z]*' found); ctl1 mirror forget --missing\n"
	     "ctl1 doctor >found; touch new/g; ctl1 publish new a --wait | tail -n 1",
	     "1\nforgot clone (web)\n2 of 2 mirrors have it\n");
}

static void the_remedies_for_a_stopped_node_work_without_systemd(void **state)
{
	(void)state;
	make_machines();
	says(path("cat >inside <<'END'\n"
		  ". ./machines.sh; unset -f tallyctl tallyfs\n"
		  "mount --bind etc /etc; mount -t tmpfs run /run; mkdir -p deep/m\n"
		  "tallyctl --timeout 30s init deep/m --data one.data --address 127.0.0.1:%d >out\n"
		  "echo kept >deep/m/f; umount deep/m; flock one.data/lock true; rm -r deep\n"
		  "tallyctl doctor >said || echo $?; grep -c 'systemctl\\|journalctl' said || :\n"
		  "remedy 'run `(?=mkdir)'; remedy 'run `'; cat deep/m/f\n"
		  "tallyctl doctor >said; umount deep/m\n"
		  "END\n"
		  "mkdir etc; cp /etc/passwd /etc/group etc\n"
		  "PATH=${ctl%%/*}:$PATH unshare -m sh -e inside",
		  free_port()),
	     "1\n0\nkept\n");
}

static void the_remedies_for_a_mirror_work_as_printed(void **state)
{
	(void)state;
	start_member(true);
	says("enter web join $(token --mirror web) >/dev/null; ctl1 mirror revoke web >/dev/null\n"
	     "soon 'grep revoked web/@status'; fails on web doctor\n"
	     "line=$(remedy '-> run `' '' s/LABEL/web/)\n"
	     "enter web ${line#tallyctl} >/dev/null; on web doctor >found\n"
	     "fails on web status --hash; at=web.data; remedy 'see `' | grep -c ' healthy'\n"
	     "fails ctl1 mirror forget nobody; at=$d1; remedy 'see ' | grep -c '^web '",
	     "1\n1\n");
	assert_int_equal(node_end(cluster, 0), 0);
	says("rm -r $d1", "");
	node_start(cluster, 0);
	says("echo wiped >$m1/f; soon 'grep \"mirror reset\" web/@status'\n"
	     "fails on web doctor; proposed '-> .*run `' >own; proposed '^fault .*run `' | cmp - "
	     "own\n"
	     "fails ctl1 doctor; proposed '-> run `' | cmp - own\n"
	     "fails $ctl recover web.data; at=web.data; proposed 'then run ' ' here' | cmp - own\n"
	     "remedy 'then run ' ' here' >/dev/null; cat web/f; on web doctor >found",
	     "wiped\n");
	/* doctor names only ten mirrors. */
	says("for i in $(seq 10); do\n"
	     "  tallyfs $i.data -o nomount,name=m$i,mirror=$(cat "
	     "client),secret=$PWD/web.conf/web.key\n"
	     "  soon \"on $i get f\"; done",
	     "");
	assert_int_equal(node_end(cluster, 0), 0);
	says("rm -r $d1", "");
	node_start(cluster, 0);
	/* The wiped member knows no mirror until that asks again. */
	says("soon '! ctl1 doctor >said && grep \"more mirrors\" said'\n"
	     "remedy '-> `(?=.*names them)' | grep -c refused",
	     "11\n");
}

static void the_remedies_for_the_key_of_a_mirror_work_as_printed(void **state)
{
	(void)state;
	start_member(true);
	says("start() { tallyfs $PWD/web.data web -o mirror=$(cat client)${1-,secret=$PWD/key}; }\n"
	     "renew() { remedy \"$1\" '' s/LABEL/web/ >key; }\n"
	     "mkdir web; touch key; chmod 600 key\n"
	     "fails start ''; renew 'output of `'; start; stop web.data\n"
	     "for spoil in ': >key' 'cp secret key' 'truncate -s -9 key'; do\n"
	     "  eval \"$spoil\"; fails start; renew '`'; start; cat web/a/f; stop web.data; done\n"
	     "start; : >key; fails on web doctor; renew '-> it must be the output of `'; on web "
	     "doctor >found\n"
	     "ctl1 mirror revoke web >/dev/null; soon 'grep revoked web/@status >said'\n"
	     "renew 'new one with `'; signal HUP web.data; soon 'grep \"health: ok\" web/@status'",
	     "a\na\na\n");
	says("fails ctl1 mirror key site/web; remedy 'run ' ' first' >key; ctl1 mirror key "
	     "site/web >key\n"
	     "fails ctl1 mirror revoke forgotten; remedy 'see ' ';' | grep -c ' web  *0 "
	     ".*current'\n"
	     "remedy 'run ' ' first' >key; ctl1 mirror revoke forgotten",
	     "1\nrevoked forgotten\n");
}

static void the_remedies_of_join_on_a_mirror_work_as_printed(void **state)
{
	(void)state;
	start_member(true);
	says("again() { line=$(remedy 'run ' ' (on a member|again)' s/LABEL/web/)\n"
	     "  enter $1 ${line#tallyctl} >/dev/null; cat $1/a/f; }\n"
	     "token --mirror web --ttl 1 >brief; made=$(date +%s)\n"
	     "token --mirror web --once >t; enter w1 join $(cat t) >/dev/null\n"
	     "fails enter w2 join $(cat t); again w2\n"
	     "token --mirror web >t; ctl1 mirror revoke web >/dev/null\n"
	     "fails enter w3 join $(cat t); again w3\n"
	     "fails enter w4 init -o mirror=$(cat client) --address $(cat free); again "
	     "w4\n"
	     "soon '[ $(date +%s) -gt $((made + 1)) ]'; fails enter w5 join $(cat brief); again w5",
	     "a\na\na\na\n");
	says("leave() { at=$1.data; remedy 'run ' ' first' >left; mv left said; at=$d1; remedy "
	     "'one of them: '; }\n"
	     "fails enter w5 join $(token --mirror db); leave w5; enter w5 join $(token --mirror "
	     "db) >found\n"
	     "fails enter w4 init; leave w4; enter w4 init --address $(cat free) >found\n"
	     "on w4 token --mirror web | cut -d' ' -f3 >t\n"
	     "fails enter w3 join $(cat t); leave w3; enter w3 join $(cat t) >found",
	     "forgot w5 (web)\nforgot w4 (web)\nforgot w3 (web)\n");
}

static void the_remedies_of_join_and_leave_on_a_member_work_as_printed(void **state)
{
	(void)state;
	make_machines();
	says(path("two='--address 127.0.0.1:%d'; three='--address 127.0.0.1:%d'; at=one.data\n"
		  "again() { line=$(remedy 'run ' ' on a member'); n=$1; shift\n"
		  "  enter $n ${line#tallyctl} \"$@\" >/dev/null; cat $n/f; }\n"
		  "enter one init --address 127.0.0.1:%d >/dev/null; echo 1 >one/f\n"
		  "on one token --ttl 1 | cut -d' ' -f3 >brief; made=$(date +%%s)\n"
		  "on one token | cut -d' ' -f3 >t; fails on one token revoke 1; remedy 'see ' | "
		  "grep -qw member\n"
		  "on one token revoke $(cat t) >/dev/null; fails enter two join $(cat t) $two; "
		  "again two $two\n"
		  "soon '[ $(date +%%s) -gt $((made + 1)) ]'\n"
		  "fails enter three join $(cat brief) $three; again three $three\n"
		  "on one token | cut -d' ' -f3 >t\n"
		  "remove() { on one member remove three >/dev/null\n"
		  "  soon 'enter three init >said 2>&1 || :; grep \"was removed\" said'; }\n"
		  "remove; remedy 'run ' ', or' \"s|tallyctl join TOKEN|enter three join $(cat t) "
		  "$three|\" >found\n"
		  "cat three/f; remove; at=three.data; remedy ', or ' >found; [ ! -e three.data ]\n"
		  "enter three join $(cat t) $three >found; stop three.data; fails on three leave\n"
		  "at=one.data; remedy 'run ' ' on another member' s/NAME/three/",
		  free_port(), free_port(), free_port()),
	     "1\n1\n1\nremoved three\n");
}

#define TEST(name) cmocka_unit_test_teardown(name, stop_machines)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_key_stays_the_same_until_it_is_revoked),
		TEST(revocations_survive_restore_and_recover),
		TEST(a_token_works_after_a_plain_init_and_join),
		TEST(the_default_client_port_moves_with_its_member),
		TEST(a_token_joins_many_machines_until_it_is_revoked),
		TEST(a_feeder_makes_keys_and_follows_a_change_of_the_cluster_key),
		TEST(the_commands_for_members_know_a_mirror),
		TEST(reset_returns_when_the_mount_shows_the_new_history),
		TEST(join_leaves_nothing_behind_if_no_upstream_gives_a_copy),
		TEST(join_returns_when_the_new_key_is_in_effect),
		TEST(a_stopped_copy_is_listed_after_a_restore),
		TEST(one_backup_is_enough_for_a_new_machine),
		TEST(tokens_are_listed_revoked_and_used_once),
		TEST(a_mirror_outlives_all_members_that_it_was_given),
		TEST(join_mends_a_mirror_only_if_its_cluster_is_gone),
		TEST(a_clone_gets_its_own_row_and_is_missed_until_it_is_forgotten),
		TEST(the_remedies_for_a_stopped_node_work_without_systemd),
		TEST(the_remedies_for_a_mirror_work_as_printed),
		TEST(the_remedies_for_the_key_of_a_mirror_work_as_printed),
		TEST(the_remedies_of_join_on_a_mirror_work_as_printed),
		TEST(the_remedies_of_join_and_leave_on_a_member_work_as_printed),
		TEST(reset_fails_below_a_mirror_that_has_the_old_history),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
