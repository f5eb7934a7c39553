/* Tests files that grow while they are open: tail -f and tail -F, their cost, and that no reader
 * sees mixed versions.
 *
 * An open descriptor follows other nodes' appends, but keeps its content when they rewrite the
 * file. In the helpers, `reader` and `writer` are node indexes. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* node indexes */

#define SERIAL "consistency=serial"
/* The longest wait for an append to show. */
#define SHOWN_MS 10000

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* --- tail(1) --- */

/* A running tail(1). `log` is the file with its output, and `expected` is all that it should have
 * printed so far. */
struct tail {
	int pid;
	char log[160];
	char expected[300000];
};

static bool has_printed(void *ctx)
{
	const struct tail *t = ctx;
	size_t size;
	char *told = file_load(t->log, &size);
	bool all = told && strcmp(told, t->expected) == 0;
	free(told);
	return all;
}

static void assert_printed(struct tail *t)
{
	static char text[4096];
	if (wait_until(has_printed, t, SHOWN_MS))
		return;
	file_read(t->log, text, sizeof(text));
	cluster_fail("tail does not say what was expected, but \"%s\"", text);
}

/* Starts tail, where `how` is -f or -F. Returns once tail has printed the existing `text`. */
static void tail_start(struct tail *t, const char *dir, const char *how, const char *name,
		       const char *text)
{
	const char *const argv[] = {
		"sh",
		"-c",
		"exec tail -n +1 -s 0.02 --max-unchanged-stats=1 \"$0\" \"$1\" 2>\"$2.errors\"",
		how,
		name,
		t->log,
		NULL};
	snprintf(t->log, sizeof(t->log), "%s/tail%s", dir, how);
	snprintf(t->expected, sizeof(t->expected), "%s", text);
	t->pid = run_spawn(argv, t->log);
	assert_true(t->pid > 0);
	assert_printed(t);
}

static void tail_end(struct tail *t)
{
	int status;
	assert_int_equal(kill(t->pid, SIGTERM), 0);
	assert_true(await_child_exit(t->pid, SHOWN_MS, &status));
	assert_int_equal(status, 128 + SIGTERM);
	unlink(t->log);
}

static void assert_prints_next(struct tail *t, const char *text)
{
	size_t size = strlen(t->expected);
	snprintf(t->expected + size, sizeof(t->expected) - size, "%s", text);
	assert_printed(t);
}

/* Appends `text` to the file, and waits until tail has printed it. */
static void append(struct tail *t, const char *name, const char *text)
{
	assert_int_equal(file_append(name, text), 0);
	assert_prints_next(t, text);
}

/* Returns a line of 4,000 bytes. Such lines make a file outgrow its record and cross block
 * boundaries. */
static const char *long_line(int i)
{
	char line[4002] = "";
	memset(line, 'a' + i % 26, 4000);
	line[4000] = '\n';
	return intern(line);
}

static void assert_tail_follows_appends(struct cluster *c, int reader, int writer)
{
	assert_int_equal(mknod(at(c, writer, "log"), S_IFREG | 0644, 0), 0);
	cluster_settle(c);
	struct tail *t = &(struct tail){0};
	tail_start(t, c->dir, "-f", at(c, reader, "log"), "");
	append(t, at(c, writer, "log"), "from nothing\n");
	append(t, at(c, writer, "log"), "in ");
	append(t, at(c, writer, "log"), "two\n");
	append(t, at(c, reader, "log"), "on the reader's own mount\n");
	for (int i = 0; i < 12; i++)
		append(t, at(c, i % 2 ? reader : writer, "log"), long_line(i));
	/* Append through one descriptor that stays open. */
	int fd = open(at(c, writer, "log"), O_WRONLY | O_APPEND | O_CLOEXEC);
	assert_true(fd >= 0);
	for (int i = 0; i < 3; i++) {
		assert_int_equal(write(fd, "synced\n", 7), 7);
		assert_int_equal(fsync(fd), 0);
		assert_prints_next(t, "synced\n");
	}
	close(fd);
	/* tail follows the file through a rename and a chmod. */
	assert_int_equal(rename(at(c, writer, "log"), at(c, writer, "log.1")), 0);
	append(t, at(c, writer, "log.1"), "by another name\n");
	assert_int_equal(chmod(at(c, reader, "log.1"), 0600), 0);
	append(t, at(c, writer, "log.1"), "with other attributes\n");
	tail_end(t);
}

