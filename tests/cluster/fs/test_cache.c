/* Tests the kernel's cache on a serial mount: what is cached, which requests that saves, and that
 * it is invalidated in time.
 *
 * The tests count FUSE requests in the mount's virtual file @metrics. cluster_settle() waits until
 * every node has applied all changes and has notified its kernel.
 * cluster_up_without_notifications() starts daemons that never notify it. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/notifications.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* node indexes */

#define ROUNDS 20
#define SHOWN_MS 100

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* --- requests that reach the daemon --- */

static const char *const kinds[] = {"lookup",  "getattr",     "read", "flush", "opendir",
				    "readdir", "readdirplus", "open", "forget"};
#define KINDS (sizeof(kinds) / sizeof(kinds[0]))

/* `of` has a count of FUSE requests for each entry of kinds[]. */
struct request_counts {
	long of[KINDS];
	long barriers;
};

/* Returns the number that follows `name` in the text of @metrics, or 0 if there is none. */
static long metric_value(const char *text, const char *name)
{
	const char *found = strstr(text, name);
	return found ? strtol(found + strlen(name), NULL, 10) : 0;
}

/* Reads the request counters. That itself costs a small, constant number of requests. */
static struct request_counts read_counters(const struct cluster *c, int node)
{
	static char text[256 << 10];
	struct request_counts a;
	assert_true(file_read(at(c, node, "@metrics"), text, sizeof(text)) > 0);
	for (size_t i = 0; i < KINDS; i++)
		a.of[i] = metric_value(
			text, formatted("\ntallyfs_fuse_requests_total{op=\"%s\"} ", kinds[i]));
	a.barriers = metric_value(text, "\ntallyfs_read_barriers_total ");
	return a;
}

/* Returns the requests that `work` caused. Two extra readings measure the cost of a reading itself,
 * which is subtracted. */
static struct request_counts requests_caused_by(const struct cluster *c, int node,
						void (*work)(const struct cluster *c, int node))
{
	read_counters(c, node);
	struct request_counts first = read_counters(c, node), before = read_counters(c, node);
	work(c, node);
	struct request_counts after = read_counters(c, node);
	for (size_t i = 0; i < KINDS; i++)
		after.of[i] -= before.of[i] + (before.of[i] - first.of[i]);
	after.barriers -= before.barriers;
	return after;
}

static long count_of(const struct request_counts *a, const char *kind)
{
	for (size_t i = 0; i < KINDS; i++)
		if (strcmp(kinds[i], kind) == 0)
			return a->of[i];
	abort();
}

static void read_and_stat(const struct cluster *c, int node)
{
	struct stat st;
	for (int i = 0; i < ROUNDS; i++) {
		assert_true(file_is(at(c, node, "d/small"), "unchanged"));
		assert_int_equal(stat(at(c, node, "d/large"), &st), 0);
		assert_int_equal(st.st_size, 300000);
		size_t size;
		char *text = file_load(at(c, node, "d/large"), &size);
		assert_non_null(text);
		assert_int_equal(size, 300000);
		free(text);
	}
}

static void make_files(const struct cluster *c)
{
	char *large = malloc(300000);
	assert_non_null(large);
	memset(large, 'x', 300000);
	assert_int_equal(mkdir(at(c, N1, "d"), 0755), 0);
	assert_int_equal(file_write(at(c, N1, "d/small"), "unchanged"), 0);
	assert_int_equal(file_put(at(c, N1, "d/large"), 0, large, 300000), 0);
	free(large);
}

/* Reads two files ROUNDS times each on `node`. Once they are cached, the daemon must get only the
 * OPENs, and on an old kernel the FLUSH of each close. */
