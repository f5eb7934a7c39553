/* Runs the commands that messages propose, as they are printed. Remedies that need mirrors, tokens
 * or several members are tested where these are. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#define PATIENT "timeout=30s,publish_idle=0"
/* `stop DATA` ends a daemon. `soon` repeats a command until it succeeds. */
#define WORDS                                                                                      \
	"stop() { kill $(cut -d' ' -f1 $1/lock); flock -w 30 $1/lock true; }\n"                    \
	"soon() { i=0; until eval \"$1\" >/dev/null 2>&1; do\n"                                    \
	"  [ $((i += 1)) -lt 600 ] || { echo \"never: $1\" >&2; exit 1; }; sleep 0.05; done; }\n"

static struct cluster *c;

static void says(const char *script, const char *out)
{
	assert_int_equal(file_write(path("%s/words", c->dir), SCRIPT_REMEDY WORDS), 0);
	script_says(c, path(". ./words; %s", script), out);
}

static int stop_all(void **state)
{
	if (c)
		says("for d in *.data; do [ ! -e $d/lock ] || flock -n $d/lock true || stop $d; "
		     "done",
		     "");
	c = NULL;
	return cluster_teardown(state);
}

static void remedies_for_mistaken_commands(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("mkdir $m1/d $m1/e; echo 1 >$m1/d/f; echo 2 >$m1/e/f\n"
	     "fails ctl1 get d; remedy 'use ' '' 's/^/tallyctl get --keys-only /'\n"
	     "fails ctl1 del d; remedy 'use ' '' 's/^/tallyctl del d /' >out\n"
	     "fails ctl1 del e --prefix; remedy 'use ' ' to' 's/^/tallyctl del e /' >out; ls $m1\n"
	     "fails ctl1 frobnicate; remedy 'try ' | grep -c '^usage: tallyctl'\n"
	     "fails tallyfs; remedy 'see ' '\\)' | grep -c '^usage: tallyfs'\n"
	     "mkdir -p src/.git; fails ctl1 publish src t --exclude .git/\n"
	     "remedy 'write ' '' 's/^/tallyctl publish src t /' >out; ls -A $m1/t",
	     "d/f\n1\n1\n");
}

static void remedies_for_undo_and_publish(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("echo 1 >$m1/f; echo 2 >$m1/f; second=$(sed -n 's/^revision: //p' $m1/@status); echo "
	     "3 >$m1/f\n"
	     "fails ctl1 undo $second; remedy '`' | grep -cx +3\n"
	     "fails ctl1 undo 0s; remedy '`' '`' s/PATH/f/ | grep -c 'nothing to change'\n"
	     "mkdir src; publish() { touch src/$1; ctl1 publish src t --confirm 1h >said; }\n"
	     "publish a; remedy 'you run: ' >out\n"
	     "publish b; fails ctl1 publish src t/x; remedy 'keep it with `' >out\n"
	     "publish c; undone=$(proposed 'publish confirm '); fails ctl1 publish src t/x\n"
	     "remedy 'undo it with `' >out; ls $m1/t; ctl1 lease list\n"
	     "fails ctl1 publish confirm $undone; remedy '`' | grep -c 'root deleted t/c$'",
	     "1\n1\na\nb\nfound 0 leases\n1\n");
}

static void remedies_for_a_roll_that_has_stopped(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT);
	says("trap 'kill -KILL $pids; wait 2>/dev/null' EXIT; for d in $d1 $d2; do\n"
	     "  $ctl --timeout 30s --endpoints $d on-change / --rolling --ttl 3 --settle 0 -- \\\n"
	     "    sh -c 'echo >>runs; test -e mended && touch done' >>log 2>&1 & pids=\"$pids "
	     "$!\"; done\n"
	     "soon '[ $(grep -c watching log) = 2 ]'; mkdir $m1/d; soon 'grep \"resume with\" log "
	     ">said'\n"
	     "wc -l <runs; touch mended; remedy 'resume with `' >out; soon 'test -e done'",
	     "1\n");
}

static void remedies_for_adopt_and_hidden_files(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("chmod 755 .; mkdir -m 700 vault; mkdir vault/v; echo 1 >vault/v/f\n"
	     "fails ctl1 adopt vault/v --name v; remedy 'run: '; ctl1 adopt vault/v --name v "
	     "--private >out\n"
	     "stat -c %a $m1/v",
	     "750\n");
	says("mkdir m; echo hidden >m/f; tallyfs a.data m 2>said; umount m; flock a.data/lock "
	     "true\n"
	     "mv m away; mkdir m; tallyfs a.data m; at=a.data\n"
	     "remedy 'and use ' '' 's|DIR PATH|away /|' >out; cat m/f",
	     "hidden\n");
}

static void remedy_for_a_mount_that_waits_for_its_daemon(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	says("mkdir m; tallyfs a.data m -o keep_mount=60s; at=$PWD/a.data; stop a.data\n"
	     "fails tallyctl doctor; remedy 'unmount with `'\n"
	     "soon '[ ! -e a.data/keeper ]'; ls m",
	     "");
}