static void assert_tail_follows_rotation(struct cluster *c, int reader, int writer)
{
	assert_int_equal(file_write(at(c, writer, "name"), "the first file\n"), 0);
	cluster_settle(c);
	struct tail *t = &(struct tail){0};
	tail_start(t, c->dir, "-F", at(c, reader, "name"), "the first file\n");
	append(t, at(c, writer, "name"), "its second line\n");
	assert_int_equal(rename(at(c, writer, "name"), at(c, writer, "name.1")), 0);
	append(t, at(c, writer, "name"), "the second file\n");
	append(t, at(c, writer, "name"), "and more of it\n");
	/* Programs save by writing a new file and renaming it over the old one. */
	assert_int_equal(file_write(at(c, writer, "name.new"), "the third file\n"), 0);
	assert_int_equal(rename(at(c, writer, "name.new"), at(c, writer, "name")), 0);
	assert_prints_next(t, "the third file\n");
	append(t, at(c, writer, "name"), "has a second line as well\n");
	tail_end(t);
}

static void assert_tail_follows_truncation(struct cluster *c, int reader, int writer)
{
	assert_int_equal(file_write(at(c, writer, "cut"), "what was in it before\n"), 0);
	cluster_settle(c);
	struct tail *t = &(struct tail){0};
	tail_start(t, c->dir, "-f", at(c, reader, "cut"), "what was in it before\n");
	assert_int_equal(truncate(at(c, writer, "cut"), 0), 0);
	append(t, at(c, writer, "cut"), "after the cut\n");
	append(t, at(c, writer, "cut"), "and on\n");
	tail_end(t);
}

static void tail_works_on_one_linearizable_mount(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_tail_follows_appends(c, N1, N1);
	assert_tail_follows_rotation(c, N1, N1);
	assert_tail_follows_truncation(c, N1, N1);
}

static void tail_works_on_one_serial_mount(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, SERIAL);
	assert_tail_follows_appends(c, N1, N1);
	assert_tail_follows_rotation(c, N1, N1);
}

static void tail_works_among_three_linearizable_mounts(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(3, DEFAULT_OPTIONS);
	assert_tail_follows_appends(c, N3, N1);
	assert_tail_follows_rotation(c, N2, N3);
	assert_tail_follows_truncation(c, N2, N2);
}

static void tail_works_among_three_serial_mounts(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, SERIAL);
	assert_tail_follows_appends(c, N3, N1);
	assert_tail_follows_rotation(c, N2, N3);
}

/* --- handles --- */

/* One read(2) must return exactly `text`. An empty text means the end of the file. */
static void assert_next_read(int fd, const char *text)
{
	char got[256];
	assert_int_equal(read(fd, got, sizeof(got)), strlen(text));
	assert_memory_equal(got, text, strlen(text));
}

static int open_at(const struct cluster *c, int node, const char *name)
{
	int fd = open(at(c, node, name), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	return fd;
}

/* Reads until all of `text` has arrived. Appends by other machines show after a short delay. */
static void assert_eventually_reads(int fd, const char *text)
{
	char got[256];
	size_t size = 0, wanted = strlen(text);
	double end = now_seconds() + SHOWN_MS / 1000;
	while (size < wanted && now_seconds() < end) {
		ssize_t more = read(fd, got + size, sizeof(got) - size);
		assert_true(more >= 0);
		size += (size_t)more;
	}
	assert_int_equal(size, wanted);
	assert_memory_equal(got, text, wanted);
}

/* open(2) sends a LOOKUP and an OPEN, and O_PATH separates the two. The mount follows changes in
 * order, so the second file shows when the first is up to date. */
static void an_append_between_lookup_and_open_is_read(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(3, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "found"), 0);
	assert_int_equal(file_write(at(c, N1, "second"), "1"), 0);
	int second = open_at(c, N2, "second"), found = open(at(c, N2, "f"), O_PATH | O_CLOEXEC);
	assert_int_equal(file_append(at(c, N1, "f"), "+added"), 0);
	assert_int_equal(file_append(at(c, N1, "second"), "2"), 0);
	assert_eventually_reads(second, "12");
	int fd = open(path("/proc/self/fd/%d", found), O_RDONLY | O_CLOEXEC);
	assert_eventually_reads(fd, "found+added");
	close(fd);
	close(found);
	close(second);
}

