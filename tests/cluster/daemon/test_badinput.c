/* Tests bad arguments and damaged data. tallyfs refuses them with one clear line and a nonzero exit
 * status, and loses no data.
 *
 * - In scripts, $m1 is the mount of node n1.
 * - assert_script_prints requires success and exactly the given output.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns.
 * - node_pause sends SIGSTOP. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum node_exit { STOPPED, KILLED };

enum { N1 }; /* The index of the first node. */

#define REFUSAL_MS 15000

/* Runs tallyfs with these arguments. It must exit with a nonzero status, print one line that
 * contains `about` on stderr, and print nothing on stdout. */
static void assert_start_is_refused(const char *data, const char *mount, const char *options,
				    const char *about)
{
	struct run_result r;
	const char *argv[8] = {tallyfs_binary(), data};
	int k = 2;
	if (mount)
		argv[k++] = mount;
	if (options) {
		argv[k++] = "-o";
		argv[k++] = options;
	}
	run_command(&r, argv, /*input=*/NULL, 0, REFUSAL_MS);
	const char *end = strchr(r.err, '\n');
	if (r.status <= 0 || r.status >= 126 || r.out_size != 0 || !end || end[1] != '\0' ||
	    end == r.err || !strstr(r.err, about))
		cluster_fail(
			"tallyfs %s %s -o %s: status %d, said: %s%s(expected one line about %s)",
			data, mount ? mount : "", options ? options : "", r.status, r.out, r.err,
			about);
	run_result_free(&r);
	assert_false(mount && mount_answers(mount));
}

static struct cluster *new_unstarted_node(void)
{
	skip_unless_mounts_work();
	return cluster_new(1, DEFAULT_OPTIONS);
}

static void data_directory_that_is_a_file_is_refused(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *file = path("%s/file", c->dir);
	assert_int_equal(file_write(file, "precious"), 0);
	assert_start_is_refused(file, c->nodes[N1].mount, DEFAULT_OPTIONS, file);
	assert_true(file_is(file, "precious"));
}

static void read_only_data_directory_is_refused(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *ro = path("%s/ro", c->dir);
	assert_int_equal(mkdir(ro, 0755), 0);
	assert_int_equal(mount("none", ro, "tmpfs", 0, NULL), 0);
	assert_int_equal(mkdir(path("%s/data", ro), 0700), 0);
	assert_int_equal(mount("none", ro, "tmpfs", MS_REMOUNT | MS_RDONLY, NULL), 0);
	assert_start_is_refused(path("%s/data", ro), c->nodes[N1].mount, DEFAULT_OPTIONS, ro);
	assert_start_is_refused(path("%s/new", ro), c->nodes[N1].mount, DEFAULT_OPTIONS, ro);
}

static void second_daemon_on_a_data_directory_is_refused_and_harms_nothing(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *other = path("%s/other", c->dir);
	assert_int_equal(mkdir(other, 0755), 0);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "one"), 0);
	assert_start_is_refused(c->nodes[N1].data, other, DEFAULT_OPTIONS, c->nodes[N1].data);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "one"));
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "two"), 0);
	node_kill(c, N1);
	node_start(c, N1);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "two"));
}

static void a_mount_point_that_is_missing_or_no_directory_or_in_use_is_refused(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *data = path("%s/other", c->dir);
	struct run_result r;
	assert_start_is_refused(data, path("%s/missing", c->dir), DEFAULT_OPTIONS,
				path("%s/missing", c->dir));
	assert_int_equal(file_write(path("%s/file", c->dir), ""), 0);
	assert_start_is_refused(data, path("%s/file", c->dir), DEFAULT_OPTIONS,
				path("%s/file", c->dir));
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "one"), 0);
	const char *const argv[] = {tallyfs_binary(), data, c->nodes[N1].mount, NULL};
	run_command(&r, argv, /*input=*/NULL, 0, REFUSAL_MS);
	assert_true(r.status > 0 && r.status < 126);
	assert_non_null(strstr(r.err, c->nodes[N1].mount));
	assert_ptr_equal(strchr(r.err, '\n'), r.err + r.err_size - 1);
	run_result_free(&r);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "one"));
}

/* The first daemon is frozen, so a second one can't examine the mount point. It must give up, and
 * its suggested umount must let a new daemon mount there. */
static void a_mount_that_does_not_answer_is_refused_in_bounded_time(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *const argv[] = {tallyfs_binary(), path("%s/new", c->dir), c->nodes[N1].mount,
				    NULL};
	struct run_result r;
	node_pause(c, N1);
	run_command(&r, argv, /*input=*/NULL, 0, REFUSAL_MS);
	node_resume(c, N1);
	assert_int_equal(r.status, 1);
	assert_non_null(strstr(r.err, "umount -f"));
	assert_int_equal(file_write(path("%s/said", c->dir), r.err), 0);
	run_result_free(&r);
	assert_true(mount_answers(c->nodes[N1].mount));
	node_pause(c, N1);
	assert_script_prints(c,
			     SCRIPT_REMEDY "remedy 'serves it, or run ' ' on it' \"s|\\$| $m1|\"\n"
					   "tallyfs new $m1; umount $m1; flock new/lock true",
			     "");
	node_kill(c, N1);
}