static void remedies_for_a_start_that_is_refused(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	says("unset SUDO_UID; chmod 755 .; start() { tallyfs $1 -o nomount$2; }\n"
	     "mkdir -m 777 open; start open/d 2>said; stop open/d\n"
	     "remedy 'run ' ' on it' \"s|\\$| $(proposed 'can write ' ,)|\"; start open/d; stop "
	     "open/d\n"
	     "seq 20 >key; fails start a.data ,secret=key\n"
	     "remedy '\\(' '\\)' 's/$/ key/'; start a.data ,secret=key; stop a.data\n"
	     "mkdir m; fails tallyfs m a.data; remedy 'write: ' '' 's/DATA MOUNTPOINT/a.data m/'\n"
	     "echo to-be-damaged >m/victim; echo kept >m/f; stop a.data\n"
	     "fails tallyfs init m; remedy 'write ' '' 's/.*/tallyfs & m/'; stop init",
	     "");
	says("sed -i s/to-be-damaged/it-is-damaged/ a.data/store/data.mdb\n"
	     "fails tallyfs a.data m; remedy 'alone, `' >out 2>&1; grep -c 'lost: .*victim' out\n"
	     "tallyfs a.data m; cat m/f",
	     "1\nkept\n");
}

static void remedies_for_members_that_are_added_by_hand(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	says(path("a=127.0.0.1:%d; b=127.0.0.1:%d; mkdir a b; at=a.data\n"
		  "second() { tallyfs b.data -f -o nomount,name=b,cluster=a=$a/b=$b >log 2>&1 & }\n"
		  "first() { tallyfs a.data a -o name=a,cluster=a=$a,timeout=30s; }\n"
		  "first; echo 1 >a/f; second; soon 'grep \"not a member\" log >said'\n"
		  "remedy 'waits for ' >out; soon 'ctl1 --endpoints a.data member list | grep \" b"
		  " .*voter\"'\n"
		  "stop a.data; stop b.data; $ctl recover a.data >said 2>&1; first; rm -r b.data\n"
		  "remedy 'machine with: ' '' \"s/NAME HOST:PORT/b $b/\" >out; second\n"
		  "soon 'ctl1 --endpoints a.data member list | grep \" b .*voter\"'; cat a/f",
		  free_port(), free_port()),
	     "1\n");
}

static void remedies_for_doctor_on_a_stopped_node(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	says(path("cat >inside <<'END'\n"
		  ". ./words; mount --bind etc /etc; mount -t tmpfs -o size=48m disk disk; mkdir "
		  "disk/m\n"
		  "at=$PWD/disk/data; echo \"$at $PWD/disk/m tallyfs "
		  "name=a,cluster=a=127.0.0.1:$1\" >/etc/fstab\n"
		  "tallyfs $at -o nomount,name=a,cluster=a=127.0.0.1:$1; stop $at\n"
		  "touch disk/m/local; fails tallyctl doctor; rm disk/m/local\n"
		  "remedy 'unmounts it\\); `'\n"
		  "fails touch disk/m/local; tallyfs $at disk/m -o timeout=30s\n"
		  "for i in 1 2 3; do head -c 1M /dev/urandom >disk/m/f; done\n"
		  "field() { sed -n \"s/^$1: //p\" disk/m/@status; }\n"
		  "soon '[ $(field used_bytes) -gt 3000000 ]'\n"
		  "soon '! tallyctl doctor >said && grep \"^fault  *disks\" said'\n"
		  "remedy 'old history with `' '' s/REV/$(field revision)/ >out\n"
		  "soon '[ $(field used_bytes) -lt 2000000 ]'; stop $at\n"
		  "tallyfs b.data -o nomount,name=b,cluster=b=127.0.0.1:$1\n"
		  "mount -o remount,ro disk; fails tallyctl doctor\n"
		  "remedy '-> `(?=.*has the port)' | grep -c \":$1 .*pid=$(cut -d' ' -f1 "
		  "b.data/lock),\"\n"
		  "remedy 'disk errors in `' >out\n"
		  "END\n"
		  "mkdir etc disk; cp /etc/passwd /etc/group etc; export ctl; unshare -m sh -e "
		  "inside %d",
		  free_port()),
	     "1\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, stop_all)
	const struct CMUnitTest tests[] = {
		STORY(remedies_for_mistaken_commands),
		STORY(remedies_for_undo_and_publish),
		STORY(remedies_for_a_roll_that_has_stopped),
		STORY(remedies_for_adopt_and_hidden_files),
		STORY(remedy_for_a_mount_that_waits_for_its_daemon),
		STORY(remedies_for_a_start_that_is_refused),
		STORY(remedies_for_members_that_are_added_by_hand),
		STORY(remedies_for_doctor_on_a_stopped_node),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
