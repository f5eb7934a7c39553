/* Tests tallyctl snapshot: saving a running store to a file, checking the file, and restoring a
 * node from it.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - 4711 is the uid of an ordinary user. */
#include "base/clock.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* Node indexes. */

#define WRITTEN_MAX 100000

struct writing {
	const char *mount;
	atomic_bool over;
	atomic_int done; /* Files 0 to done - 1 exist. Each contains its number. */
};

static void *keep_writing(void *arg)
{
	struct writing *w = arg;
	for (int n = 0; n < WRITTEN_MAX && !atomic_load(&w->over); n++) {
		if (file_write(path("%s/w/%d", w->mount, n), formatted("%d", n)) < 0)
			break;
		atomic_store(&w->done, n + 1);
	}
	return NULL;
}

static bool wrote_fifty(void *ctx)
{
	struct writing *w = ctx;
	return atomic_load(&w->done) >= 50;
}

/* Runs tallyctl without a node, and fails the test unless it exits with `status`. Returns stdout,
 * or stderr if `status` is not 0. */
static const char *assert_ctl_exits(int status, const char *arguments)
{
	struct run_result r;
	run_shell(&r, "'%s' %s", tallyctl_binary(), arguments);
	if (r.status != status ||
	    (status && (r.err_size == 0 || strchr(r.err, '\n') != r.err + r.err_size - 1)))
		cluster_fail("tallyctl %s: status %d, not %d: %s%s", arguments, r.status, status,
			     r.out, r.err);
	const char *out = intern(status ? r.err : r.out);
	run_result_free(&r);
	return out;
}

static unsigned long long number_in(const char *text, const char *field)
{
	const char *at = strstr(text, formatted("%s: ", field));
	if (!at)
		cluster_fail("no %s in: %s", field, text);
	return strtoull(at + strlen(field) + 2, NULL, 10);
}

static void save_snapshot(struct cluster *c, int node, const char *file)
{
	struct run_result r;
	tallyctl(c, node, &r, "snapshot", "save", file, NULL);
	if (r.status != 0)
		cluster_fail("snapshot save: status %d: %s", r.status, r.err);
	run_result_free(&r);
}

/* Stops the node and restarts it on another data directory. */
static void restart_with_data(struct cluster *c, int node, const char *data)
{
	node_terminate(c, node);
	snprintf(c->nodes[node].data, sizeof(c->nodes[node].data), "%s", data);
	node_start(c, node);
}

/* Makes seven revisions, which leave four keys: dir, dir/a, large and link. */
static void write_history(const char *mount, const char *large, size_t large_size)
{
	assert_int_equal(mkdir(path("%s/dir", mount), 0750), 0);
	assert_int_equal(file_write(path("%s/dir/a", mount), "one"), 0);
	assert_int_equal(file_write(path("%s/dir/a", mount), "two"), 0);
	assert_int_equal(file_write(path("%s/gone", mount), "it was here"), 0);
	assert_int_equal(unlink(path("%s/gone", mount)), 0);
	assert_int_equal(file_put(path("%s/large", mount), O_TRUNC, large, large_size), 0);
	assert_int_equal(symlink("dir/a", path("%s/link", mount)), 0);
}

/* Locks the file with flock(2). The test fails if the lock is not free. */
static int lock_file(const char *name)
{
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(flock(fd, LOCK_EX | LOCK_NB), 0);
	return fd;
}

/* Saves a snapshot while a file is locked, changes the file, and restores into a new directory,
 * which works only once. The node must then have the files and old versions of the snapshot, no
 * lock, and take new writes. */