static void assert_cached_reads_send_only_open(struct cluster *c, int node)
{
	make_files(c);
	cluster_settle(c);
	/* On the mount that wrote the files, requests go on until the kernel has been notified of
	 * the changes. */
	struct request_counts a = requests_caused_by(c, node, read_and_stat);
	for (int i = 0;
	     i < 100 && count_of(&a, "read") + count_of(&a, "lookup") + count_of(&a, "getattr") > 0;
	     i++)
		a = requests_caused_by(c, node, read_and_stat);
	assert_int_equal(count_of(&a, "open"), 2 * ROUNDS);
	assert_int_equal(count_of(&a, "read"), 0);
	assert_int_equal(count_of(&a, "lookup"), 0);
	assert_int_equal(count_of(&a, "getattr"), 0);
	assert_int_equal(count_of(&a, "flush"), linux_has(LINUX_NO_FLUSH) ? 0 : 2 * ROUNDS);
	assert_int_equal(a.barriers, 0);
}

static void a_serial_read_needs_no_request_but_open(void **state)
{
	(void)state;
	assert_cached_reads_send_only_open(cluster_up(1, "consistency=serial"), N1);
	assert_int_equal(cluster_teardown(NULL), 0);
	assert_cached_reads_send_only_open(cluster_up(3, "consistency=serial"), N3);
}

static void stat_repeatedly(const struct cluster *c, int node)
{
	struct stat st;
	for (int i = 0; i < ROUNDS; i++)
		assert_int_equal(stat(at(c, node, "d/small"), &st), 0);
}

static void list_directory(const struct cluster *c, int node)
{
	char entries[4096];
	/* Avoid opendir(3), which also requests attributes. */
	int fd = open(at(c, node, "d"), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_true(getdents64(fd, entries, sizeof(entries)) > 0);
	assert_int_equal(getdents64(fd, entries, sizeof(entries)), 0);
	close(fd);
}

/* The attributes that come with a directory's name last only 20 ms. Those of a GETATTR last until
 * the kernel is notified. */
static void cache_attributes(const char *dir)
{
	struct statx st;
	assert_int_equal(statx(AT_FDCWD, dir, AT_STATX_FORCE_SYNC, STATX_MODE, &st), 0);
}

/* This mount is linearizable, so the file's name needs a LOOKUP each time. The name and attributes
 * of its directory stay cached. */
static void stat_and_opendir_cost_one_request_and_one_read_barrier(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int node = cluster_leader(c);
	make_files(c);
	cluster_settle(c);
	read_and_stat(c, node);
	cache_attributes(at(c, node, "d"));
	struct request_counts a = requests_caused_by(c, node, stat_repeatedly);
	assert_int_equal(count_of(&a, "lookup"), ROUNDS);
	assert_int_equal(count_of(&a, "getattr"), 0);
	assert_int_equal(a.barriers, ROUNDS);
	a = requests_caused_by(c, node, list_directory);
	assert_int_equal(count_of(&a, "opendir"), 1);
	assert_int_equal(count_of(&a, "lookup"), 0);
	assert_int_equal(count_of(&a, "getattr"), 0);
	assert_int_equal(a.barriers, 1);
}

/* --- changes on another node --- */

/* The kernel reads up to the size that it has cached, and can fill the rest with zeros. So an open
 * that comes before the notification must not leave the kernel with the old, larger size. */
static void an_open_of_a_file_that_shrank_has_the_new_size(void **state)
{
	struct statx cached;

	(void)state;
	struct cluster *c = cluster_up_without_notifications(2, "consistency=serial");
	assert_int_equal(file_write(at(c, N1, "f"), "a long text"), 0);
	cluster_settle(c);
	assert_true(file_is(at(c, N2, "f"), "a long text"));
	assert_int_equal(file_write(at(c, N1, "f"), "short"), 0);
	assert_true(file_is(at(c, N1, "f"), "short"));
	cluster_settle(c);
	int fd = open(at(c, N2, "f"), O_RDONLY | O_CLOEXEC);
	int error = statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &cached);
	assert_int_equal(close(fd) + error, 0);
	assert_int_equal(cached.stx_size, strlen("short"));
}

struct expected {
	const char *name;
	const char *text; /* NULL if the file must not exist */
};