/* The killed daemon leaves a mount that gives ENOTCONN. The next start must replace it. */
static void a_dead_mount_is_cleared(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	struct stat st;
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "one"), 0);
	node_kill(c, N1);
	assert_int_equal(stat(c->nodes[N1].mount, &st) < 0 ? errno : 0, ENOTCONN);
	node_start(c, N1);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "one"));
}

static void a_malformed_cluster_is_refused(void **state)
{
	static const char *const malformed[] = {
		"n1",
		"n1=",
		"n1=::1:7701",
		"n1=[::1",
		"n1=127.0.0.1:",
		"n1=127.0.0.1:0",
		"n1=127.0.0.1:99999",
		"n1=127.0.0.1:77x",
		"=127.0.0.1:7701",
		"n1=127.0.0.1:7701/",
		"n1=127.0.0.1:7701//n2=127.0.0.1:7702",
		"n1=127.0.0.1:7701/n1=127.0.0.1:7702",
		"n1=127.0.0.1:7701/n2=127.0.0.1:7701",
	};
	(void)state;
	struct cluster *c = new_unstarted_node();
	for (size_t i = 0; i < sizeof(malformed) / sizeof(malformed[0]); i++)
		assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount,
					formatted("name=n1,cluster=%s", malformed[i]), "cluster=");
	assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount,
				"name=n3,cluster=n1=127.0.0.1:7701/n2=127.0.0.1:7702", "n3");
	/* The refusals left no trace: a node starts on the same DATA. */
	node_start(c, N1);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "one"), 0);
}

/* The port is given first for Raft, and then for clients. */
static void a_port_in_use_is_refused(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	int port = free_port();
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof(at)), 0);
	assert_int_equal(listen(fd, 1), 0);
	assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount,
				path("name=n1,cluster=n1=127.0.0.1:%d/n2=127.0.0.1:%d,secret=%s",
				     port, free_port(), cluster_secret(c)),
				formatted("%d", port));
	assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount,
				formatted("client=127.0.0.1:%d,secret=%s", port, cluster_secret(c)),
				"in use");
	close(fd);
}

static void unknown_and_malformed_options_are_refused_by_name(void **state)
{
	static const char *const options[][2] = {
		{"nonsense=1", "nonsense"},
		{"timeout=soon", "timeout"},
		{"consistency=maybe", "consistency"},
		{"max_file=12Q", "max_file"},
		{"max_file=", "max_file"},
		{"heartbeat=0", "heartbeat"},
		{"election=-1s", "election"},
		{"heartbeat=1s,election=500ms", "election"},
		{"client=nowhere", "client"},
		{"name=", "name"},
		{"retain=0", "retain"},
		{"retain=forever", "retain"},
	};
	static const char *const later[] = {"endpoints=127.0.0.1:7701"};
	(void)state;
	struct cluster *c = new_unstarted_node();
	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, options[i][0],
					options[i][1]);
	for (size_t i = 0; i < sizeof(later) / sizeof(later[0]); i++)
		assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, later[i],
					"not supported yet");
	/* Clients and other machines lack the default key. So client= is refused, and peers must be
	 * on loopback. */
	assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, "client=127.0.0.1:7799",
				"client=127.0.0.1:7799 needs secret=");
	assert_start_is_refused(
		c->nodes[N1].data, c->nodes[N1].mount,
		"name=n1,cluster=n1=127.0.0.1:7701/n2=127.0.0.1:7702,listen=0.0.0.0:7701",
		"listen");
}

/* --- damage on the disk --- */

#define FILES 300

static void fill(struct cluster *c)
{
	for (int i = 0; i < FILES; i++)
		assert_int_equal(
			file_write(path("%s/f%d", c->nodes[N1].mount, i), formatted("value %d", i)),
			0);
}

static void assert_has_all_files(struct cluster *c)
{
	for (int i = 0; i < FILES; i++)
		if (!file_is(path("%s/f%d", c->nodes[N1].mount, i), formatted("value %d", i)))
			cluster_fail("f%d is lost", i);
}

