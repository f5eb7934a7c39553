/* Tests inode numbers. A file has the same number from open(2) on and on all nodes, and no two
 * files share a number. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

enum { N1 }; /* The index of the first node. */

#define MANY 600 /* more than two of the batches of numbers that a mount gets */

static ino_t number_of(int fd)
{
	struct stat st;
	assert_int_equal(fstat(fd, &st), 0);
	return st.st_ino;
}

static ino_t number_at(const char *name)
{
	struct stat st;
	assert_int_equal(lstat(name, &st), 0);
	return st.st_ino;
}

/* An open finds the newest file, also if the kernel of a serial mount still has an old name. */
static ino_t number_when_opened(const char *name)
{
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	ino_t number = number_of(fd);
	close(fd);
	return number;
}

static int by_value(const void *a, const void *b)
{
	ino_t x = *(const ino_t *)a, y = *(const ino_t *)b;
	return (x > y) - (x < y);
}

/* Creates a file and returns its inode number. The number must be the same from the first fstat(2)
 * on, and on all nodes. */
static ino_t assert_new_file_keeps_its_number(struct cluster *c, int node, const char *name,
					      int flags)
{
	const char *m = c->nodes[node].mount;
	int fd = open(path("%s/%s", m, name), O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0644);
	assert_true(fd >= 0);
	ino_t number = number_of(fd);
	assert_int_equal(write(fd, "text", 4), 4);
	assert_int_equal(number_of(fd), number);
	assert_int_equal(fsync(fd), 0);
	assert_int_equal(number_of(fd), number);
	assert_int_equal(number_at(path("%s/%s", m, name)), number);
	assert_int_equal(close(fd), 0);
	cluster_settle(c);
	for (int i = 0; i < c->count; i++)
		assert_int_equal(number_when_opened(path("%s/%s", c->nodes[i].mount, name)),
				 number);
	return number;
}

static void assert_numbers_are_stable_and_unique(struct cluster *c)
{
	static ino_t all[MANY + 8];
	size_t count = 0;

	all[count++] = assert_new_file_keeps_its_number(c, N1, "plain", 0);
	all[count++] = assert_new_file_keeps_its_number(c, N1, "exclusive", O_EXCL);
	all[count++] = assert_new_file_keeps_its_number(c, c->count - 1, "truncated", O_TRUNC);
	assert_int_equal(mkdir(path("%s/dir", c->nodes[N1].mount), 0755), 0);
	cluster_settle(c);
	all[count++] = number_at(path("%s/dir", c->nodes[N1].mount));
	for (int i = 0; i < MANY; i++) {
		const char *name = path("%s/dir/f%d", c->nodes[i % c->count].mount, i);
		int fd = open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
		assert_true(fd >= 0);
		all[count] = number_of(fd);
		assert_int_equal(write(fd, "x", 1), 1);
		assert_int_equal(close(fd), 0);
		assert_int_equal(number_at(name), all[count++]);
	}
	/* The number of a deleted file is not reused. */
	assert_int_equal(unlink(path("%s/plain", c->nodes[N1].mount)), 0);
	all[count++] = assert_new_file_keeps_its_number(c, N1, "plain", 0);
	qsort(all, count, sizeof(*all), by_value);
	for (size_t i = 1; i < count; i++)
		assert_true(all[i] != all[i - 1]);
	/* Numbers stay small, although each mount takes them in batches. */
	assert_true(all[count - 1] < 1 << 20);
}

/* tar creates links that lead out of its tree last. They replace placeholder files, which tar
 * recognizes by their inode numbers. */
static void assert_tar_restores_symlinks(struct cluster *c)
{
	struct run_result r;
	run_shell(
		&r,
		"cd %s && mkdir tree && ln -s /etc/passwd tree/absolute && ln -s ../../up tree/up "
		"&& echo x >tree/file && tar cf - tree | "
		"(mkdir out && tar xf - -C out) && cd out/tree && readlink absolute up && cat file",
		c->nodes[N1].mount);
	assert_string_equal(r.err, "");
	assert_string_equal(r.out, "/etc/passwd\n../../up\nx\n");
	run_result_free(&r);
}

#define CREATORS 16

struct creator {
	pthread_t thread;
	pthread_barrier_t *round;
	int dir;
	int wrong; /* The number of files that have failed or changed their number. */
};