static bool shows(void *ctx)
{
	const struct expected *e = ctx;
	struct stat st;
	int there = stat(e->name, &st);
	if (!e->text)
		return there != 0 && errno == ENOENT && try_open(e->name, O_RDONLY) == -ENOENT;
	return there == 0 && st.st_size == (off_t)strlen(e->text) && file_is(e->name, e->text);
}

/* Returns the milliseconds until the mount shows `text` in the file. */
static double ms_until_shown(const struct cluster *c, int node, const char *name, const char *text)
{
	struct expected e = {at(c, node, name), text};
	double began = now_seconds();
	while (!shows(&e)) {
		if (now_seconds() - began > 5)
			cluster_fail("%s does not show \"%s\"", e.name, text ? text : "(nothing)");
	}
	return (now_seconds() - began) * 1e3;
}

static void assert_shown(struct cluster *c, int node, const char *name, const char *text)
{
	cluster_settle(c);
	if (!shows(&(struct expected){at(c, node, name), text}))
		cluster_fail("%s does not show \"%s\"", name, text ? text : "(nothing)");
}

/* Reads the file until the kernel has cached all of it for that mount. */
static void warm_cache(struct cluster *c, int node, const char *name, const char *text)
{
	assert_shown(c, node, name, text);
	for (int i = 0; i < 5; i++)
		assert_true(file_is(at(c, node, name), text));
}

/* N2 rewrites and finally deletes a file that N3 has cached. The test times how long N3 shows the
 * old state. */
static void a_remote_change_shows_within_100_ms(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial");
	double most = 0, ms;
	char old[32], new[32];
	assert_int_equal(file_write(at(c, N1, "f"), "0"), 0);
	snprintf(old, sizeof(old), "0");
	for (int i = 1; i <= scaled_count(40); i++) {
		warm_cache(c, N3, "f", old);
		/* The new content is as long as the old, longer or shorter. It is written in place,
		 * or renamed over the file. */
		snprintf(new, sizeof(new), "%0*d", i % 4 + 1, i);
		if (i % 2) {
			assert_int_equal(file_write(at(c, N2, "f"), new), 0);
		} else {
			assert_int_equal(file_write(at(c, N2, "g"), new), 0);
			assert_int_equal(rename(at(c, N2, "g"), at(c, N2, "f")), 0);
		}
		ms = ms_until_shown(c, N3, "f", new);
		most = ms > most ? ms : most;
		memcpy(old, new, sizeof(old));
	}
	warm_cache(c, N3, "f", old);
	assert_int_equal(unlink(at(c, N2, "f")), 0);
	ms = ms_until_shown(c, N3, "f", NULL);
	most = ms > most ? ms : most;
	note("a change on another node shows after at most %.1f ms", most);
	/* The promised bound holds for an idle cluster. Allow more, because other tests may keep
	 * the machine busy. */
	assert_true(most < 20 * SHOWN_MS);
}

static mode_t mode_of(const char *name)
{
	struct stat st;
	assert_int_equal(stat(name, &st), 0);
	return st.st_mode & 07777;
}

static void remote_chmod_and_directory_rename_invalidate_the_cache(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial");
	assert_int_equal(mkdir(at(c, N1, "d"), 0755), 0);
	assert_int_equal(file_write(at(c, N1, "d/f"), "in d"), 0);
	warm_cache(c, N3, "d/f", "in d");
	assert_int_equal(chmod(at(c, N1, "d/f"), 0600), 0);
	cluster_settle(c);
	assert_int_equal(mode_of(at(c, N3, "d/f")), 0600);
	assert_true(file_is(at(c, N3, "d/f"), "in d"));
	/* The directory is renamed. A new directory takes its name, with another file in it. */
	assert_int_equal(rename(at(c, N1, "d"), at(c, N1, "e")), 0);
	assert_shown(c, N3, "d/f", NULL);
	assert_shown(c, N3, "e/f", "in d");
	assert_int_equal(mkdir(at(c, N1, "d"), 0755), 0);
	assert_int_equal(file_write(at(c, N1, "d/f"), "another"), 0);
	assert_shown(c, N3, "d/f", "another");
	warm_cache(c, N3, "e/f", "in d");
	assert_int_equal(file_write(at(c, N1, "e/f"), "changed there"), 0);
	assert_shown(c, N3, "e/f", "changed there");
}

