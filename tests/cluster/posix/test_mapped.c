/* Tests mmap(2). A mapping shows the revision of its descriptor and no other, whatever other
 * machines do to the file.
 *
 * In most tests, N2 maps the file f, and N1 is the other machine. Each version of f is SIZE bytes
 * of one letter. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINEARIZABLE NULL /* As mount options: the defaults. */
/* The node that rewrites the file, as seen from N2. */
#define REMOTE_WRITER 0
#define LOCAL_WRITER 1

enum { N1, N2 }; /* The indexes of the nodes. */

#define SERIAL "consistency=serial"
#define SHOWN_MS 10000
/* A little more than three pages. */
#define SIZE 13001

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

static const char *pages_of(char letter)
{
	char text[SIZE + 1] = "";
	memset(text, letter, SIZE);
	return intern(text);
}

static bool is_filled_with(const char *text, size_t size, char letter)
{
	for (size_t i = 0; i < size; i++) {
		if (text[i] != letter)
			return false;
	}
	return true;
}

static int open_at(const struct cluster *c, int node, const char *name)
{
	int fd = open(at(c, node, name), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	return fd;
}

static const char *map(int fd)
{
	const char *text = mmap(NULL, SIZE, PROT_READ, MAP_PRIVATE, fd, 0);
	assert_ptr_not_equal(text, MAP_FAILED);
	return text;
}

static void unmap(const char *text)
{
	munmap((void *)text, SIZE);
}

/* Drops the cached pages, so that the kernel must read them again. */
static void forget_pages(int fd, const char *text)
{
	assert_int_equal(madvise((void *)text, SIZE, MADV_DONTNEED), 0);
	assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
}

/* From the offset `from` to its end at SIZE, the file must have only `letter`. */
static void assert_reads(int fd, off_t from, char letter)
{
	static char text[SIZE + 1];
	assert_int_equal(pread(fd, text, sizeof(text), from), SIZE - from);
	assert_true(is_filled_with(text, (size_t)(SIZE - from), letter));
}

static bool begins_with(const char *name, char letter)
{
	char first[2];
	return file_read(name, first, sizeof(first)) == 1 && first[0] == letter;
}

/* The mapping and the descriptor show the version that was opened, whatever another machine
 * writes. */
static void mapping_and_descriptor_keep_their_version_after_a_remote_rewrite(void **state)
{
	(void)state;
	char end;
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), pages_of('a')), 0);
	int fd = open_at(c, N2, "f");
	assert_reads(fd, 0, 'a');
	assert_int_equal(pread(fd, &end, 1, SIZE), 0);
	assert_int_equal(file_write(at(c, N1, "f"), pages_of('b')), 0);
	const char *text = map(fd);
	assert_true(is_filled_with(text + 8192, SIZE - 8192, 'a'));
	assert_true(is_filled_with(text, SIZE, 'a'));
	assert_reads(fd, 1, 'a');
	unmap(text);
	close(fd);
	/* A first read at offset 0 does not move the descriptor to a newer version either. */
	fd = open_at(c, N2, "f");
	text = map(fd);
	assert_true(is_filled_with(text, SIZE, 'b'));
	assert_int_equal(file_write(at(c, N1, "f"), pages_of('c')), 0);
	assert_true(begins_with(at(c, N2, "f"), 'c'));
	assert_reads(fd, 0, 'b');
	forget_pages(fd, text);
	assert_true(is_filled_with(text, SIZE, 'b'));
	assert_reads(fd, 0, 'b');
	unmap(text);
	close(fd);
}

/* A /proc/self/fd link leads to its descriptor's node id, so both move to the newest version. */
static void reopening_through_proc_moves_the_mapping_to_the_newest_version(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), pages_of('a')), 0);
	int fd = open_at(c, N2, "f");
	const char *text = map(fd);
	assert_true(is_filled_with(text, SIZE, 'a'));
	assert_int_equal(file_write(at(c, N1, "f"), pages_of('b')), 0);
	/* A path leads to the newest version. */
	int other = open_at(c, N2, "f");
	const char *new = map(other);
	assert_true(is_filled_with(new, SIZE, 'b'));
	assert_true(is_filled_with(text, SIZE, 'a'));
	unmap(new);
	close(other);
	for (int i = 0; i < 3; i++) {
		int again = open(path("/proc/self/fd/%d", fd), O_RDONLY | O_CLOEXEC);
		assert_true(again >= 0);
		assert_reads(again, 0, 'b');
		close(again);
	}
	assert_true(is_filled_with(text, SIZE, 'b'));
	assert_int_equal(rename(at(c, N1, "f"), at(c, N1, "g")), 0);
	assert_int_equal(open(at(c, N2, "f"), O_RDONLY), -1);
	assert_int_equal(errno, ENOENT);
	unmap(text);
	close(fd);
}

