/* Tests the mount and the ordinary commands on a mirror. n1 is the member, and n2 its mirror.
 *
 * The shell functions are in test_mirror_mount.sh. The mirrored directory etc/web has the files f
 * ("one"), big and sub/g. etc/db is outside.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write.
 * - node_pause sends SIGSTOP.
 * - keep_mount= keeps the mount while its daemon restarts. */
#include "base/error.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"
#include "tests/lib/victim.h"

#include "store/mvcc/copy.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2 }; /* Node indexes. */

/* Starts a member with a small tree, and a mirror of etc/web. */
static struct cluster *member_and_mirror(const char *options)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);

	assert_script_prints(c, "create_tree", "");
	mirror_up(c, mirror_key_file(c, N1, "web --only etc/web"), /*upstreams=*/"1", options);
	mirror_sync(c, N2);
	return c;
}

static struct cluster *member_and_default_mirror(void)
{
	return member_and_mirror(NULL);
}

static void a_mirror_is_read_only_even_if_mounted_rw(void **state)
{
	(void)state;
	assert_script_prints(member_and_mirror("rw"), "assert_read_only_even_after_remount_rw", "");
}

static void a_mirror_with_inotify_is_read_only(void **state)
{
	(void)state;
	assert_script_prints(member_and_mirror("inotify"), "assert_read_only_even_after_remount_rw",
			     "");
}

/* Runs the shell function of this name, which needs the number of the system call. */
static void a_blocked_flock_on_a_mirror_can_be_interrupted_or_granted(void **state)
{
	struct cluster *c = member_and_mirror(DEFAULT_OPTIONS);

	(void)state;
	assert_script_prints(c, formatted("SYS_flock=%d; %s", SYS_flock, __func__), "");
}

/* An open @status must stay usable across the restarts too. */
static void locks_on_a_mirror_survive_daemon_restarts_with_keep_mount(void **state)
{
	struct cluster *c = member_and_mirror("keep_mount=60s");

	(void)state;
	victim_choose(c, N1);
	int fd = open(path("%s/etc/web/f", c->nodes[N2].mount), O_RDONLY | O_CLOEXEC);
	assert_int_equal(flock(fd, LOCK_EX), 0);
	int status = open(path("%s/@status", c->nodes[N2].mount), O_RDONLY | O_CLOEXEC);
	/* The lock survives a crash and a clean restart. Its release survives another crash. */
	for (int round = 0; round < 3; round++) {
		kill(c->nodes[N2].pid, round == 1 ? SIGTERM : SIGKILL);
		assert_int_equal(waitpid(c->nodes[N2].pid, NULL, 0), c->nodes[N2].pid);
		c->nodes[N2].pid = 0;
		victim_spawn_other(N2);
		node_await_mount(c, N2);
		assert_script_prints(c, "flock -sn $m2/etc/web/f echo free || echo held",
				     round < 2 ? "held\n" : "free\n");
		if (round == 1)
			assert_int_equal(flock(fd, LOCK_UN), 0);
	}
	assert_true(lseek(status, 0, SEEK_END) > 0);
	close(status);
	close(fd);
}

/* "gap" is a revision between the versions two and three, outside the mirror's paths. */
static void a_mirror_serves_history_while_its_upstream_is_down(void **state)
{
	struct cluster *c = member_and_mirror(DEFAULT_OPTIONS);

	(void)state;
	assert_script_prints(c, "write_versions_two_and_three", "");
	assert_int_equal(node_terminate(c, N1), 0);
	SCRIPT_OF_THIS_TEST(c);
	assert_script_fails(c, "ctl2 show $(cat gap)", /*status=*/1,
			    "changed nothing in the paths of this mirror");
	assert_script_fails(
		c, "$ctl --endpoints $d2 --timeout 200ms get etc/web/f --consistency linearizable",
		/*status=*/3, "");
}

/* Adds a revision to the store of a stopped mirror, after a million revisions in other paths. */
static void change_f_after_a_million_revisions(const char *data)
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