/* Finds the newest log segment, and how many of its bytes are in use. */
static void find_newest_segment(const struct cluster *c, char *file, size_t file_size, off_t *used)
{
	char names[8192];
	char last[64] = "";
	char *save;
	size_t size;
	dir_names(path("%s/wal", c->nodes[N1].data), names, sizeof(names));
	for (char *name = strtok_r(names, " ", &save); name; name = strtok_r(NULL, " ", &save))
		if (strlen(name) > 4 && strcmp(name + strlen(name) - 4, ".wal") == 0)
			snprintf(last, sizeof(last), "%s", name);
	snprintf(file, file_size, "%s/wal/%s", c->nodes[N1].data, last);
	char *bytes = file_load(file, &size);
	assert_non_null(bytes);
	while (size > 0 && bytes[size - 1] == '\0')
		size--;
	free(bytes);
	*used = (off_t)size;
}

/* Fills a node with files, kills or stops it, and copies its DATA to "copy". */
static struct cluster *node_with_files(enum node_exit how)
{
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	fill(c);
	if (how == KILLED)
		node_kill(c, N1);
	else
		assert_int_equal(node_terminate(c, N1), 0);
	umount2(c->nodes[N1].mount, MNT_DETACH);
	dir_copy(c->nodes[N1].data, path("%s/copy", c->dir));
	return c;
}

static void assert_restored_copy_has_all_files(struct cluster *c)
{
	dir_remove(c->nodes[N1].data);
	dir_copy(path("%s/copy", c->dir), c->nodes[N1].data);
	node_start(c, N1);
	assert_has_all_files(c);
	assert_int_equal(node_terminate(c, N1), 0);
}

static void flip_bit(const char *file, off_t at)
{
	unsigned char byte;
	int fd = open(file, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 0x40;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	close(fd);
}

static off_t offset_of(const char *file, const char *text)
{
	size_t size;
	char *bytes = file_load(file, &size);
	assert_non_null(bytes);
	char *at = memmem(bytes, size, text, strlen(text));
	assert_non_null(at);
	off_t place = at - bytes;
	free(bytes);
	return place;
}

/* After a clean stop and after a kill, one bit is flipped at each of four places in the used part
 * of the log. */
static void a_changed_byte_inside_the_log_is_refused(void **state)
{
	(void)state;
	for (enum node_exit how = STOPPED; how <= KILLED; how++) {
		struct cluster *c = node_with_files(how);
		off_t used;
		char file[256];
		find_newest_segment(c, file, sizeof(file), &used);
		const off_t places[] = {offset_of(file, formatted("value %d", FILES / 2)), used / 2,
					used / 3, used / 5};
		for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
			flip_bit(file, places[i]);
			assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, "name=n1",
						"wal");
			/* The refused start changed nothing. Once the byte is restored, all files
			 * are there. */
			flip_bit(file, places[i]);
		}
		node_start(c, N1);
		assert_has_all_files(c);
		assert_int_equal(node_terminate(c, N1), 0);
		assert_restored_copy_has_all_files(c);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* Starts a node whose log may have lost entries, or may end before the store's applied index. The
 * node must either refuse to start or have all files. */
static void assert_refused_or_has_all_files(struct cluster *c)
{
	const char *argv[16];
	node_argv(c, N1, argv);
	int pid = run_spawn(argv, c->nodes[N1].log);
	int status = -1;
	if (await_child_exit(pid, 2000, &status)) {
		assert_true(status > 0 && status < 126);
		return;
	}
	c->nodes[N1].pid = pid;
	node_await_mount(c, N1);
	assert_has_all_files(c);
	assert_int_equal(node_terminate(c, N1), 0);
}

/* The segment is cut to four sizes, and finally removed. */
static void a_truncated_log_segment_is_refused_or_loses_nothing(void **state)
{
	(void)state;
	struct cluster *c = node_with_files(STOPPED);
	off_t used;
	char file[256];
	find_newest_segment(c, file, sizeof(file), &used);
	const off_t sizes[] = {0, 10, used / 2, used - 3};
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		assert_int_equal(truncate(file, sizes[i]), 0);
		assert_refused_or_has_all_files(c);
		assert_restored_copy_has_all_files(c);
	}
	assert_int_equal(unlink(file), 0);
	assert_refused_or_has_all_files(c);
	assert_restored_copy_has_all_files(c);
}

/* The node must start with all earlier files, and without the torn one. */
static void a_torn_tail_of_the_log_is_cut_off(void **state)
{
	(void)state;
	struct cluster *c = node_with_files(KILLED);
	char large[8192];
	char file[256];
	off_t used;
	memset(large, 'x', sizeof(large));
	node_start(c, N1);
	assert_int_equal(
		file_put(path("%s/large", c->nodes[N1].mount), O_TRUNC, large, sizeof(large)), 0);
	node_kill(c, N1);
	/* Simulate a power cut before the last write was synced. Its last sector did not reach the
	 * disk, and the store never applied the write. */
	find_newest_segment(c, file, sizeof(file), &used);
	static const char zeros[512];
	off_t sector = (used - 1) / 512 * 512;
	int fd = open(file, O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, zeros, sizeof(zeros), sector), sizeof(zeros));
	close(fd);
	dir_remove(path("%s/store", c->nodes[N1].data));
	dir_copy(path("%s/copy/store", c->dir), path("%s/store", c->nodes[N1].data));
	node_start(c, N1);
	assert_has_all_files(c);
	assert_int_equal(try_open(path("%s/large", c->nodes[N1].mount), O_RDONLY), -ENOENT);
	assert_int_equal(file_write(path("%s/after", c->nodes[N1].mount), "goes on"), 0);
}