/* The descriptor advances to the appended data, and is then mapped again. */
static void new_mapping_of_an_open_file_shows_a_remote_append(void **state)
{
	(void)state;
	char added[2];
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "some"), 0);
	int fd = open_at(c, N2, "f");
	const char *text = map(fd);
	assert_string_equal(text, "some");
	assert_int_equal(pread(fd, added, 2, 4), 0);
	assert_int_equal(file_append(at(c, N1, "f"), "+a"), 0);
	cluster_settle(c);
	assert_int_equal(pread(fd, added, 2, 4), 2);
	unmap(text);
	text = map(fd);
	assert_string_equal(text, "some+a");
	unmap(text);
	close(fd);
}

/* A mapping keeps its version when another machine writes the file. It shows writes on this machine
 * at once, as on a local disk. */
static void assert_mappings_on_n2_after_rewrites(const char *options, int writer)
{
	static const char letters[] = "abcd";
	const bool local = writer == LOCAL_WRITER;
	const char *maps[4];
	struct stat named = {0}, st;
	struct cluster *c = cluster_shared(2, options);
	for (int i = 0; i < 4; i++) {
		assert_int_equal(file_write(at(c, writer, "f"), pages_of(letters[i])), 0);
		cluster_settle(c);
		int fd = open_at(c, N2, "f");
		assert_int_equal(fstat(fd, &st), 0);
		maps[i] = map(fd);
		assert_true(is_filled_with(maps[i], SIZE, letters[i]));
		assert_reads(fd, 0, letters[i]);
		close(fd);
		/* The kernel may request pages again that a process has already read. */
		for (int k = 0; k <= i; k++) {
			assert_int_equal(madvise((void *)maps[k], SIZE, MADV_DONTNEED), 0);
			assert_true(is_filled_with(maps[k], SIZE, letters[local ? i : k]));
		}
		/* A mapping that keeps old content gives the name a new inode number. */
		if (i > 0)
			assert_int_equal(st.st_ino == named.st_ino, local);
		assert_int_equal(stat(at(c, N2, "f"), &named), 0);
		assert_int_equal(named.st_ino, st.st_ino);
	}
	/* All the versions are still one file. */
	assert_int_equal(rename(at(c, N2, "f"), at(c, N2, "g")), 0);
	assert_true(begins_with(at(c, N2, "g"), 'd'));
	assert_int_equal(access(at(c, N2, "f"), F_OK), -1);
	assert_int_equal(unlink(at(c, N2, "g")), 0);
	assert_int_equal(access(at(c, N2, "g"), F_OK), -1);
	for (int k = 0; k < 4; k++) {
		assert_int_equal(madvise((void *)maps[k], SIZE, MADV_DONTNEED), 0);
		assert_true(is_filled_with(maps[k], SIZE, letters[local ? 3 : k]));
		unmap(maps[k]);
	}
}

static void mappings_keep_their_versions_after_remote_rewrites(void **state)
{
	(void)state;
	assert_mappings_on_n2_after_rewrites(LINEARIZABLE, REMOTE_WRITER);
}

static void mappings_show_local_rewrites(void **state)
{
	(void)state;
	assert_mappings_on_n2_after_rewrites(LINEARIZABLE, LOCAL_WRITER);
}

static void mappings_on_a_serial_mount_keep_their_versions_after_remote_rewrites(void **state)
{
	(void)state;
	assert_mappings_on_n2_after_rewrites(SERIAL, REMOTE_WRITER);
}

static void mappings_on_a_serial_mount_show_local_rewrites(void **state)
{
	(void)state;
	assert_mappings_on_n2_after_rewrites(SERIAL, LOCAL_WRITER);
}

/* --- programs --- */

static void run_ok(const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	if (r.status != 0)
		cluster_fail("%s: status %d; %s", script, r.status, r.err);
	run_result_free(&r);
}

static void install_program(const struct cluster *c, const char *program)
{
	run_ok(formatted("cp %s %s && chmod 755 %s", program, at(c, N1, "program"),
			 at(c, N1, "program")));
}

struct beats {
	char log[192];
	off_t heard;
};

