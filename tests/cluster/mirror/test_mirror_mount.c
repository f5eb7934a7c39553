/* Tests the mount and the ordinary commands on a mirror. n1 is the member, and n2 its mirror. */
#include "base/error.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"
#include "tests/lib/victim.h"

#include "store/machine/mvcc/copy.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

/* `caught_up` passes a read barrier on the mirror. `soon` repeats a check, but on an idle machine
 * not as long as a cached name lasts. `shown` waits until the mirror has settled, and checks once.
 * `user` runs a command without privileges. */
#define PRELUDE                                                                                    \
	"caught_up() { ctl2 status --health >/dev/null; }\n"                                       \
	"soon() { for _ in $(seq ${2:-300}); do eval \"$1\" 2>/dev/null && return; sleep 0.02; "   \
	"done; "                                                                                   \
	"echo \"never: $1\" >&2; false; }\n"                                                       \
	"shown() { caught_up; soon 'grep -qx \"tallyfs_settled 1\" $m2/@metrics' 1500; "           \
	"eval \"$1\" 2>/dev/null || { echo \"not shown: $1\" >&2; false; }; }\n"                   \
	"user() { setpriv --reuid 1234 --regid 1234 --clear-groups \"$@\"; }\n"                    \
	"fails() { w=$1; shift; if e=$(\"$@\" 2>&1); then e=success; fi; "                         \
	"case $e in *\"$w\"*) ;; *) echo \"$*: $e\" >&2; false;; esac; }\n"                        \
	"revision() { sed -n 's/^revision: //p' $m1/@status; }\n"

static void says(const struct cluster *c, const char *script, const char *out)
{
	script_says(c, path(". ./prelude; %s", script), out);
}

/* Starts a member with a small tree, and a mirror of etc/web. */
static struct cluster *start(const char *options)
{
	struct cluster *c = mirrors_cluster(1, NULL);

	assert_int_equal(file_write(path("%s/prelude", c->dir), PRELUDE), 0);
	says(c,
	     "chmod 755 .; cd $m1; mkdir -p etc/web/sub etc/db; echo one >etc/web/f; "
	     "echo in >etc/web/sub/g; seq 30000 >etc/web/big; echo secret >etc/db/password",
	     "");
	mirror_up(c, mirror_key_file(c, 0, "web --only etc/web"), "1", options);
	mirror_sync(c, 1);
	return c;
}

static void every_change_is_refused(const struct cluster *c)
{
	says(c,
	     "cd $m2/etc/web; for as in env user; do "
	     "for change in 'echo x >f' 'echo x >>f' 'echo x >new' 'truncate -s 0 f' 'mkdir d' "
	     "'mkfifo p' 'ln -s f l' 'ln f h' 'mv f g' 'rm -f f' 'rmdir empty' 'chmod 600 f' "
	     "'chgrp 1234 f' 'touch -c f' 'setfattr -n user.a -v 1 f' 'setfattr -x user.b f'; "
	     "do fails 'Read-only file system' $as sh -c \"$change\"; done; done; cat f; ls",
	     "one\nbig\nempty\nf\nsub\n");
}

static void nothing_can_be_changed(const char *options)
{
	struct cluster *c = start(options);

	says(c,
	     "cd $m1/etc/web; mkdir empty; chown 1234 . f; caught_up; "
	     "shown '[ $(stat -c %u $m2/etc/web $m2/etc/web/f | uniq) = 1234 ]'",
	     "");
	every_change_is_refused(c);
	says(c,
	     "$(dirname $ctl)/tallyfs $d2 $m2 -o remount,rw; findmnt -no OPTIONS $m2 | cut -d, -f1",
	     "ro\n");
	says(c, "mount -i -o remount,rw $m2; findmnt -no OPTIONS $m2 | cut -d, -f1", "rw\n");
	every_change_is_refused(c);
}

static void a_mirror_is_read_only_whatever_the_mount_says(void **state)
{
	(void)state;
	nothing_can_be_changed("rw");
}

static void also_with_inotify(void **state)
{
	(void)state;
	nothing_can_be_changed("inotify");
}