static void snapshot_restore_keeps_all_files_and_history(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[N1].mount;
	size_t large_size = 3000000, got;
	char *large = malloc(large_size);
	for (size_t i = 0; i < large_size; i++)
		large[i] = (char)(i * 2654435761u >> 13);
	write_history(m, large, large_size);
	unsigned long long revision = node_status_number(c, N1, "revision");
	const char *file = strdup(path("%s/snapshot", c->dir)),
		   *data = strdup(path("%s/restored", c->dir));
	/* This lock must not survive the restore. */
	int locked = lock_file(path("%s/dir/a", m));
	save_snapshot(c, N1, file);
	close(locked);
	const char *said = assert_ctl_exits(/*status=*/0, formatted("snapshot status %s", file));
	assert_int_equal(number_in(said, "revision"), revision);
	assert_int_equal(number_in(said, "keys"), 4);
	assert_non_null(strstr(said, "checksum: ok\n"));
	unsigned long long index_before_restore = node_status_number(c, N1, "applied_index");
	assert_int_equal(file_write(path("%s/dir/a", m), "after the snapshot"), 0);
	/* The target may be an empty directory, which a user creates to choose its owner or
	 * location. */
	assert_int_equal(mkdir(data, 0700), 0);
	const int64_t began_ns = clock_wall_ns();
	const unsigned long long restored = number_in(
		assert_ctl_exits(/*status=*/0, formatted("snapshot restore %s %s", file, data)),
		"revision");
	/* A restore continues at a revision that is the current time in units of 100
	 * microseconds. */
	assert_in_range(restored, began_ns / 100000, clock_wall_ns() / 100000);
	assert_non_null(strstr(
		assert_ctl_exits(/*status=*/1, formatted("snapshot restore %s %s", file, data)),
		"exists"));
	restart_with_data(c, N1, data);
	close(lock_file(path("%s/dir/a", m)));
	assert_int_equal(node_status_number(c, N1, "revision"), restored);
	assert_true(file_is(path("%s/dir/a", m), "two"));
	assert_true(file_is(path("%s/dir/a@-1", m), "one"));
	assert_true(file_is(path("%s/link", m), "two"));
	/* Three revisions followed the write of "gone": its deletion, "large" and "link". */
	assert_true(file_is(path("%s/gone@%llu", m, revision - 3), "it was here"));
	char *read = file_load(path("%s/large", m), &got);
	assert_int_equal(got, large_size);
	assert_memory_equal(read, large, got);
	assert_int_equal(file_write(path("%s/dir/a", m), "three"), 0);
	assert_int_equal(node_status_number(c, N1, "revision"), restored + 1);
	assert_true(node_status_number(c, N1, "applied_index") > index_before_restore);
	node_terminate(c, N1);
	node_start(c, N1);
	assert_true(file_is(path("%s/dir/a", m), "three"));
	free(read);
	free(large);
	free((char *)file);
	free((char *)data);
}

/* The restored node has the name of a node whose commands had higher sequence numbers. Its new
 * commands must not be mistaken for duplicates. The leader's mount creates numbered files while a
 * follower saves the snapshot, which must hold a prefix of them without gaps. */
static void a_snapshot_taken_during_writes_is_consistent_and_writable(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int leader = cluster_leader(c), from = (leader + 1) % 3;
	struct writing w = {.mount = c->nodes[leader].mount};
	pthread_t thread;
	assert_int_equal(mkdir(path("%s/w", w.mount), 0755), 0);
	assert_int_equal(pthread_create(&thread, NULL, keep_writing, &w), 0);
	bool begun = wait_until(wrote_fifty, &w, CLUSTER_WAIT_MS);
	int before = atomic_load(&w.done);
	save_snapshot(c, from, path("%s/snapshot", c->dir));
	int after = atomic_load(&w.done);
	atomic_store(&w.over, true);
	pthread_join(thread, NULL);
	assert_true(begun);
	for (int i = 0; i < 3; i++)
		node_terminate(c, i);
	assert_ctl_exits(/*status=*/0,
			 formatted("snapshot restore %s/snapshot %s/restored", c->dir, c->dir));
	/* Start n1 alone on the restored data. */
	c->count = 1;
	snprintf(c->nodes[N1].data, sizeof(c->nodes[N1].data), "%s", path("%s/restored", c->dir));
	cluster_start(c);
	const char *m = c->nodes[N1].mount;
	int restored = 0;
	while (file_is(path("%s/w/%d", m, restored), formatted("%d", restored)))
		restored++;
	/* The snapshot may include the write in flight, which the writer has not counted yet. */
	if (restored < before || restored > after + 1)
		cluster_fail("%d files are in the snapshot; %d were there before it, %d after it",
			     restored, before, after);
	assert_int_equal(access(path("%s/w/%d", m, restored + 1), F_OK), -1);
	for (int n = 0; n < 5; n++)
		assert_int_equal(file_write(path("%s/new%d", m, n), "x"), 0);
	c->count = 3;
}

