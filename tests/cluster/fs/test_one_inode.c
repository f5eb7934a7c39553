/* test_one_inode.c: on one machine an open file has one inode, so all programs there share its
 * pages and its unpublished bytes.
 *
 * The files are open on the "victim" (victim.h), the first of three nodes. A file is "split" if its
 * path and its descriptor lead to different inodes. writeback_idle=1h keeps the timer from
 * publishing anything. */
#include "base/clock.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

#define OPTIONS "timeout=60s,writeback_idle=1h"

/* How a file is in use: open for reading, open for writing (so it may be mapped), with a buffered
 * append, with a buffered rewrite, as a held save, or under constant fsync(2). */
enum use { READ, MAPPED, APPENDED, REPLACED, HELD, SYNCING, USES };

/* Each script runs beside a directory that has one file for each use. `place` is their new path. */
static const struct {
	const char *script, *place;
} changes[] = {
	{"chmod g+w d/*", "d"},
	{"chown 0:0 d/*", "d"},
	{"touch -h d/*", "d"},
	{"setfacl -m u:7:rwx d/*", "d"},
	{"setfattr -n user.a -v b d/*", "d"},
	{"mv d e", "e"},
	{"mkdir d && mv e/* d", "d"},
	{"ln d/* e", "e"},
	{"mv e z", "z"},
	{"mv z a", "d"},
	{"mv a z", "d"},
	{"rm d/*", "z"},
};

static int files[USES];
static atomic_bool ending;
static struct blocked_call *syncer;

static int sync_all_the_time(int fd)
{
	int error = 0;

	while (!error && !ending)
		error = pwrite(fd, "n", 1, 0) == 1 ? negative_errno(fsync(fd)) : -errno;
	return error;
}

static int close_files(void)
{
	ending = true;
	int error = syncer ? blocked_call_join(syncer) : 0;
	syncer = NULL;
	ending = false;
	for (int i = 0; i < USES; i++)
		error |= files[i] ? close(files[i]) : 0;
	memset(files, 0, sizeof(files));
	return error;
}

static int teardown(void **state)
{
	close_files();
	return victim_teardown(state);
}

/* A file handle contains the kernel's node id. */
static uint64_t node_id(int fd, const char *name)
{
	union {
		struct file_handle handle;
		char room[MAX_HANDLE_SZ];
	} u = {.handle.handle_bytes = 64};
	uint64_t id;

	assert_int_equal(file_identify(fd, name, &u.handle), 0);
	memcpy(&id, u.handle.f_handle, sizeof(id));
	return id;
}

/* Below a directory that has just moved, a LOOKUP alone can yield a temporary inode. An open gets
 * ESTALE for that, and its retry finds the inode that programs use. */
static uint64_t opened_node_id(const char *name)
{
	int fd = must_open(name, O_RDONLY);
	uint64_t id = node_id(fd, "");

	assert_int_equal(close(fd), 0);
	return id;
}

/* Writes between two closes of duplicates, as a shell does. The cluster then holds the save, but
 * does not show it. */
static void write_and_hold(int fd, const char *text)
{
	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(write_text(fd, text), 0);
	assert_int_equal(close(dup(fd)), 0);
}

/* Opens one file for each use, named by its number. Each reads as "new" on the victim. */
static void open_files(const char *dir)
{
	const int flags[USES] = {
		O_RDONLY,           O_RDWR, O_WRONLY | O_APPEND, O_WRONLY | O_TRUNC,
		O_WRONLY | O_TRUNC, O_RDWR};
	const char *const before[USES] = {"new", "new", "n", "older", "older", "new"};

	for (int i = 0; i < USES; i++) {
		assert_int_equal(file_write(path("%s/%d", dir, i), before[i]), 0);
		files[i] = must_open(path("%s/%d", dir, i), flags[i]);
	}
	assert_int_equal(write_text(files[APPENDED], "ew") | write_text(files[REPLACED], "new"), 0);
	write_and_hold(files[HELD], "new");
	syncer = blocked_call_start((struct blocked_call){
		CALL_FUNCTION, .function = sync_all_the_time, .flags = files[SYNCING]});
}

/* Runs each script of changes[] on `node`. After each, no file on the victim may be split or lose
 * its bytes. */
