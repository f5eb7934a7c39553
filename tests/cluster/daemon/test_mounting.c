/* Tests the ways to mount: by mount(8) and fstab, on paths with odd names, and as an ordinary user.
 * It also tests which mount points are refused.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns.
 * - scaled_count reduces a count in slow builds. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define PROMPT_MS 3000

static struct cluster *new_unstarted_node(void)
{
	skip_unless_mounts_work();
	return cluster_new(1, DEFAULT_OPTIONS);
}

/* Runs a shell command that must exit with 0 and keep stderr empty. Returns its output. */
static const char *assert_shell(const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	if (r.status != 0 || r.err_size > 0)
		cluster_fail("%s: status %d, said: %s%s", script, r.status, r.out, r.err);
	const char *out = intern(r.out);
	run_result_free(&r);
	return out;
}

/* Makes this process a subreaper. A background daemon then becomes its child when the daemon's
 * parent exits, so the test can see the daemon exit. */
static void adopt_background_daemons(void)
{
	assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
}

static void stop_adopting_daemons(void)
{
	assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 0), 0);
}

static bool no_child_is_left(void *ctx)
{
	int *bad = ctx, status = 0;
	int pid = waitpid(-1, &status, WNOHANG);
	for (; pid > 0; pid = waitpid(-1, &status, WNOHANG))
		*bad += status != 0;
	return pid < 0 && errno == ECHILD;
}

/* Every adopted daemon must exit by itself with 0, and no other child may remain. */
static void assert_daemons_exit_cleanly(void)
{
	int bad = 0;
	assert_true(wait_until(no_child_is_left, &bad, CLUSTER_WAIT_MS));
	assert_int_equal(bad, 0);
}

/* Moves this process into its own mount namespace. mount(8) ignores PATH, so the program under test
 * appears there where `make install` would put it. The namespace has its own fstab. All users may
 * open /dev/fuse, as on Debian with udev. */
static int enter_own_namespace(void **state)
{
	struct stat st;
	(void)state;
	if (!cluster_can_mount())
		return 0;
	if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
		return -1;
	if (mount("none", "/usr/local/bin", "tmpfs", 0, "mode=755") != 0 ||
	    symlink(tallyfs_binary(), "/usr/local/bin/tallyfs") != 0)
		return -1;
	if (stat("/dev/fuse", &st) != 0 ||
	    mknod("/usr/local/bin/fuse", S_IFCHR | 0666, st.st_rdev) != 0 ||
	    chmod("/usr/local/bin/fuse", 0666) != 0)
		return -1;
	if (mount("/usr/local/bin/fuse", "/dev/fuse", NULL, MS_BIND, NULL) != 0)
		return -1;
	return file_write("/usr/local/bin/fstab", "") != 0 ||
	       mount("/usr/local/bin/fstab", "/etc/fstab", NULL, MS_BIND, NULL) != 0;
}

static bool nothing_is_mounted(void *ctx)
{
	struct stat st, parent;
	char above[PATH_MAX];
	snprintf(above, sizeof(above), "%s/..", (const char *)ctx);
	return stat(ctx, &st) == 0 && stat(above, &parent) == 0 && st.st_dev == parent.st_dev;
}