/* The mirror's store is edited offline, because a million real revisions would take too long. */
static void log_on_a_mirror_skips_a_million_foreign_revisions_in_one_request(void **state)
{
	struct cluster *c = member_and_mirror(DEFAULT_OPTIONS);

	(void)state;
	assert_script_prints(c, "echo two >$m1/etc/web/sub/g; sync_mirror", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_int_equal(node_terminate(c, N2), 0);
	change_f_after_a_million_revisions(c->nodes[N2].data);
	node_start(c, N2);
	SCRIPT_OF_THIS_TEST(c);
}

/* The file "first" holds a valid revision, so each command could succeed on a member. None may have
 * had an effect. */
static void member_only_commands_on_a_mirror_say_to_run_them_on_a_member(void **state)
{
	static const char *const commands[] = {"put etc/web/f x",
					       "del etc/web/f",
					       "undo etc/web/f",
					       "rollback etc/web/f $(cat first)",
					       "publish local --to etc/web",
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
	struct cluster *c = member_and_mirror(DEFAULT_OPTIONS);

	(void)state;
	assert_script_prints(
		c,
		"mkdir local; echo x >local/f; revision >first; echo two >$m1/etc/web/f; "
		"sync_mirror",
		"");
	for (size_t i = 0; i < sizeof(commands) / sizeof(*commands); i++)
		assert_script_fails(c, formatted("ctl2 %s", commands[i]), /*status=*/1,
				    "run this on a member");
	assert_script_fails(c, "ctl2 status --hash", /*status=*/1, "this machine is a mirror");
	assert_script_prints(c, "[ ! -e backup ]; cat $m1/etc/web/f", "two\n");
}

/* The mirror sees each of these moves as a deletion or a creation. */
static void assert_moved_files_vanish_and_reappear(const char *options)
{
	struct cluster *c = member_and_mirror(options);

	assert_script_prints(c, "move_open_files_out_and_back", "");
	assert_script_prints(c, "move_working_directory_out_and_back", "");
	assert_script_prints(c, "move_top_directory_out_and_back", "");
}

static void a_mirror_follows_moves_out_of_and_into_its_paths(void **state)
{
	(void)state;
	assert_moved_files_vanish_and_reappear(DEFAULT_OPTIONS);
}

static void a_linearizable_mirror_follows_moves_out_of_and_into_its_paths(void **state)
{
	(void)state;
	assert_moved_files_vanish_and_reappear("consistency=linearizable");
}

static void a_linearizable_inotify_mirror_follows_moves_out_of_its_paths(void **state)
{
	(void)state;
	assert_moved_files_vanish_and_reappear("consistency=linearizable,inotify");
}

/* A remount fails with EBUSY during a replay. So the test waits until the daemon has closed the
 * clone of the mount, whose descriptor shows as "/". */
static void inotify_shows_moves_out_of_and_into_a_mirror_as_delete_and_create(void **state)
{
	linux_require(LINUX_MOUNT_SETATTR);
	struct cluster *c = member_and_mirror("inotify");

	(void)state;
	SCRIPT_OF_THIS_TEST(c);
}

/* Cached names expire in the order of their changes. So the link must be new as soon as a later
 * change shows. A wait for the link itself could last until its name times out. */
static void a_snapshot_transfer_refreshes_cached_names_but_not_open_files(void **state)
{
	(void)state;
	linux_require(LINUX_NO_FLUSH);
	SCRIPT_OF_THIS_TEST(member_and_mirror(DEFAULT_OPTIONS));
}

static void a_snapshot_transfer_raises_inotify_events_for_changed_files(void **state)
{
	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	SCRIPT_OF_THIS_TEST(member_and_mirror("inotify"));
}

/* A repair stores every file again, under a newer revision. Saves in other paths raise the revision
 * meanwhile, so that the mirror can keep its mount. */
static void cached_files_stay_readable_after_a_mirror_repairs_its_store(void **state)
{
	struct cluster *c = member_and_mirror(DEFAULT_OPTIONS);

	(void)state;
	assert_int_equal(node_terminate(c, N2), 0);
	assert_script_prints(c, "corrupt_one_byte_in_the_mirrors_store", "");
	node_pause(c, N1);
	node_start(c, N2);
	SCRIPT_OF_THIS_TEST(c);
	node_resume(c, N1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_mirror_is_read_only_even_if_mounted_rw,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_with_inotify_is_read_only, cluster_teardown),
		cmocka_unit_test_teardown(a_blocked_flock_on_a_mirror_can_be_interrupted_or_granted,
					  cluster_teardown),
		cmocka_unit_test_teardown(locks_on_a_mirror_survive_daemon_restarts_with_keep_mount,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_serves_history_while_its_upstream_is_down,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			log_on_a_mirror_skips_a_million_foreign_revisions_in_one_request,
			cluster_teardown),
		cmocka_unit_test_teardown(
			member_only_commands_on_a_mirror_say_to_run_them_on_a_member,
			cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_follows_moves_out_of_and_into_its_paths,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_linearizable_mirror_follows_moves_out_of_and_into_its_paths,
			cluster_teardown),
		cmocka_unit_test_teardown(
			a_linearizable_inotify_mirror_follows_moves_out_of_its_paths,
			cluster_teardown),
		cmocka_unit_test_teardown(
			inotify_shows_moves_out_of_and_into_a_mirror_as_delete_and_create,
			cluster_teardown),
		cmocka_unit_test_teardown(
			a_snapshot_transfer_raises_inotify_events_for_changed_files,
			cluster_teardown),
		cmocka_unit_test_teardown(
			a_snapshot_transfer_refreshes_cached_names_but_not_open_files,
			cluster_teardown),
		cmocka_unit_test_teardown(
			cached_files_stay_readable_after_a_mirror_repairs_its_store,
			cluster_teardown),
	};
	/* FUSE refuses the new system calls with which util-linux 2.39 and later remount. */
	setenv("LIBMOUNT_FORCE_MOUNT2", "always", 1);
	shell_setup_add((struct shell_setup){.name = "member_and_default_mirror",
					     .start_fixed = member_and_default_mirror});
	return RUN_SHELL_AND_C_TESTS(tests);
}
