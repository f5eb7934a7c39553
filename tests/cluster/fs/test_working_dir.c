/* Tests that a working directory gets its new path without any call that uses this path.
 * test_moved_dirs.c tries the kinds of moves in each mode. This program tries restarts, mounts and
 * lost events, and holds the daemon at chosen points. */
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The shell enters $m2/site, and $m1/next is to take its place. */
#define ENTER                                                                                      \
	"await() { for i in $(seq 3000); do [ \"$(env pwd -P 2>&1)\" != \"$1\" ] || return 0; "    \
	"sleep .01; done; env pwd -P >&2; exit 1; }\n"                                             \
	"mkdir -p $m1/site/sub $m1/next/sub; until [ -d $m2/next/sub ]; do sleep .01; done\n"      \
	"cd $m2/site\n"
#define DEPLOY "mv $m1/site $m1/old; mv $m1/next $m1/site\n"

static void a_read_only_mount_follows(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(2, "timeout=30s");
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "ro");
	cluster_start(c);
	script_says(c, ENTER DEPLOY "await $m2/old", "");
}

/* The frozen mirror may have a long poll open, which the member answers with the first change. */
static void a_mirror_follows_after_a_jump(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(1, "timeout=30s");
	mirror_up(c, mirror_key_file(c, 0, "all"), "1", NULL);
	const uint64_t jumps = node_number(c, 1, "jumps");
	const int pid = c->nodes[1].pid;
	script_says(c,
		    path(ENTER "kill -STOP %d; (trap 'kill -CONT %d' EXIT; chmod 751 $m1\n"
			       "chmod 755 $m1\n" DEPLOY "ctl1 compact "
			       "$(sed -n 's/^revision: //p' $m1/@status) >/dev/null)\n"
			       "await $m2/old",
			 pid, pid),
		    "");
	mirror_await(c, 1, "jumps", path("%d", (int)jumps + 1));
}

static int held = -1;

static void expect_path(const char *expected)
{
	char now[PATH_MAX] = "";

	cluster_settle(victim.cluster);
	assert_true(readlink(path("/proc/self/fd/%d", held), now, sizeof(now) - 1) > 0);
	assert_string_equal(now, on_victim(expected));
}

static void hold_site(const char *options)
{
	victim_up(3, options);
	assert_int_equal(mkdir(on_other("site"), 0755) | mkdir(on_other("site/sub"), 0755), 0);
	assert_int_equal(file_write(on_other("site/sub/f"), "own"), 0);
	held = must_open(on_victim("site"), O_PATH);
}

static void move_there(const char *from, const char *to)
{
	assert_int_equal(rename(on_other(from), on_other(to)), 0);
}

static void a_kept_mount_follows_a_move_that_no_daemon_has_seen(void **state)
{
	(void)state;
	hold_site("timeout=30s,keep_mount=60s");
	victim_kill();
	move_there("site", "old");
	victim_start();
	expect_path("old");
}

static void a_kept_mount_follows_after_a_crash_in_its_own_lookup(void **state)
{
	(void)state;
	hold_site("timeout=30s,keep_mount=60s");
	breakpoint_set(AT_REPLYING(FUSE_LOOKUP));
	move_there("site", "old");
	breakpoint_await(AT_REPLYING(FUSE_LOOKUP));
	victim_crash();
	expect_path("old");
}

/* The daemon walks to the parent of a removed directory, to drop its dentry there. The test holds
 * that walk at its first LOOKUP, and replaces the parent meanwhile. */
static void a_removed_directory_is_dropped_although_its_parent_is_replaced(void **state)
{
	(void)state;
	hold_site("timeout=30s,keep_mount=60s");
	close(held);
	held = must_open(on_victim("site/sub"), O_PATH);
	assert_int_equal(unlink(on_other("site/sub/f")), 0);
	/* The kernel caches no name that the daemon itself has looked up. */
	move_there("site", "old");
	expect_path("old/sub");
	breakpoint_set(AT_RECEIVED(FUSE_LOOKUP));
	assert_int_equal(rmdir(on_other("old/sub")), 0);
	breakpoint_await(AT_RECEIVED(FUSE_LOOKUP));
	assert_int_equal(mkdir(on_other("next"), 0755) || mkdir(on_other("next/sub"), 0755), 0);
	move_there("next", "old");
	victim_ctl(0, "lease list"); /* The victim applies all changes before it answers. */
	breakpoint_clear(AT_RECEIVED(FUSE_LOOKUP));
	expect_path("old/sub (deleted)");
}

/* A thread that waits for a reply can't be killed, and would keep /dev/fuse open for good. */
static void a_daemon_that_is_killed_in_its_own_lookup_ends(void **state)
{
	(void)state;
	hold_site("timeout=30s");
	breakpoint_set(AT_REPLYING_TO_ANY);
	move_there("site", "old");
	breakpoint_await(AT_REPLYING_TO_ANY);
	victim_kill();
	assert_int_equal(errno_of(openat(held, "sub/f", O_RDONLY)), -ENOTCONN);
}