static void an_open_descriptor_sees_remote_appends(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(3, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "opened"), 0);
	int fd = open_at(c, N2, "f");
	assert_int_equal(file_append(at(c, N3, "f"), "+added"), 0);
	assert_eventually_reads(fd, "opened+added");
	for (int i = 0; i < scaled_count(20); i++) {
		assert_int_equal(file_append(at(c, i % 3, "f"), "+more"), 0);
		assert_eventually_reads(fd, "+more");
	}
	assert_next_read(fd, "");
	assert_int_equal(unlink(at(c, N3, "f")), 0);
	assert_next_read(fd, "");
	close(fd);
}

static void an_open_descriptor_does_not_see_a_remote_rewrite(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "the old text"), 0);
	int fd = open_at(c, N2, "f");
	assert_next_read(fd, "the old text");
	assert_int_equal(file_write(at(c, N1, "f"), "The old text is another one"), 0);
	cluster_settle(c);
	assert_next_read(fd, "");
	/* The old descriptor does not see appends to the new text either. */
	assert_int_equal(file_append(at(c, N1, "f"), ", and longer"), 0);
	cluster_settle(c);
	assert_next_read(fd, "");
	assert_int_equal(lseek(fd, 0, SEEK_END), 12);
	assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
	assert_next_read(fd, "the old text");
	assert_true(file_is(at(c, N2, "f"), "The old text is another one, and longer"));
	close(fd);
}

static off_t size_of(int fd)
{
	struct stat st;
	assert_int_equal(fstat(fd, &st), 0);
	return st.st_size;
}

static void handles_and_mappings_of_a_serial_mount_grow_together(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, SERIAL);
	assert_int_equal(file_write(at(c, N1, "f"), "opened"), 0);
	cluster_settle(c);
	int fd = open_at(c, N2, "f");
	const char *map = mmap(NULL, 4096, PROT_READ, MAP_PRIVATE, fd, 0);
	assert_ptr_not_equal(map, MAP_FAILED);
	assert_string_equal(map, "opened");
	assert_next_read(fd, "opened");
	assert_next_read(fd, "");
	assert_int_equal(file_append(at(c, N1, "f"), "+added"), 0);
	cluster_settle(c);
	assert_int_equal(size_of(fd), 12);
	assert_string_equal(map, "opened+added");
	assert_next_read(fd, "+added");
	assert_int_equal(file_append(at(c, N2, "f"), "+here"), 0);
	cluster_settle(c);
	assert_int_equal(size_of(fd), 17);
	assert_string_equal(map, "opened+added+here");
	assert_next_read(fd, "+here");
	/* This write is not an append, so the descriptor and the mapping keep their content. */
	assert_int_equal(file_write(at(c, N1, "f"), "written anew, and longer than before"), 0);
	cluster_settle(c);
	assert_int_equal(size_of(open_at(c, N2, "f")), 36);
	assert_int_equal(size_of(fd), 17);
	assert_string_equal(map, "opened+added+here");
	munmap((void *)map, 4096);
	close(fd);
}

/* --- the cost --- */

static long metric(const struct cluster *c, int node, const char *name)
{
	static char text[256 << 10];
	assert_true(file_read(at(c, node, "@metrics"), text, sizeof(text)) > 0);
	const char *found = strstr(text, name);
	return found ? strtol(found + strlen(name), NULL, 10) : 0;
}

static long read_barriers(const struct cluster *c)
{
	return metric(c, N1, "\ntallyfs_read_barriers_total ");
}