static void locks_are_local(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "exec 3<$m2/etc/web/f; flock -n 3; flock -n $m1/etc/web/f echo member; "
	     "flock -n $m2/etc/web/f true || echo held; exec 3<&-; flock -n $m2/etc/web/f echo "
	     "free; "
	     "python3 -c 'import fcntl, sys; fcntl.lockf(sys.stdin, fcntl.LOCK_SH)' <$m2/etc/web/f",
	     "member\nheld\nfree\n");
}

static void a_lock_brings_the_newest_version(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "exec 3<$m2/etc/web/f; cat <&3\n"
	     "for lock in 'flock(3, LOCK_SH)' 'flock(3, 2)' 'lockf(3, LOCK_SH | LOCK_NB)'; do\n"
	     "  printf %s \"$lock\" >$m1/etc/web/f; caught_up\n"
	     "  python3 -c \"from fcntl import *; import os; $lock\n"
	     "print(os.fstat(3).st_size, os.pread(3, 99, 0) == b'$lock')\"\n"
	     "done\n"
	     "flock -sn $m2/etc/web/f true || echo held\n",
	     "one\n17 True\n11 True\n27 True\nheld\n");
}

static void lock_waiters_are_woken_and_interrupted(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     path("f=$m2/etc/web/f; exec 3<$f 4<$f; flock -s 3; flock -sn $f echo shared\n"
		  "flock -w 0.1 4 || echo interrupted\n"
		  "(exec 3<&-; exec flock 4) & soon \"grep -q '^%d ' /proc/$!/syscall\"\n"
		  "echo two >$m1/etc/web/f; caught_up; exec 3<&-; wait $!; cat <&4\n"
		  "flock -sn $f true || echo held; flock -s 4; flock -sn $f echo shared\n"
		  "flock -u 4; flock -n $f echo free\n",
		  SYS_flock),
	     "shared\ninterrupted\ntwo\nheld\nshared\nfree\n");
}

static void locks_outlast_the_daemon_of_a_kept_mount(void **state)
{
	struct cluster *c = start("keep_mount=60s");

	(void)state;
	victim_choose(c, 0);
	int fd = open(path("%s/etc/web/f", c->nodes[1].mount), O_RDONLY | O_CLOEXEC);
	assert_int_equal(flock(fd, LOCK_EX), 0);
	int status = open(path("%s/@status", c->nodes[1].mount), O_RDONLY | O_CLOEXEC);
	for (int round = 0; round < 3; round++) {
		kill(c->nodes[1].pid, round == 1 ? SIGTERM : SIGKILL);
		assert_int_equal(waitpid(c->nodes[1].pid, NULL, 0), c->nodes[1].pid);
		c->nodes[1].pid = 0;
		victim_spawn_other(1);
		node_wait(c, 1);
		says(c, "flock -sn $m2/etc/web/f echo free || echo held",
		     round < 2 ? "held\n" : "free\n");
		if (round == 1)
			assert_int_equal(flock(fd, LOCK_UN), 0);
	}
	assert_true(lseek(status, 0, SEEK_END) > 0);
	close(status);
	close(fd);
}

/* On Linux 5.10, sendfile(2) passes a line of @watch on and waits for more. So it has a thread. */
static void sendfile_finds_no_control_file_empty(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "python3 - $m1 <<'END'\n"
	     "import errno, os, shutil, sys, threading\n"
	     "m = sys.argv[1]; r, w = os.pipe()\n"
	     "def send(fd):\n"
	     "    try: return os.sendfile(w, fd, None, 60000)\n"
	     "    except OSError as e: assert e.errno == errno.EINVAL\n"
	     "    return os.write(w, os.read(fd, 60000))\n"
	     "def cat(fd): return os.read(r, send(fd))\n"
	     "for name in '@status', '@members', '@metrics':\n"
	     "    assert cat(os.open(f'{m}/{name}', 0)), name\n"
	     "    for fd in (os.open(f'{m}/{name}', 0) for _ in range(3)):\n"
	     "        text = os.pread(fd, 60000, 0)\n"
	     "        assert cat(fd) == text and os.fstat(fd).st_size == len(text), name\n"
	     "    assert open(shutil.copyfile(f'{m}/{name}', 'copy')).read()[-1] == '\\n'\n"
	     "fd = os.open(m + '/@watch', 0); os.mkdir(m + '/new')\n"
	     "threading.Thread(target=lambda: (send(fd), os.close(w)), daemon=True).start()\n"
	     "assert b'new' in os.read(r, 60000)\n"
	     "END\n",
	     "");
}