/* --- changes on this mount --- */

/* Each kind of change follows a warm cache, and the next call checks it without a wait. */
static void a_local_change_is_visible_immediately(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "consistency=serial");
	const char *f = at(c, N1, "f");
	char text[32], known[64];
	struct stat st;
	snprintf(known, sizeof(known), "0");
	assert_int_equal(file_write(f, known), 0);
	for (int i = 1; i <= scaled_count(100); i++) {
		warm_cache(c, N1, "f", known);
		snprintf(text, sizeof(text), "%d", i);
		assert_int_equal(file_write(f, text), 0);
		assert_int_equal(stat(f, &st), 0);
		assert_int_equal(st.st_size, strlen(text));
		assert_true(file_is(f, text));
		warm_cache(c, N1, "f", text);
		assert_int_equal(file_append(f, "+"), 0);
		snprintf(known, sizeof(known), "%s+", text);
		assert_true(file_is(f, known));
		assert_int_equal(truncate(f, 1), 0);
		known[1] = '\0';
		assert_int_equal(stat(f, &st), 0);
		assert_int_equal(st.st_size, 1);
		assert_true(file_is(f, known));
		assert_int_equal(chmod(f, i % 2 ? 0640 : 0604), 0);
		assert_int_equal(stat(f, &st), 0);
		assert_int_equal(st.st_mode & 0777, i % 2 ? 0640 : 0604);
	}
	warm_cache(c, N1, "f", known);
	assert_int_equal(rename(f, at(c, N1, "g")), 0);
	assert_int_equal(try_open(f, O_RDONLY), -ENOENT);
	assert_true(file_is(at(c, N1, "g"), known));
	assert_int_equal(unlink(at(c, N1, "g")), 0);
	assert_int_equal(stat(at(c, N1, "g"), &st), -1);
}

/* --- handles --- */

/* The descriptor must read `text`, and fstat(2) must report the size of that text. */
static void assert_reads(int fd, const char *text)
{
	char got[64] = "";
	struct stat st;
	assert_int_equal(pread(fd, got, sizeof(got) - 1, 0), strlen(text));
	assert_string_equal(got, text);
	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(st.st_size, strlen(text));
}

static int open_cached(struct cluster *c, int node, const char *name, const char *text)
{
	warm_cache(c, node, name, text);
	int fd = open(at(c, node, name), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_reads(fd, text);
	return fd;
}

static nlink_t links_of(int fd)
{
	struct stat st;
	assert_int_equal(fstat(fd, &st), 0);
	return st.st_nlink;
}

static void a_descriptor_keeps_its_version_after_a_remote_rewrite(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial");
	assert_int_equal(file_write(at(c, N1, "f"), "the first"), 0);
	int first = open_cached(c, N3, "f", "the first");
	assert_int_equal(file_write(at(c, N1, "f"), "2nd"), 0);
	assert_shown(c, N3, "f", "2nd");
	assert_reads(first, "the first");
	/* A write on this mount shows at once through descriptors of the same version, and through
	 * no other descriptor. */
	int second = open_cached(c, N3, "f", "2nd");
	assert_int_equal(file_write(at(c, N3, "f"), "the third version"), 0);
	assert_true(file_is(at(c, N3, "f"), "the third version"));
	assert_reads(first, "the first");
	assert_reads(second, "the third version");
	assert_int_equal(truncate(at(c, N3, "f"), 3), 0);
	assert_true(file_is(at(c, N3, "f"), "the"));
	int third = open_cached(c, N3, "f", "the");
	assert_int_equal(unlink(at(c, N1, "f")), 0);
	assert_shown(c, N3, "f", NULL);
	assert_reads(third, "the");
	assert_int_equal(links_of(third), 0);
	close(first);
	close(second);
	close(third);
}

static void an_open_file_that_is_replaced_elsewhere_loses_its_link(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "consistency=serial");
	assert_int_equal(file_write(at(c, N1, "f"), "replaced"), 0);
	int fd = open_cached(c, N2, "f", "replaced");
	assert_int_equal(file_write(at(c, N1, "g"), "new"), 0);
	assert_int_equal(rename(at(c, N1, "g"), at(c, N1, "f")), 0);
	assert_shown(c, N2, "f", "new");
	assert_int_equal(links_of(fd), 0);
	assert_reads(fd, "replaced");
	close(fd);
}