/* The node is mounted three times: plainly, with all generic options, and read-only. */
static void mount_command_accepts_type_fuse_tallyfs_and_generic_options(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *data = c->nodes[0].data, *m = c->nodes[0].mount;
	adopt_background_daemons();
	assert_shell(formatted("mount -t fuse.tallyfs %s %s -o name=n1", data, m));
	assert_true(mount_answers(m));
	assert_int_equal(file_write(path("%s/f", m), "one"), 0);
	assert_string_equal(assert_shell(formatted("findmnt -n -o SOURCE,FSTYPE -r %s", m)),
			    formatted("%s fuse.tallyfs\n", data));
	assert_non_null(strstr(assert_shell("cat /proc/mounts"),
			       formatted("%s %s fuse.tallyfs rw,", data, m)));
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	/* Pass every option that mount(8) knows for all file systems. */
	assert_shell(
		formatted("mount -t fuse.tallyfs %s %s -o "
			  "defaults,rw,nosuid,nodev,noexec,noatime,_netdev,noauto,nofail,nouser,x-"
			  "systemd.automount,"
			  "x-systemd.mount-timeout=30,x-gvfs-show,comment=ours,relatime,nodiratime,"
			  "lazytime,async,name=n1,consistency=serial",
			  data, m));
	assert_true(file_is(path("%s/f", m), "one"));
	const char *options = assert_shell(formatted("findmnt -n -o OPTIONS %s", m));
	assert_true(strstr(options, "nosuid") && strstr(options, "nodev") &&
		    strstr(options, "noexec"));
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	assert_shell(formatted("mount -t fuse.tallyfs -r %s %s -o name=n1", data, m));
	assert_int_equal(file_write(path("%s/f", m), "two"), -EROFS);
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

/* Mounts a tmpfs with these options on /dev/shm, and starts a node. Returns true if the node
 * distrusts it, and puts LMDB's lock file next to its data instead. */
static bool locks_beside_data(void **state, const char *options)
{
	struct cluster *c = new_unstarted_node();
	const char *data = c->nodes[0].data, *m = c->nodes[0].mount;
	adopt_background_daemons();
	assert_shell(
		formatted("mount -t tmpfs -o %s none /dev/shm && trap 'umount -l /dev/shm' EXIT && "
			  "mount -t fuse.tallyfs %s %s -o name=n1",
			  options, data, m));
	assert_true(mount_answers(m));
	const bool beside = access(path("%s/store/lock.mdb", data), F_OK) == 0;
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
	assert_int_equal(cluster_teardown(state), 0);
	return beside;
}

/* Only root's directory with the sticky bit is safe. */
static void dev_shm_is_not_used_if_other_users_can_swap_its_names(void **state)
{
	assert_false(locks_beside_data(state, "mode=1777"));
	assert_true(locks_beside_data(state, "mode=777"));
	assert_true(locks_beside_data(state, "mode=1777,uid=1"));
}

static void dev_shm_is_not_used_if_it_follows_no_links(void **state)
{
	assert_true(locks_beside_data(state, "nosymfollow"));
}

static void mount_command_reports_an_unknown_option_in_one_line(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	struct run_result r;
	run_shell(&r, "mount -t fuse.tallyfs %s %s -o name=n1,nonsense=1", c->nodes[0].data,
		  c->nodes[0].mount);
	assert_int_not_equal(r.status, 0);
	assert_string_equal(r.err, "tallyfs: unknown option 'nonsense'\n");
	run_result_free(&r);
	assert_false(mount_answers(c->nodes[0].mount));
}

static void write_fstab(const struct cluster *c, const char *options)
{
	const char *line = formatted("# a comment\n%s  %s  fuse.tallyfs  %s  0 0\n",
				     c->nodes[0].data, c->nodes[0].mount, options);
	assert_int_equal(file_write("/etc/fstab", line), 0);
}

static void fstab_entry_mounts_tallyfs_also_after_a_crash(void **state)
{
	static const char *const modes[] = {"linearizable", "serial"};
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *data = c->nodes[0].data, *m = c->nodes[0].mount;
	adopt_background_daemons();
	for (size_t mode = 0; mode < sizeof(modes) / sizeof(modes[0]); mode++) {
		write_fstab(c, formatted("name=n1,consistency=%s,_netdev,nofail", modes[mode]));
		assert_shell(formatted("mount %s", m));
		assert_int_equal(file_write(path("%s/f", m), modes[mode]), 0);
		/* mount -a does nothing when everything is already mounted. */
		assert_shell("mount -a");
		assert_true(file_is(path("%s/f", m), modes[mode]));
		assert_shell(formatted("umount %s", m));
		assert_daemons_exit_cleanly();
		assert_shell("mount -a");
		assert_true(file_is(path("%s/f", m), modes[mode]));
		/* The same fstab line mounts it again after a crash, by the command of doctor. */
		int status, pid = find_daemon_by_argument(data);
		assert_int_equal(kill(pid, SIGKILL), 0);
		assert_true(await_child_exit(pid, PROMPT_MS, &status));
		assert_script_prints(
			c, SCRIPT_REMEDY "fails ctl1 doctor; remedy '-> run `(?=mount)'", "");
		assert_true(file_is(path("%s/f", m), modes[mode]));
		assert_shell(formatted("umount %s", m));
		assert_daemons_exit_cleanly();
	}
	stop_adopting_daemons();
}

static void remount_switches_between_ro_and_rw_but_changes_no_timeout(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *m = c->nodes[0].mount;
	adopt_background_daemons();
	write_fstab(c, "name=n1,nodev");
	assert_shell(formatted("mount %s", m));
	assert_int_equal(file_write(path("%s/f", m), "one"), 0);
	for (int round = 0; round < 2; round++) {
		/* Remount first with the fstab line, and then without it. */
		if (round == 1)
			assert_int_equal(file_write("/etc/fstab", ""), 0);
		assert_shell(formatted("mount -o remount,ro %s", m));
		assert_int_equal(file_write(path("%s/f", m), "two"), -EROFS);
		assert_true(file_is(path("%s/f", m), "one"));
		assert_shell(formatted("mount -o remount,rw %s", m));
		assert_int_equal(file_write(path("%s/f", m), "one"), 0);
		assert_non_null(
			strstr(assert_shell(formatted("findmnt -n -o OPTIONS %s", m)), "nodev"));
		struct run_result r;
		run_shell(&r, "mount -o remount,timeout=3s %s", m);
		if (r.status == 0 || !strstr(r.err, "timeout: a remount cannot change it"))
			cluster_fail("status %d, said: %s", r.status, r.err);
		run_result_free(&r);
	}
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

/* Runs `command`. Of ST_NOSUID and ST_NODEV, the mount must then have exactly `flags`. */
static void assert_flags(const struct cluster *c, const char *command, unsigned long flags)
{
	struct statvfs st;
	assert_shell(command);
	assert_true(mount_answers(c->nodes[0].mount));
	assert_int_equal(statvfs(c->nodes[0].mount, &st), 0);
	unsigned long found = st.f_flag & (ST_NOSUID | ST_NODEV);
	if (found != flags)
		cluster_fail("%s: flags %lu instead of %lu", command, found, flags);
}

/* The mount keeps `flags` through a remount, with and without its line in fstab. */
static void assert_lasting_flags(const struct cluster *c, const char *command, unsigned long flags)
{
	const char *m = c->nodes[0].mount;
	assert_flags(c, command, flags);
	assert_flags(c, formatted("mount -o remount,ro %s", m), flags);
	assert_int_equal(file_write("/etc/fstab", ""), 0);
	assert_flags(c, formatted("mount -o remount,rw %s", m), flags);
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
}

/* mount(8) passes suid and dev by default, so only allow_suid and allow_dev count. Each case is
 * mounted through fstab, directly, and through the mount helper. A suid that is typed directly does
 * count. */
static void a_mount_is_nosuid_and_nodev_unless_allowed(void **state)
{
	static const struct {
		const char *options;
		unsigned long flags;
	} cases[] = {
		{"name=n1,allow_other,_netdev", ST_NOSUID | ST_NODEV},
		{"rw,name=n1,suid,dev", ST_NOSUID | ST_NODEV},
		{"name=n1,allow_suid", ST_NODEV},
		{"name=n1,allow_dev", ST_NOSUID},
		{"name=n1,nosuid,nodev,allow_suid,allow_dev", ST_NOSUID | ST_NODEV},
	};
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *data = c->nodes[0].data, *m = c->nodes[0].mount;
	const char *helper = path("%s/mount.tallyfs", c->dir);
	assert_shell(formatted(
		"sed 's|@PREFIX@|/usr/local|' cmd/packaging/system/mount.tallyfs > %s", helper));
	adopt_background_daemons();
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *arguments = formatted("%s %s -o %s", data, m, cases[i].options);
		write_fstab(c, cases[i].options);
		assert_lasting_flags(c, formatted("mount %s", m), cases[i].flags);
		assert_lasting_flags(c, formatted("%s %s", tallyfs_binary(), arguments),
				     cases[i].flags);
		assert_lasting_flags(c, formatted("sh %s %s", helper, arguments), cases[i].flags);
	}
	assert_lasting_flags(c, formatted("%s %s %s -o name=n1,suid", tallyfs_binary(), data, m),
			     ST_NODEV);
	stop_adopting_daemons();
}

/* "rw" marks the options as coming from mount(8), which adds suid by itself. */
static void log_warns_that_suid_is_ignored(void **state)
{
	char log[8192];
	(void)state;
	struct cluster *c = new_unstarted_node();
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "rw,suid");
	cluster_start(c);
	assert_true(file_read(c->nodes[0].log, log, sizeof(log)) > 0);
	assert_non_null(strstr(log, "option suid is ignored"));
	assert_non_null(strstr(log, "allow_suid"));
	assert_null(strstr(log, "option dev"));
}