/* tar and web servers send as many bytes as fstat(2) shows. */
static void each_reader_of_a_control_file_sees_its_own_size(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "python3 - $m1 <<'END'\n"
	     "import os, subprocess, sys\n"
	     "m = sys.argv[1]; fd = os.open(m + '/@metrics', 0); size = len(os.read(fd, 1 << 20))\n"
	     "for i in range(100): os.mkdir(f'{m}/{i}')\n"
	     "assert len(subprocess.check_output(['cat', m + '/@metrics'])) != size\n"
	     "print(os.fstat(fd).st_size - size, os.lseek(fd, 0, os.SEEK_END) - size)\n"
	     "END\n",
	     "0 0\n");
}

static void doctor_warns_of_a_mount_over_a_file(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "touch local; mkdir view; mkfifo ready; exec 5<>ready\n"
	     "warnings() { { $1 doctor || :; } | sed -n 's/.*mount over a file.* changes //p'; }\n"
	     "warnings ctl1\n"
	     "unshare -m sh -ec \"mount --bind local $m1/etc/web/f\n"
	     "  mount -t tmpfs none $m1/etc/db; mount --bind $m2/etc/web view\n"
	     "  mount --bind local view/sub/g; echo >&5; exec sleep 60\" &\n"
	     "timeout 30 head -n 1 <&5; warnings ctl1; warnings ctl2; kill $!\n",
	     "\netc/web/f\netc/web/sub/g\n");
}

static void history_reads_well_without_an_upstream(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "ctl1 put etc/web/f 'two\n' >/dev/null; revision >two; date -u +%FT%T.%NZ >time; "
	     "echo x >$m1/etc/db/x; revision >gap; ctl1 put etc/web/f 'three\n' >/dev/null; "
	     "revision >three; echo y >$m1/etc/db/y; caught_up",
	     "");
	assert_int_equal(node_end(c, 0), 0);
	says(c,
	     "f=$m2/etc/web/f; cat $f $f@-1 $f@-2 $f@$(cat gap) $f@$(cat time) "
	     "$m2/@$(cat gap)/etc/web/f; ls $f@ | wc -l; ls $m2/@$(cat gap)/etc; "
	     "cat $m2/@members $m2/@metrics >/dev/null; [ $(stat -f -c %b $m2) -gt 0 ]; "
	     "ctl2 get etc/web/f; ctl2 get etc/web/f --rev $(cat gap)",
	     "three\ntwo\none\ntwo\ntwo\ntwo\n3\nweb\nthree\ntwo\n");
	says(c,
	     "ctl2 log --all | awk '{print $NF}'; ctl2 log | awk '{print $NF}' | uniq; "
	     "ctl2 show $(cat three) | tail -1; ctl2 diff $(cat gap) | tail -2; "
	     "ctl2 diff $(cat two) $(cat gap); [ $(ctl2 blame etc/web/f | awk '{print $1}') = "
	     "$(cat three) ]; "
	     "$ctl --endpoints $d2 watch etc/web/f --rev $(cat gap) >events & "
	     "soon 'grep -q $(cat three) events'; kill $!; wc -l <events; "
	     "read -r number _ <$m2/@$(cat gap)/@watch; [ $number = $(cat three) ]",
	     "etc/web/f\netc/web/f\netc/web/f\n+three\n-two\n+three\n1\n");
	script_refuses(c, "ctl2 show $(cat gap)", 1, "changed nothing in the paths of this mirror");
	script_refuses(
		c, "$ctl --endpoints $d2 --timeout 200ms get etc/web/f --consistency linearizable",
		3, "");
}

static void on_change_runs_without_an_upstream(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     path("$ctl --endpoints $d2 on-change etc/web --settle 500ms -- cp $m2/etc/web/f seen "
		  "2>said & trap \"kill $!; kill -CONT %d\" EXIT; soon 'grep -q watching said'; "
		  "echo two >$m1/etc/web/f; caught_up; kill -STOP %d; soon 'grep -q two seen'",
		  c->nodes[0].pid, c->nodes[0].pid),
	     "");
}