static bool beats(void *ctx)
{
	struct beats *b = ctx;
	struct stat st;
	return stat(b->log, &st) == 0 && st.st_size > b->heard;
}

/* Waits until the running program has printed another line. */
static void assert_runs(const struct cluster *c)
{
	struct beats b;
	struct stat st;
	snprintf(b.log, sizeof(b.log), "%s/beats", c->dir);
	b.heard = stat(b.log, &st) == 0 ? st.st_size : 0;
	if (!wait_until(beats, &b, SHOWN_MS))
		cluster_fail("the program does not go on");
}

/* Another node overwrites a program that runs here. It may do so, because it does not know that the
 * program runs. A shorter version would kill the program, because a truncation also cuts the file's
 * mappings. */
static void running_program_survives_a_remote_overwrite_of_its_file(void **state)
{
	int status;
	(void)state;
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	install_program(c, "/bin/dash");
	const char *const argv[] = {at(c, N2, "program"), "-c",
				    "trap 'exec /proc/self/exe -c \"exit 7\"' TERM; while :; do "
				    "echo beat; sleep 0.02; done",
				    NULL};
	int pid = run_spawn(argv, path("%s/beats", c->dir));
	assert_true(pid > 0);
	assert_runs(c);
	install_program(c, "/bin/bash");
	/* Start many processes at once, before any of them has looked the name up again. */
	run_ok(formatted(
		"test $(for i in 1 2 3 4 5 6 7 8; do %s -c 'echo new' & done | grep -c new) = 8",
		at(c, N2, "program")));
	assert_runs(c);
	for (int i = 0; i < 3; i++) {
		run_ok(formatted("test \"$(%s -c 'echo new')\" = new", at(c, N2, "program")));
		assert_runs(c);
	}
	/* On SIGTERM, the old program executes itself again. */
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_true(await_child_exit(pid, SHOWN_MS, &status));
	assert_int_equal(status, 7);
	unlink(path("%s/beats", c->dir));
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_leave)

static void write_to_mapping(const char *name, double until)
{
	int fd = open(name, O_RDWR | O_CLOEXEC);
	volatile char *text = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (text == MAP_FAILED)
		_exit(1);
	/* The first page is never truncated away. */
	while (now_seconds() < until)
		text[0] = text[0] == 'a' ? 'b' : 'a';
	_exit(0);
}

static void keep_appending(const char *name, double until)
{
	while (now_seconds() < until)
		if (file_append(name, "more") != 0)
			_exit(1);
	_exit(0);
}

static void keep_truncating(const char *name, double until)
{
	int fd = open(name, O_RDWR | O_CLOEXEC);
	while (now_seconds() < until)
		if (ftruncate(fd, 5000) != 0 || fsync(fd) != 0)
			_exit(1);
	_exit(0);
}

/* For a few seconds, two children on N1 write through a mapping and truncate, while one on N2
 * appends. None may fail or hang. The kernel writes back no page of the mapping during a
 * truncation. */
static void concurrent_truncate_mapped_write_and_remote_append_all_succeed(void **state)
{
	(void)state;
	int status;
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	static void (*const work[])(const char *name, double until) = {
		write_to_mapping, keep_truncating, keep_appending};
	pid_t pids[3];
	double until = now_seconds() + scaled_count(3);
	assert_int_equal(file_write(at(c, N1, "f"), pages_of('a')), 0);
	for (int i = 0; i < 3; i++) {
		const char *name = at(c, i == 2, "f");
		pids[i] = fork();
		if (pids[i] == 0) {
			signal(SIGBUS, SIG_DFL);
			signal(SIGSEGV, SIG_DFL);
			work[i](name, until);
		}
	}
	for (int i = 0; i < 3; i++) {
		assert_true(await_child_exit(pids[i], CLUSTER_WAIT_MS, &status));
		if (status)
			cluster_fail("process %d ended with %d", i, status);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(mapping_and_descriptor_keep_their_version_after_a_remote_rewrite),
		TEST(reopening_through_proc_moves_the_mapping_to_the_newest_version),
		TEST(new_mapping_of_an_open_file_shows_a_remote_append),
		TEST(mappings_keep_their_versions_after_remote_rewrites),
		TEST(mappings_show_local_rewrites),
		TEST(running_program_survives_a_remote_overwrite_of_its_file),
		TEST(concurrent_truncate_mapped_write_and_remote_append_all_succeed),
		TEST(mappings_on_a_serial_mount_keep_their_versions_after_remote_rewrites),
		TEST(mappings_on_a_serial_mount_show_local_rewrites),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