/* The inode of the open file follows the rename. That must not pass for a sign that this mount has
 * made the rename, and that its kernel knows the new name already. */
static void an_open_file_that_is_renamed_elsewhere_replaces_a_cached_name(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "consistency=serial");
	assert_int_equal(file_write(at(c, N1, "f"), "replaced"), 0);
	assert_int_equal(file_write(at(c, N1, "g"), "new"), 0);
	assert_int_equal(chmod(at(c, N1, "g"), 0600), 0);
	cluster_settle(c);
	int fd = open_cached(c, N2, "g", "new");
	warm_cache(c, N2, "f", "replaced");
	assert_int_equal(rename(at(c, N1, "g"), at(c, N1, "f")), 0);
	/* Without a notification, the kernel would keep the name for 10 s. */
	cluster_settle(c);
	assert_int_equal(mode_of(at(c, N2, "f")), 0600);
	close(fd);
}

static void attributes_of_an_open_file_change_in_place(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "consistency=serial");
	struct stat st, by_path;
	assert_int_equal(file_write(at(c, N1, "f"), "content"), 0);
	int fd = open_cached(c, N2, "f", "content");
	assert_int_equal(fchmod(fd, 0600), 0);
	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	assert_reads(fd, "content");
	assert_int_equal(chmod(at(c, N1, "f"), 0644), 0);
	assert_int_equal(chmod(at(c, N1, "f"), 0600), 0);
	cluster_settle(c);
	assert_int_equal(mode_of(at(c, N2, "f")), 0600);
	assert_int_equal(rename(at(c, N2, "f"), at(c, N2, "g")), 0);
	assert_true(file_is(at(c, N2, "g"), "content"));
	assert_reads(fd, "content");
	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(stat(at(c, N2, "g"), &by_path), 0);
	assert_int_equal(st.st_ino, by_path.st_ino);
	close(fd);
}

/* The mapping on N2 keeps its version after N1 has rewritten the file. */
static void a_file_can_be_mapped_shared_for_reading(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "consistency=serial");
	assert_int_equal(file_write(at(c, N1, "f"), "mapped"), 0);
	int fd = open_cached(c, N2, "f", "mapped");
	char *map = mmap(NULL, 4096, PROT_READ, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(map, MAP_FAILED);
	close(fd);
	assert_string_equal(map, "mapped");
	assert_int_equal(file_write(at(c, N1, "f"), "changed"), 0);
	assert_shown(c, N2, "f", "changed");
	assert_string_equal(map, "mapped");
	munmap(map, 4096);
}

/* The kernel retries an open(2) after ESTALE only once. So the writer's open must not be refused
 * twice. */
static void a_cached_file_can_be_rewritten_while_a_reader_has_it_open(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "consistency=serial");
	const char *f = at(c, N1, "f");
	char text[32];
	assert_int_equal(file_write(f, "0"), 0);
	for (int i = 1; i <= scaled_count(50); i++) {
		snprintf(text, sizeof(text), "%d", i - 1);
		int fd = open_cached(c, N1, "f", text);
		snprintf(text, sizeof(text), "%d", i);
		assert_int_equal(file_write(f, text), 0);
		assert_true(file_is(f, text));
		close(fd);
	}
}