/* Adds a revision to the store of a stopped mirror, after a million revisions in other paths. */
static void add_gap(const char *data)
{
	const struct mvcc_config config = {.dir = path("%s/store", data), .sparse = true};
	struct record r;
	struct mvcc *m;
	struct error why;

	assert_int_equal(mvcc_open(&config, &m, &why), 0);
	assert_int_equal(mvcc_get(m, (struct span){"etc/web/f", 9}, 0, &r), 0);
	const int64_t time_ns = mvcc_last_time(m) + 1;
	r.modified.main = mvcc_revision(m) + 1000001;
	r.mode ^= 0100;
	mvcc_begin_at(m, r.modified.main);
	mvcc_put(m, &r);
	mvcc_end(m, time_ns);
	record_done(&r);
	mvcc_close(m);
}

static void log_does_not_walk_through_a_gap(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c, "echo two >$m1/etc/web/sub/g; caught_up", "");
	assert_int_equal(node_end(c, 0), 0);
	assert_int_equal(node_end(c, 1), 0);
	add_gap(c->nodes[1].data);
	node_start(c, 1);
	says(c,
	     "(ctl2 log; ctl2 log --all) | awk '{print $NF}'; "
	     "grep -E 'requests_total.*\"(log|saves)\"' $m2/@metrics | cut -d' ' -f2",
	     "etc/web/f\netc/web/sub/g\netc/web/f\netc/web/sub/g\n1\n1\n");
}

static void commands_for_members_say_where_to_go(void **state)
{
	static const char *const commands[] = {"put etc/web/f x",
					       "del etc/web/f",
					       "undo",
					       "rollback etc/web/f $(cat first)",
					       "publish local etc/web",
					       "lease revoke 5",
					       "lease list",
					       "compact $(cat first)",
					       "member add n9 127.0.0.1:1",
					       "member remove n1",
					       "member list",
					       "move-leader n1",
					       "token",
					       "token --mirror web",
					       "token --mirror web/x",
					       "mirror revoke web",
					       "snapshot save backup",
					       "on-change etc/web --rolling -- true"};
	struct cluster *c = start(NULL);

	(void)state;
	says(c, "mkdir local; echo x >local/f; revision >first; echo two >$m1/etc/web/f; caught_up",
	     "");
	for (size_t i = 0; i < sizeof(commands) / sizeof(*commands); i++)
		script_refuses(c, path("ctl2 %s", commands[i]), 1, "run this on a member");
	script_refuses(c, "ctl2 status --hash", 1, "this machine is a mirror");
	says(c, "[ ! -e backup ]; cat $m1/etc/web/f", "two\n");
}

/* The mirror sees each of these moves as a deletion or a creation. */
static void cross_the_border(const char *options)
{
	struct cluster *c = start(options);

	says(c,
	     "cd $m2/etc/web; exec 3<f 4<big; for round in 1 2; do "
	     "mv $m1/etc/web/f $m1/etc/web/big $m1/etc/db; caught_up; fails 'No such' cat f; "
	     "shown '[ $(stat -L -c %h /dev/fd/3) = 0 ] && [ ! -e big ]'; "
	     "echo $round >>$m1/etc/db/f; mv $m1/etc/db/f $m1/etc/db/big $m1/etc/web; caught_up; "
	     "tail -1 f; seq 30000 | cmp - big; shown '[ $(stat -c %h f big | uniq) = 1 ]'; "
	     "shown '[ $(stat -L -c %h /dev/fd/3) = 1 ]'; done; head -1 <&3; tail -1 <&4",
	     "1\n2\none\n30000\n");
	says(c,
	     "cd $m2/etc/web/sub; cat g; mv $m1/etc/web/sub $m1/etc/db; caught_up; "
	     "shown '[ ! -e g ] && [ ! -e $m2/etc/web/sub ]'; echo back >$m1/etc/db/sub/g; "
	     "mv $m1/etc/db/sub $m1/etc/web; shown 'grep -q back $m2/etc/web/sub/g'",
	     "in\n");
	says(c,
	     "exec 3<$m2/etc/web/big; mv $m1/etc/web $m1/web; caught_up; ls $m2/etc; "
	     "shown '[ ! -e $m2/etc/web ]'; mv $m1/web $m1/etc; shown '[ -e $m2/etc/web/f "
	     "]'; "
	     "mv $m1/etc $m1/old; echo file >$m1/etc; caught_up; ls $m2; "
	     "shown '[ ! -e $m2/etc ]'; rm $m1/etc; mv $m1/old $m1/etc; caught_up; "
	     "shown 'diff -r $m1/etc/web $m2/etc/web'; ls $m2/etc; tail -1 <&3",
	     "web\n30000\n");
}