static void *create_in_rounds(void *arg)
{
	struct creator *self = arg;

	for (int i = 0; i < MANY / CREATORS; i++) {
		struct stat early, late;
		char name[16];
		snprintf(name, sizeof(name), "f%d", i);
		pthread_barrier_wait(self->round);
		int fd = openat(self->dir, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		self->wrong += fstat(fd, &early) != 0 || write(fd, "x", 1) != 1 || fsync(fd) != 0 ||
			       fstatat(self->dir, name, &late, 0) != 0 ||
			       early.st_ino != late.st_ino;
		close(fd);
	}
	return NULL;
}

/* All creators find the batch of numbers empty at once. Each has a directory of its own, because
 * the kernel makes the creators in one directory take turns. */
static void assert_concurrent_creates_keep_their_numbers(struct cluster *c)
{
	struct creator all[CREATORS];
	pthread_barrier_t round;
	int wrong = 0;

	pthread_barrier_init(&round, NULL, CREATORS);
	for (int i = 0; i < CREATORS; i++) {
		const char *dir = path("%s/creator%d", c->nodes[N1].mount, i);
		assert_int_equal(mkdir(dir, 0755), 0);
		all[i] = (struct creator){.round = &round, .dir = open(dir, O_PATH | O_CLOEXEC)};
	}
	for (int i = 0; i < CREATORS; i++)
		pthread_create(&all[i].thread, NULL, create_in_rounds, &all[i]);
	for (int i = 0; i < CREATORS; i++) {
		pthread_join(all[i].thread, NULL);
		close(all[i].dir);
		wrong += all[i].wrong;
	}
	pthread_barrier_destroy(&round);
	assert_int_equal(wrong, 0);
}

static void inode_numbers_are_stable_and_unique_on_one_node(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_numbers_are_stable_and_unique(c);
	assert_tar_restores_symlinks(c);
	/* A restarted node gets new numbers. */
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	ino_t number = assert_new_file_keeps_its_number(c, N1, "later", /*flags=*/0);
	assert_true(number != number_at(path("%s/plain", c->nodes[N1].mount)));
}

static void inode_numbers_are_stable_and_unique_on_three_serial_nodes(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial");
	assert_concurrent_creates_keep_their_numbers(c);
	assert_numbers_are_stable_and_unique(c);
	assert_tar_restores_symlinks(c);
}

static void inode_numbers_are_stable_and_unique_on_three_linearizable_nodes(void **state)
{
	(void)state;
	assert_numbers_are_stable_and_unique(cluster_up(3, DEFAULT_OPTIONS));
}

static struct file_handle *handle_for(const char *name)
{
	struct file_handle *h = calloc(1, sizeof(*h) + MAX_HANDLE_SZ);
	assert_non_null(h);
	h->handle_bytes = MAX_HANDLE_SZ;
	assert_int_equal(file_identify(AT_FDCWD, name, h), 0);
	return h;
}

/* Returns the inode number of what the handle opens, or a negative errno. */
static int64_t open_handle(const char *mount, struct file_handle *h)
{
	int top = open(mount, O_RDONLY | O_CLOEXEC),
	    fd = open_by_handle_at(top, h, O_RDONLY | O_CLOEXEC);
	int64_t result = fd < 0 ? -errno : (int64_t)number_of(fd);
	if (fd >= 0)
		close(fd);
	close(top);
	return result;
}

static bool kernel_refuses_exports(void)
{
	struct utsname system;

	assert_int_equal(uname(&system), 0);
	return strverscmp(system.release, "6.9") >= 0;
}

/* exportfs(8) needs what name_to_handle_at(2) needs. */
static void the_mount_gives_out_no_file_handles_since_linux_6_9(void **state)
{
	(void)state;
	const char *m = cluster_up(1, DEFAULT_OPTIONS)->nodes[N1].mount;
	struct file_handle *h = handle_for(m);
	const int error = name_to_handle_at(AT_FDCWD, m, h, &(int){0}, 0) ? errno : 0;
	free(h);
	assert_int_equal(error, kernel_refuses_exports() ? EOPNOTSUPP : 0);
}

/* The next daemon may give the same node id to another file. The test gives an old handle the node
 * id of another file, and the old generation must make the open fail. */
static void a_file_handle_is_stale_after_a_restart(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[N1].mount;
	assert_int_equal(file_write(path("%s/motd", m), "motd"), 0);
	assert_int_equal(file_write(path("%s/key", m), "key"), 0);
	struct file_handle *old = handle_for(path("%s/motd", m));
	assert_int_equal(open_handle(m, old), kernel_refuses_exports()
						      ? -ESTALE
						      : (int64_t)number_at(path("%s/motd", m)));
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	struct file_handle *key = handle_for(path("%s/key", m));
	/* The generation follows the 8 bytes of the node id. */
	assert_memory_not_equal(old->f_handle + 8, key->f_handle + 8, 4);
	memcpy(old->f_handle, key->f_handle, 8);
	assert_int_equal(open_handle(m, old), -ESTALE);
	free(old);
	free(key);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(inode_numbers_are_stable_and_unique_on_one_node),
		TEST(the_mount_gives_out_no_file_handles_since_linux_6_9),
		TEST(a_file_handle_is_stale_after_a_restart),
		TEST(inode_numbers_are_stable_and_unique_on_three_serial_nodes),
		TEST(inode_numbers_are_stable_and_unique_on_three_linearizable_nodes),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