/* The mounts are made in a namespace of their own. */
static void an_exchange_takes_the_mounts_below_along(void **state)
{
	(void)state;
	linux_require(LINUX_EXPIRE_ONLY);
	struct cluster *c = cluster_up(2, "timeout=30s");
	if (geteuid() != 0)
		skip();
	assert_int_equal(
		file_write(path("%s/script", c->dir),
			   "cd $m2/site; mount -t tmpfs one sub; mount -t tmpfs two ../next/sub\n"
			   "python3 -c 'import ctypes, sys; sys.exit(ctypes.CDLL(None).renameat2("
			   "-100, sys.argv[1].encode(), -100, sys.argv[2].encode(), 2))' "
			   "$m1/site $m1/next\n"
			   "for i in $(seq 3000); do\n"
			   "  [ $(grep -c -e \"^one $m2/next/sub \" -e \"^two $m2/site/sub \" "
			   "/proc/mounts) != 2 ] || exit 0; sleep .01\n"
			   "done; grep tmpfs /proc/mounts >&2; exit 1\n"),
		0);
	script_says(c,
		    "mkdir -p $m1/site/sub $m1/next/sub; m1=$m1 m2=$m2 unshare -m sh -e ./script",
		    "");
}

/* The replays of many files come first, so the directories have their new paths before their own
 * replays. The script prints the events of the root, and then the mounts that are left. Its
 * pause is RENEWAL_NS of dentry_inval.c: a name that was renewed since is dropped on any mount. */
static void late_replays_keep_the_mounts_below_moved_directories(void **state)
{
	(void)state;
	linux_require(LINUX_EXPIRE_ONLY);
	if (geteuid() != 0)
		skip();
	struct cluster *c = cluster_new(2, "timeout=30s");
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "inotify");
	cluster_start(c);
	assert_int_equal(
		file_write(
			path("%s/script", c->dir),
			"import ctypes, os, struct, subprocess, sys, time\n"
			"m1, m2, ctl, d1 = sys.argv[1:]\n"
			"def sh(text): subprocess.run(text, shell=True, check=True)\n"
			"def events(last):\n"
			"  sh(f'mkdir {m1}/{last}')\n"
			"  while True:\n"
			"    _, mask, _, size = struct.unpack('iIII', watcher.read(16))\n"
			"    name = watcher.read(size).rstrip(b'\\0').decode()\n"
			"    if name == last: return\n"
			"    yield {0x40: '-', 0x80: '+'}.get(mask & 0xfff, '!') + name\n"
			"libc = ctypes.CDLL(None)\n"
			"watcher = open(libc.inotify_init(), 'rb')\n"
			"libc.inotify_add_watch(watcher.fileno(), m2.encode(), 0x3c0)\n"
			"sh(f'cd {m1}; mkdir -p many gone a/sub b/sub site/sub next/sub')\n"
			"list(events('first'))\n"
			"held = os.open(f'{m2}/many', os.O_PATH)\n"
			"sh(f'for d in a b site next; do mount -t tmpfs was-$d {m2}/$d/sub; "
			"done')\n"
			"time.sleep(1.1)\n"
			"sh(f'{ctl} --timeout 30s --endpoints {d1} publish tree many >/dev/null')\n"
			"os.rename(f'{m1}/a', f'{m1}/a2')\n"
			"os.rmdir(f'{m1}/gone')\n"
			"for old, new in ('b', 'gone'), ('site', 'old'), ('next', 'site'):\n"
			"  os.rename(f'{m1}/{old}', f'{m1}/{new}')\n"
			"os.stat(f'{m2}/a2')\n"
			"print(*events('last'))\n"
			"print(*(l.split()[0] for l in open('/proc/mounts') if l[:4] == "
			"'was-'))\n"),
		0);
	script_says(
		c,
		"mkdir tree; (cd tree; seq 3000 | xargs touch)\n"
		"timeout 100 unshare -m python3 script $m1 $m2 $ctl $d1",
		"-a +a2 !gone -b +gone -site +old -next +site\nwas-a was-b was-site was-next\n");
}

static int look_up_through_held(int flags)
{
	return errno_of(faccessat(held, "sub", F_OK, flags));
}

/* The descriptor halts one path walk in the subdirectory, while another reader passes the first
 * inode of the directory. If that took the subdirectory along, the walk would get ESTALE again. */
static void a_walk_through_a_second_inode_stays_clear_of_the_stale_name(void **state)
{
	(void)state;
	hold_site("timeout=30s");
	breakpoint_set(AT_EXPIRING);
	move_there("site", "old");
	breakpoint_await(AT_EXPIRING);
	int sub = must_open(on_victim("old/sub"), O_PATH);
	const struct blocked_call other = {CALL_FUNCTION, .function = look_up_through_held};
	assert_int_equal(blocked_end(blocked_begin(other)), 0);
	int fd = openat(sub, "f", O_RDONLY | O_CLOEXEC), error = errno_of(fd);
	breakpoint_clear(AT_EXPIRING);
	close(fd);
	close(sub);
	assert_int_equal(error, 0);
	expect_path("old");
}

static int teardown(void **state)
{
	close(held);
	held = -1;
	return victim_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_read_only_mount_follows, cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_follows_after_a_jump, cluster_teardown),
		cmocka_unit_test_teardown(an_exchange_takes_the_mounts_below_along,
					  cluster_teardown),
		cmocka_unit_test_teardown(late_replays_keep_the_mounts_below_moved_directories,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_kept_mount_follows_a_move_that_no_daemon_has_seen,
					  teardown),
		cmocka_unit_test_teardown(a_kept_mount_follows_after_a_crash_in_its_own_lookup,
					  teardown),
		cmocka_unit_test_teardown(
			a_removed_directory_is_dropped_although_its_parent_is_replaced, teardown),
		cmocka_unit_test_teardown(a_daemon_that_is_killed_in_its_own_lookup_ends, teardown),
		cmocka_unit_test_teardown(
			a_walk_through_a_second_inode_stays_clear_of_the_stale_name, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