/* The second half replaces the store by a file that is no database at all. */
static void a_store_of_another_version_is_refused(void **state)
{
	(void)state;
	struct cluster *c = node_with_files(STOPPED);
	char file[256];
	snprintf(file, sizeof(file), "%s/store/data.mdb", c->nodes[N1].data);
	/* Each of LMDB's two meta pages begins with a header of 16 bytes, the magic number, and the
	 * version of the data format. */
	static const uint32_t version = 99;
	int fd = open(file, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	for (off_t page = 0; page < 2; page++)
		assert_int_equal(pwrite(fd, &version, sizeof(version), page * 4096 + 20),
				 sizeof(version));
	close(fd);
	assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, "name=n1", "store");
	assert_restored_copy_has_all_files(c);
	assert_int_equal(file_put(file, O_TRUNC, "this is no store at all", 23), 0);
	assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, "name=n1", "store");
	assert_restored_copy_has_all_files(c);
}

/* Two cases: the node file is lost, or DATA is an unrelated directory that has a subdirectory
 * "store". */
static void data_without_its_node_file_is_refused_and_kept(void **state)
{
	(void)state;
	struct cluster *c = node_with_files(STOPPED);
	const char *node = path("%s/node", c->nodes[N1].data);
	const char *foreign = path("%s/foreign", c->dir);
	const char *precious = path("%s/store/precious", foreign);
	assert_int_equal(unlink(node), 0);
	for (int i = 0; i < 2; i++)
		assert_start_is_refused(c->nodes[N1].data, c->nodes[N1].mount, DEFAULT_OPTIONS,
					node);
	assert_int_equal(mkdir(foreign, 0755), 0);
	assert_int_equal(mkdir(path("%s/store", foreign), 0755), 0);
	assert_int_equal(file_write(precious, "kept"), 0);
	assert_start_is_refused(foreign, c->nodes[N1].mount, DEFAULT_OPTIONS, foreign);
	assert_true(file_is(precious, "kept"));

	dir_copy(path("%s/copy/node", c->dir), node);
	node_start(c, N1);
	assert_has_all_files(c);
}

/* A home directory that was named by mistake is refused. The lost+found of a new disk is
 * accepted. */
static void data_directory_with_foreign_files_is_refused(void **state)
{
	(void)state;
	struct cluster *c = new_unstarted_node();
	const char *home = path("%s/home", c->dir);
	assert_int_equal(mkdir(home, 0755), 0);
	assert_int_equal(file_write(path("%s/.profile", home), "kept"), 0);
	assert_start_is_refused(home, c->nodes[N1].mount, DEFAULT_OPTIONS, ".profile");
	assert_int_equal(access(path("%s/lock", home), F_OK), -1);
	assert_int_equal(mkdir(path("%s/lost+found", c->nodes[N1].data), 0700), 0);
	node_start(c, N1);
}

/* The user runs `tallyfs MOUNTPOINT DATA`. */
static void swapped_arguments_are_refused_and_data_is_kept(void **state)
{
	(void)state;
	struct cluster *c = node_with_files(STOPPED);
	const char *swapped = path("%s/swapped", c->dir);
	assert_start_is_refused(swapped, c->nodes[N1].data, DEFAULT_OPTIONS, c->nodes[N1].data);
	node_start(c, N1);
	assert_has_all_files(c);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(data_directory_that_is_a_file_is_refused),
		STORY(read_only_data_directory_is_refused),
		STORY(second_daemon_on_a_data_directory_is_refused_and_harms_nothing),
		STORY(a_mount_point_that_is_missing_or_no_directory_or_in_use_is_refused),
		STORY(a_mount_that_does_not_answer_is_refused_in_bounded_time),
		STORY(a_dead_mount_is_cleared),
		STORY(data_without_its_node_file_is_refused_and_kept),
		STORY(data_directory_with_foreign_files_is_refused),
		STORY(swapped_arguments_are_refused_and_data_is_kept),
		STORY(a_malformed_cluster_is_refused),
		STORY(a_port_in_use_is_refused),
		STORY(unknown_and_malformed_options_are_refused_by_name),
		STORY(a_changed_byte_inside_the_log_is_refused),
		STORY(a_truncated_log_segment_is_refused_or_loses_nothing),
		STORY(a_torn_tail_of_the_log_is_cut_off),
		STORY(a_store_of_another_version_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