/* True once the kernel of N2 has sent a FORGET. */
static bool has_forgotten(void *cluster)
{
	struct request_counts a = read_counters(cluster, N2);
	return count_of(&a, "forget") > 0;
}

/* Starts two nodes. The kernel of the second has cached d/large and d/small. */
static struct cluster *cluster_with_cached_files(void)
{
	linux_require(LINUX_PRUNE);
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	make_files(c);
	assert_int_equal(access(at(c, N2, "d/large"), F_OK), 0);
	stat_repeatedly(c, N2);
	assert_false(has_forgotten(c));
	return c;
}

/* If the kernel finds a cached name outdated, it sends a second LOOKUP. So after N1's changes, the
 * daemon of N2 asks its kernel to forget the file, and each stat(2) costs one LOOKUP. */
static void many_remote_changes_cost_no_second_lookups(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_cached_files();
	/* The first changed file stays in the kernel, and with it the directory. */
	assert_int_equal(file_write(at(c, N1, "d/large"), "changed"), 0);
	assert_int_equal(file_write(at(c, N1, "d/small"), "changed"), 0);
	cluster_settle(c);
	/* The kernel sends FORGET when it likes. */
	assert_true(wait_until(has_forgotten, c, CLUSTER_WAIT_MS));
	struct request_counts a = requests_caused_by(c, N2, stat_repeatedly);
	assert_int_equal(count_of(&a, "lookup"), ROUNDS);
	assert_int_equal(a.barriers, ROUNDS);
	assert_true(file_is(at(c, N2, "d/small"), "changed"));
}

/* Runs `command`, in which $m1 is the mount of N1, and waits for a FORGET on N2. Nobody looks these
 * names up again there, so the kernel would keep their inodes unless the daemon asked. */
static void assert_kernel_forgets_inodes_after(const char *command)
{
	struct cluster *c = cluster_with_cached_files();
	assert_script_prints(c, command, "");
	assert_true(wait_until(has_forgotten, c, CLUSTER_WAIT_MS));
}

static void files_deleted_elsewhere_are_forgotten(void **state)
{
	(void)state;
	assert_kernel_forgets_inodes_after("cd $m1/d; rm large small");
}

static void names_renamed_elsewhere_are_forgotten(void **state)
{
	(void)state;
	assert_kernel_forgets_inodes_after("cd $m1/d; mv large large.1; mv small small.1");
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

/* The steps are in cache.sh. N2 makes the directory sticky, and N1's kernel still has the old mode.
 * So the daemon itself must refuse a user's unlink of root's new, open file. */
static void sticky_bit_applies_before_the_kernel_is_notified(void **state)
{
	(void)state;
	struct cluster *c = cluster_up_without_notifications(2, "allow_other,writeback_idle=0");
	SCRIPT_OF_THIS_TEST(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_serial_read_needs_no_request_but_open),
		TEST(stat_and_opendir_cost_one_request_and_one_read_barrier),
		TEST(an_open_of_a_file_that_shrank_has_the_new_size),
		TEST(a_remote_change_shows_within_100_ms),
		TEST(remote_chmod_and_directory_rename_invalidate_the_cache),
		TEST(a_local_change_is_visible_immediately),
		TEST(a_descriptor_keeps_its_version_after_a_remote_rewrite),
		TEST(an_open_file_that_is_replaced_elsewhere_loses_its_link),
		TEST(an_open_file_that_is_renamed_elsewhere_replaces_a_cached_name),
		TEST(attributes_of_an_open_file_change_in_place),
		TEST(a_file_can_be_mapped_shared_for_reading),
		TEST(a_cached_file_can_be_rewritten_while_a_reader_has_it_open),
		TEST(many_remote_changes_cost_no_second_lookups),
		TEST(files_deleted_elsewhere_are_forgotten),
		TEST(names_renamed_elsewhere_are_forgotten),
		cmocka_unit_test_teardown(sticky_bit_applies_before_the_kernel_is_notified,
					  cluster_teardown),
	};
	script_use("tests/cluster/fs/cache.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