static void assert_inodes_survive_changes_by(int node)
{
	const char *here = victim_path(path("by%d", node));
	const char *there = path("%s/by%d", victim.cluster->nodes[node].mount, node);
	char names[64];

	victim_shell(VICTIM, formatted("mkdir -p %s/d", here));
	open_files(path("%s/d", here));
	for (size_t c = 0; c < sizeof(changes) / sizeof(*changes); c++) {
		const char *dir = path("%s/%s", here, changes[c].place);
		victim_shell(node, formatted("cd %s && %s", there, changes[c].script));
		dir_names(dir, names, sizeof(names));
		for (int i = USES; i-- > 0;) {
			const char *name = path("%s/%d", dir, i);
			if (opened_node_id(name) != node_id(files[i], "") || !file_is(name, "new"))
				cluster_fail("%s is split after `%s`", name, changes[c].script);
		}
	}
	assert_int_equal(close_files(), 0);
	for (int i = 0; i < USES; i++)
		assert_true(file_is(other_node_path(path("by%d/z/%d", node, i)), "new"));
}

static void rename_link_and_wider_permissions_keep_an_open_files_inode(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS);
	assert_inodes_survive_changes_by(VICTIM);
	assert_inodes_survive_changes_by(OTHER);
}

/* The other machine's change races with the writeback, which is nearly always in flight. */
static void a_writeback_in_flight_keeps_the_inode(void **state)
{
	struct stat st;

	(void)state;
	victim_cluster_up(3, OPTIONS);
	open_files(victim_path("."));
	const char *name = formatted("%d", SYNCING);
	for (int i = 1; i <= scaled_count(200); i++) {
		const struct timespec times[] = {{.tv_sec = i}, {.tv_nsec = UTIME_OMIT}};
		assert_int_equal(utimensat(AT_FDCWD, other_node_path(name), times, 0), 0);
		assert_int_equal(node_id(AT_FDCWD, victim_path(name)), node_id(files[SYNCING], ""));
		assert_int_equal(stat(victim_path(name), &st), 0);
		assert_int_equal(st.st_atime, i);
	}
	assert_int_equal(close_files(), 0);
}

/* Opens the file with `flags`, and maps it as MAP_SHARED or MAP_PRIVATE. Returns 0 or a negative
 * errno. */
static int try_mapping(const char *name, int flags, int kind)
{
	int fd = must_open(name, flags);
	void *map = mmap(NULL, 1, PROT_READ, kind, fd, 0);
	int error = map == MAP_FAILED ? -errno : munmap(map, 1);

	assert_int_equal(close(fd), 0);
	return error;
}

/* After another node narrows the permissions, new opens get a second inode with its own pages. So
 * shared mappings fail until the first descriptor is closed. */
static void narrowed_permissions_refuse_a_second_shared_mapping(void **state)
{
	const char *const scripts[] = {"chmod o-r", "chown 7", "chgrp 7", "chmod u+s",
				       "setfacl -m m::-"};

	(void)state;
	victim_cluster_up(3, OPTIONS);
	for (int i = 0; i < 5; i++) {
		const char *name = victim_path(formatted("%d", i));
		assert_int_equal(file_write(name, "text"), 0);
		files[MAPPED] = must_open(name, O_RDWR);
		victim_shell(OTHER,
			     formatted("%s %s", scripts[i], other_node_path(formatted("%d", i))));
		assert_int_equal(try_mapping(name, O_RDWR, MAP_SHARED), -ENODEV);
		assert_int_equal(try_mapping(name, O_RDONLY, MAP_SHARED), -ENODEV);
		assert_int_equal(try_mapping(name, O_RDONLY, MAP_PRIVATE), 0);
		assert_true(file_is(name, "text"));
		victim_await_log("restart that program", i + 1);
		assert_int_equal(close_files(), 0);
		/* close(2) does not wait for RELEASE. */
		int64_t end_ns = clock_mono_ns() + CLUSTER_WAIT_MS * INT64_C(1000000);
		while (try_mapping(name, O_RDWR, MAP_SHARED) != 0)
			assert_true(clock_mono_ns() < end_ns);
	}
}

static void descriptors_split_by_a_remote_chmod_see_each_others_fsync(void **state)
{
	struct statx st;
	char got;

	(void)state;
	victim_cluster_up(3, OPTIONS);
	assert_int_equal(file_write(victim_path("f"), "-"), 0);
	files[0] = must_open(victim_path("f"), O_RDWR);
	assert_int_equal(chmod(other_node_path("f"), 0600), 0);
	files[1] = must_open(victim_path("f"), O_RDWR);
	for (char i = 0; i < 4; i++) {
		int writer = files[i % 2], reader = files[1 - i % 2];
		assert_int_equal(pwrite(writer, &i, 1, 0), 1);
		assert_int_equal(fsync(writer), 0);
		/* The reply to a GETATTR waits until the old pages are dropped. */
		assert_int_equal(
			statx(reader, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &st), 0);
		assert_int_equal(pread(reader, &got, 1, 0), 1);
		assert_int_equal(got, i);
	}
}