static void daemon_with_relative_paths_outlives_its_working_directory(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	adopt_background_daemons();
	/* Start with relative paths. The working directory and the starting shell are both gone
	 * afterwards. */
	assert_int_equal(mkdir(path("%s/cwd", c->dir), 0755), 0);
	assert_shell(formatted("cd %s/cwd && %s ../data1 ../mnt1 -o name=n1 && cd .. && rmdir cwd",
			       c->dir, tallyfs_binary()));
	assert_int_equal(file_write(path("%s/f", c->nodes[0].mount), "x"), 0);
	assert_true(file_is(path("%s/f", c->nodes[0].mount), "x"));
	assert_shell(formatted("fusermount3 -u %s", c->nodes[0].mount));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

/* Mounts on `name`, writes a file and kills the daemon. Then mounts again over the dead mount,
 * reads the file and unmounts. `shown` is the directory to which `name` resolves. */
static void assert_usable(struct cluster *c, const char *name, const char *shown)
{
	char as[PATH_MAX], real[PATH_MAX]; /* copies of `name` and `shown` */
	snprintf(as, sizeof(as), "%s", name);
	snprintf(real, sizeof(real), "%s", shown);
	const char *const argv[] = {tallyfs_binary(), c->nodes[0].data, as, "-o", "name=n1", NULL};
	bool hides = file_is(path("%s/below", real), "x");
	for (int round = 0; round < 2; round++) {
		struct run_result r;
		int status, pid;
		run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
		if (r.status != 0 || (hides ? !strstr(r.err, "such as below") : r.err_size > 0))
			cluster_fail("on %s: status %d, said: %s", as, r.status, r.err);
		run_result_free(&r);
		assert_true(mount_answers(real));
		if (round == 0)
			assert_int_equal(file_write(path("%s/f", real), real), 0);
		assert_true(file_is(path("%s/f", real), real));
		pid = find_daemon_by_argument(c->nodes[0].data);
		assert_int_equal(kill(pid, round == 0 ? SIGKILL : SIGTERM), 0);
		assert_true(await_child_exit(pid, PROMPT_MS, &status));
		assert_int_equal(status, round == 0 ? 128 + SIGKILL : 0);
	}
	assert_false(mount_answers(real));
	/* No dead mount is left underneath. */
	assert_int_equal(umount2(real, 0) < 0 ? errno : 0, EINVAL);
}

static void mount_point_may_have_an_odd_name_be_a_symlink_or_hold_files(void **state)
{
	static const char *const names[] = {"with space",
					    "a,comma,rw",
					    "back\\slash\\040",
					    "new\nline",
					    "tab\there",
					    "not\xff\xfeutf",
					    "-o",
					    "#hash",
					    "quote\"'s",
					    "umlaut-\xc3\xa4"};
	(void)state;
	struct cluster *c = new_unstarted_node();
	adopt_background_daemons();
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		char m[PATH_MAX];
		snprintf(m, sizeof(m), "%s/%s", c->dir, names[i]);
		assert_int_equal(mkdir(m, 0755), 0);
		assert_usable(c, m, m);
	}
	assert_int_equal(symlink(c->nodes[0].mount, path("%s/link", c->dir)), 0);
	assert_usable(c, path("%s/link", c->dir), c->nodes[0].mount);
	/* The mount point is not empty, so the daemon warns. Its files are visible again after the
	 * unmount. */
	assert_int_equal(file_write(path("%s/below", c->nodes[0].mount), "x"), 0);
	assert_usable(c, path("%s/", c->nodes[0].mount), c->nodes[0].mount);
	assert_true(file_is(path("%s/below", c->nodes[0].mount), "x"));
	stop_adopting_daemons();
}