static void files_leave_and_come_back(void **state)
{
	(void)state;
	cross_the_border(NULL);
}

static void also_if_linearizable(void **state)
{
	(void)state;
	cross_the_border("consistency=linearizable");
}

static void also_if_linearizable_with_inotify(void **state)
{
	(void)state;
	cross_the_border("consistency=linearizable,inotify");
}

/* A remount fails with EBUSY during a replay. So the test waits until the daemon has closed the
 * clone of the mount, whose descriptor shows as "/". */
static void inotify_reports_moves_across_the_border(void **state)
{
	linux_require(LINUX_MOUNT_SETATTR);
	struct cluster *c = start("inotify");

	(void)state;
	says(c,
	     "inotifywait -m -e create,delete,close_write --format '%e %f' $m2/etc/web >events "
	     "2>said & "
	     "trap \"kill $!\" EXIT; soon 'grep -q established said'; (cd $m1/etc; echo two "
	     ">web/f; "
	     "mv web/sub db; mv db/sub web); soon 'grep -q CREATE events'; "
	     "soon '! ls -l /proc/$(cut -d\" \" -f1 $d2/lock)/fd | grep -q \" -> /$\"'; "
	     "mount -i -o remount,ro $m2; rm $m1/etc/web/f; soon 'grep -q \"DELETE f\" events'; "
	     "cat events",
	     "CLOSE_WRITE,CLOSE f\nDELETE,ISDIR sub\nCREATE,ISDIR sub\nDELETE f\n");
}

/* Makes the mirror jump: it is frozen while the member changes files and compacts its history. The
 * script `before` runs first, and `after` once the mirror has jumped. */
static void jump(const char *options, const char *before, const char *after, const char *out)
{
	struct cluster *c = start(options);
	const int pid = c->nodes[1].pid;

	says(c, "ln -s old $m1/etc/web/link; caught_up", "");
	/* The frozen mirror may have a long poll open, which the member answers with the first
	 * change. */
	says(c,
	     path("w=$m2/etc/web; %s; kill -STOP %d; "
		  "(trap 'kill -CONT %d' EXIT; cd $m1/etc/web; chmod 751 ..; chmod 755 ..; "
		  "ln -sfn new link; echo two >f; rm -r sub; ctl1 compact $(revision) >/dev/null); "
		  "caught_up; %s",
		  before, pid, pid, after),
	     out);
}

/* Cached names expire in the order of their changes. So the link must be new as soon as a later
 * change shows. A wait for the link itself could last until its name times out. */
static void a_jump_reaches_cached_names_and_spares_open_files(void **state)
{
	(void)state;
	linux_require(LINUX_NO_FLUSH);
	jump(NULL, "exec 3<$w/big 4<$w/f; readlink $w/link; cat $w/sub/g",
	     "ln -s 1 $m1/etc/web/next; caught_up; soon '[ -L $w/next ]'; "
	     "ln -sfn 2 $m1/etc/web/next; soon '[ $(readlink $w/next) = 2 ]'; readlink $w/link; "
	     "soon '[ ! -e $w/sub ]'; cat $w/f; tail -1 <&3; cat <&4",
	     "old\nin\nnew\ntwo\n30000\none\n");
}

static void a_jump_raises_events_for_changed_files(void **state)
{
	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	jump("inotify",
	     "inotifywait -m -e close_write --format %f $w >events 2>said & trap \"kill $!\" EXIT; "
	     "soon 'grep -q established said'",
	     "soon 'grep -q f events'; cat events", "f\n");
}