/* The snapshot first has one bit flipped, and then lacks its last five bytes. */
static void a_damaged_or_truncated_snapshot_is_refused(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	size_t size;
	assert_int_equal(file_write(path("%s/a", c->nodes[N1].mount), "1"), 0);
	const char *file = path("%s/snapshot", c->dir);
	save_snapshot(c, N1, file);
	char *bytes = file_load(file, &size);
	bytes[size / 2] ^= 1;
	assert_int_equal(file_put(file, O_TRUNC, bytes, size), 0);
	assert_non_null(
		strstr(assert_ctl_exits(/*status=*/1, formatted("snapshot status %s", file)),
		       "is damaged"));
	assert_non_null(
		strstr(assert_ctl_exits(/*status=*/1,
					formatted("snapshot restore %s %s/restored", file, c->dir)),
		       "is damaged"));
	assert_int_equal(access(path("%s/restored", c->dir), F_OK), -1);
	bytes[size / 2] ^= 1;
	assert_int_equal(file_put(file, O_TRUNC, bytes, size - 5), 0);
	assert_non_null(
		strstr(assert_ctl_exits(/*status=*/1, formatted("snapshot status %s", file)),
		       "is truncated"));
	assert_non_null(
		strstr(assert_ctl_exits(/*status=*/1, "snapshot status /nowhere"), "No such file"));
	assert_ctl_exits(/*status=*/2, "snapshot status");
	free(bytes);
}

static void snapshot_save_without_a_quorum_needs_consistency_serial(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=1s");
	struct run_result r;
	assert_int_equal(file_write(path("%s/a", c->nodes[N1].mount), "1"), 0);
	cluster_settle(c);
	node_kill(c, N2);
	node_kill(c, N3);
	tallyctl(c, N1, &r, "--timeout", "2s", "snapshot", "save", path("%s/no", c->dir), NULL);
	assert_int_equal(r.status, 3);
	assert_non_null(strstr(r.err, "--consistency serial"));
	run_result_free(&r);
	assert_int_equal(access(path("%s/no", c->dir), F_OK), -1);
	assert_int_equal(access(path("%s/no.tmp", c->dir), F_OK), -1);
	tallyctl(c, N1, &r, "snapshot", "save", path("%s/yes", c->dir), "--consistency", "serial",
		 NULL);
	assert_int_equal(r.status, 0);
	assert_int_equal(number_in(r.out, "keys"), 1);
	run_result_free(&r);
}

/* A user has planted the temporary names of both commands: FILE.tmp, and DATA.restoring with a link
 * to the live store. */
static void save_and_restore_do_not_use_another_users_temporary_files(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_script_prints(c, "assert_save_ignores_existing_tmp_files", "");
	assert_script_prints(
		c, "mkdir r.restoring; ln -s $d1/store r.restoring; chown 4711 r.restoring", "");
	assert_script_fails(c, "$ctl snapshot restore a r", /*status=*/1, "r.restoring");
	assert_script_prints(c, "test -f $d1/store/data.mdb", "");
}

static void a_backup_does_not_replace_a_device_a_pipe_or_a_link(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_script_prints(c, "mknod null c 1 3; mkfifo pipe; ln -s /proc/self/fd/1 stdout", "");
	assert_script_fails(c, "ctl1 backup null", /*status=*/1, "not a regular file");
	assert_script_fails(c, "ctl1 snapshot save pipe", /*status=*/1, "not a regular file");
	assert_script_fails(c, "ctl1 backup stdout >file", /*status=*/1, "not a regular file");
	assert_script_prints(c, "test -c null; test -p pipe; test -L stdout", "");
}

/* The script leaves a good snapshot in the file "piped". A backup contains the cluster's key, so a
 * redirected one is made private, and refused in a mount. */
static void backup_and_snapshot_take_a_dash_for_stdout_or_stdin(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_script_prints(c, "assert_snapshots_pass_through_pipes", "");
	assert_script_prints(c, "umask 022; ctl1 backup - >open 2>said; stat -c %a open", "600\n");
	assert_script_fails(c, "ctl1 backup - >/dev/full", /*status=*/1,
			    "standard output: No space");
	assert_script_fails(c, "ctl1 backup - >$m1/leak", /*status=*/1, "in a mount");
	assert_script_fails(c, "head -c -1 piped | $ctl snapshot status -", /*status=*/1,
			    "standard input is damaged");
	assert_script_fails(c, "$ctl snapshot restore piped -", /*status=*/2, "give a path");
	assert_script_fails(c, "$ctl init - --no-service --config conf --data data", /*status=*/2,
			    "give a path");
	assert_script_prints(c, "test ! -e ./-; test ! -s $m1/leak", "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(snapshot_restore_keeps_all_files_and_history),
		STORY(a_snapshot_taken_during_writes_is_consistent_and_writable),
		STORY(a_damaged_or_truncated_snapshot_is_refused),
		STORY(snapshot_save_without_a_quorum_needs_consistency_serial),
		STORY(save_and_restore_do_not_use_another_users_temporary_files),
		STORY(backup_and_snapshot_take_a_dash_for_stdout_or_stdin),
		STORY(a_backup_does_not_replace_a_device_a_pipe_or_a_link),
	};
	script_use("tests/cluster/ctl/snapshot.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