/* With auto_unmount, a helper process unmounts after a crash. */
static void generic_fuse_mount_options_work(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *m = c->nodes[0].mount;
	int status;
	adopt_background_daemons();
	assert_shell(formatted(
		"tallyfs %s %s -o auto_unmount,nonempty,clone_fd,max_read=65536,fsname=ours",
		c->nodes[0].data, m));
	assert_int_equal(file_write(path("%s/f", m), "one"), 0);
	assert_true(file_is(path("%s/f", m), "one"));
	assert_string_equal(assert_shell(formatted("findmnt -n -o SOURCE,FSTYPE -r %s", m)),
			    "ours fuse.tallyfs\n");
	/* A killed daemon leaves no dead mount. */
	int pid = find_daemon_by_argument(c->nodes[0].data);
	assert_int_equal(kill(pid, SIGKILL), 0);
	assert_true(await_child_exit(pid, PROMPT_MS, &status));
	assert_true(wait_until(nothing_is_mounted, c->nodes[0].mount, CLUSTER_WAIT_MS));
	assert_daemons_exit_cleanly();
	assert_shell(formatted("tallyfs %s %s -o allow_root,default_permissions", c->nodes[0].data,
			       c->nodes[0].mount));
	assert_non_null(
		strstr(assert_shell(formatted("grep ' %s ' /proc/mounts", c->nodes[0].mount)),
		       "default_permissions"));
	assert_true(file_is(path("%s/f", c->nodes[0].mount), "one"));
	assert_shell(formatted("umount %s", c->nodes[0].mount));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

static void nosymfollow_takes_effect_and_symfollow_and_atime_are_accepted(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *data = c->nodes[0].data, *m = c->nodes[0].mount, *link = path("%s/link", m);
	adopt_background_daemons();
	assert_shell(formatted(
		"tallyfs %s %s -o atime,symfollow; cd %s; echo one > f; ln -s f link", data, m, m));
	assert_int_equal(try_open(link, O_RDONLY), 0);
	assert_shell(formatted("mount -o remount,nosymfollow %s", m));
	assert_int_equal(try_open(link, O_RDONLY), -ELOOP);
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	assert_shell(formatted("tallyfs %s %s -o ro,noexec,nosymfollow", data, m));
	assert_int_equal(try_open(link, O_RDONLY), -ELOOP);
	assert_string_equal(assert_shell(formatted("findmnt -n -o VFS-OPTIONS %s", m)),
			    "ro,nosuid,nodev,noexec,relatime,nosymfollow\n");
	assert_shell(formatted("umount %s", m));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

static bool daemon_has_opened_its_store(void *cluster)
{
	const struct cluster *c = cluster;

	return access(path("%s/ctl", c->nodes[0].data), F_OK) == 0;
}

/* autofs blocks every process that touches the mount point, unless it is in the automounter's
 * process group. This daemon can't mount yet, because it waits for a member that never starts. */
static void daemon_stays_in_the_callers_process_group_until_it_has_mounted(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, DEFAULT_OPTIONS);
	const struct cluster_node *n = c->nodes;
	adopt_background_daemons();
	const char *group = assert_shell(
		formatted("setsid tallyfs %s %s -o name=n1,existing,timeout=10m,secret=%s,"
			  "cluster=n1=127.0.0.1:%d/n2=127.0.0.1:%d >/dev/null 2>&1 & echo $!",
			  n[0].data, n[0].mount, cluster_secret(c), n[0].port, n[1].port));
	assert_true(wait_until(daemon_has_opened_its_store, c, CLUSTER_WAIT_MS));
	const char *members = assert_shell(formatted("pgrep -c -x tallyfs -g %s", group));
	assert_shell(formatted("pkill -f '^tallyfs %s '", n[0].data));
	int failed = 0;
	assert_true(wait_until(no_child_is_left, &failed, CLUSTER_WAIT_MS));
	assert_string_equal(members, "2\n"); /* The daemon, and its parent that waits. */
	stop_adopting_daemons();
}

/* The daemon's whole process group is killed, as timeout(1) does it. The helper that unmounts must
 * survive that. */
static void auto_unmount_outlives_the_process_group(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	int status;
	adopt_background_daemons();
	for (int i = 0; i < 10; i++) {
		assert_shell(formatted("taskset -c %d tallyfs %s %s -o auto_unmount",
				       sched_getcpu(), c->nodes[0].data, c->nodes[0].mount));
		int pid = find_daemon_by_argument(c->nodes[0].data);
		assert_int_not_equal(getpgid(pid), getpgid(0));
		assert_int_equal(killpg(getpgid(pid), SIGKILL), 0);
		assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
		assert_true(wait_until(nothing_is_mounted, c->nodes[0].mount, CLUSTER_WAIT_MS));
		assert_daemons_exit_cleanly();
	}
	stop_adopting_daemons();
}

/* A user owns a directory above the mount point, and makes the path lead to another dead mount.
 * After the daemon is killed, both mounts must still be there for the test to unmount. */
static void auto_unmount_follows_no_symlink(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *victim = path("%s/other/m", c->dir);
	int status, bad = 0;
	adopt_background_daemons();
	assert_shell(
		formatted("cd %s; mkdir -p user/m other/m; exec 7<>/dev/fuse; mount -ic -t fuse -o "
			  "fd=7,rootmode=40000,user_id=0,group_id=0 dead %s",
			  c->dir, victim));
	assert_shell(formatted("tallyfs %s %s/user/m -o auto_unmount", c->nodes[0].data, c->dir));
	assert_shell(formatted("cd %s; mv user moved; ln -s other user", c->dir));
	int pid = find_daemon_by_argument(c->nodes[0].data);
	assert_int_equal(kill(pid, SIGKILL), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_true(wait_until(no_child_is_left, &bad, CLUSTER_WAIT_MS));
	assert_int_equal(umount2(path("%s/moved/m", c->dir), MNT_DETACH), 0);
	assert_int_equal(umount2(victim, MNT_DETACH), 0);
	stop_adopting_daemons();
}

/* Each start fails one step later than the one before, until no step is left to fail. One of the
 * starts must say `once`. The preloaded library lets GOOD_STEPS steps succeed. With DEATH=1, the
 * next one kills the daemon. */
static void assert_no_failed_start_leaves_a_mount(const char *environment, const char *options,
						  const char *once)
{
	struct cluster *c = new_unstarted_node();
	const char *library = preload_library("cluster/failing_start"), *m = c->nodes[0].mount;
	bool started = false, said = false;
	adopt_background_daemons();
	for (int steps = 0; !started; steps++) {
		struct run_result r;
		int bad = 0;
		assert_true(steps < 100);
		run_shell(&r,
			  "ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 %s GOOD_STEPS=%d "
			  "LD_PRELOAD=%s tallyfs %s %s %s",
			  environment, steps, preload_list(library), c->nodes[0].data, m, options);
		started = r.status == 0;
		said |= strstr(r.err, once) != NULL;
		if (started)
			assert_shell(formatted("echo one >%s/f && umount %s", m, m));
		else if (r.status != 1 || !strstr(r.err, "tallyfs: "))
			cluster_fail("after %d steps: status %d, said: %s", steps, r.status, r.err);
		assert_true(wait_until(no_child_is_left, &bad, CLUSTER_WAIT_MS));
		if (!nothing_is_mounted((void *)m))
			cluster_fail("a mount is left after %d steps: %s", steps, r.err);
		run_result_free(&r);
	}
	assert_true(said);
	stop_adopting_daemons();
}

static void a_start_that_fails_at_any_step_leaves_no_mount(void **state)
{
	(void)state;
	assert_no_failed_start_leaves_a_mount("", "", "cannot answer the kernel's first");
}

static void auto_unmount_covers_a_death_at_any_step_of_the_start(void **state)
{
	(void)state;
	assert_no_failed_start_leaves_a_mount("DEATH=1", "-o auto_unmount",
					      "exited before it was ready");
}

static void data_path_with_spaces_and_commas_appears_as_the_mount_source(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	adopt_background_daemons();
	snprintf(c->nodes[0].data, sizeof(c->nodes[0].data), "%s/da ta,ro,x", c->dir);
	const char *const argv[] = {tallyfs_binary(), c->nodes[0].data, c->nodes[0].mount, NULL};
	struct run_result r;
	run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_string_equal(r.err, "");
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(file_write(path("%s/f", c->nodes[0].mount), "x"), 0);
	assert_string_equal(assert_shell(formatted("findmnt -n -o SOURCE %s", c->nodes[0].mount)),
			    formatted("%s\n", c->nodes[0].data));
	assert_shell(formatted("umount %s", c->nodes[0].mount));
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

static void assert_refused(const char *data, const char *mount, const char *about)
{
	struct run_result r;
	const char *const argv[] = {tallyfs_binary(), data, mount, NULL};
	run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	const char *end = strchr(r.err, '\n');
	if (r.status != 1 || !end || end[1] || !strstr(r.err, about))
		cluster_fail("tallyfs %s %s: status %d, said: %s", data, mount, r.status, r.err);
	run_result_free(&r);
	assert_false(mount_answers(mount));
}

static void mount_point_that_would_hide_the_data_directory_is_refused(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *data = c->nodes[0].data;
	assert_refused(data, data, "DATA");
	assert_int_equal(mkdir(path("%s/deep", c->nodes[0].mount), 0755), 0);
	assert_refused(path("%s/deep/data", c->nodes[0].mount), c->nodes[0].mount, "DATA");
	assert_int_equal(symlink(path("%s/deep", c->nodes[0].mount), path("%s/link", c->dir)), 0);
	assert_refused(path("%s/link/data", c->dir), c->nodes[0].mount, "DATA");
	/* The mount must not cover the daemon's own directories, whether or not they exist yet. */
	assert_int_equal(mkdir(path("%s/wal", data), 0700), 0);
	assert_refused(data, path("%s/wal", data), "DATA");
	assert_int_equal(rmdir(path("%s/wal", data)), 0);
	/* Any other mount point inside DATA is allowed. */
	assert_int_equal(mkdir(path("%s/mnt", data), 0700), 0);
	adopt_background_daemons();
	assert_usable(c, path("%s/mnt", data), path("%s/mnt", data));
	stop_adopting_daemons();
}

/* The sysctl applies to the whole machine, so a bind mount fakes its value in this mount namespace
 * only. */
static void start_is_refused_if_a_fuse_request_timeout_sysctl_is_set(void **state)
{
	static const char *const names[] = {"default_request_timeout", "max_request_timeout"};
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *value = path("%s/value", c->dir);
	for (int i = 0; i < 2; i++) {
		const char *setting = path("/proc/sys/fs/fuse/%s", names[i]);
		if (access(setting, F_OK) != 0) {
			printf("# skip: this kernel has no fs.fuse.%s\n", names[i]);
			skip();
		}
		assert_int_equal(file_write(value, "60\n"), 0);
		assert_int_equal(mount(value, setting, NULL, MS_BIND, NULL), 0);
		assert_refused(c->nodes[0].data, c->nodes[0].mount,
			       formatted("fs.fuse.%s is 60", names[i]));
		assert_script_prints(c,
				     SCRIPT_REMEDY
				     "fails tallyfs $d1 $m1; remedy 'run ' ' first' >/dev/null\n"
				     "tallyfs $d1 $m1; umount $m1; flock $d1/lock true",
				     "");
		assert_int_equal(umount2(setting, 0), 0);
	}
}

/* Returns a command that runs `script` as the user nobody, with its directories in $DATA and
 * $MNT. */
static const char *as_nobody(const struct cluster *c, const char *script)
{
	const char *file = path("%s/script", c->dir);
	assert_int_equal(file_write(file, script), 0);
	return formatted("setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=/ "
			 "PATH=%s/bin:$PATH DATA=%s/user/data MNT=%s/user/mnt sh "
			 "-eu %s",
			 c->dir, c->dir, c->dir, file);
}

/* Prepares directories for the user nobody. It gets a copy of the program, because the build
 * directory may be closed to other users. */
static struct cluster *new_node_for_user_nobody(void)
{
	struct cluster *c = new_unstarted_node();
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(mkdir(path("%s/user", c->dir), 0755), 0);
	assert_int_equal(chown(path("%s/user", c->dir), 65534, 65534), 0);
	assert_shell(formatted("install -D -m 755 %s %s/bin/tallyfs", tallyfs_binary(), c->dir));
	return c;
}

static void unprivileged_user_can_mount_and_unmount(void **state)
{
	(void)state;
	struct cluster *c = new_node_for_user_nobody();
	char data[PATH_MAX];
	int status = -1;
	snprintf(data, sizeof(data), "%s/user/data", c->dir);
	adopt_background_daemons();
	const char *out = assert_shell(
		as_nobody(c, "mkdir $DATA $MNT; tallyfs $DATA $MNT; echo one > $MNT/f; cat $MNT/f\n"
			     "stat -c %u $MNT/f $MNT; fusermount3 -u $MNT; test ! -e $MNT/f\n"
			     "tallyfs $DATA $MNT; cat $MNT/f\n"));
	assert_string_equal(out, "one\n65534\n65534\none\n");
	/* After a crash, the same user can mount again. */
	int pid = find_daemon_by_argument(data);
	assert_int_equal(kill(pid, SIGKILL), 0);
	assert_true(await_child_exit(pid, PROMPT_MS, &status));
	out = assert_shell(as_nobody(c, "test ! -e $MNT/f; tallyfs $DATA $MNT; cat $MNT/f; "
					"fusermount3 -u $MNT; test ! -e $MNT/f\n"));
	assert_string_equal(out, "one\n");
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

/* The daemon gives the root directory to the user just before it reports that it is ready. The
 * invalidation for this change must not overtake the user's first call. */
static void unprivileged_user_can_write_immediately_after_mounting(void **state)
{
	(void)state;
	struct cluster *c = new_node_for_user_nobody();
	adopt_background_daemons();
	assert_shell(as_nobody(c, "mkdir $MNT"));
	for (int i = 0; i < scaled_count(200); i++) {
		assert_shell(as_nobody(c, "rm -rf $DATA; tallyfs $DATA $MNT\n"
					  "trap 'fusermount3 -u $MNT' EXIT; echo one > $MNT/f\n"));
		assert_daemons_exit_cleanly();
	}
	stop_adopting_daemons();
}

/* The owner of the root directory could replace each of root's files in it, on all machines. */
static void a_user_does_not_get_the_root_directory_of_a_used_store(void **state)
{
	(void)state;
	struct cluster *c = new_node_for_user_nobody();
	adopt_background_daemons();
	assert_shell(formatted("cd %s; mkdir mnt; tallyfs data mnt; echo one > mnt/f; umount mnt",
			       c->dir));
	assert_daemons_exit_cleanly();
	assert_shell(formatted("cd %s; mv data mnt user; chown -R 65534 user", c->dir));
	const char *out = assert_shell(
		as_nobody(c, "tallyfs $DATA $MNT; stat -c %u $MNT $MNT/f; fusermount3 -u $MNT\n"));
	assert_string_equal(out, "0\n0\n");
	assert_daemons_exit_cleanly();
	stop_adopting_daemons();
}

static void allow_other_without_user_allow_other_is_refused_in_one_line(void **state)
{
	(void)state;
	struct cluster *c = new_node_for_user_nobody();
	struct run_result r;
	run_shell(&r, "%s",
		  as_nobody(c, "mkdir $DATA $MNT\n! tallyfs $DATA $MNT -o allow_other\n"));
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.err, "allow_other"));
	assert_non_null(strstr(r.err, "user_allow_other"));
	assert_ptr_equal(strchr(r.err, '\n'), r.err + r.err_size - 1);
	assert_true(strncmp(r.err, "tallyfs: ", 9) == 0);
	run_result_free(&r);
}

static int teardown(void **state)
{
	(void)state;
	prctl(PR_SET_CHILD_SUBREAPER, 0);
	return cluster_teardown(state);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		STORY(mount_command_accepts_type_fuse_tallyfs_and_generic_options),
		STORY(dev_shm_is_not_used_if_other_users_can_swap_its_names),
		STORY(dev_shm_is_not_used_if_it_follows_no_links),
		STORY(mount_command_reports_an_unknown_option_in_one_line),
		STORY(fstab_entry_mounts_tallyfs_also_after_a_crash),
		STORY(remount_switches_between_ro_and_rw_but_changes_no_timeout),
		STORY(a_mount_is_nosuid_and_nodev_unless_allowed),
		STORY(log_warns_that_suid_is_ignored),
		STORY(daemon_with_relative_paths_outlives_its_working_directory),
		STORY(mount_point_may_have_an_odd_name_be_a_symlink_or_hold_files),
		STORY(generic_fuse_mount_options_work),
		STORY(nosymfollow_takes_effect_and_symfollow_and_atime_are_accepted),
		STORY(daemon_stays_in_the_callers_process_group_until_it_has_mounted),
		STORY(auto_unmount_outlives_the_process_group),
		STORY(auto_unmount_follows_no_symlink),
		STORY(auto_unmount_covers_a_death_at_any_step_of_the_start),
		STORY(a_start_that_fails_at_any_step_leaves_no_mount),
		STORY(data_path_with_spaces_and_commas_appears_as_the_mount_source),
		STORY(mount_point_that_would_hide_the_data_directory_is_refused),
		STORY(start_is_refused_if_a_fuse_request_timeout_sysctl_is_set),
		STORY(unprivileged_user_can_mount_and_unmount),
		STORY(unprivileged_user_can_write_immediately_after_mounting),
		STORY(a_user_does_not_get_the_root_directory_of_a_used_store),
		STORY(allow_other_without_user_allow_other_is_refused_in_one_line),
	};
	return cmocka_run_group_tests(tests, enter_own_namespace, NULL);
}