/* A repair stores every file again, under a newer revision. Saves in other paths raise the revision
 * meanwhile, so that the mirror can keep its mount. */
static void known_files_can_be_read_after_a_repair(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	assert_int_equal(node_end(c, 1), 0);
	says(c,
	     "at=$(grep -abo 12345 $d2/store/data.mdb | sed -n '1s/:.*//p'); "
	     "printf X | dd of=$d2/store/data.mdb bs=1 seek=$at conv=notrunc status=none",
	     "");
	node_stop(c, 0);
	node_start(c, 1);
	says(c,
	     path("w=$m2/etc/web; exec 3<$w/big; stat $w/f $w/sub/g >/dev/null; kill -CONT %d; "
		  "while [ ! -e done ]; do echo x >>$m1/etc/db/x; done & trap 'touch done; wait' "
		  "EXIT; "
		  "until [ $(grep -c 'copied a snapshot' log2) = 2 ]; do sleep 0.02; done; "
		  "soon 'diff -r $m1/etc/web $w'",
		  c->nodes[0].pid),
	     "");
	node_continue(c, 0);
}

static void directories_above_the_paths_keep_users_out(void **state)
{
	struct cluster *c = start(NULL);

	(void)state;
	says(c,
	     "f=etc/web/f; echo two >$m1/$f; caught_up; past=$m2/@$(revision)/$f; user cat "
	     "$m2/$f@-1 $past; "
	     "closed() { shown '! user cat $m2/$f >/dev/null'; "
	     "for name in $m2/$f $m2/$f@-1 $past; do fails denied user cat $name; done; }; "
	     "opened() { shown 'user cat $m2/$f >/dev/null'; }; "
	     "for above in $m1/etc $m1; do chmod 750 $above; closed; chmod 755 $above; opened; "
	     "setfacl -m u:1234:- $above; closed; setfacl -b $above; opened; done; "
	     "mv $m1/$f $m1/etc/db; caught_up; fails denied user cat $past",
	     "one\ntwo\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_mirror_is_read_only_whatever_the_mount_says,
					  cluster_teardown),
		cmocka_unit_test_teardown(also_with_inotify, cluster_teardown),
		cmocka_unit_test_teardown(locks_are_local, cluster_teardown),
		cmocka_unit_test_teardown(a_lock_brings_the_newest_version, cluster_teardown),
		cmocka_unit_test_teardown(lock_waiters_are_woken_and_interrupted, cluster_teardown),
		cmocka_unit_test_teardown(locks_outlast_the_daemon_of_a_kept_mount,
					  cluster_teardown),
		cmocka_unit_test_teardown(sendfile_finds_no_control_file_empty, cluster_teardown),
		cmocka_unit_test_teardown(each_reader_of_a_control_file_sees_its_own_size,
					  cluster_teardown),
		cmocka_unit_test_teardown(doctor_warns_of_a_mount_over_a_file, cluster_teardown),
		cmocka_unit_test_teardown(history_reads_well_without_an_upstream, cluster_teardown),
		cmocka_unit_test_teardown(on_change_runs_without_an_upstream, cluster_teardown),
		cmocka_unit_test_teardown(log_does_not_walk_through_a_gap, cluster_teardown),
		cmocka_unit_test_teardown(commands_for_members_say_where_to_go, cluster_teardown),
		cmocka_unit_test_teardown(files_leave_and_come_back, cluster_teardown),
		cmocka_unit_test_teardown(also_if_linearizable, cluster_teardown),
		cmocka_unit_test_teardown(also_if_linearizable_with_inotify, cluster_teardown),
		cmocka_unit_test_teardown(inotify_reports_moves_across_the_border,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_jump_raises_events_for_changed_files, cluster_teardown),
		cmocka_unit_test_teardown(a_jump_reaches_cached_names_and_spares_open_files,
					  cluster_teardown),
		cmocka_unit_test_teardown(known_files_can_be_read_after_a_repair, cluster_teardown),
		cmocka_unit_test_teardown(directories_above_the_paths_keep_users_out,
					  cluster_teardown),
	};
	/* FUSE refuses the new system calls with which util-linux 2.39 and later remount. */
	setenv("LIBMOUNT_FORCE_MOUNT2", "always", 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