static void open_read_and_close_cost_one_read_barrier(void **state)
{
	struct stat st;
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "text"), 0);
	assert_true(file_is(at(c, N1, "f"), "text"));
	long before = read_barriers(c);
	int fd = open_at(c, N1, "f");
	assert_next_read(fd, "text");
	assert_next_read(fd, "");
	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(lseek(fd, 1, SEEK_SET), 1);
	assert_next_read(fd, "ext");
	close(fd);
	assert_int_equal(read_barriers(c), before + 1);
}

static void seek_end_matches_the_version_of_the_descriptor(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(2, DEFAULT_OPTIONS);
	struct stat st;
	assert_int_equal(file_write(at(c, N2, "f"), "text"), 0);
	int old = open_at(c, N1, "f");
	assert_int_equal(file_write(at(c, N2, "f"), "longer"), 0);
	int new = open(at(c, N1, "f"), O_RDWR | O_CLOEXEC);
	assert_true(new >= 0);
	assert_int_equal(fstat(old, &st), 0);
	assert_int_equal(st.st_size, 4);
	assert_int_equal(lseek(old, 0, SEEK_END), 4);
	assert_int_equal(lseek(old, 0, SEEK_SET), 0);
	assert_next_read(old, "text");
	assert_int_equal(lseek(new, 0, SEEK_END), 6);
	/* The descriptor advances to the other node's append, and its own write goes after that. */
	assert_int_equal(file_append(at(c, N2, "f"), "!"), 0);
	cluster_settle(c);
	assert_int_equal(lseek(new, 0, SEEK_END), 7);
	assert_int_equal(write(new, "?", 1), 1);
	assert_int_equal(close(new), 0);
	close(old);
	assert_true(file_is(at(c, N2, "f"), "longer!?"));
}

struct appender {
	int fd;
	atomic_bool stop;
};

static void *append_bytes(void *arg)
{
	struct appender *a = arg;

	while (!a->stop && write(a->fd, ".", 1) == 1)
		continue;
	return NULL;
}

/* The kernel ignores a new size if a write(2) to the file ends while it asks for that size. The
 * other node appends zeros, and the local thread appends dots. */
static void a_read_sees_remote_appends_despite_a_busy_local_appender(void **state)
{
	enum { ROUNDS = 100, PIECE = 8192, ROOM = 16 << 20 };
	static char piece[PIECE], content[ROOM];
	static struct appender a;
	struct cluster *c = *state = cluster_shared(2, DEFAULT_OPTIONS);
	pthread_t thread;
	int short_reads = 0;

	assert_int_equal(file_write(at(c, N1, "log"), ""), 0);
	a.fd = open(at(c, N1, "log"), O_WRONLY | O_APPEND | O_CLOEXEC);
	assert_true(a.fd >= 0);
	assert_int_equal(pthread_create(&thread, NULL, append_bytes, &a), 0);
	for (long round = 1; round <= ROUNDS; round++) {
		int error = file_put(at(c, N2, "log"), O_APPEND, piece, PIECE);
		int fd = open(at(c, N1, "log"), O_RDONLY | O_CLOEXEC);
		long size = read(fd, content, ROOM), from_elsewhere = 0;
		for (long i = 0; i < size; i++)
			from_elsewhere += content[i] == 0;
		short_reads += error || from_elsewhere != round * PIECE;
		close(fd);
	}
	a.stop = true;
	pthread_join(thread, NULL);
	assert_int_equal(close(a.fd), 0);
	assert_int_equal(short_reads, 0);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_leave)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(tail_works_among_three_linearizable_mounts),
		TEST(an_append_between_lookup_and_open_is_read),
		TEST(an_open_descriptor_sees_remote_appends),
		TEST(an_open_descriptor_does_not_see_a_remote_rewrite),
		TEST(seek_end_matches_the_version_of_the_descriptor),
		TEST(a_read_sees_remote_appends_despite_a_busy_local_appender),
		/* Each of these tests starts its own cluster. */
		TEST(tail_works_on_one_linearizable_mount),
		TEST(tail_works_on_one_serial_mount),
		TEST(tail_works_among_three_serial_mounts),
		TEST(handles_and_mappings_of_a_serial_mount_grow_together),
		TEST(open_read_and_close_cost_one_read_barrier),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