/* The cluster publishes the held saves of a paused daemon. Its writers then continue, and local
 * readers see their data, unless another node has rewritten the file. */
static void a_held_save_published_during_a_pause_keeps_its_inode(void **state)
{
	const char *const names[] = {"old", "new", "overtaken"};

	(void)state;
	victim_cluster_up(3, OPTIONS);
	assert_int_equal(file_write(victim_path("old"), "the last run"), 0);
	assert_int_equal(file_write(victim_path("overtaken"), "the last run"), 0);
	for (int i = 0; i < 3; i++) {
		files[i] = must_open(victim_path(names[i]), O_WRONLY | O_CREAT | O_TRUNC);
		write_and_hold(files[i], "1");
	}
	node_pause(victim.cluster, victim.node);
	bool published =
		file_is(other_node_path("old"), "1") && file_is(other_node_path("new"), "1");
	int error = file_write(other_node_path("overtaken"), "x");
	node_resume(victim.cluster, victim.node);
	assert_true(published && !error);
	assert_true(file_is(victim_path("overtaken"), "x"));
	for (int i = 0; i < 2; i++) {
		write_and_hold(files[i], "2");
		assert_true(file_is(victim_path(names[i]), "12"));
		assert_int_equal(file_append(victim_path(names[i]), "3"), 0);
	}
	assert_int_equal(close_files(), 0);
	assert_true(file_is(other_node_path("old"), "123") &&
		    file_is(other_node_path("new"), "123"));
	assert_true(file_is(other_node_path("overtaken"), "x"));
}

/* The cluster publishes the held saves of a paused daemon, and another node overwrites one. Both
 * machines choose the same mtime, as `cp -p` can. The victim must continue its own save, and show
 * the other node's content for the other file. */
static void a_published_held_save_is_recognized_despite_equal_mtimes(void **state)
{
	const char *const names[] = {"kept", "overtaken"};
	const struct timespec times[] = {{.tv_sec = 5}, {.tv_sec = 5}};

	(void)state;
	victim_cluster_up(3, OPTIONS);
	for (int i = 0; i < 2; i++) {
		files[i] = must_open(victim_path(names[i]), O_WRONLY | O_CREAT | O_TRUNC);
		write_and_hold(files[i], "1");
		assert_int_equal(futimens(files[i], times) || close(dup(files[i])), 0);
	}
	node_pause(victim.cluster, victim.node);
	bool published = file_is(other_node_path("kept"), "1");
	int fd = open(other_node_path("overtaken"), O_WRONLY | O_TRUNC | O_CLOEXEC);
	bool failed = write_text(fd, "x") || futimens(fd, times) || close(fd);
	node_resume(victim.cluster, victim.node);
	assert_true(published && !failed);
	assert_true(file_is(victim_path("overtaken"), "x"));
	assert_int_equal(write_text(files[0], "2"), 0);
	assert_true(file_is(victim_path("kept"), "12"));
}

/* The victim holds "1", and then truncates the file. During its pause the cluster publishes "1",
 * which must not count as another machine's later save. */
static void a_truncation_survives_the_publication_of_its_own_held_save(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS);
	assert_int_equal(file_write(victim_path("f"), "the last run"), 0);
	files[0] = must_open(victim_path("f"), O_WRONLY | O_TRUNC);
	write_and_hold(files[0], "1");
	assert_int_equal(ftruncate(files[0], 0), 0);
	node_pause(victim.cluster, victim.node);
	bool published = file_is(other_node_path("f"), "1");
	node_resume(victim.cluster, victim.node);
	assert_true(published);
	assert_true(file_is(victim_path("f"), ""));
	assert_int_equal(fsync(files[0]), 0);
	assert_true(file_is(other_node_path("f"), ""));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			rename_link_and_wider_permissions_keep_an_open_files_inode, teardown),
		cmocka_unit_test_teardown(a_writeback_in_flight_keeps_the_inode, teardown),
		cmocka_unit_test_teardown(narrowed_permissions_refuse_a_second_shared_mapping,
					  teardown),
		cmocka_unit_test_teardown(a_held_save_published_during_a_pause_keeps_its_inode,
					  teardown),
		cmocka_unit_test_teardown(descriptors_split_by_a_remote_chmod_see_each_others_fsync,
					  teardown),
		cmocka_unit_test_teardown(a_published_held_save_is_recognized_despite_equal_mtimes,
					  teardown),
		cmocka_unit_test_teardown(
			a_truncation_survives_the_publication_of_its_own_held_save, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
